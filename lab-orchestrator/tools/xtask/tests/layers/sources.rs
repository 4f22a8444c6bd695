//! Finds the packages and the Rust sources of the repository.

use std::fs;
use std::path::{Path, PathBuf};

/// Folders with built, generated or downloaded files.
const NOT_OURS: [&str; 3] = ["target", "gen", "node_modules"];

pub(crate) struct Source {
    /// Path below the folder that was read, such as `http/guard.rs`.
    pub(crate) path: String,
    pub(crate) text: String,
}

impl Source {
    /// The path of the module, such as `["http", "guard"]`; empty for the crate itself.
    pub(crate) fn module(&self) -> Vec<&str> {
        let mut parts: Vec<_> = self.path.trim_end_matches(".rs").split('/').collect();
        if matches!(parts[..], [.., "mod"] | ["lib" | "main"]) {
            parts.pop();
        }
        parts
    }

    /// Whether the whole file is test code, which may import everything.
    pub(crate) fn is_test(&self) -> bool {
        self.module().iter().any(|part| part.ends_with("tests"))
    }

    /// The text without comment lines and without the tests at its end.
    pub(crate) fn code(&self) -> String {
        let program = self.text.split("\n#[cfg(test)]\nmod tests {").next().unwrap_or_default();
        let lines = program.lines().filter(|line| !line.trim_start().starts_with("//"));
        lines.collect::<Vec<_>>().join("\n")
    }
}

/// The folders of all packages, relative to the repository.
pub(crate) fn packages() -> Vec<String> {
    let files = files(&root(), "");
    files.iter().filter_map(|path| Some(path.strip_suffix("/Cargo.toml")?.to_owned())).collect()
}

/// Reads all sources below a folder of the repository.
pub(crate) fn read(folder: &str) -> Vec<Source> {
    let folder = root().join(folder);
    let paths = files(&folder, "").into_iter().filter(|path| path.ends_with(".rs"));
    let text = |path: &str| fs::read_to_string(folder.join(path)).expect("a source is text");
    let sources: Vec<_> = paths.map(|path| Source { text: text(&path), path }).collect();
    assert!(!sources.is_empty(), "{} has no sources", folder.display());
    sources
}

/// The top folder of the repository.
pub(crate) fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..")
}

/// The sorted paths of all files below `folder`, each with `prefix` in place of the folder.
fn files(folder: &Path, prefix: &str) -> Vec<String> {
    let entries = fs::read_dir(folder);
    let mut found = Vec::new();
    for entry in entries.unwrap_or_else(|error| panic!("{}: {error}", folder.display())) {
        let entry = entry.expect("an entry of a folder");
        let name = entry.file_name().to_string_lossy().into_owned();
        if !entry.path().is_dir() {
            found.push(format!("{prefix}{name}"));
        } else if !name.starts_with('.') && !NOT_OURS.contains(&name.as_str()) {
            found.extend(files(&entry.path(), &format!("{prefix}{name}/")));
        }
    }
    found.sort();
    found
}
