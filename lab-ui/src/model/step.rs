//! The step mode, in which time stands still. All clocks are stopped: the user grants single ticks.
//! All messages are held: the user delivers or drops them one by one.

use lab_protocol::state::LabState;
use lab_protocol::{Event, Fault, Link, LinkCondition, MemberNo, Message, Numbered, Process};
use node_protocol::Role;

use super::wording;

/// Maximum number of messages listed per link; further ones are counted.
const MAX_LISTED: usize = 12;

/// Content of the step mode's panel.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StepSummary {
    /// All clocks are stopped, and no link delivers messages by itself.
    pub on: bool,
    /// Running members, ascending.
    pub timers: Vec<Timer>,
    /// Links that hold messages, ascending.
    pub held: Vec<HeldLink>,
}

/// A member and its election timer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Timer {
    /// Member.
    pub no: MemberNo,
    /// Its clock is stopped, so the user can grant ticks.
    pub clock_stopped: bool,
    /// Role and term, in words.
    pub role: String,
    /// Ticks since the timer was reset, and ticks of the election timeout; `None` for a leader.
    pub ticks: Option<(u32, u32)>,
}

/// Held messages of one link.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HeldLink {
    /// Link.
    pub link: Link,
    /// The oldest messages: number and description.
    pub messages: Vec<(u64, String)>,
    /// Number of further messages.
    pub more: usize,
}

impl StepSummary {
    /// Builds the panel's content.
    pub fn of(state: &LabState) -> Self {
        let timers = state.current_members().filter_map(|(no, member)| {
            let status = member.status.as_ref()?;
            let runs = matches!(member.process, Process::Up { .. });
            let leads = status.role == Role::Leader;
            let ticks = (status.election_elapsed_ticks, status.election_timeout_ticks);
            runs.then(|| Timer {
                no,
                clock_stopped: is_clock_stopped(state, no),
                role: format!("{} t{}", wording::role(status.role), status.term),
                ticks: (!leads).then_some(ticks),
            })
        });
        let links = state.links.iter().filter(|(_, now)| now.condition == LinkCondition::Held);
        let held = links.filter_map(|(&link, _)| {
            let messages_on_link = || state.held.values().filter(|message| message.link == link);
            let listed = messages_on_link().take(MAX_LISTED);
            let messages: Vec<_> =
                listed.map(|message| (message.number, describe(message))).collect();
            let more = messages_on_link().count() - messages.len();
            (!messages.is_empty()).then_some(HeldLink { link, messages, more })
        });
        Self { on: is_on(state), timers: timers.collect(), held: held.collect() }
    }

    /// Returns the held message that was sent first: its link, number and description.
    pub fn oldest_message(&self) -> Option<(Link, u64, &str)> {
        let first = self.held.iter().filter_map(|held| Some((held.link, held.messages.first()?)));
        first.map(|(link, (number, words))| (link, *number, words.as_str())).min_by_key(|it| it.1)
    }
}

/// Returns whether all clocks are stopped, and no link delivers messages by itself.
pub(super) fn is_on(state: &LabState) -> bool {
    let mut members = state.current_members().peekable();
    members.peek().is_some()
        && members.all(|(no, _)| is_clock_stopped(state, no))
        && state.links.values().all(|link| {
            matches!(
                link.condition,
                LinkCondition::Held | LinkCondition::Cut | LinkCondition::Refused
            )
        })
}

fn is_clock_stopped(state: &LabState, member: MemberNo) -> bool {
    state.faults.iter().any(|active| active.fault == Fault::FrozenClock { member })
}

/// Describes what has happened in a step of a simulated lab: the newest message or, if there is
/// none, the newest line of the story. `story_before` is the story's revision before these events.
pub fn describe_events(events: &[Numbered], state: &LabState, story_before: u64) -> String {
    let newest = events.iter().rev().find_map(|numbered| match &numbered.event {
        Event::Message(message) => {
            let Link { from, to } = message.link;
            Some(format!("{from} to {to}: {}", describe(message)))
        }
        Event::MessageLost { .. } => Some("a message is lost".to_owned()),
        _ => None,
    });
    let story = || {
        let line = state.story.lines.back().filter(|_| state.story.revision() != story_before);
        line.map(|line| line.text.clone())
    };
    newest.or_else(story).unwrap_or_else(|| "a member reports its new state".to_owned())
}

/// Describes a message.
fn describe(message: &Message) -> String {
    let Message { kind, reject, term, index, entries, .. } = message;
    let mut words = wording::message(*kind, *reject).to_owned();
    // A client request that is forwarded to the leader has no term.
    if term.0 > 0 {
        words.push_str(&format!(", term {term}"));
    }
    if index.0 > 0 {
        words.push_str(&format!(", index {index}"));
    }
    match entries {
        0 => {}
        1 => words.push_str(", 1 entry"),
        many => words.push_str(&format!(", {many} entries")),
    }
    words
}

#[cfg(test)]
mod tests {
    use lab_protocol::Delivery;
    use node_protocol::{FrameKind, Index, Status, Term};

    use super::*;
    use crate::model::fixtures::{plan, run_started};

    fn state(events: Vec<Event>) -> LabState {
        let started = run_started("r", (1..=2).map(plan));
        let mut state = LabState::default();
        for (seq, event) in (1..).zip(std::iter::once(started).chain(events)) {
            state.apply(&Numbered { seq, at_micros: seq, event }, true);
        }
        state
    }

    #[test]
    fn step_mode_is_on_if_all_clocks_are_stopped_and_no_link_delivers_messages() {
        let (m1, m2) = (MemberNo(1), MemberNo(2));
        let frozen_clock =
            |member| Event::FaultBegan { fault: Fault::FrozenClock { member }, until_micros: None };
        let link_changed =
            |from, to, condition| Event::LinkChanged { link: Link { from, to }, condition };
        let most =
            vec![frozen_clock(m1), frozen_clock(m2), link_changed(m1, m2, LinkCondition::Held)];
        assert!(!StepSummary::of(&state(most.clone())).on);
        let cut = link_changed(m2, m1, LinkCondition::Cut);
        let all = most.into_iter().chain([cut]).collect();
        assert!(StepSummary::of(&state(all)).on);
        assert!(!StepSummary::of(&LabState::default()).on);
    }

    #[test]
    fn timers_and_held_messages_are_listed() {
        let link = Link { from: MemberNo(1), to: MemberNo(2) };
        let status = Status {
            term: Term(3),
            election_elapsed_ticks: 4,
            election_timeout_ticks: 13,
            ..Status::default_at(1)
        };
        let message = |number, reject, entries| {
            Event::Message(Message {
                number,
                link,
                kind: FrameKind::Append,
                reject,
                term: Term(3),
                index: Index(7),
                entries,
                bytes: 9,
                fate: Delivery::Held,
            })
        };
        let mut events = vec![
            Event::Process { member: MemberNo(2), process: Process::Up { pid: 1 } },
            Event::Status { member: MemberNo(2), status: Box::new(status) },
            Event::LinkChanged { link, condition: LinkCondition::Held },
        ];
        events.extend((1..=14).map(|number| message(number, false, 2)));
        let step = StepSummary::of(&state(events));
        let timer = &step.timers[0];
        assert_eq!(
            (timer.no, timer.ticks, timer.clock_stopped),
            (MemberNo(2), Some((4, 13)), false)
        );
        let held = &step.held[0];
        assert_eq!(held.messages[0], (1, "append, term 3, index 7, 2 entries".to_owned()));
        assert_eq!((held.messages.len(), held.more), (MAX_LISTED, 2));
        assert_eq!(step.oldest_message().map(|(link, number, _)| (link, number)), Some((link, 1)));
    }
}
