//! Reads a scenario from a file or from the built-in ones. `lab-scenario` checks the content.

use std::io::{self, Read as _};
use std::path::{Path, PathBuf};

use lab_scenario::{CheckedFile, FileMistakes, Place, Scenario, check_file};

use super::embedded::{BuiltIn, NameError};

/// Maximum size of a scenario file.
const MAX_SCENARIO_MIB: u64 = 1;

/// Why a scenario file cannot be performed.
#[derive(Debug, thiserror::Error)]
pub enum FileError {
    /// The file cannot be read.
    #[error("{}", path.display())]
    Unreadable {
        /// The file.
        path: PathBuf,
        /// The error.
        source: std::io::Error,
    },
    /// The argument is neither a file nor the name of a built-in scenario.
    #[error("{}", argument.display())]
    Unnamed {
        /// The argument.
        argument: PathBuf,
        /// The cause.
        source: NameError,
    },
    /// The file is not a valid scenario.
    #[error(transparent)]
    Wrong(#[from] FileMistakes),
}

/// Reads and checks a scenario file or a [`BuiltIn`] scenario. Its name is the file's, without
/// `.toml`.
pub fn read_scenario(argument: &Path) -> Result<(String, Scenario), FileError> {
    let (path, bytes) = read_bytes(argument)?;
    let scenario = check_file(&path, &bytes)?.scenario;
    let name = path.file_stem().unwrap_or(path.as_os_str()).to_string_lossy().into_owned();
    Ok((name, scenario))
}

/// Checks a built-in scenario, even if a file has its name.
pub fn read_built_in(built_in: &BuiltIn) -> Result<Scenario, FileError> {
    Ok(check_file(&built_in.path(), &built_in.bytes())?.scenario)
}

/// Returns the warnings about a scenario file, with their places.
pub fn scenario_warnings(argument: &Path) -> Result<Vec<(Place, String)>, FileError> {
    let (path, bytes) = read_bytes(argument)?;
    let CheckedFile { mut warnings, typed, .. } = check_file(&path, &bytes)?;
    for (place, line) in typed {
        // The rest of a line depends on the running lab.
        let name = line.split_whitespace().find(|word| !word.contains('=')).unwrap_or_default();
        if let Err(why) = lab_core::terminal::check_command_name(name) {
            warnings.push((place, format!("{why}. A program of your own goes into [[program]]")));
        }
    }
    Ok(warnings)
}

/// Reads a file or a pipe, unless it is larger than the limit.
pub fn read_at_most(path: &Path, max_mib: u64) -> io::Result<Vec<u8>> {
    let (file, limit, mut bytes) = (std::fs::File::open(path)?, max_mib << 20, Vec::new());
    if file.metadata()?.len() > limit
        || file.take(limit + 1).read_to_end(&mut bytes)? as u64 > limit
    {
        return Err(io::Error::other(format!("it is larger than the limit of {max_mib} MiB")));
    }
    Ok(bytes)
}

/// Returns the path and the content of a scenario file or of a built-in scenario.
pub fn read_bytes(argument: &Path) -> Result<(PathBuf, Vec<u8>), FileError> {
    let path = argument.to_owned();
    match BuiltIn::meant_by(argument, None) {
        Some(Ok(built_in)) => Ok((built_in.path(), built_in.bytes())),
        Some(Err(source)) if !path.is_dir() => Err(FileError::Unnamed { argument: path, source }),
        Some(Err(_)) | None => match read_at_most(&path, MAX_SCENARIO_MIB) {
            Ok(bytes) => Ok((path, bytes)),
            Err(source) => Err(FileError::Unreadable { path, source }),
        },
    }
}
