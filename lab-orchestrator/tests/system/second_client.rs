//! `raft-lab run --second-client`: another client writes beside a scenario, and the verdict stays
//! valid.

use std::path::{Path, PathBuf};
use std::process::Command;

use lab_orchestrator::record;
use lab_protocol::{Event, WatchEventKind};
use serde_json::Value;
use testkit::program;

const SCENARIO: &str = r#"
title = "A leader crashes beside another client"
about = "The leader crashes and comes back."
[cluster]
members = 3
election_timeout = "300ms"
heartbeat = "30ms"
[workload]
puts_per_second = 40
reads_per_second = 40
keys = 8
[[step]]
say = "the leader crashes"
do = ["wait until acked 60 within 60s", "crash leader as old"]
wait_until = "new leader"
within = "60s"
[[step]]
say = "it comes back"
do = ["restart old"]
wait_until = "acked 60"
within = "60s"
[checks]
acked_not_lost = { at_least = 60 }
linearizable = { at_least = 60 }
members_equal = {}
"#;

/// A step that ends after the second client alone has made enough changes.
const ALONE: &str = r#"
[[step]]
say = "only the second client writes"
do = ["workload 0 puts 0 reads"]
wait_until = "committed >= 80"
within = "120s"
"#;

/// Performs the scenario beside a second client. Returns the folder of the recording, and the keys
/// that the second client has put and deleted.
fn perform(folder: &Path, name: &str, more: &str) -> (PathBuf, [Vec<String>; 2]) {
    let file = folder.join(name).with_extension("toml");
    std::fs::write(&file, format!("{SCENARIO}{more}")).expect("written");
    let mut run = Command::new(program("raft-lab"));
    run.arg("run").arg(&file).arg("--runs").arg(folder.join(name));
    let output = run.args(["--json", "--seed", "7", "--second-client"]).output().expect("it runs");
    let errors = String::from_utf8_lossy(&output.stderr).into_owned();
    assert_eq!(output.status.code(), Some(0), "{errors}");
    assert!(errors.contains("--seed 7 --second-client"), "the command that repeats it: {errors}");
    let reports: Value = serde_json::from_slice(&output.stdout).expect("reports");
    let run = PathBuf::from(reports[0]["run"].as_str().expect("a recording"));
    let recording = record::read(&run).expect("a recording");
    let changes = |kind: WatchEventKind| {
        let seen = recording.events.iter().filter_map(|numbered| match &numbered.event {
            Event::ChangesSeen(seen) => Some(&seen.unexplained),
            _ => None,
        });
        let keys = seen.flatten().filter(|change| change.kind == kind);
        keys.map(|change| change.row.key.clone()).collect()
    };
    (run, [changes(WatchEventKind::Put), changes(WatchEventKind::Delete)])
}

#[test]
fn a_second_client_changes_keys_and_no_verdict() {
    let folder = tempfile::tempdir().expect("a folder");
    let (run, [put, deleted]) = perform(folder.path(), "free", ALONE);
    assert!(put.iter().any(|key| key.starts_with("user/")), "its own keys: {put:?}");
    assert!(put.iter().any(|key| key.starts_with("w/")), "keys of the lab: {put:?}");
    assert!(!deleted.is_empty(), "{put:?}");
    let page = std::fs::read_to_string(run.join("report.html")).expect("a report");
    assert!(page.contains("--seed 7 --second-client"), "{page}");

    let reserved = "[only_the_lab]\nwrites = \"the scenario counts revisions\"\n";
    let (_, [put, deleted]) = perform(folder.path(), "reserved", reserved);
    // A put of the lab is unexplained too, if its answer was lost in the crash.
    assert!(put.iter().all(|key| key.starts_with("w/")), "{put:?}");
    assert_eq!(deleted, Vec::<String>::new());
}
