//! What all tests of real processes share.
//!
//! | a test needs | it uses |
//! |---|---|
//! | a program of this workspace | [`program`] |
//! | ports | [`free_ports`] |
//! | a child process that ends with the test | [`Process`] |
//! | to start members, or the flags that define them | [`ClusterSpec`] |
//! | one member as a process, and calls to it | [`Member`] |
//! | to wait | [`wait_for`], [`eventually`], [`in_time`] |
//! | a short and a full length | [`long`] |
//! | real etcd, and the same cluster of `raft-node` | [`Programs`], [`Cluster`] |
//!
//! A comparison with etcd runs the same operations on a cluster of each kind, with the same ports
//! and token, so that even the ids are equal. It removes the values that differ from run to run,
//! and compares the rest.
//!
//! A function that cannot do its work panics, and so fails the test.

mod certificates;
mod cluster;
mod etcd;
pub mod long;
mod member;
mod ports;
mod process;
mod scrape;
mod spec;
mod transport;
mod wait;
mod workspace;

pub use certificates::Certificates;
pub use cluster::{Cluster, FIRST_MEMBERS, Kind, MAX_MEMBERS, revision_keeping_flag};
pub use etcd::Programs;
pub use member::Member;
pub use ports::free_ports;
pub use process::Process;
pub use scrape::{Scrape, Series, http_get};
pub use spec::{ClusterSpec, MemberSpec};
pub use transport::Transport;
pub use wait::{
    Attempt, POLL_INTERVAL, TIMEOUT, eventually, eventually_within, in_time, wait_for, wait_within,
};
pub use workspace::{program, raft_node, repository, target_folder};
