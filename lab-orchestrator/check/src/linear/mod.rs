//! Linearizability, checked exactly because the cluster itself gives the order.
//!
//! Each write returns the revision that it made, and each read the revision that it saw. The order
//! is therefore known and need not be searched: at each revision first its write (all changes of a
//! transaction at once), then the reads. The rules:
//!
//! 1. No two operations made the same revision, and some operation made each revision from 2 to the
//!    highest one that was reported. If no known operation made a revision (a *gap*), an operation
//!    of unknown outcome or the end of a lease must have made it. A failed operation makes no
//!    revision. A recovery that raises the revision skips some.
//! 2. *Real time.* After an answer with revision r, every new write makes a later revision, and
//!    every new linearizable read sees r or a later one.
//! 3. *Content.* The writes are replayed in the order of their revisions. Each answer must match
//!    the replay: values, revisions, versions, leases and counts, and whether a transaction's
//!    comparisons held.
//! 4. A write of unknown outcome happened at one revision at most.
//! 5. Compactions happened in ascending order, and none was ahead of the store's revision.
//! 6. A compaction is refused as compacted, or as a future revision, only if that can be true. No
//!    key is written with a lease that was revoked.
//!
//! ```text
//!  RecordedRun ─► times    rules 2 and 5, and the *maker* of each revision: the write that made it
//!              ─► gaps     rules 1 and 4: unknown writes by their values, then the rest by count
//!              ─► replay   rule 3, over the `keys` and `rows` of the store
//!              ─► fill     all rules for all gaps together, over an `exact_store`
//!              ─► refusals rule 6
//!              ─► Order    the result, for this check and for `watch`
//! ```
//!
//! `linearizable` may say *invalid* if one of these rules is broken by two answers, or by an answer
//! and the writes that the clients sent. It says *unknown* with too few operations, or without
//! writes or reads.
//!
//! Clients outside the lab may write too. The lab's watch over all keys receives their changes, and
//! `unknown_clients` adds them to the operations. A contradiction between values makes the verdict
//! *unknown* if such a client can explain it: the watch missed a revision, or a value of the
//! workload appears again and may have been written back.
//!
//! A serializable read may return an old revision, but the content of that revision must be right:
//! only the real-time part of rule 2 does not apply to it.
//!
//! # Precision
//!
//! Every violation that the check reports is real, whatever other clients did. Only one order is
//! possible if reads saw the values of all writes of unknown outcome that made a revision. Then the
//! check finds every violation.
//!
//! For gaps whose write no read saw, the first rules require only that enough operations could have
//! filled them, and that each answer alone is possible. Then `fill` searches for a choice that
//! agrees with all answers. It gives up if a long history has very many choices. Then the check can
//! miss, for example, that two answers need the same unknown deletion at different revisions.
//!
//! A search for an order without revisions (Wing and Gong 1993; with memoization by Lowe, 2017)
//! misses other violations: an answer that contradicts the order in which two overlapping writes
//! made their revisions, a revision that was skipped or used twice, a read with the right value and
//! the wrong revision. `tests/second_opinion` compares this check with such searches over thousands
//! of small histories.
//!
//! Not checked: the reasons of other failures than those of rule 6, and reads of old revisions. Only
//! `raft-lab prove kubernetes` sends such reads. It passes each list as a read at its revision.
//! `lab-orchestrator/tests/quick/robustness.md` compares these rules with the model of etcd's
//! robustness tests.

mod check;
mod exact_store;
mod fill;
mod gaps;
mod keys;
mod order;
mod recorded;
mod refusals;
mod replay;
mod rows;
mod run;
#[cfg(test)]
mod tests;
mod times;
mod unknown_clients;

pub use check::Linearizable;
pub(crate) use order::Order;
pub(crate) use recorded::RecordedRun;
pub(crate) use run::{Run, Source, is_unknown_write};
