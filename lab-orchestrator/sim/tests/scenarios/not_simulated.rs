//! Reads and writes `scenarios/not-simulated.txt`, the list of the runs that need real processes.
//!
//! The list follows from the refusals of the simulated lab. It is kept as a file because the second
//! tier reads it, and because a run must not leave the first tier unnoticed. With `UPDATE=1`, the
//! test of each run writes its own line.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io;

use lab_sim::LabSettings;
use libtest_mimic::Failed;

use crate::files::{self, Run};

const LIST: &str = include_str!("../../../../scenarios/not-simulated.txt");

/// Stands for all runs of a file.
const ALL_RUNS: &str = "*";

/// A line of the list.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Line {
    file: String,
    /// The name of a variant or of a way, or [`ALL_RUNS`].
    runs: String,
    /// The thing that is not simulated.
    what: String,
}

impl Line {
    fn of(run: &Run, what: &str) -> Self {
        // If the cluster itself is not simulated, no run of the file is.
        let can_start = LabSettings::of_scenario(&run.scenario, 1).is_ok();
        let name = run.names().last().filter(|_| can_start);
        let runs = name.unwrap_or_else(|| ALL_RUNS.to_owned());
        Self { file: run.file.clone(), runs, what: what.to_owned() }
    }

    fn parse(line: &str) -> Self {
        match line.split('|').map(str::trim).collect::<Vec<_>>()[..] {
            [file, runs, what] => Self { file: file.into(), runs: runs.into(), what: what.into() },
            _ => {
                panic!("a line of not-simulated.txt has three parts, but this one has not: {line}")
            }
        }
    }

    fn names(&self, run: &Run) -> bool {
        let is_named = self.runs == ALL_RUNS || run.names().any(|name| name == self.runs);
        self.file == run.file && is_named
    }

    fn names_any_run(&self) -> bool {
        Run::all_of(&self.file).is_ok_and(|runs| runs.iter().any(|run| self.names(run)))
    }
}

fn lines(list: &str) -> impl Iterator<Item = Line> {
    list.lines().filter(|line| !line.is_empty() && !line.starts_with('#')).map(Line::parse)
}

/// Returns the thing that is not simulated, if the list names this run.
pub(crate) fn listed(run: &Run) -> Option<String> {
    lines(LIST).find(|line| line.names(run)).map(|line| line.what)
}

/// Returns whether the list names all runs of this file.
pub(crate) fn lists_all_runs(file: &str) -> bool {
    lines(LIST).any(|line| line.file == file && line.runs == ALL_RUNS)
}

/// Checks the line of a run. `missing` is the thing for which the simulated lab has refused it.
pub(crate) fn check_run(run: &Run, missing: Option<&str>) -> Result<(), String> {
    if listed(run).as_deref() == missing {
        return Ok(());
    }
    let difference = match missing {
        Some(what) => format!("this run needs {what}, which is not simulated"),
        None => "this run is simulated".to_owned(),
    };
    update_or_fail(&difference, |lines| {
        lines.retain(|line| !line.names(run));
        lines.extend(missing.map(|what| Line::of(run, what)));
    })
}

/// Checks that no line is left over from a file, variant or way that was renamed or removed.
pub(crate) fn check_list() -> Result<(), Failed> {
    if let Some(Line { file, runs, .. }) = lines(LIST).find(|line| !line.names_any_run()) {
        let difference = format!("{file} has no run `{runs}`");
        update_or_fail(&difference, |lines| lines.retain(Line::names_any_run))?;
    }
    Ok(())
}

fn update_or_fail(
    difference: &str,
    change: impl FnOnce(&mut BTreeSet<Line>),
) -> Result<(), String> {
    if std::env::var_os("UPDATE").is_none() {
        return Err(format!(
            "not-simulated.txt is outdated: {difference}. If that is right, run this test again \
             with `UPDATE=1`"
        ));
    }
    update(change).map_err(|error| format!("write not-simulated.txt: {error}"))
}

fn update(change: impl FnOnce(&mut BTreeSet<Line>)) -> io::Result<()> {
    let path = files::folder().join("not-simulated.txt");
    // Tests run at the same time, in threads or in processes.
    let locked = File::open(&path)?;
    locked.lock()?;
    let old = fs::read_to_string(&path)?;
    let mut lines = BTreeSet::from_iter(lines(&old));
    change(&mut lines);
    let comments = old.lines().filter(|line| line.starts_with('#'));
    let mut new = comments.collect::<Vec<_>>().join("\n") + "\n\n";
    for Line { file, runs, what } in lines {
        new += &format!("{file} | {runs} | {what}\n");
    }
    fs::write(&path, new)
}
