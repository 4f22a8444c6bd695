//! Gates that run a test of the package `raft-node` in its full size, on the release programs.

use anyhow::Result;

use crate::command::PlainCommand;
use crate::{lab, places, selection};

/// Runs the test of a migration with many keys. `RAFTLAB_ETCD` names the folder of another etcd.
pub(crate) fn migration(_: &[String]) -> Result<()> {
    run_test("etcd migration", &[("RAFTLAB_MIGRATION_KEYS", "100000")])
}

/// Lets 50 machines vanish for two minutes each.
pub(crate) fn vanish(_: &[String]) -> Result<()> {
    let size = [
        ("RAFTLAB_VANISH_CLUSTERS", "25"),
        ("RAFTLAB_VANISH_ROUNDS", "2"),
        ("RAFTLAB_VANISH_SECONDS", "120"),
    ];
    run_test("programs vanished_machines_are_heard_again", &size)
}

/// Kills all members 100 times, and recovers from one disk.
pub(crate) fn last_disk(_: &[String]) -> Result<()> {
    let size = [("RAFTLAB_LAST_DISK_ROUNDS", "100"), ("RAFTLAB_LAST_DISK_CLUSTERS", "4")];
    run_test("programs last_disk", &size)
}

/// Replaces a member with a large state.
pub(crate) fn replace(_: &[String]) -> Result<()> {
    run_test("programs replaced", &[("RAFTLAB_REPLACED_MEGABYTES", "1000")])
}

/// Builds the released `raft-node`, and upgrades a cluster from it and back.
pub(crate) fn upgrade(_: &[String]) -> Result<()> {
    const RELEASED: &str = "50e6699";
    let folder = places::target().join(RELEASED);
    let path = |name: &str| folder.join(name).display().to_string();
    std::fs::create_dir_all(&folder)?;
    PlainCommand::new("git", ["archive", "--output", &path("source.tar"), RELEASED]).run()?;
    PlainCommand::new("tar", ["-xf", "source.tar"]).in_folder(&folder).run()?;
    PlainCommand::cargo("build --locked -p node --bin raft-node --target-dir target")
        .in_folder(&folder)
        .run()?;
    run_test("programs upgrade", &[("RAFTLAB_OLD_NODE", &path("target/debug/raft-node"))])
}

/// Evaluates etcd's alerts and dashboards. The arguments are folders with etcd's sources, and files
/// of dashboards.
pub(crate) fn alerts(arguments: &[String]) -> Result<()> {
    lab::build_programs()?;
    PlainCommand::cargo("build --workspace --example alerts").run()?;
    let example = selection::debug("examples/alerts").display().to_string();
    with_release_node(PlainCommand::new(example, arguments.iter().cloned())).run()
}

/// `test` is the name of a test program and a filter; `size` has the variables that it reads.
fn run_test(test: &str, size: &[(&str, &str)]) -> Result<()> {
    lab::build_programs()?;
    PlainCommand::cargo("build --workspace --bin raft-ctl").run()?;
    let command = with_release_node(selection::test(&format!("--test {test} -- --nocapture")));
    size.iter().fold(command, |command, (name, value)| command.env(name, value)).run()
}

fn with_release_node(command: PlainCommand) -> PlainCommand {
    command.env("RAFTLAB_NODE", &places::release("raft-node").display().to_string())
}
