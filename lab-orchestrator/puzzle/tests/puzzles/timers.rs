//! Compares the timers of the first track with the members' drivers, and with their causes.

use lab_protocol::state::puzzle::{Board, LessonStep, Timer};
use lab_protocol::{Command, CommandSource, MemberNo};
use lab_puzzle::play_lesson;
use lab_sim::{LabSettings, SimulatedLab};
use libtest_mimic::Trial;
use node_protocol::Status;

use crate::track::{all_files, flying, play};

/// A tenth of the time between two heartbeats in a lesson.
const TICK_MICROS: u64 = 20_000;

pub(crate) fn tests() -> Vec<Trial> {
    let tests: [(&str, fn()); 4] = [
        ("each_arc_is_the_timer_of_its_driver", each_arc_is_the_timer_of_its_driver),
        ("heartbeats_fill_the_arcs", heartbeats_fill_the_arcs),
        ("a_vote_fills_the_arc", a_vote_fills_the_arc),
        ("no_arc_grows_without_a_cause", no_arc_grows_without_a_cause),
    ];
    let trial = |(name, test): (&str, fn())| {
        Trial::test(format!("track::timers::{name}"), move || {
            test();
            Ok(())
        })
    };
    tests.map(trial).into()
}

fn timer(board: &Board, member: usize) -> Timer {
    board.members[member - 1].timer.expect("a timer")
}

fn is_full(timer: Timer) -> bool {
    timer.left_micros == timer.whole_micros
}

/// Returns the first step of the lesson on elections with this move, and the step after it.
fn around(id: &str) -> [LessonStep; 2] {
    let steps = play("one-election").steps;
    let offers = |step: &LessonStep| step.offer.as_ref().is_some_and(|offer| offer.id == id);
    let position = steps.iter().position(offers).expect("a step");
    [steps[position].clone(), steps[position + 1].clone()]
}

/// Returns the timers of m2 and m3 in a lab whose clocks run freely, after the crash of m1.
fn timers_of_free_lab(seed: u8) -> [u64; 2] {
    let seed = LabSettings::seed_with_m1_leading(3, seed);
    let settings = LabSettings {
        seed,
        heartbeat_millis: 200,
        pre_vote: false,
        check_quorum: false,
        ..LabSettings::default()
    };
    let mut lab = SimulatedLab::start(settings).expect("it starts");
    lab.run_until(800_000);
    lab.submit(CommandSource::Page, &Command::Crash { member: MemberNo(1) });
    [MemberNo(2), MemberNo(3)].map(|member| {
        let mut status = Status::default_at(0);
        lab.parts(member).expect("it runs").replica.driver().fill_status(&mut status);
        u64::from(status.election_timeout_ticks) * TICK_MICROS
    })
}

/// The arcs have the lengths that the drivers draw, and the shorter one ends in its last tick.
fn each_arc_is_the_timer_of_its_driver() {
    for seed in 0..6 {
        let lengths = timers_of_free_lab(seed);
        let race = |first: usize| {
            let file = format!(
                "[[scene]]\nmembers = 3\nseed = {seed}\nsetup = ['hold m2-m3', 'crash m1']\n\
                 step = [{{ say = '', shows = ['roles', 'timers'], do = ['timeout m{first}'] }}, {{ say = '' }}]"
            );
            play_lesson(file.as_bytes()).map(|lesson| lesson.steps)
        };
        for (own, other) in [(2, 3), (3, 2)] {
            let steps = race(own);
            assert_eq!(steps.is_ok(), lengths[own - 2] < lengths[other - 2], "{seed}: {steps:?}");
            let Ok([before, after]) = steps.as_deref() else { continue };
            assert_eq!([2, 3].map(|member| timer(&before.board, member).whole_micros), lengths);
            let lead = lengths[other - 2] - lengths[own - 2];
            for frame in &after.frames {
                assert_eq!(frame.members[own - 1].piece.classes(), "follower");
                assert_eq!(timer(frame, own).left_micros + lead, timer(frame, other).left_micros);
            }
            let last = after.frames.last().expect("a frame");
            assert_eq!(timer(last, own).left_micros, TICK_MICROS);
            assert_eq!(after.board.members[own - 1].piece.classes(), "candidate");
            assert_eq!(timer(&after.board, other).left_micros, lead);
        }
    }
}

fn heartbeats_fill_the_arcs() {
    let [_, after] = around("wait");
    let boards = Vec::from_iter(after.frames.iter().chain([&after.board]));
    assert_eq!(boards.len(), 4);
    for pair in boards.chunks(2) {
        let texts = Vec::from_iter(flying(pair[0]).map(|message| &message.text));
        assert_eq!(texts, ["heartbeat", "heartbeat"]);
        assert_eq!(pair[0].members[0].timer, None);
        for member in [2, 3] {
            assert!(!is_full(timer(pair[0], member)) && is_full(timer(pair[1], member)));
        }
    }
}

fn a_vote_fills_the_arc() {
    let [before, after] = around("deliver-m2-m3");
    let nearly_over = timer(&before.board, 3);
    assert!(nearly_over.left_micros * 3 < nearly_over.whole_micros);
    assert!(after.frames.iter().all(|frame| timer(frame, 3) == nearly_over));
    assert!(after.board.members[2].notes.contains(&"voted for m2".to_owned()));
    assert!(is_full(timer(&after.board, 3)));
}

/// An arc grows only after a message has flown to its member, or after it has run out.
fn no_arc_grows_without_a_cause() {
    for name in &all_files() {
        for pair in play(name).steps.windows(2).filter(|pair| pair[0].offer.is_some()) {
            let boards =
                [&pair[0].board].into_iter().chain(&pair[1].frames).chain([&pair[1].board]);
            for change in Vec::from_iter(boards).windows(2) {
                for (position, (old, new)) in
                    (0..).zip(change[0].members.iter().zip(&change[1].members))
                {
                    let (Some(old), Some(new)) = (old.timer, new.timer) else { continue };
                    let has_cause = old.left_micros == TICK_MICROS
                        || flying(change[0]).any(|message| message.ends[1] == position);
                    assert!(new.left_micros <= old.left_micros || has_cause, "{}", pair[0].say);
                }
            }
        }
    }
}
