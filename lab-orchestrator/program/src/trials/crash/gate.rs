//! `raft-lab crash`: runs clusters in parallel, shows the progress, and prints the report.

use std::ffi::OsString;
use std::io::IsTerminal as _;
use std::path::{Path, PathBuf};
use std::time::Instant;

use anyhow::{Context, Result};
use clap::Args;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use lab_check::{AckedNotLost, Check, ElectionSafety, Linearizable, MembersEqual, WatchGuarantees};
use lab_orchestrator::cli::{
    Judged, Outcome, ProgressLine, Signalled, draw_seed, print_line, signalled,
};
use lab_orchestrator::lab::LabPlan;
use lab_orchestrator::security::{ROOT, Security, credentials};
use lab_orchestrator::session::{ActionError, Session};
use lab_orchestrator::workload::Dialler;
use lab_protocol::MemberNo;
use parking_lot::Mutex;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use tokio_util::sync::CancellationToken;

use super::accounts::AccountClient;
use super::ledger::Ledger;
use super::life::{Life, MAX_CHANGES, MAX_ENDS};
use super::points::points_of;
use crate::trials::rounds::{self, MIN_PUTS, TrialLab};

/// Maximum size of a cluster's recording, bytes.
const RECORDING_BYTES: u64 = 512 * 1024 * 1024;

/// Flags of every member: small segments and a short log, so that events that are rare in
/// production happen all the time.
const MEMBER_FLAGS: [&str; 7] = [
    "--wal-segment-bytes",
    "32768",
    "--election-timeout=200",
    "--heartbeat-interval=40",
    "--bcrypt-cost=4",
    "--snapshot-count=40",
    "--experimental-snapshot-catchup-entries=10",
];

/// Crash members at every failpoint and cut their power, under load, and check that no acknowledged
/// write is lost.
#[derive(Clone, Debug, Args)]
pub(crate) struct CrashArgs {
    /// Total number of crashes at failpoints. Each failpoint is used at least once, even with 0.
    #[arg(long, default_value_t = 1000)]
    pub crashes: u32,
    /// Total number of power losses.
    #[arg(long, default_value_t = 200)]
    pub power_losses: u32,
    /// Instead, change the members this many times, each time while one of them ends between the
    /// proposal and the write to disk.
    #[arg(long, default_value_t = 0, conflicts_with_all = ["crashes", "power_losses"])]
    pub changes: u32,
    /// Use TLS and users. A client gives and takes rights meanwhile, and checks tokens and
    /// passwords on all members.
    #[arg(long, conflicts_with = "changes")]
    pub users: bool,
    /// Number of clusters in parallel; by default one more than there are cores, as members mostly
    /// wait.
    #[arg(long, value_parser = clap::value_parser!(u8).range(1..=16))]
    pub clusters: Option<u8>,
    /// Number of members of each cluster.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u8).range(3..=9))]
    pub members: u8,
    /// Number of puts per second in each cluster.
    #[arg(long, default_value_t = 80, value_parser = clap::value_parser!(u32).range(40..=500))]
    pub rate: u32,
    /// The training program; by default `raft-node-training` beside this program.
    #[arg(long, value_name = "PATH", help_heading = "Members")]
    pub node: Option<PathBuf>,
    /// An argument for every member, before its own flags. Repeat it for more, such as
    /// --node-arg --break --node-arg nothing-persisted.
    #[arg(
        long = "node-arg",
        value_name = "FLAG",
        allow_hyphen_values = true,
        help_heading = "Members"
    )]
    pub node_args: Vec<OsString>,
    /// Seed of all random choices; drawn by default.
    #[arg(long)]
    pub seed: Option<u64>,
    /// Folder of the running clusters; one that fails is kept there with its recording.
    #[arg(long, value_name = "DIR", default_value = "runs", help_heading = "Results")]
    pub runs: PathBuf,
}

/// State that all clusters share.
struct Shared {
    program: PathBuf,
    node_args: Vec<OsString>,
    members: u8,
    users: bool,
    rate: u32,
    seed: u64,
    folder: PathBuf,
    ledger: Mutex<Ledger>,
    stop: CancellationToken,
}

/// The outcome of a cluster that was not valid, and the reason.
struct Failure {
    outcome: Outcome,
    why: String,
}

/// Runs the clusters, shows their progress, and prints the report. Stops at the first failure.
pub(crate) async fn crash(args: CrashArgs) -> Result<Judged> {
    let program = match args.node {
        Some(path) => path,
        None => std::env::current_exe()
            .context("find this program")?
            .with_file_name("raft-node-training"),
    };
    let points = points_of(&program).await?;
    let seed = args.seed.unwrap_or_else(draw_seed);
    let cores = std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
    let clusters =
        args.clusters.unwrap_or_else(|| u8::try_from(cores + 1).unwrap_or(u8::MAX).min(16));
    let folder = args.runs.join(format!("crash-{seed}"));
    let members = args.members;
    let ledger = if args.changes > 0 {
        eprintln!(
            "crash: {} changes of the members, {clusters} clusters that begin with {members}, seed \
             {seed}",
            args.changes
        );
        Ledger::of_changes(points, args.changes, seed)
    } else {
        let (crashes, power_losses) = (args.crashes, args.power_losses);
        eprintln!(
            "crash: {crashes} crashes at {} failpoints and {power_losses} power losses, {clusters} \
             clusters of {members} members, seed {seed}",
            points.len()
        );
        Ledger::new(points, crashes, power_losses, seed)
    };
    let shared = Shared {
        program,
        node_args: args.node_args,
        members: args.members,
        users: args.users,
        rate: args.rate,
        seed,
        folder,
        ledger: Mutex::new(ledger),
        stop: CancellationToken::new(),
    };
    let began = Instant::now();
    let mut running: FuturesUnordered<_> =
        (1..=clusters).map(|cluster| run_clusters(&shared, cluster)).collect();
    let progress = ProgressLine::new();
    let mut signal = std::pin::pin!(signalled());
    let mut ticks = tokio::time::interval(progress.interval());
    let mut failures = Vec::new();
    let mut interrupted = false;
    loop {
        tokio::select! {
            ended = running.next() => match ended {
                None => break,
                Some(Ok(())) => {}
                Some(Err(failure)) => {
                    progress.finish();
                    eprintln!("crash: {}", failure.why);
                    failures.push(failure);
                    shared.stop.cancel();
                }
            },
            () = &mut signal, if !interrupted => {
                interrupted = true;
                shared.stop.cancel();
            }
            _ = ticks.tick() => {
                progress.show(&shared.ledger.lock().progress(began.elapsed()));
            }
        }
    }
    progress.finish();
    // The folder is empty if no cluster failed, and does not exist if no cluster was started.
    std::fs::remove_dir(&shared.folder).ok();
    let ledger = shared.ledger.lock();
    print_line(&ledger.report(began.elapsed()));
    if interrupted && failures.is_empty() {
        return Err(Signalled.into());
    }
    let worst = failures.iter().map(|failure| failure.outcome).max();
    if let Some(worst) = worst {
        return Ok(conclude(
            worst,
            format!("failed; seed {seed}; the files are in {}", shared.folder.display()),
        ));
    }
    let missed = ledger.missed();
    if !missed.is_empty() {
        let why = format!(
            "no process ended at {}, so these failpoints are not tested; seed {seed}",
            missed.join(", ")
        );
        return Ok(conclude(Outcome::Invalid, why));
    }
    if shared.users && ledger.allowed_to_users.min(ledger.refused_to_users) == 0 {
        let why =
            format!("too few calls of users were answered, so they are not tested; seed {seed}");
        return Ok(conclude(Outcome::Unknown, why));
    }
    let why = format!(
        "valid: no acknowledged write lost, all members equal, every member started again; seed \
         {seed}"
    );
    Ok(conclude(Outcome::Valid, why))
}

/// Prints the reason for the outcome, and returns it as the only check.
fn conclude(outcome: Outcome, because: String) -> Judged {
    use lab_protocol::{CheckResult, Judgement, Verdict};
    print_line(&because);
    if outcome != Outcome::Valid && !std::io::stdout().is_terminal() {
        eprintln!("crash: {because}");
    }
    let judgement = match outcome {
        Outcome::Valid => Judgement::Valid,
        Outcome::Invalid => Judgement::Invalid,
        Outcome::Unknown | Outcome::LabFailed => Judgement::Unknown,
    };
    let (check, rule) = ("crashes".into(), "no crash loses an acknowledged write".into());
    let result = CheckResult { check, rule, judgement, because, evidence: Vec::new() };
    Judged { outcome, verdict: Verdict::of("crash", vec![result]) }
}

/// Runs one cluster after another until all work is done.
async fn run_clusters(shared: &Shared, cluster: u8) -> Result<(), Failure> {
    let mut number = 0u64;
    while !shared.stop.is_cancelled() && shared.ledger.lock().has_work() {
        number += 1;
        let name = format!("cluster-{cluster}-life-{number}");
        let dir = shared.folder.join(&name);
        let seed = shared.seed ^ (u64::from(cluster) << 32) ^ number;
        let Err(error) = run_cluster(shared, &dir, seed).await else {
            shared.ledger.lock().lives += 1;
            if let Err(error) = std::fs::remove_dir_all(&dir) {
                tracing::warn!(dir = %dir.display(), %error, "cluster files not deleted");
            }
            continue;
        };
        if error.is::<Signalled>() {
            // An interrupted run has no result, so its files are deleted.
            std::fs::remove_dir_all(&dir).ok();
            break;
        }
        let outcome = match error.downcast_ref() {
            Some(ActionError::Violated(_)) => Outcome::Invalid,
            Some(ActionError::Inconclusive(_)) => Outcome::Unknown,
            Some(ActionError::Lab(_)) | None => Outcome::LabFailed,
        };
        let why = format!("{name}: {error:#} (kept in {})", dir.display());
        return Err(Failure { outcome, why });
    }
    Ok(())
}

/// Runs one cluster in a new lab. The run is recorded, so that a failure can be replayed.
///
/// Errors: an [`ActionError`] if the cluster is not valid; [`Signalled`]; a failure of the lab.
async fn run_cluster(shared: &Shared, dir: &Path, seed: u64) -> Result<()> {
    let mut draws = ChaCha8Rng::seed_from_u64(seed);
    let held_back = MemberNo(draws.random_range(1..=shared.members));
    let changes_members = shared.ledger.lock().changes_members();
    let mut node_args = shared.node_args.clone();
    node_args.extend(MEMBER_FLAGS.iter().map(Into::into));
    let plan = LabPlan {
        members: Some(shared.members),
        dir: Some(dir.to_owned()),
        node_args,
        hold_back: if changes_members { [].into() } else { [held_back].into() },
        security: if shared.users { Security::Users } else { Security::Plain },
        power: true,
        ..LabPlan::of(shared.program.clone(), seed)
    };
    let mut trial = TrialLab::start(plan).await?;
    trial.record(&dir.join("runs").join("life"), RECORDING_BYTES)?;
    let checks: Vec<Box<dyn Check>> = vec![
        Box::new(ElectionSafety::default()),
        Box::new(AckedNotLost::new(MIN_PUTS)),
        Box::new(Linearizable::new(MIN_PUTS)),
        Box::new(WatchGuarantees::new(MIN_PUTS)),
        Box::new(MembersEqual::default()),
    ];
    let root = Dialler::new(credentials(trial.lab.certificates(), ROOT));
    let result = {
        let mut life = Life {
            lab: &trial.lab,
            session: Session::with_checks(trial.lab.handle().clone(), checks),
            ledger: &shared.ledger,
            draws,
            members: shared.members,
            puts_per_second: shared.rate,
            held_back,
            being_removed: [].into(),
            counted: (0, 0),
            remaining_ends: if changes_members { MAX_CHANGES } else { MAX_ENDS },
            is_last_round: false,
        };
        life.session.catch_up().context("read the journal")?;
        let members = life.session.known_state().members.values();
        let accounts = AccountClient {
            dialler: &root,
            members: members.filter_map(|member| member.plan.client_url.parse().ok()).collect(),
            draws: ChaCha8Rng::seed_from_u64(!seed),
            ledger: &shared.ledger,
        };
        tokio::select! {
            result = Box::pin(rounds::run(&mut life, shared.stop.cancelled())) => result,
            why = Box::pin(accounts.run()), if shared.users => Err(ActionError::Violated(why).into()),
        }
    };
    root.shutdown().await;
    trial.end().await?;
    result
}
