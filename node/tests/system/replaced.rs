//! A member that is replaced under steady writes catches up by one snapshot, although the log is
//! short. Then all members stop in order, and start again with the same keys.
//!
//! `RAFTLAB_REPLACED_MEGABYTES` sets the size of the state and turns on the time limit of a stop.
//! `RAFTLAB_NODE` names the program.

use std::fs::{self, File};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use etcd_api::etcdserverpb::cluster_client::ClusterClient;
use etcd_api::etcdserverpb::kv_client::KvClient;
use etcd_api::etcdserverpb::maintenance_client::MaintenanceClient;
use etcd_api::etcdserverpb::{
    HashKvRequest, MemberAddRequest, MemberRemoveRequest, PutRequest, StatusRequest, StatusResponse,
};
use rustix::process::{Pid, Signal, kill_process};
use tokio::task::JoinSet;
use tonic::transport::{Channel, Endpoint};

use super::member::{TIMEOUT, Urls, change_members};

/// Size of the values that fill the state.
const VALUE_BYTES: u64 = 16_000;

/// Number of clients that write at the same time.
const WRITERS: u64 = 8;

/// Entries between two compactions of the log, and entries that a compaction keeps.
const LOG_ENTRIES: u64 = 10;

/// Time limit of a clean stop.
const STOP_LIMIT: Duration = Duration::from_secs(5);

/// A member as a process, with its log in a file.
struct LoggingMember {
    process: Child,
    channel: Channel,
}

impl Drop for LoggingMember {
    fn drop(&mut self) {
        // It may have ended already.
        self.process.kill().ok();
        self.process.wait().ok();
    }
}

impl LoggingMember {
    /// Starts member `n` of `cluster`. Member 3 joins the running cluster.
    fn start(urls: &Urls, folder: &Path, n: usize, cluster: [usize; 3]) -> Self {
        let program = std::env::var_os("RAFTLAB_NODE");
        let client = format!("http://{}", urls.client(n));
        let peer = format!("http://{}", urls.peer(n));
        let cluster = cluster.map(|n| format!("m{n}=http://{}", urls.peer(n))).join(",");
        let process = Command::new(program.unwrap_or(env!("CARGO_BIN_EXE_raft-node").into()))
            .args(["--name", &format!("m{n}"), "--exit-on-stdin-eof", "--data-dir"])
            .arg(folder.join(format!("m{n}")))
            .args(["--listen-client-urls", &client, "--advertise-client-urls", &client])
            .args(["--listen-peer-urls", &peer, "--initial-advertise-peer-urls", &peer])
            .args(["--initial-cluster", &cluster])
            .args(["--initial-cluster-state", if n == 3 { "existing" } else { "new" }])
            .arg(format!("--snapshot-count={LOG_ENTRIES}"))
            .arg(format!("--experimental-snapshot-catchup-entries={LOG_ENTRIES}"))
            // The log of a follower is not kept, so the leader must not change on a busy machine.
            .args(["--heartbeat-interval=500", "--election-timeout=5000"])
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(File::create(folder.join(format!("m{n}.log"))).expect("a file"))
            .spawn()
            .expect("the program starts");
        Self { process, channel: Endpoint::from_shared(client).expect("a URL").connect_lazy() }
    }

    /// Waits until the member's status fulfils a condition.
    async fn await_status(
        &self,
        limit: Duration,
        holds: impl Fn(&StatusResponse) -> bool,
    ) -> StatusResponse {
        let since = Instant::now();
        loop {
            match MaintenanceClient::new(self.channel.clone()).status(StatusRequest {}).await {
                Ok(status) if holds(status.get_ref()) => return status.into_inner(),
                other => assert!(since.elapsed() < limit, "the last status was {other:?}"),
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    async fn status(&self) -> StatusResponse {
        self.await_status(TIMEOUT, |status| status.leader != 0).await
    }

    /// Sends SIGTERM, and returns the time until the process has ended.
    fn stop(mut self) -> Duration {
        // `wait` would close the standard input, which also stops the member.
        let _input = self.process.stdin.take();
        let since = Instant::now();
        kill_process(Pid::from_child(&self.process), Signal::TERM).expect("it runs");
        assert!(self.process.wait().expect("it is our child").success());
        since.elapsed()
    }
}

/// Starts clients that make `puts` puts in all. Also returns the number of acknowledged puts.
fn write(channel: &Channel, puts: u64, value_bytes: u64) -> (JoinSet<()>, Arc<AtomicU64>) {
    let (mut writers, acknowledged) = (JoinSet::new(), Arc::new(AtomicU64::new(0)));
    for writer in 0..WRITERS {
        let (mut client, acknowledged) = (KvClient::new(channel.clone()), acknowledged.clone());
        writers.spawn(async move {
            for n in 0..puts.div_ceil(WRITERS) {
                let key = format!("{value_bytes}/{writer}/{n}").into();
                let value = vec![7; value_bytes as usize].into();
                let put = PutRequest { key, value, ..PutRequest::default() };
                let since = Instant::now();
                while let Err(error) = client.put(put.clone()).await {
                    assert!(since.elapsed() < TIMEOUT, "not written: {error}");
                }
                acknowledged.fetch_add(1, Ordering::Relaxed);
            }
        });
    }
    (writers, acknowledged)
}

#[tokio::test]
async fn a_member_that_is_replaced_under_writes_needs_one_snapshot() {
    let megabytes = std::env::var("RAFTLAB_REPLACED_MEGABYTES");
    let is_timed = megabytes.is_ok();
    let megabytes: u64 = megabytes.map_or(4, |text| text.parse().expect("a number"));
    let folder = tempfile::tempdir().expect("a directory");
    let urls = Urls::of(4);
    let start = |n, cluster| LoggingMember::start(&urls, folder.path(), n, cluster);
    let mut members = Vec::from([0, 1, 2].map(|n| start(n, [0, 1, 2])));
    let id = |status: &StatusResponse| status.header.as_ref().expect("a header").member_id;
    let mut leader = 0;
    while id(&members[leader].status().await) != members[leader].status().await.leader {
        leader = (leader + 1) % 3;
    }
    let channel = members[leader].channel.clone();
    write(&channel, megabytes * 1_000_000 / VALUE_BYTES, VALUE_BYTES).0.join_all().await;

    let (stays, lost) = ((leader + 1) % 3, (leader + 2) % 3);
    let remove = MemberRemoveRequest { id: id(&members[lost].status().await) };
    members[lost].process.kill().expect("it runs");
    let mut cluster = ClusterClient::new(channel.clone());
    change_members(async || cluster.member_remove(remove).await).await;
    let peer_urls = vec![format!("http://{}", urls.peer(3))];
    let add = MemberAddRequest { peer_urls, is_learner: false };
    change_members(async || cluster.member_add(add.clone()).await).await;

    let log = |n: usize| fs::read_to_string(folder.path().join(format!("m{n}.log")));
    let count = |n, text: &str| log(n).expect("a log").matches(text).count();
    let (mut writers, acknowledged) = write(&channel, u64::MAX, 256);
    let since = Instant::now();
    let new = start(3, [leader, stays, 3]);
    let limit = TIMEOUT + Duration::from_millis(300 * megabytes);
    new.await_status(limit, |status| status.raft_applied_index > 0).await;
    let installed = since.elapsed();
    let leading = members[leader].status().await;
    new.await_status(limit, |status| status.raft_applied_index >= leading.raft_index).await;
    let (caught_up, puts) = (since.elapsed(), acknowledged.load(Ordering::Relaxed));
    // The log is so short that a slow old follower may have needed a snapshot, too.
    let sent = count(leader, &format!("sends a snapshot to={:x} ", id(&new.status().await)));
    let installs = count(3, "snapshot installed");
    writers.shutdown().await;
    println!(
        "state of {} MB, log of {LOG_ENTRIES} to {} entries: snapshot installed after \
         {installed:.1?}, caught up after {caught_up:.1?}, {puts} puts meanwhile; snapshots sent: \
         {sent}, installed: {installs}",
        leading.db_size_in_use / 1_000_000,
        2 * LOG_ENTRIES
    );
    assert_eq!((sent, installs), (1, 1), "{}", log(leader).expect("a log"));

    let revision = leading.header.expect("a header").revision;
    let hash = async |channel: &Channel| {
        let mut client = MaintenanceClient::new(channel.clone());
        client.hash_kv(HashKvRequest { revision }).await.expect("a hash").into_inner().hash
    };
    let expected = hash(&channel).await;
    assert_eq!(hash(&new.channel).await, expected);

    members.remove(lost);
    members.push(new);
    let stops: Vec<_> = members.into_iter().map(LoggingMember::stop).collect();
    println!("clean stops took {stops:.1?}");
    assert!(!is_timed || stops.iter().all(|time| *time <= STOP_LIMIT), "a stop was too slow");
    for member in &[leader, stays].map(|n| start(n, [0, 1, 2])) {
        member.await_status(limit, |status| status.raft_applied_index >= leading.raft_index).await;
        assert_eq!(hash(&member.channel).await, expected);
    }
}
