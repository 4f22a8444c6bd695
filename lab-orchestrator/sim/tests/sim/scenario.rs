//! Scenarios and drills in the lab of a page.

use lab_protocol::state::{ClientFrame, ServerFrame};
use lab_protocol::{Command, DrillEvent, Event, Judgement, LinkCondition, MemberNo, Numbered};
use lab_sim::FramedLab;
use serde_json::json;

/// Opens a drill that begins with this action.
fn open(fragment: &str, action: &str) -> FramedLab {
    let scenario = json!({
        "title": "t",
        "about": "a",
        "cluster": { "election_timeout": "200ms", "heartbeat": "20ms" },
        "step": [{ "say": "s", "do": [action] }],
        "drill": { "id": "D-1", "brief": "b", "debrief": "d", "solution": [] },
        "checks": { "members_equal": {} },
    });
    let file = json!({ "name": "d", "file": "d.toml", "scenario": scenario });
    FramedLab::open_with_scenario(fragment, 1, &file.to_string())
}

fn frames(lab: &mut FramedLab) -> impl Iterator<Item = ServerFrame> {
    std::iter::from_fn(|| lab.next_frame())
        .map(|bytes| ServerFrame::decode(&bytes).expect("a frame"))
}

/// Takes the new events, except messages between members: a large batch leaves some of them out.
fn events(lab: &mut FramedLab) -> Vec<Numbered> {
    let events = frames(lab).flat_map(|frame| match frame {
        ServerFrame::Events { events, .. } => events,
        _ => Vec::new(),
    });
    events.filter(|numbered| !matches!(numbered.event, Event::Message(_))).collect()
}

fn is_won(events: &[Numbered]) -> Option<bool> {
    events.iter().find_map(|numbered| match &numbered.event {
        Event::Scored(score) => Some(score.won),
        _ => None,
    })
}

/// Submits the commands and ends the drill.
fn play(commands: &[Command]) -> FramedLab {
    let mut lab = open("scenario=d", "crash m2");
    for command in commands.iter().cloned().chain([Command::FinishDrill]) {
        lab.run_for(1_500_123);
        lab.receive(&ClientFrame::Command { ticket: 1, command }.encode());
    }
    lab.run_for(8_000_000);
    lab
}

#[test]
fn a_drill_without_a_repair_is_lost() {
    assert_eq!(is_won(&events(&mut play(&[]))), Some(false));
}

#[test]
fn a_goal_from_the_start_says_that_all_members_must_run() {
    let events = events(&mut play(&[Command::Restart { member: MemberNo(2) }]));
    let mut seen = Vec::new();
    for numbered in events {
        if let Event::Drill(DrillEvent::Goals(goals)) = numbered.event {
            seen.push(goals.iter().find(|goal| goal.check == "the end").expect("listed").judgement);
        }
    }
    seen.dedup();
    assert_eq!(seen, [Judgement::Unknown, Judgement::Valid]);
}

#[test]
fn a_shared_address_repeats_a_drill_that_was_won() {
    let mut lab = play(&[Command::Restart { member: MemberNo(2) }]);
    let played = events(&mut lab);
    assert_eq!(is_won(&played), Some(true));
    lab.receive(&ClientFrame::Share { at_micros: u64::MAX }.encode());
    let Some(ServerFrame::Address { fragment, .. }) = frames(&mut lab).last() else {
        panic!("the lab sends an address");
    };
    let mut again = open(&fragment, "crash m2");
    (0..10_000).for_each(|_| again.run_for(77));
    assert!(events(&mut again) == played, "{fragment}");
}

#[test]
fn the_page_gets_the_reason_and_no_verdict_if_a_scenario_cannot_run() {
    for (fragment, action, part) in [
        (
            "scenario=d",
            "limit files a_follower to 10 as full",
            "not simulated. Run `raft-lab up --drill d.toml`",
        ),
        ("scenario=d&variant=0", "crash m2", "no variant `0`"),
        ("scenario=d&members=5", "crash m2", "its own settings"),
    ] {
        let mut lab = open(fragment, action);
        lab.run_for(1_500_000);
        let notice = frames(&mut lab).find_map(|frame| match frame {
            ServerFrame::Notice { text } => Some(text),
            _ => None,
        });
        assert!(notice.as_ref().is_some_and(|text| text.contains(part)), "{notice:?}");
        lab.run_for(8_000_000);
        assert_eq!(is_won(&events(&mut lab)), None);
    }
}

#[test]
fn a_link_has_its_round_trip_again_after_a_fault_for_a_time() {
    let scenario = json!({
        "title": "t",
        "about": "a",
        "cluster": { "round_trip": "40ms" },
        "step": [{ "say": "s", "do": ["cut m1>m2 for 100ms"] }],
        "drill": { "id": "D-1", "brief": "b", "debrief": "d", "solution": [] },
    });
    let file = json!({ "name": "d", "file": "d.toml", "scenario": scenario });
    let mut lab = FramedLab::open_with_scenario("scenario=d", 1, &file.to_string());
    let mut conditions = Vec::new();
    for _ in 0..50 {
        lab.run_for(100_000);
        conditions.extend(events(&mut lab).into_iter().filter_map(|it| match it.event {
            Event::LinkChanged { condition, .. } => Some(condition),
            _ => None,
        }));
    }
    let usual = LinkCondition::Delayed { millis: 20, jitter_millis: 0 };
    assert!(conditions.ends_with(&[LinkCondition::Cut, usual]), "{conditions:?}");
}
