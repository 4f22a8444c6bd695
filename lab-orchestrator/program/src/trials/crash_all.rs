//! `raft-lab crash-all`: crashes all members at the same time under load, repeats this, and judges
//! the cluster after each crash.

use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use clap::Args;
use lab_check::{AckedNotLost, Check, ElectionSafety, Linearizable, MembersEqual};
use lab_orchestrator::cli::{Judged, NodeChoice, draw_seed, print_result, signalled};
use lab_orchestrator::lab::LabPlan;
use lab_orchestrator::session::{ActionError, Session};
use lab_protocol::{CheckResult, Command, Judgement, MemberNo, Verdict, WorkloadSpec};
use lab_scenario::Condition;
use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;

use crate::trials::rounds::{self, FaultSource, MIN_PUTS, TrialLab};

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
    let plan = LabPlan {
        members: Some(args.members),
        node_args: args.node.node_args.clone(),
        ..LabPlan::of(args.node.program()?, seed)
    };
    eprintln!("crash-all: {} rounds, {} members, seed {seed}", args.rounds, args.members);
    let trial = TrialLab::start(plan).await?;
    let checks: Vec<Box<dyn Check>> = vec![
        Box::new(ElectionSafety::default()),
        Box::new(AckedNotLost::new(MIN_PUTS)),
        Box::new(Linearizable::new(MIN_PUTS)),
        Box::new(MembersEqual::default()),
    ];
    let mut crashes = CrashesOfAll {
        args: &args,
        seed,
        session: Session::with_checks(trial.lab.handle().clone(), checks),
        draws: ChaCha8Rng::seed_from_u64(seed),
        writes_before: (0, 0),
        recovery_time: Duration::ZERO,
        not_recovered: None,
    };
    let done = rounds::run(&mut crashes, signalled()).await;
    trial.end().await?;
    done?;
    let verdict = crashes.verdict();
    print_result(args.json, &verdict, &verdict);
    Ok(verdict.into())
}

/// The source of faults: in each round, all members crash and restart.
struct CrashesOfAll<'a> {
    args: &'a CrashAllArgs,
    seed: u64,
    session: Session,
    draws: ChaCha8Rng,
    /// Numbers of acknowledged and unknown writes before this round.
    writes_before: (u64, u64),
    /// Time from the restart to the first acknowledgement in this round.
    recovery_time: Duration,
    /// The violation, if the cluster did not recover in the last round.
    not_recovered: Option<CheckResult>,
}

impl FaultSource for CrashesOfAll<'_> {
    const RECOVERY_TIMEOUT: Duration = Duration::from_secs(30);

    fn session(&mut self) -> &mut Session {
        &mut self.session
    }

    async fn inject(&mut self) -> Result<(), ActionError> {
        let session = &mut self.session;
        self.writes_before = (session.observed.acked, session.observed.unknown);
        session.observed.hashes.clear();
        let spec = WorkloadSpec {
            puts_per_second: self.args.rate,
            reads_per_second: self.args.rate / 4,
            // With many keys, a later write to the same key seldom hides a lost write.
            keys: 4096,
            ..WorkloadSpec::default()
        };
        session.submit(Command::SetWorkload { spec }).await?;
        session.wait_for(&Condition::Acked(MIN_PUTS), Self::RECOVERY_TIMEOUT).await?;
        // Crash at a random moment.
        let pause = Duration::from_millis(self.draws.random_range(0..400));
        session.follow_for(pause, |_| false).await?;

        let all: BTreeSet<_> = (1..=self.args.members).map(MemberNo).collect();
        session.submit_each(&all, |member| Command::Crash { member }).await?;
        let began = Instant::now();
        session.submit_each(&all, |member| Command::Restart { member }).await?;
        // The workload continues, so the first acknowledgement shows that the cluster works again.
        session.wait_for(&Condition::Acked(1), Self::RECOVERY_TIMEOUT).await?;
        self.recovery_time = began.elapsed();
        Ok(())
    }

    async fn judge(
        &mut self,
        round: u32,
        performed: Result<(), ActionError>,
    ) -> Result<ControlFlow<()>> {
        match performed {
            Ok(()) => eprintln!("round {round}: {}", self.describe_round()),
            Err(ActionError::Lab(error)) => return Err(error).context("continue with the lab"),
            Err(ActionError::Inconclusive(why)) => {
                bail!("perform round {round} (seed {}): {why}", self.seed)
            }
            Err(ActionError::Violated(because)) => {
                eprintln!("round {round}: {because}");
                self.not_recovered = Some(CheckResult {
                    check: format!("round {round}"),
                    rule: "the cluster recovers by itself after a crash of all members".into(),
                    judgement: Judgement::Invalid,
                    because,
                    evidence: vec![],
                });
            }
        }
        if round == self.args.rounds || self.verdict().judgement != Judgement::Valid {
            return Ok(ControlFlow::Break(()));
        }
        Ok(ControlFlow::Continue(()))
    }
}

impl CrashesOfAll<'_> {
    /// Returns the verdict on all rounds so far. A failure to recover is in first place.
    fn verdict(&self) -> Verdict {
        let Verdict { scenario, checks, .. } = self.session.verdict("crash-all");
        Verdict::of(scenario, self.not_recovered.iter().cloned().chain(checks).collect())
    }

    /// Returns the results of a complete round as a line of text.
    fn describe_round(&self) -> String {
        let observed = &self.session.observed;
        let hashes: BTreeSet<_> = observed.hashes.values().copied().collect();
        let hash = match hashes.iter().collect::<Vec<_>>().as_slice() {
            [(revision, hash)] => {
                format!(
                    "hash {hash:08x} at revision {revision} on {} members",
                    observed.hashes.len()
                )
            }
            _ => "hashes differ".to_owned(),
        };
        let (acked_before, unknown_before) = self.writes_before;
        format!(
            "{} acknowledged, {} unknown, recovered after {:.2} s, {hash}",
            observed.acked - acked_before,
            observed.unknown - unknown_before,
            self.recovery_time.as_secs_f64()
        )
    }
}
