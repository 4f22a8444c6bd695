//! `raft-lab bench`: the cases, their order, and the two sides.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use clap::{Args, ValueEnum};
use http::Uri;

use super::cluster::{Cluster, Program, Side};
use super::limits::{Cores, fsync_figures};
use super::load::{Kind, Load, find_leader, measure};
use super::recovery::Recovery;
use super::samples::Figures;
use super::table::{Case, Results, figures_line, summary};
use super::tls::{BenchCertificates, separate_http_flag};
use crate::cli::{ClusterAccess, CredentialFlags, Signalled, signalled};
use crate::workload::Credentials;

/// The program to compare with.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Comparison {
    /// The etcd that is installed.
    Etcd,
}

/// Measure puts and reads of a cluster, or compare ours with real etcd.
///
/// Without --endpoints it starts three of our members (and with --against three of the other
/// side) on loopback, without a lab in between, on one disk, and ends them afterwards.
#[derive(Clone, Debug, Args)]
pub struct BenchArgs {
    /// Measure the cluster at these endpoints instead, such as http://127.0.0.1:2379. Separate
    /// several endpoints by commas.
    #[arg(long, value_delimiter = ',', value_name = "URL", conflicts_with = "against")]
    endpoints: Vec<String>,
    /// Measure this program, too, and print the ratios. The two programs are measured in turns.
    #[arg(long)]
    against: Option<Comparison>,
    /// Start the members with TLS and client certificates, for clients and for peers.
    #[arg(long, conflicts_with = "endpoints")]
    tls: bool,
    /// Number of measurements of each case.
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u32).range(1..))]
    rounds: u32,
    /// Duration of each measurement, seconds.
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u64).range(1..))]
    seconds: u64,
    /// Number of clients in the cases with high load.
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..))]
    clients: u32,
    /// Number of connections that these clients share. They are distributed over all members.
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u32).range(1..))]
    connections: u32,
    /// Size of a value, bytes.
    #[arg(long, default_value_t = 256)]
    value_bytes: u32,
    /// Number of starts for measuring the time to the first put; 0 skips this measurement.
    #[arg(long, default_value_t = 10)]
    starts: u32,
    /// Number of restarts of all members, each after a crash and after a stop, for measuring the
    /// time to the first put.
    #[arg(long, default_value_t = 0, conflicts_with = "endpoints")]
    restarts: u32,
    /// Number of keys in the cluster at these restarts.
    #[arg(long, default_value_t = 100_000)]
    restart_keys: usize,
    /// Number of kills of the leader, for measuring the time to the next put. Election timeouts
    /// are random, so fewer than 45 say little.
    #[arg(long, default_value_t = 0, conflicts_with = "endpoints")]
    leader_kills: u32,
    /// The node program; by default `raft-node` beside this program.
    #[arg(long, value_name = "PATH")]
    node: Option<PathBuf>,
    /// Directory for the members' data during the measurement; by default the directory for
    /// temporary files.
    #[arg(long, value_name = "DIR")]
    dir: Option<PathBuf>,
    /// Print all results as JSON.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    credentials: CredentialFlags,
}

/// Measures and prints the results. Ends all processes that it has started, also after a signal.
pub async fn bench(args: BenchArgs) -> Result<ExitCode> {
    let access = (!args.endpoints.is_empty()).then(|| args.credentials.access(&args.endpoints));
    let results = tokio::select! {
        results = measure_all(&args, access.transpose()?) => results?,
        // Dropping the supervisors here ends the members.
        () = signalled() => return Err(Signalled.into()),
    };
    if args.json {
        let text = serde_json::to_string_pretty(&results).context("write the figures")?;
        println!("{text}");
    } else {
        print!("{}", summary(&results));
    }
    Ok(ExitCode::SUCCESS)
}

/// A running cluster of one side.
struct RunningSide {
    side: Side,
    endpoints: Vec<Uri>,
    leader: Uri,
    /// Process ids of the members; empty if the members were not started for the measurement.
    pids: Vec<u32>,
    /// `None` if the cluster was not started for the measurement.
    cluster: Option<Cluster>,
}

async fn measure_all(args: &BenchArgs, access: Option<ClusterAccess>) -> Result<Results> {
    let root = match &args.dir {
        Some(dir) => tempfile::tempdir_in(dir),
        None => tempfile::tempdir(),
    }
    .context("make a directory for the members' data")?;
    let cores = std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
    let mut results = Results {
        cores,
        tls: args.tls,
        fsync: Vec::new(),
        value_bytes: args.value_bytes as usize,
        cases: Vec::new(),
        first_put_millis: BTreeMap::new(),
        after_crash_millis: BTreeMap::new(),
        after_stop_millis: BTreeMap::new(),
        leader_gap_millis: BTreeMap::new(),
    };
    if let Some(ClusterAccess { endpoints, credentials }) = access {
        results.tls = endpoints.iter().all(|endpoint| endpoint.scheme_str() == Some("https"));
        let leader = find_leader(&endpoints, &credentials).await?;
        let side = Side::Endpoints;
        let running = RunningSide { side, endpoints, leader, pids: Vec::new(), cluster: None };
        (results.cases, _) = measure_rounds(args, &[running], &credentials, None).await?;
        return Ok(results);
    }
    let certificates = args.tls.then(|| BenchCertificates::create(root.path()));
    let certificates = certificates.transpose().context("make certificates")?;
    let credentials = certificates.as_ref().map(BenchCertificates::credentials).unwrap_or_default();
    let programs = programs(args, certificates.as_ref())?;
    let mut sides = Vec::new();
    for program in &programs {
        sides.push(start_side(program, &credentials, root.path()).await?);
    }
    let cases = measure_rounds(args, &sides, &credentials, Some(root.path())).await;
    for side in sides {
        if let Some(cluster) = side.cluster {
            cluster.end().await;
        }
    }
    (results.cases, results.fsync) = cases?;
    let recovery = Recovery { programs: &programs, credentials: &credentials, root: root.path() };
    results.first_put_millis = recovery.starts(args.starts).await?;
    (results.after_crash_millis, results.after_stop_millis) =
        recovery.restarts(args.restarts, args.restart_keys, results.value_bytes).await?;
    results.leader_gap_millis = recovery.leader_kills(args.leader_kills).await?;
    Ok(results)
}

/// Finds the programs to measure.
fn programs(args: &BenchArgs, certificates: Option<&BenchCertificates>) -> Result<Vec<Program>> {
    let ours = match &args.node {
        Some(path) => path.clone(),
        None => std::env::current_exe().context("find this program")?.with_file_name("raft-node"),
    };
    if !ours.is_file() {
        bail!(
            "find our node at {}; build it (cargo build --release) or give --node",
            ours.display()
        );
    }
    let mut tls_flags = certificates.map(BenchCertificates::member_flags).unwrap_or_default();
    let mut programs = vec![Program { side: Side::Ours, path: ours, tls_flags: tls_flags.clone() }];
    if args.against == Some(Comparison::Etcd) {
        let path = std::env::var_os("PATH").unwrap_or_default();
        let found = std::env::split_paths(&path).map(|dir| dir.join("etcd")).find(|p| p.is_file());
        let Some(path) = found else {
            bail!("find `etcd` in PATH; install it (Debian: etcd-server) or leave --against away");
        };
        if let Some(flag) = certificates.and_then(|_| separate_http_flag(&path)) {
            eprintln!("etcd gets {flag}, so that its port for gRPC serves nothing else");
            tls_flags.push(flag);
        }
        programs.push(Program { side: Side::Etcd, path, tls_flags });
    }
    Ok(programs)
}

/// Starts three members of a program, and waits until they have a leader.
async fn start_side(
    program: &Program,
    credentials: &Credentials,
    root: &Path,
) -> Result<RunningSide> {
    let mut cluster = program.start(root).await?;
    let pids = cluster.pids().await?;
    let endpoints = cluster.endpoints.clone();
    let leader = find_leader(&endpoints, credentials)
        .await
        .with_context(|| format!("start {}:\n{}", program.side.word(), cluster.last_lines()))?;
    Ok(RunningSide { side: program.side, endpoints, leader, pids, cluster: Some(cluster) })
}

/// Measures every case on every side `args.rounds` times. `disk` is the directory of the members'
/// data. Before each round, the fsync times of its disk are measured.
async fn measure_rounds(
    args: &BenchArgs,
    sides: &[RunningSide],
    credentials: &Credentials,
    disk: Option<&Path>,
) -> Result<(Vec<Case>, Vec<Figures>)> {
    let mut fsync = Vec::new();
    let loads = loads(args);
    let mut cases: Vec<_> = loads
        .iter()
        .map(|(name, load, _)| Case {
            name: name.clone(),
            by_latency: load.clients == 1,
            rounds: BTreeMap::new(),
        })
        .collect();
    for round in 1..=args.rounds {
        if let Some(disk) = disk {
            fsync.push(fsync_figures(disk).context("measure the disk")?);
        }
        for ((name, load, to_leader), case) in loads.iter().zip(&mut cases) {
            eprintln!("round {round} of {}: {name}", args.rounds);
            // The first side changes with every round.
            let mut order: Vec<_> = sides.iter().collect();
            if round % 2 == 0 {
                order.reverse();
            }
            for side in order {
                let leader = std::slice::from_ref(&side.leader);
                let endpoints = if *to_leader { leader } else { &side.endpoints[..] };
                let cores = Cores::start(&side.pids);
                let measured = measure(*load, endpoints, credentials).await;
                let mut figures =
                    measured.with_context(|| format!("measure {}: {name}", side.side.word()))?;
                cores.finish(&mut figures);
                eprintln!("  {}", figures_line(side.side, &figures));
                case.rounds.entry(side.side).or_default().push(figures);
            }
        }
    }
    Ok((cases, fsync))
}

/// Returns the cases: name, load, and whether only the leader gets requests.
fn loads(args: &BenchArgs) -> Vec<(String, Load, bool)> {
    let (clients, connections) = (args.clients, args.connections);
    let load = |kind, clients: u32, connections: u32| Load {
        kind,
        clients: clients as usize,
        connections: connections as usize,
        value_bytes: args.value_bytes as usize,
        duration: Duration::from_secs(args.seconds),
    };
    let spread = format!("{clients} clients on {connections} connections over all members");
    vec![
        ("put, 1 client to the leader".into(), load(Kind::Put, 1, 1), true),
        (format!("put, {spread}"), load(Kind::Put, clients, connections), false),
        ("linearizable range, 1 client to the leader".into(), load(Kind::Range, 1, 1), true),
        (format!("linearizable range, {spread}"), load(Kind::Range, clients, connections), false),
    ]
}
