//! Tests a lab with TLS and users on real processes. The scenarios `secured-*.toml` test its faults.

use std::path::Path;

use lab_orchestrator::engine::EngineName;
use lab_orchestrator::lab::{Lab, LabPlan};
use lab_orchestrator::security::Security;
use lab_orchestrator::session::Session;
use lab_orchestrator::workload;
use lab_protocol::state::terminal::LineResult;
use lab_protocol::{Authentication, Call, Command, Event, MemberNo, Outcome};
use testkit::{Programs, TIMEOUT, program};

fn plan(engine: EngineName, dir: &Path, members: u8, security: Security) -> LabPlan {
    let member = match engine {
        EngineName::RaftNode => program("raft-node"),
        EngineName::Etcd => Programs::find().etcd,
    };
    LabPlan {
        members: Some(members),
        dir: Some(dir.to_owned()),
        engine,
        security,
        // The default cost takes seconds in a debug build.
        node_args: vec!["--bcrypt-cost=4".into()],
        clients: Some(workload::make_clients()),
        ..LabPlan::of(member, 1)
    }
}

async fn wait_for_authentication(session: &Session, expected: Authentication) {
    let seen = session.until(TIMEOUT, |state| (state.authentication == expected).then_some(()));
    seen.await.unwrap_or_else(|why| panic!("{expected:?}: {why}"));
}

/// Runs a line. Returns its output, or its errors if it has failed.
async fn type_in(session: &Session, line: &str) -> Result<String, String> {
    session.submit(Command::Type { line: line.to_owned() }).await.expect(line);
    match session.state(|state| state.terminal.lines().next_back()?.result.clone()) {
        Some(LineResult::Said(said)) if said.code == 0 => Ok(said.out),
        Some(LineResult::Said(said)) => Err(said.errors),
        other => panic!("{line}: {other:?}"),
    }
}

async fn assert_denied(session: &Session, line: &str) {
    let errors = type_in(session, line).await.expect_err(line);
    assert!(errors.contains("permission denied"), "{line}: {errors}");
}

/// Returns all events so far.
async fn events(lab: &Lab) -> Vec<Event> {
    let events = lab.handle().journal().follow(0).next(usize::MAX).await.expect("the journal");
    events.iter().map(|numbered| numbered.event.clone()).collect()
}

/// Sets `$CTL` to the client that belongs to the engine.
async fn choose_client(session: &Session, engine: EngineName) {
    let client = if engine == EngineName::Etcd { "etcdctl" } else { "raft-ctl" };
    session.submit(Command::Type { line: format!("CTL={client}") }).await.expect("it is set");
}

async fn users_survive_a_resume_and_return_after_starting_over(engine: EngineName) {
    let dir = tempfile::tempdir().expect("a directory");
    let started = Session::start(plan(engine, dir.path(), 1, Security::Users), TIMEOUT).await;
    let (lab, session) = started.expect("it starts");
    wait_for_authentication(&session, Authentication::On).await;
    choose_client(&session, engine).await;
    for line in [
        "CERT_NAME=app $CTL put a kept",
        "$CTL user add bob:hunter2",
        "$CTL user grant-role bob app",
        // The password decides, not the name in the certificate.
        "CERT_NAME=guest $CTL --user bob:hunter2 get a",
    ] {
        type_in(&session, line).await.expect(line);
    }
    // The workload's user may not compact, so the lab does it as root.
    let compact = Command::invoke(MemberNo(1), Call::Compact { revision: 2 });
    session.submit(compact).await.expect("it returns");
    let journal = events(&lab).await;
    let is_ok = |event: &Event| matches!(event, Event::Returned { outcome: Outcome::Ok(_), .. });
    assert!(journal.iter().any(is_ok), "the compaction has failed");
    let journal = format!("{journal:?}");
    assert!(journal.contains("bob:***") && !journal.contains("hunter2"));
    lab.shutdown().await;

    let resumed = Session::start(plan(engine, dir.path(), 1, Security::Plain), TIMEOUT).await;
    let (lab, session) = resumed.expect("it resumes");
    choose_client(&session, engine).await;
    assert_denied(&session, "CERT_NAME=guest $CTL get a").await;
    assert_eq!(type_in(&session, "$CTL get a").await.as_deref(), Ok("a\nkept\n"));
    wait_for_authentication(&session, Authentication::On).await;
    type_in(&session, "$CTL auth disable").await.expect("root may do this");
    wait_for_authentication(&session, Authentication::Off).await;
    session.submit(Command::StartOver).await.expect("it starts over");
    wait_for_authentication(&session, Authentication::On).await;
    assert_denied(&session, "CERT_NAME=app $CTL user list").await;
    assert_eq!(type_in(&session, "$CTL user list").await.as_deref(), Ok("app\nroot\n"));
    lab.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_users_of_raft_node_survive_a_resume_and_return_after_starting_over() {
    users_survive_a_resume_and_return_after_starting_over(EngineName::RaftNode).await;
}

#[cfg(target_os = "linux")]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_users_of_etcd_survive_a_resume_and_return_after_starting_over() {
    users_survive_a_resume_and_return_after_starting_over(EngineName::Etcd).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_journal_has_the_messages_of_encrypted_links() {
    let dir = tempfile::tempdir().expect("a directory");
    let plan = plan(EngineName::RaftNode, dir.path(), 2, Security::Tls);
    let (lab, session) = Session::start(plan, TIMEOUT).await.expect("it starts");
    type_in(&session, "CERT_NAME=guest raft-ctl put a b").await.expect("there are no users");
    let refused = type_in(&session, "CERT_NAME=none raft-ctl --endpoints $M1 get a").await;
    assert!(refused.expect_err("it has no certificate").contains("certificate"));
    let has_entries = |event: &Event| matches!(event, Event::Message(it) if it.entries > 0);
    assert!(events(&lab).await.iter().any(has_entries));

    // A shell gets everything that a client needs.
    let script = "eval \"$(\"$0\" env --dir \"$1\")\" && \"$2\" --endpoints \"$ENDPOINTS\" get a";
    let mut shell = tokio::process::Command::new("sh");
    shell.args(["-c", script]).arg(program("raft-lab"));
    shell.arg(dir.path()).arg(program("raft-ctl"));
    let output = shell.output().await.expect("there is a shell");
    assert_eq!(output.stdout, b"a\nb\n", "{}", String::from_utf8_lossy(&output.stderr));
    lab.shutdown().await;
}

#[tokio::test]
async fn a_kept_cluster_without_tls_is_not_started_with_tls() {
    let dir = tempfile::tempdir().expect("a directory");
    let plan = |security| plan(EngineName::RaftNode, dir.path(), 1, security);
    Lab::start(plan(Security::Plain)).await.expect("it starts").shutdown().await;
    let error = Lab::start(plan(Security::Tls)).await.expect_err("it is refused").to_string();
    assert!(error.contains("without TLS") && error.contains("--fresh"), "{error}");
}
