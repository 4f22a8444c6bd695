//! Checks the structure of all packages by reading their sources: no import cycles, imports that
//! run downward, pure code that stays pure, and short files.
//!
//! A new module needs no entry here. The tables name only the modules for which `ARCHITECTURE.md`
//! promises an order or purity.

mod imports;
mod manifests;
mod paths;
mod sources;

use imports::Imports;

/// The maximum length of a source file.
const MAX_LINES: usize = 800;

/// Packages with their layers, from the top down. A module must not import a module of a higher
/// layer, neither directly nor through other modules.
const LAYERS: [(&str, &[&[&str]]); 4] = [
    (
        "node/core",
        &[
            &["member"],
            &["handle", "replica", "log_writer", "apply", "flush"],
            &["consensus"],
            &["storage", "lease", "watch"],
            &["kv"],
        ],
    ),
    ("node", &[&["program"], &["server"], &["threads", "api", "admin"], &["transport"], &["tls"]]),
    (
        "lab-orchestrator",
        &[
            &["up"],
            &["lab", "session", "http"],
            &["handle"],
            &["engine", "observer", "workload"],
            &["supervisor", "network", "clients", "journal"],
        ],
    ),
    ("lab-ui", &[&["start"], &["app"], &["view"], &["paint"], &["scene", "feed"], &["model"]]),
];

/// Folders whose code gets time, randomness, files and the network only as arguments.
const PURE: [&str; 9] = [
    "node/core/src",
    "node/protocol/src",
    "lab-orchestrator/protocol/src",
    "lab-orchestrator/core/src",
    "lab-orchestrator/scenario/src",
    "lab-orchestrator/check/src",
    "lab-orchestrator/puzzle/src",
    "lab-ui/src/model",
    "lab-ui/src/scene",
];

/// The beginnings of paths that pure code must not use.
const IMPURE: [&str; 17] = [
    "std::fs",
    "std::net::TcpListener",
    "std::net::TcpStream",
    "std::net::UdpSocket",
    "std::process",
    "std::thread",
    "std::time::Instant",
    "std::time::SystemTime",
    "tokio::fs",
    "tokio::net",
    "tokio::time",
    "rand::random",
    "rand::rng",
    "js_sys",
    "wasm_bindgen",
    "web_sys",
    "yew",
];

#[track_caller]
fn assert_none(complaints: &[String]) {
    assert!(complaints.is_empty(), "\n{}\n", complaints.join("\n"));
}

#[test]
fn modules_have_no_import_cycle() {
    let packages = sources::packages();
    assert!(packages.len() > 20, "only {} packages were found", packages.len());
    let mut complaints = Vec::new();
    // The packages of the training program have no sources of their own.
    for package in packages.iter().filter(|package| !package.starts_with("node/training/")) {
        // The package of the browser tests has only its test program.
        let folder = if package == "lab-ui/e2e" { "tests/system" } else { "src" };
        for cycle in Imports::of(&sources::read(&format!("{package}/{folder}"))).cycles() {
            complaints.push(format!("{package}: {cycle}: move the shared code into a third file"));
        }
    }
    assert_none(&complaints);
}

#[test]
fn no_import_goes_upward() {
    let mut complaints = Vec::new();
    for (package, layers) in LAYERS {
        let imports = Imports::of(&sources::read(&format!("{package}/src")));
        let found = imports.against_layers(layers).into_iter();
        complaints.extend(found.map(|complaint| format!("{package}: {complaint}")));
    }
    assert_none(&complaints);
}

#[test]
fn pure_code_uses_no_socket_file_clock_or_browser() {
    let mut complaints = Vec::new();
    for folder in PURE {
        for source in sources::read(folder).iter().filter(|source| !source.is_test()) {
            for path in paths::all(&source.code()) {
                let path = path.segments.join("::") + "::";
                if let Some(used) = IMPURE.iter().find(|it| path.starts_with(&format!("{it}::"))) {
                    complaints.push(format!("{folder}/{} uses `{used}`", source.path));
                }
            }
        }
    }
    assert_none(&complaints);
}

#[test]
fn every_source_file_is_short_and_begins_with_a_description() {
    let mut complaints = Vec::new();
    for sources::Source { path, text } in sources::read(".") {
        let lines = text.lines().count();
        if lines > MAX_LINES {
            complaints.push(format!("{path} has {lines} lines, more than {MAX_LINES}: split it"));
        }
        if !text.starts_with("//! ") {
            complaints.push(format!("{path} does not begin with a `//! ` comment"));
        }
    }
    assert_none(&complaints);
}

/// Such a call would link the bugs of the puzzles into `raft-node`.
#[test]
fn no_part_of_a_member_allows_broken_rules() {
    let uses = |source: &sources::Source| source.code().matches("allow_broken_rules").count();
    assert_eq!(sources::read("node").iter().map(uses).sum::<usize>(), 1, "only its definition");
}
