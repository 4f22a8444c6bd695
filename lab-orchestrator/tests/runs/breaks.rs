//! Bugs that are planted in real members, and the checks that must find them.
//!
//! A check that never failed proves nothing. So each row plants a bug of `raft-node-training` in
//! every member of a cluster, and passes only if every check that it names is invalid. `cargo test`
//! finds all bugs on the simulated lab. The short tests here are the commands that cannot be
//! simulated, and one scenario; the long tests repeat the other scenarios on real processes.

use std::collections::BTreeSet;
use std::process::{Command, Output};

use libtest_mimic::Trial;
use serde_json::Value;
use testkit::long::arguments;
use testkit::{Process, program};

use crate::lab::{LabCommand, checks};
use crate::loads::{KUBERNETES, LEASES, WATCHERS};

/// The name for `raft-node-training --break`, a run, and the checks or steps that must fail.
type Row = (&'static str, &'static str, &'static [&'static str]);

/// Commands of `raft-lab` that a row can name. One that ends in `--endpoints` runs on a cluster that
/// another lab has started. Any other name of a run is that of a scenario.
const COMMANDS: [(&str, &str); 7] = [
    ("crash-all", "crash-all --rounds 5"),
    ("prove kubernetes", KUBERNETES),
    ("prove leases", LEASES),
    ("prove watchers", WATCHERS),
    ("prove kubernetes --endpoints", "prove kubernetes --seconds 4 --ttl 3 --endpoints"),
    ("prove leases --endpoints", "prove leases --leases 20 --ttl 3 --endpoints"),
    ("prove watchers --endpoints", "prove watchers --watchers 200 --seconds 4 --endpoints"),
];

const SHORT: [Row; 10] = [
    // After the first crash, the members have a lower term than their logs, and make no progress.
    ("vote-not-persisted", "crash-all", &["round 1"]),
    // The failed checks depend on what each member had flushed: the members may lose writes, or
    // never converge again. The simulation tests each check, with a seed.
    ("nothing-persisted", "crash-all", &[]),
    ("lease-not-extended", "prove kubernetes", &["leases_over_many_keys"]),
    ("lease-not-extended", "prove leases", &["none_ends_early"]),
    ("lease-early", "prove leases", &["none_ends_early"]),
    ("lease-early", "prove leases --endpoints", &["none_ends_early"]),
    ("lease-early", "prove kubernetes --endpoints", &["leases_over_many_keys"]),
    ("apply-skips", "prove watchers --endpoints", &["each_event_once_in_order"]),
    ("watch-skips-compacted", "prove watchers", &["stalled_is_told_of_compaction"]),
    // The member with the wrong token joins the cluster, so the cluster never loses its leader.
    ("token-ignored", "bootstrap-failure", &["step 2"]),
];

const LONG: [Row; 14] = [
    ("apply-skips", "minor-followers", &["acked_not_lost", "members_equal"]),
    ("apply-skips", "mixed-workload", &["set_complete"]),
    ("apply-stalls", "minor-followers", &["converged"]),
    ("acknowledge-before-commit", "network-partition", &["acked_not_lost", "linearizable"]),
    ("check-quorum-off", "network-partition", &["minority_leader_leaves_office"]),
    ("reads-unchecked", "network-partition", &["linearizable"]),
    ("win-without-majority", "network-partition", &["election_safety"]),
    ("reads-need-all", "minor-followers", &["reads_succeed"]),
    ("nervous-leader", "minor-followers", &["no_term_change"]),
    ("no-queue", "leader-failure", &["write_in_election_completes"]),
    ("lease-not-extended", "leader-failure", &["lease_extended"]),
    ("lease-early", "leader-failure", &["lease_not_early"]),
    ("acknowledge-at-once", "majority-failure", &["writes_stop_without_quorum"]),
    ("serializable-needs-leader", "majority-failure", &["serializable_reads_answer"]),
];

pub(crate) fn short() -> Vec<Trial> {
    let rows = SHORT.map(|(bug, run, invalid)| row("breaks", bug, run, invalid));
    rows.into_iter().chain([test("breaks::bad_flags_are_refused", bad_flags_are_refused)]).collect()
}

/// The arguments `BUG RUN` replace the rows; then any check may fail.
pub(crate) fn long() -> Vec<Trial> {
    const GROUP: &str = "long::training";
    if let [bug, run] = &arguments()[..] {
        return vec![row(GROUP, bug, run, &[])];
    }
    let rows = LONG.map(|(bug, run, invalid)| row(GROUP, bug, run, invalid));
    let shipped = test(&format!("{GROUP}::shipped_programs_have_none"), shipped_programs_have_none);
    rows.into_iter().chain([shipped]).collect()
}

fn test(name: &str, run: impl FnOnce() + Send + 'static) -> Trial {
    Trial::test(name, || {
        run();
        Ok(())
    })
}

fn row(group: &str, bug: &str, run: &str, expected: &'static [&'static str]) -> Trial {
    let name = format!("{group}::{bug}::{}", run.replace(" --", " ").replace(' ', "-"));
    let (bug, run) = (bug.to_owned(), run.to_owned());
    test(&name, move || {
        let output = perform(&bug, &run);
        assert_eq!(output.status.code(), Some(1), "the verdict must be invalid");
        let mut invalid = checks(&output);
        invalid.retain(|check| check.judgement == "invalid");
        for name in expected {
            assert!(invalid.iter().any(|check| check.name == *name), "{name} has not failed");
        }
    })
}

/// Performs a run on members with a bug.
fn perform(bug: &str, run: &str) -> Output {
    let node = program("raft-node-training").display().to_string();
    let with_bug = ["--node", &node, "--node-arg", "--break", "--node-arg", bug];
    let Some((_, line)) = COMMANDS.iter().find(|(name, _)| *name == run) else {
        return LabCommand::new(&format!("run scenarios/{run}.toml")).with(with_bug).output();
    };
    if !line.ends_with("--endpoints") {
        return LabCommand::new(line).with(with_bug).output();
    }
    let folder = tempfile::tempdir().expect("a folder");
    let dir = format!("--dir={}", folder.path().join("lab").display());
    let up = LabCommand::new("up --no-workload --no-open --port=0").with([&dir]).with(with_bug);
    let lab = Process::start(&mut up.command());
    lab.wait_for_output("Ctrl-C");
    let printed = LabCommand::new("env --json").with([dir]).output().stdout;
    let printed: Value = serde_json::from_slice(&printed).expect("the lab's addresses");
    let members = printed["members"].as_array().expect("members").iter();
    let urls: Vec<_> = members.filter_map(|member| member["client_url"].as_str()).collect();
    LabCommand::new(line).with([urls.join(",")]).output()
}

fn training(arguments: &[&str]) -> Output {
    Command::new(program("raft-node-training")).args(arguments).output().expect("it starts")
}

fn bad_flags_are_refused() {
    for [flag, value] in
        [["--break", "everything"], ["--power-loss", "/proc/disk"], ["--wal-segment-bytes", "1"]]
    {
        let output = training(&[flag, value]);
        let said = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.code() == Some(2) && said.starts_with(flag), "{flag}: {said}");
    }
}

/// Needs release programs: those of a test build have the planted bugs.
fn shipped_programs_have_none() {
    let text = |bytes: Vec<u8>| String::from_utf8_lossy(&bytes).into_owned();
    // The error for an unknown bug lists all.
    let bugs = text(training(&["--break", ""]).stderr);
    let (_, bugs) = bugs.trim_end().split_once("there are: ").expect("a list of bugs");
    let failpoints = text(training(&["--failpoints"]).stdout);
    let failpoints = failpoints.lines().filter_map(|line| Some(line.split_once('\t')?.0));
    let names: BTreeSet<_> = bugs.split(", ").chain(failpoints).chain(["--power-loss"]).collect();
    let found_in = |name: &str| -> BTreeSet<_> {
        let content = text(std::fs::read(program(name)).expect("a program"));
        names.iter().copied().filter(|name| content.contains(name)).collect()
    };
    assert_eq!(found_in("raft-node-training"), names);
    assert_eq!(found_in("raft-node"), BTreeSet::new());

    let line = "run --simulated scenarios/catalogue/bug-lease-early.toml --variant bug";
    let output = LabCommand::new(line).output();
    assert_eq!(output.status.code(), Some(2));
    assert!(text(output.stdout).contains("--features training"));
}
