//! The built-in scenarios: the files of `scenarios/`, as they were when this program was built. A
//! debug build reads the folder instead.
//!
//! A file on disk always wins. Otherwise `DR-02-two-disks`, `two-disks` and `DR-02` all name the
//! same scenario, in any letter case. So does its path in the repository, if the working directory
//! has no folder `scenarios`.

use std::path::{Path, PathBuf};

use lab_scenario::nearest;
use rust_embed::RustEmbed;

/// The folder of the scenarios in the repository.
pub const FOLDER: &str = "scenarios";

#[derive(RustEmbed)]
#[folder = "../scenarios/"]
struct Files;

/// A built-in scenario.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct BuiltIn {
    /// Path below [`FOLDER`].
    file: String,
}

/// A folder of scenarios. A command can prefer one if several have the same short name.
#[derive(Clone, Copy, Debug)]
pub enum Group {
    /// The lessons of the course.
    Lessons,
    /// The drills, with the standard disasters.
    Drills,
    /// The situations of `raft-lab test`.
    Situations,
}

/// Why a word names no built-in scenario.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum NameError {
    /// No scenario has this name.
    #[error(
        "there is no such file, and no built-in scenario has this name; {}`raft-lab list` shows all",
        .similar.as_ref().map(|name| format!("did you mean `{name}`? ")).unwrap_or_default()
    )]
    Unknown {
        /// The most similar name.
        similar: Option<String>,
    },
    /// These scenarios have this short name.
    #[error("several built-in scenarios have this name; write one of {}", .0.join(", "))]
    Ambiguous(Vec<String>),
}

impl BuiltIn {
    /// Returns all built-in scenarios, ordered by path.
    pub fn all() -> Vec<Self> {
        let files = Files::iter().filter(|file| file.ends_with(".toml"));
        // The outline of the course and the lessons that are played by hand are no scenarios.
        let files = files.filter(|file| !file.starts_with("course/"));
        let mut all: Vec<_> = files.map(|file| Self { file: file.into_owned() }).collect();
        all.sort();
        all
    }

    /// Returns the scenario with exactly this full name.
    pub fn named(name: &str) -> Option<Self> {
        Self::all().into_iter().find(|scenario| scenario.name() == name)
    }

    /// Returns the scenario that an argument stands for; `None` if the argument is meant as a file.
    pub fn meant_by(argument: &Path, preferred: Option<Group>) -> Option<Result<Self, NameError>> {
        if argument.exists() && !argument.is_dir() {
            return None;
        }
        match argument.to_str()? {
            word if !word.contains(['/', '.']) => Some(Self::find(word, preferred)),
            _ if Path::new(FOLDER).exists() => None,
            _ => Self::all().into_iter().find(|scenario| scenario.path() == argument).map(Ok),
        }
    }

    /// Returns the full name if the argument names a built-in scenario, or else the argument.
    pub fn full_name(argument: PathBuf, preferred: Group) -> PathBuf {
        match Self::meant_by(&argument, Some(preferred)) {
            Some(Ok(scenario)) => scenario.name().into(),
            Some(Err(_)) | None => argument,
        }
    }

    /// Returns the paths in a folder of the repository, such as `scenarios/catalogue`, unless the
    /// working directory has its own scenarios.
    pub fn paths_in(folder: &Path) -> Vec<PathBuf> {
        let paths = Self::all().into_iter().map(|scenario| scenario.path());
        paths.filter(|path| path.parent() == Some(folder) && !Path::new(FOLDER).exists()).collect()
    }

    fn find(word: &str, preferred: Option<Group>) -> Result<Self, NameError> {
        let word = word.trim().replace([' ', '_'], "-");
        let all = Self::all();
        let is_word = |name: &str| name.eq_ignore_ascii_case(&word);
        let rank = |scenario: &Self| {
            (!preferred.is_some_and(|group| scenario.is_in(group)), !is_word(scenario.name()))
        };
        let mut found: Vec<_> = all.iter().filter(|it| it.names().any(is_word)).collect();
        let best = found.iter().map(|scenario| rank(scenario)).min();
        found.retain(|scenario| Some(rank(scenario)) == best);
        match found[..] {
            [one] => Ok(one.clone()),
            [] => {
                let names: Vec<_> = all.iter().flat_map(Self::names).collect();
                Err(NameError::Unknown { similar: nearest(&word, &names).map(str::to_owned) })
            }
            _ => Err(NameError::Ambiguous(found.iter().map(|it| it.name().to_owned()).collect())),
        }
    }

    /// The full name: that of the file, without folder and `.toml`. It is unique.
    pub fn name(&self) -> &str {
        self.file.rsplit('/').next().unwrap_or_default().trim_end_matches(".toml")
    }

    /// The full name, and its two parts if it begins with an id such as `DR-02`.
    fn names(&self) -> impl Iterator<Item = &str> {
        let name = self.name();
        let has_id = name.starts_with(|letter: char| letter.is_ascii_uppercase());
        let end_of_id = name.match_indices('-').nth(1).filter(|_| has_id);
        let parts = end_of_id.map(|(at, _)| [&name[..at], &name[at + 1..]]);
        [name].into_iter().chain(parts.into_iter().flatten())
    }

    /// Whether the file is in this folder.
    pub fn is_in(&self, group: Group) -> bool {
        self.file.starts_with(match group {
            Group::Lessons => "lessons/",
            Group::Drills if self.runbook().is_some() => "disasters/",
            Group::Drills => "drills/",
            Group::Situations => "situations/",
        })
    }

    /// The path in the repository.
    pub fn path(&self) -> PathBuf {
        Path::new(FOLDER).join(&self.file)
    }

    /// The script that solves a standard disaster; `None` for any other scenario.
    pub fn runbook(&self) -> Option<String> {
        let file = Files::get(&format!("{}.sh", self.file.trim_end_matches(".toml")))?;
        Some(String::from_utf8_lossy(&file.data).into_owned())
    }

    /// The content of the file.
    pub fn bytes(&self) -> Vec<u8> {
        Files::get(&self.file).map(|file| file.data.into_owned()).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(word: &str, preferred: Option<Group>) -> Option<Result<String, NameError>> {
        let meant = BuiltIn::meant_by(Path::new(word), preferred)?;
        Some(meant.map(|scenario| scenario.name().to_owned()))
    }

    #[test]
    fn a_scenario_is_found_by_each_of_its_names() {
        for (word, preferred, name) in [
            ("leader-failure", None, "leader-failure"),
            ("two-disks", None, "DR-02-two-disks"),
            ("dr-02", None, "DR-02-two-disks"),
            ("Two disks", None, "DR-02-two-disks"),
            ("dr_02_two_disks", None, "DR-02-two-disks"),
            ("scenarios/drills/DR-02-two-disks.toml", None, "DR-02-two-disks"),
            ("all-power-gone", None, "DR-13-all-power-gone"),
            ("learner-first", None, "learner-first"),
            ("learner-first", Some(Group::Drills), "M-05-learner-first"),
            ("leader-failure", Some(Group::Lessons), "leader-failure"),
        ] {
            assert_eq!(found(word, preferred), Some(Ok(name.to_owned())), "{word}");
        }
    }

    #[test]
    fn each_full_name_means_its_own_scenario() {
        for scenario in BuiltIn::all() {
            assert_eq!(BuiltIn::find(scenario.name(), None), Ok(scenario));
        }
    }

    #[test]
    fn other_words_are_files_or_get_advice() {
        for file in ["leader-failure.toml", "./leader-failure", "scenarios/none.toml", "/dev/null"]
        {
            assert_eq!(found(file, None), None, "{file}");
        }
        let advice = |word| found(word, None).expect("a name").expect_err("none").to_string();
        assert!(advice("two-discs").contains("did you mean `two-disks`?"));
        assert!(advice("C-08").ends_with("C-08-watch-compacted, C-08-watch-resume"));
        assert!(advice("").starts_with("there is no such file"));
    }
}
