//! The load of a Kubernetes API server on its storage, while leaders crash.
//!
//! ```text
//!  writers     create, update and delete keys, if their `mod_revision` has not changed
//!  reporters   write Kubernetes events with leases; many keys share a lease
//!  listers     list keys in pages, all at the revision of the first page
//!  informers   list keys, then watch them from the revision of the list on
//!  compactors  write the same key; the client whose write succeeds compacts
//! ```
//!
//! Two *auditors* watch every key from the beginning. Their events are the *history* of the run,
//! and every other answer is compared with it. The history has no undetected gaps, because every
//! revision changes a key.
//!
//! ```text
//!  history ─► operations ─┬─ with `writes`  ─► linearizable ─────┐
//!                         ├─ with `lists`   ─► linearizable ─────┼─► the rules of `judge`
//!                         └─ with `watches` ─► watch_guarantees ─┘
//! ```
//!
//! On the user's cluster the auditors watch only the keys of the proof, and nothing is compacted.

mod calls;
mod expiry;
mod history;
mod informer;
mod informers;
mod judge;
mod lists;
mod observations;
mod operations;
mod run;
#[cfg(test)]
mod tests;
mod watches;
mod writes;

pub(super) use run::{FLAGS, KubernetesArgs, perform};
