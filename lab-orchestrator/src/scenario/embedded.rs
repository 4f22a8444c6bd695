//! The files of `scenarios/`, as they were when this program was built. A debug build reads the
//! folder instead.

use std::path::{Path, PathBuf};

use lab_scenario::Scenario;
use rust_embed::RustEmbed;

use super::file::{FileError, parse_scenario};

#[derive(RustEmbed)]
#[folder = "../scenarios/"]
struct Files;

/// Reads the scenario whose file has this name, without folder and `.toml`. Returns it with its
/// path in the repository; `None` if there is no such file.
pub fn read_embedded(name: &str) -> Option<Result<(PathBuf, Scenario), FileError>> {
    let file_name = format!("{name}.toml");
    let found = Files::iter().filter(|path| path.rsplit('/').next() == Some(&file_name));
    let is_in_course = |path: &str| path.starts_with("lessons/") || path.starts_with("drills/");
    let found = found.min_by_key(|path| (!is_in_course(path), path.clone()))?;
    let file = Files::get(&found)?;
    let path = Path::new("scenarios").join(&*found);
    Some(parse_scenario(&path, &file.data).map(|scenario| (path, scenario)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_scenario_is_found_by_its_name_and_not_by_a_path() {
        let (path, scenario) = read_embedded("leader-dies").expect("it exists").expect("valid");
        assert_eq!(path, Path::new("scenarios/lessons/leader-dies.toml"));
        assert!(scenario.learn.is_some());
        for name in ["", "lessons/leader-dies", "../Cargo", "leader-dies.toml"] {
            assert!(read_embedded(name).is_none(), "{name}");
        }
    }
}
