//! Gates for the ways in which users get the programs: a clone, `cargo install`, and the packages.

use std::fs;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use tempfile::TempDir;

use crate::command::{PlainCommand, install, is_root, say};
use crate::running::RunningLab;
use crate::{dist, places};

/// The highest allowed time from `cargo lab` to a leader when everything is built.
const WARM_LIMIT: Duration = Duration::from_secs(5);

/// Measures the time from a fresh clone to a leader. With `--plain`, also runs plain cargo commands
/// in the clone.
pub(crate) fn clean_clone(arguments: &[String]) -> Result<()> {
    /// The highest allowed time from a fresh clone to a leader, on two cores.
    const ALLOWED: Duration = Duration::from_secs(6 * 60);
    let (folder, clone) = new_clone()?;
    // The new cargo home has the user's settings, but no downloads.
    let home = folder.path().join("cargo");
    fs::create_dir(&home)?;
    fs::copy(places::cargo_home().join("config.toml"), home.join("config.toml")).ok();
    let home = home.display().to_string();
    let cargo = |command| PlainCommand::cargo(command).in_folder(&clone).env("CARGO_HOME", &home);
    let cold = time_to_leader(cargo("lab --"), 3 * ALLOWED)?;
    say(&format!("clean-clone: cold, {:.0} s from `cargo lab` to a leader", cold.as_secs_f64()));
    let warm = time_to_leader(cargo("lab --"), ALLOWED)?;
    say(&format!("clean-clone: warm, {:.1} s", warm.as_secs_f64()));
    if arguments.iter().any(|argument| argument == "--plain") {
        for plain in ["build", "test", "clippy"] {
            cargo(plain).run()?;
        }
    }
    within(cold, ALLOWED, "cold `cargo lab`")?;
    within(warm, WARM_LIMIT, "warm `cargo lab`")
}

/// Measures the time from `cargo lab` to a leader when everything is already built.
pub(crate) fn warm_lab(_: &[String]) -> Result<()> {
    time_to_leader(PlainCommand::cargo("lab --"), Duration::from_secs(900))?;
    let warm = time_to_leader(PlainCommand::cargo("lab --"), Duration::from_secs(60))?;
    say(&format!("warm-lab: {:.1} s from `cargo lab` to a leader", warm.as_secs_f64()));
    within(warm, WARM_LIMIT, "warm `cargo lab`")
}

/// Tries the files of the last `cargo dist` in bare systems. An argument names a folder with the
/// programs of `cargo install`, which are then tried too.
pub(crate) fn packages(arguments: &[String]) -> Result<()> {
    ensure!(is_root(), "make bare systems: run this as root");
    ensure!(dist::folder().join("SHA256SUMS").exists(), "find the packages: run `cargo dist`");
    for (program, package) in [
        ("debootstrap", "debootstrap"),
        ("busybox", "busybox-static"),
        ("skopeo", "skopeo"),
        ("qemu-aarch64-static", "qemu-user-static"),
    ] {
        ensure!(install(program, package), "find {program}");
    }
    let script = places::root().join("lab-orchestrator/xtask/packages/roots.sh");
    let folders = [dist::folder(), places::target().join("roots")];
    PlainCommand::new(script.display().to_string(), folders.map(|it| it.display().to_string()))
        .with(arguments.iter().cloned())
        .run()
}

/// Runs `cargo dist` in a new clone, and compares its files with those of the last `cargo dist`
/// here. Arguments are passed to it, and must be those of that build.
pub(crate) fn same_builds(arguments: &[String]) -> Result<()> {
    let sums = fs::read_to_string(dist::folder().join("SHA256SUMS"));
    let sums = sums.context("find the first build: run `cargo dist`")?;
    let (_folder, clone) = new_clone()?;
    let target = clone.join("target");
    PlainCommand::cargo("dist")
        .with(arguments.iter().cloned())
        .in_folder(&clone)
        .env("CARGO_TARGET_DIR", &target.display().to_string())
        .run()?;
    let other = fs::read_to_string(target.join("dist/SHA256SUMS"))?;
    ensure!(sums == other, "build the same files:\n{sums}differs from\n{other}");
    Ok(())
}

/// Clones this repository. Returns a temporary folder, and the clone in it.
fn new_clone() -> Result<(TempDir, PathBuf)> {
    let folder = tempfile::tempdir().context("make a folder for the clone")?;
    let clone = folder.path().join("raftlab");
    PlainCommand::new("git", ["clone", "--quiet", "--no-hardlinks"])
        .with([places::root(), clone.clone()].map(|path| path.display().to_string()))
        .run()
        .context("clone this repository (only what is committed is in the clone)")?;
    Ok((folder, clone))
}

/// Runs a lab until it has a leader, then ends it. Returns the time from the start to the leader.
fn time_to_leader(lab: PlainCommand, allowed: Duration) -> Result<Duration> {
    let began = Instant::now();
    let mut lab = RunningLab::start(lab)?;
    lab.wait_for_leader(allowed)?;
    Ok(began.elapsed())
}

fn within(taken: Duration, allowed: Duration, what: &str) -> Result<()> {
    ensure!(
        taken <= allowed,
        "keep {what} within {} s: it took {:.1} s",
        allowed.as_secs(),
        taken.as_secs_f64()
    );
    Ok(())
}
