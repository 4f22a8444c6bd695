//! Tests that twins are two ordinary labs with the same commands.

use lab_protocol::state::{ClientFrame, LabState, ServerFrame};
use lab_protocol::{Command, MemberNo};
use lab_sim::FramedLab;

const SECOND: u64 = 1_000_000;

fn frames(lab: &mut FramedLab) -> Vec<ServerFrame> {
    let encoded = std::iter::from_fn(|| lab.next_frame());
    encoded.map(|frame| ServerFrame::decode(&frame).expect("a frame")).collect()
}

/// Returns the state of the first cluster, and that of its twin.
fn states(lab: &mut FramedLab) -> Vec<LabState> {
    frames(lab);
    lab.receive(&ClientFrame::Resync.encode());
    let states = frames(lab).into_iter().filter_map(|frame| match frame {
        ServerFrame::State { state } | ServerFrame::TwinState { state, .. } => Some(*state),
        _ => None,
    });
    states.collect()
}

/// Runs a lab for three seconds. m3 is isolated after the first second.
fn run(fragment: &str) -> FramedLab {
    let mut lab = FramedLab::open(fragment, 7);
    lab.run_for(SECOND);
    let command = Command::Isolate { member: MemberNo(3) };
    lab.receive(&ClientFrame::Command { ticket: 1, command }.encode());
    lab.run_for(2 * SECOND);
    lab
}

#[test]
fn each_twin_equals_a_single_lab_with_its_setting() {
    let first = states(&mut run(""));
    for setting in ["pre-vote:off", "check-quorum:off", "election-timeout:500", "members:5"] {
        let second = states(&mut run(&setting.replace(':', "=")));
        let twins = states(&mut run(&format!("twin={setting}")));
        assert!(twins == [first.clone(), second].concat(), "{setting}");
    }
}

#[test]
fn a_branch_repeats_both_twins() {
    let mut lab = run("twin=pre-vote:off");
    let original = states(&mut lab);
    lab.receive(&ClientFrame::Branch { at_micros: SECOND / 2 }.encode());
    while lab.is_seeking() {
        lab.run_for(0);
    }
    lab.run_for(5 * SECOND / 2);
    assert!(states(&mut lab) == original);
}

#[test]
fn a_wrong_twin_and_a_refused_command_get_a_notice() {
    for (twin, part) in [
        ("pre-vote", "such as `pre-vote:off`"),
        ("colour:red", "`colour` is not a setting"),
        ("members:3", "choose another value"),
        ("members:1", "The twin has refused a command"),
    ] {
        let is_notice = |frame: &ServerFrame| matches!(frame, ServerFrame::Notice { text } if text.contains(part));
        assert!(frames(&mut run(&format!("twin={twin}"))).iter().any(is_notice), "{twin}");
    }
}
