//! Long tests of the lab's process, of the ways to install it, and of programs outside the
//! workspace's usual build.

mod call_cost;
mod examples;
mod installing;
mod large_drill;
mod runbooks;
mod situations;
#[cfg(target_os = "linux")]
mod soak;
mod unchanged;

use std::process::Command;
use std::thread::sleep;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};
use testkit::long::{arguments, length};
use testkit::{Process, program, repository, wait_for};

use self::installing::{start_until_leader, succeed};
use crate::processes::{ProcessInfo, is_running, started_members};

/// The path of a file of the repository. The build fails if there is no such file.
macro_rules! existing {
    ($path:literal) => {{
        const _: &str = include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/../", $path));
        repository().join($path)
    }};
}

fn up(arguments: &[&str]) -> (Process, Vec<Pid>) {
    let (lab, _) = start_until_leader(Command::new(program("raft-lab")).arg("up").args(arguments));
    let members = started_members(&lab, 3);
    (lab, members)
}

#[test]
fn patroni() {
    let (code, text) =
        crate::test_command::example("raft-lab run patroni.toml --allow-programs", "");
    assert_eq!(code, 0, "{text}");
}

#[test]
fn go_test() {
    for (bug, code, words) in [("", 0, "ok"), ("1", 1, "counted 2 times")] {
        let mut command = Command::new(program("raft-lab"));
        command.args("up -- go test -count=1 ./...".split(' ')).env("EXAMPLE_BUG", bug);
        let output = command.current_dir(repository().join("book/examples/go")).output();
        let output = output.expect("it starts");
        let has_words = String::from_utf8_lossy(&output.stdout).contains(words);
        assert!(output.status.code() == Some(code) && has_words, "{output:?}");
    }
}

#[test]
fn idle_cpu() {
    /// Percent of one core, for the lab and its members together.
    const ALLOWED_PERCENT: f64 = 10.0;
    let (lab, mut processes) = up(&["--no-workload"]);
    processes.push(Pid::from_child(&lab));
    let used = || -> Duration {
        processes.iter().map(|pid| ProcessInfo::of(*pid).expect("it runs").processor_time).sum()
    };
    // Members use more processor time while they start.
    sleep(Duration::from_secs(10));
    let (before, began) = (used(), Instant::now());
    sleep(Duration::from_secs(length(15, 60)));
    let percent = 100.0 * (used() - before).as_secs_f64() / began.elapsed().as_secs_f64();
    println!("{percent:.1} % of one core");
    assert!(percent <= ALLOWED_PERCENT, "{percent:.1} % of one core");
}

#[test]
fn no_orphans() {
    let (mut lab, members) = up(&[]);
    kill_process(members[0], Signal::STOP).expect("paused");
    lab.crash();
    let killed = Instant::now();
    wait_for("the end of all members", || !members.iter().any(|member| is_running(*member)));
    assert!(killed.elapsed() < Duration::from_secs(2), "it took {:?}", killed.elapsed());
}

/// The arguments are the seconds for each target, and then names of targets.
#[test]
fn fuzz() {
    let mut arguments = arguments();
    if arguments.is_empty() {
        arguments.push(length("20", "600").into());
    }
    succeed(Command::new(existing!("lab-orchestrator/tools/fuzz/run.sh")).args(arguments));
}

/// Measures the time to judge a generated history.
#[test]
fn check() {
    let example = existing!("lab-orchestrator/check/examples/million.rs");
    let mut cargo = installing::cargo("run --release --package lab-check --example");
    succeed(cargo.arg(example.file_stem().expect("a name")).arg("--").args(arguments()));
}

#[test]
fn clean_clone() {
    installing::measure_a_clean_clone();
}

#[test]
fn warm_lab() {
    installing::measure_a_second_start(|| installing::cargo("lab --"));
}

/// An argument names a folder with the programs of `cargo install`, which are then tried too.
#[test]
fn packages() {
    let mut script = Command::new(existing!("lab-orchestrator/tools/xtask/packages/roots.sh"));
    script.arg(installing::packages()).arg(testkit::target_folder().join("roots"));
    succeed(script.args(arguments()).current_dir(repository()));
}

#[test]
fn same_builds() {
    installing::compare_two_builds();
}

/// The debriefs of all drills with a restore are true on real processes.
#[test]
fn debriefs() {
    crate::debriefs::check_all_with_a_restore();
}
