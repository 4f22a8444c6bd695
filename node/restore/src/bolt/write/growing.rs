//! An image in a file that is updated without writing it again.
//!
//! ```text
//!   ┌──────┬──────┬─────────────┬─────────┬─────────────┬─────────┐
//!   │ meta │ meta │ full leaves │ (rest)  │ full leaves │  rest   │
//!   └──────┴──────┴─────────────┴─────────┴─────────────┴─────────┘
//!                  ◄──── first update ───► ◄─── second update ───►
//! ```
//!
//! The first bucket only gets new pairs at its end, so its full pages stay valid. Each update
//! appends the new full pages, and then the rest: the last page on each level of that bucket, and
//! all other buckets. The rest of earlier updates is no longer used.
//!
//! Only the meta pages are ever overwritten, and only after the new pages are durable. So the file
//! is a valid image after a crash, and for a program that copies it from its start to its end. The
//! file has no list of free pages; bbolt then finds them itself.

use std::io::{self, BufWriter, Seek, SeekFrom, Write};

use crate::bolt::format::{Meta, PageSize};

use super::WriteError;
use super::image::Image;
use super::pages::{Pages, write_padded};
use super::tree::Tree;

/// Number of meta pages at the start of a file.
const META_PAGES: u64 = 2;

/// The part of a written image that the next update needs.
#[derive(Clone, Debug)]
pub struct GrowingImage {
    /// Name and unfinished tree of the first bucket.
    first_bucket: (Vec<u8>, Tree),
    /// The newest meta page; its transaction is 0 before the first update.
    meta: Meta,
    /// Number of pages that the next update replaces.
    rest_pages: u64,
    /// Number of pages that are no longer used.
    unused_pages: u64,
}

impl GrowingImage {
    /// Begins an image for an empty file. `first_bucket` is the name of the bucket that grows.
    #[must_use]
    pub fn new(page_size: PageSize, first_bucket: &[u8]) -> Self {
        Self {
            first_bucket: (first_bucket.to_vec(), Tree::new(first_bucket)),
            meta: Meta { page_size, root: 0, freelist: None, pages: META_PAGES, transaction: 0 },
            rest_pages: 0,
            unused_pages: 0,
        }
    }

    /// Length of the file in bytes.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.meta.pages * self.meta.page_size.bytes()
    }

    /// Length of the pages that are no longer used, in bytes.
    #[must_use]
    pub fn unused_bytes(&self) -> u64 {
        self.unused_pages * self.meta.page_size.bytes()
    }

    /// Updates `file`, and returns the image that it contains afterwards.
    ///
    /// `fill` first provides the new pairs of the first bucket, without beginning it, and then all
    /// other buckets with all their pairs. `sync` must make the writes to `file` durable.
    ///
    /// # Errors
    /// Errors of `fill`, invalid pairs, and I/O errors. The file then contains the old or the new
    /// image, and must not be updated again.
    pub fn update<F: Write + Seek, E: From<WriteError>>(
        &self,
        file: &mut F,
        sync: impl Fn(&mut F) -> io::Result<()>,
        fill: impl FnOnce(&mut Image<'_>) -> Result<(), E>,
    ) -> Result<Self, E> {
        let Meta { page_size, pages, transaction, .. } = self.meta;
        file.seek(SeekFrom::Start(self.bytes())).map_err(WriteError::Io)?;
        let mut out = BufWriter::with_capacity(256 << 10, &mut *file);
        let appended = Pages::appended(page_size, pages, &mut out);
        let mut image = Image::resume(appended, self.first_bucket.clone());
        fill(&mut image)?;
        let (root, pages) = image.finish()?;
        let (tree, rest_start) = image.into_first_tree();
        out.flush().map_err(WriteError::Io)?;
        drop(out);

        let meta = Meta { root, pages, transaction: transaction + 1, ..self.meta };
        // Transactions use the two meta pages in turn. The first update writes both.
        let first = if transaction == 0 { 0 } else { meta.transaction };
        let mut write_meta_pages = || {
            sync(file)?;
            for transaction in first..=meta.transaction {
                let number = transaction % META_PAGES;
                file.seek(SeekFrom::Start(number * page_size.bytes()))?;
                write_padded(file, &[&Meta { transaction, ..meta }.encode(number)], page_size)?;
            }
            sync(file)
        };
        write_meta_pages().map_err(WriteError::Io)?;
        Ok(Self {
            first_bucket: (self.first_bucket.0.clone(), tree),
            meta,
            rest_pages: pages - rest_start,
            unused_pages: self.unused_pages + self.rest_pages,
        })
    }
}
