//! Tests labs with real etcd as the engine: the same faults and checks as with our members, and the
//! commands that etcd cannot support.

use std::path::Path;
use std::process::Command as Program;

use lab_orchestrator::attach::ObservedCluster;
use lab_orchestrator::engine::EngineName;
use lab_protocol::node_protocol::{Role, TraceEvent};
use lab_protocol::state::LabState;
use lab_protocol::{
    Call, Command, CommandSource, Damage, Ended, Event, Fault, Link, LinkCondition, MemberFile,
    MemberNo, Process, TelemetryState, WorkloadSpec,
};
use rustix::process::{Signal, kill_process};
use testkit::{Programs, program, wait_for};

use crate::labs::wait_in;
use crate::processes::{is_running, started_members};
use crate::test_cluster::TestCluster;
use crate::up::Up;

/// Whether a member other than `old` leads.
fn has_other_leader(state: &LabState, old: MemberNo) -> bool {
    state.leader().is_some_and(|leader| {
        leader != old && lab_check::convergence::has_current_status(&state.members[&leader])
    })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_etcd_cluster_forms_and_replaces_its_leader() {
    let etcd = Programs::find().etcd;
    let cluster = TestCluster::of_engine(EngineName::Etcd, etcd).await;
    // Before the members serve clients, the lab learns about them only from their log output.
    cluster.wait_until("three voters", |state| state.configuration.voters.len() == 3).await;
    let (leader, _, _) = cluster.wait_until_healthy().await;
    let state = cluster.state();
    assert!(state.engine.starts_with("etcd 3."), "{}", state.engine);
    let status = state.members[&leader].status.clone().expect("a status");
    assert_eq!((status.role, status.vote, status.progress.len()), (Role::Leader, None, 0));

    cluster.run(Command::Crash { member: leader }).await;
    cluster.wait_until("another leader", |state| has_other_leader(state, leader)).await;
    // The election is seen in the member's log output, not only in its answers.
    let mut follower = cluster.lab.handle().journal().follow(0);
    let events = follower.take(100_000).expect("kept");
    let elected = events.iter().filter(|numbered| {
        matches!(&numbered.event, Event::Trace { traced, .. }
            if matches!(traced.event, TraceEvent::Became { role: Role::Leader, .. }))
    });
    assert!(elected.count() >= 2, "each leader has logged that it became leader");
    cluster.run(Command::Restart { member: leader }).await;
    cluster.wait_until_healthy().await;
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_one_way_cut_causes_an_election_without_closing_connections() {
    let etcd = Programs::find().etcd;
    let cluster = TestCluster::of_engine(EngineName::Etcd, etcd).await;
    let (leader, _, _) = cluster.wait_until_healthy().await;
    let others: Vec<_> =
        cluster.state().members.keys().copied().filter(|member| *member != leader).collect();
    let outputs = || others.iter().map(|member| cluster.output(*member)).collect::<Vec<_>>();
    let before = outputs();
    for &to in &others {
        cluster
            .run(Command::SetLink {
                link: Link { from: leader, to },
                condition: LinkCondition::Cut,
            })
            .await;
    }
    cluster.wait_until("another leader", |state| has_other_leader(state, leader)).await;
    // etcd closes a silent stream only after five seconds, and the election was earlier.
    for (before, now) in before.iter().zip(outputs()) {
        let since = now.strip_prefix(before.as_str()).expect("the output only grows");
        assert!(!since.contains("lost the TCP") && !since.contains("lost TCP"), "{since}");
    }
    cluster.run(Command::UndoFaults).await;
    cluster.wait_until_healthy().await;
    // Links between etcd members can also refuse and reset connections.
    let link = Link { from: others[0], to: leader };
    cluster.run(Command::SetLink { link, condition: LinkCondition::Refused }).await;
    cluster.run(Command::SetLink { link, condition: LinkCondition::Open }).await;
    cluster.run(Command::ResetLink { link }).await;
    cluster.wait_until_healthy().await;
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn commands_that_etcd_does_not_support_are_refused_with_a_reason() {
    let etcd = Programs::find().etcd;
    let cluster = TestCluster::of_engine(EngineName::Etcd, etcd).await;
    let member = MemberNo(1);
    for (command, needle) in [
        (Command::Campaign { member }, "be made to campaign"),
        (Command::JumpClock { member, millis: 5 }, "clocks"),
        (Command::LosePower { member }, "power loss"),
        (Command::CrashAt { member, failpoint: "log-written".into() }, "failpoint"),
        (Command::Inject { fault: Fault::FrozenClock { member } }, "clocks"),
        (Command::Inject { fault: Fault::ReadOnlyDisk { member } }, "read-only"),
    ] {
        let why = cluster.refused(command, needle).await;
        assert!(why.starts_with("real etcd cannot "), "{why}");
    }
    assert!(cluster.state().faults.is_empty());
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn disk_faults_work_on_etcd_members() {
    let etcd = Programs::find().etcd;
    let cluster = TestCluster::of_engine(EngineName::Etcd, etcd).await;
    let (leader, _, _) = cluster.wait_until_healthy().await;
    let member = cluster.state().members.keys().copied().find(|no| *no != leader).expect("three");
    let spec = WorkloadSpec { puts_per_second: 30, reads_per_second: 5, ..Default::default() };
    cluster.run(Command::SetWorkload { spec }).await;

    let slow = Fault::SlowSync { member, millis: 1_500 };
    cluster.run(Command::Inject { fault: slow }).await;
    let says = |text: &str| cluster.output(member).contains(text);
    cluster.wait_until("a slow sync", |_| says("slow fdatasync")).await;
    cluster.run(Command::Lift { fault: slow }).await;
    cluster.run(Command::Inject { fault: Fault::FailingSync { member } }).await;
    cluster.wait_until("its end", |state| state.is_down(member)).await;
    // The disk is still faulty after the restart.
    cluster.run(Command::Restart { member }).await;
    cluster.wait_until("its end again", |state| state.is_down(member)).await;
    cluster.run(Command::UndoFaults).await;
    cluster.wait_until_healthy().await;

    cluster.run(Command::Crash { member }).await;
    let (file, damage) = (MemberFile::Log, Damage::BitFlip);
    cluster.run(Command::DamageMember { member, file, damage }).await;
    cluster.run(Command::Restart { member }).await;
    // If the bit is in the length of a record, etcd takes it for a torn write and cuts its log.
    let has_noticed = |state: &LabState| state.is_down(member) || says("repaired WAL");
    cluster.wait_until("its end or its repair", has_noticed).await;
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn etcd_members_are_added_promoted_and_removed() {
    let etcd = Programs::find().etcd;
    let cluster = TestCluster::of_engine(EngineName::Etcd, etcd).await;
    // A new etcd cluster refuses membership changes at first, and the lab repeats the command.
    cluster.run(Command::AddMember { learner: true }).await;
    let added = MemberNo(4);
    cluster.wait_until("a learner", |state| state.configuration.learners.len() == 1).await;
    let in_sync = |state: &LabState| {
        let applied = |no| state.members[&no].status.as_ref().map(|status| status.applied.0);
        state.leader().is_some_and(|leader| applied(added) >= applied(leader).map(|at| at - 1))
    };
    cluster.wait_until("a learner in sync", in_sync).await;
    cluster.run(Command::ReadBack).await;
    let is_read = |event: &Event| matches!(event, Event::ReadBack(read) if read.member == added && read.failed.is_empty());
    let events = cluster.lab.handle().journal().follow(0).take(100_000).expect("kept");
    assert!(events.iter().any(|numbered| is_read(&numbered.event)), "the learner was not read");
    cluster.run(Command::PromoteMember { member: added }).await;
    cluster.wait_until("four voters", |state| state.configuration.voters.len() == 4).await;
    cluster.wait_until_healthy().await;
    cluster.run(Command::RemoveMember { member: added }).await;
    cluster.wait_until("three voters", |state| state.configuration.voters.len() == 3).await;
    cluster.wait_until("its end", |state| state.is_down(added)).await;
    cluster.wait_until_healthy().await;
    cluster.end().await;
}

/// A scenario that real etcd can pass: each check needs only what etcd reports.
const SCENARIO: &str = r#"
title = "The leader of etcd fails"
about = "A crash, an election, and reads and writes all along."

[cluster]
members = 3
election_timeout = "600ms"
heartbeat = "60ms"

[workload]
puts_per_second = 40
reads_per_second = 40
deadline = "3s"
watches = 1

[[step]]
say = "clients write"
wait_until = "acked 40"
within = "20s"

[[step]]
say = "the leader crashes"
do = ["crash leader as old"]
wait_until = "new leader"
within = "20s"

[[step]]
say = "clients write on"
do = ["restart old"]
wait_until = "acked 40"
within = "20s"

[checks]
election_safety = {}
acked_not_lost = { at_least = 60 }
linearizable = { at_least = 80 }
members_equal = {}
converged = {}
watch_guarantees = { at_least = 40 }
"#;

/// Performs a scenario on etcd. Returns the whole report and the exit code.
fn run_scenario(etcd: &Path, scenario: &str) -> (serde_json::Value, Option<i32>) {
    let folder = tempfile::tempdir().expect("a directory");
    let file = folder.path().join("scenario.toml");
    std::fs::write(&file, scenario).expect("written");
    let output = Program::new(program("raft-lab"))
        .args(["drill", "--json", "--engine", "etcd", "--etcd"])
        .arg(etcd)
        .arg("--runs")
        .arg(folder.path())
        .arg(&file)
        .output()
        .expect("the lab runs");
    let errors = String::from_utf8_lossy(&output.stderr);
    let report = serde_json::from_slice(&output.stdout)
        .unwrap_or_else(|error| panic!("no report ({error}): {errors}"));
    (report, output.status.code())
}

#[test]
fn a_run_on_etcd_is_judged() {
    let etcd = Programs::find().etcd;
    let (report, code) = run_scenario(&etcd, SCENARIO);
    assert_eq!(code, Some(0), "{report:#}");
    assert_eq!(report[0]["verdict"]["judgement"], "valid", "{report:#}");
    // Debian 12's etcd can answer a progress request too early, so the lab must send none.
    let checks = report[0]["verdict"]["checks"].as_array().expect("checks");
    let watches = checks.iter().find(|check| check["check"] == "watch_guarantees").expect("judged");
    let version = Program::new(&etcd).arg("--version").output().expect("etcd runs").stdout;
    if version.starts_with(b"etcd Version: 3.4.23") {
        assert!(watches["because"].to_string().contains(" 0 bookmarks"), "{watches}");
    }
}

#[test]
fn a_check_that_needs_missing_reports_of_etcd_is_unknown() {
    let etcd = Programs::find().etcd;
    let (report, code) = run_scenario(&etcd, &format!("{SCENARIO}log_matching = {{}}\n"));
    let verdict = &report[0]["verdict"];
    assert_eq!(code, Some(2), "{report:#}");
    let checks = verdict["checks"].as_array().expect("checks");
    let log = checks.iter().find(|check| check["check"] == "log_matching").expect("judged");
    assert_eq!(log["judgement"], "unknown");
    assert_eq!(log["because"], "etcd does not tell what is in its log");

    // If etcd cannot run the scenario at all, the verdict is unknown.
    for (line, needle) in [
        ("bug = \"no-fsync\"", "planted"),
        ("flags = [\"--no-such-flag=1\"]", "no flag --no-such-flag"),
    ] {
        let text = SCENARIO.replace("members = 3", &format!("members = 3\n{line}"));
        let (report, code) = run_scenario(&etcd, &text);
        assert_eq!(code, Some(2), "{report:#}");
        let because = report[0]["verdict"]["checks"][0]["because"].as_str().expect("a reason");
        assert!(because.contains(needle), "{because}");
    }
}

#[test]
fn etcd_members_end_with_a_killed_lab_even_if_they_are_paused() {
    let etcd = Programs::find().etcd;
    let mut up = Program::new(program("raft-lab"));
    up.args(["up", "--no-open", "--port=0", "--engine=etcd", "--etcd"]).arg(etcd);
    let lab = testkit::Process::start(&mut up);
    let members = started_members(&lab, 3);
    kill_process(members[1], Signal::STOP).expect("paused");
    lab.signal(Signal::KILL);
    wait_for("the end of all members", || !members.iter().any(|member| is_running(*member)));
}

/// Observes a running cluster that another lab has started, and compares both states.
async fn check_observation(cluster: &TestCluster) {
    // etcd follows a leader before it serves clients. The read-back waits for that.
    cluster.run(Command::ReadBack).await;
    let state = cluster.state();
    // One endpoint is enough: it reports the others.
    let endpoint = state.members[&MemberNo(1)].plan.client_url.parse().expect("an address");
    let watch =
        ObservedCluster::start(vec![endpoint], Default::default()).await.expect("it answers");
    let seen = || watch.handle().journal().state();
    wait_in(seen, "a leader from outside", |seen| {
        seen.members.len() == 3
            && seen.members.values().all(|member| member.telemetry == TelemetryState::Live)
            && lab_check::convergence::agreed_leader(seen).is_some()
    })
    .await;
    let (leader, _, _) = cluster.wait_until_healthy().await;
    let outside = seen();
    assert!(outside.engine.ends_with("only observed"), "{}", outside.engine);
    // The observer can give the members other numbers, but their ids are the same.
    let id = |state: &LabState, no: MemberNo| state.members[&no].id;
    let number = outside.leader().expect("there is a leader");
    assert_eq!(id(&outside, number), id(&state, leader));
    let commit = |state: &LabState| state.members.values().next()?.status.clone();
    assert!(commit(&outside).is_some_and(|status| status.commit.0 > 0));

    for command in [
        Command::Crash { member: number },
        Command::StartOver,
        Command::invoke(number, Call::Put { key: "k".into(), value: "v".into() }),
    ] {
        let refused =
            watch.handle().submit(CommandSource::Page, command).await.expect_err("refused");
        assert!(refused.to_string().contains("only observed"), "{refused}");
    }
    cluster.run(Command::Crash { member: leader }).await;
    wait_in(seen, "its end from outside", |seen| {
        matches!(seen.members[&number].process, Process::Down { ended: Ended::Unseen, .. })
    })
    .await;
    wait_in(seen, "another leader from outside", |seen| has_other_leader(seen, number)).await;
    watch.shutdown().await;
    cluster.run(Command::Restart { member: leader }).await;
    cluster.wait_until_healthy().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_etcd_cluster_can_be_observed() {
    let etcd = Programs::find().etcd;
    let cluster = TestCluster::of_engine(EngineName::Etcd, etcd).await;
    check_observation(&cluster).await;
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_raft_node_cluster_can_be_observed() {
    let node = program("raft-node");
    let cluster = TestCluster::of_engine(EngineName::RaftNode, node).await;
    check_observation(&cluster).await;
    cluster.end().await;
}

#[test]
fn an_observed_cluster_is_recorded() {
    let folder = tempfile::tempdir().expect("a directory");
    let runs = folder.path().to_str().expect("a plain path");
    let lab = Up::start(&["--members=1"]);
    let endpoint = lab.endpoints();
    let mut attach = Program::new(program("raft-lab"));
    attach.args(["attach", "--no-open", "--port=0", "--endpoints", &endpoint, "--runs", runs]);
    let mut observer = testkit::Process::start(&mut attach);
    observer.wait_for_output("the page");
    observer.signal(Signal::TERM);
    observer.wait_for_exit();
    let run = std::fs::read_dir(runs).expect("lists").next().expect("one").expect("run").path();
    let recording = lab_orchestrator::record::read(&run).expect("whole");
    assert!(!recording.torn);
    assert!(matches!(recording.events[0].event, Event::RunStarted { .. }));
    lab.end();
}
