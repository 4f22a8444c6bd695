//! Tests the lab together with other clients: `raft-ctl` and `etcdctl` change the same keys as the
//! lab's clients, and the verdict is still valid.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use lab_check::{EarlierEvents, MinimumCases, checks_of_window};
use lab_orchestrator::journal::Follower;
use lab_orchestrator::lab::{Lab, LabPlan};
use lab_orchestrator::session::Session;
use lab_orchestrator::workload::{Dialler, make_clients};
use lab_protocol::{Call, Command, Event, Judgement, Numbered, Outcome, WorkloadSpec};
use testkit::{Programs, TIMEOUT, eventually, program};
use tokio::process::Command as Program;

/// Follows the journal until it has this many more acknowledged operations.
async fn wait_for_acknowledged(
    follower: &mut Follower,
    events: &mut Vec<Arc<Numbered>>,
    more: usize,
) {
    let count = |events: &[Arc<Numbered>]| {
        let is_ok = |event: &&Arc<Numbered>| {
            matches!(event.event, Event::Returned { outcome: Outcome::Ok(_), .. })
        };
        events.iter().filter(is_ok).count()
    };
    let wanted = count(events) + more;
    eventually("acknowledged operations", async || {
        events.extend(follower.take(usize::MAX).expect("not overtaken"));
        count(events) >= wanted
    })
    .await;
}

/// Runs another client and returns its output.
async fn run(client: &Path, endpoints: &str, words: &[&str]) -> String {
    let mut command = Program::new(client);
    command.args(["--endpoints", endpoints]).args(words).env("ETCDCTL_API", "3");
    let output = command.output().await.expect("the client runs");
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{words:?}: {errors}");
    String::from_utf8_lossy(&output.stdout).into_owned()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn writes_of_raft_ctl_and_etcdctl_do_not_change_the_verdict() {
    let plan = LabPlan {
        members: Some(3),
        clients: Some(make_clients()),
        ..LabPlan::of(program("raft-node"), 7)
    };
    let (lab, session) = Session::start(plan, TIMEOUT).await.expect("a healthy cluster");
    let mut follower = lab.handle().journal().follow(0);
    let mut events = Vec::new();
    let spec =
        WorkloadSpec { puts_per_second: 50, reads_per_second: 50, ..WorkloadSpec::default() };
    session.ask(Command::SetWorkload { spec }).await.expect("done");
    session.ask(Command::SetWatches { count: 2 }).await.expect("done");
    let members = session.state(|state| state.members.clone());
    let addresses = members.values().map(|one| one.plan.client_url.replace("http://", ""));
    let endpoints = addresses.collect::<Vec<_>>().join(",");
    for client in [program("raft-ctl"), Programs::find().etcdctl] {
        wait_for_acknowledged(&mut follower, &mut events, 50).await;
        run(&client, &endpoints, &["put", "greeting", "hello"]).await;
        run(&client, &endpoints, &["put", "w/0001", "not of the lab"]).await;
        let granted = run(&client, &endpoints, &["lease", "grant", "60"]).await;
        let lease = granted.split(' ').nth(1).expect("`lease ID granted with …`");
        run(&client, &endpoints, &["put", "w/0002", "leased", "--lease", lease]).await;
        run(&client, &endpoints, &["lease", "revoke", lease]).await;
        wait_for_acknowledged(&mut follower, &mut events, 20).await;
        run(&client, &endpoints, &["del", "w/", "--prefix"]).await;
        let answer = run(&client, &endpoints, &["get", "greeting", "-w", "json"]).await;
        let (_, revision) = answer.split_once("\"revision\":").expect("a header");
        let revision: String = revision.chars().take_while(char::is_ascii_digit).collect();
        run(&client, &endpoints, &["compaction", &revision]).await;
    }
    // The last write of the run deletes a key that the lab wrote.
    session.ask(Command::SetWorkload { spec: WorkloadSpec::idle() }).await.expect("done");
    run(&program("raft-ctl"), &endpoints, &["del", "w/0003"]).await;
    session.ask(Command::ReadBack).await.expect("done");
    events.extend(follower.take(usize::MAX).expect("not overtaken"));
    lab.shutdown().await;

    let minimum = MinimumCases { operations: 40, of_each_kind: 1 };
    let mut checks = checks_of_window(&EarlierEvents::default(), None, minimum);
    for event in &events {
        checks.iter_mut().for_each(|check| check.observe(event));
    }
    let judged = ["acked_not_lost", "linearizable", "watch_guarantees", "members_equal"];
    for check in checks.iter().filter(|check| judged.contains(&check.name())) {
        let result = check.verdict();
        assert_eq!(result.judgement, Judgement::Valid, "{}: {}", result.check, result.because);
    }
}

/// Starts a lab with clients. Also returns the URL of its first member for clients.
async fn start_lab(members: u8) -> (Lab, Session, String) {
    let plan = LabPlan {
        members: Some(members),
        clients: Some(make_clients()),
        ..LabPlan::of(program("raft-node"), 7)
    };
    let (lab, session) = Session::start(plan, TIMEOUT).await.expect("a healthy cluster");
    let first = session.state(|state| state.members.values().next().cloned()).expect("a member");
    (lab, session, first.plan.client_url)
}

/// A run that ends without a quorum has no read-back. If the lab reported the changes of other
/// clients only with a read-back, they would be missing in such a run.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn changes_of_other_clients_are_reported_without_a_read_back() {
    let (lab, session, client_url) = start_lab(1).await;
    let mut follower = lab.handle().journal().follow(0);
    let endpoint = client_url.replace("http://", "");
    run(&program("raft-ctl"), &endpoint, &["put", "greeting", "hello"]).await;
    let is_greeting = |event: &Arc<Numbered>| match &event.event {
        Event::ChangesSeen(seen) => seen.unexplained.iter().any(|one| one.row.key == "greeting"),
        _ => false,
    };
    eventually("a report of the change", async || {
        // Each time that the workload ends, the lab reports the changes that it has received.
        session.ask(Command::SetWorkload { spec: WorkloadSpec::idle() }).await.expect("done");
        follower.take(usize::MAX).expect("not overtaken").iter().any(is_greeting)
    })
    .await;
    lab.shutdown().await;
}

/// The lab reads all keys, then the hashes at their revision. If a client compacts that revision
/// between the two, the hashes cannot be read, and the lab must read the keys again.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_read_back_beside_a_client_that_compacts_is_complete() {
    let (lab, session, client_url) = start_lab(3).await;
    let mut follower = lab.handle().journal().follow(0);
    let dialler = Dialler::default();
    let address = client_url.parse().expect("an address");
    let connection = dialler.dial(&address).await.expect("the member runs");
    let put = Call::Put { key: "greeting".into(), value: "hello".into() };
    let compacting = async {
        while let Ok(Outcome::Ok(answer)) = connection.call(&put).await {
            let compact = Call::Compact { revision: answer.revision };
            connection.call(&compact).await.expect("the member compacts");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    let reading = async {
        for _ in 0..20 {
            session.ask(Command::ReadBack).await.expect("done");
        }
    };
    tokio::select! {
        () = compacting => panic!("the member answers every put"),
        () = reading => {}
    }
    drop(connection);
    dialler.shutdown().await;
    let events = follower.take(usize::MAX).expect("not overtaken");
    lab.shutdown().await;
    let read = events.iter().filter_map(|numbered| match &numbered.event {
        Event::ReadBack(read) => Some(read),
        _ => None,
    });
    let read: Vec<_> = read.collect();
    assert_eq!(read.len(), 60, "20 times three members");
    for read in read {
        assert!(read.failed.is_empty() && read.hash.0 > 0, "{}: {}", read.member, read.failed);
    }
}
