//! Tests command lines in the lab's terminal with real members: which endpoints they use, and how
//! pasted lines are run.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;

use lab_orchestrator::lab::{Lab, LabPlan};
use lab_protocol::state::Standing;
use lab_protocol::state::terminal::LineResult;
use lab_protocol::{Command, CommandSource, MemberNo, Process};
use testkit::program;

use crate::labs::{submit, wait_until, wait_until_converged};

/// A client that connects to no member: it prints its arguments and the variables for etcdctl.
const MOCK: &str = "#!/bin/sh\necho \"$*\"\nenv | grep ETCDCTL_ | sort\n";

async fn start_lab(node: PathBuf) -> Lab {
    let clients = Some(lab_orchestrator::workload::make_clients());
    let lab = Lab::start(LabPlan { members: Some(3), clients, ..LabPlan::of(node, 1) }).await;
    let lab = lab.expect("starts");
    wait_until_converged(&lab).await;
    lab
}

/// Runs a text in the lab's terminal. Returns each line as the lab has split the text, and its
/// output.
async fn type_in(lab: &Lab, text: &str) -> Vec<(String, String)> {
    let terminal = || lab.handle().journal().with_state(|state| state.terminal.clone());
    let before = terminal().lines().count();
    let typed =
        lab.handle().submit(CommandSource::Call, Command::Type { line: text.to_owned() }).await;
    typed.unwrap_or_else(|refused| panic!("{text}: {refused}"));
    let after = terminal();
    let outputs = after.lines().skip(before).map(|line| match &line.result {
        Some(LineResult::Said(output)) => {
            assert_eq!(output.code, 0, "{}: {}", line.line, output.errors);
            (line.line.clone(), output.out.clone())
        }
        other => (line.line.clone(), format!("{other:?}")),
    });
    outputs.collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lines_without_endpoints_use_the_members_of_the_lab() {
    let folder = tempfile::tempdir().expect("a folder");
    let mock = folder.path().join("raft-ctl");
    fs::write(&mock, MOCK).expect("written");
    fs::set_permissions(&mock, fs::Permissions::from_mode(0o755)).expect("executable");
    // The lab uses the client in the folder of its members' program.
    let node = folder.path().join("raft-node");
    fs::copy(program("raft-node"), &node).expect("copied");
    let lab = start_lab(node).await;
    let members = lab.handle().journal().state().members;
    let address = |member: u8| {
        members[&MemberNo(member)].plan.client_url.trim_start_matches("http://").to_owned()
    };
    let all = format!("--endpoints={},{},{}", address(1), address(2), address(3));
    submit(&lab, Command::Crash { member: MemberNo(2) }).await;
    for (line, expected) in [
        ("raft-ctl put a b", format!("{all} put a b")),
        ("raft-ctl", all.clone()),
        ("ETCDCTL_ENDPOINTS= raft-ctl get a", format!("{all} get a")),
        ("raft-ctl --endpoints= get a", format!("{all} get a")),
        ("raft-ctl get a --endpoints $M3", format!("--endpoints={} get a", address(3))),
        ("ETCDCTL_ENDPOINTS=$M1 raft-ctl get a", format!("--endpoints={} get a", address(1))),
    ] {
        let outputs = type_in(&lab, line).await;
        let expected = format!("{expected}\nETCDCTL_API=3\n");
        assert_eq!(outputs, [(line.to_owned(), expected)]);
    }
    for member in [1, 3] {
        submit(&lab, Command::Crash { member: MemberNo(member) }).await;
    }
    let outputs = type_in(&lab, "raft-ctl get a").await;
    assert!(outputs[0].1.starts_with(&all), "with no member up: {outputs:?}");
    lab.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pasted_lines_run_in_order() {
    let lab = start_lab(program("raft-node")).await;
    submit(&lab, Command::Crash { member: MemberNo(3) }).await;
    let pasted = "# A lock is a key here.\r\n$ raft-ctl put lock held\r\nraft-ctl put backup \\\r\n  \
                  nightly; raft-ctl put c 'x;y'\r\nraft-ctl get lock\r\n\
                  raft-ctl get backup;raft-ctl get c\r\n";
    let outputs = type_in(&lab, pasted).await;
    let outputs: Vec<_> = outputs.iter().map(|(line, out)| (line.as_str(), out.as_str())).collect();
    assert_eq!(
        outputs,
        [
            ("$ raft-ctl put lock held", "OK\n"),
            ("raft-ctl put backup   nightly", "OK\n"),
            ("raft-ctl put c 'x;y'", "OK\n"),
            ("raft-ctl get lock", "lock\nheld\n"),
            ("raft-ctl get backup", "backup\nnightly\n"),
            ("raft-ctl get c", "c\nx;y\n"),
        ]
    );
    // As in a shell, the other commands run too. The answer contains the error.
    let line = "nonsense; raft-ctl put after 1".to_owned();
    let refused = lab
        .handle()
        .submit(CommandSource::Call, Command::Type { line })
        .await
        .expect_err("refused");
    assert!(refused.to_string().contains("there is no `nonsense` here"), "{refused}");
    assert_eq!(type_in(&lab, "raft-ctl get after").await[0].1, "after\n1\n");
    assert_eq!(type_in(&lab, "raft-ctl get --prefix '' | grep -i NIGHT").await[0].1, "nightly\n");
    assert_eq!(type_in(&lab, "logs m1 | head -1 | wc -l").await[0].1, "1\n");
    assert_eq!(type_in(&lab, "mv m3.etcd old && ls | grep -c 'old\\|m3'").await[1].1, "1\n");
    wait_until(&lab, "a typed write", |state| {
        state.subjects.changes.iter().any(|it| it.key == "lock")
    })
    .await;
    lab.shutdown().await;
}

/// Regression: `help` and `stop m3` were unknown, and `&&` was refused.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_are_restarted_and_a_failure_ends_a_chain() {
    let lab = start_lab(program("raft-node")).await;
    let process = || lab.handle().journal().state().members[&MemberNo(3)].process.clone();
    let before = process();
    type_in(&lab, "restart m3 && pause m3").await;
    assert!(matches!(process(), Process::Paused { .. }), "{:?}", process());
    type_in(&lab, "resume m3").await;
    assert!(matches!(process(), Process::Up { .. }) && process() != before);
    assert!(type_in(&lab, "help").await[0].1.contains("stop m1"));
    type_in(&lab, "export KEY=lock").await;
    assert_eq!(type_in(&lab, "echo $KEY").await[0].1, "lock\n");

    let line = "wipe m3 && echo a && stop m3; echo b".to_owned();
    let typed = lab.handle().submit(CommandSource::Call, Command::Type { line }).await;
    assert!(typed.expect_err("m3 runs").to_string().contains("m3 still runs"));
    let terminal = lab.handle().journal().state().terminal;
    let last = terminal.lines().rev().take(4);
    let refused = last.map(|line| matches!(line.result, Some(LineResult::Refused(_))));
    assert_eq!(refused.collect::<Vec<_>>(), [false, true, true, true]);
    lab.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lines_use_only_the_members_of_the_restored_cluster() {
    let lab = start_lab(program("raft-node")).await;
    type_in(&lab, "raft-ctl put a old; raft-ctl --endpoints $M1 snapshot save s.db").await;
    for member in [1, 2] {
        submit(&lab, Command::Crash { member: MemberNo(member) }).await;
    }
    // m3 still runs, alone, in the old cluster.
    let restore = |no: u8| {
        format!(
            "raft-ctl snapshot restore s.db --name m{no} --data-dir new{no}.etcd \
             --initial-cluster m1=$M1_PEER,m2=$M2_PEER --initial-cluster-token new \
             --initial-advertise-peer-urls $M{no}_PEER\n\
             raft-node --name m{no} --data-dir new{no}.etcd &\n"
        )
    };
    type_in(&lab, &(restore(1) + &restore(2))).await;
    wait_until(&lab, "the new cluster", |state| {
        state.members[&MemberNo(3)].standing == Standing::Elsewhere && state.leader().is_some()
    })
    .await;
    let outputs =
        type_in(&lab, "raft-ctl put a new; raft-ctl get a; raft-ctl endpoint status").await;
    assert_eq!((outputs[0].1.as_str(), outputs[1].1.as_str()), ("OK\n", "a\nnew\n"));
    assert_eq!(outputs[2].1.lines().count(), 2, "m3 is not asked: {}", outputs[2].1);
    lab.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ctrl_c_ends_a_line_that_waits() {
    let lab = start_lab(program("raft-node")).await;
    // A new member answers without a quorum only after it has caught up once.
    type_in(&lab, "raft-ctl --endpoints $M1 --command-timeout 60s get a").await;
    for member in [2, 3] {
        submit(&lab, Command::Crash { member: MemberNo(member) }).await;
    }
    let line = "raft-ctl --endpoints $M1 --command-timeout 60s get a".to_owned();
    let interrupt = async {
        wait_until(&lab, "the line", |state| state.terminal.lines().count() == 2).await;
        submit(&lab, Command::Interrupt).await;
    };
    tokio::join!(submit(&lab, Command::Type { line }), interrupt);
    let terminal = lab.handle().journal().state().terminal;
    let result = terminal.lines().nth(1).and_then(|line| line.result.as_ref());
    assert!(matches!(result, Some(LineResult::Said(output)) if output.code == 130), "{result:?}");
    assert_eq!(type_in(&lab, "raft-ctl --endpoints $M1 get a --consistency s").await[0].1, "");
    lab.shutdown().await;
}
