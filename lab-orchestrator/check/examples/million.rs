//! Measures how long the linearizability check takes for a million operations, without and with one
//! planted violation.
//!
//! `million [OPERATIONS [SECONDS]]`: the number of operations, and the time limit for each verdict.
//! The exit code is 1 if a verdict is wrong, names the wrong operations, or takes too long. On
//! Linux the limit applies to the thread's processor time, so that other load on the machine does
//! not matter.

#[path = "../tests/check/made/mod.rs"]
mod made;

use std::collections::HashMap;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use lab_check::{Check as _, Linearizable};
use lab_protocol::{Call, CheckResult, Event, Judgement, Numbered, OpId, Outcome};
use made::history::{Shape, make};

/// The same allocator as in `raft-lab`.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const SEED: u64 = 1;

fn main() -> ExitCode {
    let mut numbers = std::env::args().skip(1).map(|argument| argument.parse::<u32>());
    let operations = numbers.next().and_then(Result::ok).unwrap_or(1_000_000);
    let seconds = numbers.next().and_then(Result::ok).unwrap_or(2);
    let allowed = Duration::from_secs(u64::from(seconds));
    let shape = Shape {
        operations: operations as usize,
        clients: 64,
        keys: 20_000,
        unknown_per_mille: 10,
        compactions_percent: 1,
        steps_between_leases: 30_000,
        watches: 0,
    };
    let mut events = make(SEED, shape);
    let unknown = events.iter().filter(|numbered| ends_unknown(&numbered.event)).count();
    println!("seed {SEED}: {operations} operations of 64 clients on {} keys", shape.keys);
    println!("{unknown} of them, transactions too, with an unknown outcome");
    let before = peak_mebibytes();
    let valid_run = TimedVerdict::of(&events);
    valid_run.print();
    if let (Some(before), Some(after)) = (before, peak_mebibytes()) {
        println!("memory: {before} MiB with the history, {after} MiB after judging it");
    }
    let Some(planted) = plant(&mut events) else {
        println!("nothing can be planted: no read saw a key that had been seen before");
        return ExitCode::FAILURE;
    };
    println!("planted: {}", planted.what);
    let invalid_run = TimedVerdict::of(&events);
    invalid_run.print();
    let named = planted.is_named_by(&invalid_run.result, &events);
    let pair = if named { "the offending pair was named" } else { "another pair was named" };
    println!("{pair}: operations {} and {}", planted.reader.0, planted.writer.0);
    let is_correct = valid_run.result.judgement == Judgement::Valid && named;
    let in_time = [&valid_run, &invalid_run].iter().all(|verdict| verdict.time() <= allowed);
    if !in_time {
        println!("too late: {seconds} s are allowed");
    }
    if is_correct && in_time { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// A verdict, and the time for all events and the verdict.
struct TimedVerdict {
    result: CheckResult,
    clock: Duration,
    /// The processor time, if the system reports it.
    processor: Option<Duration>,
}

impl TimedVerdict {
    fn of(events: &[Numbered]) -> Self {
        let (began, used) = (Instant::now(), processor_time());
        let mut check = Linearizable::new(1000);
        for event in events {
            check.observe(event);
        }
        let result = check.verdict();
        let (clock, now) = (began.elapsed(), processor_time());
        let processor = used.zip(now).map(|(used, now)| now.saturating_sub(used));
        Self { result, clock, processor }
    }

    fn time(&self) -> Duration {
        self.processor.unwrap_or(self.clock)
    }

    fn print(&self) {
        let (own, clock) = (self.time().as_secs_f64(), self.clock.as_secs_f64());
        println!("judged in {own:.2} s ({clock:.2} s on the clock): {:?}", self.result.judgement);
        println!("  {}", self.result.because);
    }
}

/// One violation: a read returned a value that another operation had overwritten.
struct Planted {
    what: String,
    reader: OpId,
    writer: OpId,
}

impl Planted {
    /// Returns whether a verdict names both operations and their events.
    fn is_named_by(&self, result: &CheckResult, events: &[Numbered]) -> bool {
        let names = |op: OpId| {
            let ended = events.iter().find(|numbered| match numbered.event {
                Event::Returned { op: other, .. } => other == op,
                _ => false,
            });
            result.because.contains(&format!("operation {} (", op.0))
                && ended.is_some_and(|ended| result.evidence.contains(&ended.seq))
        };
        result.judgement == Judgement::Invalid && names(self.reader) && names(self.writer)
    }
}

/// Changes a read in the second half so that it returns the value of an earlier read, although a
/// later write has been acknowledged.
fn plant(events: &mut [Numbered]) -> Option<Planted> {
    let middle = events.len() / 2;
    let mut calls: HashMap<OpId, Call> = HashMap::new();
    let mut writers: HashMap<i64, OpId> = HashMap::new();
    let mut seen: HashMap<String, (String, i64)> = HashMap::new();
    for (position, numbered) in events.iter_mut().enumerate() {
        match &mut numbered.event {
            Event::Invoked { op, call, .. } => {
                calls.insert(*op, call.clone());
            }
            Event::Returned { op, outcome } => {
                let Some(call) = calls.remove(op) else { continue };
                writers.extend(call.made_revision(outcome).map(|revision| (revision, *op)));
                let (Call::Get { key, .. }, Outcome::Ok(answer)) = (call, outcome) else {
                    continue;
                };
                let Some((value, revision)) = &mut answer.value else { continue };
                if let (Some((old, was)), Some(&writer)) = (seen.get(&key), writers.get(revision))
                    && was < revision
                    && position > middle
                {
                    let (reader, now, at) = (*op, *revision, answer.revision);
                    let what = format!(
                        "operation {} sees at revision {at} the {key} of revision {was}, which \
                         operation {} had overwritten at revision {now}",
                        reader.0, writer.0
                    );
                    value.clone_from(old);
                    *revision = *was;
                    return Some(Planted { what, reader, writer });
                }
                seen.insert(key, (value.clone(), *revision));
            }
            _ => {}
        }
    }
    None
}

fn ends_unknown(event: &Event) -> bool {
    matches!(event, Event::Returned { outcome: Outcome::Info { .. }, .. })
}

/// The processor time of this thread (Linux, `proc_pid_schedstat`).
fn processor_time() -> Option<Duration> {
    let text = std::fs::read_to_string("/proc/thread-self/schedstat").ok()?;
    text.split(' ').next()?.parse().ok().map(Duration::from_nanos)
}

/// The peak memory use of this process (Linux, `proc_pid_status`).
fn peak_mebibytes() -> Option<u64> {
    let text = std::fs::read_to_string("/proc/self/status").ok()?;
    let line = text.lines().find_map(|line| line.strip_prefix("VmHWM:"))?;
    line.trim().strip_suffix(" kB")?.parse::<u64>().ok().map(|kibibytes| kibibytes / 1024)
}
