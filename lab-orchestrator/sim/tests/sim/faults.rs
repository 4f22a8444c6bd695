//! Tests that the faults of a simulated lab have the same effects as on real processes.

use lab_protocol::state::LabState;
use lab_protocol::{
    Call, Command, CommandSource, Event, Fault, HeldOrder, Link, LinkCondition, Mangling, MemberNo,
    MessageKinds, Numbered, Outcome, Process, WorkloadSpec,
};
use lab_sim::{LabSettings, SimulatedLab};

const SECOND: u64 = 1_000_000;

/// Returns a lab with a leader.
fn lab(seed: u64) -> SimulatedLab {
    let settings = LabSettings { seed, ..LabSettings::default() };
    let mut lab = SimulatedLab::start(settings).expect("all members start");
    run_until(&mut lab, "a leader", |state| state.leader().is_some());
    lab
}

/// Runs the lab until a condition holds, at most 20 seconds.
fn run_until(lab: &mut SimulatedLab, what: &str, holds: impl Fn(&LabState) -> bool) {
    let limit = lab.now_micros() + 20 * SECOND;
    while !holds(lab.state()) {
        assert!(lab.now_micros() < limit, "not reached in 20 seconds: {what}");
        lab.run_until(lab.now_micros() + 10_000);
    }
}

/// Submits a command that must not be refused at once.
fn submit(lab: &mut SimulatedLab, command: &Command) {
    let id = lab.submit(CommandSource::Page, command);
    let events = lab.take_events();
    let refused = events.iter().find_map(|event| match &event.event {
        Event::Refused { id: refused, why } if *refused == id => Some(why.clone()),
        _ => None,
    });
    assert_eq!(refused, None, "{command:?}");
}

fn run_seconds(lab: &mut SimulatedLab, seconds: u64) -> Vec<Numbered> {
    lab.run_until(lab.now_micros() + seconds * SECOND);
    lab.take_events()
}

/// The leader, and a follower.
fn leader_and_follower(lab: &SimulatedLab) -> (MemberNo, MemberNo) {
    let leader = lab.state().leader().expect("a leader");
    let follower = (1..=3).map(MemberNo).find(|member| *member != leader);
    (leader, follower.expect("three members"))
}

fn put(member: MemberNo) -> Command {
    Command::invoke(member, Call::Put { key: "k".into(), value: "v".into() })
}

fn outcomes(events: &[Numbered]) -> Vec<&Outcome> {
    let returned = events.iter().filter_map(|event| match &event.event {
        Event::Returned { outcome, .. } => Some(outcome),
        _ => None,
    });
    returned.collect()
}

#[test]
fn a_held_message_arrives_only_after_its_release() {
    let mut lab = lab(1);
    let (leader, follower) = leader_and_follower(&lab);
    let link = Link { from: leader, to: follower };
    submit(&mut lab, &Command::SetLink { link, condition: LinkCondition::Held });
    run_until(&mut lab, "two held messages", |state| state.held.len() >= 2);
    let held: Vec<_> = lab.state().held.keys().copied().collect();
    submit(&mut lab, &Command::Held { number: held[0], order: HeldOrder::Release });
    submit(&mut lab, &Command::Held { number: held[1], order: HeldOrder::Drop });
    assert!(held[..2].iter().all(|number| !lab.state().held.contains_key(number)));
    run_until(&mut lab, "a third held message", |state| !state.held.is_empty());
    submit(&mut lab, &Command::SetLink { link, condition: LinkCondition::Open });
    assert!(lab.state().held.is_empty());
}

#[test]
fn dropped_appends_keep_a_follower_behind_until_the_link_is_healed() {
    let mut lab = lab(2);
    let (leader, follower) = leader_and_follower(&lab);
    let link = Link { from: leader, to: follower };
    let (how, percent, only) = (Mangling::Drop, 100, MessageKinds::Appends);
    let condition = LinkCondition::Mangled { how, percent, only };
    submit(&mut lab, &Command::SetLink { link, condition });
    submit(&mut lab, &put(leader));
    run_seconds(&mut lab, 2);
    let applied = |state: &LabState, member| {
        state.members[&member].status.as_ref().map(|status| status.applied)
    };
    assert!(applied(lab.state(), follower) < applied(lab.state(), leader));
    assert_eq!(lab.state().leader(), Some(leader), "heartbeats still arrive");
    submit(&mut lab, &Command::UndoFaults);
    run_until(&mut lab, "equal members", |state| {
        applied(state, follower) == applied(state, leader)
    });
}

#[test]
fn a_client_waits_for_an_answer_that_its_link_holds() {
    let mut lab = lab(3);
    let (leader, _) = leader_and_follower(&lab);
    let link = Link { from: leader, to: MemberNo::CLIENTS };
    submit(&mut lab, &Command::SetLink { link, condition: LinkCondition::Held });
    submit(&mut lab, &put(leader));
    assert_eq!(outcomes(&run_seconds(&mut lab, 1)), Vec::<&Outcome>::new());
    submit(&mut lab, &Command::SetLink { link, condition: LinkCondition::Open });
    let read = Command::invoke(leader, Call::Get { key: "k".into(), serializable: false });
    submit(&mut lab, &read);
    let events = run_seconds(&mut lab, 1);
    let answered = outcomes(&events);
    assert!(answered.iter().all(|outcome| outcome.is_ok()), "{answered:?}");
}

#[test]
fn clients_whose_connections_are_reset_connect_to_other_members() {
    let mut lab = lab(4);
    let (leader, _) = leader_and_follower(&lab);
    submit(&mut lab, &Command::SetWorkload { spec: WorkloadSpec::default() });
    run_seconds(&mut lab, 1);
    let link = Link { from: MemberNo::CLIENTS, to: leader };
    submit(&mut lab, &Command::ResetLink { link });
    let events = run_seconds(&mut lab, 1);
    let moved = |event: &&Numbered| matches!(event.event, Event::Reconnected { from, .. } if from == leader);
    assert_eq!(events.iter().filter(moved).count(), 2, "two clients prefer each member");
}

#[test]
fn the_others_replace_a_leader_whose_clock_stands_still() {
    let mut lab = lab(5);
    let (leader, _) = leader_and_follower(&lab);
    submit(&mut lab, &Command::Inject { fault: Fault::FrozenClock { member: leader } });
    run_until(&mut lab, "a new leader", |state| {
        state.leader().is_some_and(|other| other != leader)
    });
    submit(&mut lab, &Command::GrantTicks { member: leader, ticks: 3 });
    submit(&mut lab, &Command::Lift { fault: Fault::FrozenClock { member: leader } });
    run_seconds(&mut lab, 2);
    assert!(lab.state().leader().is_some());
}

#[test]
fn a_member_ends_when_its_disk_fails_and_starts_after_the_repair() {
    let mut lab = lab(6);
    let (leader, follower) = leader_and_follower(&lab);
    let fault = Fault::FailingSync { member: follower };
    submit(&mut lab, &Command::Inject { fault });
    submit(&mut lab, &put(leader));
    run_until(&mut lab, "the member has ended", |state| {
        matches!(state.members[&follower].process, Process::Down { asked: false, .. })
    });
    submit(&mut lab, &Command::Lift { fault });
    submit(&mut lab, &Command::Restart { member: follower });
    run_seconds(&mut lab, 1);
    assert!(matches!(lab.state().members[&follower].process, Process::Up { .. }));
}

#[test]
fn a_member_with_another_token_is_not_part_of_the_cluster() {
    let hold_back = (1..=3).map(MemberNo).collect();
    let settings = LabSettings { hold_back, ..LabSettings::default() };
    let mut lab = SimulatedLab::start(settings).expect("nothing starts yet");
    let third = MemberNo(3);
    submit(&mut lab, &Command::SetToken { member: third, token: "mistyped".into() });
    for member in (1..=3).map(MemberNo) {
        submit(&mut lab, &Command::Restart { member });
    }
    run_seconds(&mut lab, 5);
    let leader = |lab: &SimulatedLab, member| {
        lab.state().members[&member].status.as_ref().and_then(|status| status.leader)
    };
    assert_eq!(leader(&lab, MemberNo(1)), None, "the first election needs all members");
    assert_eq!(leader(&lab, third), None);
    submit(&mut lab, &Command::Stop { member: third });
    submit(&mut lab, &Command::Wipe { member: third });
    submit(&mut lab, &Command::SetToken { member: third, token: String::new() });
    submit(&mut lab, &Command::Restart { member: third });
    run_seconds(&mut lab, 5);
    assert!(leader(&lab, third).is_some());
    assert_eq!(leader(&lab, third), leader(&lab, MemberNo(1)));
}
