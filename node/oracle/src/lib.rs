//! Starts clusters of real etcd and of `raft-node`, for tests that compare the two.
//!
//! Real etcd is the oracle. A test runs the same operations on a cluster of each kind, with the
//! same ports and token, so that even the ids are equal. It removes the values that differ from run
//! to run, and compares the rest.
//!
//! `etcd` and `etcdctl`, 3.4 or later, are searched in the PATH, or in the directory
//! `RAFTLAB_ETCD`. Without them a test prints that it did not run; in CI it fails.
//!
//! Used only by tests.

mod certificates;
mod cluster;
mod ports;
mod programs;
mod scrape;
mod transport;
mod workspace;

pub use certificates::Certificates;
pub use cluster::{Cluster, FIRST_MEMBERS, Kind, MAX_MEMBERS, POLL_INTERVAL, TIMEOUT};
pub use ports::free_ports;
pub use programs::{Programs, raft_node};
pub use scrape::{Scrape, Series, http_get};
pub use transport::Transport;
pub use workspace::workspace_program;
