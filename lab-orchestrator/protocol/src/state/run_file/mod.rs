//! A run as one file, which the page saves and opens.
//!
//! ```text
//!  "raftrun1" │ Head │ Gap, Events, Events … │ End        the browser compresses it with gzip
//! ```
//!
//! Each record is its length (u32, little endian) and its postcard encoding. The events have the
//! encoding of a journal, so every later version can show them. A page has not always received all
//! events, for example if it was opened late. A `Gap` then has the state after the missing events.
//!
//! [`RunReader`] also reads the journal of a recording.

mod columns;
mod former_state;
mod gap;
mod read;
mod write;

pub use read::{MAX_RUN_BYTES, OpenedRun, RunFileError, RunReader};
pub use write::{RunHead, write_run};
