//! `cargo sim`: simulates lifetimes of whole clusters until the time is over or a rule is broken.

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use clap::Parser;
use lab_protocol::Numbered;
use lab_sim::{
    Action, CALLS, MEASURES, Outcome, PLAN_FILE, SaveError, SavedPlan, Settings, Tally, Total,
    record_plan, run, save, shrink,
};
use node_core::training::ActiveBug;

/// A lifetime makes many small, short-lived allocations, for which mimalloc is fast.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Simulates lifetimes of whole clusters with faults, and judges each.
///
/// A seed decides everything: `--seed S` repeats a lifetime exactly. When a rule is broken, the
/// faults that are not necessary for it are removed and the shorter lifetime is saved: as a plan,
/// which `--plan FILE` repeats, and as a recording, which `raft-lab replay DIR` shows on the page.
#[derive(Parser)]
#[command(after_help = EXAMPLES)]
struct Arguments {
    /// Simulate only the lifetime of this seed, and print its faults and its result.
    #[arg(long, group = "one", conflicts_with_all = ["minutes", "lifetimes", "from"])]
    seed: Option<u64>,
    /// Simulate only the lifetime of this saved plan.
    #[arg(
        long,
        value_name = "FILE",
        group = "one",
        conflicts_with_all = ["minutes", "lifetimes", "from", "members"]
    )]
    plan: Option<PathBuf>,
    /// Remove the faults that are not necessary to break the rule.
    #[arg(long, requires = "one")]
    shrink: bool,
    /// Save the plan and a recording of the lifetime in this directory. A search always saves the
    /// lifetime that breaks a rule, by default in target/sim/seed-S.
    #[arg(long, value_name = "DIR")]
    save: Option<PathBuf>,
    /// Simulate lifetimes for this many minutes, such as 0.5 or 30.
    #[arg(long, default_value = "1", value_parser = minutes)]
    minutes: Duration,
    /// Stop after this many lifetimes, however long they take.
    #[arg(long)]
    lifetimes: Option<u64>,
    /// Start with this seed and count up.
    #[arg(long, default_value_t = 1)]
    from: u64,
    /// Also print every event of the lifetime.
    #[arg(long, requires = "one")]
    events: bool,
    /// Number of members of each cluster.
    #[arg(long, default_value_t = DEFAULT_MEMBERS as u8, value_parser = clap::value_parser!(u8).range(2..=9))]
    members: u8,
    /// Plant this bug. It is detected when a rule is broken (exit code 1).
    #[cfg(feature = "training")]
    #[arg(long = "break", value_enum)]
    planted: Option<node_core::training::PlantedBug>,
}

const EXAMPLES: &str = "\
Examples:
  cargo sim --minutes 30                       many lifetimes, until one breaks a rule
  cargo sim --seed 17 --save /tmp/seed-17      one; then `raft-lab replay /tmp/seed-17` shows it
  cargo sim --seed 17 --shrink --save /tmp/17  only the faults that its broken rule needs
  cargo sim --plan /tmp/17/plan.json           repeats the saved lifetime

`cargo test` repeats every plan in lab-orchestrator/sim/tests/plans. None may break a rule.";

/// Default number of members.
const DEFAULT_MEMBERS: usize = 3;

/// Exit code when a lifetime could not be simulated or saved.
const EXIT_NOT_SIMULATED: u8 = 3;

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    // Panics of the tested code are caught and reported as violations.
    std::panic::set_hook(Box::new(|_| {}));
    #[cfg(feature = "training")]
    let planted = ActiveBug::new(arguments.planted);
    #[cfg(not(feature = "training"))]
    let planted = ActiveBug::default();
    let settings = Settings { members: usize::from(arguments.members), planted };
    let done = match (arguments.seed, &arguments.plan) {
        (Some(seed), _) => report_one(run(seed, settings), &arguments, settings),
        (None, Some(file)) => SavedPlan::read(file)
            .and_then(|saved| report_one(saved.run(settings), &arguments, settings)),
        (None, None) => search(&arguments, settings),
    };
    done.unwrap_or_else(|error| {
        match std::error::Error::source(&error) {
            Some(source) => eprintln!("sim: {error}: {source}"),
            None => eprintln!("sim: {error}"),
        }
        ExitCode::from(EXIT_NOT_SIMULATED)
    })
}

/// Prints the result of one lifetime, shrinks and saves it if this was requested, and returns the
/// exit code.
fn report_one(
    outcome: Outcome,
    arguments: &Arguments,
    settings: Settings,
) -> Result<ExitCode, SaveError> {
    let outcome = if arguments.shrink { shrink(outcome, settings) } else { outcome };
    let seed = outcome.seed;
    if arguments.events {
        for Numbered { seq, at_micros, event } in &outcome.journal {
            println!("{seq:>6} {:>10.6} s  {event:?}", *at_micros as f64 / 1e6);
        }
    }
    println!("seed {seed}: planned faults");
    for (at, action) in &outcome.plan.actions {
        println!("  {:>9.6} s  {action:?}", *at as f64 / 1e6);
    }
    println!("result\n{}", summary(&outcome.tally));
    for (kind, count) in &outcome.tally.faults {
        println!("  {count:>8} {kind}");
    }
    println!("trace {:016x}, {} events", outcome.trace, outcome.journal.len());
    for why in &outcome.violations {
        println!("BROKEN  {why}");
    }
    let holds = outcome.violations.is_empty();
    if holds {
        println!("every rule holds");
    }
    if let Some(dir) = &arguments.save {
        save_with_recording(outcome, dir, arguments, settings)?;
    }
    Ok(if holds { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Simulates a lifetime again to record it, saves it, and prints the commands that use it.
fn save_with_recording(
    outcome: Outcome,
    dir: &Path,
    arguments: &Arguments,
    settings: Settings,
) -> Result<(), SaveError> {
    let broken = outcome.violation().is_some();
    save(&record_plan(outcome.seed, outcome.plan, settings), dir)?;
    let (plan, dir) = (dir.join(PLAN_FILE), dir.display());
    let plan = plan.display();
    println!("saved in {dir}");
    println!("  watch it    raft-lab replay {dir}");
    println!("  repeat it   cargo sim --plan {plan}{}", arguments.planted_flag());
    if broken {
        println!("  test it     cp {plan} lab-orchestrator/sim/tests/plans/NAME-OF-THE-BUG.json");
    }
    Ok(())
}

/// Simulates lifetimes on all cores until one breaks a rule.
fn search(arguments: &Arguments, settings: Settings) -> Result<ExitCode, SaveError> {
    let began = Instant::now();
    let until = began + arguments.minutes;
    let next = AtomicU64::new(arguments.from);
    let end = arguments.lifetimes.map(|count| arguments.from.saturating_add(count));
    let stop = AtomicBool::new(false);
    let total = Mutex::new(Total::default());
    let broken: Mutex<Option<Outcome>> = Mutex::new(None);
    let last_message = Mutex::new(LastMessage(began));
    let worker = || {
        while !stop.load(Ordering::Relaxed) {
            let seed = next.fetch_add(1, Ordering::Relaxed);
            if end.map_or_else(|| Instant::now() >= until, |end| seed >= end) {
                return;
            }
            let outcome = run(seed, settings);
            let mut total = total.lock().expect("no thread panics while it holds the lock");
            total.add(&outcome.tally);
            let holds = outcome.violations.is_empty();
            if holds
                && last_message.lock().expect("no thread panics while it holds the lock").is_due()
            {
                let (lifetimes, seconds) = (total.lifetimes, began.elapsed().as_secs());
                eprintln!("{lifetimes} lifetimes in {seconds} s, every rule held");
            }
            drop(total);
            if !holds {
                stop.store(true, Ordering::Relaxed);
                let mut broken = broken.lock().expect("no thread panics while it holds the lock");
                if broken.as_ref().is_none_or(|other| other.seed > outcome.seed) {
                    *broken = Some(outcome);
                }
            }
        }
    };
    let cores = std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
    std::thread::scope(|scope| {
        for _ in 0..cores {
            scope.spawn(worker);
        }
    });
    let total = total.into_inner().expect("no thread panics while it holds the lock");
    println!(
        "{} lifetimes in {:.1} s on {cores} cores ({:.0} a minute)\n{}",
        total.lifetimes,
        began.elapsed().as_secs_f64(),
        total.lifetimes as f64 * 60.0 / began.elapsed().as_secs_f64(),
        summary(&total.sum)
    );
    for (kind, count) in &total.sum.faults {
        let with = total.lifetimes_with.get(kind).copied().unwrap_or_default();
        println!("  {count:>8} {kind} in {with} lifetimes");
    }
    let medians = MEASURES.iter().zip(total.medians());
    let medians: Vec<_> = medians.map(|((name, _), count)| format!("{count} {name}")).collect();
    println!("  a median lifetime has {}", medians.join(", "));
    match broken.into_inner().expect("no thread panics while it holds the lock") {
        None => {
            println!("zero violations");
            match find_rare_event(&total) {
                None => Ok(ExitCode::SUCCESS),
                Some(what) => {
                    println!("this search tests too little: {what}");
                    Ok(ExitCode::FAILURE)
                }
            }
        }
        Some(outcome) => {
            for why in &outcome.violations {
                println!("BROKEN  seed {}: {why}", outcome.seed);
            }
            let members = match outcome.plan.members {
                DEFAULT_MEMBERS => String::new(),
                members => format!(" --members {members}"),
            };
            let bug = arguments.planted_flag();
            println!("        repeat it: cargo sim --seed {}{members}{bug}", outcome.seed);
            println!("removing the faults that are not necessary …");
            let short = shrink(outcome, settings);
            for (at, action) in &short.plan.actions {
                println!("  {:>9.6} s  {action:?}", *at as f64 / 1e6);
            }
            println!("with these faults: {}", short.violation().unwrap_or_default());
            let dir = arguments.save.clone().unwrap_or_else(|| default_save_dir(short.seed));
            save_with_recording(short, &dir, arguments, settings)?;
            Ok(ExitCode::FAILURE)
        }
    }
}

/// Time of the last progress message.
struct LastMessage(Instant);

impl LastMessage {
    /// Whether the next message is due. If so, its time is recorded.
    fn is_due(&mut self) -> bool {
        const INTERVAL: Duration = Duration::from_secs(10);
        let due = self.0.elapsed() >= INTERVAL;
        if due {
            self.0 = Instant::now();
        }
        due
    }
}

/// Reads `--minutes`.
fn minutes(text: &str) -> Result<Duration, String> {
    let minutes: f64 = text.parse().map_err(|_| format!("`{text}` is not a number"))?;
    match minutes {
        0.0..=10_080.0 => Ok(Duration::from_secs_f64(minutes * 60.0)),
        _ => Err("expected 0 to 10080, a week".to_owned()),
    }
}

impl Arguments {
    /// Returns the flag for the planted bug with a space before it; empty without a bug.
    fn planted_flag(&self) -> String {
        #[cfg(feature = "training")]
        if let Some(bug) = self.planted.as_ref().and_then(clap::ValueEnum::to_possible_value) {
            return format!(" --break {}", bug.get_name());
        }
        String::new()
    }
}

/// Returns the default directory for a saved lifetime.
fn default_save_dir(seed: u64) -> PathBuf {
    let workspace = Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2);
    let dir = workspace.unwrap_or(Path::new("")).join(format!("target/sim/seed-{seed}"));
    let here = std::env::current_dir().unwrap_or_default();
    dir.strip_prefix(here).map(Path::to_owned).unwrap_or(dir)
}

/// Returns a fault, an operation or another event that was too rare for a useful search, as a
/// sentence. `None` if nothing was too rare, or if there are too few lifetimes to judge.
fn find_rare_event(total: &Total) -> Option<String> {
    const MIN_LIFETIMES: u64 = 100;
    if total.lifetimes < MIN_LIFETIMES {
        return None;
    }
    let took_effect = |kind: &&str| total.lifetimes_with.get(*kind).copied().unwrap_or(0);
    let rare = Action::KINDS.into_iter().find(|kind| took_effect(kind) * 100 < total.lifetimes);
    if let Some(kind) = rare {
        return Some(format!("`{kind}` acted in fewer than 1 % of these lifetimes"));
    }
    let rare = CALLS.into_iter().find(|call| took_effect(call) * 2 < total.lifetimes);
    if let Some(call) = rare {
        return Some(format!("no {call} was acknowledged in more than half of these lifetimes"));
    }
    let mut medians = MEASURES.iter().zip(total.medians());
    let ((name, least), count) = medians.find(|((_, least), count)| count < least)?;
    Some(format!("the median lifetime has {count} {name}, and should have {least}"))
}

fn summary(tally: &Tally) -> String {
    let Tally { simulated_micros, requested, acknowledged, unknown, elections, crashes, .. } =
        tally;
    let Tally { messages, snapshots, truncations, acknowledged_by_kind, .. } = tally;
    let Tally { watch_events, resumed_watches, compacted_watches, .. } = tally;
    let Tally { allowed_to_users, refused_to_users, .. } = tally;
    let acknowledged_by_kind: Vec<_> =
        acknowledged_by_kind.iter().map(|(call, count)| format!("{call} {count}")).collect();
    format!(
        "  {:.0} simulated seconds, {messages} messages, {requested} operations ({acknowledged} \
         acknowledged, {unknown} unknown)\n  acknowledged: {}\n  {watch_events} events watched, \
         {resumed_watches} watches resumed, {compacted_watches} overtaken by a compaction\n  \
         {allowed_to_users} calls of users allowed, {refused_to_users} refused\n  \
         {elections} elections, {crashes} crashes, \
         {snapshots} snapshots installed, {truncations} logs truncated",
        *simulated_micros as f64 / 1e6,
        acknowledged_by_kind.join(", ")
    )
}
