//! The results of a benchmark as text.

use std::collections::BTreeMap;

use serde::Serialize;

use super::cluster::Side;
use super::recovery::Times;
use super::samples::{Figures, median};

/// All results.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Results {
    /// Cores of this machine.
    pub(super) cores: usize,
    /// Whether the clients used TLS.
    pub(super) tls: bool,
    /// Times of a small durable append on this disk, measured before each round.
    pub(super) fsync: Vec<Figures>,
    /// Size of a value, bytes.
    pub(super) value_bytes: usize,
    /// The results of each case.
    pub(super) cases: Vec<Case>,
    /// Time from the start of three empty members to the first put, milliseconds, for each start.
    pub(super) first_put_millis: Times,
    /// Time from the restart of all members after a crash to the first put, milliseconds.
    pub(super) after_crash_millis: Times,
    /// The same after a stop by SIGTERM.
    pub(super) after_stop_millis: Times,
    /// Time from the leader's death to the next put, milliseconds.
    pub(super) leader_gap_millis: Times,
}

/// One load.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Case {
    /// Description of the load.
    pub(super) name: String,
    /// Whether the case is about latency; otherwise it is about throughput.
    pub(super) by_latency: bool,
    /// The figures of every round.
    pub(super) rounds: BTreeMap<Side, Vec<Figures>>,
}

/// Formats the figures of one case, side and round as a line.
pub(super) fn figures_line(side: Side, figures: &Figures) -> String {
    let Figures { per_second, p50_millis, p99_millis, max_millis, errors, .. } = figures;
    let cores = match (figures.member_cores, figures.client_cores) {
        (Some(members), Some(client)) => {
            format!("  cores: members {members:.2}, clients {client:.2}")
        }
        (None, Some(client)) => format!("  cores: clients {client:.2}"),
        (_, None) => String::new(),
    };
    let errors = if *errors == 0 { String::new() } else { format!("  {errors} errors") };
    format!(
        "{:<10}{per_second:>9.0}/s  p50 {p50_millis:>7.2} ms  p99 {p99_millis:>7.2} ms  \
         max {max_millis:>7.1} ms{errors}{cores}",
        side.word()
    )
}

/// Returns the median of one figure over the rounds.
fn median_of(rounds: &[Figures], figure: impl Fn(&Figures) -> f64) -> f64 {
    median(rounds.iter().map(figure))
}

/// Formats the medians over the rounds, the ratios of our figures to those of etcd, and the
/// hardware limits.
pub(super) fn summary(results: &Results) -> String {
    let mut text = String::from(if results.tls { "medians, with TLS\n" } else { "medians\n" });
    for case in &results.cases {
        text.push_str(&format!("  {}\n", case.name));
        for (side, rounds) in &case.rounds {
            let (per_second, p50) =
                (median_of(rounds, |f| f.per_second), median_of(rounds, |f| f.p50_millis));
            let p99 = median_of(rounds, |f| f.p99_millis);
            text.push_str(&format!(
                "    {:<10}{per_second:>9.0}/s  p50 {p50:>7.2} ms  p99 {p99:>7.2} ms\n",
                side.word()
            ));
        }
        if let (Some(ours), Some(etcd)) =
            (case.rounds.get(&Side::Ours), case.rounds.get(&Side::Etcd))
        {
            let ratio =
                |figure: fn(&Figures) -> f64| median_of(ours, figure) / median_of(etcd, figure);
            text.push_str(&format!(
                "    ours to etcd: throughput {:.2}, p50 {:.2}, p99 {:.2}\n",
                ratio(|f| f.per_second),
                ratio(|f| f.p50_millis),
                ratio(|f| f.p99_millis)
            ));
        }
        text.push_str(&core_use(case, results.cores));
    }
    for (title, times) in [
        ("starting three empty members", &results.first_put_millis),
        ("a crash of all members", &results.after_crash_millis),
        ("a stop of all members", &results.after_stop_millis),
        ("the leader's death", &results.leader_gap_millis),
    ] {
        text.push_str(&first_puts(title, times));
    }
    if !results.fsync.is_empty() {
        text.push_str(&format!(
            "hardware\n    {} cores; this disk makes a 512-byte append durable in {:.2} ms \
             (median), {:.2} ms (p99)\n",
            results.cores,
            median_of(&results.fsync, |f| f.p50_millis),
            median_of(&results.fsync, |f| f.p99_millis)
        ));
    }
    text
}

/// Describes the use of the cores, and whether they were the limit of a case.
fn core_use(case: &Case, cores: usize) -> String {
    let mut text = String::new();
    for (side, rounds) in &case.rounds {
        let members = median_of(rounds, |f| f.member_cores.unwrap_or(f64::NAN));
        let clients = median_of(rounds, |f| f.client_cores.unwrap_or(f64::NAN));
        let idle = median_of(rounds, |f| f.idle_cores.unwrap_or(f64::NAN));
        if !members.is_nan() && !idle.is_nan() {
            let others = (cores as f64 - members - clients - idle).max(0.0);
            // If less than 15 % of the cores were idle, some processes probably had to wait for a
            // core.
            let limit = if idle < 0.15 * cores as f64 {
                "the cores are the limit"
            } else {
                "not the limit"
            };
            text.push_str(&format!(
                "    {:<10}of {cores} cores: members {members:.2}, clients {clients:.2}, other \
                 programs {others:.2}, idle {idle:.2}: {limit}\n",
                side.word()
            ));
        }
    }
    text
}

/// Formats the times to the first put, with the ratios of our times to those of etcd.
fn first_puts(title: &str, first_put_millis: &Times) -> String {
    if first_put_millis.values().all(Vec::is_empty) {
        return String::new();
    }
    let mut text = format!("  first put after {title}\n");
    let slowest = |starts: &[f64]| starts.iter().copied().fold(0.0, f64::max);
    for (side, starts) in first_put_millis {
        text.push_str(&format!(
            "    {:<10}median {:>7.0} ms  slowest {:>7.0} ms  of {}\n",
            side.word(),
            median(starts.iter().copied()),
            slowest(starts),
            starts.len()
        ));
    }
    if let (Some(ours), Some(etcd)) =
        (first_put_millis.get(&Side::Ours), first_put_millis.get(&Side::Etcd))
    {
        text.push_str(&format!(
            "    ours to etcd: median {:.2}, slowest {:.2}\n",
            median(ours.iter().copied()) / median(etcd.iter().copied()),
            slowest(ours) / slowest(etcd)
        ));
    }
    text
}
