//! Puts the events of a span into an order in which each cause comes before its effect.
//!
//! The members' reports have the time of the machine's clock, so sorting gives nearly that order.
//! But each time is taken a little after its event, and the network's report of a message can be
//! later than the receiver's answer. So an event whose cause is not played yet looks ahead for it.
//! The reports of one member always keep their order.

use std::collections::{BTreeMap, BTreeSet};

use lab_protocol::state::LabState;
use lab_protocol::{Delivery, Event, MemberNo, Message, Numbered, Outcome, Process};
use node_protocol::{FrameKind, MemberId, Role, Status, TraceEvent};

use super::{REPORT_DELAY_MICROS, Round};
use crate::model::logs::term_at;

/// The stages of a vote, in their order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Stage {
    Campaign,
    Request,
    Vote,
    Answer,
    Count,
}

/// Each cause among the stages, with its effect. A member's report also follows that of the other
/// member directly, because the lab does not see the messages of etcd.
const CAUSES: [(Stage, Stage); 6] = [
    (Stage::Campaign, Stage::Request),
    (Stage::Request, Stage::Vote),
    (Stage::Campaign, Stage::Vote),
    (Stage::Vote, Stage::Answer),
    (Stage::Answer, Stage::Count),
    (Stage::Vote, Stage::Count),
];

/// One stage of one member's vote for another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct VoteStage {
    stage: Stage,
    round: Round,
    /// `None` for a campaign, which concerns all voters.
    voter: Option<MemberNo>,
}

/// A cause whose effect is not played yet: the pair of stages, the asker, whether it is a pre-vote,
/// and the voter.
type OpenCause = ((Stage, Stage), MemberNo, bool, MemberNo);

/// Returns the events up to a time, causes first. Each has its own time, and no longer that of the
/// journal.
pub(super) fn causes_first(
    start: &LabState,
    events: Vec<Numbered>,
    until_micros: u64,
) -> Vec<Numbered> {
    let events = by_own_time(events);
    let mut order = Order::new(start, &events);
    for (at, event) in events.iter().enumerate().take_while(|(_, it)| it.at_micros <= until_micros)
    {
        order.now = at;
        order.release_answers(event.at_micros);
        match &event.event {
            Event::Returned { outcome: Outcome::Ok(answer), .. }
                if answer.revision > order.revision() =>
            {
                order.early_answers.push((at, answer.revision));
            }
            // A count is played with the member's next report. So the answers of several members
            // are on their way together.
            Event::Trace { traced, .. } if matches!(traced.event, TraceEvent::VoteHeard { .. }) => {
            }
            _ => order.play(at),
        }
    }
    let mut rest = Vec::from_iter(order.reports.values().flatten().copied());
    rest.retain(|at| events[*at].at_micros <= until_micros);
    rest.into_iter().for_each(|at| order.play(at));
    order.release_answers(u64::MAX);
    let positions = order.played;
    let mut events = Vec::from_iter(events.into_iter().map(Some));
    positions.into_iter().filter_map(|at| events[at].take()).collect()
}

/// Gives each report the time at which its member made it, and sorts the events.
fn by_own_time(mut events: Vec<Numbered>) -> Vec<Numbered> {
    let first_micros = events.first().map_or(0, |first| first.at_micros);
    let mut started_micros = BTreeMap::new();
    for numbered in &mut events {
        let (member, own_micros) = match &numbered.event {
            Event::Process { member, process: Process::Up { .. } } => {
                started_micros.insert(*member, numbered.at_micros);
                continue;
            }
            // A process has its identity from its start. The lab only connects to it later.
            Event::Identified { member, .. } => (member, first_micros),
            Event::Status { member, status } => (member, status.at_micros),
            Event::Trace { member, traced } => (member, traced.at_micros),
            _ => continue,
        };
        let earliest = started_micros.get(member).copied().unwrap_or(0);
        numbered.at_micros = own_micros.max(earliest).min(numbered.at_micros);
    }
    events.sort_by_key(|numbered| numbered.at_micros);
    events
}

/// Returns the member that has made a report.
fn reporter(event: &Event) -> Option<MemberNo> {
    match event {
        Event::Status { member, .. }
        | Event::Trace { member, .. }
        | Event::Identified { member, .. } => Some(*member),
        _ => None,
    }
}

/// Returns the member that reports entries on its disk, with the term and the index of the last one.
fn stored_by(event: &Event) -> Option<(MemberNo, (u64, u64))> {
    match event {
        Event::Status { member, status } => Some((*member, stored(status))),
        Event::Trace { member, traced } => match &traced.event {
            TraceEvent::Appended { entries } => {
                entries.last().map(|last| (*member, (last.term.0, last.index.0)))
            }
            _ => None,
        },
        _ => None,
    }
}

fn stored(status: &Status) -> (u64, u64) {
    (term_at(status, status.persisted.0), status.persisted.0)
}

/// Returns the term of the leader that an event needs, if it needs one.
fn term_of_leader(event: &Event) -> Option<u64> {
    match event {
        Event::Message(Message {
            kind: FrameKind::Append | FrameKind::Heartbeat, term, ..
        }) => Some(term.0),
        Event::Status { status, .. } => status.leader.map(|_| status.term.0),
        Event::Trace { traced, .. } => match &traced.event {
            TraceEvent::LeaderSeen { term, leader: Some(_) } => Some(term.0),
            TraceEvent::Appended { entries } => entries.last().map(|last| last.term.0),
            _ => None,
        },
        _ => None,
    }
}

/// Returns the term that an event's member has won.
fn term_won(event: &Event) -> Option<u64> {
    match event {
        Event::Trace { traced, .. } => match traced.event {
            TraceEvent::Became { role: Role::Leader, term, .. } => Some(term.0),
            _ => None,
        },
        _ => None,
    }
}

/// The state of the search for the order.
struct Order<'a> {
    /// The events, sorted by time.
    events: &'a [Numbered],
    /// Position of the event whose time has come.
    now: usize,
    /// Positions of the played events, in their new order.
    played: Vec<usize>,
    is_played: Vec<bool>,
    /// Positions of each member's reports that are not played yet, the last one first.
    reports: BTreeMap<MemberNo, Vec<usize>>,
    /// The members of which a report waits for its cause. None of their later reports can be that.
    waiting: Vec<MemberNo>,
    members: BTreeMap<MemberId, MemberNo>,
    open_causes: BTreeSet<OpenCause>,
    /// The terms whose leader is played, or was looked for in vain.
    led_terms: BTreeSet<u64>,
    /// Term and index of the last entry on each member's disk.
    stored: BTreeMap<MemberNo, (u64, u64)>,
    revisions: BTreeMap<MemberNo, i64>,
    /// Positions and revisions of answers to clients that no member has reported as applied yet.
    early_answers: Vec<(usize, i64)>,
}

impl<'a> Order<'a> {
    fn new(start: &LabState, events: &'a [Numbered]) -> Self {
        let ids = start.members.iter().filter_map(|(no, member)| Some((member.id?.0, *no)));
        let statuses = start.members.iter().filter_map(|(no, it)| Some((*no, it.status.as_ref()?)));
        let with_leader = statuses.clone().filter(|(_, status)| status.role == Role::Leader);
        let mut order = Self {
            events,
            now: 0,
            played: Vec::with_capacity(events.len()),
            is_played: vec![false; events.len()],
            reports: BTreeMap::new(),
            waiting: Vec::new(),
            members: ids.collect(),
            open_causes: BTreeSet::new(),
            led_terms: with_leader.map(|(_, status)| status.term.0).collect(),
            stored: statuses.clone().map(|(no, status)| (no, stored(status))).collect(),
            revisions: statuses.map(|(no, status)| (no, status.revision.0)).collect(),
            early_answers: Vec::new(),
        };
        for (at, Numbered { event, .. }) in events.iter().enumerate().rev() {
            if let Some(member) = reporter(event) {
                order.reports.entry(member).or_default().push(at);
            }
            if let Event::Identified { member, id, .. } = event {
                order.members.insert(*id, *member);
            }
        }
        order
    }

    fn revision(&self) -> i64 {
        self.revisions.values().copied().max().unwrap_or(0)
    }

    /// Plays the answers to clients that a member has applied now, or that have waited too long.
    fn release_answers(&mut self, now_micros: u64) {
        if self.early_answers.is_empty() {
            return;
        }
        let (applied, events) = (self.revision(), self.events);
        let is_due = |(at, revision): &mut (usize, i64)| {
            *revision <= applied || events[*at].at_micros + REPORT_DELAY_MICROS < now_micros
        };
        for (at, _) in Vec::from_iter(self.early_answers.extract_if(.., is_due)) {
            self.play(at);
        }
    }

    /// Plays an event, after the earlier reports of its member.
    fn play(&mut self, at: usize) {
        let Some(member) = reporter(&self.events[at].event) else { return self.play_next(at) };
        while let Some(next) =
            self.reports.get_mut(&member).and_then(|own| own.pop_if(|next| *next <= at))
        {
            self.waiting.push(member);
            self.play_next(next);
            self.waiting.pop();
        }
    }

    /// Plays an event between its causes and the messages that leave with it.
    fn play_next(&mut self, at: usize) {
        if std::mem::replace(&mut self.is_played[at], true) {
            return;
        }
        let event = &self.events[at].event;
        let stage = self.stage_of(event);
        if let Some(stage) = stage {
            self.play_earlier_stages(stage);
        }
        self.led_terms.extend(term_won(event));
        if let Some(term) = term_of_leader(event).filter(|term| self.led_terms.insert(*term)) {
            self.play_first(|_, other| term_won(other) == Some(term));
        }
        self.stored.extend(stored_by(event));
        if let Event::Status { member, status } = event {
            self.play_copies_of_commit(status);
            self.revisions.insert(*member, status.revision.0);
        }
        self.played.push(at);
        if let Some(stage) = stage {
            self.open_later_stages(stage, event);
        }
        if let Some((term, leader)) = term_won(event).zip(reporter(event)) {
            self.play_first_appends(leader, term);
        }
    }

    /// Plays the first event of the near future that fits. Returns whether there is one.
    fn play_first(&mut self, fits: impl Fn(&Self, &Event) -> bool) -> bool {
        let horizon = self.events[self.now].at_micros + REPORT_DELAY_MICROS;
        let near = self.events.iter().enumerate().skip(self.now);
        let found = near.take_while(|(_, it)| it.at_micros <= horizon).find(|(at, it)| {
            !self.is_played[*at]
                && fits(self, &it.event)
                && reporter(&it.event).is_none_or(|member| !self.waiting.contains(&member))
        });
        found.inspect(|(at, _)| self.play(*at)).is_some()
    }

    fn play_earlier_stages(&mut self, VoteStage { stage, round, voter }: VoteStage) {
        let Some(voter) = voter else { return };
        for pair @ (cause, _) in CAUSES.into_iter().filter(|(_, effect)| *effect == stage) {
            let open = (pair, round.asker, round.pre, voter);
            if !self.open_causes.remove(&open) {
                let voter = (cause != Stage::Campaign).then_some(voter);
                let wanted = Some(VoteStage { stage: cause, round, voter });
                self.play_first(|order, other| order.stage_of(other) == wanted);
                self.open_causes.remove(&open);
            }
        }
    }

    /// Records a played cause, and plays the messages that its member sends because of it.
    fn open_later_stages(&mut self, VoteStage { stage, round, voter }: VoteStage, event: &Event) {
        if matches!(event, Event::Message(Message { fate: Delivery::Lost(_), .. })) {
            return;
        }
        let all = BTreeSet::from_iter(self.members.values().copied());
        for voter in all.into_iter().filter(|one| voter.is_none_or(|voter| voter == *one)) {
            let pairs = CAUSES.into_iter().filter(|(cause, _)| *cause == stage);
            self.open_causes.extend(pairs.map(|pair| (pair, round.asker, round.pre, voter)));
            let message = match stage {
                Stage::Campaign => Stage::Request,
                Stage::Vote => Stage::Answer,
                Stage::Request | Stage::Answer | Stage::Count => continue,
            };
            let wanted = Some(VoteStage { stage: message, round, voter: Some(voter) });
            self.play_first(|order, other| order.stage_of(other) == wanted);
            // A message that was not sent now, as to a member that is down, is never sent.
            self.open_causes.remove(&((stage, message), round.asker, round.pre, voter));
        }
    }

    /// Plays the first entries that a new leader sends to each other member.
    fn play_first_appends(&mut self, leader: MemberNo, term: u64) {
        for follower in BTreeSet::from_iter(self.members.values().copied()) {
            self.play_first(|_, other| {
                matches!(other, Event::Message(message) if message.kind == FrameKind::Append
                    && (message.link.from, message.link.to, message.term.0) == (leader, follower, term))
            });
        }
    }

    /// Plays reports until a majority has the entry that a status calls committed.
    fn play_copies_of_commit(&mut self, status: &Status) {
        let (term, index) = (term_at(status, status.commit.0), status.commit.0);
        if index < status.first.0 {
            return;
        }
        let has_it = move |(last_term, last): (u64, u64)| last_term >= term && last >= index;
        let voters =
            Vec::from_iter(status.voters.iter().filter_map(|id| self.members.get(id)).copied());
        let lacks_it =
            |order: &Self, no: &MemberNo| !order.stored.get(no).copied().is_some_and(has_it);
        while 2 * voters.iter().filter(|no| lacks_it(self, no)).count() >= voters.len().max(1) {
            let is_new_copy = |order: &Self, other: &Event| {
                // A status can be much later than the copy, and can follow effects of this commit.
                let copy = stored_by(other).filter(|_| matches!(other, Event::Trace { .. }));
                copy.is_some_and(|(no, last)| {
                    has_it(last) && voters.contains(&no) && lacks_it(order, &no)
                })
            };
            if !self.play_first(is_new_copy) {
                break;
            }
        }
    }

    fn stage_of(&self, event: &Event) -> Option<VoteStage> {
        let (stage, asker, pre, voter) = match event {
            Event::Message(Message { kind, link, .. }) => match kind {
                FrameKind::PreVote => (Stage::Request, link.from, true, Some(link.to)),
                FrameKind::Vote => (Stage::Request, link.from, false, Some(link.to)),
                FrameKind::PreVoteResponse => (Stage::Answer, link.to, true, Some(link.from)),
                FrameKind::VoteResponse => (Stage::Answer, link.to, false, Some(link.from)),
                _ => return None,
            },
            Event::Trace { member, traced } => match &traced.event {
                TraceEvent::Became {
                    role: role @ (Role::PreCandidate | Role::Candidate), ..
                } => (Stage::Campaign, *member, *role == Role::PreCandidate, None),
                TraceEvent::VoteCast { candidate, pre, .. } => {
                    (Stage::Vote, *self.members.get(candidate)?, *pre, Some(*member))
                }
                TraceEvent::VoteHeard { from, pre, .. } => {
                    (Stage::Count, *member, *pre, Some(*self.members.get(from)?))
                }
                _ => return None,
            },
            _ => return None,
        };
        Some(VoteStage { stage, round: Round { asker, pre }, voter })
    }
}
