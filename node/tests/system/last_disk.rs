//! All members are killed under load, and the keys are rescued from the disk of one of them.
//!
//! Only the long test compares the lag of the copy with its limit, because that needs a machine
//! without other work.
//!
//! The clients' responses show which writes a member had: all writes up to the highest revision
//! that this member has acknowledged. And each acknowledged write is on two of the three disks.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::BufReader;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use etcd_api::etcdserverpb::cluster_client::ClusterClient;
use etcd_api::etcdserverpb::kv_client::KvClient;
use etcd_api::etcdserverpb::{MemberAddRequest, PutRequest, RangeRequest};
use etcd_api::mvccpb::KeyValue;
use node_restore::bolt::{Reader, schema};
use prost::Message as _;
use rand::{RngExt as _, SeedableRng as _};
use testkit::{ClusterSpec, eventually};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;
use tonic::transport::{Channel, Endpoint};

use super::member::{change_members, short_log_cluster};
use super::tools::{file_versions, restore_alone, save_directory, succeed};

/// The stated lag of the copy. The states here are so small that 20 times the writing time is less.
const MAX_LAG: Duration = Duration::from_secs(5);

const MEMBERS: usize = 3;
const WRITERS_PER_MEMBER: usize = 2;

/// Pause of a writer after each put, so that several clusters can run side by side.
const WRITE_PAUSE: Duration = Duration::from_millis(5);

/// An acknowledged write.
struct Write {
    key: Vec<u8>,
    revision: i64,
    /// The member that acknowledged it.
    member: usize,
    at: Instant,
}

/// Figures of one round.
struct Figures {
    acknowledged: usize,
    /// Number of acknowledged writes that the copied file lacks.
    not_copied: usize,
    /// Age of the oldest of them at the kill.
    lag: Duration,
    /// Number of writes that the chosen member is known to have had.
    had: usize,
    /// Whether its log ended with entries that it did not know to be committed.
    had_uncommitted: bool,
}

/// Describes a cluster whose members log only errors.
fn quiet_cluster(members: usize) -> ClusterSpec {
    ClusterSpec::of(members).flag("--log-level=error")
}

fn client(address: &str) -> KvClient<Channel> {
    let endpoint = Endpoint::from_shared(format!("http://{address}")).expect("a URL");
    KvClient::new(endpoint.connect_lazy()).max_decoding_message_size(usize::MAX)
}

/// Reads all keys of a member, as soon as it has a leader.
async fn read_keys(address: &str) -> BTreeSet<Vec<u8>> {
    let (key, range_end) = (vec![0].into(), vec![0].into());
    let request = RangeRequest { key, range_end, keys_only: true, ..RangeRequest::default() };
    let found = eventually("the keys", async || client(address).range(request.clone()).await).await;
    found.into_inner().kvs.iter().map(|kv| kv.key.to_vec()).collect()
}

/// Writes new keys through one member until `stop` is cancelled.
async fn write(
    address: String,
    member: usize,
    writer: usize,
    stop: CancellationToken,
) -> Vec<Write> {
    let (mut client, mut written) = (client(&address), Vec::new());
    for number in (0_u64..).take_while(|_| !stop.is_cancelled()) {
        let key = format!("{member}/{writer}/{number}").into_bytes();
        let value = vec![b'v'; 256].into();
        let request = PutRequest { key: key.clone().into(), value, ..PutRequest::default() };
        if let Ok(response) = client.put(request).await {
            let revision = response.into_inner().header.expect("a header").revision;
            written.push(Write { key, revision, member, at: Instant::now() });
        }
        tokio::time::sleep(WRITE_PAUSE).await;
    }
    written
}

/// Restores a file, starts a member on it, and returns its keys.
async fn restored_keys(file: &Path, flags: &[&str]) -> BTreeSet<Vec<u8>> {
    let spec = quiet_cluster(1);
    let data_dir = file.with_extension("etcd");
    succeed(restore_alone(file, &data_dir, &spec).args(flags));
    let _member = spec.start(0, &data_dir);
    read_keys(spec.client_address(0)).await
}

/// Reads the keys from a database file.
fn keys_in_file(file: &Path) -> BTreeSet<Vec<u8>> {
    let file = BufReader::new(File::open(file).expect("a file"));
    let mut reader = Reader::open(file).expect("a database");
    let rows = reader.bucket(schema::KEY).expect("a valid root").expect("the bucket exists");
    let decode = |value: Vec<u8>| KeyValue::decode(&*value).expect("a row").key.to_vec();
    rows.map(|row| decode(row.expect("a valid page").value)).collect()
}

/// Runs a cluster under load and kills it `delay` after its start, but not before `copy` has keys
/// if that is given. Returns the acknowledged writes and the time of the kill.
async fn run_and_kill(
    folder: &Path,
    delay: Duration,
    copy: Option<&Path>,
) -> (Vec<Write>, Instant) {
    let spec = quiet_cluster(MEMBERS);
    let mut members: Vec<_> =
        (0..MEMBERS).map(|n| spec.start(n, &folder.join(format!("m{n}")))).collect();
    let (mut writers, stop) = (JoinSet::new(), CancellationToken::new());
    for member in 0..MEMBERS {
        let address = spec.client_address(member);
        read_keys(address).await;
        for writer in 0..WRITERS_PER_MEMBER {
            writers.spawn(write(address.to_owned(), member, writer, stop.clone()));
        }
    }
    if let Some(copy) = copy {
        eventually("keys in the copy", async || copy.exists() && !keys_in_file(copy).is_empty())
            .await;
    }
    tokio::time::sleep(delay).await;
    members.iter_mut().for_each(|member| member.process.kill().expect("it is our child"));
    let killed_at = Instant::now();
    drop(members);
    stop.cancel();
    (writers.join_all().await.into_iter().flatten().collect(), killed_at)
}

async fn round(seed: u64, is_long: bool) -> Figures {
    let mut random = rand_chacha::ChaCha8Rng::seed_from_u64(seed);
    let folder = tempfile::tempdir().expect("a directory");
    let path = |name: &str| folder.path().join(name);
    let chosen = random.random_range(0..MEMBERS);
    let copy = path(&format!("m{chosen}/member/snap/db"));
    let delay =
        Duration::from_millis(random.random_range(if is_long { 500..14_000 } else { 0..500 }));
    let (writes, killed_at) = run_and_kill(folder.path(), delay, (!is_long).then_some(&copy)).await;

    fs::copy(&copy, path("copied.db")).expect("the member has a copy");
    let copied = restored_keys(&path("copied.db"), &["--skip-hash-check"]).await;
    let (present, missing): (Vec<_>, Vec<_>) = writes.iter().partition(|w| copied.contains(&w.key));
    let newest = present.iter().map(|write| write.revision).max().unwrap_or(0);
    assert!(missing.iter().all(|write| write.revision > newest), "round {seed}: a gap in the copy");
    let lag = missing.iter().map(|write| killed_at.saturating_duration_since(write.at)).max();

    let (mut saved, mut had_uncommitted) = (Vec::new(), false);
    for n in 0..MEMBERS {
        let (data_dir, file) = (path(&format!("m{n}")), path(&format!("saved-{n}.db")));
        let before = file_versions(&data_dir);
        let (_, summary) = succeed(&mut save_directory(&data_dir, &file));
        assert_eq!(file_versions(&data_dir), before, "round {seed}: the directory was changed");
        had_uncommitted |= n == chosen && summary.contains("did not know to be committed");
        saved.push(if n == chosen { restored_keys(&file, &[]).await } else { keys_in_file(&file) });
    }
    let through_chosen = writes.iter().filter(|write| write.member == chosen);
    let had_revision = through_chosen.map(|write| write.revision).max().unwrap_or(0);
    for Write { key, revision, .. } in &writes {
        let is_saved = *revision > had_revision || saved[chosen].contains(key);
        assert!(is_saved, "round {seed}: m{chosen} had revision {revision}, its snapshot lacks it");
        let disks = saved.iter().filter(|keys| keys.contains(key)).count();
        assert!(disks >= 2, "round {seed}: revision {revision} is in {disks} of the snapshots");
    }
    Figures {
        acknowledged: writes.len(),
        not_copied: missing.len(),
        lag: lag.unwrap_or_default(),
        had: writes.iter().filter(|write| write.revision <= had_revision).count(),
        had_uncommitted,
    }
}

#[test]
fn the_last_disk_has_all_writes_of_its_member_and_a_copy() {
    recover(None, 1);
}

/// Runs the rounds of the long test on some clusters side by side, or else one short round.
pub(crate) fn recover(rounds: Option<u64>, clusters: u64) {
    let next_round = AtomicU64::new(0);
    let run_rounds = || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let runtime = runtime.expect("a runtime");
        let seeds = std::iter::repeat_with(|| next_round.fetch_add(1, Ordering::Relaxed));
        let seeds = seeds.take_while(|seed| *seed < rounds.unwrap_or(1));
        seeds.map(|seed| runtime.block_on(round(seed, rounds.is_some()))).collect::<Vec<_>>()
    };
    let mut all: Vec<Figures> = std::thread::scope(|scope| {
        let threads: Vec<_> = (0..clusters).map(|_| scope.spawn(run_rounds)).collect();
        threads.into_iter().flat_map(|thread| thread.join().expect("all rounds pass")).collect()
    });
    all.sort_by_key(|figures| figures.lag);
    let sum = |count: fn(&Figures) -> usize| all.iter().map(count).sum::<usize>();
    let (median, longest) = (all[all.len() / 2].lag, all[all.len() - 1].lag);
    println!(
        "{} rounds, {} acknowledged writes\n\
         copied file: lacks {}; lag: median {median:.2?}, longest {longest:.2?}, limit {MAX_LAG:?}\n\
         snapshot save --data-dir: lacks 0 of the {} that its member had; {} logs ended with \
         entries not known to be committed",
        all.len(),
        sum(|figures| figures.acknowledged),
        sum(|figures| figures.not_copied),
        sum(|figures| figures.had),
        sum(|figures| figures.had_uncommitted.into()),
    );
    assert!(sum(|figures| figures.had) > 0, "no write was acknowledged");
    assert!(rounds.is_none() || longest <= MAX_LAG, "the copy lagged by {longest:?}");
}

#[tokio::test]
async fn writes_before_and_after_a_change_of_members_are_saved_from_the_log() {
    let folder = tempfile::tempdir().expect("a directory");
    let path = |name: &str| folder.path().join(name);
    let (spec, state) = (short_log_cluster(2), path("data/member/state.redb"));
    let start = || spec.first(1).start_with(0, &path("data"), &["--snapshot-count", "1000"]);
    let mut member = start();
    member.put("flushed", "1".into()).await;
    member.stop();
    fs::copy(&state, path("old-state")).expect("a state");
    let mut member = start();
    member.put("before", "1".into()).await;
    let mut cluster = ClusterClient::new(member.channel().await);
    let mut request = MemberAddRequest { is_learner: true, ..MemberAddRequest::default() };
    request.peer_urls.push(spec.peer_url(1).to_owned());
    change_members(async || cluster.member_add(request.clone()).await).await;
    member.put("after", "1".into()).await;
    member.crash();
    // With the older state, the directory is that of a member that crashed before its next flush.
    fs::rename(path("old-state"), &state).expect("it is moved");

    let (_, summary) = succeed(&mut save_directory(&path("data"), &path("saved.db")));
    assert!(
        summary.contains("m0: revision 4") && !summary.contains("only in the log: 0"),
        "{summary}"
    );
    assert_eq!(
        keys_in_file(&path("saved.db")),
        ["after", "before", "flushed"].map(Vec::from).into()
    );
}
