//! Runs the proof: opens watches, writes, and stalls some streams.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, bail};
use bytes::Bytes;
use clap::Args;
use etcd_api::etcdserverpb::{CompactionRequest, PutRequest};
use http::Uri;
use lab_orchestrator::cli::ProgressLine;
use lab_orchestrator::workload::{CallError, Connection, EtcdError};
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep};
use tokio_util::sync::CancellationToken;

use super::super::cluster::{Owner, ProofCluster};
use super::super::common::CommonOptions;
use super::super::contact::{Contact, is_unsupported};
use super::super::rule::Rule;
use super::events::{Delays, Events, Memory, WatchLog, WatchRange, is_enough_unread};
use super::stall::{PausableSocket, ReadPause};
use super::streams::{LARGE_GROUP, Shared, StreamLog, group_prefix, run_watches, value};

/// Number of watches on one connection.
const WATCHES_PER_CONNECTION: u64 = 100;

/// Number of watches of each group of keys. Every small write changes a key of one group, so about
/// this many watches receive it.
const WATCHES_PER_GROUP: u64 = 100;

/// Length of a small value and of a large one.
const SMALL_BYTES: usize = 64;
const LARGE_BYTES: usize = 32 * 1024;

/// Number and size of the values that are written before the compaction. `raft-node` keeps the
/// newest 16 MiB of events in RAM, and cancels no watch that it can serve from there.
const FILLER_WRITES: usize = 17;
const FILLER_BYTES: usize = 1 << 20;

/// Minimum number of writes in each half of the run. Half of them are small, and each small write
/// causes at least fifty events.
const MIN_WRITES: u64 = 24;

/// Number of keys in each group.
const KEYS_PER_GROUP: u64 = 8;

/// Timeout of a write, and of waiting for the next event.
const PROGRESS_TIMEOUT: Duration = Duration::from_secs(60);

/// Time between two measurements of the member's memory.
const MEASUREMENT_INTERVAL: Duration = Duration::from_millis(100);

/// Default values of the options.
struct DefaultOptions {
    watchers: u64,
    seconds: u64,
    stalled: u64,
}

const IN_LAB: DefaultOptions = DefaultOptions { watchers: 10_000, seconds: 60, stalled: 40 };
const ON_EXISTING: DefaultOptions = DefaultOptions { watchers: 1000, seconds: 20, stalled: 10 };

/// Watch a member with thousands of watches, some of which stop reading.
#[derive(Clone, Debug, Args)]
pub(crate) struct WatchersArgs {
    /// Number of watches that always read; by default 10000, and 1000 with --endpoints.
    #[arg(long, value_parser = clap::value_parser!(u64).range(100..=100_000))]
    pub watchers: Option<u64>,
    /// Duration of the load, seconds: the first half without, the second with stalled streams. By
    /// default 60, and 20 with --endpoints.
    #[arg(long, value_parser = clap::value_parser!(u64).range(2..))]
    pub seconds: Option<u64>,
    /// Number of writes per second. Every other write is large and goes to few watches; the rest
    /// are small and go to a hundred watches each.
    #[arg(long, default_value_t = 30, value_parser = clap::value_parser!(u64).range(1..=1000))]
    pub rate: u64,
    /// Number of watches of all keys on each of the two streams that stall; by default 40. With
    /// --endpoints one stream stalls, by default with 10 watches.
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..=1000))]
    pub stalled: Option<u64>,
    #[command(flatten)]
    pub common: CommonOptions,
}

impl WatchersArgs {
    /// Maximum number of bytes that the proof adds to the database of a member of the user's
    /// cluster. This counts every write as large, although only half of them are. The difference is
    /// for unused pages.
    pub(in crate::trials::prove) fn growth_on_existing(&self) -> u64 {
        let writes = self.seconds.unwrap_or(ON_EXISTING.seconds).saturating_mul(self.rate);
        writes.saturating_mul((LARGE_BYTES + 1024) as u64)
    }
}

/// The writer and its state.
struct Writer {
    contact: Contact,
    shared: Arc<Shared>,
    groups: u32,
    /// The number of the next write.
    next: u64,
    acknowledged: Vec<i64>,
    large_bytes_written: u64,
}

impl Writer {
    /// Writes for this time, with this number of writes per second. On a slow machine it continues
    /// until there are `MIN_WRITES`.
    async fn write_for(&mut self, time: Duration, rate: u64) -> Result<()> {
        let mut ticks = interval(Duration::from_secs(1) / u32::try_from(rate).unwrap_or(u32::MAX));
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let (until, enough) = (Instant::now() + time, self.next + MIN_WRITES);
        while Instant::now() < until || self.next < enough {
            ticks.tick().await;
            let number = self.next;
            let (group, bytes) = if number.is_multiple_of(2) {
                (u32::try_from(number / 2).unwrap_or(0) % self.groups, SMALL_BYTES)
            } else {
                (LARGE_GROUP, LARGE_BYTES)
            };
            self.put(format!("{}k{}", group_prefix(group), number % KEYS_PER_GROUP), bytes).await?;
        }
        Ok(())
    }

    /// Writes the key `end` of each group, which tells the watches that nothing follows. The group
    /// of large values comes last: its key also ends the watches of all keys.
    async fn write_ends(&mut self) -> Result<()> {
        for group in (0..self.groups).chain([LARGE_GROUP]) {
            self.put(format!("{}end", group_prefix(group)), SMALL_BYTES).await?;
        }
        Ok(())
    }

    /// Writes large values to a key that no watch receives.
    async fn write_filler(&mut self) -> Result<()> {
        let watched_writes = self.acknowledged.len();
        for _ in 0..FILLER_WRITES {
            self.put("filler".into(), FILLER_BYTES).await?;
        }
        self.acknowledged.truncate(watched_writes);
        Ok(())
    }

    /// Writes a key, with retries until the write is acknowledged. No member fails in this trial,
    /// but on a slow machine a write may time out and be repeated. It then has two revisions.
    async fn put(&mut self, key: String, bytes: usize) -> Result<()> {
        let number = self.next;
        self.next += 1;
        let now = u64::try_from(self.shared.began.elapsed().as_micros()).unwrap_or(u64::MAX);
        if let Some(sent) =
            usize::try_from(number).ok().and_then(|index| self.shared.sent.get(index))
        {
            sent.store(now, Ordering::Relaxed);
        }
        let key = Bytes::from(format!("{}{key}", self.shared.prefix));
        self.contact.written.add_key(&key);
        let value = value(number, bytes);
        let deadline = Instant::now() + PROGRESS_TIMEOUT;
        loop {
            let request =
                PutRequest { key: key.clone(), value: value.clone(), ..PutRequest::default() };
            let put = self.contact.call_once(Duration::from_secs(10), |member| async move {
                member.kv().put(request).await
            });
            match put.await {
                Ok(answer) => {
                    self.acknowledged.push(answer.header.unwrap_or_default().revision);
                    if bytes == LARGE_BYTES {
                        self.large_bytes_written += LARGE_BYTES as u64;
                    }
                    return Ok(());
                }
                Err(error) if is_unsupported(&error) || error.is(EtcdError::NoSpace) => {
                    return Err(error).context("put a key");
                }
                Err(error) if Instant::now() > deadline => bail!("write: {error}"),
                Err(_) => sleep(Duration::from_millis(50)).await,
            }
        }
    }
}

/// A stream whose client has stopped reading.
struct StalledStream {
    read_pause: Arc<ReadPause>,
    stream: JoinSet<StreamLog>,
}

impl StalledStream {
    /// Opens a stream, and stops reading from it. Each of its watches is for all keys, from the
    /// revision after `after` on.
    async fn open(
        cluster: &ProofCluster,
        shared: &Arc<Shared>,
        origin: &Uri,
        name: &str,
        watches: u64,
        after: i64,
    ) -> Result<Self> {
        let read_pause = Arc::new(ReadPause::default());
        let address = format!(
            "{}:{}",
            origin.host().unwrap_or_default(),
            origin.port_u16().unwrap_or_default()
        );
        let socket =
            TcpStream::connect(&address).await.with_context(|| format!("dial {address}"))?;
        let socket = PausableSocket::new(socket, read_pause.clone());
        let connection = cluster.dialler.dial_over(origin, socket).await?;
        let watch_logs = (0..watches).map(|watch| WatchLog {
            name: format!("{name} watch {watch}"),
            range: WatchRange::All,
            after,
            revisions: Vec::new(),
            compacted: None,
            stream_error: None,
        });
        let created = shared.created.load(Ordering::Relaxed) + watches;
        let mut stream = JoinSet::new();
        stream.spawn(run_watches(
            shared.clone(),
            connection,
            watch_logs.collect(),
            false,
            is_last_event,
        ));
        wait_until_open(&shared.created, created, "watches that will stall").await?;
        read_pause.pause();
        Ok(Self { read_pause, stream })
    }
}

/// Whether an event is the last one of a range.
fn is_last_event(range: WatchRange, key: &[u8]) -> bool {
    match range {
        WatchRange::Group(_) => key.ends_with(b"/end"),
        WatchRange::All => key == format!("{}end", group_prefix(LARGE_GROUP)).as_bytes(),
    }
}

/// Waits until `count` has reached `wanted`. If `count` does not grow for `PROGRESS_TIMEOUT`,
/// returns its value as an error.
async fn wait_for_count(count: &AtomicU64, wanted: u64) -> Result<(), u64> {
    let mut last_change = (count.load(Ordering::Relaxed), Instant::now());
    loop {
        let now = count.load(Ordering::Relaxed);
        if now >= wanted {
            return Ok(());
        }
        if now > last_change.0 {
            last_change = (now, Instant::now());
        } else if last_change.1.elapsed() > PROGRESS_TIMEOUT {
            return Err(now);
        }
        sleep(Duration::from_millis(10)).await;
    }
}

/// Waits until this number of watches is open. `kind` names them in the error message.
async fn wait_until_open(created: &AtomicU64, wanted: u64, kind: &str) -> Result<()> {
    let opened = wait_for_count(created, wanted).await;
    opened.map_err(|open| anyhow!("open all {kind}: {open} of {wanted} are open"))
}

/// Runs the proof on a cluster, and returns the rules with their results.
pub(in crate::trials::prove) async fn perform(
    args: &WatchersArgs,
    cluster: &ProofCluster,
    progress: &ProgressLine,
) -> Result<Vec<Rule>> {
    let existing = cluster.existing();
    let default = if existing.is_some() { ON_EXISTING } else { IN_LAB };
    let watchers = args.watchers.unwrap_or(default.watchers);
    let seconds = args.seconds.unwrap_or(default.seconds);
    let stalled_watches = args.stalled.unwrap_or(default.stalled);
    let leader_index = match &cluster.owner {
        Owner::Lab(running) => {
            let (leader, _) =
                running.wait_until_agreed().await.map_err(|why| anyhow!("find a leader: {why}"))?;
            cluster.members.iter().position(|(no, _)| *no == leader).context("find a member")?
        }
        Owner::User(existing) => existing.leader.unwrap_or(0),
    };
    // The watches are on a follower, if there is one: index 0, or 1 if the
    // leader has index 0.
    let member_index = usize::from(leader_index == 0 && cluster.members.len() > 1);
    let (member, origin) = (cluster.name(member_index), cluster.members[member_index].1.clone());
    let process = match &cluster.owner {
        Owner::Lab(running) => {
            let process = running.process(cluster.members[member_index].0);
            Some(process.context("find the member's process")?)
        }
        Owner::User(_) => None,
    };
    let first_revision = existing.map_or(1, |existing| existing.revision);
    let groups = u32::try_from(watchers.div_ceil(WATCHES_PER_GROUP)).unwrap_or(u32::MAX);
    // The planned writes, the last key of each group, and some more: a slow machine can need them.
    // The delays of writes beyond this number are not measured.
    let writes = seconds * args.rate + u64::from(groups) + 100;
    let shared = Arc::new(Shared {
        prefix: cluster.prefix().to_owned(),
        began: Instant::now(),
        sent: (0..writes).map(|_| AtomicU64::new(0)).collect(),
        created: AtomicU64::new(0),
        done: AtomicU64::new(0),
        end: CancellationToken::new(),
    });

    // One watch at the leader receives all events: the history. The others are compared with it.
    let mut history_stream = JoinSet::new();
    let watch_log = |name: String, range| WatchLog {
        name,
        range,
        after: first_revision,
        revisions: Vec::new(),
        compacted: None,
        stream_error: None,
    };
    let connection = cluster.contact(leader_index).connection().await;
    let all_keys =
        vec![watch_log(format!("the watch at {}", cluster.name(leader_index)), WatchRange::All)];
    history_stream.spawn(run_watches(shared.clone(), connection, all_keys, true, is_last_event));
    let began = Instant::now();
    let mut reading_streams = JoinSet::new();
    // Number of watches that never stall, including the watch at the leader.
    let mut reading_watches = 1;
    for (number, first) in (0..watchers).step_by(WATCHES_PER_CONNECTION as usize).enumerate() {
        let connection: Connection = cluster.dialler.dial(&origin).await.context("dial")?;
        let watches = first..(first + WATCHES_PER_CONNECTION).min(watchers);
        let watch_logs: Vec<_> = watches
            .map(|watch| {
                // One watch in five hundred is for the large values.
                let large = watch % 500 == 499;
                let group =
                    if large { LARGE_GROUP } else { u32::try_from(watch).unwrap_or(0) % groups };
                watch_log(format!("watch {watch} on connection {number}"), WatchRange::Group(group))
            })
            .collect();
        reading_watches += watch_logs.len() as u64;
        reading_streams.spawn(run_watches(
            shared.clone(),
            connection,
            watch_logs,
            false,
            is_last_event,
        ));
    }
    wait_until_open(&shared.created, reading_watches, "watches").await?;
    let opening = began.elapsed();
    progress.show(&format!(
        "watchers: {} watches at {member} opened in {:.1} s",
        watchers,
        opening.as_secs_f64()
    ));

    let half = Duration::from_secs(seconds) / 2;
    let mut writer = Writer {
        contact: cluster.contact(leader_index),
        shared: shared.clone(),
        groups,
        next: 0,
        acknowledged: Vec::new(),
        large_bytes_written: 0,
    };
    let (memory_before, ()) = measure_memory(process, writer.write_for(half, args.rate)).await?;
    let first_stalled_write = writer.next;
    // One stalled stream resumes before the compaction, the other one after it. The user's cluster
    // is not compacted.
    let stalled_streams = if existing.is_some() { 1 } else { 2 };
    let all_stalled_watches = stalled_streams * stalled_watches;
    progress.show(&format!(
        "watchers: {first_stalled_write} writes; now {all_stalled_watches} watches stall"
    ));

    // The stalled streams watch from the next revision on.
    let after = writer.acknowledged.last().copied().unwrap_or(first_revision);
    let open_stalled = |name: &'static str| {
        StalledStream::open(cluster, &shared, &origin, name, stalled_watches, after)
    };
    let resumed_before = open_stalled("to resume before the compaction:").await?;
    let resumed_after = if existing.is_some() {
        None
    } else {
        Some(open_stalled("to resume after the compaction:").await?)
    };
    let large_bytes_before = writer.large_bytes_written;
    // Each stalled watch is for all keys and reads nothing, so a written value counts once for each
    // of these watches.
    let unread = |written: u64| written * all_stalled_watches;
    let load = async {
        writer.write_for(half, args.rate).await?;
        // A slow machine needs more time for a meaningful test.
        let deadline = Instant::now() + PROGRESS_TIMEOUT;
        loop {
            let written = writer.large_bytes_written - large_bytes_before;
            // Without a process there is no memory to measure.
            let may_end = process.is_none() || is_enough_unread(unread(written), written);
            if may_end || Instant::now() > deadline {
                return Ok(written);
            }
            writer.write_for(Duration::from_secs(1), args.rate).await?;
        }
    };
    let (memory_stalled, written) = measure_memory(process, load).await?;
    let first_end_write = writer.next;
    writer.write_ends().await?;
    // All watches except the stalled ones receive the end.
    let others_done = wait_for_count(&shared.done, reading_watches).await;

    let began = Instant::now();
    resumed_before.read_pause.resume();
    let caught_up = wait_for_count(&shared.done, reading_watches + stalled_watches).await;
    let catching_up = began.elapsed();
    progress.show(&format!(
        "watchers: {} watches caught up in {:.1} s",
        stalled_watches,
        catching_up.as_secs_f64()
    ));
    let compacted = writer.acknowledged.last().copied().unwrap_or(first_revision);
    if let Some(resumed_after) = &resumed_after {
        writer.write_filler().await?;
        compact(&mut writer.contact, compacted).await.context("compact")?;
        resumed_after.read_pause.resume();
    }
    let ended = wait_for_count(&shared.done, reading_watches + all_stalled_watches).await;
    if others_done.is_err() || caught_up.is_err() || ended.is_err() {
        progress.show("watchers: not all watches received the end; judging the events so far");
    }
    shared.end.cancel();

    let memory = memory_before.zip(memory_stalled).map(|(before, stalled)| Memory {
        before,
        stalled,
        written,
        unread: unread(written),
    });
    let mut events = Events {
        acknowledged: writer.acknowledged,
        compacted,
        memory,
        has_others: existing.is_some(),
        ..Events::default()
    };
    let mut interrupted = None;
    for stream_log in history_stream.join_all().await {
        events.history.extend(stream_log.groups);
        let mut ended = stream_log.watch_logs.into_iter();
        interrupted = ended.find(|watch| watch.stream_error.is_some() || watch.compacted.is_some());
    }
    let (mut without_stalled, mut with_stalled) = (Vec::new(), Vec::new());
    for stream_log in reading_streams.join_all().await {
        for (number, micros) in stream_log.delays {
            let delay = Duration::from_micros(micros).as_secs_f64() * 1000.0;
            match number {
                number if number < first_stalled_write => without_stalled.push(delay),
                number if number < first_end_write => with_stalled.push(delay),
                // The keys `end` are written without pauses, so their delays are not comparable.
                _ => {}
            }
        }
        events.watch_logs.extend(stream_log.watch_logs);
    }
    without_stalled.sort_by(f64::total_cmp);
    with_stalled.sort_by(f64::total_cmp);
    (events.delays_without_stalled, events.delays_with_stalled) =
        (Delays(without_stalled), Delays(with_stalled));
    events.resumed_before_compaction =
        resumed_before.stream.join_all().await.into_iter().flat_map(|log| log.watch_logs).collect();
    if let Some(resumed_after) = resumed_after {
        events.resumed_after_compaction = resumed_after
            .stream
            .join_all()
            .await
            .into_iter()
            .flat_map(|log| log.watch_logs)
            .collect();
    }
    let mut rules = events.judge(watchers);
    if let Some(watch) = interrupted.filter(|_| existing.is_some()) {
        let why = format!("{} ended, with which the others are compared", watch.name);
        rules.iter_mut().for_each(|rule| rule.retract_violations(why.clone()));
    }
    Ok(rules)
}

/// Runs `load`, and returns the highest resident memory of the process during this time, in bytes.
/// It is `None` without a process, or if the system does not report it.
async fn measure_memory<T>(
    process: Option<u32>,
    load: impl Future<Output = Result<T>>,
) -> Result<(Option<u64>, T)> {
    let mut highest = None;
    let measure = async {
        loop {
            highest = highest.max(process.and_then(resident_bytes));
            sleep(MEASUREMENT_INTERVAL).await;
        }
    };
    let done = tokio::select! {
        done = load => done?,
        () = measure => unreachable!("measuring does not end"),
    };
    Ok((highest, done))
}

/// Returns the resident memory of a process, in bytes.
fn resident_bytes(process: u32) -> Option<u64> {
    let status = std::fs::read_to_string(format!("/proc/{process}/status")).ok()?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"))?;
    Some(line.trim().strip_suffix(" kB")?.trim().parse::<u64>().ok()? * 1024)
}

/// Compacts up to this revision, with retries.
async fn compact(contact: &mut Contact, revision: i64) -> Result<(), CallError> {
    let deadline = Instant::now() + PROGRESS_TIMEOUT;
    let compacted = contact.call_with_retries(deadline, |member| async move {
        member.kv().compact(CompactionRequest { revision, physical: true }).await
    });
    match compacted.await {
        Ok(_) => Ok(()),
        // An earlier attempt, which got no answer, has made this compaction.
        Err(error) if error.is(EtcdError::Compacted) => Ok(()),
        Err(error) => Err(error),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn an_error_about_missing_watches_has_their_number() {
        let created = AtomicU64::new(57);
        let error = wait_until_open(&created, 60, "watches").await.expect_err("three are missing");
        assert_eq!(error.to_string(), "open all watches: 57 of 60 are open");
    }
}
