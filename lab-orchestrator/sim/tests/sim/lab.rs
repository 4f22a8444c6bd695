//! Tests that the simulated lab answers commands with the expected events.

use lab_protocol::state::{LabState, Standing};
use lab_protocol::{
    Call, Command, CommandId, CommandSource, Event, FAULT_KINDS, LinkCondition, MakeFault,
    MemberNo, Numbered, Outcome, Process, WorkloadSpec,
};
use lab_sim::{LabSettings, SimulatedLab};

const SECOND: u64 = 1_000_000;

fn lab(seed: u64, members: u8) -> SimulatedLab {
    let settings = LabSettings { seed, members, ..LabSettings::default() };
    SimulatedLab::start(settings).expect("all members start")
}

/// Runs the lab until a condition holds, at most ten seconds.
fn run_until(lab: &mut SimulatedLab, what: &str, holds: impl Fn(&LabState) -> bool) {
    let limit = lab.now_micros() + 10 * SECOND;
    while !holds(lab.state()) {
        assert!(lab.now_micros() < limit, "not reached in ten seconds: {what}");
        lab.run_until(lab.now_micros() + 10_000);
    }
}

fn submit(lab: &mut SimulatedLab, command: &Command) -> CommandId {
    lab.submit(CommandSource::Page, command)
}

/// Returns why a command was refused, or `None` if it is done.
fn result(events: &[Numbered], id: CommandId) -> Option<String> {
    let result = events.iter().find_map(|event| match &event.event {
        Event::Done { id: done } if *done == id => Some(None),
        Event::Refused { id: refused, why } if *refused == id => Some(Some(why.clone())),
        _ => None,
    });
    result.expect("the command has ended")
}

#[test]
fn a_crashed_leader_is_replaced_and_no_acknowledged_write_is_lost() {
    let mut lab = lab(1, 3);
    run_until(&mut lab, "a leader", |state| state.leader().is_some());
    submit(&mut lab, &Command::SetWorkload { spec: WorkloadSpec::default() });
    lab.run_until(lab.now_micros() + SECOND);
    let first = lab.state().leader().expect("still a leader");
    submit(&mut lab, &Command::Crash { member: first });
    run_until(&mut lab, "a new leader", |state| {
        state.leader().is_some_and(|leader| leader != first)
    });
    submit(&mut lab, &Command::Restart { member: first });
    lab.run_until(lab.now_micros() + SECOND);
    submit(&mut lab, &Command::SetWorkload { spec: WorkloadSpec::idle() });
    lab.run_until(lab.now_micros() + SECOND);
    let read = submit(&mut lab, &Command::ReadBack);
    lab.run_until(lab.now_micros() + SECOND);

    let events = lab.take_events();
    assert_eq!(result(&events, read), None);
    assert!(events.windows(2).all(|two| two[0].seq + 1 == two[1].seq));
    let reads: Vec<_> = events
        .iter()
        .filter_map(|event| match &event.event {
            Event::ReadBack(read) => Some(read),
            _ => None,
        })
        .collect();
    assert_eq!(reads.len(), 3, "{reads:?}");
    assert!(reads.windows(2).all(|two| two[0].rows == two[1].rows && two[0].hash == two[1].hash));
    let written =
        |event: &&Numbered| matches!(&event.event, Event::Returned { outcome: Outcome::Ok(_), .. });
    assert!(events.iter().filter(written).count() > 200);
    let mut checks = lab_check::checks_of_lifetime();
    for event in &events {
        checks.iter_mut().for_each(|check| check.observe(event));
    }
    for check in &checks {
        let result = check.verdict();
        assert!(!result.is_violated(), "{result:?}");
    }
}

#[test]
fn the_same_commands_give_the_same_events() {
    let run = |seed| {
        let mut lab = lab(seed, 5);
        submit(&mut lab, &Command::SetWorkload { spec: WorkloadSpec::default() });
        lab.run_until(2 * SECOND);
        submit(&mut lab, &Command::Isolate { member: MemberNo(2) });
        lab.run_until(5 * SECOND);
        submit(&mut lab, &Command::UndoFaults);
        lab.run_until(6 * SECOND);
        lab.take_events()
    };
    let (one, again, other) = (run(3), run(3), run(4));
    assert_eq!(one, again);
    assert_ne!(one, other);
}

#[test]
fn members_are_added_promoted_and_removed() {
    let mut lab = lab(2, 3);
    run_until(&mut lab, "a leader", |state| state.leader().is_some());
    let add = submit(&mut lab, &Command::AddMember { learner: true });
    lab.run_until(lab.now_micros() + 3 * SECOND);
    let fourth = MemberNo(4);
    assert_eq!(lab.state().members[&fourth].standing, Standing::Learner);
    let promote = submit(&mut lab, &Command::PromoteMember { member: fourth });
    run_until(&mut lab, "m4 votes", |state| state.members[&fourth].standing == Standing::Voter);
    let remove = submit(&mut lab, &Command::RemoveMember { member: MemberNo(1) });
    run_until(&mut lab, "m1 has ended", |state| {
        matches!(state.members[&MemberNo(1)].process, Process::Down { .. })
    });
    lab.run_until(lab.now_micros() + SECOND);
    let events = lab.take_events();
    for id in [add, promote, remove] {
        assert_eq!(result(&events, id), None);
    }
}

#[test]
fn a_call_to_an_isolated_leader_ends_only_after_the_links_are_healed() {
    let mut lab = lab(5, 3);
    run_until(&mut lab, "a leader", |state| state.leader().is_some());
    let leader = lab.state().leader().expect("a leader");
    submit(&mut lab, &Command::Isolate { member: leader });
    let call = Call::Put { key: "k".into(), value: "v".into() };
    let put = submit(&mut lab, &Command::invoke(leader, call));
    lab.run_until(lab.now_micros() + SECOND);
    let early = lab.take_events();
    assert!(!early.iter().any(|event| event.event == Event::Done { id: put }));
    submit(&mut lab, &Command::UndoFaults);
    lab.run_until(lab.now_micros() + 10 * SECOND);
    assert_eq!(result(&lab.take_events(), put), None);
}

#[test]
fn commands_that_are_not_simulated_are_refused_with_the_reason() {
    let mut lab = lab(1, 3);
    let typed =
        submit(&mut lab, &Command::Type { line: "etcdctl --endpoints $M1 user list".into() });
    let why = result(&lab.take_events(), typed).expect("refused");
    assert!(why.contains("not simulated") && why.contains("raft-lab up"), "{why}");
    let link = lab_protocol::Link { from: MemberNo(1), to: MemberNo(2) };
    let half_open =
        submit(&mut lab, &Command::SetLink { link, condition: LinkCondition::HalfOpen });
    assert!(result(&lab.take_events(), half_open).is_some());
}

#[test]
fn the_description_of_each_fault_says_whether_it_is_simulated() {
    let link = lab_protocol::Link { from: MemberNo(1), to: MemberNo(2) };
    for kind in FAULT_KINDS {
        let amounts = [kind.amount.as_ref().map_or(0, |amount| amount.usual); 2];
        let fault = match kind.make {
            MakeFault::Member(make) => make(MemberNo(1), amounts),
            MakeFault::Link(make) => make(link, amounts),
        };
        let mut lab = lab(1, 3);
        let injected = submit(&mut lab, &Command::Inject { fault });
        let is_simulated = lab.not_simulated(injected).is_none();
        assert_eq!(kind.is_simulated, is_simulated, "`is_simulated` of {}", kind.name);
    }
}

#[test]
fn a_lab_that_starts_over_has_a_new_cluster_and_no_open_commands() {
    let mut lab = lab(5, 3);
    run_until(&mut lab, "a leader", |state| state.leader().is_some());
    let leader = lab.state().leader().expect("a leader");
    submit(&mut lab, &Command::Isolate { member: leader });
    let call = Call::Put { key: "k".into(), value: "v".into() };
    let put = submit(&mut lab, &Command::invoke(leader, call.clone()));
    let start_over = submit(&mut lab, &Command::StartOver);
    run_until(&mut lab, "a leader of the new cluster", |state| state.leader().is_some());
    let leader = lab.state().leader().expect("a leader");
    let again = submit(&mut lab, &Command::invoke(leader, call));
    lab.run_until(lab.now_micros() + SECOND);
    let events = lab.take_events();
    assert!(events.windows(2).all(|two| two[0].seq + 1 == two[1].seq));
    assert!(events.windows(2).all(|two| two[0].at_micros <= two[1].at_micros));
    assert_eq!(result(&events, put).as_deref(), Some("the lab started over meanwhile"));
    assert_eq!((result(&events, start_over), result(&events, again)), (None, None));
}

/// Types a text, and returns its output, its refusals and the notes about members that ended.
fn type_text(lab: &mut SimulatedLab, text: &str) -> String {
    lab.take_events();
    submit(lab, &Command::Type { line: text.into() });
    let (mut open, mut output) = (text.split(';').count(), String::new());
    let limit = lab.now_micros() + 10 * SECOND;
    while open > 0 {
        assert!(lab.now_micros() < limit, "no end in ten seconds: {text}");
        lab.run_until(lab.now_micros() + 10_000);
        for Numbered { event, .. } in lab.take_events() {
            open -= usize::from(matches!(event, Event::Done { .. } | Event::Refused { .. }));
            match event {
                Event::Said(said) => output.extend([said.out, said.errors]),
                Event::Refused { why: text, .. } | Event::Note { text } => output.push_str(&text),
                _ => {}
            }
        }
    }
    output
}

/// Types each text. Its output must contain the expected words. `ctl` asks the member m1.
fn check_lines(lab: &mut SimulatedLab, lines: &[(&str, &str)]) {
    for (text, expected) in lines {
        let output = type_text(lab, &text.replace("ctl ", "etcdctl --endpoints $M1 "));
        assert!(output.contains(expected), "{text}: {output}");
    }
}

#[test]
fn the_terminal_runs_the_commands_of_raft_ctl() {
    check_lines(
        &mut lab(1, 3),
        &[
            ("ctl put a 1; ctl put a 2; ctl get a", "OK\nOK\na\n2\n"),
            ("ctl put a", "needs 1 argument and input from stdin"),
            ("ctl compact 3 --physical; ctl get a --rev 2", "has been compacted"),
            ("ctl defrag --cluster", "Finished defragmenting etcd member[http://192.0.2.3:2379]"),
            ("ctl member list", "started, m2, http://m2.test:2380, http://192.0.2.2:2379"),
            ("ctl endpoint health --cluster", "192.0.2.2:2379 is healthy"),
            ("ctl endpoint hashkv -w table", "HASH"),
            ("ctl endpoint status --endpoints $M4 --command-timeout 1s", "deadline exceeded"),
            ("ctl lease grant 60; ctl lease list", "found 1 leases"),
            ("ctl help snapshot restore", "--bump-revision"),
            ("ctl gte a", "unknown command \"gte\""),
            ("ctl snapshot save x.db; cp x.db y.db; rm x.db; ls", "m3.etcd/\n       "),
            ("ctl snapshot status y.db -w json", "\"revision\":3"),
            ("ctl snapshot status x.db", "no such file or directory"),
            ("ctl snapshot save no/x.db", "could not open no/x.db.part"),
            ("ctl snapshot restore y.db --data-dir m1.etcd", "not empty"),
            ("ctl snapshot restore m1.etcd/member/snap/db", "snapshot missing hash"),
            ("rm -r m1.etcd", "m1 runs on m1.etcd"),
            ("cat ../x", "only files in the working directory"),
        ],
    );
}

#[test]
fn a_member_that_is_started_by_hand_makes_the_checks_of_raft_node() {
    let mut lab = lab(1, 3);
    check_lines(&mut lab, &[("ctl put a 1", "OK")]);
    lab.run_until(lab.now_micros() + SECOND);
    submit(&mut lab, &Command::Crash { member: MemberNo(1) });
    let as_new = "raft-node --name m1 --initial-cluster $CLUSTER --initial-cluster-token $TOKEN";
    check_lines(
        &mut lab,
        &[
            ("raft-node --name m1 --colour", "flag provided but not defined: -colour"),
            ("raft-node --name m1 --listen-peer-urls $M2_LISTEN", "not simulated"),
            ("raft-node --name m1 --data-dir m2.etcd", "another process uses the data directory"),
            ("raft-node --name m1 --force-new-cluster", "--force-new-cluster is refused"),
            ("cp -r m1.etcd kept; rm -r m1.etcd; ls kept/member", "state.redb"),
            (as_new, "has already been bootstrapped"),
            ("raft-node --name m1 --data-dir kept; ctl get a", "a\n1\n"),
        ],
    );
}

#[test]
fn backups_are_pruned_and_a_damaged_one_is_set_apart() {
    let mut lab = lab(1, 3);
    submit(&mut lab, &Command::SetBackups { every_millis: 1_000, keep: 2, verify: true });
    lab.run_until(3 * SECOND + SECOND / 2);
    assert_eq!(type_text(&mut lab, "ls backups").lines().count(), 2);
    submit(&mut lab, &Command::DamageSnapshot { name: "$BACKUP".into() });
    lab.run_until(lab.now_micros() + SECOND);
    check_lines(
        &mut lab,
        &[("ls backups", ".db.damaged"), ("ctl snapshot restore $BACKUP", "into default.etcd")],
    );
}
