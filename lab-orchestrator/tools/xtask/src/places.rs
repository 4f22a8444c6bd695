//! The folders of this repository.

use std::path::{Path, PathBuf};

/// The folder of the workspace's `Cargo.toml`.
///
/// Cargo passes it at run time, so a moved checkout works too. Without cargo it is the folder at
/// compile time.
pub(crate) fn root() -> PathBuf {
    let package = std::env::var_os("CARGO_MANIFEST_DIR")
        .map_or_else(|| PathBuf::from(env!("CARGO_MANIFEST_DIR")), PathBuf::from);
    package.ancestors().nth(3).map_or_else(|| PathBuf::from("."), Path::to_path_buf)
}

/// Cargo's output folder: `CARGO_TARGET_DIR`, or else `target`.
pub(crate) fn target() -> PathBuf {
    match std::env::var_os("CARGO_TARGET_DIR") {
        Some(folder) => root().join(folder),
        None => root().join("target"),
    }
}

/// The folder of cargo's settings and downloads.
pub(crate) fn cargo_home() -> PathBuf {
    let usual = || std::env::home_dir().unwrap_or_default().join(".cargo");
    std::env::var_os("CARGO_HOME").map_or_else(usual, PathBuf::from)
}

/// A program of the release build.
pub(crate) fn release(program: &str) -> PathBuf {
    target().join("release").join(program)
}

/// The built page, embedded in `raft-lab` and not committed. The lab's build script names
/// another folder in `RAFTLAB_PAGE`.
pub(crate) fn page() -> PathBuf {
    let usual = || root().join("lab-orchestrator").join("page");
    std::env::var_os("RAFTLAB_PAGE").map_or_else(usual, PathBuf::from)
}

/// The page's own source folder.
pub(crate) fn ui() -> PathBuf {
    root().join("lab-ui")
}

/// The scenarios that are not drills, ordered by name; fault scenarios come last.
pub(crate) fn scenarios() -> anyhow::Result<Vec<PathBuf>> {
    let folder = root().join("scenarios");
    let mut all = files(&folder)?;
    all.extend(files(&folder.join("faults"))?);
    Ok(all)
}

/// The catalogue's scenarios, ordered by name.
pub(crate) fn catalogue() -> anyhow::Result<Vec<PathBuf>> {
    files(&root().join("scenarios").join("catalogue"))
}

/// The lessons of the course, ordered by name.
pub(crate) fn lessons() -> anyhow::Result<Vec<PathBuf>> {
    files(&root().join("scenarios").join("lessons"))
}

/// The folder with the outline of the course and with its first track.
pub(crate) fn course() -> PathBuf {
    root().join("scenarios").join("course")
}

/// The lessons that are played by hand, and the scene of the start page.
pub(crate) fn track() -> anyhow::Result<Vec<PathBuf>> {
    files(&course().join("track"))
}

/// The puzzles, in the order in which they are played.
pub(crate) fn puzzles() -> anyhow::Result<Vec<PathBuf>> {
    files(&root().join("scenarios").join("puzzles"))
}

/// The drills, ordered by name.
pub(crate) fn drills() -> anyhow::Result<Vec<PathBuf>> {
    files(&root().join("scenarios").join("drills"))
}

fn files(folder: &Path) -> anyhow::Result<Vec<PathBuf>> {
    use anyhow::Context as _;
    let mut files: Vec<_> = std::fs::read_dir(folder)
        .with_context(|| format!("list {}", folder.display()))?
        .filter_map(|entry| Some(entry.ok()?.path()))
        .filter(|path| path.extension().is_some_and(|extension| extension == "toml"))
        .collect();
    files.sort();
    anyhow::ensure!(
        !files.is_empty(),
        "find a scenario in {}: there should be at least one .toml file",
        folder.display()
    );
    Ok(files)
}
