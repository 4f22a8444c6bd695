//! `raft-lab drill --solution`: a user's script takes the person's turn in a drill, and gets a record.
//!
//! ```text
//!  --from ─ backup ─► first cluster ─ keys: list ─► steps, --check ─► disaster
//!                                                                        │
//!  record ◄─ verdict ◄─ keys: compare, --check ◄─ steps of `after` ◄─ script
//! ```
//!
//! With `--from`, the data exists only in the lab's private directory, which is deleted at the end.
//! The journal hides its values, and the output of the user's commands is kept only on request.

mod args;
mod backup;
mod keys;
mod new;
mod page;
mod player;
mod progress;
mod record;
mod shell;
mod timeline;

pub(crate) use args::RunbookArgs;
pub(super) use args::{Runbook, script_path};
pub(super) use backup::Backup;
pub(super) use new::write_new;
pub(super) use page::{RECORD_FILE, write_record};
pub(super) use player::{OUTPUT_FILE, perform};
pub(crate) use record::Record;
