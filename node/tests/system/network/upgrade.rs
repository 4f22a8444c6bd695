//! A rolling upgrade under load and the way back, each with the leader first and with the leader
//! last. The log is short, so snapshots are sent between the versions too.
//!
//! `cargo gate upgrade` names the released program in `RAFTLAB_OLD_NODE`, which also turns on the
//! time limit. Without it both programs are the same, and this is a rolling restart.

use std::collections::BTreeSet;
use std::process::Command;
use std::sync::Arc;
use std::time::{Duration, Instant};

use etcd_api::etcdserverpb::StatusRequest;
use etcd_api::etcdserverpb::maintenance_client::MaintenanceClient;
use parking_lot::Mutex;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::node::{Node, call, client_flags, keys, put, wait_for_writes};
use crate::member::Urls;
use crate::secured::eventually;

/// The time of a change of leader: a follower waits for up to two election timeouts. The rest is
/// for the election and for one attempt of a writer.
const WAIT_LIMIT: Duration = Duration::from_millis(2500);

/// Time after which a writer tries the next member.
const ATTEMPT: Duration = Duration::from_millis(250);

const WRITERS: usize = 4;

/// Each acknowledged key, with the time since its first attempt.
type Writes = Arc<Mutex<Vec<(String, Duration)>>>;

async fn write_steadily(writer: usize, clients: [String; 3], writes: Writes) {
    let mut targets = clients.iter().cycle().skip(writer).peekable();
    for number in 0_usize.. {
        let (key, since) = (format!("{writer}/{number}"), Instant::now());
        while let Some(target) = targets.peek() {
            let attempt = timeout(ATTEMPT, put(target, &key, vec![7; 256])).await;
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
    let has_enough = || (writes.lock().len() >= wanted).then_some(());
    eventually(async || has_enough().ok_or("the cluster does not write".to_owned())).await;
}

#[tokio::test]
async fn a_rolling_upgrade_and_the_way_back_lose_no_write() {
    let new = std::env::var("RAFTLAB_NODE").unwrap_or(env!("CARGO_BIN_EXE_raft-node").into());
    let released = std::env::var("RAFTLAB_OLD_NODE").ok();
    let old = released.as_ref().unwrap_or(&new);
    // A released leader compacts its log while it sends a snapshot. With fewer entries its follower
    // would never catch up.
    let log_entries = if released.is_some() { 400 } else { 10 };
    let (urls, folder) = (Urls::of(3), tempfile::tempdir().expect("a directory"));
    let clients = [0, 1, 2].map(|n| urls.client(n).to_owned());
    let initial = [0, 1, 2].map(|n| format!("m{n}=http://{}", urls.peer(n))).join(",");
    let start = |n: usize, program: &str| {
        let flags = format!(
            "--name m{n} {} --listen-peer-urls http://{1} --initial-advertise-peer-urls http://{1} \
             --initial-cluster {initial} --snapshot-count {log_entries} \
             --experimental-snapshot-catchup-entries {log_entries} --exit-on-stdin-eof --data-dir",
            client_flags(&clients[n]),
            urls.peer(n),
        );
        let mut command = Command::new(program);
        command.args(flags.split_whitespace()).arg(folder.path().join(n.to_string()));
        Node::run(command)
    };
    let mut nodes = [0, 1, 2].map(|n| start(n, old));
    wait_for_writes(&clients).await;
    let (writes, mut writers) = (Writes::default(), JoinSet::new());
    for writer in 0..WRITERS {
        writers.spawn(write_steadily(writer, clients.clone(), writes.clone()));
    }

    let passes = [(&new, 0), (old, 1), (&new, 1), (old, 0)];
    for (program, first) in &passes[..if released.is_some() { 4 } else { 1 }] {
        let leader = eventually(async || leader(&clients).await).await;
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
        let stored = BTreeSet::from_iter(eventually(async || keys(client).await).await);
        let lost: Vec<_> = writes.iter().filter(|(key, _)| !stored.contains(key)).collect();
        assert!(lost.is_empty(), "{client} has lost {lost:?}");
    }
    let longest = writes.iter().map(|(_, waited)| *waited).max().expect("there are writes");
    println!("{} acknowledged writes, none lost; the longest took {longest:.2?}", writes.len());
    assert!(released.is_none() || longest <= WAIT_LIMIT, "a write waited too long");
}
