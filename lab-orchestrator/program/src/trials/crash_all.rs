//! `raft-lab crash-all`: crashes all members at the same time under load, repeats this, and judges
//! the cluster after each crash.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use clap::Args;
use lab_check::{AckedNotLost, Check, ElectionSafety, Linearizable, MembersEqual};
use lab_orchestrator::cli::{Judged, NodeChoice, Signalled, draw_seed, print_result, signalled};
use lab_orchestrator::lab::{Lab, LabPlan};
use lab_orchestrator::session::{ActionError, Session};
use lab_orchestrator::workload;
use lab_protocol::{Command, Judgement, MemberNo, Verdict, WorkloadSpec};
use lab_scenario::Condition;
use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;

/// Time limit for the cluster to recover after a crash of all members.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(30);

/// Minimum number of acknowledged puts before each crash. With fewer, a valid verdict would prove
/// little.
const MIN_PUTS: u32 = 30;

/// Crash all members at once under load, restart them, and check that no acknowledged write is
/// lost.
#[derive(Clone, Debug, Args)]
pub(crate) struct CrashAllArgs {
    /// Number of crashes.
    #[arg(long, default_value_t = 50, value_parser = clap::value_parser!(u32).range(1..))]
    pub rounds: u32,
    /// Number of members.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u8).range(1..=9))]
    pub members: u8,
    /// Number of puts per second.
    #[arg(long, default_value_t = 200, value_parser = clap::value_parser!(u32).range(40..=2000))]
    pub rate: u32,
    #[command(flatten)]
    pub node: NodeChoice,
    /// Seed of all random choices; drawn by default.
    #[arg(long)]
    pub seed: Option<u64>,
    /// Print the verdict as JSON (also when the output is not a terminal).
    #[arg(long, help_heading = "Results")]
    pub json: bool,
}

/// Runs the rounds, prints a line for each, and the verdict. Stops at the first round that is not
/// valid.
pub(crate) async fn crash_all(args: CrashAllArgs) -> Result<Judged> {
    let seed = args.seed.unwrap_or_else(draw_seed);
    let node_args: Vec<OsString> = args.node.node_args.clone();
    let plan = LabPlan {
        members: Some(args.members),
        node_args,
        clients: Some(workload::make_clients()),
        ..LabPlan::of(args.node.program()?, seed)
    };
    eprintln!("crash-all: {} rounds, {} members, seed {seed}", args.rounds, args.members);
    let lab = Lab::start(plan).await.context("start the lab")?;
    let performed = tokio::select! {
        performed = rounds(&lab, &args, seed) => performed,
        () = signalled() => Err(Signalled.into()),
    };
    lab.shutdown().await;
    let verdict = performed?;
    print_result(args.json, &verdict, &verdict);
    Ok(verdict.into())
}

/// Crashes the cluster in each round and judges it. Returns the first verdict that is not valid, or
/// the last one.
async fn rounds(lab: &Lab, args: &CrashAllArgs, seed: u64) -> Result<Verdict> {
    let checks: Vec<Box<dyn Check>> = vec![
        Box::new(ElectionSafety::default()),
        Box::new(AckedNotLost::new(MIN_PUTS)),
        Box::new(Linearizable::new(MIN_PUTS)),
        Box::new(MembersEqual::default()),
    ];
    let mut session = Session::with_checks(lab.handle().clone(), checks);
    let mut draws = ChaCha8Rng::seed_from_u64(seed);
    let formed = session.wait_for(&Condition::AllAgree, RECOVERY_TIMEOUT).await;
    formed.context("form the cluster")?;
    for number in 1..=args.rounds {
        let line = match round(&mut session, &mut draws, args).await {
            Ok(line) => line,
            Err(ActionError::Lab(error)) => return Err(error).context("continue with the lab"),
            Err(ActionError::Inconclusive(why)) => {
                anyhow::bail!("perform round {number} (seed {seed}): {why}")
            }
            // A cluster that does not recover is invalid. The verdict gives the reason.
            Err(ActionError::Violated(why)) => {
                eprintln!("round {number}: {why}");
                return Ok(not_recovered(session.verdict("crash-all"), number, why));
            }
        };
        eprintln!("round {number}: {line}");
        let verdict = session.verdict("crash-all");
        if verdict.judgement != Judgement::Valid {
            return Ok(verdict);
        }
    }
    Ok(session.verdict("crash-all"))
}

/// Writes keys, crashes and restarts all members, and waits until they have the same keys. Returns
/// the results as a line of text.
async fn round(
    session: &mut Session,
    draws: &mut ChaCha8Rng,
    args: &CrashAllArgs,
) -> Result<String, ActionError> {
    let (acked_before, unknown_before) = (session.observed.acked, session.observed.unknown);
    let spec = WorkloadSpec {
        puts_per_second: args.rate,
        reads_per_second: args.rate / 4,
        // With many keys, a later write to the same key seldom hides a lost write.
        keys: 4096,
        ..WorkloadSpec::default()
    };
    session.submit(Command::SetWorkload { spec }).await?;
    session.wait_for(&Condition::Acked(MIN_PUTS), RECOVERY_TIMEOUT).await?;
    // Crash at a random moment.
    let pause = Duration::from_millis(draws.random_range(0..400));
    session.follow_for(pause, |_| false).await?;

    let all: BTreeSet<_> = (1..=args.members).map(MemberNo).collect();
    session.submit_each(&all, |member| Command::Crash { member }).await?;
    let began = Instant::now();
    session.submit_each(&all, |member| Command::Restart { member }).await?;
    // The workload continues, so the first acknowledgement shows that the cluster works again.
    session.catch_up()?;
    session.wait_for(&Condition::Acked(1), RECOVERY_TIMEOUT).await?;
    let recovery_time = began.elapsed();
    session.stop_workload().await?;
    session.wait_for(&Condition::Converged, RECOVERY_TIMEOUT).await?;
    session.observed.hashes.clear();
    session.submit(Command::ReadBack).await?;
    session.catch_up()?;

    let hashes: BTreeSet<_> = session.observed.hashes.values().copied().collect();
    let hash = match hashes.iter().collect::<Vec<_>>().as_slice() {
        [(revision, hash)] => format!(
            "hash {hash:08x} at revision {revision} on {} members",
            session.observed.hashes.len()
        ),
        _ => "hashes differ".to_owned(),
    };
    Ok(format!(
        "{} acknowledged, {} unknown, recovered after {:.2} s, {hash}",
        session.observed.acked - acked_before,
        session.observed.unknown - unknown_before,
        recovery_time.as_secs_f64()
    ))
}

/// Returns the verdict with a violation in first place: the cluster did not recover in this round.
fn not_recovered(verdict: Verdict, round: u32, because: String) -> Verdict {
    let mut checks = verdict.checks;
    checks.insert(
        0,
        lab_protocol::CheckResult {
            check: format!("round {round}"),
            rule: "the cluster recovers by itself after a crash of all members".into(),
            judgement: Judgement::Invalid,
            because,
            evidence: vec![],
        },
    );
    Verdict::of(verdict.scenario, checks)
}
