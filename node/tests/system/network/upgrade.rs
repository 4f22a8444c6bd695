//! A rolling upgrade under load and the downgrade, each with the leader first and with the leader
//! last. The log is short, so snapshots are sent between the versions too.
//!
//! Only the long tests have two versions. The test here is a rolling restart.

use std::collections::BTreeSet;
use std::process::Command;
use std::sync::Arc;
use std::time::{Duration, Instant};

use etcd_api::etcdserverpb::StatusRequest;
use etcd_api::etcdserverpb::maintenance_client::MaintenanceClient;
use parking_lot::Mutex;
use testkit::{ClusterSpec, Member, eventually};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::node::{call, keys, put, wait_for_writes};

/// Time after which a writer tries the next member. It doubles after every 12 failures, so
/// that a slow machine finishes its writes too.
const ATTEMPT: Duration = Duration::from_millis(250);

const WRITERS: usize = 4;

/// Each acknowledged key, with the time since its first attempt.
type Writes = Arc<Mutex<Vec<(String, Duration)>>>;

async fn write_steadily(writer: usize, clients: [String; 3], writes: Writes) {
    let mut targets = clients.iter().cycle().skip(writer).peekable();
    for number in 0..usize::MAX {
        let (key, since) = (format!("{writer}/{number}"), Instant::now());
        for failures in 0_u32.. {
            let target = targets.peek().expect("a cycle has no end");
            let limit = ATTEMPT * (1 << (failures / 12).min(3));
            // The larger values are stored in pieces.
            let value = vec![7; if number % 16 == 0 { 9_000 } else { 256 }];
            let attempt = timeout(limit, put(target, &key, value)).await;
            if attempt.is_ok_and(|written| written.is_ok()) {
                break;
            }
            targets.next();
            sleep(Duration::from_millis(5)).await;
        }
        writes.lock().push((key, since.elapsed()));
        sleep(Duration::from_millis(10)).await;
    }
}

async fn leader(clients: &[String]) -> Result<usize, String> {
    for (n, client) in clients.iter().enumerate() {
        let ask =
            |channel| async { MaintenanceClient::new(channel).status(StatusRequest {}).await };
        let status = call(client, ask).await?;
        if status.header.is_some_and(|header| header.member_id == status.leader) {
            return Ok(n);
        }
    }
    Err("there is no leader".to_owned())
}

async fn wait_for_more(writes: &Writes, count: usize) {
    let wanted = writes.lock().len() + count;
    eventually("more writes", async || writes.lock().len() >= wanted).await;
}

#[tokio::test]
async fn a_rolling_restart_loses_no_write() {
    upgrade(None, 1).await;
}

/// Starts a cluster of the `released` program, and changes the program of all members `changes`
/// times, at most four. Returns the longest time that a write has taken.
pub(crate) async fn upgrade(released: Option<&str>, changes: usize) -> Duration {
    let new = testkit::raft_node();
    let old = released.unwrap_or(&new);
    // The long test limits the time of a write, so a follower must need only one snapshot.
    let log_entries = if released.is_some() { 400 } else { 10 };
    let (spec, folder) = (ClusterSpec::of(3), tempfile::tempdir().expect("a directory"));
    let clients = [0, 1, 2].map(|n| spec.client_address(n).to_owned());
    let start = |n: usize, program: &str| {
        let mut command = Command::new(program);
        command
            .args(spec.flags(n))
            .arg(format!("--snapshot-count={log_entries}"))
            .arg(format!("--experimental-snapshot-catchup-entries={log_entries}"))
            .args(["--exit-on-stdin-eof", "--data-dir"])
            .arg(folder.path().join(n.to_string()));
        Member::start_in_own_folder(command)
    };
    let mut nodes = [0, 1, 2].map(|n| start(n, old));
    wait_for_writes(&clients).await;
    let (writes, mut writers) = (Writes::default(), JoinSet::new());
    for writer in 0..WRITERS {
        writers.spawn(write_steadily(writer, clients.clone(), writes.clone()));
    }

    let passes = [(&*new, 0), (old, 1), (&*new, 1), (old, 0)];
    for (program, first) in &passes[..changes] {
        let leader = eventually("a leader", async || leader(&clients).await).await;
        for n in (0..3).map(|step| (leader + first + step) % 3) {
            nodes[n].terminate();
            assert_eq!(nodes[n].exit_code().await, Some(0), "{}", nodes[n].log());
            wait_for_more(&writes, 3 * log_entries).await;
            nodes[n] = start(n, program);
            wait_for_writes(&clients).await;
            wait_for_more(&writes, 30).await;
        }
    }

    writers.shutdown().await;
    let writes = std::mem::take(&mut *writes.lock());
    for client in &clients {
        let stored = BTreeSet::from_iter(eventually("the keys", async || keys(client).await).await);
        let lost: Vec<_> = writes.iter().filter(|(key, _)| !stored.contains(key)).collect();
        assert!(lost.is_empty(), "{client} has lost {lost:?}");
    }
    let longest = writes.iter().map(|(_, waited)| *waited).max().expect("there are writes");
    println!("{} acknowledged writes, none lost; the longest took {longest:.2?}", writes.len());
    longest
}
