//! `raft-lab bench`: its flags, the sides, and the order of the groups.

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use clap::{Args, ValueEnum};
use lab_orchestrator::cli::{ClusterAccess, CredentialFlags, Signalled, signalled};
use lab_orchestrator::workload::{Credentials, Dialler};

use super::client::Kind;
use super::cluster::{Program, Side, find_in_path};
use super::features::{State, measure_features, measure_growth};
use super::fsync::fsync_figures;
use super::groups::Round;
use super::load::{Length, Load};
use super::prefix::OwnPrefix;
use super::recovery::Recovery;
use super::results::{Group, Results};
use super::setup::Setup;
use super::table::summary;
use super::target::Target;
use super::{floor, large, page};

/// The program to compare with.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Comparison {
    /// The etcd that is installed.
    Etcd,
}

/// Measure the speed of a cluster, or compare ours with real etcd.
///
/// Without --endpoints it starts three of our members (and with --against three of the other
/// side) on loopback, without a lab in between, on one disk, and ends them afterwards. All groups
/// beside etcd take about half an hour; --only chooses some.
#[derive(Clone, Debug, Args)]
pub(crate) struct BenchArgs {
    /// Measure the cluster at these endpoints instead, such as http://127.0.0.1:2379. Separate
    /// several endpoints by commas. Its keys get a new prefix below bench/, and are deleted at the
    /// end; nothing is compacted.
    #[arg(long, value_delimiter = ',', value_name = "URL", conflicts_with = "against")]
    endpoints: Vec<String>,
    /// Measure this program, too, and print the ratios. The two programs are measured in turns.
    #[arg(long)]
    against: Option<Comparison>,
    /// Start the members with TLS and client certificates, for clients and for peers.
    #[arg(long, conflicts_with = "endpoints")]
    tls: bool,
    /// Use tonic's own clients with its default settings, as an ordinary program does. Otherwise
    /// the clients batch their writes, and so leave more of the cores to the members.
    #[arg(long)]
    plain_clients: bool,
    /// Measure only these groups. By default all, and with --endpoints only calls.
    #[arg(long, value_delimiter = ',', value_name = "GROUP", ignore_case = true)]
    only: Vec<Group>,
    /// Number of measurements of each case.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..))]
    rounds: u32,
    /// Duration of each measurement, seconds.
    #[arg(long, default_value_t = 2, value_parser = clap::value_parser!(u64).range(1..), help_heading = "Sizes")]
    seconds: u64,
    /// Number of clients in the cases with high load.
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..), help_heading = "Sizes")]
    clients: u32,
    /// Number of connections that these clients share. They are distributed over all members.
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u32).range(1..), help_heading = "Sizes")]
    connections: u32,
    /// Size of a value, bytes.
    #[arg(long, default_value_t = 256, help_heading = "Sizes")]
    value_bytes: u32,
    /// Number of keys for puts and reads. By default 100,000, with --endpoints 10,000, and fewer
    /// if they would exceed 64 MB.
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..), help_heading = "Sizes")]
    keys: Option<u64>,
    /// The states of the group features, each as a number of keys and the bytes of a value.
    #[arg(
        long,
        value_delimiter = ',',
        default_value = "2000x100,130000x350,3000x30000",
        value_name = "KEYSxBYTES",
        help_heading = "Sizes"
    )]
    states: Vec<State>,
    /// Number of keys of 1 kB in the group large. The group growth has a fifth of it, and twice it.
    #[arg(long, default_value_t = 500_000, value_parser = clap::value_parser!(u64).range(1..), help_heading = "Sizes")]
    large_keys: u64,
    /// Delay of each fsync in the group cloud-disk, milliseconds.
    #[arg(long, default_value_t = 2, value_parser = clap::value_parser!(u32).range(1..=100), help_heading = "Sizes")]
    fsync_millis: u32,
    /// Round trips between two members in the group far-members, milliseconds.
    #[arg(long, value_delimiter = ',', default_value = "30,150", value_name = "MILLIS",
        value_parser = clap::value_parser!(u64).range(1..=500), help_heading = "Sizes")]
    round_trip_millis: Vec<u64>,
    /// Number of starts for measuring the time to the first put; 0 skips this measurement.
    #[arg(long, default_value_t = 10, help_heading = "Sizes")]
    starts: u32,
    /// Number of restarts of all members, each after a crash and after a stop, for measuring the
    /// time to the first put. By default one for each round.
    #[arg(long, conflicts_with = "endpoints", help_heading = "Sizes")]
    restarts: Option<u32>,
    /// Number of keys in the cluster at these restarts. By default as --keys.
    #[arg(long, help_heading = "Sizes")]
    restart_keys: Option<u64>,
    /// Number of kills of the leader, for measuring the time to the next put. By default ten for
    /// each round. Election timeouts are random, so a few kills say little.
    #[arg(long, conflicts_with = "endpoints", help_heading = "Sizes")]
    leader_kills: Option<u32>,
    /// The node program; by default `raft-node` beside this program.
    #[arg(long, value_name = "PATH", help_heading = "Members")]
    node: Option<PathBuf>,
    /// Directory for the members' data during the measurement; by default the directory for
    /// temporary files.
    #[arg(long, value_name = "DIR", help_heading = "Members")]
    dir: Option<PathBuf>,
    /// Print all results as JSON.
    #[arg(long, help_heading = "Results")]
    json: bool,
    /// Also write the results into this directory: bench.txt, bench.json, and bench.html with plots.
    #[arg(long, value_name = "DIR", help_heading = "Results")]
    report: Option<PathBuf>,
    #[command(flatten)]
    credentials: CredentialFlags,
}

/// Measures and prints the results. Ends all processes that it has started, also after a signal.
pub(crate) async fn bench(args: BenchArgs) -> Result<ExitCode> {
    let access = (!args.endpoints.is_empty()).then(|| args.credentials.access(&args.endpoints));
    if let Some(dir) = &args.report {
        std::fs::create_dir_all(dir).with_context(|| format!("make {}", dir.display()))?;
    }
    let mut results = Results {
        cores: std::thread::available_parallelism().map_or(1, std::num::NonZero::get),
        tls: args.tls,
        plain_clients: args.plain_clients,
        value_bytes: args.value_bytes as usize,
        ..Results::default()
    };
    let access = access.transpose()?;
    let running = access.clone().map(|access| (access, OwnPrefix::choose()));
    let measured = tokio::select! {
        measured = Box::pin(measure_all(&args, access, &mut results)) => measured,
        // Dropping the supervisors here ends the members.
        () = signalled() => Err(Signalled.into()),
    };
    let mut deleted = Ok(());
    if let Some((ClusterAccess { endpoints, credentials }, prefix)) = running {
        let target = Target::at(endpoints, &args.dialler(credentials));
        deleted = Box::pin(prefix.delete(&target)).await;
        target.end().await;
    }
    if !results.rows.is_empty() {
        if measured.is_err() {
            results.note("The run ended early, so these figures are incomplete.".into());
        }
        print_and_save(&args, &results)?;
    }
    if let (Err(_), Err(error)) = (&measured, &deleted) {
        eprintln!("failed to {error:#}");
    }
    measured.and(deleted).map(|()| ExitCode::SUCCESS)
}

fn print_and_save(args: &BenchArgs, results: &Results) -> Result<()> {
    let json = serde_json::to_string_pretty(results).context("write the figures")? + "\n";
    let tables = summary(results);
    print!("{}", if args.json { &json } else { &tables });
    let Some(dir) = &args.report else { return Ok(()) };
    let html = page::page(results).context("draw the plots")?;
    for (extension, text) in [("txt", tables), ("json", json), ("html", html)] {
        let path = dir.join("bench").with_extension(extension);
        std::fs::write(&path, text).with_context(|| format!("write {}", path.display()))?;
    }
    Ok(())
}

impl BenchArgs {
    /// The groups to measure, in their order.
    fn groups(&self) -> Result<Vec<Group>> {
        let is_own = self.endpoints.is_empty();
        let mut groups = Group::value_variants().to_vec();
        groups.retain(|group| match self.only.is_empty() {
            true => is_own || *group == Group::Calls,
            false => self.only.contains(group),
        });
        let for_any =
            [Group::Calls, Group::Watches, Group::Leases, Group::Kubernetes, Group::Floor];
        ensure!(
            is_own || groups.iter().all(|group| for_any.contains(group)),
            "measure cloud-disk, far-members, large, recovery, features or growth with --endpoints: \
             these groups start their own members; leave them out of --only"
        );
        Ok(groups)
    }

    fn dialler(&self, credentials: Credentials) -> Dialler {
        if self.plain_clients { Dialler::plain(credentials) } else { Dialler::new(credentials) }
    }

    /// The puts of many clients.
    fn load(&self) -> Load {
        let keys = if self.endpoints.is_empty() { 100_000 } else { 10_000 };
        let fitting = 64_000_000 / u64::from(self.value_bytes.max(1));
        Load {
            kind: Kind::Put,
            clients: self.clients as usize,
            connections: self.connections as usize,
            keys: self.keys.unwrap_or(fitting.clamp(1, keys)),
            value_bytes: self.value_bytes as usize,
            length: Length::Time(Duration::from_secs(self.seconds)),
        }
    }
}

/// The conditions that all groups share.
struct Benchmark<'a> {
    args: &'a BenchArgs,
    setup: Setup,
    /// The same with TLS, for Kubernetes' load. `None` with `--tls` and with `--endpoints`.
    with_tls: Option<Setup>,
    /// Directory for the members' data.
    root: &'a Path,
}

async fn measure_all(
    args: &BenchArgs,
    access: Option<ClusterAccess>,
    results: &mut Results,
) -> Result<()> {
    let root = args.dir.as_ref().map_or_else(tempfile::tempdir, tempfile::tempdir_in);
    let root = root.context("make a directory for the members' data")?;
    let groups = args.groups()?;
    let dialler = |credentials| args.dialler(credentials);
    let (setup, with_tls) = if let Some(access) = access {
        results.tls = access.endpoints.iter().all(|url| url.scheme_str() == Some("https"));
        (Setup::of_running(access, dialler), None)
    } else {
        let with_etcd = args.against == Some(Comparison::Etcd);
        let plaintext = Setup::find_programs(args.node.as_deref(), with_etcd, dialler)?;
        let needs_tls = args.tls || groups.contains(&Group::Kubernetes);
        match needs_tls.then(|| plaintext.with_tls(root.path(), dialler)).transpose()? {
            Some(with_tls) if args.tls => (with_tls, None),
            with_tls => (plaintext, with_tls),
        }
    };
    for etcd in setup.programs.iter().filter(|program| program.side == Side::Etcd) {
        let version = std::process::Command::new(&etcd.path).arg("--version").output()?.stdout;
        let version = String::from_utf8_lossy(&version);
        results.note(format!("{}.", version.lines().next().unwrap_or("etcd names no version")));
    }
    let benchmark = Benchmark { args, setup, with_tls, root: root.path() };
    for group in groups {
        results.group = group;
        // The parts of this group have their own numbers of rounds.
        let rounds = if group == Group::Recovery { 1 } else { args.rounds };
        for round in 1..=rounds {
            eprintln!("{}: round {round} of {rounds}", group.title());
            Box::pin(benchmark.round(group, round, results)).await?;
        }
    }
    Ok(())
}

impl Benchmark<'_> {
    async fn round(&self, group: Group, round: u32, results: &mut Results) -> Result<()> {
        let (args, load) = (self.args, self.args.load());
        let mut setup = self.setup.in_turns(round);
        match group {
            Group::Calls => {
                if !setup.programs.is_empty() {
                    results.fsync.push(fsync_figures(self.root).context("measure the disk")?);
                }
                self.on(&setup, results, async |it| it.calls().await).await
            }
            Group::Watches => self.on(&setup, results, async |it| it.watches().await).await,
            Group::Leases => self.on(&setup, results, async |it| it.leases().await).await,
            Group::Kubernetes => {
                self.on(&setup, results, async |it| it.kubernetes("").await).await?;
                let Some(with_tls) = &self.with_tls else { return Ok(()) };
                let with_tls = with_tls.in_turns(round);
                self.on(&with_tls, results, async |it| it.kubernetes(", TLS").await).await
            }
            Group::CloudDisk => {
                let Some(wrapper) = delaying_fsync(args.fsync_millis) else {
                    let why = "it needs strace 5.3 or later, and the right to trace a process";
                    ensure!(args.only.is_empty(), "measure cloud-disk: {why}");
                    results.note(format!("Left out: the cloud disk, because {why}."));
                    return Ok(());
                };
                setup.programs.iter_mut().for_each(|program| program.wrapper = wrapper.clone());
                self.on(&setup, results, async |it| it.cloud_disk(args.fsync_millis).await).await
            }
            Group::FarMembers => {
                for round_trip in args.round_trip_millis.iter().copied().map(Duration::from_millis)
                {
                    for program in &mut setup.programs {
                        program.round_trip = Some(round_trip);
                    }
                    self.on(&setup, results, async |it| it.far_members(round_trip).await).await?;
                }
                Ok(())
            }
            Group::Large => {
                let load = Load { keys: args.large_keys, value_bytes: 1_000, ..load };
                for program in setup.programs {
                    let program = Program { members: 1, ..program };
                    let mut target = Target::start(&program, &setup.dialler, self.root).await?;
                    Box::pin(large::measure(&mut target, load, results)).await?;
                    target.end().await;
                }
                Ok(())
            }
            Group::Recovery => {
                let Setup { programs, dialler, .. } = &setup;
                let mut recovery = Recovery { programs, dialler, root: self.root, results };
                recovery.starts(args.starts).await?;
                let load = Load { keys: args.restart_keys.unwrap_or(load.keys), ..load };
                recovery.restarts(args.restarts.unwrap_or(args.rounds), load).await?;
                recovery.leader_kills(args.leader_kills.unwrap_or(10 * args.rounds)).await
            }
            Group::Features if args.tls => {
                ensure!(args.only.is_empty(), "measure features with --tls: this group has no TLS");
                results.note("Left out: the group features, which has no TLS.".into());
                Ok(())
            }
            Group::Features => {
                measure_features(&setup, &args.states, self.root, results).await?;
                results.put_worst_first();
                Ok(())
            }
            Group::Growth => {
                let sizes = (args.large_keys.div_ceil(5), u64::from(args.clients));
                measure_growth(&setup, sizes, self.root, results).await
            }
            Group::Floor => {
                let dialler = args.dialler(Credentials::default());
                for clients in [1, load.clients] {
                    let ranges = Load { kind: Kind::Range, clients, ..load };
                    let figures = floor::measure(ranges, &dialler).await?;
                    let name = format!("a gRPC server that does nothing, clients: {clients}");
                    results.add_load(Side::Machine, &name, clients == 1, figures);
                }
                let figures = fsync_figures(self.root).context("measure the disk")?;
                results.add_load(Side::Machine, "a write of 512 bytes with fsync", true, figures);
                Ok(())
            }
        }
    }

    /// Measures new clusters of the programs, or else the cluster at the endpoints.
    async fn on(
        &self,
        Setup { programs, endpoints, dialler }: &Setup,
        results: &mut Results,
        measure: impl AsyncFnOnce(&mut Round<'_>) -> Result<()>,
    ) -> Result<()> {
        let mut targets = Vec::new();
        for program in programs {
            targets.push(Target::start(program, dialler, self.root).await?);
        }
        if programs.is_empty() {
            targets.push(Target::at(endpoints.clone(), dialler).with_leader_first().await?);
        }
        let (load, time) = (self.args.load(), Duration::from_secs(self.args.seconds));
        let measured = measure(&mut Round { targets: &targets, load, time, results }).await;
        for target in targets {
            target.end().await;
        }
        measured
    }
}

/// Returns the command that runs a program with delayed fsyncs, if it works on this machine.
fn delaying_fsync(millis: u32) -> Option<Vec<std::ffi::OsString>> {
    let strace = find_in_path("strace")?;
    // With -D the program keeps the process id. strace stops a thread at every system call until
    // its first traced one. So `sigaltstack` is traced too: each new thread of Rust or Go calls it.
    let flags = format!(
        "-D -f -qq -o /dev/null --seccomp-bpf -e signal=none -e trace=sigaltstack,fsync,fdatasync \
         -e inject=fsync,fdatasync:delay_enter={millis}000"
    );
    let tried = std::process::Command::new(&strace).args(flags.split(' ')).arg("true").output();
    let works = tried.is_ok_and(|tried| tried.status.success() && tried.stderr.is_empty());
    works.then(|| [strace.into()].into_iter().chain(flags.split(' ').map(Into::into)).collect())
}
