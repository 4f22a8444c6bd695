//! Writes a Python wheel with all programs and the pytest plugin, for `pip`, `pipx` and `uvx`.
//!
//! An installer copies the wheel's *scripts* into one folder, so `raft-lab` finds the other programs
//! beside itself. The wheel requires no package: only pytest loads the plugin. Source: the Python
//! Packaging User Guide, "Binary distribution format" and "Core metadata specifications".

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Write as _;

use anyhow::{Context as _, Result};
use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use serde::Deserialize;
use sha2::{Digest as _, Sha256};
use zip::ZipWriter;
use zip::write::SimpleFileOptions;

use super::programs::{PROGRAMS, Program, TRAINING};
use super::release::VERSION;
use super::tree::Tree;
use crate::places;
use crate::text::read_toml;

/// The project's name in file names. `uvx raft-lab` runs the program that has the project's name.
const NAME: &str = "raft_lab";

/// The folder of the repository that has the Python package.
const PYTHON_SOURCES: &str = "contrib/pytest";

/// The files of the Python package.
const PYTHON_FILES: [&str; 5] = [
    "raftlab/__init__.py",
    "raftlab/lab.py",
    "raftlab/plugin.py",
    "raftlab/process.py",
    "raftlab/py.typed",
];

const DESCRIPTION: &str = "\
Raftlab runs a real Raft cluster that you can break with a mouse, and learn from.
Its members speak the etcd v3 API.

```sh
uvx raft-lab up
```

This package has the programs `raft-lab`, `raft-node`, `raft-ctl` and `raft-node-training`.
Its pytest plugin gives your tests the fixture `raftlab`: a cluster with faults.
The lab's page has the manual.
";

/// The part of the plugin's `pyproject.toml` that the wheel repeats.
#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
struct Project {
    requires_python: String,
    /// The modules by group and name. pytest finds the plugin by them.
    entry_points: BTreeMap<String, BTreeMap<String, String>>,
}

impl Project {
    fn read() -> Result<Self> {
        let file = read_toml(&places::root().join(PYTHON_SOURCES).join("pyproject.toml"))?;
        Self::deserialize(&file["project"]).context("read [project] of the plugin")
    }

    /// Returns the file `entry_points.txt`.
    fn entry_points(&self) -> String {
        let mut text = String::new();
        for (group, modules) in &self.entry_points {
            text += &format!("[{group}]\n");
            text.extend(modules.iter().map(|(name, module)| format!("{name} = {module}\n")));
        }
        text
    }
}

/// A file in the wheel.
struct Entry {
    name: String,
    content: Vec<u8>,
    mode: u32,
}

/// Returns the platform tags of static programs, which need no C library.
pub(super) fn static_platforms(processor: &str) -> Vec<String> {
    let systems = ["manylinux2014", "manylinux_2_17", "musllinux_1_1"];
    systems.map(|system| format!("{system}_{processor}")).into()
}

/// Returns the platform tag of programs that are built for this machine. The versions of macOS are the
/// oldest ones that Rust builds for.
pub(super) fn own_platform() -> String {
    match (std::env::consts::OS, std::env::consts::ARCH) {
        ("macos", "aarch64") => "macosx_11_0_arm64".to_owned(),
        ("macos", processor) => format!("macosx_10_12_{processor}"),
        (system, processor) => format!("{system}_{processor}"),
    }
}

/// Writes the wheel for these platform tags into `output`, which has the licences.
pub(super) fn write(programs: &Tree, platforms: &[String], output: &Tree) -> Result<()> {
    let read = |path: String| fs::read(&path).with_context(|| format!("read {path}"));
    let mut entries = Vec::new();
    for Program { name, .. } in PROGRAMS.into_iter().chain([TRAINING]) {
        let content = read(programs.path(name))?;
        let name = format!("{NAME}-{VERSION}.data/scripts/{name}");
        entries.push(Entry { name, content, mode: 0o755 });
    }
    for name in PYTHON_FILES {
        let content = read(places::root().join(PYTHON_SOURCES).join(name).display().to_string())?;
        entries.push(Entry { name: name.to_owned(), content, mode: 0o644 });
    }
    let about = |name: &str, content: Vec<u8>| Entry {
        name: format!("{NAME}-{VERSION}.dist-info/{name}"),
        content,
        mode: 0o644,
    };
    entries.push(about("licenses/LICENSES.txt", read(output.path("LICENSES.txt"))?));
    let project = Project::read()?;
    entries.push(about("METADATA", metadata(&project, env!("CARGO_PKG_REPOSITORY")).into_bytes()));
    entries.push(about("entry_points.txt", project.entry_points().into_bytes()));
    entries.push(about("WHEEL", format_description(platforms).into_bytes()));
    entries.push(about("RECORD", record(&entries).into_bytes()));

    let path = output.path(&format!("{NAME}-{VERSION}-py3-none-{}.whl", platforms.join(".")));
    pack(&entries, &path).with_context(|| format!("write {path}"))
}

/// Returns the file `METADATA`. `repository` is empty until the project has an address.
fn metadata(project: &Project, repository: &str) -> String {
    let mut text = format!(
        "Metadata-Version: 2.4\nName: raft-lab\nVersion: {VERSION}\n\
         Summary: A real Raft cluster to break, watch and learn from\n\
         License-Expression: {}\nLicense-File: LICENSES.txt\nRequires-Python: {}\n",
        env!("CARGO_PKG_LICENSE"),
        project.requires_python
    );
    if !repository.is_empty() {
        text += &format!("Project-URL: Repository, {repository}\n");
    }
    text + "Description-Content-Type: text/markdown\n\n" + DESCRIPTION
}

/// Returns the file `WHEEL`.
fn format_description(platforms: &[String]) -> String {
    let tags = platforms.iter().map(|platform| format!("Tag: py3-none-{platform}\n"));
    let tags = String::from_iter(tags);
    format!("Wheel-Version: 1.0\nGenerator: raftlab-xtask\nRoot-Is-Purelib: false\n{tags}")
}

/// Returns the file `RECORD`: the hash and size of each other file, and its own name.
fn record(entries: &[Entry]) -> String {
    let line = |Entry { name, content, .. }: &Entry| {
        let hash = BASE64_URL_SAFE_NO_PAD.encode(Sha256::digest(content));
        format!("{name},sha256={hash},{}\n", content.len())
    };
    String::from_iter(entries.iter().map(line)) + &format!("{NAME}-{VERSION}.dist-info/RECORD,,\n")
}

/// All entries get the same fixed time, so that two builds are equal.
fn pack(entries: &[Entry], path: &str) -> Result<()> {
    let mut archive = ZipWriter::new(File::create(path)?);
    for Entry { name, content, mode } in entries {
        let options = SimpleFileOptions::default()
            .compression_method(zip::CompressionMethod::Deflated)
            .last_modified_time(zip::DateTime::default())
            .unix_permissions(*mode);
        archive.start_file(name, options)?;
        archive.write_all(content)?;
    }
    archive.finish()?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::io::read_to_string;

    use super::*;

    #[test]
    fn a_wheel_has_four_executable_programs_and_their_hashes() {
        let tree = Tree::temporary("wheel-test").unwrap();
        for Program { name, .. } in PROGRAMS.into_iter().chain([TRAINING]) {
            tree.write(name, "abc").unwrap();
        }
        tree.write("LICENSES.txt", "").unwrap();
        write(&tree, &static_platforms("aarch64"), &tree).unwrap();

        let tags = "manylinux2014_aarch64.manylinux_2_17_aarch64.musllinux_1_1_aarch64";
        let file = File::open(tree.path(&format!("raft_lab-{VERSION}-py3-none-{tags}.whl")));
        let mut wheel = zip::ZipArchive::new(file.unwrap()).unwrap();
        let record = wheel.by_name(&format!("raft_lab-{VERSION}.dist-info/RECORD")).unwrap();
        let record = read_to_string(record).unwrap();
        assert_eq!(record.lines().count(), wheel.len());
        for name in ["raft-lab", "raft-node", "raft-ctl", "raft-node-training"] {
            let name = format!("raft_lab-{VERSION}.data/scripts/{name}");
            assert_eq!(wheel.by_name(&name).unwrap().unix_mode(), Some(0o100_755));
            // The SHA-256 of "abc" is the example of FIPS 180.
            let line = format!("{name},sha256=ungWv48Bz-pBQUDeXa4iI7ADYaOWF3qctBD_YfIAFa0,3");
            assert!(record.lines().any(|other| other == line), "{record}");
        }
    }

    #[test]
    fn no_file_of_the_python_package_is_forgotten() {
        let package = fs::read_dir(places::root().join(PYTHON_SOURCES).join("raftlab")).unwrap();
        for entry in package.map(Result::unwrap).filter(|entry| entry.path().is_file()) {
            let name = format!("raftlab/{}", entry.file_name().display());
            assert!(PYTHON_FILES.contains(&name.as_str()), "{name}");
        }
    }

    #[test]
    fn no_address_is_named_before_the_project_has_one() {
        let project = Project::read().unwrap();
        assert!(!metadata(&project, "").contains("Project-URL"));
        let metadata = metadata(&project, "https://example.org/r");
        assert!(metadata.contains("Repository, https://example.org/r\n"));
    }

    #[test]
    fn the_wheel_names_its_python_and_its_plugin() {
        let project = Project::read().unwrap();
        assert!(metadata(&project, "").contains("\nRequires-Python: >=3."));
        assert_eq!(project.entry_points(), "[pytest11]\nraftlab = raftlab.plugin\n");
    }

    #[test]
    fn the_plugin_has_the_version_of_the_programs() {
        let file = read_toml(&places::root().join(PYTHON_SOURCES).join("pyproject.toml")).unwrap();
        assert_eq!(file["project"]["version"], VERSION);
    }
}
