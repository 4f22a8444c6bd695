//! The keys and leases that a proof has written, so that they can be removed from a cluster that is
//! not the lab's own.
//!
//! Each key and lease is noted before its request is sent. A request without an answer may take
//! effect after the removal. So the removal is repeated some time after the last such request.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::time::Instant;

/// Keys and leases of one proof, shared by all its clients.
#[derive(Clone, Debug, Default)]
pub(super) struct Written(Arc<Mutex<WrittenState>>);

#[derive(Debug, Default)]
struct WrittenState {
    keys: BTreeSet<Bytes>,
    leases: BTreeSet<i64>,
    /// Number of requests that wait for an answer.
    pending_requests: usize,
    /// Time at which a client last gave up a request that may take effect later.
    last_unanswered: Option<Instant>,
}

impl Written {
    /// Notes a key that a client is about to write.
    pub(super) fn add_key(&self, key: &Bytes) {
        self.0.lock().keys.insert(key.clone());
    }

    /// Notes a lease that a client is about to request.
    pub(super) fn add_lease(&self, id: i64) {
        self.0.lock().leases.insert(id);
    }

    /// Counts a request as pending until the returned value is dropped. Must be called before the
    /// request is sent.
    pub(super) fn begin_request(&self) -> PendingRequest {
        self.0.lock().pending_requests += 1;
        PendingRequest { written: self.clone(), has_outcome: false }
    }

    /// Whether a client may have written this key.
    pub(super) fn contains_key(&self, key: &[u8]) -> bool {
        self.0.lock().keys.contains(key)
    }

    /// All leases, ascending.
    pub(super) fn leases(&self) -> Vec<i64> {
        self.0.lock().leases.iter().copied().collect()
    }

    /// Number of requests that wait for an answer.
    pub(super) fn pending_requests(&self) -> usize {
        self.0.lock().pending_requests
    }

    /// Time at which a client last gave up a request that may take effect later.
    pub(super) fn last_unanswered(&self) -> Option<Instant> {
        self.0.lock().last_unanswered
    }
}

/// A request that waits for an answer. If it is dropped without an outcome, it may take effect
/// later.
pub(super) struct PendingRequest {
    written: Written,
    has_outcome: bool,
}

impl PendingRequest {
    /// Ends the request: its outcome is known, so it cannot take effect later.
    pub(super) fn finish(mut self) {
        self.has_outcome = true;
    }
}

impl Drop for PendingRequest {
    fn drop(&mut self) {
        let mut state = self.written.0.lock();
        state.pending_requests -= 1;
        if !self.has_outcome {
            state.last_unanswered = Some(Instant::now());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_request_without_an_outcome_may_take_effect_later() {
        let written = Written::default();
        let (answered, dropped) = (written.begin_request(), written.begin_request());
        assert_eq!(written.pending_requests(), 2);
        answered.finish();
        assert_eq!((written.pending_requests(), written.last_unanswered()), (1, None));
        drop(dropped);
        assert_eq!(written.pending_requests(), 0);
        assert!(written.last_unanswered().is_some());
    }
}
