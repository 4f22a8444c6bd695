//! Reads `scenarios/not-simulated.txt`, the list of the runs that need real processes.

use libtest_mimic::Failed;

use crate::files::Run;

const LIST: &str = include_str!("../../../../scenarios/not-simulated.txt");

/// A line of the list.
struct Line {
    file: &'static str,
    /// The name of a variant or of a way, or `*` for all runs of the file.
    runs: &'static str,
    /// The thing that is not simulated.
    what: &'static str,
}

impl Line {
    fn names(&self, run: &Run) -> bool {
        self.file == run.file && (self.runs == "*" || run.names().any(|name| name == self.runs))
    }
}

fn lines() -> impl Iterator<Item = Line> {
    let lines = LIST.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    lines.map(|line| match line.split('|').map(str::trim).collect::<Vec<_>>()[..] {
        [file, runs, what] => Line { file, runs, what },
        _ => panic!("a line of not-simulated.txt has three parts, but this one has not: {line}"),
    })
}

/// Returns the thing that is not simulated, if the list names this run.
pub(crate) fn listed(run: &Run) -> Option<&'static str> {
    lines().find(|line| line.names(run)).map(|line| line.what)
}

/// Checks that no line is left over from a file, variant or way that was renamed or removed.
pub(crate) fn check_list() -> Result<(), Failed> {
    for line in lines() {
        if !Run::all_of(line.file)?.iter().any(|run| line.names(run)) {
            return Err(format!("{} has no variant or way `{}`", line.file, line.runs).into());
        }
    }
    Ok(())
}
