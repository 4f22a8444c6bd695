//! Raises the limit of open files, and divides it between clients, peers and the member's own files.
//!
//! A member that cannot open the next file of its log must stop. So connections may never take the
//! last descriptors: a caller beyond the share of its kind waits in the backlog of the socket, or is
//! served briefly with one of the few spare slots of a client port.

use std::sync::Arc;

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio::sync::Semaphore;

/// Descriptors for log, state, snapshots, listening sockets, spare slots and outgoing connections.
const OWN_FILES: u64 = 160;

/// Minimum number of incoming connections of peers: each has one for messages and one for probes,
/// and sometimes more.
const MIN_PEER_CONNECTIONS: u64 = 96;

/// The limit that is assumed if the system reports none. It is the highest default of Linux.
const NO_LIMIT: u64 = 1 << 30;

/// One permit for each incoming connection that may be open.
pub(crate) struct ConnectionSlots {
    /// For clients, metrics and telemetry.
    pub(crate) clients: Arc<Semaphore>,
    /// For peers.
    pub(crate) peers: Arc<Semaphore>,
}

impl ConnectionSlots {
    /// Raises the soft limit to the hard one, as Go does for etcd, and divides it.
    pub(crate) fn of_this_process() -> Self {
        let Rlimit { maximum, .. } = getrlimit(Resource::Nofile);
        // If the system refuses, as macOS does for "unlimited", the old limit stays.
        setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum }).ok();
        let (clients, peers) = divide(getrlimit(Resource::Nofile).current.unwrap_or(NO_LIMIT));
        let slots = |count| Arc::new(Semaphore::new(usize::try_from(count).unwrap_or(1 << 20)));
        Self { clients: slots(clients), peers: slots(peers) }
    }
}

/// Returns the number of connections for clients and for peers.
fn divide(limit: u64) -> (u64, u64) {
    let limit = limit.min(NO_LIMIT);
    let peers = (limit / 16).max(MIN_PEER_CONNECTIONS).min(limit / 4);
    (limit - peers - OWN_FILES.min(limit / 2), peers)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_limit_leaves_a_reserve() {
        assert_eq!([64, 256, 1024].map(divide), [(16, 16), (64, 64), (768, 96)]);
        assert_eq!(divide(65_536), (61_280, 4_096));
    }
}
