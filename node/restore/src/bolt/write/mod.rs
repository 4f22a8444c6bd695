//! Writes a bbolt database (an *image*) as a stream, page after page; only a few pages are in
//! memory.
//!
//! ```text
//!   fill ──pairs──► Tree ──nodes──► Pages ──► counted        first pass:  Plan
//!   fill ──pairs──► Tree ──nodes──► Pages ──► out, in order  second pass: Plan::write
//! ```
//!
//! The first page contains the position of the root page and the number of all pages, and a member
//! that sends an image must announce its length before the first byte. All this is known only after
//! the last pair. So the caller's `fill` runs twice with the same pairs: the first pass measures,
//! the second writes.
//!
//! A leaf is written as soon as it is full, a branch as soon as it has enough children, the root of
//! a bucket's tree after its last pair, and the root bucket at the end. Only the current leaf and
//! one branch per level are in memory, so the longest pair determines how much memory is used.
//!
//! For the layout, see [`crate::bolt::format`].

mod growing;
mod image;
mod pages;
mod tree;

pub use growing::GrowingImage;
pub use image::{Image, Plan};

use std::io;

use crate::bolt::format::Escaped;

/// Why an image could not be written. The output so far is not a valid image.
#[derive(Debug, thiserror::Error)]
pub enum WriteError {
    /// A key is not greater than the one before it.
    #[error(
        "in bucket {} the key {} is not greater than the previous key {}",
        Escaped(bucket),
        Escaped(key),
        Escaped(previous)
    )]
    Unsorted {
        /// Name of the bucket.
        bucket: Vec<u8>,
        /// The key in the wrong order, or the duplicate.
        key: Vec<u8>,
        /// The key before it.
        previous: Vec<u8>,
    },
    /// bbolt does not support this pair.
    #[error("in bucket {} the key {} {reason}", Escaped(bucket), Escaped(key))]
    Unsupported {
        /// Name of the bucket.
        bucket: Vec<u8>,
        /// Key of the pair.
        key: Vec<u8>,
        /// Why the pair is not supported.
        reason: &'static str,
    },
    /// A bucket was begun twice.
    #[error("bucket {} was begun twice", Escaped(.0))]
    BucketTwice(Vec<u8>),
    /// A pair came before the first bucket.
    #[error("the key {} comes before the first bucket", Escaped(.0))]
    NoBucket(Vec<u8>),
    /// The second pass produced a different page layout than the first. `fill` must provide the
    /// same key-value pairs in both passes.
    #[error("the second pass differs from the first ({planned} pages) at page {page}")]
    Changed {
        /// Number of pages in the first pass.
        planned: u64,
        /// Page at which the second pass differs.
        page: u64,
    },
    /// The output returned an error.
    #[error("failed to write the image")]
    Io(#[from] io::Error),
}
