//! Checks the dependencies: those between our own packages by the tables here, and all others with
//! cargo-deny by `deny.toml`.
//!
//! Advisories are left out. They need a network, and a new one must not fail an old commit. The
//! nightly run and the release look for them.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context as _, Result, ensure};
use serde_json::Value;

use crate::command::{PlainCommand, is_ci, is_installed, say};

/// The packages that several of our programs share, with all dependencies that are allowed for
/// them.
///
/// These packages must stay small, because every program that uses them also gets their
/// dependencies.
const SHARED_PACKAGES: [(&str, &[&str]); 5] = [
    ("node-protocol", &["postcard", "serde", "sha1", "thiserror"]),
    // schemars is optional. Only `raft-lab` uses it, for the schema of scenario files.
    ("lab-protocol", &["node-protocol", "postcard", "schemars", "serde", "thiserror"]),
    (
        "lab-core",
        &[
            "bytes",
            "etcd-api",
            "futures-util",
            "lab-check",
            "lab-protocol",
            "lab-scenario",
            "node-protocol",
            "node-restore",
            "node-text",
            "prost",
            "rand",
            "rand_chacha",
            "regex-lite",
            "thiserror",
        ],
    ),
    // The reader of TOML is optional too. The browser's workers do not have it.
    (
        "lab-scenario",
        &[
            "lab-protocol",
            "node-text",
            "schemars",
            "serde",
            "serde_path_to_error",
            "strsim",
            "toml",
        ],
    ),
    (
        "lab-check",
        &[
            "clojure-reader",
            "lab-protocol",
            "lab-scenario",
            "node-protocol",
            "node-text",
            "serde_json",
        ],
    ),
];

/// Forbidden dependencies: the first package must never depend on the second.
const FORBIDDEN: [(&str, &str); 7] = [
    ("raft-lab", "raft-node"),
    ("lab-orchestrator", "raft-node"),
    ("lab-protocol", "lab-orchestrator"),
    ("lab-ui", "lab-orchestrator"),
    ("lab-ui", "etcd-api"),
    ("raft-node", "lab-protocol"),
    ("raft-node", "lab-orchestrator"),
];

/// Checks our own packages, and then licences, duplicates and sources.
pub(crate) fn check() -> Result<()> {
    let complaints = dependency_errors(&own_dependencies()?);
    ensure!(complaints.is_empty(), "accept the dependencies:\n  {}", complaints.join("\n  "));
    if !is_installed("cargo-deny") {
        ensure!(!is_ci(), "find cargo-deny, which CI needs for the licences");
        say("skipped: licences and duplicates; install cargo-deny (conda-forge or crates.io)");
        return Ok(());
    }
    PlainCommand::cargo("deny --locked check --deny warnings licenses bans sources").run()
}

/// Returns the dependencies of each of our packages, without those of its tests.
fn own_dependencies() -> Result<BTreeMap<String, BTreeSet<String>>> {
    let metadata = PlainCommand::cargo("metadata --format-version 1 --no-deps").quietly().read()?;
    let metadata: Value = serde_json::from_str(&metadata).context("parse cargo's metadata")?;
    let name = |item: &Value| item["name"].as_str().unwrap_or_default().to_owned();
    let with_dependencies = |package: &Value| {
        let all = package["dependencies"].as_array().into_iter().flatten();
        (name(package), all.filter(|dependency| dependency["kind"] != "dev").map(name).collect())
    };
    let packages = metadata["packages"].as_array().context("find the packages")?;
    Ok(packages.iter().map(with_dependencies).collect())
}

fn dependency_errors(ours: &BTreeMap<String, BTreeSet<String>>) -> Vec<String> {
    let mut complaints = Vec::new();
    for (package, allowed) in SHARED_PACKAGES {
        for dependency in ours.get(package).into_iter().flatten() {
            if !allowed.contains(&dependency.as_str()) {
                complaints.push(format!(
                    "{package} is a shared package and may not depend on {dependency}, only on {}",
                    allowed.join(", ")
                ));
            }
        }
    }
    for (from, to) in FORBIDDEN {
        if ours.get(from).is_some_and(|dependencies| dependencies.contains(to)) {
            complaints.push(format!("{from} must never depend on {to}"));
        }
    }
    complaints
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn forbidden_dependencies_are_errors() {
        let ours = BTreeMap::from([
            ("node-protocol".to_owned(), ["tokio".to_owned()].into()),
            ("raft-lab".to_owned(), ["raft-node".to_owned()].into()),
        ]);
        assert_eq!(dependency_errors(&ours).len(), 2);
    }
}
