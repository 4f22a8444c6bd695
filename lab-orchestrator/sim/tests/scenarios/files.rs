//! Finds and reads the files below `scenarios/`, and performs their runs on the simulated lab.

use std::fs;
use std::path::{Path, PathBuf};

use lab_core::runner::Play;
use lab_protocol::{Judgement, Score, Verdict};
use lab_scenario::{CheckedFile, Scenario, check_file};
use lab_sim::{LabSettings, NoVerdict, Player, ScenarioLab, ScenarioRun};
use libtest_mimic::Failed;
use parking_lot::RwLock;

/// `node-core` has one set of failpoints for the whole program, and tests run in several threads. So
/// a simulation that can arm a failpoint takes this lock to write, and all others take it to read.
pub(crate) static FAILPOINTS: RwLock<()> = RwLock::new(());

/// `lab-puzzle` tests the course's first track and the puzzles. Situations and disasters need a
/// program or a script.
const OTHER_FOLDERS: [&str; 4] = ["course", "puzzles", "situations", "disasters"];

/// Returns the folder `scenarios` of the repository.
pub(crate) fn folder() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../scenarios")
}

/// Returns the paths of all scenario files, relative to [`folder`] and sorted.
pub(crate) fn all() -> Vec<String> {
    let (mut files, mut folders) = (Vec::new(), vec![String::new()]);
    while let Some(below) = folders.pop() {
        for entry in fs::read_dir(folder().join(&below)).expect("the repository has scenarios") {
            let entry = entry.expect("the folder can be read");
            let path = format!("{below}{}", entry.file_name().display());
            if entry.path().is_dir() && !OTHER_FOLDERS.contains(&&*path) {
                folders.push(path + "/");
            } else if path.ends_with(".toml") {
                files.push(path);
            }
        }
    }
    files.sort();
    files
}

/// Reads a file. A file of the repository must have no mistake and no warning.
pub(crate) fn read(file: &str) -> Result<Scenario, Failed> {
    let bytes = fs::read(folder().join(file)).map_err(|error| format!("{file}: {error}"))?;
    let CheckedFile { scenario, warnings, .. } =
        check_file(&Path::new("scenarios").join(file), &bytes)?;
    let warnings: Vec<_> = warnings.iter().map(|(place, why)| format!("{place}: {why}")).collect();
    if warnings.is_empty() { Ok(scenario) } else { Err(warnings.join("\n").into()) }
}

/// One variant of a file, and one way to play it if it is a drill.
pub(crate) struct Run {
    /// Path below [`folder`].
    pub(crate) file: String,
    pub(crate) variant: Option<String>,
    /// `None` if the scenario is not a drill.
    pub(crate) way: Option<Play>,
    /// The scenario with the changes of the variant.
    pub(crate) scenario: Scenario,
}

impl Run {
    /// Lists the runs of a file, as `raft-lab run --every-way` does.
    pub(crate) fn all_of(file: &str) -> Result<Vec<Self>, Failed> {
        let scenario = read(file)?;
        let mut variants: Vec<_> =
            scenario.variants.iter().map(|it| (Some(it.name.clone()), scenario.with(it))).collect();
        if variants.is_empty() {
            variants.push((None, scenario));
        }
        let mut runs = Vec::new();
        for (variant, scenario) in variants {
            let ways = match scenario.drill {
                Some(_) => Play::all(&scenario).into_iter().map(Some).collect(),
                None => vec![None],
            };
            for way in ways {
                let (variant, scenario) = (variant.clone(), scenario.clone());
                runs.push(Self { file: file.to_owned(), variant, way, scenario });
            }
        }
        Ok(runs)
    }

    /// Returns the names of the variant and of the way, as far as the run has them.
    pub(crate) fn names(&self) -> impl Iterator<Item = String> {
        self.variant.clone().into_iter().chain(self.way.as_ref().map(Play::to_string))
    }
}

/// Performs a scenario on the simulated lab.
pub(crate) fn perform(
    scenario: &Scenario,
    play: &Play,
    seed: u64,
) -> Result<(Verdict, Option<Score>), NoVerdict> {
    // Only a file with `training = true` may name a failpoint.
    let _alone = scenario.cluster.training.then(|| FAILPOINTS.write());
    let _beside_others = (!scenario.cluster.training).then(|| FAILPOINTS.read());
    let player = Player::Automatic(play.clone());
    let run = ScenarioRun { name: scenario.title.clone(), scenario: scenario.clone(), player };
    ScenarioLab::perform(LabSettings::of_scenario(scenario, seed)?, run, &mut |_| {})
}

/// Returns the judgement, and a line for each check that is not valid.
pub(crate) fn describe(verdict: &Verdict) -> String {
    let not_valid = verdict.checks.iter().filter(|check| check.judgement != Judgement::Valid);
    let lines = not_valid.map(|it| format!("\n  {} is {}: {}", it.check, it.judgement, it.because));
    verdict.judgement.to_string() + &lines.collect::<String>()
}
