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
//! On the user's cluster the auditors watch only the keys of the proof, and nothing is compacted.

mod caches;
mod calls;
mod history;
mod informer;
mod judge;
mod observations;
mod run;
#[cfg(test)]
mod tests;

pub(super) use run::{FLAGS, KubernetesArgs, perform};
