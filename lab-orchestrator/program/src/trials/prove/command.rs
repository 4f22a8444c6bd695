//! `raft-lab prove`: runs one proof, shows its progress, and prints its verdict.

use std::time::Instant;

use anyhow::Result;
use clap::{Args, Subcommand};
use lab_orchestrator::cli::{
    ClusterAccess, Judged, Outcome, ProgressLine, Signalled, TextOutput, draw_seed, print_result,
    signalled,
};
use lab_protocol::Verdict;
use serde::Serialize;

use super::cluster::{Owner, ProofCluster};
use super::common::CommonOptions;
use super::existing::ExistingCluster;
use super::kubernetes::{self, KubernetesArgs};
use super::leases::{self, LeasesArgs};
use super::rule::Rule;
use super::watchers::{self, WatchersArgs};

/// Test one guarantee by a long run of one kind of load.
#[derive(Clone, Debug, Args)]
pub(crate) struct ProveArgs {
    /// The proof.
    #[command(subcommand)]
    pub proof: Proof,
}

/// A guarantee that can be tested.
#[derive(Clone, Debug, Subcommand)]
pub(crate) enum Proof {
    Kubernetes(KubernetesArgs),
    Leases(LeasesArgs),
    Watchers(WatchersArgs),
}

impl Proof {
    fn name(&self) -> &'static str {
        match self {
            Self::Kubernetes(_) => "kubernetes",
            Self::Leases(_) => "leases",
            Self::Watchers(_) => "watchers",
        }
    }

    fn common(&self) -> &CommonOptions {
        match self {
            Self::Kubernetes(args) => &args.common,
            Self::Leases(args) => &args.common,
            Self::Watchers(args) => &args.common,
        }
    }

    /// Starts or connects to the cluster.
    async fn start(&self, access: Option<ClusterAccess>, seed: u64) -> Result<ProofCluster> {
        let flags: &[&str] = match self {
            Self::Kubernetes(_) => &kubernetes::FLAGS,
            Self::Leases(_) | Self::Watchers(_) => &[],
        };
        // This matters only for a cluster of the user: its databases may be close to their quota.
        let growth = match self {
            Self::Kubernetes(args) => args.growth_on_existing(),
            Self::Leases(args) => args.growth(),
            Self::Watchers(args) => args.growth_on_existing(),
        };
        ProofCluster::start(self.common(), access, seed, flags, growth).await
    }

    /// Runs the proof on the cluster, and returns the rules with their results.
    async fn perform(
        &self,
        seed: u64,
        cluster: &ProofCluster,
        progress: &ProgressLine,
    ) -> Result<Vec<Rule>> {
        match self {
            Self::Kubernetes(args) => kubernetes::perform(args, seed, cluster, progress).await,
            Self::Leases(args) => leases::perform(args, seed, cluster, progress).await,
            Self::Watchers(args) => watchers::perform(args, cluster, progress).await,
        }
    }
}

/// The verdict, with the seed of the run.
#[derive(Serialize)]
struct Report {
    seed: u64,
    seconds: f64,
    #[serde(flatten)]
    verdict: Verdict,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    left_out: Vec<LeftOut>,
}

/// A rule that cannot be tested on this cluster.
#[derive(Serialize)]
struct LeftOut {
    check: &'static str,
    because: String,
}

/// Runs the proof, shows its progress, and prints the verdict.
///
/// # Errors
/// The lab failed, or a signal ended the run. In both cases there is no verdict.
pub(crate) async fn prove(args: ProveArgs) -> Result<Judged> {
    let ProveArgs { proof } = args;
    let seed = proof.common().seed.unwrap_or_else(draw_seed);
    let CommonOptions { endpoints, credentials, .. } = proof.common();
    let access = (!endpoints.is_empty()).then(|| credentials.access(endpoints)).transpose()?;
    let began = Instant::now();
    let progress = ProgressLine::new();
    // Dropping the lab kills its processes.
    let cluster = tokio::select! {
        cluster = proof.start(access, seed) => cluster?,
        () = signalled() => return Err(Signalled.into()),
    };
    if let Some(existing) = cluster.existing() {
        print_cluster(proof.name(), existing);
    }
    let performed = tokio::select! {
        performed = proof.perform(seed, &cluster, &progress) => performed,
        () = signalled() => Err(Signalled.into()),
    };
    progress.finish();
    let is_signalled = performed.as_ref().is_err_and(|error| error.is::<Signalled>());
    let unexpected = match &cluster.owner {
        Owner::Lab(_) if is_signalled => return Err(Signalled.into()),
        Owner::Lab(running) => running.session.unexpected_exit(),
        Owner::User(_) => None,
    };
    let manual_removal = cluster.existing().map(ExistingCluster::manual_removal);
    if is_signalled {
        eprintln!("{}: removing its keys and leases; this takes a few seconds", proof.name());
    }
    let ended = tokio::select! {
        ended = cluster.end() => ended,
        () = signalled() => Err(Signalled.into()),
    };
    match (&ended, manual_removal) {
        (Err(error), Some(manual_removal)) => {
            eprintln!("raft-lab: failed to {error:#}; {manual_removal}");
        }
        (Err(error), None) => eprintln!("raft-lab: failed to {error:#}"),
        (Ok(()), Some(_)) if performed.is_err() => {
            eprintln!("{}: its keys and leases are removed", proof.name());
        }
        (Ok(()), _) => {}
    }
    let mut rules = performed?;
    if let Some(exit) = unexpected {
        rules.iter_mut().for_each(|rule| rule.mark_incomplete(exit.to_string()));
    }
    let mut judged = Judged::from(print(&proof, seed, began, &rules));
    if ended.is_err() && judged.outcome != Outcome::Invalid {
        judged.outcome = Outcome::LabFailed;
    }
    Ok(judged)
}

/// Prints the cluster and the prefix of the keys, so that the user can remove them if this program
/// is killed.
fn print_cluster(name: &str, existing: &ExistingCluster) {
    let ExistingCluster { members, version, prefix, .. } = existing;
    let version = if version.is_empty() { "unknown" } else { version };
    let plural_s = if members.len() == 1 { "" } else { "s" };
    eprintln!(
        "{name}: {} endpoint{plural_s}, API version {version}; all keys are below {prefix} and are \
         removed at the end",
        members.len()
    );
}

/// Prints the verdict and the rules that were left out.
fn print(proof: &Proof, seed: u64, began: Instant, rules: &[Rule]) -> Verdict {
    let seconds = began.elapsed().as_secs_f64();
    let name = proof.name();
    eprintln!("{name}: {seconds:.0} s, seed {seed}");
    let left_out = rules.iter().filter_map(|rule| {
        let because = rule.left_out()?.to_owned();
        Some(LeftOut { check: rule.name(), because })
    });
    let left_out: Vec<_> = left_out.collect();
    let judged = rules.iter().filter(|rule| rule.left_out().is_none());
    let verdict = Verdict::of(name, judged.map(Rule::result).collect());

    let json = proof.common().json;
    let report = Report { seed, seconds, verdict, left_out };
    print_result(json, &report, &report.verdict);
    for LeftOut { check, because } in report.left_out {
        TextOutput::choose(json).print_line(&format!("  left out: {check}: {because}"));
    }
    report.verdict
}
