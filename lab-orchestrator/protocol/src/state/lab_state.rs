//! The state of the lab, computed from the events of its journal.
//!
//! A state and the events after it give the same result as all events from the beginning. So a page
//! that opens late needs only the present state and the later events. The size of the state is
//! bounded.
//!
//! [`story`] and [`tape`] are fields of the state. When they apply an event, they also read the
//! other fields, as these were before the event.

pub mod backups;
pub(crate) mod disk_origin;
pub(crate) mod drill;
pub mod fates;
pub(crate) mod lesson;
pub(crate) mod programs;
pub mod quorum;
pub mod recovery;
pub mod story;
pub mod subjects;
pub mod tape;
pub mod terminal;
pub mod write_flow;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::mem;

use node_protocol::{ClusterId, MemberId, Role, Status, TraceEvent, telemetry::EntryBrief};
use serde::{Deserialize, Serialize};

use crate::{
    Authentication, Command, CommandSource, Delivery, Event, Fault, LessonDetail, LessonEvent,
    Link, LinkCondition, LinkTraffic, MemberNo, MemberPlan, Message, Numbered, Process,
    SnapshotFile, TelemetryState, WorkloadSpec, gather,
};
use backups::Backups;
use disk_origin::DiskOrigin;
use drill::DrillState;
use fates::OpenFate;
use lesson::LessonState;
use programs::ProgramState;
use quorum::QuorumLoss;
use recovery::{ClusterHistory, Origin};
use story::Story;
use subjects::Subjects;
use tape::Tape;
use terminal::Terminal;

/// Maximum number of log entry descriptions kept for each member.
const MAX_BRIEFS: usize = 48;

/// The state of the lab.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct LabState {
    /// Sequence number of the last event in the state.
    pub seq: u64,
    /// Time of that event, microseconds since the run began.
    pub at_micros: u64,
    /// Name of the run.
    pub run: String,
    /// Seed of the run.
    pub seed: u64,
    /// The program of the members.
    pub engine: String,
    /// The cluster token.
    pub token: String,
    /// The members by number.
    pub members: BTreeMap<MemberNo, MemberState>,
    /// Every directed link between two members.
    pub links: BTreeMap<Link, LinkState>,
    /// The workload that runs.
    pub workload: Option<WorkloadSpec>,
    /// The descriptions of the events, for people.
    pub story: Story,
    /// The history of the last minutes, for the timeline.
    pub tape: Tape,
    /// The configuration of the cluster, as a member reported it last.
    pub configuration: Configuration,
    /// The command lines of the terminal.
    pub terminal: Terminal,
    /// The clusters that were restored from a snapshot, with the newest revision of the snapshot.
    pub restored: BTreeMap<ClusterId, i64>,
    /// The drill that a person plays or has played.
    pub drill: Option<DrillState>,
    /// The database files in the terminal's directory, in the order of their names.
    pub snapshots: Vec<SnapshotFile>,
    /// The backups, and the data that would be lost if only a backup were left.
    pub backups: Backups,
    /// The clusters of the run, and the writes that each has committed.
    pub recovery: ClusterHistory,
    /// The newest single puts that were not acknowledged, oldest first.
    pub fates: Vec<OpenFate>,
    /// Number of messages since the last [`Event::Traffic`]. The counts of the next one include
    /// them.
    pub uncounted_messages: u64,
    /// The current faults, oldest first.
    pub faults: Vec<ActiveFault>,
    /// The conditions of the links between clients and members; open links are left out.
    pub client_links: BTreeMap<Link, LinkCondition>,
    /// The messages that links hold, by number.
    pub held: BTreeMap<u64, Message>,
    /// The lesson that a person takes or has taken.
    pub lesson: Option<LessonState>,
    /// The delay that the scenario gave all links before its first step.
    pub usual_delay_millis: Option<u32>,
    /// The first step of a scenario has begun.
    pub has_steps: bool,
    /// Whether the cluster checks the rights of its users.
    pub authentication: Authentication,
    /// The optional parts of the lesson.
    pub lesson_details: Vec<LessonDetail>,
    /// The lease, the watch and the keys that a picture can follow.
    pub subjects: Subjects,
    /// The copies of the scenario's programs.
    pub programs: Vec<ProgramState>,
    /// The times without a quorum, oldest first.
    pub quorum_losses: Vec<QuorumLoss>,
}

/// A current fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ActiveFault {
    /// The fault.
    pub fault: Fault,
    /// Start, microseconds of the run.
    pub since_micros: u64,
    /// The time at which it ends by itself, if it has a limit.
    pub until_micros: Option<u64>,
}

/// Maximum number of held messages in the state.
const MAX_HELD: usize = 4096;

/// The members of the cluster, from the status reports of the members. Empty until the first
/// report.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Configuration {
    /// The id of the cluster.
    pub cluster: ClusterId,
    /// The members with a vote.
    pub voters: BTreeSet<MemberId>,
    /// The members without a vote.
    pub learners: BTreeSet<MemberId>,
}

/// The role of a member in the configuration.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Standing {
    /// It is in no reported configuration yet.
    #[default]
    Unknown,
    /// It has a vote.
    Voter,
    /// It receives the log and has no vote.
    Learner,
    /// It was removed and can never return.
    Removed,
    /// It belongs to another cluster, for example to the cluster before a restore.
    Elsewhere,
}

/// The state of one member.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct MemberState {
    /// Its number and URLs.
    pub plan: MemberPlan,
    /// Its member id and cluster id, once reported.
    pub id: Option<(MemberId, ClusterId)>,
    /// Its role in the configuration.
    pub standing: Standing,
    /// Its process, as the supervisor sees it.
    pub process: Process,
    /// The time of the last change of the process, microseconds of the run.
    pub process_since_micros: u64,
    /// The time when its removal from the cluster was seen, microseconds of the run.
    pub removed_micros: Option<u64>,
    /// Its disk was wiped after it had run, and it has not reported since. Unlike the mark in
    /// `process`, this stays set when the member refuses to start.
    pub has_lost_disk: bool,
    /// Whether its disk belongs to the same start of the cluster as those of the others.
    pub disk_origin: DiskOrigin,
    /// The condition of its telemetry.
    pub telemetry: TelemetryState,
    /// Its last status. It is kept when the process ends.
    pub status: Option<Status>,
    /// The time of that status, microseconds of the run.
    pub status_at_micros: u64,
    /// Descriptions of the newest entries of its log.
    pub briefs: VecDeque<EntryBrief>,
}

/// The state of one link.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct LinkState {
    /// Its condition.
    pub condition: LinkCondition,
    /// Its counts.
    pub traffic: LinkTraffic,
}

/// The result of applying an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Applied {
    /// The event was the next one.
    Yes,
    /// The event is already part of the state.
    Old,
    /// Events are missing before this one, and the state is unchanged.
    Gap,
}

impl LabState {
    /// Applies one event. With `strict`, its sequence number must be the next one. The browser
    /// does not receive all messages, so it accepts later numbers too.
    pub fn apply(&mut self, numbered: &Numbered, strict: bool) -> Applied {
        if numbered.seq <= self.seq {
            return Applied::Old;
        }
        if strict && numbered.seq != self.seq + 1 {
            return Applied::Gap;
        }
        self.seq = numbered.seq;
        self.at_micros = numbered.at_micros;
        let mut subjects = mem::take(&mut self.subjects);
        subjects.observe(self, numbered.at_micros, &numbered.event);
        self.subjects = subjects;
        // The story and the tape are taken out of the state, so that they can read it while they
        // change. They need it as it was before the event.
        let (mut story, mut tape) = (mem::take(&mut self.story), mem::take(&mut self.tape));
        if matches!(numbered.event, Event::RunStarted { .. }) {
            (story, tape) = (Story::default(), Tape::default());
        }
        let gap = tape.observe(self, numbered.at_micros, &numbered.event);
        story.observe(self, numbered.at_micros, &numbered.event, gap);
        disk_origin::observe(self, &numbered.event);
        self.update(numbered.at_micros, &numbered.event);
        (self.story, self.tape) = (story, tape);
        quorum::observe(self, &numbered.event);
        fates::observe(self, &numbered.event);
        subjects::forget_lost_changes(self, &numbered.event);
        Applied::Yes
    }

    /// The origin of the newest restored or forced cluster, unless the old cluster is still the
    /// current one. A copy that was restored beside it loses no write.
    pub fn replacing_recovery(&self) -> Option<Origin> {
        let (record, origin) = self.recovery.recoveries().next_back()?;
        let current = self.configuration.cluster;
        let replaced = self.recovery.cluster(origin.replaced?)?;
        (current == record.cluster || current != replaced.cluster).then_some(origin)
    }

    /// The same, but only after a restore from a file.
    pub fn replacing_restore(&self) -> Option<Origin> {
        self.replacing_recovery().filter(|origin| origin.survivor.is_none())
    }

    /// The running member that reports that it is the leader. If several report this, the one with
    /// the highest term.
    pub fn leader(&self) -> Option<MemberNo> {
        self.members
            .iter()
            .filter(|(_, member)| matches!(member.process, Process::Up { .. }))
            .filter_map(|(&no, member)| Some((no, member.status.as_ref()?)))
            .filter(|(_, status)| status.role == Role::Leader)
            .max_by_key(|(_, status)| status.term)
            .map(|(no, _)| no)
    }

    /// Returns whether a link with this condition has no fault: it is open, or it has the delay
    /// that a scenario's `round_trip` gives to all links.
    pub fn is_link_usual(&self, condition: LinkCondition) -> bool {
        match condition {
            LinkCondition::Delayed { millis, jitter_millis: 0 } => {
                self.usual_delay_millis == Some(millis)
            }
            other => other == LinkCondition::Open,
        }
    }

    /// Returns the speed of a member's clock, in thousandths of the real speed.
    pub fn clock_speed(&self, no: MemberNo) -> u32 {
        self.faults.iter().fold(1_000, |speed, active| match active.fault {
            Fault::FrozenClock { member } if member == no => 0,
            // `min(1)` is 0 if the clock is also frozen: its speed stays 0.
            Fault::DriftingClock { member, permille } if member == no => speed.min(1) * permille,
            _ => speed,
        })
    }

    /// Returns whether clients reach the members by TLS.
    pub fn has_tls(&self) -> bool {
        self.members.values().any(|member| member.plan.has_tls())
    }

    /// Returns the process of a member, or of a copy of a program.
    pub fn process(&self, no: MemberNo) -> Option<&Process> {
        let of_program = || Some(&self.programs.iter().find(|it| it.copy == no)?.process);
        self.members.get(&no).map(|member| &member.process).or_else(of_program)
    }

    /// The named clients, in the order in which they were added.
    pub fn named_clients(&self) -> impl Iterator<Item = &ProgramState> {
        self.programs.iter().filter(|program| !program.has_process)
    }

    /// Returns the named client with this name.
    pub fn named_client(&self, name: &str) -> Option<&ProgramState> {
        self.named_clients().find(|client| client.name == name)
    }

    /// Whether a fault for a call of this copy has not hit one yet.
    pub fn has_waiting_call_fault(&self, copy: &ProgramState) -> bool {
        !copy.calls.is_hit && self.faults.iter().any(|active| copy.is_aimed_at(active.fault))
    }

    /// Whether the process of a member, or of a copy of a program, has ended.
    pub fn is_down(&self, no: MemberNo) -> bool {
        matches!(self.process(no), Some(Process::Down { .. }))
    }

    /// Returns the number of the member with this id.
    pub fn member_of(&self, id: MemberId) -> Option<MemberNo> {
        self.members.iter().find(|(_, m)| m.id.is_some_and(|(own, _)| own == id)).map(|(&no, _)| no)
    }

    /// The members of the configuration, ascending, or all members before the first report. `None`
    /// if the configuration contains an unknown member.
    pub fn configured_members(&self) -> Option<Vec<(MemberNo, &MemberState)>> {
        let Configuration { cluster, voters, learners } = &self.configuration;
        if voters.is_empty() {
            return Some(self.current_members().collect());
        }
        let is_configured = |(_, member): &(MemberNo, &MemberState)| {
            member.id.is_some_and(|(id, own)| {
                own == *cluster && (voters.contains(&id) || learners.contains(&id))
            })
        };
        let all: Vec<_> = self.current_members().filter(is_configured).collect();
        (all.len() == voters.len() + learners.len()).then_some(all)
    }

    /// All members that were not removed from the cluster, ascending.
    pub fn current_members(&self) -> impl Iterator<Item = (MemberNo, &MemberState)> {
        self.members
            .iter()
            .filter(|(_, member)| member.standing != Standing::Removed)
            .map(|(&no, member)| (no, member))
    }

    /// Updates the configuration from the members' reports.
    ///
    /// The leader's report counts, because the leader applies a change first. If several members
    /// report that they lead, the highest term decides. Without a leader, the report of the member
    /// that applied the most entries counts, because removed and isolated members know only an
    /// older configuration. Its term matters less, because without pre-vote an isolated member
    /// raises its term with each campaign.
    ///
    /// If the members report different clusters, the cluster with a leader counts. If none has a
    /// leader, the cluster with the most members counts.
    fn update_configuration(&mut self) {
        let reports: Vec<_> = self
            .current_members()
            .filter(|(_, member)| matches!(member.process, Process::Up { .. }))
            .filter(|(_, member)| member.status_at_micros >= member.process_since_micros)
            .filter_map(|(_, member)| Some((member.id?.1, member.status.as_ref()?)))
            .filter(|(_, status)| !status.voters.is_empty())
            .collect();
        let current = reports.iter().map(|(cluster, _)| *cluster).max_by_key(|cluster| {
            let of_cluster = || reports.iter().filter(|(reported, _)| reported == cluster);
            let has_leader = of_cluster().any(|(_, status)| status.role == Role::Leader);
            (has_leader, of_cluster().count(), *cluster == self.configuration.cluster)
        });
        let best = reports.into_iter().filter(|(cluster, _)| Some(*cluster) == current).max_by_key(
            |(_, status)| {
                let led_term = (status.role == Role::Leader).then_some(status.term);
                (led_term, status.applied, status.term)
            },
        );
        let Some((cluster, status)) = best else { return };
        let has_same = |known: &BTreeSet<MemberId>, reported: &[MemberId]| {
            known.len() == reported.len() && reported.iter().all(|id| known.contains(id))
        };
        if self.configuration.cluster != cluster
            || !has_same(&self.configuration.voters, &status.voters)
            || !has_same(&self.configuration.learners, &status.learners)
        {
            let voters = gather::to_set(status.voters.iter().copied());
            let learners = gather::to_set(status.learners.iter().copied());
            self.configuration = Configuration { cluster, voters, learners };
        }
        for member in self.members.values_mut() {
            member.standing = match member.id {
                Some((_, own)) if own != cluster && member.standing == Standing::Removed => {
                    Standing::Removed
                }
                // The cluster decides first: the same URL and token give the same member id in
                // every cluster.
                Some((_, own)) if own != cluster => Standing::Elsewhere,
                Some((id, _)) if self.configuration.voters.contains(&id) => Standing::Voter,
                Some((id, _)) if self.configuration.learners.contains(&id) => Standing::Learner,
                Some(_) if member.standing != Standing::Unknown => Standing::Removed,
                Some(_) | None => Standing::Unknown,
            };
            member.removed_micros = match member.standing {
                Standing::Removed => member.removed_micros.or(Some(self.at_micros)),
                _ => None,
            };
        }
    }

    /// Applies an event to all fields except the story and the tape.
    fn update(&mut self, at_micros: u64, event: &Event) {
        self.terminal.observe(at_micros, event, |no| Some(self.recovery.workdir.launch(no)?.line));
        DrillState::observe(&mut self.drill, at_micros, event);
        LessonState::observe(&mut self.lesson, at_micros, event);
        self.recovery.observe(at_micros, event, &self.terminal, self.configuration.cluster);
        match event {
            Event::Lesson(LessonEvent::Details(details)) => {
                self.lesson_details.extend_from_slice(details)
            }
            Event::RunStarted { run, seed, engine, token, members, .. } => {
                *self = Self {
                    seq: self.seq,
                    at_micros,
                    run: run.clone(),
                    seed: *seed,
                    engine: engine.clone(),
                    token: token.clone(),
                    ..Self::default()
                };
                self.add_members(members);
            }
            Event::Process { member, process } => {
                if let Some(member) = self.members.get_mut(member) {
                    member.has_lost_disk |= member.status.is_some()
                        && matches!(process, Process::Down { wiped: true, .. });
                    member.process = process.clone();
                    member.process_since_micros = at_micros;
                }
            }
            Event::Identified { member, id, cluster } => {
                if let Some(member) = self.members.get_mut(member) {
                    if member.id.is_some_and(|known| known != (*id, *cluster)) {
                        member.briefs.clear();
                    }
                    let is_removed = member.standing == Standing::Removed;
                    if member
                        .id
                        .is_some_and(|known| known.0 != *id || is_removed && known.1 != *cluster)
                    {
                        member.standing = Standing::Unknown;
                    }
                    member.id = Some((*id, *cluster));
                }
            }
            Event::Telemetry { member, feed } => {
                if let Some(member) = self.members.get_mut(member) {
                    member.telemetry = feed.clone();
                }
            }
            Event::Status { member, status } => {
                if let Some(member) = self.members.get_mut(member) {
                    member.status = Some(status.as_ref().clone());
                    member.status_at_micros = at_micros;
                    member.has_lost_disk &= !matches!(member.process, Process::Up { .. });
                    self.update_configuration();
                }
            }
            Event::MemberAdded { plan, id, cluster, learner: _ } => {
                self.add_members(std::slice::from_ref(plan));
                if let Some(member) = self.members.get_mut(&plan.member) {
                    member.id = Some((*id, *cluster));
                }
            }
            Event::MemberDiscovered { plan } => self.add_members(std::slice::from_ref(plan)),
            Event::Trace { member, traced } => {
                if let Some(member) = self.members.get_mut(member) {
                    member.trace(&traced.event);
                }
            }
            Event::LinkChanged { link, condition } => {
                if *condition != LinkCondition::Held {
                    self.held.retain(|_, message| message.link != *link);
                }
                if let Some(link) = self.links.get_mut(link) {
                    link.condition = *condition;
                } else if *condition == LinkCondition::Open {
                    self.client_links.remove(link);
                } else {
                    self.client_links.insert(*link, *condition);
                }
            }
            Event::Message(message) => {
                self.uncounted_messages += 1;
                if message.fate == Delivery::Held && self.held.len() < MAX_HELD {
                    self.held.insert(message.number, *message);
                }
            }
            Event::MessageLost { number, .. } | Event::MessageReleased { number, .. } => {
                self.held.remove(number);
            }
            Event::FaultBegan { fault, until_micros } => {
                ProgramState::observe_fault(&mut self.programs, *fault);
                self.faults.retain(|active| !fault.replaces(active.fault));
                self.faults.push(ActiveFault {
                    fault: *fault,
                    since_micros: at_micros,
                    until_micros: *until_micros,
                });
            }
            Event::FaultEnded { fault } => {
                self.faults.retain(|active| !fault.replaces(active.fault));
            }
            Event::Traffic { links } => {
                self.uncounted_messages = 0;
                for traffic in links {
                    if let Some(link) = self.links.get_mut(&traffic.link) {
                        link.traffic = *traffic;
                    }
                }
            }
            Event::WorkloadChanged { spec } => self.workload = Some(spec.clone()),
            Event::Restored { cluster, revision, .. } => {
                // The revisions of a new cluster continue from the snapshot, so the revisions of
                // the old cluster no longer count.
                if !self.restored.contains_key(cluster) {
                    self.backups.acknowledged_revision = *revision;
                }
                self.restored.insert(*cluster, *revision);
            }
            Event::Snapshots(files) => self.snapshots.clone_from(files),
            Event::Asked {
                by: CommandSource::Drill,
                command:
                    Command::SetLink {
                        condition: LinkCondition::Delayed { millis, jitter_millis: 0 },
                        ..
                    },
                ..
            } if !self.has_steps => {
                self.usual_delay_millis.get_or_insert(*millis);
            }
            Event::Step { .. } => self.has_steps = true,
            Event::Program { copy, event } => {
                ProgramState::observe(&mut self.programs, *copy, event)
            }
            Event::Authentication(authentication) => self.authentication = *authentication,
            Event::BackupsChanged { .. }
            | Event::Backup(_)
            | Event::AnsweredBy { .. }
            | Event::Scored(_)
            | Event::Drill(_)
            | Event::Lesson(_)
            | Event::ChangesSeen(_)
            | Event::Workdir(_)
            | Event::Said(_)
            | Event::Asked { .. }
            | Event::Done { .. }
            | Event::Refused { .. }
            | Event::TraceLost { .. }
            | Event::LinkReset { .. }
            | Event::ClockMoved { .. }
            | Event::TimersSet { .. }
            | Event::Named { .. }
            | Event::FileDamaged { .. }
            | Event::Invoked { .. }
            | Event::Returned { .. }
            | Event::Reconnected { .. }
            | Event::ReadBack(_)
            | Event::Note { .. }
            | Event::Judged(_)
            | Event::WatchOpened { .. }
            | Event::WatchHeard { .. }
            | Event::WatchClosed { .. }
            | Event::WatchResumed { .. }
            | Event::RunEnded => {}
        }
        self.update_backups(at_micros, event);
    }

    /// Adds members, and the links between them and all others.
    fn add_members(&mut self, members: &[MemberPlan]) {
        for plan in members {
            self.members.insert(
                plan.member,
                MemberState {
                    plan: plan.clone(),
                    id: None,
                    standing: Standing::Unknown,
                    process: Process::Planned,
                    process_since_micros: self.at_micros,
                    removed_micros: None,
                    has_lost_disk: false,
                    disk_origin: DiskOrigin::Common,
                    telemetry: TelemetryState::Lost,
                    status: None,
                    status_at_micros: 0,
                    briefs: VecDeque::new(),
                },
            );
        }
        for &from in self.members.keys() {
            for &to in self.members.keys().filter(|to| **to != from) {
                let link = Link { from, to };
                let traffic = LinkTraffic { link, sent: 0, landed: 0, lost: 0, bytes: 0 };
                let condition = LinkCondition::Open;
                self.links.entry(link).or_insert(LinkState { condition, traffic });
            }
        }
    }
}

impl MemberState {
    /// Updates the descriptions of the log entries after a trace event.
    fn trace(&mut self, event: &TraceEvent) {
        match event {
            TraceEvent::Appended { entries } => {
                for entry in entries {
                    while self.briefs.back().is_some_and(|last| last.index >= entry.index) {
                        self.briefs.pop_back();
                    }
                    self.briefs.push_back(entry.clone());
                }
                while self.briefs.len() > MAX_BRIEFS {
                    self.briefs.pop_front();
                }
            }
            TraceEvent::Truncated { from, .. } => {
                self.briefs.retain(|brief| brief.index < *from);
            }
            TraceEvent::SnapshotInstalled { .. } => self.briefs.clear(),
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use node_protocol::{Index, Term};

    use super::*;

    const CLUSTER: ClusterId = ClusterId(1);

    fn plan(no: u8) -> MemberPlan {
        MemberPlan { member: MemberNo(no), client_url: String::new(), peer_url: String::new() }
    }

    /// Three members that run and have reported their ids.
    fn lab() -> LabState {
        let mut state = LabState::default();
        apply(
            &mut state,
            Event::RunStarted {
                run: String::new(),
                seed: 0,
                version: String::new(),
                engine: String::new(),
                token: String::new(),
                wall_millis: 0,
                members: (1..=3).map(plan).collect(),
            },
        );
        for no in 1..=3 {
            start_member(&mut state, no);
        }
        state
    }

    fn apply(state: &mut LabState, event: Event) {
        let numbered = Numbered { seq: state.seq + 1, at_micros: state.seq, event };
        state.apply(&numbered, true);
    }

    fn start_member(state: &mut LabState, no: u8) {
        let (member, id) = (MemberNo(no), MemberId(no.into()));
        apply(state, Event::Process { member, process: Process::Up { pid: 1 } });
        apply(state, Event::Identified { member, id, cluster: CLUSTER });
    }

    /// A member reports its role, its term and the voters.
    fn report_status(
        state: &mut LabState,
        no: u8,
        (role, term): (Role, u64),
        config: (&[u64], &[u64]),
    ) {
        let ids = |ids: &[u64]| ids.iter().copied().map(MemberId).collect();
        let status = Status {
            role,
            term: Term(term),
            applied: Index(9),
            voters: ids(config.0),
            learners: ids(config.1),
            ..Status::default_at(0)
        };
        apply(state, Event::Status { member: MemberNo(no), status: Box::new(status) });
    }

    fn standings(state: &LabState) -> Vec<Standing> {
        state.members.values().map(|member| member.standing).collect()
    }

    #[test]
    fn standings_follow_the_newest_configuration() {
        use Role::{Follower, Leader};
        use Standing::{Learner, Removed, Unknown, Voter};
        let mut state = lab();
        assert_eq!(standings(&state), [Unknown; 3]);
        let three: (&[u64], &[u64]) = (&[1, 2, 3], &[]);
        report_status(&mut state, 1, (Leader, 2), three);
        report_status(&mut state, 2, (Follower, 2), three);
        assert_eq!(standings(&state), [Voter; 3]);

        let (id, cluster) = (MemberId(4), CLUSTER);
        apply(&mut state, Event::MemberAdded { plan: plan(4), id, cluster, learner: true });
        assert_eq!(standings(&state), [Voter, Voter, Voter, Unknown], "not reported yet");
        assert_eq!(state.links.len(), 12);
        report_status(&mut state, 1, (Leader, 2), (&[1, 2, 3], &[4]));
        // A member behind the leader still reports the old configuration.
        report_status(&mut state, 2, (Follower, 2), three);
        assert_eq!(standings(&state), [Voter, Voter, Voter, Learner]);
        assert_eq!(state.configuration.voters.len(), 3);
        start_member(&mut state, 4);
        report_status(&mut state, 1, (Leader, 2), (&[1, 2, 3, 4], &[]));
        assert_eq!(standings(&state), [Voter; 4]);

        // An isolated member without pre-vote campaigns alone.
        report_status(&mut state, 3, (Role::Candidate, 9), three);
        report_status(&mut state, 1, (Leader, 2), (&[1, 2, 3, 4], &[]));
        assert_eq!(standings(&state), [Voter; 4]);

        report_status(&mut state, 2, (Leader, 3), (&[2, 3, 4], &[]));
        report_status(&mut state, 1, (Follower, 2), (&[1, 2, 3, 4], &[]));
        assert_eq!(standings(&state), [Removed, Voter, Voter, Voter]);
        assert!(state.members[&MemberNo(1)].removed_micros.is_some());
        let ended = crate::Ended::Exit { code: 1 };
        let process = Process::Down { ended, asked: false, wiped: false };
        apply(&mut state, Event::Process { member: MemberNo(1), process });
        assert!(state.tape.faults.is_empty(), "its end is no fault");
        assert_eq!(state.current_members().count(), 3);
    }

    #[test]
    fn the_fault_of_a_down_member_ends_when_it_is_removed() {
        let mut state = lab();
        report_status(&mut state, 1, (Role::Leader, 2), (&[1, 2, 3], &[]));
        let ended = crate::Ended::Signal { number: 9 };
        let process = Process::Down { ended, asked: true, wiped: false };
        apply(&mut state, Event::Process { member: MemberNo(2), process });
        assert_eq!(state.tape.faults[0].until_micros, None);
        for _ in 0..2 {
            report_status(&mut state, 1, (Role::Leader, 2), (&[1, 3], &[]));
        }
        assert!(state.tape.faults[0].until_micros.is_some());
        let member = &state.members[&MemberNo(2)];
        assert!(member.removed_micros > Some(member.process_since_micros));
    }

    #[test]
    fn a_member_of_another_cluster_does_not_count_as_removed() {
        let mut state = lab();
        let other_cluster =
            Event::Identified { member: MemberNo(3), id: MemberId(33), cluster: ClusterId(2) };
        apply(&mut state, other_cluster);
        report_status(&mut state, 3, (Role::Follower, 1), (&[31, 32, 33], &[]));
        assert_eq!(standings(&state)[2], Standing::Voter);
        report_status(&mut state, 1, (Role::Leader, 2), (&[1, 2, 3], &[]));
        assert_eq!(standings(&state), [Standing::Voter, Standing::Voter, Standing::Elsewhere]);
        // With one member on each side and no leader, the cluster stays the same.
        report_status(&mut state, 1, (Role::Follower, 2), (&[1, 2, 3], &[]));
        assert_eq!(standings(&state)[2], Standing::Elsewhere);
        // It has the member id of a current member, but belongs to another cluster.
        let same_id =
            Event::Identified { member: MemberNo(3), id: MemberId(3), cluster: ClusterId(2) };
        apply(&mut state, same_id);
        report_status(&mut state, 1, (Role::Leader, 2), (&[1, 2, 3], &[]));
        assert_eq!(standings(&state)[2], Standing::Elsewhere);
    }
}
