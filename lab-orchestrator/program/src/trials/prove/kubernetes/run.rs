//! Runs the proof: starts the clients, crashes leaders, and at the end waits until the informers
//! have received everything.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use bytes::Bytes;
use clap::Args;
use lab_orchestrator::cli::ProgressLine;
use parking_lot::Mutex;
use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};
use tokio_util::sync::CancellationToken;

use super::super::cluster::{Owner, ProofCluster, RECOVERY_TIMEOUT, RunningLab};
use super::super::common::CommonOptions;
use super::super::existing::ExistingCluster;
use super::super::rule::Rule;
use super::calls::{COMPACT_KEY, Caller, Shared};
use super::informer::Informer;
use super::judge::{MinCases, judge};
use super::observations::{Change, Guard, Observations, OtherClients, Outcome, Scope};

/// Number of objects that change often.
const PODS: u32 = 150;

/// Number of objects that change seldom.
const CONFIG_MAPS: u32 = 12;

/// Maximum number of Kubernetes events with the same lease.
const EVENTS_PER_LEASE: u32 = 40;

/// A lease may end this much after its time to live: a new leader extends it, members check leases
/// only at intervals, and the machine may be slow.
const LEASE_ALLOWANCE: Duration = Duration::from_secs(8);

/// Minimum number of cases for the result *valid*.
const MIN_CASES: MinCases = MinCases { writes: 50, lists: 3, compactions: 1 };

/// Additional time for a slow cluster to reach the minimum number of writes.
const EXTRA_TIME: Duration = Duration::from_secs(60);

/// The informers, auditors first. Each has a name for messages, and the objects that it watches.
/// For an auditor this is `None`, because it watches all keys.
const INFORMERS: [(&str, Option<&str>); 7] = [
    ("auditor 1", None),
    ("auditor 2", None),
    ("informer 1 of the pods", Some("pods/")),
    ("informer 2 of the pods", Some("pods/")),
    ("informer of the configmaps", Some("configmaps/")),
    ("informer of the events", Some("events/")),
    ("informer of all objects", Some("")),
];

/// Flags of every member. Members send bookmarks at this interval.
pub(in crate::trials::prove) const FLAGS: [&str; 1] =
    ["--experimental-watch-progress-notify-interval=700ms"];

/// Maximum number of bytes by which a member's database grows each second. Because of their pauses,
/// the clients make at most 250 writes of 400 bytes. The limit is twice as high because of unused
/// pages.
const GROWTH_PER_SECOND: u64 = 200_000;

/// Default duration in a lab, seconds.
const SECONDS_IN_LAB: u64 = 600;

/// Default duration on the user's cluster, seconds.
const SECONDS_ON_EXISTING: u64 = 30;

/// Run the load of a Kubernetes API server on its storage, while leaders crash.
#[derive(Clone, Debug, Args)]
pub(crate) struct KubernetesArgs {
    /// Duration, seconds; by default 600, and 30 with --endpoints.
    #[arg(long, value_parser = clap::value_parser!(u64).range(2..))]
    pub seconds: Option<u64>,
    /// Time between two crashes of leaders, seconds.
    #[arg(long, default_value_t = 5.0, conflicts_with = "endpoints")]
    pub every: f64,
    /// Time between two compactions, seconds.
    #[arg(long, default_value_t = 10.0, conflicts_with = "endpoints")]
    pub compact_every: f64,
    /// Time to live of the events' leases, seconds.
    #[arg(long, default_value_t = 10)]
    pub ttl: u32,
    #[command(flatten)]
    pub common: CommonOptions,
}

impl KubernetesArgs {
    /// Maximum number of bytes that the proof adds to the database of a member of the user's
    /// cluster.
    pub(in crate::trials::prove) fn growth_on_existing(&self) -> u64 {
        self.seconds.unwrap_or(SECONDS_ON_EXISTING).saturating_mul(GROWTH_PER_SECOND)
    }
}

/// Runs the proof on a cluster, and returns the rules with their results.
pub(in crate::trials::prove) async fn perform(
    args: &KubernetesArgs,
    seed: u64,
    cluster: &ProofCluster,
    progress: &ProgressLine,
) -> Result<Vec<Rule>> {
    let existing = cluster.existing();
    let default = if existing.is_some() { SECONDS_ON_EXISTING } else { SECONDS_IN_LAB };
    let seconds = args.seconds.unwrap_or(default);
    let (goal, _) = tokio::sync::watch::channel(None);
    let shared = Arc::new(Shared {
        observations: Mutex::new(Observations {
            others: existing.map(|_| OtherClients::default()),
            no_bookmarks: existing
                .filter(|existing| !existing.reports_progress())
                .map(no_bookmarks),
            ..Observations::default()
        }),
        began: Instant::now(),
        stop: CancellationToken::new(),
        end: CancellationToken::new(),
        goal,
        prefix: cluster.prefix().to_owned(),
        first_lease: existing.map(|existing| existing.first_lease),
        reports_progress: existing.is_none_or(ExistingCluster::reports_progress),
    });
    let mut draws = ChaCha8Rng::seed_from_u64(seed);
    let mut informers = JoinSet::new();
    let mut clients = JoinSet::new();
    // Adds to the name of a client the index of the member to which it connects first.
    let mut with_member = |client: String| (client, draws.random_range(0..cluster.members.len()));

    // The auditors watch all keys, or all keys of the proof on the user's cluster. The two connect
    // to different members.
    let audited_prefix = existing.map_or_else(String::new, |existing| existing.prefix.clone());
    for (index, (name, objects)) in INFORMERS.into_iter().enumerate() {
        let audits = objects.is_none();
        let prefix = objects.map_or_else(|| audited_prefix.clone(), |objects| shared.key(objects));
        let (client, mut member) = with_member(name.to_owned());
        if audits {
            member = index + 1;
        }
        let scope = Scope::prefix(&prefix);
        let (shared, contact) = (shared.clone(), cluster.contact(member));
        let relist_after = (!audits).then(|| Duration::from_secs(25));
        // No other kind of client uses these seeds, so the random choices differ from theirs.
        let draws = ChaCha8Rng::seed_from_u64(seed ^ (0x1000 + index as u64));
        let mut caller = Caller { shared: &shared, client: client.clone(), contact };
        // The first list is read before any client writes, so the history begins with it.
        let first = caller.list(scope.clone(), 100, 0).await;
        let contact = caller.contact;
        informers.spawn(async move {
            let caller = Caller { shared: &shared, client, contact };
            Informer { caller, scope, audits, relist_after, draws }.run(first).await;
        });
    }
    for number in 1..=8u64 {
        let shared = shared.clone();
        let draws = ChaCha8Rng::seed_from_u64(seed ^ number);
        let (ttl, compact_every) = (args.ttl, Duration::from_secs_f64(args.compact_every));
        let may_compact = existing.is_none();
        let name = match number {
            1..=4 => "writer",
            5..=6 => "reporter",
            _ => "lister",
        };
        let (client, member) = with_member(format!("{name} {number}"));
        let contact = cluster.contact(member);
        let (compactor, compactor_member) = with_member(format!("compactor {number}"));
        let compactor_contact = cluster.contact(compactor_member);
        clients.spawn(async move {
            let caller = Caller { shared: &shared, client, contact };
            match number {
                1..=4 => write_objects(caller, draws).await,
                5..=6 => write_events(caller, number, ttl, draws).await,
                // Two clients list, and each of them also compacts, except on the user's cluster.
                _ if may_compact => {
                    let compactor =
                        Caller { shared: &shared, client: compactor, contact: compactor_contact };
                    tokio::join!(
                        list_repeatedly(caller, compact_every, draws),
                        compact_repeatedly(compactor, compact_every)
                    );
                }
                _ => list_repeatedly(caller, compact_every, draws).await,
            }
        });
    }

    let mut recovers = Rule::new(
        "cluster_recovers",
        "after each crash of a leader another member becomes leader, and the crashed one returns",
        "crashes of leaders",
        1,
    );
    let until = shared.began + Duration::from_secs(seconds);
    let show_progress = async {
        loop {
            progress.show(&status_line(&shared, until));
            tokio::time::sleep(progress.interval()).await;
        }
    };
    let load = async {
        match &cluster.owner {
            Owner::Lab(running) => crash_leaders(running, args, until, seed, &mut recovers).await,
            Owner::User(_) => {
                recovers.leave_out("no member of your cluster is crashed".into());
                tokio::time::sleep_until(until).await;
                let enough_writes = async {
                    while !shared.observations.lock().has_puts(MIN_CASES.writes) {
                        tokio::time::sleep(Duration::from_millis(100)).await;
                    }
                };
                // Without enough writes the result is unknown.
                timeout(EXTRA_TIME, enough_writes).await.ok();
                Ok(())
            }
        }
    };
    let result = tokio::select! {
        result = load => result,
        () = show_progress => Ok(()),
    };
    shared.stop.cancel();
    wait_for_all(&mut clients).await;
    result?;
    if let Owner::Lab(running) = &cluster.owner
        && let Err(why) = running.session.wait_until_converged(RECOVERY_TIMEOUT).await
    {
        recovers.judge(false, || format!("the members did not reach the same state: {why}"));
    }
    if finish(args, &shared, cluster, progress).await {
        // Informers end when they have received everything up to the last list. An informer that
        // does not reach this list in time is stopped, and this is a violation.
        timeout(RECOVERY_TIMEOUT, wait_for_all(&mut informers)).await.ok();
    }
    shared.end.cancel();
    wait_for_all(&mut informers).await;
    progress.finish();

    let observations = shared.observations.lock();
    let mut rules = judge(&observations, MIN_CASES);
    rules.push(recovers);
    Ok(rules)
}

/// Returns the reason for which informers on this cluster do not request bookmarks.
fn no_bookmarks(existing: &ExistingCluster) -> String {
    let version = &existing.version;
    format!("etcd {version} may send them too early, and Kubernetes does not request them from it")
}

/// Waits until all tasks have ended. A panic in a task, which is a bug of this program, continues
/// here.
async fn wait_for_all(tasks: &mut JoinSet<()>) {
    while let Some(ended) = tasks.join_next().await {
        if let Err(error) = ended
            && error.is_panic()
        {
            std::panic::resume_unwind(error.into_panic());
        }
    }
}

fn status_line(shared: &Shared, until: Instant) -> String {
    let observations = shared.observations.lock();
    let remaining = until.saturating_duration_since(Instant::now()).as_secs();
    format!(
        "kubernetes: {remaining} s left, {} writes, {} lists, revision {}, {} compactions",
        observations.writes.len(),
        observations.views.len(),
        observations.newest_revision,
        observations.compactions
    )
}

/// Crashes leaders until the time is over, and restarts them after a random pause.
async fn crash_leaders(
    cluster: &RunningLab,
    args: &KubernetesArgs,
    until: Instant,
    seed: u64,
    recovers: &mut Rule,
) -> Result<()> {
    // No client uses this seed, so these choices differ from those of the clients.
    let mut draws = ChaCha8Rng::seed_from_u64(seed ^ 0xb10);
    let mut next = Instant::now() + Duration::from_secs_f64(args.every / 2.0);
    let mut slowest = Duration::ZERO;
    while next < until {
        tokio::time::sleep_until(next).await;
        next += Duration::from_secs_f64(args.every);
        let (leader, term) = match cluster.wait_until_agreed().await {
            Ok(agreed) => agreed,
            Err(why) => {
                recovers.judge(false, || why);
                break;
            }
        };
        let began = Instant::now();
        cluster.crash(leader).await?;
        let new_leader = cluster.wait_for_leader_after(term);
        let down = Duration::from_millis(draws.random_range(50..1500));
        let restarted = async {
            tokio::time::sleep(down).await;
            cluster.restart(leader).await
        };
        let ((new_leader, election_time), restarted) = tokio::join!(
            async {
                let new_leader = new_leader.await;
                (new_leader, began.elapsed())
            },
            restarted
        );
        restarted?;
        slowest = slowest.max(election_time);
        recovers.judge_violation(
            new_leader
                .err()
                .map(|why| format!("{leader} crashed, but there was no new leader: {why}")),
        );
    }
    tokio::time::sleep_until(until).await;
    recovers.note(format!("a new leader after {:.1} s at most", slowest.as_secs_f64()));
    Ok(())
}

/// Waits for the leases to end, then reads the last list of all keys. The informers must receive
/// everything up to it. Returns false if the list could not be read.
async fn finish(
    args: &KubernetesArgs,
    shared: &Shared,
    cluster: &ProofCluster,
    progress: &ProgressLine,
) -> bool {
    progress.show("kubernetes: no more writes; waiting for the leases to end");
    let contact = cluster.contact(0);
    let mut lister = Caller { shared, client: "last lister".into(), contact };
    let events = Scope::prefix(&shared.key("events/"));
    let allowed = Duration::from_secs(u64::from(args.ttl)) + LEASE_ALLOWANCE;
    let (mut deadline, latest) = (Instant::now() + allowed, Instant::now() + 4 * allowed);
    let mut term = shared.observations.lock().term;
    // Each new leader extends the leases. If the leaders of the user's cluster never stop changing,
    // this function gives up, and the result is unknown.
    while Instant::now() < latest {
        let view = lister.list(events.clone(), 0, 0).await;
        let remaining = view.map(|view| {
            let names = view.rows.iter().map(|row| String::from_utf8_lossy(&row.key).into_owned());
            names.collect::<Vec<_>>()
        });
        let newest_term = shared.observations.lock().term;
        if newest_term != term {
            // The new leader has given each lease its full time again.
            (term, deadline) = (newest_term, Instant::now() + allowed);
        }
        let done = remaining.as_ref().is_some_and(Vec::is_empty);
        if done || Instant::now() > deadline {
            shared.observations.lock().left_over = remaining;
            break;
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    if !shared.reports_progress {
        lister.write_last_keys().await;
    }
    // In a lab the auditors watch all keys, so list all keys there.
    let prefix = if cluster.existing().is_some() { cluster.prefix() } else { "" };
    let view = lister.list(Scope::prefix(prefix), 50, 0).await;
    if let Some(existing) = cluster.existing() {
        let compacted = lister.compacted_since(existing.revision).await;
        shared.observations.lock().others = Some(OtherClients { compacted });
    }
    let Some(view) = view else { return false };
    shared.goal.send_replace(Some(view.clone()));
    shared.observations.lock().last = Some(view);
    true
}

/// Creates, updates and deletes objects as a Kubernetes controller does: each write has the last
/// known revision of the key as its guard.
async fn write_objects(mut caller: Caller<'_>, mut draws: ChaCha8Rng) {
    // Revision of the last change of each key, as far as this client knows it; 0 for a deleted key.
    let mut known: std::collections::HashMap<Bytes, i64> = std::collections::HashMap::new();
    let mut number = 0;
    while caller.shared.pause(draws.random_range(5..35)).await {
        number += 1;
        let key = if draws.random_ratio(1, 40) {
            caller
                .shared
                .key(&format!("configmaps/default/c{}", draws.random_range(0..CONFIG_MAPS)))
        } else {
            caller.shared.key(&format!("pods/default/p{:03}", draws.random_range(0..PODS)))
        };
        let key = Bytes::from(key);
        let guard = match known.get(&key) {
            Some(guard) => *guard,
            None => match caller.get(key.clone()).await {
                Some(guard) => guard,
                None => continue,
            },
        };
        let change = if guard > 0 && draws.random_ratio(1, 4) {
            Change::Delete
        } else {
            Change::Put { value: value(&caller.client, number), lease: 0 }
        };
        let deletes = change == Change::Delete;
        match caller.write(key.clone(), Guard::ModRevision(guard), change).await {
            Outcome::At(revision) => {
                known.insert(key, if deletes { 0 } else { revision });
            }
            Outcome::Conflict { found, .. } => {
                known.insert(key, found.map_or(0, |row| row.mod_revision));
            }
            // Forget the revision of the key, so that it is read before the next write.
            Outcome::Refused(_) | Outcome::Unknown(_) => drop(known.remove(&key)),
        }
    }
}

/// Returns a unique value, with at least 200 characters of padding.
fn value(client: &str, number: u64) -> Bytes {
    format!("{client}, number {number} {:.<200}", "").into()
}

/// Writes Kubernetes events, which expire. Many events share a lease. A new lease is requested when
/// the old one has `EVENTS_PER_LEASE` events or a quarter of its time has passed.
async fn write_events(mut caller: Caller<'_>, number: u64, ttl: u32, mut draws: ChaCha8Rng) {
    let mut lease = None;
    let mut events = 0u64;
    while caller.shared.pause(draws.random_range(20..70)).await {
        let (id, since, used) = match lease {
            Some(lease) => lease,
            None => match caller.grant(ttl).await {
                Some(id) => (id, Instant::now(), 0),
                None => continue,
            },
        };
        events += 1;
        // Sometimes an earlier event is written again, and gets the newest lease.
        let is_repeated = events > 10 && draws.random_ratio(1, 6);
        let name = if is_repeated { events - draws.random_range(1..10) } else { events };
        let key = Bytes::from(caller.shared.key(&format!("events/default/e{number}-{name}")));
        let guard = if is_repeated { caller.get(key.clone()).await } else { Some(0) };
        if let Some(guard) = guard {
            let value = value(&caller.client, events);
            let change = Change::Put { value, lease: id };
            caller.write(key, Guard::ModRevision(guard), change).await;
        }
        let is_used_up =
            used + 1 >= EVENTS_PER_LEASE || since.elapsed().as_secs_f64() > f64::from(ttl) / 4.0;
        lease = (!is_used_up).then_some((id, since, used + 1));
    }
}

/// Lists keys in pages of different sizes. Sometimes the pauses between the pages are so long that
/// a compaction happens during a pause.
async fn list_repeatedly(mut caller: Caller<'_>, compact_every: Duration, mut draws: ChaCha8Rng) {
    while caller.shared.pause(draws.random_range(50..250)).await {
        let resources = ["pods/", "events/", ""];
        let prefix = caller.shared.key(resources[draws.random_range(0..resources.len())]);
        let scope = Scope::prefix(&prefix);
        let slow = draws.random_ratio(1, 12);
        let page = if slow { 60 } else { draws.random_range(5..60) };
        let long_pause = compact_every.mul_f64(0.9).as_millis().min(12_000);
        let pause = if slow { u64::try_from(long_pause).unwrap_or(0) } else { 0 };
        caller.list(scope, page, pause).await;
    }
}

/// Compacts as an API server does. Two compactors write the same key at each interval, guarded by
/// its version. The one whose write succeeds compacts up to the revision that the key had one
/// interval ago.
async fn compact_repeatedly(mut caller: Caller<'_>, every: Duration) {
    let key = Bytes::from_static(COMPACT_KEY.as_bytes());
    let (mut version, mut revision) = (0, 0);
    let mut number = 0;
    let millis = u64::try_from(every.as_millis()).unwrap_or(u64::MAX);
    loop {
        number += 1;
        let value = format!("{revision} by {}, number {number}", caller.client).into();
        let change = Change::Put { value, lease: 0 };
        match caller.write(key.clone(), Guard::Version(version), change).await {
            Outcome::At(at) => {
                version += 1;
                if revision > 0 {
                    caller.compact(revision).await;
                }
                revision = at;
            }
            Outcome::Conflict { revision: at, found } => {
                (version, revision) = (found.map_or(0, |row| row.version), at);
            }
            // If the write happened, the next one gets a conflict, which shows the version.
            Outcome::Refused(_) | Outcome::Unknown(_) => {}
        }
        if !caller.shared.pause(millis).await {
            return;
        }
    }
}
