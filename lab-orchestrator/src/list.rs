//! `raft-lab list`: the scenarios, lessons and drills of a folder or of this program, and the
//! recorded runs.

use std::io::Write as _;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};
use clap::{Args, ValueEnum};
use lab_protocol::Verdict;
use lab_protocol::recording::{ABOUT_FILE, About, VERDICT_FILE};
use lab_scenario::Scenario;
use serde::Serialize;

use crate::cli::judgement_word;
use crate::scenario::{BuiltIn, FOLDER, read_built_in, read_scenario};
use crate::supervisor::quoted;

/// Folder in which commands record their runs by default.
const RUNS: &str = "runs";

/// The word for the newest run.
pub const LAST_RUN: &str = "last";

/// A kind of things to list.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Kind {
    /// All scenario files.
    Scenarios,
    /// Scenarios that ask for predictions: `raft-lab lesson NAME`.
    Lessons,
    /// Scenarios in which a person recovers the cluster: `raft-lab drill NAME`.
    Drills,
    /// Scenarios in which a person breaks a cluster that lacks one rule of Raft.
    Puzzles,
    /// Scenarios that test your program: `raft-lab test --only NAME`.
    Situations,
    /// Recorded runs, newest first: `raft-lab replay RUN`.
    Runs,
}

/// List scenarios, lessons, drills and recorded runs.
#[derive(Clone, Debug, Args)]
pub struct ListArgs {
    /// Kind of things to list.
    #[arg(value_enum, default_value = "scenarios")]
    pub kind: Kind,
    /// Folder to search, with the folders in it; by default `scenarios`, for runs `runs`.
    #[arg(long, value_name = "DIR")]
    pub dir: Option<PathBuf>,
    /// List the scenarios that are in this program; the default without a folder `scenarios`.
    #[arg(long, conflicts_with = "dir")]
    pub built_in: bool,
    /// Print JSON.
    #[arg(long)]
    pub json: bool,
}

/// A scenario file.
#[derive(Debug, Serialize)]
struct Listed {
    /// The path, or the name of a built-in scenario.
    file: PathBuf,
    title: String,
    lesson: bool,
    drill: bool,
    puzzle: bool,
    situation: bool,
}

impl Listed {
    fn new(file: PathBuf, scenario: Scenario) -> Self {
        let (lesson, drill) = (scenario.learn.is_some(), scenario.drill.is_some());
        let situation = scenario.programs.iter().any(|program| program.command.is_none());
        Self {
            file,
            title: scenario.title,
            situation,
            lesson,
            drill,
            puzzle: scenario.puzzle.is_some(),
        }
    }
}

/// A recorded run.
#[derive(Debug, Serialize)]
struct Run {
    folder: PathBuf,
    /// Start, in milliseconds since 1970 (UTC).
    #[serde(rename = "wall_millis")]
    start_millis: u64,
    /// `valid`, `invalid` or `unknown`; nothing for a run that was not judged.
    judgement: Option<&'static str>,
    scenario: Option<String>,
}

/// Prints the list.
///
/// # Errors
/// The folder cannot be read, or has nothing of this kind.
pub fn list(args: &ListArgs) -> Result<()> {
    let ListArgs { kind, dir, built_in, json } = args;
    let built_in = *built_in || (dir.is_none() && !Path::new(FOLDER).is_dir());
    let default = if *kind == Kind::Runs { RUNS } else { FOLDER };
    let dir = dir.as_deref().unwrap_or(Path::new(default));
    let text = if *kind == Kind::Runs {
        let runs = read_runs(dir)?;
        if *json { serde_json::to_string_pretty(&runs)? + "\n" } else { table_of_runs(&runs) }
    } else {
        let mut found = if built_in { built_in_scenarios()? } else { read_scenarios(dir)? };
        found.retain(|listed| match kind {
            Kind::Lessons => listed.lesson,
            Kind::Drills => listed.drill,
            Kind::Puzzles => listed.puzzle,
            Kind::Situations => listed.situation,
            Kind::Scenarios | Kind::Runs => true,
        });
        if *json {
            serde_json::to_string_pretty(&found)? + "\n"
        } else {
            table_of_scenarios(&found, *kind)
        }
    };
    // A closed pipe is not an error, for example in `raft-lab list | head`.
    std::io::stdout().write_all(text.as_bytes()).ok();
    Ok(())
}

/// Returns the folder of a run. The word `last` means the newest run in `runs`.
///
/// # Errors
/// There is no run in `runs`.
pub fn run_folder(argument: PathBuf) -> Result<PathBuf> {
    if argument != Path::new(LAST_RUN) || argument.exists() {
        return Ok(argument);
    }
    let runs = read_runs(Path::new(RUNS))
        .context("find the newest run; `raft-lab run leader-failure` records one")?;
    Ok(runs.into_iter().next().expect("a list of runs is never empty").folder)
}

/// Reads the titles of the built-in scenarios, in the order of [`read_scenarios`].
fn built_in_scenarios() -> Result<Vec<Listed>> {
    let mut all = BuiltIn::all();
    all.sort_by_key(|scenario| scenario.path().components().count());
    all.iter().map(|it| Ok(Listed::new(it.name().into(), read_built_in(it)?))).collect()
}

/// Reads the titles of all scenario files in a folder and in the folders below it, by path.
fn read_scenarios(dir: &Path) -> Result<Vec<Listed>> {
    let mut found = Vec::new();
    let mut folders = vec![dir.to_owned()];
    while let Some(folder) = folders.pop() {
        for path in entries(&folder).context("list scenarios; --dir names another folder")? {
            if is_course(&path) {
                continue;
            }
            if path.is_dir() {
                folders.push(path);
            } else if path.extension().is_some_and(|ending| ending == "toml") {
                match read_scenario(&path) {
                    Ok((_, scenario)) => found.push(Listed::new(path, scenario)),
                    Err(error) => eprintln!("skipped: {:#}", anyhow::Error::from(error)),
                }
            }
        }
    }
    anyhow::ensure!(!found.is_empty(), "find scenarios (*.toml) in {}", dir.display());
    // Files of the folder itself come before those of the folders in it.
    found.sort_by_key(|listed| (listed.file.components().count(), listed.file.clone()));
    Ok(found)
}

/// Returns whether this is `scenarios/course` of a clone or a tarball, which has no scenario files.
fn is_course(path: &Path) -> bool {
    path.join("course.toml").is_file() && path.join("track").is_dir()
}

/// Reads the runs that are recorded in a folder, newest first. The list is never empty.
fn read_runs(dir: &Path) -> Result<Vec<Run>> {
    let mut found = Vec::new();
    for folder in entries(dir).context("list runs")? {
        let read = |name| std::fs::read_to_string(folder.join(name)).ok();
        let about = read(ABOUT_FILE).and_then(|text| serde_json::from_str::<About>(&text).ok());
        let Some(about) = about else { continue };
        let verdict = read(VERDICT_FILE);
        let verdict = verdict.and_then(|text| serde_json::from_str::<Verdict>(&text).ok());
        found.push(Run {
            start_millis: about.wall_millis,
            judgement: verdict.as_ref().map(|verdict| judgement_word(verdict.judgement)),
            scenario: verdict.map(|verdict| verdict.scenario),
            folder,
        });
    }
    anyhow::ensure!(!found.is_empty(), "find recorded runs in {}", dir.display());
    found.sort_by_key(|run| std::cmp::Reverse(run.start_millis));
    Ok(found)
}

fn entries(folder: &Path) -> Result<Vec<PathBuf>> {
    let read = || std::fs::read_dir(folder)?.map(|entry| Ok(entry?.path())).collect();
    let found: std::io::Result<Vec<_>> = read();
    found.with_context(|| format!("read the folder {}", folder.display()))
}

fn table_of_scenarios(found: &[Listed], kind: Kind) -> String {
    let width = found.iter().map(|listed| listed.file.display().to_string().len()).max();
    let width = width.unwrap_or(0);
    let mut text = String::new();
    for Listed { file, title, lesson, drill, puzzle, situation } in found {
        let mark = match (kind, lesson, drill) {
            (Kind::Scenarios, true, true) => "  [lesson, drill]",
            (Kind::Scenarios, true, false) => "  [lesson]",
            (Kind::Scenarios, false, true) => "  [drill]",
            (Kind::Scenarios, ..) if *puzzle => "  [puzzle]",
            (Kind::Scenarios, ..) if *situation => "  [situation]",
            _ => "",
        };
        text.push_str(&format!("{:<width$}  {title}{mark}\n", file.display().to_string()));
    }
    let start = match kind {
        Kind::Lessons => "Take one:  raft-lab lesson",
        Kind::Drills => "Play one:  raft-lab up --drill",
        Kind::Puzzles => "Play them on the page of `raft-lab up`. See a solution:  raft-lab run",
        Kind::Situations => {
            return text + "\nTest your program in them:  raft-lab test -- COMMAND\n";
        }
        Kind::Scenarios | Kind::Runs => "Run one:  raft-lab run",
    };
    if let Some(first) = found.first() {
        let command = if first.situation { " -- COMMAND" } else { "" };
        text.push_str(&format!("\n{start} {}{command}\n", quoted(&first.file)));
    }
    text
}

fn table_of_runs(runs: &[Run]) -> String {
    let width = runs.iter().map(|run| run.folder.display().to_string().len()).max().unwrap_or(0);
    let mut text = String::new();
    for Run { folder, start_millis: _, judgement, scenario } in runs {
        let judgement = judgement.unwrap_or("not judged");
        let scenario = scenario.as_deref().unwrap_or_default();
        let line = format!("{:<width$}  {judgement:<10}  {scenario}", folder.display().to_string());
        text.push_str(line.trim_end());
        text.push('\n');
    }
    text.push_str("\nShow one:  raft-lab replay RUN; its folder has report.html\n");
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lessons_and_drills_are_marked_among_the_scenarios() {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../scenarios");
        let found = read_scenarios(&folder).expect("the repository has scenarios");
        let listed = |name: &str| {
            found.iter().find(|listed| listed.file.ends_with(name)).expect("it is listed")
        };
        let lesson = listed("leader-failure.toml");
        assert!(lesson.lesson && !lesson.drill);
        assert!(listed("drills/DR-02-two-disks.toml").drill);
        let text = table_of_scenarios(&found[..1], Kind::Scenarios);
        assert!(text.contains(&found[0].title) && text.contains("raft-lab run "), "{text}");
    }

    #[test]
    fn the_files_of_the_course_are_not_read_as_scenarios() {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../scenarios");
        assert!(is_course(&folder.join("course")));
        let on_disk = read_scenarios(&folder).expect("the repository has scenarios");
        let built_in = built_in_scenarios().expect("each built-in file is a scenario");
        assert_eq!(built_in.len(), on_disk.len());
    }

    #[test]
    fn runs_are_listed_newest_first() {
        let dir = tempfile::tempdir().expect("a directory");
        assert!(read_runs(dir.path()).is_err());
        for (name, wall_millis) in [("old", 1), ("new", 2)] {
            let about = About {
                schema: 1,
                run: name.into(),
                seed: 1,
                version: String::new(),
                engine: String::new(),
                wall_millis,
                members: Vec::new(),
            };
            let folder = dir.path().join(name);
            std::fs::create_dir(&folder).expect("made");
            let text = serde_json::to_string(&about).expect("JSON");
            std::fs::write(folder.join(ABOUT_FILE), text).expect("written");
        }
        let found = read_runs(dir.path()).expect("two runs");
        let names: Vec<_> =
            found.iter().map(|run| run.folder.file_name().expect("a name")).collect();
        assert_eq!(names, ["new", "old"]);
        assert!(table_of_runs(&found).contains("not judged"));
    }
}
