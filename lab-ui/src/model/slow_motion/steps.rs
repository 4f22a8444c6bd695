//! Cuts ordered events into steps.
//!
//! An election is shown round by round. Of the entries, only the first one of a new leader is
//! followed: under load there are thousands. Things of one kind that follow each other, such as the
//! answers of several voters, are one step.

use std::collections::{BTreeMap, BTreeSet};

use lab_protocol::state::quorum::has_quorum;
use lab_protocol::{Event, MemberNo, Message, Numbered, OpId, Process, WorkdirEvent};
use node_protocol::{FrameKind, PreVoteCause, Role, Status, TraceEvent};

use super::{FirstEntry, Happening, Round, Step, View, words};
use crate::model::{
    logs::{term_at, voters_of},
    timers,
};

/// Returns the steps of events that follow a view.
pub(super) fn cut(view: View, ordered: &[Numbered]) -> Vec<Step> {
    let mut cutter = Cutter {
        view,
        steps: Vec::new(),
        at_micros: 0,
        followed: None,
        open_writes: BTreeSet::new(),
        client_news: ClientNews::Waiting,
        last_traces: BTreeMap::new(),
    };
    for numbered in ordered {
        cutter.at_micros = numbered.at_micros;
        cutter.play(numbered);
    }
    // A time is taken after its event, so an effect's time is the better one if it is earlier.
    let mut latest_micros = u64::MAX;
    for step in cutter.steps.iter_mut().rev() {
        step.at_micros = step.at_micros.min(latest_micros);
        latest_micros = step.at_micros;
    }
    cutter.steps
}

/// The next thing about the clients that is worth a step.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ClientNews {
    /// A write that is sent without a quorum.
    Waiting,
    /// The first acknowledged write of a new leader.
    Success,
    Nothing,
}

struct Cutter {
    view: View,
    steps: Vec<Step>,
    /// Own time of the newest event.
    at_micros: u64,
    /// The first entry of the newest leader, until it is committed.
    followed: Option<FirstEntry>,
    open_writes: BTreeSet<OpId>,
    client_news: ClientNews,
    /// Number of the last trace event of each running member.
    last_traces: BTreeMap<MemberNo, u64>,
}

impl Cutter {
    fn play(&mut self, numbered: &Numbered) {
        match &numbered.event {
            Event::Trace { member, traced } => {
                let last = self.last_traces.insert(*member, traced.seq);
                if last.is_some_and(|last| traced.seq > last + 1) {
                    self.add(Happening::Gap);
                }
                return self.play_trace(*member, &traced.event, numbered);
            }
            Event::Status { member, status } => self.look_for_gap(*member, status),
            _ => {}
        }
        let pause = self.view.state.tape.open_gap(self.at_micros).map(|gap| gap.micros());
        self.view.play(numbered);
        match &numbered.event {
            Event::Process { process: Process::Planned, .. } => {}
            Event::Process { member, .. } => self.add(Happening::Process(*member)),
            Event::Identified { member, .. } => _ = self.last_traces.remove(member),
            Event::LinkChanged { link, .. } if !link.is_of_clients() => self.add(Happening::Links),
            Event::FaultBegan { fault, .. } => {
                if let Some(member) = fault.member() {
                    self.add(Happening::Fault(fault.kind(), member));
                }
            }
            Event::TraceLost { .. } => self.add(Happening::Gap),
            Event::Message(message) => self.show_message(message),
            Event::Status { status, .. } => self.show_commit(status),
            Event::Invoked { op, member, call, .. } if call.is_write() => {
                self.open_writes.insert(*op);
                if self.client_news == ClientNews::Waiting
                    && !self.view.state.is_down(*member)
                    && !has_quorum(&self.view.state)
                {
                    self.client_news = ClientNews::Nothing;
                    self.add(Happening::WriteWaits(*member));
                }
            }
            Event::Returned { op, outcome } => {
                let is_acknowledged = self.open_writes.remove(op) && outcome.is_ok();
                if is_acknowledged && self.client_news == ClientNews::Success {
                    self.client_news = ClientNews::Waiting;
                    self.add(Happening::WriteSucceeds(pause.unwrap_or(0)));
                }
            }
            Event::Workdir(WorkdirEvent::Unpacked {
                member: Some(member),
                file,
                has_succeeded,
                ..
            }) => {
                self.add(Happening::Restores(*member, file.clone(), *has_succeeded));
            }
            _ => {}
        }
    }

    fn play_trace(&mut self, member: MemberNo, event: &TraceEvent, numbered: &Numbered) {
        let old_role = self.view.status(member).map(|status| status.role);
        let mut happening = None;
        match event {
            TraceEvent::Became {
                role: role @ (Role::PreCandidate | Role::Candidate), why, ..
            } => {
                if self.is_timeout(member, *role, why) {
                    self.add(Happening::TimerEnds(member));
                }
                let round = Round { asker: member, pre: *role == Role::PreCandidate };
                happening = Some(Happening::Asks(round));
            }
            TraceEvent::Became { role: Role::Leader, term, .. } => {
                let voters = self.votes_for(member, term.0);
                if 2 * voters.len() <= voters_of(&self.view.state, self.view.status(member)) {
                    self.add(Happening::Gap);
                }
                self.followed = Some(FirstEntry { leader: member, term: term.0 });
                happening = Some(Happening::Leads(member, voters));
            }
            TraceEvent::Became { .. } if old_role == Some(Role::Leader) => {
                happening = Some(Happening::StepsDown(member));
            }
            TraceEvent::VoteCast { candidate, pre, granted, .. } => {
                let asker = self.view.state.member_of(*candidate).filter(|no| *no != member);
                let round = asker.map(|asker| Round { asker, pre: *pre });
                // An answer after the end of its round changes nothing.
                happening = round
                    .filter(|round| self.is_open(*round))
                    .map(|round| Happening::Answers(round, vec![(member, *granted)]));
            }
            TraceEvent::Appended { entries } => {
                let is_first = |entry: &FirstEntry| {
                    let is_its =
                        |brief: &node_protocol::telemetry::EntryBrief| brief.term.0 == entry.term;
                    entry.leader != member
                        && entries.iter().any(is_its)
                        && !self.has(member, *entry)
                };
                happening =
                    self.followed.filter(is_first).map(|it| Happening::Stores(it, vec![member]));
            }
            _ => {}
        }
        self.view.play(numbered);
        if let Some(happening) = happening {
            self.add(happening);
        }
    }

    /// Whether a member takes a role because its timer has ended.
    fn is_timeout(&self, member: MemberNo, role: Role, why: &str) -> bool {
        if role == Role::PreCandidate {
            return PreVoteCause::parse(why) == PreVoteCause::ElectionTimeout;
        }
        // Without a pre-vote, `raft-node` gives the same reason for a timeout and for a handover.
        let timer = timers::of(&self.view.state, &self.view.flights, member, self.at_micros);
        !self.is_open(Round { asker: member, pre: true })
            && timer.is_some_and(|timer| timer.left_micros < timer.whole_micros / 4)
    }

    fn is_open(&self, Round { asker, pre }: Round) -> bool {
        let asking = if pre { Role::PreCandidate } else { Role::Candidate };
        self.view.status(asker).is_some_and(|status| status.role == asking)
    }

    /// Returns the members that have voted for a candidate, by its count or by their own reports.
    fn votes_for(&self, candidate: MemberNo, term: u64) -> Vec<MemberNo> {
        let state = &self.view.state;
        let ballot = state.story.ballots.get(&candidate).filter(|ballot| !ballot.pre);
        let has_voted = |no: &MemberNo| match ballot {
            Some(ballot) => ballot.granted.contains(no),
            None => self.view.status(*no).is_some_and(|status| {
                let vote = status.vote.and_then(|id| state.member_of(id));
                (status.term.0, vote) == (term, Some(candidate))
            }),
        };
        state.members.keys().copied().filter(|no| *no == candidate || has_voted(no)).collect()
    }

    /// Whether a member has a leader's first entry on its disk.
    fn has(&self, no: MemberNo, entry: FirstEntry) -> bool {
        self.view.status(no).is_some_and(|status| {
            status.terms.iter().any(|run| run.term.0 >= entry.term && run.first <= status.persisted)
        })
    }

    /// Adds a gap before a status that shows an effect whose cause no report has shown.
    fn look_for_gap(&mut self, member: MemberNo, status: &Status) {
        let Some(before) = self.view.status(member) else { return };
        let begins_to_lead = status.role == Role::Leader
            && (before.role, before.term) != (Role::Leader, status.term);
        let leader = status.leader.and_then(|id| self.view.state.member_of(id));
        // A leader has each entry that it has committed, also if it has ended before its report.
        let has_commit = |no: &MemberNo| {
            *no == member
                || Some(*no) == leader
                || self
                    .view
                    .state
                    .members
                    .get(no)
                    .and_then(|it| it.status.as_ref())
                    .is_some_and(|it| it.persisted >= status.commit)
        };
        let voters = status.voters.iter().filter_map(|id| self.view.state.member_of(*id));
        let lacks_copies = status.commit > before.commit
            && status.voters == before.voters
            && 2 * voters.filter(has_commit).count() <= status.voters.len();
        if begins_to_lead && status.voters.len() > 1 || lacks_copies {
            self.add(Happening::Gap);
        }
    }

    fn show_commit(&mut self, status: &Status) {
        let is_committed = |entry: &mut FirstEntry| term_at(status, status.commit.0) == entry.term;
        // Without the terms of the log, as from etcd, no commit is known to be that of the entry.
        if let Some(entry) =
            self.followed.take_if(|it| !status.terms.is_empty() && is_committed(it))
        {
            let members = self.view.state.members.keys().copied();
            let holders = members.filter(|no| self.has(*no, entry)).collect();
            self.client_news = ClientNews::Success;
            self.add(Happening::Commits(entry, holders));
        }
    }

    /// Adds a message to the step in which it leaves.
    fn show_message(&mut self, message: &Message) {
        let (from, to) = (message.link.from, message.link.to);
        let first = self.followed.filter(|entry| entry.term == message.term.0);
        let follows_win =
            matches!(self.steps.last(), Some(Step { happening: Happening::Leads(..), .. }));
        if let Some(entry) = first.filter(|_| message.kind == FrameKind::Append && follows_win) {
            self.add(Happening::Sends(entry));
        }
        let is_its_step = |step: &&mut Step| match (&step.happening, message.kind) {
            (Happening::Asks(round), FrameKind::PreVote | FrameKind::Vote) => {
                *round == Round { asker: from, pre: message.kind == FrameKind::PreVote }
            }
            (
                Happening::Answers(round, voters),
                FrameKind::PreVoteResponse | FrameKind::VoteResponse,
            ) => {
                *round == Round { asker: to, pre: message.kind == FrameKind::PreVoteResponse }
                    && voters.contains(&(from, !message.reject))
            }
            (Happening::Sends(entry), FrameKind::Append) => first == Some(*entry),
            (Happening::Stores(entry, followers), FrameKind::AppendResponse) => {
                (entry.leader, entry.term) == (to, message.term.0)
                    && followers.contains(&from)
                    && !message.reject
            }
            _ => false,
        };
        // The network's report can come after the next step has begun.
        if let Some(step) = self.steps.iter_mut().rev().take(3).find(is_its_step)
            && step.messages.iter().all(|known| known.link != message.link)
        {
            step.messages.push(*message);
        }
    }

    /// Adds a step with the present view, or extends the last one.
    fn add(&mut self, happening: Happening) {
        let is_joined =
            self.steps.last_mut().is_some_and(|last| join(&mut last.happening, &happening));
        if !is_joined {
            self.steps.push(Step {
                happening,
                at_micros: self.at_micros,
                label: String::new(),
                sentence: String::new(),
                messages: Vec::new(),
                played: 0,
            });
        }
        let last = self.steps.last_mut().expect("there is one now");
        last.played = self.view.played();
        (last.label, last.sentence) = words::describe(&last.happening, &self.view, self.at_micros);
    }
}

/// Adds a happening to the one before it, if both are of one kind. Returns whether they are.
fn join(last: &mut Happening, next: &Happening) -> bool {
    match (last, next) {
        (Happening::Links, Happening::Links) | (Happening::Gap, Happening::Gap) => {}
        (Happening::Answers(round, voters), Happening::Answers(same, more)) if round == same => {
            voters.extend(more);
        }
        (Happening::Stores(entry, followers), Happening::Stores(same, more)) if entry == same => {
            followers.extend(more);
            followers.sort();
        }
        _ => return false,
    }
    true
}
