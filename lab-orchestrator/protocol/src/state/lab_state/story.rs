//! The story: the events of a run in plain words.
//!
//! A line says what happened, then what it means. Lines depend only on the events and on the state
//! before them, so a journal always gives the same story. Related events (three processes that
//! start, the links of a partition) share one line. The number of lines is bounded.

mod backups;
mod faults;
mod leadership;
mod processes;
mod recovery;
mod refusals;
#[cfg(test)]
mod tests;
mod wording;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use node_protocol::{Role, Status, Term, TraceEvent};
use serde::{Deserialize, Serialize};

pub use faults::sides;
use leadership::Leadership;
pub use refusals::{RefusalKind, explain_refusal};
use wording::{
    active_or_passive, candidacy_begins, capitalize, colon_reason, format_bytes, format_voters,
    links_changed, member_name, pre_vote_begins, source_name, workload_changed,
};
pub use wording::{format_duration, join_names, refusal_of_vote};

use crate::state::{LabState, quorum, tape::Gap};
use crate::{
    Authentication, Command, CommandId, CommandSource, DrillEvent, EngineKind, Event, Link,
    LinkCondition, MemberNo, MemberPlan, WorkdirEvent, WorkloadSpec,
};

/// Maximum number of lines. The oldest are dropped.
const MAX_LINES: usize = 400;

/// An event that is reported late gets its line at most this many lines before the newest one.
const LATE_LINES: usize = 8;

/// Maximum number of open commands; more than a person or a drill ever has.
const MAX_OPEN_COMMANDS: usize = 32;

/// Maximum time between two events of the same kind that share one line.
const ONE_LINE_MICROS: u64 = 1_500_000;

/// A pause between two acknowledged writes gets a line if it is at least this long.
const MIN_GAP_MICROS: u64 = 500_000;

/// The story so far.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Story {
    /// The lines, oldest first.
    pub lines: VecDeque<StoryLine>,
    /// The members that ask for votes now, and the answers so far.
    pub ballots: BTreeMap<MemberNo, Ballot>,
    /// Number of the newest line.
    last_number: u64,
    revision: u64,
    /// The commands that are not done yet.
    open: VecDeque<(CommandId, CommandSource, Command)>,
    /// The open command that changes the whole network and already has its line. The links that it
    /// changes get no lines of their own.
    described_network_command: Option<CommandId>,
    merge: Option<Merge>,
    leadership: Leadership,
}

/// One line of the story.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoryLine {
    /// Counted from 1. The text of a new line can still change for a short time.
    pub number: u64,
    /// When it began, microseconds of the run.
    pub at_micros: u64,
    /// The kind of event.
    pub tone: Tone,
    /// One or two sentences. Members are written `m1`, terms `term 7`.
    pub text: String,
}

/// The kind of event that a line describes; the page colours lines by it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Tone {
    /// A command or an action of the lab.
    Asked,
    /// An action of the members.
    Seen,
    /// A fault or its damage.
    Fault,
    /// Good news: a fault ended, the cluster works again, or a backup was taken.
    Good,
}

/// The votes or pre-votes that a candidate has received, as it counts them itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ballot {
    /// The term in which it wants to lead.
    pub term: Term,
    /// Whether these are pre-votes.
    pub pre: bool,
    /// Members that granted their vote, the candidate included.
    pub granted: BTreeSet<MemberNo>,
    /// Members that refused.
    pub refused: BTreeSet<MemberNo>,
}

/// The last line, if later events of the same kind can still join it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Merge {
    kind: Kind,
    /// Time of the newest of its events.
    at_micros: u64,
    members: BTreeSet<MemberNo>,
    /// Number of its events.
    count: u32,
    /// Number of the line.
    line: u64,
}

/// The kind of a line that several events can share.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Kind {
    Started,
    Compacted,
    /// Clients of this member connected to other members.
    Reconnected(MemberNo),
    /// Members without a majority repeat their pre-vote.
    AsksAgain,
    /// Members have a new configuration, with this number of voters and of learners.
    Counts(usize, usize),
    /// Members vote for this candidate in this term.
    Grants(MemberNo, Term),
    /// Members refuse their vote to this candidate.
    Refuses(MemberNo),
    /// These links got this condition.
    Links(CommandSource, LinkCondition, Vec<Link>),
    BackedUp,
    NoBackup,
    /// This member refuses to start with an empty disk.
    EmptyDisk(MemberNo),
}

impl Story {
    /// Applies an event. `state` is the state before it; `gap` is the pause in the acknowledged
    /// writes that the event ended.
    pub(crate) fn observe(
        &mut self,
        state: &LabState,
        at_micros: u64,
        event: &Event,
        gap: Option<Gap>,
    ) {
        if let Some(gap) = gap.filter(|gap| gap.micros() >= MIN_GAP_MICROS) {
            let waited = match gap.waited {
                1 => "1 write had waited".to_owned(),
                more => format!("{more} writes had waited"),
            };
            let pause = format_duration(gap.micros());
            let text = format!("Writes are acknowledged again, after {pause}: {waited}.");
            self.add_line(at_micros, Tone::Good, text);
        }
        match event {
            Event::RunStarted { members, engine, seed, .. } => {
                let names = join_names(members.iter().map(|plan| plan.member));
                let text = match EngineKind::of(engine) {
                    EngineKind::Simulation => format!(
                        "A new cluster: {names}. It is a simulation with seed {seed}: the members \
                         run the real code; time, network and disks are simulated."
                    ),
                    EngineKind::Observed => format!("The lab observes a cluster: {names}."),
                    EngineKind::RaftNode | EngineKind::Etcd => {
                        format!("A new cluster: {names}. Each is a real process of {engine}.")
                    }
                };
                self.leadership = Leadership::of_new_cluster(at_micros);
                self.add_line(at_micros, Tone::Asked, text);
                if members.iter().any(MemberPlan::has_tls) {
                    let text = "The cluster uses TLS: its connections are encrypted.";
                    self.add_line(at_micros, Tone::Asked, text.to_owned());
                }
            }
            Event::Authentication(authentication) => {
                let text = match authentication {
                    Authentication::Off => "Authentication is off: roles restrict no client.",
                    Authentication::Planned => {
                        "The lab creates the users root and app as soon as there is a leader."
                    }
                    Authentication::On => {
                        "Authentication is on: the members refuse a client without rights."
                    }
                };
                self.add_line(at_micros, Tone::Seen, text.to_owned());
            }
            Event::Asked { id, by, command } => {
                self.open.push_back((*id, *by, command.clone()));
                while self.open.len() > MAX_OPEN_COMMANDS {
                    self.open.pop_front();
                }
            }
            Event::Identified { member, cluster, .. } => {
                self.identified(state, at_micros, *member, *cluster)
            }
            Event::Program { copy, event: crate::ProgramEvent::Process(process) } => {
                self.add_line(
                    at_micros,
                    Tone::Seen,
                    crate::state::ProgramState::describe(*copy, process),
                );
            }
            Event::Done { id } => self.done(state, *id, at_micros),
            Event::Refused { id, why } => {
                self.open.retain(|(open, ..)| open != id);
                self.refused(state, why, at_micros);
            }
            Event::Process { member, process } => self.process(state, *member, process, at_micros),
            Event::Trace { member, traced } => {
                // A member can report an event late. Its line then goes between earlier lines.
                let at_micros = traced.at_micros.min(at_micros);
                self.trace(state, *member, &traced.event, at_micros);
            }
            Event::LinkChanged { link, condition } => {
                let before = state.links.get(link).map(|link| link.condition);
                let before = before.or_else(|| state.client_links.get(link).copied());
                let before = before.unwrap_or_default();
                let is_usual = state.links.contains_key(link)
                    && state.is_link_usual(before)
                    && state.is_link_usual(*condition);
                if before != *condition && !is_usual {
                    self.link(state, *link, *condition, at_micros);
                }
            }
            // A client tries each member in turn, also those that are down.
            Event::Reconnected { to, .. } if state.is_down(*to) => {}
            // Without a quorum no member can serve it, so it changes the member all the time.
            Event::Reconnected { .. } if state.leader().is_none() && !quorum::has_quorum(state) => {
            }
            Event::Reconnected { from, .. } => {
                self.combine(Kind::Reconnected(*from), None, at_micros, Tone::Seen, |merge| {
                    match merge.count {
                        1 => format!("A client of {from} reconnects to another member."),
                        more => format!("{more} clients of {from} reconnect to other members."),
                    }
                });
            }
            Event::WorkloadChanged { spec } => {
                let idle = WorkloadSpec::idle();
                for text in workload_changed(state.workload.as_ref().unwrap_or(&idle), spec) {
                    self.add_line(at_micros, Tone::Asked, text);
                }
            }
            Event::Step { number, text } => {
                self.add_line(at_micros, Tone::Asked, format!("Step {number}: {text}"));
            }
            Event::Note { text } => self.note(state, text, at_micros),
            Event::Judged(verdict) => {
                let text =
                    format!("The run is judged: {:?}.", verdict.judgement).to_ascii_lowercase();
                self.add_line(at_micros, Tone::Asked, capitalize(&text));
                for result in verdict.checks.iter().filter(|check| check.is_violated()) {
                    let why = capitalize(&result.because);
                    let text = format!("This did not hold: {}. {why}", result.rule);
                    self.add_line(at_micros, Tone::Fault, text);
                }
            }
            Event::MemberAdded { plan, learner, .. } => {
                let source = self.source(|command| matches!(command, Command::AddMember { .. }));
                let member = plan.member;
                let text = active_or_passive(
                    source,
                    |by| format!("{by} added {member}"),
                    || format!("{member} was added"),
                );
                let text = match learner {
                    true => format!("{text} as a learner: it receives the log and has no vote."),
                    false => format!("{text}, with a vote."),
                };
                self.add_line(at_micros, Tone::Asked, text);
            }
            Event::Said(output) => {
                let typed = |command: &Command| match command {
                    Command::Type { line } => Some(line.clone()),
                    _ => None,
                };
                let open = self.open.iter().find(|(id, ..)| *id == output.id);
                if let Some(line) = open.and_then(|(.., command)| typed(command)) {
                    let end = match output.code {
                        0 => "done".to_owned(),
                        code => format!("ended with {code}"),
                    };
                    self.add_line(
                        at_micros,
                        Tone::Asked,
                        format!("At the terminal: {line} ({end})"),
                    );
                }
            }
            Event::Restored { member, cluster, revision, began_at: _ } => {
                self.restored(state, at_micros, *member, (*cluster, *revision));
            }
            Event::Workdir(WorkdirEvent::Resumed) => self.resumed(state),
            Event::Scored(score) => self.scored(at_micros, score),
            Event::BackupsChanged { every_millis, keep, verify } => {
                let text = backups::schedule_text(*every_millis, *keep, *verify);
                self.add_line(at_micros, Tone::Asked, text);
            }
            Event::Backup(backup) => self.backup(backup, at_micros),
            Event::RunEnded => self.add_line(at_micros, Tone::Asked, "The run ends.".to_owned()),
            Event::Drill(DrillEvent::Opened) => {
                self.add_line(at_micros, Tone::Asked, "It is your turn.".to_owned());
            }
            Event::FaultBegan { .. }
            | Event::FaultEnded { .. }
            | Event::LinkReset { .. }
            | Event::ClockMoved { .. }
            | Event::TimersSet { .. }
            | Event::FileDamaged { .. }
            | Event::MessageReleased { .. } => self.fault(state, at_micros, event),
            Event::AnsweredBy { .. }
            | Event::Named { .. }
            | Event::Drill(_)
            | Event::Lesson(_)
            | Event::ChangesSeen(_)
            | Event::Workdir(_)
            | Event::Program { .. }
            | Event::MemberDiscovered { .. }
            | Event::Snapshots(_)
            | Event::Telemetry { .. }
            | Event::Status { .. }
            | Event::TraceLost { .. }
            | Event::Message(_)
            | Event::MessageLost { .. }
            | Event::Traffic { .. }
            | Event::Invoked { .. }
            | Event::Returned { .. }
            | Event::WatchOpened { .. }
            | Event::WatchHeard { .. }
            | Event::WatchClosed { .. }
            | Event::WatchResumed { .. }
            | Event::ReadBack(_) => {}
        }
    }

    /// Number of changes so far: added and reworded lines.
    pub fn revision(&self) -> u64 {
        self.revision
    }

    /// Adds a line. If later lines exist, it is inserted before them, but only among the last few.
    pub(super) fn add_line(&mut self, at_micros: u64, tone: Tone, text: String) {
        self.merge = None;
        self.last_number += 1;
        self.revision += 1;
        let later = self.lines.iter().rev().take(LATE_LINES);
        let later = later.take_while(|line| line.at_micros > at_micros).count();
        let index = self.lines.len() - later;
        self.lines.insert(index, StoryLine { number: self.last_number, at_micros, tone, text });
        while self.lines.len() > MAX_LINES {
            self.lines.pop_front();
        }
    }

    /// Replaces the text of a recent line. Returns `false` if the line is gone.
    fn reword(&mut self, number: u64, text: &str) -> bool {
        // Up to `LATE_LINES` lines can be after the line that was added last.
        let recent = self.lines.iter_mut().rev().take(LATE_LINES + 1);
        let Some(line) = recent.into_iter().find(|line| line.number == number) else {
            return false;
        };
        text.clone_into(&mut line.text);
        self.revision += 1;
        true
    }

    /// Adds an event to the last line if this line is recent and of the same kind. Otherwise adds a
    /// new line. `words` returns the text for all events of the line.
    fn combine(
        &mut self,
        kind: Kind,
        member: Option<MemberNo>,
        at_micros: u64,
        tone: Tone,
        words: impl FnOnce(&Merge) -> String,
    ) {
        let window_micros = match kind {
            // A member without a majority asks again after each election timeout.
            Kind::AsksAgain | Kind::BackedUp | Kind::NoBackup => 5 * ONE_LINE_MICROS,
            _ => ONE_LINE_MICROS,
        };
        let is_recent = |merge: &Merge| {
            merge.kind == kind && at_micros.saturating_sub(merge.at_micros) < window_micros
        };
        let (mut merge, joins) = match self.merge.take() {
            Some(merge) if is_recent(&merge) => (merge, true),
            _ => (Merge { kind, at_micros, members: BTreeSet::new(), count: 0, line: 0 }, false),
        };
        merge.count += 1;
        merge.members.extend(member);
        merge.at_micros = at_micros;
        let text = words(&merge);
        if !joins || !self.reword(merge.line, &text) {
            self.add_line(at_micros, tone, text);
            merge.line = self.last_number;
        }
        self.merge = Some(merge);
    }

    /// Returns the id and the source of the newest open command that matches: it caused the event.
    fn source(&self, matches: impl Fn(&Command) -> bool) -> Option<(CommandId, CommandSource)> {
        let found = self.open.iter().rev().find(|(.., command)| matches(command));
        found.map(|(id, by, _)| (*id, *by))
    }

    /// Adds the line for a command that is done, if its effect is in no other event.
    fn done(&mut self, state: &LabState, id: CommandId, at_micros: u64) {
        let found = self.open.iter().position(|(open, ..)| *open == id);
        let Some((_, by, command)) = found.and_then(|index| self.open.remove(index)) else {
            return;
        };
        let by = source_name(by);
        match command {
            Command::UndoFaults => {
                let text = match state.current_members().any(|(_, member)| member.has_lost_disk) {
                    true => format!("{by} undid the faults, but a wiped disk stays empty."),
                    false => format!("{by} undid all faults."),
                };
                self.add_line(at_micros, Tone::Good, text);
            }
            Command::DamageSnapshot { name } => {
                let text = format!("{by} damaged {name}: one bit of it is changed.");
                self.add_line(at_micros, Tone::Fault, text);
            }
            Command::Restore { file } => {
                let text = format!("{by} restored the cluster from {file}.");
                self.add_line(at_micros, Tone::Asked, text);
            }
            Command::PromoteMember { member } => {
                let text = format!("{by} promoted {member}: it has a vote now.");
                self.add_line(at_micros, Tone::Asked, text);
            }
            Command::RemoveMember { member } => {
                let text = format!("{by} removed {member} from the cluster, for ever.");
                self.add_line(at_micros, Tone::Asked, text);
            }
            Command::TransferLeadership { to } => {
                let text = format!("{by} made {to} the leader.");
                self.add_line(at_micros, Tone::Asked, text);
            }
            _ => {}
        }
        if self.described_network_command == Some(id) {
            self.described_network_command = None;
        }
    }

    /// Adds the line for a link with a new condition. If one source sets several links to the same
    /// condition within a short time, they share one line.
    fn link(&mut self, state: &LabState, link: Link, condition: LinkCondition, at_micros: u64) {
        let network_command = self.open.iter().rev().find_map(|(id, by, command)| match command {
            Command::Partition { .. }
            | Command::Isolate { .. }
            | Command::UndoFaults
            | Command::StepMode { .. } => Some((*id, *by, command.clone())),
            _ => None,
        });
        if let Some((id, by, command)) = network_command {
            if self.described_network_command != Some(id) {
                self.described_network_command = Some(id);
                self.whole_network(state, by, &command, at_micros);
            }
            return;
        }
        let source = self
            .source(|command| matches!(command, Command::SetLink { link: l, .. } if *l == link));
        let by = source.map_or(CommandSource::Lab, |(_, by)| by);
        let (mut links, line) = match &self.merge {
            Some(Merge {
                kind: Kind::Links(last_by, last_condition, links),
                at_micros: last_at,
                line,
                ..
            }) if *last_by == by
                && *last_condition == condition
                && at_micros.saturating_sub(*last_at) < ONE_LINE_MICROS =>
            {
                (links.clone(), *line)
            }
            _ => (Vec::new(), 0),
        };
        let joins = !links.is_empty();
        links.push(link);
        let text = links_changed(by, condition, &links);
        let tone = match condition {
            LinkCondition::Open => Tone::Good,
            _ => Tone::Fault,
        };
        let line = match joins && self.reword(line, &text) {
            true => line,
            false => {
                self.add_line(at_micros, tone, text);
                self.last_number
            }
        };
        let kind = Kind::Links(by, condition, links);
        self.merge = Some(Merge { kind, at_micros, members: BTreeSet::new(), count: 1, line });
    }

    /// Adds the line for an event that a member reported about itself.
    fn trace(&mut self, state: &LabState, member: MemberNo, event: &TraceEvent, at_micros: u64) {
        let status = state.members.get(&member).and_then(|known| known.status.as_ref());
        match event {
            TraceEvent::Started { boot, last, applied } => {
                // A new cluster's log begins with one entry for each member.
                if *boot > 1 && last.0 > state.members.len() as u64 {
                    let text = format!(
                        "{member} found its log on disk up to entry {last}, and its state up to \
                         entry {applied}."
                    );
                    self.add_line(at_micros, Tone::Seen, text);
                }
            }
            TraceEvent::Became { role, term, why } => {
                self.became(member, status, (*role, *term, why), at_micros);
            }
            TraceEvent::VoteCast { candidate, term, pre, granted, why } => {
                let Some(candidate) = state.member_of(*candidate) else { return };
                match (pre, granted) {
                    (true, true) => {}
                    // The first round has the reason. A line for each later one would bury it.
                    (true, false) if self.is_asking_again(candidate) => {}
                    (false, true) => {
                        let kind = Kind::Grants(candidate, *term);
                        self.combine(
                            kind,
                            Some(member),
                            at_micros,
                            Tone::Seen,
                            |merge| match merge.members.len() {
                                1 => {
                                    format!("{member} gives {candidate} its vote for term {term}.")
                                }
                                _ => format!(
                                    "{} give {candidate} their votes for term {term}.",
                                    join_names(merge.members.iter().copied())
                                ),
                            },
                        );
                    }
                    (pre, false) => {
                        let kind = Kind::Refuses(candidate);
                        self.combine(kind, Some(member), at_micros, Tone::Seen, |merge| {
                            let names = join_names(merge.members.iter().copied());
                            match (merge.members.len(), *pre) {
                                (1, _) => refusal_of_vote(state, [member, candidate], *pre, why),
                                (_, true) => format!("{names} would not vote for {candidate}."),
                                (_, false) => format!("{names} do not vote for {candidate}."),
                            }
                        });
                    }
                }
            }
            TraceEvent::VoteHeard { from, pre, granted, .. } => {
                let voter = state.member_of(*from);
                let ballot = self.ballots.get_mut(&member).filter(|ballot| ballot.pre == *pre);
                if let (Some(voter), Some(ballot)) = (voter, ballot) {
                    let heard = if *granted { &mut ballot.granted } else { &mut ballot.refused };
                    heard.insert(voter);
                }
            }
            TraceEvent::Truncated { from, old_last, old_term } => {
                let entries = match old_last.0.saturating_sub(from.0) {
                    0 => format!("entry {from}"),
                    _ => format!("entries {from} to {old_last}"),
                };
                let text = format!(
                    "{member} drops {entries} of term {old_term}: never committed, and different \
                     in the new leader's log."
                );
                self.add_line(at_micros, Tone::Seen, text);
            }
            TraceEvent::Compacted { first } => {
                self.combine(Kind::Compacted, Some(member), at_micros, Tone::Seen, |merge| {
                    let names = join_names(merge.members.iter().copied());
                    // Each member has its own first entry.
                    match merge.members.len() {
                        1 => format!(
                            "{member} drops its log before entry {first}; its keys have these changes."
                        ),
                        _ => {
                            format!("{names} drop their older log entries; their keys have these changes.")
                        }
                    }
                });
            }
            TraceEvent::SnapshotSent { to, index, bytes } => {
                let to = member_name(state, *to);
                let size = format_bytes(*bytes);
                let text = format!(
                    "{to} is too far behind the log of {member}, which sends it a snapshot up to \
                     entry {index} ({size})."
                );
                self.add_line(at_micros, Tone::Seen, text);
            }
            TraceEvent::SnapshotInstalled { index, bytes } => {
                let size = format_bytes(*bytes);
                let text = format!("{member} installed a snapshot up to entry {index} ({size}).");
                self.add_line(at_micros, Tone::Seen, text);
            }
            TraceEvent::Configured { voters, learners } => {
                let changed =
                    |status: &Status| status.voters != *voters || status.learners != *learners;
                if status.is_some_and(changed) {
                    let kind = Kind::Counts(voters.len(), learners.len());
                    let counts = format_voters(voters.len(), learners.len());
                    self.combine(kind, Some(member), at_micros, Tone::Seen, |merge| {
                        let names = join_names(merge.members.iter().copied());
                        let has = if merge.members.len() == 1 { "has" } else { "have" };
                        format!("{names} {has} a new configuration: {counts}.")
                    });
                }
            }
            TraceEvent::LeasesExtended { count } if *count > 0 => {
                let leases = if *count == 1 { "1 lease" } else { &format!("{count} leases") };
                let text = format!("{member} extends {leases} to the full TTL.");
                self.add_line(at_micros, Tone::Seen, text);
            }
            TraceEvent::Fatal { why } => {
                self.add_line(at_micros, Tone::Fault, format!("{member} must stop: {why}."));
            }
            TraceEvent::Stopping
            | TraceEvent::LeaderSeen { .. }
            | TraceEvent::Appended { .. }
            | TraceEvent::LeasesExtended { .. }
            | TraceEvent::Fingerprints { .. }
            | TraceEvent::Peer { .. } => {}
        }
    }

    /// Adds the line for a change of a member's role. `status` is its status before the change.
    fn became(
        &mut self,
        member: MemberNo,
        status: Option<&Status>,
        (role, term, why): (Role, Term, &str),
        at_micros: u64,
    ) {
        let before = status.map_or(Role::Follower, |status| status.role);
        if role != Role::Leader {
            self.leadership.ended(member, at_micros);
        }
        let last_ballot = self.ballots.remove(&member);
        match role {
            Role::PreCandidate | Role::Candidate => {
                let pre = role == Role::PreCandidate;
                let repeats = last_ballot.as_ref().is_some_and(|ballot| ballot.pre);
                let granted = BTreeSet::from([member]);
                let ballot = Ballot { term, pre, granted, refused: BTreeSet::new() };
                self.ballots.insert(member, ballot);
                if !pre {
                    let text = candidacy_begins(member, term, last_ballot.as_ref());
                    self.add_line(at_micros, Tone::Seen, text);
                } else if repeats {
                    self.combine(Kind::AsksAgain, Some(member), at_micros, Tone::Seen, |merge| {
                        let names = join_names(merge.members.iter().copied());
                        let ask = if merge.members.len() == 1 { "asks" } else { "ask" };
                        let times = match merge.count {
                            1 => String::new(),
                            more => format!(", {more} times in a row"),
                        };
                        format!("{names} {ask} again{times}: no majority has answered yes.")
                    });
                } else {
                    self.add_line(at_micros, Tone::Seen, pre_vote_begins(member, status, why));
                }
            }
            Role::Leader => {
                // Some votes may not have been reported, but an elected leader has a majority.
                let votes = match (&last_ballot, status) {
                    (Some(ballot), Some(status)) if status.voters.len() > 1 => format!(
                        "{member} has {} of {} votes, a majority: it leads",
                        ballot.granted.len().max(status.voters.len() / 2 + 1),
                        status.voters.len()
                    ),
                    _ => format!("{member} leads"),
                };
                let pause = self.leadership.elected(member, at_micros).map(format_duration);
                let pause = pause.map(|pause| format!(" The cluster had no leader for {pause}."));
                let text = format!("{votes} in term {term}.{}", pause.unwrap_or_default());
                self.add_line(at_micros, Tone::Good, text);
            }
            Role::Follower | Role::Learner => match before {
                Role::Leader => {
                    let text = format!("{member} steps down{}.", colon_reason(why));
                    self.add_line(at_micros, Tone::Seen, text);
                }
                Role::Candidate => {
                    let text = format!("{member} gives up its candidacy{}.", colon_reason(why));
                    self.add_line(at_micros, Tone::Seen, text);
                }
                Role::Follower | Role::PreCandidate | Role::Learner => {}
            },
        }
    }

    /// Whether the last line says that a member repeats its pre-vote.
    fn is_asking_again(&self, member: MemberNo) -> bool {
        let merge = self.merge.as_ref();
        merge.is_some_and(|merge| merge.kind == Kind::AsksAgain && merge.members.contains(&member))
    }
}
