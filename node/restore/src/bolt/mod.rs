//! Writes and reads etcd's database file, which has the format of bbolt. A file is written as a
//! stream, from its first page to its last.
//!
//! `etcdctl snapshot save` receives such a file; `snapshot status` and `snapshot restore` open one.
//! A member writes its own state with [`Plan`]; tools that recover data open a file with
//! [`Reader`]; [`schema`] has the buckets and rows of etcd. This module uses no socket and no
//! clock.
//!
//! ```text
//!  page   0      1      2        3     4     5     6            n-1
//!       ┌──────┬──────┬────────┬─────┬─────┬─────┬──────┬─ ─ ─┬──────┐ ┌─────────┐
//!       │ meta │ meta │freelist│leaf │leaf │leaf:over-  │     │ leaf │ │ SHA-256 │
//!       │      │      │(empty) │     │     │    :flow   │     │ root │ │ 32 bytes│
//!       └──┬───┴──────┴────────┴─────┴─────┴─────┴──────┴─ ─ ─┴──▲───┘ └─────────┘
//!          └───────── page of the root bucket ───────────────────┘     a saved snapshot only
//! ```
//!
//! The root bucket has one pair for each named bucket: the bucket's name, and the root page of the
//! bucket's own B+ tree. The leaves of a tree contain the pairs, sorted by key. Branch pages lead
//! to the leaves. [`format`] describes the fields.
//!
//! A [`GrowingImage`] is a file to which newer pairs can be appended.
//!
//! Left out: changing pairs in place, buckets within buckets, the list of free pages (it is empty
//! in a written image, and a reader does not need it), and the rows in the buckets for alarms,
//! users and roles.

pub mod format;
mod hash;
mod read;
pub mod schema;
mod write;

pub(crate) use hash::hash_as_text;
pub use hash::{HASH_BYTES, HashError, SnapshotParts, has_hash, verify_hash};
pub use read::{Leaves, Pair, Pairs, ReadError, Reader};
pub use write::{GrowingImage, Image, Plan, WriteError};
