//! At each held moment of a lesson, the picture has the things that the text names, in the state that
//! the text gives them.

use std::iter::repeat;

use lab_protocol::state::puzzle::{Board, Piece};
use lab_protocol::state::{LabState, ServerFrame};
use lab_protocol::{Call, Delivery, Event, LessonEvent, Numbered, Outcome, PicturePart};
use lab_sim::Player;
use lab_ui::model::{Store, gauges, recovery::RecoverySummary};
use node_protocol::FrameKind;

use crate::{perform, scenarios, seeds};

/// Words that name a kind of thing, and the words of which the picture must have one.
const KINDS: [(&str, &str); 12] = [
    ("client clients", "client clients"),
    ("entry entries log logs", "log entries committed"),
    ("key keys value values", "keys x reads writes lists snapshot"),
    ("lease leases", "lease"),
    ("watch", "watch"),
    ("rack racks zone zones", "rack zone"),
    ("backup", "backup"),
    ("snapshot", "backup snapshot log"),
    ("quota", "quota"),
    ("revision", "revision"),
    ("timers", "timer votes"),
    ("hatched", "snapshot log"),
];

/// Words after the name of a member, and the looks that they allow.
const ROLES: [(&str, &str); 18] = [
    ("leads", "leader"),
    ("still leads", "leader"),
    ("has won", "leader"),
    ("stays the leader", "leader"),
    ("is a follower", "follower"),
    ("is a voter", "leader follower"),
    ("follows", "follower"),
    ("asks for votes", "candidate"),
    ("both ask for votes", "candidate"),
    ("is paused", "paused"),
    ("is only paused", "paused"),
    ("freezes", "paused"),
    ("is down", "down"),
    ("is dead", "down"),
    ("is stopped", "down"),
    ("has exited", "down"),
    ("has failed", "down"),
    ("runs", "leader follower candidate learner plain"),
];

/// The words of each answer, and the kinds of its request.
const ANSWERS: [(&str, &[FrameKind]); 5] = [
    ("my vote", &[FrameKind::Vote]),
    ("I would", &[FrameKind::PreVote]),
    ("no vote", &[FrameKind::Vote, FrameKind::PreVote]),
    ("I have it", &[FrameKind::Append]),
    ("does not fit", &[FrameKind::Append]),
];

fn words(text: &str) -> impl Iterator<Item = &str> {
    let words =
        text.split(|letter: char| !letter.is_alphanumeric() && !['=', '/'].contains(&letter));
    words.filter(|word| !word.is_empty())
}

/// Returns all texts of the picture, in small letters.
fn texts(store: &Store, board: &Board) -> String {
    let of_piece = |it: &Piece| format!("{} {} {} {}", it.place, it.text, it.detail, it.note);
    let mut texts =
        Vec::from_iter(store.gauges().iter().map(|it| format!("{} {}", it.name, it.text)));
    for member in &board.members {
        texts.push(format!("{} {:?} {}", member.piece.text, member.notes, member.keys));
        texts.extend(member.log.iter().map(of_piece));
    }
    let recovery = RecoverySummary::of(store.shown_state().expect("a state"), board);
    if recovery.is_subject {
        texts = texts_of_restore(&recovery);
    }
    let others = board
        .messages
        .iter()
        .chain(&board.clients)
        .chain(board.groups.iter().map(|group| &group.label));
    texts.extend(others.map(of_piece));
    // A key is named as `x = 1`, as `x=1`, or as `x`.
    let all = texts.join(" | ").to_lowercase();
    format!("{all} | {} | {}", all.replace(" = ", "="), all.replace('=', " "))
}

/// Returns the texts of the picture of a restore, which takes the place of members and logs.
fn texts_of_restore(recovery: &RecoverySummary) -> Vec<String> {
    let frames = [&recovery.old, &recovery.new].into_iter().flatten();
    let members = frames.flat_map(|frame| &frame.board.members);
    let mut texts =
        Vec::from_iter(members.map(|it| format!("{} {:?} {}", it.piece.text, it.notes, it.keys)));
    for file in &recovery.files {
        texts.push(format!(
            "snapshot backup {} {} keys {:?}",
            file.name, file.facts, file.keys.names
        ));
    }
    let missing = &recovery.missing;
    texts.push(format!("{} {:?} {:?}", missing.title, missing.writes, missing.line));
    texts
}

/// Returns the words that show a word of a moment; `None` if it names no thing. Keys, values,
/// members and answers must appear as they are.
fn shown_by(word: &str) -> Option<&str> {
    let is_member = matches!(word.as_bytes(), [b'm', b'1'..=b'9']);
    let is_literal = is_member || word.contains(['=', '/']) || ["ok", "timed"].contains(&word);
    let kind = KINDS.iter().find(|(names, _)| words(names).any(|name| name == word));
    if is_literal { Some(word) } else { kind.map(|(_, shown)| *shown) }
}

/// Returns the statements about roles, terms and entries that the board contradicts.
fn false_claims(text: &str, board: &Board) -> Vec<String> {
    let member = |name: &str| board.members.iter().find(|member| member.piece.text == name);
    let has_look = |name, looks: &str| {
        member(name).is_none_or(|it| words(looks).any(|look| it.piece.classes().starts_with(look)))
    };
    let entries = || board.members.iter().flat_map(|member| &member.log);
    let is_committed =
        |put| entries().any(|it| it.text == put && it.classes().starts_with("committed"));
    let mut wrong = Vec::new();
    for quoted in text.split('“').skip(1).filter_map(|rest| rest.split('”').next()) {
        let is_shown = entries().chain(&board.messages).any(|piece| piece.text == quoted);
        wrong.extend((!is_shown).then(|| quoted.to_owned()));
    }
    for sentence in text.split(['.', '\n']) {
        let words = Vec::from_iter(words(sentence));
        for at in 0..words.len() {
            let rest = words[at + 1..].join(" ") + " ";
            let mut roles = ROLES.iter().filter(|(verb, _)| rest.starts_with(&format!("{verb} ")));
            let is_true = match words[at..] {
                [name, "leads", "in", "term", term, ..] => {
                    member(name).is_none_or(|it| it.notes[0] == format!("leader, term {term}"))
                }
                ["elected", name, ..] => has_look(name, "leader"),
                [name, "has", "voted", "for", other, ..] => {
                    member(name).is_none_or(|it| it.notes.contains(&format!("voted for {other}")))
                }
                // The refusal follows the term of its request.
                [name, "refuses", ..] => member(name).is_none_or(|it| {
                    let mut answers = board.messages.iter().filter(|one| one.text == "no vote");
                    let on_its_way =
                        answers.find_map(|one| one.place.strip_prefix(&format!("{name}>")));
                    let arrived =
                        it.notes.iter().find_map(|note| note.strip_prefix("no vote for "));
                    on_its_way
                        .or(arrived)
                        .and_then(member)
                        .is_some_and(|other| other.piece.term == it.piece.term)
                }),
                [name, "appends" | "appended", put, ..] | [name, "has", "appended", put, ..] => {
                    member(name).is_none_or(|it| it.log.iter().any(|entry| entry.text == put))
                }
                ["committed", put, ..] | [put, "is", "committed", ..]
                    if put.contains(['=', '/']) =>
                {
                    is_committed(put)
                }
                ["term", term, ..] if term.parse::<u64>().is_ok() => {
                    let mut all = board.members.iter().map(|member| &member.piece).chain(entries());
                    all.any(|piece| piece.term.to_string() == term)
                }
                _ => roles.all(|(_, looks)| has_look(words[at], looks)),
            };
            wrong.extend((!is_true).then(|| words[at..].join(" ")));
        }
    }
    wrong
}

/// Returns the answers whose request has not arrived, and the messages whose effect is drawn already.
fn early_effects(board: &Board, events: &[Numbered], now_micros: u64) -> Vec<String> {
    let is_early = |drawn: &&Piece| {
        let [sender, receiver] = drawn.ends.map(|at| &board.members[usize::from(at)]);
        let has_arrived = |kinds: &[FrameKind]| {
            events.iter().any(|numbered| {
                matches!(&numbered.event, Event::Message(request)
                    if kinds.contains(&request.kind)
                        && request.link.from.to_string() == receiver.piece.text
                        && request.link.to.to_string() == sender.piece.text
                        && !matches!(request.fate, Delivery::Lands { at_micros } if at_micros > now_micros)
                        && numbered.at_micros <= now_micros)
            })
        };
        let is_stored = |put| receiver.log.iter().any(|it| it.text == put && it.term == drawn.term);
        ANSWERS.iter().any(|(words, kinds)| drawn.text == *words && !has_arrived(kinds))
            || drawn.text.strip_prefix("store: ").is_some_and(is_stored)
            || drawn.text == "my vote" && receiver.piece.classes().starts_with("leader")
    };
    board.messages.iter().filter(is_early).map(|it| format!("{} {}", it.place, it.text)).collect()
}

/// Returns the timers that run down although each member runs and no link is cut.
fn false_timers(board: &Board) -> Vec<String> {
    let members = board.members.iter().map(|member| &member.piece);
    let is_fault =
        |it: &Piece| words(&it.classes()).any(|look| ["down", "paused", "cut"].contains(&look));
    let has_fault = members.chain(&board.links).any(is_fault);
    let notes = board.members.iter().flat_map(|member| &member.notes);
    notes.filter(|note| !has_fault && note.starts_with("timer")).cloned().collect()
}

/// Says how the rows of the logs contradict the rule of the majority. A moment must wait until the
/// members have reported the entries that it speaks of.
fn late_reports(state: &LabState, text: &str) -> Option<String> {
    // The rows hide a difference of up to two entries.
    const SHOWN_FROM: u64 = 3;
    let statuses = || state.members.values().filter_map(|member| member.status.as_ref());
    let committed = statuses().map(|status| status.commit.0).max()?;
    let copies = statuses().filter(|status| status.last.0 + SHOWN_FROM > committed).count();
    let leader = state.leader().and_then(|no| state.members[&no].status.as_ref());
    let is_stalled = leader.is_some_and(|status| status.last.0 >= committed + SHOWN_FROM);
    // A text about the quorum can be about one that has just grown.
    if copies * 2 <= state.configuration.voters.len() && !text.contains("quorum") {
        return Some(format!("{copies} copies of the committed entries"));
    }
    (is_stalled && text.contains("writes succeed")).then(|| "no commit at the leader".to_owned())
}

#[test]
fn each_thing_in_the_words_is_in_the_picture() {
    let mut wrong = Vec::new();
    for (seed, scenario) in (1..=seeds()).flat_map(|it| repeat(it).zip(scenarios("lessons"))) {
        let learn = scenario.learn.as_ref().expect("a lesson");
        assert!(!learn.shows.is_empty(), "{}", scenario.title);
        let (lab, events) = perform(&scenario, Player::Person, seed);
        let mut store = Store::default();
        store.receive(ServerFrame::State { state: Box::default() }, 0.0);
        let (now_micros, all) = (lab.now_micros(), events.clone());
        store.receive(ServerFrame::Events { now_micros, events: all, unsent_messages: 0 }, 0.0);
        let mut count = 0;
        for numbered in &events {
            let Event::Lesson(LessonEvent::Moment(moment)) = &numbered.event else { continue };
            count += 1;
            store.show_moment(moment.at_micros, moment.at_micros);
            let board = store.board().expect("a picture");
            let (drawn, text) = (texts(&store, &board), moment.text.to_lowercase());
            let is_absent = |shown: &str| words(shown).all(|it| words(&drawn).all(|own| own != it));
            let absent = words(&text).filter(|word| shown_by(word).is_some_and(is_absent));
            let faults = absent.map(str::to_owned).chain(false_claims(&moment.text, &board));
            let faults = faults.chain(early_effects(&board, &events, moment.at_micros));
            let faults = faults.chain(false_timers(&board));
            let with_logs =
                store.shown_state().filter(|_| learn.shows.contains(&PicturePart::Logs));
            let faults = faults.chain(with_logs.and_then(|state| late_reports(state, &text)));
            let has_leader =
                board.members.iter().any(|one| one.piece.classes().starts_with("leader"));
            let lacks_leader = text.contains("writes succeed") && !has_leader;
            let faults = faults.chain(lacks_leader.then(|| "no leader".into()));
            let has_caught_up =
                text.contains("caught up") || text.contains("entries that it missed");
            let faults = faults.chain(
                (has_caught_up
                    && ["entries behind", "entries earlier"]
                        .iter()
                        .any(|words| drawn.contains(words)))
                .then(|| "behind".into()),
            );
            wrong.extend(faults.map(|fault| format!("`{fault}` in `{}`: {drawn}", moment.text)));
        }
        assert!(count >= learn.moments.iter().filter(|it| !it.rare).count(), "{}", scenario.title);
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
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
