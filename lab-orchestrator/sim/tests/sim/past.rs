//! Tests that a moment of the past is shown as it was, and that the page can change the speed of a
//! simulated lab, make branches and share a run.

use lab_protocol::state::{
    ClientFrame, LabState, LandmarkKind, MAX_PAST_BYTES, Pace, Past, ServerFrame,
};
use lab_protocol::{Command, CommandSource, MemberNo, WorkloadSpec};
use lab_sim::{FramedLab, LabSettings, SimulatedLab};

const SECOND: u64 = 1_000_000;

/// Returns the kept state at a moment.
fn state_at(past: &Past, at_micros: u64) -> LabState {
    let found = past.state_at(at_micros, |state, event| {
        state.apply(event, true);
    });
    let (shown_micros, state) = found.expect("a kept moment");
    assert_eq!(shown_micros, at_micros);
    state
}

#[test]
fn each_kept_moment_has_the_state_that_the_lab_had_then() {
    let mut lab =
        SimulatedLab::start(LabSettings { members: 5, ..LabSettings::default() }).expect("starts");
    lab.submit(CommandSource::Page, &Command::SetWorkload { spec: WorkloadSpec::default() });
    let mut past = Past::default();
    past.begin(lab.state());
    lab.take_events();
    let mut live = Vec::new();
    for batch in 0..1_000_u64 {
        match batch {
            300 => {
                let leader = lab.state().leader().expect("a leader");
                lab.submit(CommandSource::Page, &Command::Crash { member: leader });
            }
            500 => {
                lab.submit(CommandSource::Page, &Command::Isolate { member: MemberNo(2) });
            }
            700 => {
                lab.submit(CommandSource::Page, &Command::UndoFaults);
            }
            _ => {}
        }
        lab.run_until(lab.now_micros() + 33_000);
        past.add(&lab.take_events(), lab.state());
        if batch % 50 == 7 {
            live.push((lab.now_micros(), lab.state().clone()));
        }
    }
    assert_eq!(live.len(), 20);
    let ten_minutes = past.bytes() as u64 * 600 * SECOND / lab.now_micros();
    assert!(ten_minutes < MAX_PAST_BYTES as u64, "ten minutes need {ten_minutes} bytes");
    for (at_micros, state) in live {
        assert_eq!(state_at(&past, at_micros), state, "at {at_micros} µs");
    }
    let mut kinds = Vec::new();
    let mut at_micros = 0;
    while let Some(next) = past.next_landmark(at_micros) {
        assert_eq!(past.previous_landmark(next.at_micros + 1), Some(next));
        if next.kind == LandmarkKind::Election {
            assert!(state_at(&past, next.at_micros).leader().is_some(), "at {}", next.at_micros);
        }
        at_micros = next.at_micros;
        kinds.push(next.kind);
    }
    let count = |kind| kinds.iter().filter(|known| **known == kind).count();
    assert!(count(LandmarkKind::Election) >= 2, "{kinds:?}");
    assert_eq!(count(LandmarkKind::Fault), 2, "a crash and an isolation: {kinds:?}");
}

#[test]
fn a_second_return_to_the_same_moment_needs_no_memory() {
    let mut lab = SimulatedLab::start(LabSettings::default()).expect("starts");
    let mut past = Past::default();
    past.begin(lab.state());
    lab.take_events();
    lab.run_until(3 * SECOND);
    past.add(&lab.take_events(), lab.state());
    past.return_to(lab.state());
    let bytes = past.bytes();
    past.return_to(lab.state());
    assert_eq!(past.bytes(), bytes);
    assert_eq!(&state_at(&past, lab.state().at_micros), lab.state());
}

/// Returns the frames for the page.
fn frames(lab: &mut FramedLab) -> Vec<ServerFrame> {
    std::iter::from_fn(|| lab.next_frame())
        .map(|frame| ServerFrame::decode(&frame).expect("a frame"))
        .collect()
}

fn newest_time(frames: &[ServerFrame]) -> Option<u64> {
    frames.iter().rev().find_map(|frame| match frame {
        ServerFrame::Pace { now_micros, .. } | ServerFrame::Events { now_micros, .. } => {
            Some(*now_micros)
        }
        _ => None,
    })
}

#[test]
fn the_page_sets_the_speed_and_goes_from_event_to_event() {
    let mut lab = FramedLab::open("", 1);
    lab.run_for(3 * SECOND);
    let frames_so_far = frames(&mut lab);
    assert!(frames_so_far.iter().any(|frame| matches!(frame, ServerFrame::Pace { .. })));
    let set_pace = |lab: &mut FramedLab, paused, percent| {
        lab.receive(&ClientFrame::Pace(Pace { paused, percent }).encode());
        newest_time(&frames(lab)).expect("an answer")
    };
    assert_eq!(set_pace(&mut lab, false, 1), 3 * SECOND);
    (0..1_000).for_each(|_| lab.run_for(1_050));
    assert_eq!(set_pace(&mut lab, false, 5_000), 3 * SECOND + 10_500, "a hundredth");
    lab.run_for(SECOND / 10);
    let paused_at = set_pace(&mut lab, true, 5_000);
    assert_eq!(paused_at, 8 * SECOND + 10_500, "50 times");
    lab.run_for(SECOND);
    assert_eq!(frames(&mut lab), [], "time stands still");

    let mut last = paused_at;
    for _ in 0..50 {
        lab.receive(&ClientFrame::Step.encode());
        let step = frames(&mut lab);
        let now = newest_time(&step).expect("a new time");
        assert!(now >= last && now < last + SECOND, "from {last} to {now}");
        let events = step.iter().find_map(|frame| match frame {
            ServerFrame::Events { events, .. } => Some(events),
            _ => None,
        });
        assert!(events.is_some_and(|events| !events.is_empty()), "{step:?}");
        last = now;
    }
    assert!(last < paused_at + SECOND, "50 steps are a short time");
}

/// Sends a frame, waits for the end of a seek, and returns the lab's frames.
fn send(lab: &mut FramedLab, frame: &ClientFrame) -> Vec<ServerFrame> {
    lab.receive(&frame.encode());
    while lab.is_seeking() {
        lab.run_for(0);
    }
    frames(lab)
}

fn submit(lab: &mut FramedLab, command: Command) {
    send(lab, &ClientFrame::Command { ticket: 1, command });
}

fn state(lab: &mut FramedLab) -> LabState {
    match send(lab, &ClientFrame::Resync).pop() {
        Some(ServerFrame::State { state }) => *state,
        other => panic!("no state: {other:?}"),
    }
}

/// Returns the address of a moment. It contains the hash of the events.
fn address(lab: &mut FramedLab, at_micros: u64) -> String {
    match send(lab, &ClientFrame::Share { at_micros }).pop() {
        Some(ServerFrame::Address { fragment, .. }) => fragment,
        other => panic!("no address: {other:?}"),
    }
}

/// Returns a lab at 4 s. m1 crashed at 1 s and restarted at 3 s.
fn after_a_crash() -> FramedLab {
    let mut lab = FramedLab::open("seed=1", 0);
    lab.run_for(SECOND);
    submit(&mut lab, Command::Crash { member: MemberNo(1) });
    lab.run_for(2 * SECOND);
    submit(&mut lab, Command::Restart { member: MemberNo(1) });
    lab.run_for(SECOND);
    lab
}

#[test]
fn a_branch_without_new_commands_repeats_the_original() {
    let mut lab = after_a_crash();
    let original = (address(&mut lab, u64::MAX), state(&mut lab));
    send(&mut lab, &ClientFrame::Branch { at_micros: 2 * SECOND });
    let branch = state(&mut lab);
    assert!(branch.at_micros <= 2 * SECOND && branch.at_micros > SECOND);
    // The events must not depend on the parts in which the time passes.
    (0..640).for_each(|_| lab.run_for(3_125));
    assert_eq!((address(&mut lab, u64::MAX), state(&mut lab)), original);
}

#[test]
fn a_command_changes_only_its_own_branch() {
    let mut lab = after_a_crash();
    let original = state(&mut lab);
    send(&mut lab, &ClientFrame::Branch { at_micros: SECOND / 2 });
    submit(&mut lab, Command::Isolate { member: MemberNo(2) });
    lab.run_for(SECOND);
    let second = state(&mut lab);
    let switched = send(&mut lab, &ClientFrame::Switch { number: 1 });
    let Some(ServerFrame::Branches { all, .. }) = switched.first() else { panic!("no branches") };
    assert_eq!(all[0].commands, ["crash m1", "restart m1"]);
    assert_eq!(all[1].commands, ["isolate m2"]);
    assert_eq!(state(&mut lab), original);
    send(&mut lab, &ClientFrame::Switch { number: 2 });
    assert_eq!(state(&mut lab), second);
}

#[test]
fn a_seek_begins_only_at_an_earlier_position_of_the_same_branch() {
    let mut other = FramedLab::open("seed=1", 0);
    other.run_for(SECOND);
    let before_the_crash = other.position();
    other.run_for(1);
    let mut lab = after_a_crash();
    lab.receive(&ClientFrame::Branch { at_micros: 3 * SECOND }.encode());
    assert_eq!(lab.micros_to_seek(&before_the_crash), Some(2 * SECOND));
    assert_eq!(lab.micros_to_seek(&other.position()), None, "it has missed the crash");
    assert_eq!(lab.micros_to_seek(&lab.position()), None, "it is after the target");
}

#[test]
fn a_shared_address_pauses_at_its_moment_and_reports_a_different_run() {
    let open = |fragment: &str| {
        let mut lab = FramedLab::open(fragment, 0);
        (0..3).for_each(|_| lab.run_for(SECOND / 2));
        let notice = frames(&mut lab).into_iter().find_map(|frame| match frame {
            ServerFrame::Notice { text } => Some(text),
            _ => None,
        });
        (address(&mut lab, u64::MAX), notice.unwrap_or_default())
    };
    let shared = address(&mut after_a_crash(), 2_345_678);
    assert_eq!(open(&shared), (shared.clone(), String::new()));
    assert!(open(&shared.replace("seed=1", "seed=2")).1.contains("differs from the shared one"));
    assert!(open("members=0").1.contains("from 1 to 9"));
}

/// A real lab cuts the links one after the other.
#[test]
fn the_landmark_of_a_partition_is_after_its_last_cut() {
    use lab_protocol::{Event, Link, LinkCondition, Numbered};
    let lab = SimulatedLab::start(LabSettings::default()).expect("a lab");
    let (mut state, mut past) = (lab.state().clone(), Past::default());
    past.begin(&state);
    for (at_micros, (from, to)) in (1_000_001..).zip([(1, 2), (2, 1), (1, 3), (3, 1)]) {
        let link = Link { from: MemberNo(from), to: MemberNo(to) };
        let event = Event::LinkChanged { link, condition: LinkCondition::Cut };
        let numbered = Numbered { seq: state.seq + 1, at_micros, event };
        state.apply(&numbered, true);
        past.add(&[numbered], &state);
    }
    assert_eq!(past.next_landmark(0).map(|it| it.at_micros), Some(1_000_004));
}
