//! Converts the lab's calls and watches to etcd's messages and back.
//!
//! The lab's clients send these messages to real members, and the simulation passes them directly
//! to a member's parts. This module opens no connections.

mod rows;
mod transaction;
mod watch;

pub use rows::{range, row, text};
pub use transaction::{txn_answer, txn_request};
pub use watch::{cancel_request, progress_request, watch_request, watch_response};
