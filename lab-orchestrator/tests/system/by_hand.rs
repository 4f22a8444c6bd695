//! Tests members that are started by hand from a shell, with real processes: the lab adopts them,
//! watches them, signals them and ends them like its own members. It does not adopt a process that
//! has the wrong name or data directory, or that bypasses the lab's links.

use std::path::Path;
use std::process::Command;

use lab_orchestrator::lab::{Lab, LabPlan};
use lab_protocol::state::LabState;
use lab_protocol::{Command as LabCommand, Ended, MemberNo, Process};
use rustix::process::{Pid, Signal};
use testkit::{eventually, program};

use crate::labs::{submit, wait_until, wait_until_converged};
use crate::processes::{is_running, is_stopped};

const M2: MemberNo = MemberNo(2);
const M3: MemberNo = MemberNo(3);

/// Runs a line in a shell that has evaluated the output of `raft-lab env`.
fn shell(dir: &Path, line: &str) -> testkit::Process {
    let script = format!("set -eu\neval \"$(\"$RAFT_LAB\" env --dir \"$DIR\")\"\n{line}\n");
    let mut command = Command::new("sh");
    command.args(["-c", &script]).env("RAFT_LAB", program("raft-lab")).env("DIR", dir);
    testkit::Process::start(&mut command)
}

fn process(state: &LabState, member: MemberNo) -> &Process {
    &state.members[&member].process
}

fn story_contains(state: &LabState, words: &str) -> bool {
    state.story.lines.iter().any(|line| line.text.contains(words))
}

fn plan(dir: &Path) -> LabPlan {
    LabPlan { members: Some(3), dir: Some(dir.to_owned()), ..LabPlan::of(program("raft-node"), 1) }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_lab_controls_a_member_that_was_started_by_hand() {
    let folder = tempfile::tempdir().expect("a folder");
    let dir = folder.path().join("lab");
    let lab = Lab::start(plan(&dir)).await.expect("starts");
    wait_until_converged(&lab).await;
    submit(&lab, LabCommand::Crash { member: M2 }).await;

    // The lab adopts it, receives its status, and notices its end.
    let first = shell(&dir, "eval \"exec $M2_START\"");
    let pid = first.id();
    wait_until(&lab, "m2 up", |state| *process(state, M2) == Process::Up { pid }).await;
    wait_until(&lab, "m2 knows a leader", |state| {
        state.members[&M2].status.as_ref().is_some_and(|status| status.leader.is_some())
    })
    .await;
    first.signal(Signal::KILL);
    let ended = |asked, ended| Process::Down { ended, asked, wiped: false };
    wait_until(&lab, "m2 down", |state| *process(state, M2) == ended(false, Ended::Unseen)).await;

    // Faults work on an adopted member too. This time the flags are written out, and
    // `$M2_LAB_FLAGS` adds those that the lab needs (see `book/src/lab-reference.md`).
    let line = "cd \"$RAFTLAB_DESK\"; exec \"$NODE\" --name m2 --listen-client-urls \"$M2_CLIENT\" \
                --advertise-client-urls \"$M2_CLIENT\" --listen-peer-urls \"$M2_LISTEN\" \
                --initial-advertise-peer-urls \"$M2_PEER\" $M2_LAB_FLAGS";
    let second =
        shell(&dir, &line.replace("\"$NODE\"", &program("raft-node").display().to_string()));
    let pid = second.id();
    wait_until(&lab, "m2 up", |state| *process(state, M2) == Process::Up { pid }).await;
    submit(&lab, LabCommand::Pause { member: M2 }).await;
    eventually("a stopped process", async || is_stopped(pid)).await;
    submit(&lab, LabCommand::Resume { member: M2 }).await;
    submit(&lab, LabCommand::Crash { member: M2 }).await;
    let crashed = ended(true, Ended::Signal { number: 9 });
    assert_eq!(*process(&lab.handle().journal().state(), M2), crashed);

    // The lab can also start the member itself again.
    submit(&lab, LabCommand::Restart { member: M2 }).await;
    submit(&lab, LabCommand::Stop { member: M2 }).await;

    // A member that was started by hand ends with the lab.
    let mut third = shell(&dir, "m2");
    wait_until(&lab, "m2 up", |state| matches!(process(state, M2), Process::Up { .. })).await;
    let Process::Up { pid } = *process(&lab.handle().journal().state(), M2) else {
        panic!("it runs")
    };
    lab.shutdown().await;
    let pid = i32::try_from(pid).ok().and_then(Pid::from_raw).expect("a process");
    eventually("the end of m2", async || !third.is_running() && !is_running(pid)).await;
    let output =
        Command::new(program("raft-lab")).args(["env", "--dir"]).arg(&dir).output().expect("runs");
    assert!(String::from_utf8_lossy(&output.stderr).contains("no lab runs in"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn processes_that_do_not_fit_are_not_adopted() {
    let folder = tempfile::tempdir().expect("a folder");
    let dir = folder.path().join("lab");
    let lab = Lab::start(plan(&dir)).await.expect("starts");
    wait_until_converged(&lab).await;
    submit(&lab, LabCommand::Stop { member: M3 }).await;
    let elsewhere = folder.path().join("elsewhere").display().to_string();
    let record = std::fs::read_to_string(dir.join("running.json")).expect("written down");
    let record: serde_json::Value = serde_json::from_str(&record).expect("JSON");
    let telemetry = record["members"][2]["telemetry_url"].as_str().expect("a URL");
    // This member would reach its peers directly and not through the lab's links.
    let without_links = format!(
        "exec {} --name m3 --data-dir \"$RAFTLAB_DESK/m3.etcd\" --listen-client-urls $M3_CLIENT \
         --advertise-client-urls $M3_CLIENT --listen-peer-urls $M3_LISTEN \
         --initial-advertise-peer-urls $M3_PEER --listen-telemetry-urls {telemetry}",
        program("raft-node").display()
    );
    let rows = [
        // This row must be first, because it uses m3's original data directory. The next row runs
        // m3 on a copy. If m3 votes there, the original directory lacks that vote.
        (without_links.as_str(), "does not dial its peers by the lab's proxy"),
        // Copy the data: m3 is already bootstrapped, so it cannot start with an empty directory.
        (
            "cp -r \"$RAFTLAB_DESK/m3.etcd\" ELSEWHERE; \
             eval \"exec $M3_START\" --data-dir ELSEWHERE",
            "its data directory is not in the working directory",
        ),
        // By default this member would end at once, because the peers of m3 call it.
        (
            "eval \"exec $M3_START\" --name m7 --initial-cluster m7=$M3_PEER --data-dir ELSEWHERE7 \
             --strict-bootstrap=false",
            "its name is m7",
        ),
    ];
    for (line, why) in rows {
        let line = line.replace("ELSEWHERE", &elsewhere);
        let process_by_hand = shell(&dir, &line);
        wait_until(&lab, why, |state| story_contains(state, why)).await;
        assert!(matches!(process(&lab.handle().journal().state(), M3), Process::Down { .. }));
        drop(process_by_hand);
    }
    lab.shutdown().await;
}
