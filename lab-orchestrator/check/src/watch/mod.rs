//! Compares the events that watches received with the writes of the run. The rules are etcd's
//! guarantees for watches (etcd's documentation, *KV API guarantees*, "Watch APIs").
//! `lab-orchestrator/tests/quick/robustness.md` compares them with the validators of etcd's
//! robustness tests.
//!
//! | rule | a watch |
//! |---|---|
//! | ordered | receives events in the order of their revisions |
//! | unique | never receives an event twice |
//! | atomic | receives all events of one revision in one response |
//! | reliable | receives every event up to the last one it received, with the right content |
//! | versioned | receives the create revision and the version that follow from the earlier changes of a key |
//! | resumable | receives all events from its new start revision after it resumes |
//! | bookmarkable | receives no event at or before the revision of an earlier bookmark, and no bookmark below a revision that it has reached |
//! | filtered | receives only events of its keys and kinds, from its start revision on |
//! | prev_kv | receives the previous row if it requested previous rows, otherwise none |
//! | compacted | is cancelled because of a compaction only if its next revision was compacted |
//!
//! `watch_guarantees` may say *invalid* if the responses of a watch break one of these rules. It
//! says *unknown* with too few events, and if the operations have no valid order.
//!
//! A *bookmark* is a progress notification. It says that the watch has received all events up to
//! the revision of the bookmark.
//!
//! ```text
//!  order of the writes (`linear`) ─┐
//!  events that watches received ───┴─► KnownChanges: the changes of each revision ─┐
//!  each watch, over all its streams ───────────────────────────────────────────────┴─► judge
//! ```
//!
//! # Known changes
//!
//! An acknowledged write reports its revision. The check applies the writes in the order of their
//! revisions, and so it knows what each write changed. If the outcome of a write is unknown, its
//! revision is known only if a read or a watch received its value.
//!
//! A watch can report a deletion that no acknowledged operation made. The check accepts it if a
//! deletion of unknown outcome or the end of a lease can explain it. Then every other watch of the
//! key must receive this deletion too.
//!
//! # Precision
//!
//! Every violation that the check reports is real. It cannot find:
//!
//! - a missing event, if no known operation made the change and no watch received it;
//! - a wrong previous row or version, if an unknown change may have happened in between;
//! - a missing event after the last event or bookmark of a watch, because this event may only be
//!   late.
//!
//! If the operations have no valid order, the changes are unknown. Then only the rules that need no
//! changes, such as *ordered* and *unique*, can find a violation. If they find none, the verdict is
//! unknown.
//!
//! A slow watch can be cancelled because of a compaction long after it was opened. The check
//! therefore looks at the revision of the next event that the watch expects. For a new watch, this
//! is its start revision.
//!
//! The previous row may be missing if it was compacted (`etcd-io/etcd
//! server/etcdserver/api/v3rpc/watch.go`).
//!
//! A bookmark can arrive before the member confirms that the watch was created. The check ignores
//! this bookmark: the member sends it to all watches of a connection, and it is meant for the
//! others.
//!
//! The check ignores the order of events within a revision, which etcd does not guarantee. It also
//! ignores all responses of a stream that has ended.

mod check;
mod judge;
mod known_changes;
mod received;
mod rows;
mod rule;
#[cfg(test)]
mod tests;

pub use check::WatchGuarantees;
pub use rule::{WatchRule, WatchViolation};
