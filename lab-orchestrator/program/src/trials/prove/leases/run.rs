//! Runs the proof: grants leases and keeps them alive, changes leaders, then waits for the leases
//! to end.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use bytes::Bytes;
use clap::Args;
use etcd_api::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use etcd_api::etcdserverpb::request_op::Request;
use etcd_api::etcdserverpb::watch_request::RequestUnion;
use etcd_api::etcdserverpb::{
    Compare, LeaseGrantRequest, LeaseKeepAliveRequest, LeaseLeasesRequest, LeaseTimeToLiveRequest,
    PutRequest, RangeRequest, RequestOp, StatusRequest, TxnRequest, WatchCreateRequest,
    WatchRequest,
};
use etcd_api::mvccpb::event::EventType;
use futures_util::{StreamExt as _, stream};
use lab_orchestrator::cli::ProgressLine;
use lab_orchestrator::workload::{CallError, EtcdError};
use lab_protocol::MemberNo;
use parking_lot::Mutex;
use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;
use tokio::task::{JoinError, JoinSet};
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;
use tonic::{Response, Status};

use super::super::cluster::{Owner, ProofCluster, RECOVERY_TIMEOUT, RunningLab};
use super::super::common::CommonOptions;
use super::super::contact::{Contact, is_certain_refusal, is_unsupported};
use super::super::rule::Rule;
use super::observations::{ALLOWANCE, EndObserved, Lease, Leases, Renewal, TWO_WRITES};

/// Timeout of a request. After this time the client repeats the request at another member.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);

/// Prefix of the keys with leases, below the prefix of the proof.
const PREFIX: &str = "lease/";

/// Time for which leases are kept alive on the user's cluster, as a multiple of the shortest time
/// to live. The longest time to live is twice the shortest, so each lease that is not renewed ends
/// during this time.
const KEEP_ALIVE_TIMES: f64 = 2.5;

/// Names of requests that kine refuses, for the text of the result.
const KEEP_ALIVE: &str = "keep-alive";
const TIME_TO_LIVE: &str = "the query of a lease's time";

/// Time between two checks whether the user's cluster has a new term.
const TERM_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Number of clients that grant leases and keep them alive.
const LEASE_CLIENTS: u64 = 8;

/// Hold leases while leaders crash and hand over, and check when they end.
#[derive(Clone, Debug, Args)]
pub(crate) struct LeasesArgs {
    /// Number of leases.
    #[arg(long, default_value_t = 200, value_parser = clap::value_parser!(u64).range(1..=5000))]
    pub leases: u64,
    /// Number of changes of leader: every second leader crashes, the others are asked to hand over.
    #[arg(
        long,
        default_value_t = 10,
        value_parser = clap::value_parser!(u32).range(1..),
        conflicts_with = "endpoints"
    )]
    pub changes: u32,
    /// Seconds between two changes.
    #[arg(long, default_value_t = 3.0, conflicts_with = "endpoints")]
    pub every: f64,
    /// Shortest time to live of a lease, seconds; the longest is twice that.
    #[arg(long, default_value_t = 8, value_parser = clap::value_parser!(u32).range(2..))]
    pub ttl: u32,
    #[command(flatten)]
    pub common: CommonOptions,
}

impl LeasesArgs {
    /// Maximum number of bytes that the proof adds to the database of a member. A lease and its
    /// keys need less than 1 kB; twice as much is allowed because of unused pages.
    pub(in crate::trials::prove) fn growth(&self) -> u64 {
        self.leases.saturating_mul(2000)
    }
}

/// State that all clients share.
struct Shared {
    leases: Mutex<Leases>,
    began: Instant,
    /// Prefix of all keys with leases.
    prefix: String,
    /// Revision of the cluster before the proof.
    revision: i64,
    /// Whether this is the user's cluster, which other clients use at the same time.
    has_others: bool,
    /// Cancelled to stop keep-alives and queries.
    stop_renewals: CancellationToken,
    /// Cancelled to end the watchers.
    end: CancellationToken,
}

/// Runs the proof on a cluster, and returns the rules with their results.
pub(in crate::trials::prove) async fn perform(
    args: &LeasesArgs,
    seed: u64,
    cluster: &ProofCluster,
    progress: &ProgressLine,
) -> Result<Vec<Rule>> {
    let existing = cluster.existing();
    let shared = Arc::new(Shared {
        leases: Mutex::default(),
        began: Instant::now(),
        prefix: format!("{}{PREFIX}", cluster.prefix()),
        revision: existing.map_or(0, |existing| existing.revision),
        has_others: existing.is_some(),
        stop_renewals: CancellationToken::new(),
        end: CancellationToken::new(),
    });
    let (mut watchers, mut clients) = (JoinSet::new(), JoinSet::new());
    for index in 0..cluster.members.len() {
        let (shared, contact) = (shared.clone(), cluster.contact(index));
        let observer = format!("watcher at {}", cluster.name(index));
        watchers.spawn(async move {
            let watching = watch_keys(&shared, observer, contact);
            shared.end.run_until_cancelled(watching).await;
        });
    }
    progress.show(&format!("leases: granting {}", args.leases));
    // All clients and this function wait here until every lease is granted.
    let all_granted = Arc::new(tokio::sync::Barrier::new(LEASE_CLIENTS as usize + 1));
    for client in 0..LEASE_CLIENTS {
        let (shared, contact) = (shared.clone(), cluster.contact(client as usize));
        let all_granted = all_granted.clone();
        let mut draws = ChaCha8Rng::seed_from_u64(seed ^ (client + 1));
        let ids: Vec<i64> = (1..=args.leases)
            .filter(|number| number % LEASE_CLIENTS == client)
            .map(|number| i64::try_from(number).unwrap_or(i64::MAX))
            .map(|number| match existing {
                Some(existing) => existing.first_lease + number,
                // Any unique number will do; this one is easy to find in logs, as `1ea5` (lease).
                None => number << 16 | 0x1ea5,
            })
            .collect();
        let ttl = args.ttl;
        clients.spawn(async move {
            let observer = format!("client {client}");
            let mut client = LeaseClient { shared: &shared, observer, contact };
            let mut renewed = Vec::new();
            for id in ids {
                let ttl = draws.random_range(ttl..=2 * ttl);
                client.grant(id, ttl).await?;
                // The other leases are never renewed.
                if draws.random_ratio(1, 2) {
                    renewed.push(id);
                }
            }
            all_granted.wait().await;
            let renewing = client.renew(&renewed, draws);
            shared.stop_renewals.run_until_cancelled(renewing).await;
            Ok(())
        });
    }
    tokio::select! {
        // Check the barrier first. When all leases are granted, a client may end, and this is no
        // error.
        biased;
        _ = all_granted.wait() => {}
        () = sleep(2 * RECOVERY_TIMEOUT) => bail!("grant all leases in time"),
        Some(ended) = clients.join_next() => return Err(setup_error(ended)),
    }

    let mut changes = Rule::new(
        "leaders_change",
        "each crash of a leader and each hand-over gives a leader in a higher term",
        "changes",
        u64::from(args.changes),
    );
    match &cluster.owner {
        Owner::Lab(running) => {
            change_leaders(cluster, running, args, seed, &mut changes, progress).await?;
        }
        Owner::User(_) => {
            changes.leave_out("no leader of your cluster is changed".into());
            let time = Duration::from_secs(u64::from(args.ttl)).mul_f64(KEEP_ALIVE_TIMES);
            progress.show(&format!("leases: half are kept alive for {:.0} s", time.as_secs_f64()));
            sleep(time).await;
        }
    }
    shared.stop_renewals.cancel();
    while let Some(ended) = clients.join_next().await {
        ended??;
    }
    let is_quiet = match &cluster.owner {
        Owner::Lab(running) => running.wait_until_agreed().await.map(drop),
        Owner::User(_) => Ok(()),
    };
    match is_quiet {
        Ok(()) => shared.leases.lock().quiet_since = Some(shared.began.elapsed()),
        Err(why) => changes.judge(false, || why),
    }
    wait_until_leases_end(args, &shared, cluster, progress).await;
    let deadline = Instant::now() + ALLOWANCE;
    loop {
        let remaining = count_remaining(&shared, cluster.contact(0)).await;
        shared.leases.lock().remaining = remaining.as_ref().ok().copied();
        // A member that is behind the others lists ended leases a little longer.
        if matches!(remaining, Ok((0, 0))) || Instant::now() > deadline {
            break;
        }
        sleep(Duration::from_millis(100)).await;
    }
    shared.end.cancel();
    while watchers.join_next().await.is_some() {}

    let leases = shared.leases.lock();
    ensure!(leases.by_id.len() as u64 == args.leases, "grant {} leases", args.leases);
    let mut rules = leases.judge(args.leases);
    rules.push(changes);
    Ok(rules)
}

/// Returns the error of a client that ended before all leases were granted.
fn setup_error(ended: Result<Result<()>, JoinError>) -> anyhow::Error {
    match ended {
        Ok(Ok(())) => anyhow!("grant all leases"),
        Ok(Err(error)) => error,
        Err(error) => error.into(),
    }
}

/// Waits until every lease has ended, or should have ended.
///
/// On the user's cluster the leader may change during this time. The new leader gives each lease
/// its full time again, so the wait starts over. If this goes on for too long, gives up and sets
/// `quiet_since` to `None`.
async fn wait_until_leases_end(
    args: &LeasesArgs,
    shared: &Shared,
    cluster: &ProofCluster,
    progress: &ProgressLine,
) {
    let mut contact = cluster.contact(0);
    let mut term = None;
    // These times are so long ago that both actions are due immediately.
    let (mut shown_at, mut term_checked_at) =
        (Instant::now() - progress.interval(), Instant::now() - TERM_CHECK_INTERVAL);
    let wait_began = shared.began.elapsed();
    let give_up_at = shared.began + 3 * shared.leases.lock().latest_end(wait_began);
    loop {
        let (latest_end, ended, all_ended) = {
            let leases = shared.leases.lock();
            let ended = leases.by_id.values().filter(|lease| !lease.observed_ends.is_empty());
            let latest_end = leases.latest_end(leases.quiet_since.unwrap_or(wait_began));
            (shared.began + latest_end, ended.count(), leases.all_ended())
        };
        if all_ended || Instant::now() > latest_end {
            return;
        }
        if Instant::now() > give_up_at {
            shared.leases.lock().quiet_since = None;
            return;
        }
        if shown_at.elapsed() >= progress.interval() {
            shown_at = Instant::now();
            progress.show(&format!("leases: no more renewals; {ended} of {} ended", args.leases));
        }
        sleep(Duration::from_millis(50)).await;
        // In a lab no leader changes any more.
        if !shared.has_others || term_checked_at.elapsed() < TERM_CHECK_INTERVAL {
            continue;
        }
        term_checked_at = Instant::now();
        let status = contact
            .call_with_retries(term_checked_at + REQUEST_TIMEOUT, |member| async move {
                member.maintenance().status(StatusRequest {}).await
            });
        let Ok(status) = status.await else { continue };
        if term.replace(status.raft_term).is_some_and(|term| term != status.raft_term) {
            // The new leader has given each lease its full time again.
            shared.leases.lock().quiet_since = Some(shared.began.elapsed());
        }
    }
}

/// Changes leaders: every second one crashes, the others hand over to a random member.
async fn change_leaders(
    cluster: &ProofCluster,
    running: &RunningLab,
    args: &LeasesArgs,
    seed: u64,
    changes: &mut Rule,
    progress: &ProgressLine,
) -> Result<()> {
    // No client uses this seed, so these choices differ from those of the clients.
    let mut draws = ChaCha8Rng::seed_from_u64(seed ^ 0xb10);
    let (mut crashes, mut moves) = (0, 0);
    for number in 1..=args.changes {
        sleep(Duration::from_secs_f64(args.every)).await;
        let (leader, term) = match running.wait_until_agreed().await {
            Ok(agreed) => agreed,
            Err(why) => {
                changes.judge(false, || why);
                return Ok(());
            }
        };
        let crash = number.is_multiple_of(2);
        progress.show(&format!(
            "leases: change {number} of {}: {leader} {}",
            args.changes,
            if crash { "crashes" } else { "hands over" }
        ));
        let new_leader = if crash {
            crashes += 1;
            running.crash(leader).await?;
            let new_leader = running.wait_for_leader_after(term).await;
            running.restart(leader).await?;
            new_leader
        } else {
            moves += 1;
            let others: Vec<MemberNo> =
                cluster.members.iter().map(|(no, _)| *no).filter(|no| *no != leader).collect();
            let to = others[draws.random_range(0..others.len())];
            match cluster.move_leader(running, leader, to).await {
                Ok(()) => running.wait_for_leader_after(term).await,
                Err(why) => Err(format!("{leader} did not hand over to {to}: {why}")),
            }
        };
        changes.judge_violation(new_leader.err());
    }
    changes.note(format!("{crashes} crashes, {moves} hand-overs"));
    Ok(())
}

/// Counts the leases of the proof, and their keys, that still exist.
async fn count_remaining(shared: &Shared, mut contact: Contact) -> Result<(usize, i64), CallError> {
    let deadline = Instant::now() + Duration::from_secs(15);
    let leases = contact.call_with_retries(deadline, |member| async move {
        member.leases().lease_leases(LeaseLeasesRequest {}).await
    });
    let leases = match leases.await {
        Ok(answer) => {
            let known = shared.leases.lock();
            answer.leases.iter().filter(|lease| known.by_id.contains_key(&lease.id)).count()
        }
        // If the server cannot list leases, only the keys show whether something remains.
        Err(error) if is_unsupported(&error) => {
            shared.leases.lock().refused.insert("the list of leases", error.to_string());
            0
        }
        Err(error) => return Err(error),
    };
    let (key, range_end) = prefix_range(&shared.prefix);
    let request = RangeRequest { key, range_end, count_only: true, ..RangeRequest::default() };
    let keys = contact.call_with_retries(deadline, |member| {
        let request = request.clone();
        async move { member.kv().range(request).await }
    });
    Ok((leases, keys.await?.count))
}

/// Returns the range of all keys with `prefix`, which must end with a slash.
fn prefix_range(prefix: &str) -> (Bytes, Bytes) {
    // In ASCII, `0` comes directly after the slash.
    let end = format!("{}0", prefix.trim_end_matches('/'));
    (Bytes::copy_from_slice(prefix.as_bytes()), end.into())
}

/// A client that grants leases and renews them.
struct LeaseClient<'a> {
    shared: &'a Shared,
    /// Name of the client in the results.
    observer: String,
    contact: Contact,
}

impl LeaseClient<'_> {
    /// Grants a lease and writes two keys with it, with retries.
    ///
    /// Errors: the cluster refuses leases or keys.
    async fn grant(&mut self, id: i64, ttl_seconds: u32) -> Result<()> {
        self.contact.written.add_lease(id);
        // An attempt without an answer may have succeeded, so the time counts from the first
        // attempt.
        let sent = self.shared.began.elapsed();
        let (ttl, granted_id) = loop {
            let request = LeaseGrantRequest { ttl: i64::from(ttl_seconds), id };
            let granted = self.contact.call_once(REQUEST_TIMEOUT, |member| async move {
                member.leases().lease_grant(request).await
            });
            match granted.await {
                Ok(answer) => break (u64::try_from(answer.ttl).unwrap_or(0), answer.id),
                Err(error) if error.is(EtcdError::AlreadyExists) => {
                    break (u64::from(ttl_seconds), id);
                }
                Err(error) if is_final(&error) => return Err(error).context("grant a lease"),
                Err(_) => sleep(Duration::from_millis(50)).await,
            }
        };
        let answered = self.shared.began.elapsed();
        let keys = ["a", "b"].map(|part| format!("{}{id:x}/{part}", self.shared.prefix));
        let lease = Lease {
            ttl: Duration::from_secs(ttl),
            keys: keys.to_vec(),
            renewals: vec![Renewal { sent, answered }],
            observed_ends: Vec::new(),
        };
        self.shared.leases.lock().by_id.insert(id, lease);
        let keys = keys.map(Bytes::from);
        keys.iter().for_each(|key| self.contact.written.add_key(key));
        if !self.shared.leases.lock().refuses(TWO_WRITES) {
            let success = keys.iter().map(|key| put_op(key, granted_id)).collect();
            let request = TxnRequest { success, ..TxnRequest::default() };
            match self.write_keys(request).await {
                Ok(true) => return Ok(()),
                // The lease ended before its keys were written, so no watch will show its end.
                Ok(false) => {
                    self.record_end(id, self.shared.began.elapsed());
                    return Ok(());
                }
                Err(error) if is_unsupported(&error) => {
                    self.shared.leases.lock().refused.insert(TWO_WRITES, error.to_string());
                }
                Err(error) => return Err(error).context("write keys on a lease"),
            }
        }
        for key in &keys {
            self.write_keys(create_txn(key, granted_id))
                .await
                .context("write a key that expires")?;
        }
        Ok(())
    }

    /// Writes keys on a lease, with retries. Returns false if the lease has ended.
    async fn write_keys(&mut self, request: TxnRequest) -> Result<bool, CallError> {
        loop {
            let request = request.clone();
            let put = self
                .contact
                .call_once(REQUEST_TIMEOUT, |member| async move { member.kv().txn(request).await });
            match put.await {
                Ok(_) => return Ok(true),
                Err(error) if error.is(EtcdError::LeaseNotFound) => {
                    return Ok(false);
                }
                Err(error) if is_final(&error) => return Err(error),
                Err(_) => sleep(Duration::from_millis(50)).await,
            }
        }
    }

    /// Renews these leases whenever a third of their time has passed. In between, queries random
    /// leases.
    async fn renew(&mut self, renewed: &[i64], mut draws: ChaCha8Rng) {
        let all: Vec<i64> = self.shared.leases.lock().by_id.keys().copied().collect();
        // The leases with the time of their next renewal.
        let mut due: Vec<(Instant, i64)> = renewed.iter().map(|id| (Instant::now(), *id)).collect();
        while !self.shared.leases.lock().refuses(KEEP_ALIVE) {
            due.sort_unstable();
            match due.first_mut() {
                Some((at, id)) if *at <= Instant::now() => {
                    let (id, ttl) = (*id, self.shared.leases.lock().by_id[&*id].ttl);
                    // An ended lease is due only long after the end of the run.
                    let next = if self.keep_alive(id).await { ttl / 3 } else { ttl * 1000 };
                    *at = Instant::now() + next;
                }
                Some(_) | None => {
                    let id = all[draws.random_range(0..all.len())];
                    if !self.shared.leases.lock().refuses(TIME_TO_LIVE) {
                        self.query(id).await;
                    }
                    sleep(Duration::from_millis(draws.random_range(20..80))).await;
                }
            }
        }
    }

    /// Renews a lease; returns false if it has ended.
    async fn keep_alive(&mut self, id: i64) -> bool {
        loop {
            let sent = self.shared.began.elapsed();
            let keep_alive = self.contact.call_once(REQUEST_TIMEOUT, |member| async move {
                let request = stream::iter([LeaseKeepAliveRequest { id }]);
                let mut answers = member.leases().lease_keep_alive(request).await?.into_inner();
                let answer = answers.message().await?;
                answer.map(Response::new).ok_or_else(|| Status::unavailable("the stream ended"))
            });
            let kept_alive = keep_alive.await;
            let answered = self.shared.began.elapsed();
            match kept_alive {
                Ok(answer) if answer.ttl > 0 => {
                    if let Some(lease) = self.shared.leases.lock().by_id.get_mut(&id) {
                        lease.renewals.push(Renewal { sent, answered });
                    }
                    return true;
                }
                Ok(_) if self.confirms_end(id).await => {
                    self.record_end(id, answered);
                    return false;
                }
                Err(error) if is_unsupported(&error) => {
                    self.shared.leases.lock().refused.insert(KEEP_ALIVE, error.to_string());
                    return false;
                }
                Ok(_) | Err(_) => sleep(Duration::from_millis(50)).await,
            }
        }
    }

    /// Queries the remaining time of a lease. If the lease has ended, records this.
    async fn query(&mut self, id: i64) {
        if !self.has_ended(id).await {
            return;
        }
        let answered = self.shared.began.elapsed();
        if self.confirms_end(id).await {
            self.record_end(id, answered);
        }
    }

    /// Whether a member says that the lease has ended.
    async fn has_ended(&mut self, id: i64) -> bool {
        let request = LeaseTimeToLiveRequest { id, keys: false };
        let asked = self.contact.call_once(REQUEST_TIMEOUT, |member| async move {
            member.leases().lease_time_to_live(request).await
        });
        match asked.await {
            Ok(answer) => answer.ttl < 0,
            Err(error) => {
                if is_unsupported(&error) {
                    self.shared.leases.lock().refused.insert(TIME_TO_LIVE, error.to_string());
                }
                false
            }
        }
    }

    /// On the user's cluster, asks again after one second. Returns whether this answer also says
    /// that the lease has ended.
    ///
    /// The first answer may be wrong on the user's cluster: a new leader of real etcd can be
    /// without a lease until it has applied its log. `raft-node` answers only after it has applied
    /// its log, so in a lab one answer is enough.
    async fn confirms_end(&mut self, id: i64) -> bool {
        if !self.shared.has_others {
            return true;
        }
        sleep(Duration::from_secs(1)).await;
        self.has_ended(id).await
    }

    /// Records that a lease had ended at this time.
    fn record_end(&self, id: i64, at: Duration) {
        let end = EndObserved { observer: self.observer.clone(), key: None, at };
        if let Some(lease) = self.shared.leases.lock().by_id.get_mut(&id) {
            lease.observed_ends.push(end);
        }
    }
}

/// Whether a retry of the request would be refused, too.
fn is_final(error: &CallError) -> bool {
    is_certain_refusal(error) || is_unsupported(error)
}

fn put_op(key: &Bytes, lease: i64) -> RequestOp {
    let put = PutRequest {
        key: key.clone(),
        value: Bytes::from_static(b"held"),
        lease,
        ..PutRequest::default()
    };
    RequestOp { request: Some(Request::RequestPut(put)) }
}

/// Returns a transaction that creates a key, in the form that Kubernetes uses. Kine supports only
/// this form.
fn create_txn(key: &Bytes, lease: i64) -> TxnRequest {
    let compare = Compare {
        result: CompareResult::Equal.into(),
        target: CompareTarget::Mod.into(),
        key: key.clone(),
        target_union: Some(TargetUnion::ModRevision(0)),
        ..Compare::default()
    };
    let read = RangeRequest { key: key.clone(), ..RangeRequest::default() };
    TxnRequest {
        compare: vec![compare],
        success: vec![put_op(key, lease)],
        failure: vec![RequestOp { request: Some(Request::RequestRange(read)) }],
    }
}

/// Watches the keys of all leases from the beginning of the run, and records when they are deleted.
/// When a stream ends, continues at another member.
async fn watch_keys(shared: &Shared, observer: String, mut contact: Contact) {
    let mut next = shared.revision + 1;
    let (key, range_end) = prefix_range(&shared.prefix);
    loop {
        let member = contact.connection().await;
        let create = WatchCreateRequest {
            key: key.clone(),
            range_end: range_end.clone(),
            start_revision: next,
            ..WatchCreateRequest::default()
        };
        let create = WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
        let requests = stream::iter([create]).chain(stream::pending());
        let mut client = member.watches();
        if let Ok(Ok(answer)) = tokio::time::timeout(REQUEST_TIMEOUT, client.watch(requests)).await
        {
            let mut responses = answer.into_inner();
            while let Ok(Some(response)) = responses.message().await {
                let at = shared.began.elapsed();
                if response.canceled {
                    if response.compact_revision >= next {
                        // Another client has compacted revisions that this watch had not received.
                        shared.leases.lock().missed_by_compaction = true;
                        next = response.compact_revision;
                    }
                    break;
                }
                for event in response.events {
                    let deleted = event.r#type() == EventType::Delete;
                    let Some(kv) = event.kv else { continue };
                    next = kv.mod_revision + 1;
                    if deleted {
                        let key = String::from_utf8_lossy(&kv.key).into_owned();
                        record_deletion(shared, &observer, key, kv.mod_revision, at);
                    }
                }
            }
        }
        contact.switch_member();
        sleep(Duration::from_millis(20)).await;
    }
}

/// Records the deletion of a key, whose name contains the id of its lease.
fn record_deletion(shared: &Shared, observer: &str, key: String, revision: i64, at: Duration) {
    let id = key.rsplit('/').nth(1).and_then(|id| i64::from_str_radix(id, 16).ok());
    let mut leases = shared.leases.lock();
    let Some(lease) = id.and_then(|id| leases.by_id.get_mut(&id)) else { return };
    lease.observed_ends.push(EndObserved {
        observer: observer.to_owned(),
        key: Some((key, revision)),
        at,
    });
}
