//! A trial with ten thousand watches on one member, and some more that stop reading.
//!
//! ```text
//!  one writer ─► leader ─► the member ─┬─► 100 connections, one stream each, 100 watches each
//!                                      ├─► a stream that stops reading and later resumes
//!                                      └─► a stream that stops reading until after a compaction
//! ```
//!
//! A run has two halves with the same load. The streams that stop reading do so only in the second
//! half, so the difference between the halves shows their effect on the other streams. During this
//! time the member's memory is measured. When a stalled stream reads again, the member sends the
//! missed events from its history. If they were compacted, the member cancels the watch.

mod events;
mod run;
mod stall;
mod streams;

pub(super) use run::{WatchersArgs, perform};
