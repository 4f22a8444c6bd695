//! Calls every method of the public `etcd-client` crate for keys, watches, leases, members,
//! maintenance, locks, elections and users, and records the responses.
//!
//! ```text
//!  record-etcd-client CLIENT-URL × 5  PEER-URL × 5
//! ```
//!
//! The first three members must be running. Each call is recorded as one line on standard output:
//! the call as written in this program, and the response as JSON. A line that begins with `!` is a
//! request to the test, which answers `done` on standard input. The program does not know whether
//! the members are etcd or `raft-node`.

mod cluster;
mod parts;
mod recording;
mod to_json;

use anyhow::Result;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    let cluster = cluster::Cluster::new(std::env::args().skip(1))?;
    parts::keys::run(&cluster).await?;
    parts::transactions::run(&cluster).await?;
    parts::watches::run(&cluster).await?;
    parts::leases::run(&cluster).await?;
    parts::compaction::run(&cluster).await?;
    parts::maintenance::run(&cluster).await?;
    parts::locks::run(&cluster).await?;
    parts::elections::run(&cluster).await?;
    parts::users::run(&cluster).await?;
    cluster.wait_applied().await?;
    parts::members::run(&cluster).await
}
