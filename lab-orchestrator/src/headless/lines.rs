//! The short output of many runs: a progress bar, a line for each run, and a summary.

use std::io::IsTerminal;
use std::time::Duration;

use anyhow::Result;
use indicatif::{ProgressBar, ProgressStyle};
use lab_protocol::Judgement;

use super::Report;
use crate::cli::judgement_word;

pub(super) fn progress_bar(count: u64) -> ProgressBar {
    if !std::io::stderr().is_terminal() {
        return ProgressBar::hidden();
    }
    let style = ProgressStyle::with_template("{bar:30} {pos} of {len}, {elapsed} ({eta} left)");
    let bar = ProgressBar::new(count).with_style(style.expect("a fixed template"));
    bar.enable_steady_tick(Duration::from_secs(1));
    bar
}

/// Returns the line that is printed for a run: judgement, name, seed, and the first reason why the
/// run is not valid.
pub(super) fn line(name: &str, seed: u64, report: &Result<Report>) -> String {
    match report {
        Err(why) => format!("no verdict  {name}  seed {seed}  the lab failed to {why:#}"),
        Ok(report) => {
            let verdict = &report.verdict;
            let worst = verdict.checks.iter().filter(|check| check.judgement != Judgement::Valid);
            let why = worst.max_by_key(|check| check.judgement);
            let why = why.map(|check| format!("  {}: {}", check.check, check.because));
            let word = judgement_word(verdict.judgement);
            let seconds = report.seconds;
            format!("{word:<10}  {name}  seed {seed}  {seconds:.0} s{}", why.unwrap_or_default())
        }
    }
}

/// Returns the last line, for a number of `runs` of which some have no report.
pub(super) fn summary(runs: usize, reports: &[&Report], without_faults: bool) -> String {
    let count = |wanted| reports.iter().filter(|it| it.verdict.judgement == wanted).count();
    let failed = runs - reports.len();
    let mut text = format!(
        "{runs} runs: {} valid, {} invalid, {} unknown, {failed} without a verdict",
        count(Judgement::Valid),
        count(Judgement::Invalid),
        count(Judgement::Unknown),
    );
    if without_faults {
        text.push_str("; without its faults none may be valid");
    }
    text
}
