//! At each held moment of a lesson, the picture has the things that the text names.

use lab_protocol::{Call, Event, KeyMoment, LessonEvent, Outcome, PicturePart};
use lab_sim::Player;
use lab_state::LabState;
use lab_ui::model::{Flights, gauges, parts};
use lab_ui::scene::{
    Mark, Picture, geometry::RingLayout, labels::Labels, lesson_lanes, ring, ring_view::RingView,
};

use crate::{perform, scenarios};

/// The stage in the canvases' units: at 390×844, where it has no height; at 1280×720 with
/// *Projector*; at 1440×789.
const STAGES: [(f32, f32); 3] = [(390.0, 0.0), (576.0, 524.0), (1072.0, 737.0)];

/// Height of the ring if the page is one column.
const NARROW_RING: f32 = 222.0;

/// Height under that ring that leaves room for the card.
const NARROW_LANES: f32 = 260.0;

/// Height of the timeline.
const TIMELINE: f32 = 168.0;

/// Words that name a kind of thing, and the words of which the picture must have one.
const KINDS: [(&str, &str); 10] = [
    ("client clients", "clients put get"),
    ("entry entries log logs", "log entries"),
    ("key keys value values", "keys put get snapshot"),
    ("lease leases", "lease"),
    ("watch", "watch"),
    ("rack racks zone zones", "zone"),
    ("backup", "backup"),
    ("snapshot", "backup snapshot log"),
    ("quota", "quota"),
    ("revision", "revision"),
];

/// Returns the texts that are completely inside their canvas.
fn texts_in_sight(state: &LabState, moment: &KeyMoment, (width, stage): (f32, f32)) -> Vec<String> {
    let members: Vec<_> = state.members.keys().copied().collect();
    let stage =
        stage - if parts::shows(state, PicturePart::Timeline) { stage.min(TIMELINE) } else { 0.0 };
    let gauges = gauges::of(state, "");
    let lanes_height = lesson_lanes::height(state, &gauges, stage);
    assert!(stage > 0.0 || lanes_height <= NARROW_LANES, "too high: {}", moment.text);
    let ring_height = if stage > 0.0 { stage - lanes_height } else { NARROW_RING };
    let view = RingView {
        state,
        flights: &Flights::default(),
        layout: &RingLayout::new(
            &members,
            (width, ring_height),
            stage > 0.0 && parts::shows(state, PicturePart::Quorum),
        ),
        now_micros: moment.at_micros,
        shown_micros: moment.at_micros,
        is_still: true,
        selected: None,
        hovered: None,
    };
    let (mut of_ring, mut of_lanes) = (Picture::default(), Picture::default());
    ring::draw(&view, &mut Labels::default(), &mut of_ring);
    lesson_lanes::draw(state, &gauges, (width, lanes_height), Some(moment), &mut of_lanes);
    let mut texts = Vec::new();
    for (picture, height) in [(of_ring, ring_height), (of_lanes, lanes_height)] {
        for mark in picture.marks {
            let Mark::Text { at, content, face, align, .. } = mark else { continue };
            let area = face.area(content.as_str(), at, align);
            if area.left >= 0.0 && area.top >= 0.0 && area.right <= width && area.bottom <= height {
                texts.push(content.as_str().to_owned());
            }
        }
    }
    texts
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|letter: char| !letter.is_alphanumeric() && !['=', '/'].contains(&letter))
}

/// Returns the words that show a word of a moment; `None` if it names no thing. Keys, values,
/// members, kinds of entries and answers must appear as they are.
fn shown_by(word: &str) -> Option<&str> {
    let is_member = matches!(word.as_bytes(), [b'm', b'1'..=b'9']);
    let is_literal = is_member
        || word.contains(['=', '/'])
        || ["empty", "config", "ok", "timed"].contains(&word);
    let kind = KINDS.iter().find(|(names, _)| words(names).any(|name| name == word));
    if is_literal { Some(word) } else { kind.map(|(_, shown)| *shown) }
}

#[test]
fn each_thing_in_the_words_is_in_the_picture() {
    let mut missing = Vec::new();
    for scenario in scenarios("lessons") {
        let learn = scenario.learn.as_ref().expect("a lesson");
        assert!(!learn.shows.is_empty(), "{}", scenario.title);
        let mut count = 0;
        let (_, events) = perform(&scenario, Player::Person, 1);
        let (mut state, mut rest) = (LabState::default(), events.iter().peekable());
        for numbered in &events {
            let Event::Lesson(LessonEvent::Moment(moment)) = &numbered.event else { continue };
            while let Some(event) = rest.next_if(|event| event.at_micros <= moment.at_micros) {
                state.apply(event, true);
            }
            count += 1;
            let has_winner = ["has won", "have elected", "has elected"]
                .iter()
                .any(|it| moment.text.contains(it));
            let terms = state
                .members
                .values()
                .filter_map(|it| Some((it.status.as_ref()?.term, it.plan.member)));
            let leaders_term =
                terms.clone().find(|(_, no)| Some(*no) == state.leader()).map(|it| it.0);
            if has_winner && leaders_term != terms.map(|it| it.0).max() {
                missing.push(format!("the winner of `{}`", moment.text));
            }
            for stage in STAGES {
                let drawn = texts_in_sight(&state, moment, stage).join(" | ").to_lowercase();
                let is_absent =
                    |shown: &str| words(shown).all(|it| words(&drawn).all(|own| own != it));
                let text = moment.text.to_lowercase();
                let absent = words(&text).filter(|word| shown_by(word).is_some_and(is_absent));
                missing.extend(
                    absent.map(|it| format!("{it} of `{}` at {stage:?}: {drawn}", moment.text)),
                );
            }
        }
        assert!(count >= learn.moments.iter().filter(|it| !it.rare).count(), "{}", scenario.title);
    }
    assert!(missing.is_empty(), "{}", missing.join("\n"));
}

#[test]
fn the_drawn_time_of_a_lease_is_that_of_the_leader() {
    let (mut answers, mut ends) = (0, 0);
    for scenario in scenarios("lessons")
        .filter(|it| it.learn.iter().any(|it| it.shows.contains(&PicturePart::Lease)))
    {
        let mut state = LabState::default();
        for numbered in perform(&scenario, Player::Person, 1).1 {
            state.apply(&numbered, true);
            if let (Event::Returned { op, outcome: Outcome::Ok(answer) }, Some(single)) =
                (&numbered.event, state.tape.single_operations.back())
                && single.op == *op
                && matches!(single.call, Call::LeaseTimeToLive { .. })
            {
                let (left, _) = gauges::lease_micros(&state).expect("a lease");
                // The member rounds down.
                let middle = answer.number.unsigned_abs() * 1_000_000 + 500_000;
                assert!(left.abs_diff(middle) < 600_000, "{}: {left}, {answer:?}", scenario.title);
                answers += 1;
            }
        }
        if state.subjects.lease.is_some_and(|lease| lease.ended_micros.is_some()) {
            assert_eq!(
                gauges::lease_micros(&state).map(|(left, _)| left),
                Some(0),
                "{}",
                scenario.title
            );
            ends += 1;
        }
    }
    assert_eq!((answers, ends), (4, 3));
}
