//! Counters of a run, updated with each event. Conditions and expectations are evaluated from them.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use lab_protocol::node_protocol::{ClusterId, Role, Status, Term, TraceEvent};
use lab_protocol::state::{DiskOrigin, LabState};
use lab_protocol::{
    Call, ClientNo, Event, Link, MemberNo, Message, Numbered, OpId, Outcome, Process, ProgramEvent,
    TxnOp, WatchContent,
};
use lab_scenario::{Operations, Program, Quantile, Scenario, Target, TimeUnitLengths};

use crate::printed::PrintedLines;
use crate::programs::{Judge, ProgramFacts};
use crate::progress::{Position, Progress};

/// An operation without an answer counts as unsuccessful after this time. Even a healthy cluster
/// always has some younger ones.
const OVERDUE_MICROS: u64 = 1_000_000;

/// The members that each name of a scenario stands for.
pub type Names = BTreeMap<String, BTreeSet<MemberNo>>;

/// The counters up to the last event.
#[derive(Clone, Debug)]
pub struct RunCounters {
    /// The lab state after the last event.
    pub state: LabState,
    /// The names that the scenario gave to members. Zones are named `zone a`.
    pub names: Names,
    /// The lengths of the cluster's time units, for durations such as `2ET`.
    pub unit_lengths: TimeUnitLengths,
    counts: ClusterCounters,
    members: BTreeMap<MemberNo, MemberCounters>,
    /// Messages sent and messages lost on each link.
    links: BTreeMap<Link, (u64, u64)>,
    /// Members whose process is paused. When such a process continues, this does not count as a
    /// start.
    paused: BTreeSet<MemberNo>,
    /// The last role that each member reported in a trace event.
    roles: BTreeMap<MemberNo, Role>,
    /// The terms that had a leader, each with its cluster and the time of the first report.
    leader_terms: Vec<(ClusterId, Term, u64)>,
    progress: Progress,
    /// Operations that have not returned.
    open: HashMap<OpId, OpenOperation>,
    /// Values of the open puts, and of those with an unknown outcome.
    open_values: HashMap<OpId, String>,
    unknown_values: BTreeSet<String>,
    /// Operations that have returned, in order of return.
    done: Vec<FinishedOperation>,
    /// Times of acknowledged writes, ascending.
    acked: Vec<u64>,
    /// The longest waits between acknowledged writes, each longer than all later ones: the position
    /// in `acked` of the write that ended the wait, and the wait in microseconds.
    waits: Vec<(usize, u64)>,
    /// The newest acknowledged revision.
    revision: i64,
    /// Total length of the earlier periods without a leader, microseconds.
    leaderless_micros: u64,
    /// Start of the current period without a leader, microseconds; `None` while there is a leader.
    leaderless_since: Option<u64>,
    /// The facts about the scenario's programs.
    pub programs: ProgramFacts,
    printed: PrintedLines,
}

/// Counters of the whole cluster.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ClusterCounters {
    pub(crate) elections: u64,
    /// Failed writes.
    pub(crate) refused: u64,
    /// Writes with an unknown outcome.
    pub(crate) unknown: u64,
    /// Reads that returned the value of a put with an unknown outcome.
    pub(crate) unknown_seen: u64,
    /// Number of times that a client connected to another member.
    pub(crate) turns: u64,
    /// Events that watches received.
    pub(crate) events: u64,
    /// Cancelled watches.
    pub(crate) cancelled: u64,
}

/// Counters of one member.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct MemberCounters {
    pub(crate) campaigns: u64,
    /// Requests for a vote that the member refused.
    pub(crate) refusals: u64,
    /// Log entries that the member truncated.
    pub(crate) truncated: u64,
    /// Snapshots that the member installed.
    pub(crate) snapshots: u64,
    pub(crate) compactions: u64,
    pub(crate) starts: u64,
    /// Ends of the process without a command.
    pub(crate) deaths: u64,
    pub(crate) acked: u64,
    pub(crate) reads: u64,
    pub(crate) failed_reads: u64,
    pub(crate) stale_reads: u64,
}

/// The counters at an earlier moment, to compute differences.
#[derive(Clone, Debug, Default)]
pub struct Baseline {
    /// Time of the baseline, microseconds of the run.
    pub at_micros: u64,
    /// Number of the last event before it.
    pub(crate) seq: u64,
    counts: ClusterCounters,
    members: BTreeMap<MemberNo, MemberCounters>,
    links: BTreeMap<Link, (u64, u64)>,
    leader_term: Term,
    risen: Position,
    /// Number of operations that had returned.
    done: usize,
    /// Number of acknowledged writes.
    acked: usize,
    leaderless_micros: u64,
    backups: u32,
    pub(crate) damaged_backups: u32,
    /// Number of lines that programs had printed.
    printed: usize,
}

#[derive(Clone, Copy, Debug)]
struct OpenOperation {
    client: ClientNo,
    member: MemberNo,
    /// The member to which the client has changed since. It sends the operation there again.
    next_member: Option<MemberNo>,
    since_micros: u64,
    is_write: bool,
    is_read: bool,
    /// The newest revision that was acknowledged before the invocation.
    newest_revision: i64,
}

#[derive(Clone, Copy, Debug)]
struct FinishedOperation {
    took_micros: u64,
    is_write: bool,
    is_read: bool,
    is_ok: bool,
}

impl RunCounters {
    /// Starts to count in the middle of a run, from this state on.
    pub fn joining(state: LabState, unit_lengths: TimeUnitLengths) -> Self {
        let leaderless_since = state.leader().is_none().then_some(state.at_micros);
        let links = state.links.iter().map(|(link, it)| (*link, (0, it.traffic.lost))).collect();
        let mut counters = Self { state, leaderless_since, links, ..Self::new(unit_lengths) };
        for program in counters.state.programs.clone() {
            counters.observe_program(program.copy, &ProgramEvent::Planned(program.name));
        }
        for (no, member) in counters.state.members.clone() {
            if matches!(member.process, Process::Paused { .. }) {
                counters.paused.insert(no);
            }
            let Some(status) = member.status else { continue };
            counters.roles.insert(no, status.role);
            counters.observe_status(no, &status);
        }
        counters
    }

    /// Creates empty counters, with the zones and the time units of a scenario.
    pub fn of(scenario: &Scenario) -> Self {
        let programs = ProgramFacts::of(scenario);
        Self { names: zones(scenario), programs, ..Self::new(scenario.cluster.unit_lengths()) }
    }

    /// Creates empty counters without a scenario.
    pub fn new(unit_lengths: TimeUnitLengths) -> Self {
        Self {
            state: LabState::default(),
            names: Names::new(),
            unit_lengths,
            counts: ClusterCounters::default(),
            members: BTreeMap::new(),
            links: BTreeMap::new(),
            paused: BTreeSet::new(),
            roles: BTreeMap::new(),
            leader_terms: Vec::new(),
            progress: Progress::default(),
            open: HashMap::new(),
            done: Vec::new(),
            acked: Vec::new(),
            waits: Vec::new(),
            revision: 0,
            open_values: HashMap::new(),
            unknown_values: BTreeSet::new(),
            leaderless_micros: 0,
            leaderless_since: Some(0),
            programs: ProgramFacts::default(),
            printed: PrintedLines::default(),
        }
    }

    /// Takes the next event of the journal. No event may be left out.
    pub fn observe(&mut self, numbered: &Numbered) {
        self.state.apply(numbered, false);
        self.programs.observe(numbered);
        for (name, copy) in self.programs.judge().into_iter().flat_map(Judge::last_holders) {
            self.names.insert(Program::leader_name_of(name), BTreeSet::from([copy]));
        }
        let now = numbered.at_micros;
        match &numbered.event {
            Event::RunStarted { .. } => {
                // A new cluster starts its terms and revisions again.
                self.open.clear();
                self.leader_terms.clear();
                self.progress.start_over();
                self.revision = 0;
            }
            Event::Named { name, members } => {
                self.names.insert(name.clone(), members.iter().copied().collect());
            }
            Event::Process { member, process } => {
                let was_paused = self.paused.remove(member);
                match process {
                    Process::Up { .. } if was_paused => {}
                    Process::Up { .. } => self.observe_start(*member),
                    // A wipe repeats the event of the end.
                    Process::Down { asked: false, wiped: false, .. } => {
                        self.member(*member).deaths += 1
                    }
                    Process::Paused { .. } => _ = self.paused.insert(*member),
                    Process::Down { .. } | Process::Planned => {}
                }
            }
            Event::Status { member, status } => self.observe_status(*member, status),
            Event::Trace { member, traced } => self.observe_trace(*member, &traced.event),
            Event::Message(Message { link, .. }) => self.links.entry(*link).or_default().0 += 1,
            Event::Invoked { op, client, member, call } => {
                if let Call::Put { value, .. } = call {
                    self.open_values.insert(*op, value.clone());
                } else if let Call::Txn { then, .. } = call
                    && let [TxnOp::Put { value, .. }] = &then[..]
                {
                    self.open_values.insert(*op, value.clone());
                }
                let open = OpenOperation {
                    member: *member,
                    client: *client,
                    next_member: None,
                    since_micros: now,
                    is_write: call.is_write(),
                    is_read: is_read(call),
                    newest_revision: self.revision,
                };
                self.open.insert(*op, open);
            }
            Event::Returned { op, outcome } => self.observe_return(now, *op, outcome),
            Event::Program { copy, event } => self.observe_program(*copy, event),
            Event::Reconnected { client, to, .. } => {
                self.counts.turns += 1;
                for open in self.open.values_mut().filter(|open| open.client == *client) {
                    open.next_member = Some(*to);
                }
            }
            Event::WatchHeard { response, .. } => match &response.content {
                WatchContent::Events(events) => self.counts.events += events.len() as u64,
                WatchContent::Canceled { .. } | WatchContent::Compacted { .. } => {
                    self.counts.cancelled += 1;
                }
                WatchContent::Created | WatchContent::Progress => {}
            },
            Event::Traffic { links } => {
                for traffic in links {
                    // The event has the total since the start of the run.
                    self.links.entry(traffic.link).or_default().1 = traffic.lost;
                }
            }
            _ => {}
        }
        let may_change_leader = matches!(
            numbered.event,
            Event::Status { .. } | Event::Process { .. } | Event::RunStarted { .. }
        );
        if may_change_leader {
            match (self.state.leader(), self.leaderless_since) {
                (Some(_), Some(since)) => {
                    self.leaderless_micros += now.saturating_sub(since);
                    self.leaderless_since = None;
                }
                (None, None) => self.leaderless_since = Some(now),
                _ => {}
            }
        }
    }

    fn member(&mut self, member: MemberNo) -> &mut MemberCounters {
        self.members.entry(member).or_default()
    }

    /// Counts a new process. It does not have the role that the last process has reported.
    fn observe_start(&mut self, no: MemberNo) {
        self.member(no).starts += 1;
        if let Some(status) =
            self.state.members.get_mut(&no).and_then(|member| member.status.as_mut())
            && status.role != Role::Learner
        {
            status.role = Role::Follower;
        }
    }

    fn observe_program(&mut self, copy: MemberNo, event: &ProgramEvent) {
        match event {
            ProgramEvent::Planned(name) | ProgramEvent::ClientAdded(name) => {
                for name in [name.clone(), copy.to_string()] {
                    self.names.entry(name).or_default().insert(copy);
                }
            }
            ProgramEvent::Line(line) => self.printed.lines.push((copy, line.clone())),
            ProgramEvent::Process(_)
            | ProgramEvent::OutputCut
            | ProgramEvent::Configured(_)
            | ProgramEvent::Calls(_)
            | ProgramEvent::Checked { .. }
            | ProgramEvent::Declared(_)
            | ProgramEvent::CheckSettled { .. }
            | ProgramEvent::AlwaysChecked { .. } => {}
        }
    }

    /// A line with these words that one of these copies has printed since the baseline.
    pub(crate) fn printed(
        &self,
        baseline: &Baseline,
        target: &Target,
        words: &str,
    ) -> Option<(MemberNo, &str)> {
        let line_of = |copy| Some((copy, self.printed.find(copy, words, baseline.printed)?));
        self.members_of(target).into_iter().find_map(line_of)
    }

    fn cluster_of(&self, member: MemberNo) -> ClusterId {
        let ids = self.state.members.get(&member).and_then(|member| member.id);
        ids.map(|(_, cluster)| cluster).unwrap_or_default()
    }

    fn observe_status(&mut self, no: MemberNo, status: &Status) {
        let cluster = self.cluster_of(no);
        if let Some(member) = self.state.members.get(&no)
            && member.disk_origin != DiskOrigin::Earlier
            && self.progress.observe(no, cluster, status)
        {
            let started = member.process_since_micros;
            self.leader_terms.retain(|(other, _, at)| *other != cluster || *at >= started);
        }
        if status.role == Role::Leader {
            self.record_leader(no, status.term);
        }
    }

    /// Returns the time at which a term of a member's cluster was first known to have a leader.
    fn elected_at_micros(&self, member: MemberNo, term: Term) -> Option<u64> {
        let wanted = (self.cluster_of(member), term);
        let found =
            self.leader_terms.iter().rfind(|(cluster, term, _)| (*cluster, *term) == wanted);
        found.map(|(_, _, at)| *at)
    }

    fn record_leader(&mut self, member: MemberNo, term: Term) {
        if self.elected_at_micros(member, term).is_none() {
            self.leader_terms.push((self.cluster_of(member), term, self.state.at_micros));
            self.counts.elections += 1;
        }
    }

    /// Whether a leader is a later one than that of the baseline. After a restore it can have a
    /// lower term.
    pub(crate) fn is_new_leader(&self, baseline: &Baseline, member: MemberNo, term: Term) -> bool {
        term > baseline.leader_term
            || self.elected_at_micros(member, term) > Some(baseline.at_micros)
    }

    fn observe_trace(&mut self, no: MemberNo, event: &TraceEvent) {
        match event {
            TraceEvent::Became { role, term, .. } => {
                let before = self.roles.insert(no, *role);
                match (role, before) {
                    (Role::Leader, _) => self.record_leader(no, *term),
                    // Part of the same campaign that the pre-vote started.
                    (Role::Candidate, Some(Role::PreCandidate)) => {}
                    (Role::PreCandidate | Role::Candidate, _) => self.member(no).campaigns += 1,
                    (Role::Follower | Role::Learner, _) => {}
                }
            }
            TraceEvent::VoteCast { granted: false, .. } => self.member(no).refusals += 1,
            TraceEvent::Truncated { from, old_last, .. } => {
                self.member(no).truncated += old_last.0.saturating_sub(from.0) + 1;
            }
            TraceEvent::SnapshotInstalled { .. } => self.member(no).snapshots += 1,
            TraceEvent::Compacted { .. } => self.member(no).compactions += 1,
            _ => {}
        }
    }

    fn observe_return(&mut self, now: u64, op: OpId, outcome: &Outcome) {
        let Some(open) = self.open.remove(&op) else { return };
        let OpenOperation {
            member,
            client: _,
            next_member,
            since_micros,
            is_write,
            is_read,
            newest_revision,
        } = open;
        match (self.open_values.remove(&op), outcome) {
            (Some(value), Outcome::Info { .. }) => _ = self.unknown_values.insert(value),
            (None, Outcome::Ok(lab_protocol::Answer { value: Some((value, _)), .. })) => {
                self.counts.unknown_seen += u64::from(self.unknown_values.contains(value));
            }
            _ => {}
        }
        let is_ok = outcome.is_ok();
        let member = next_member.filter(|_| is_ok).unwrap_or(member);
        let took_micros = now.saturating_sub(since_micros);
        self.done.push(FinishedOperation { took_micros, is_write, is_read, is_ok });
        let revision = match outcome {
            Outcome::Ok(answer) => Some(answer.revision),
            Outcome::Txn(answer) => Some(answer.revision),
            Outcome::Fail { .. } | Outcome::Info { .. } => None,
        };
        if is_read {
            let counters = self.member(member);
            counters.reads += u64::from(is_ok);
            counters.failed_reads += u64::from(!is_ok);
            let is_stale = revision.is_some_and(|revision| revision < newest_revision);
            counters.stale_reads += u64::from(is_stale);
        }
        if is_write {
            match outcome {
                Outcome::Fail { .. } => self.counts.refused += 1,
                Outcome::Info { .. } => self.counts.unknown += 1,
                Outcome::Ok(_) | Outcome::Txn(_) => {
                    self.member(member).acked += 1;
                    self.record_acknowledged(now);
                }
            }
        }
        self.revision = self.revision.max(revision.unwrap_or_default());
    }

    fn record_acknowledged(&mut self, now: u64) {
        let wait = now.saturating_sub(self.acked.last().copied().unwrap_or_default());
        while self.waits.last().is_some_and(|(_, shorter)| *shorter <= wait) {
            self.waits.pop();
        }
        self.waits.push((self.acked.len(), wait));
        self.acked.push(now);
    }

    /// The counters now.
    pub fn baseline(&self) -> Baseline {
        Baseline {
            at_micros: self.state.at_micros,
            seq: self.state.seq,
            counts: self.counts,
            members: self.members.clone(),
            links: self.links.clone(),
            leader_term: self.highest_leader_term(),
            risen: self.progress.risen,
            done: self.done.len(),
            acked: self.acked.len(),
            leaderless_micros: self.leaderless_micros(),
            backups: self.state.backups.verified,
            damaged_backups: self.state.backups.damaged,
            printed: self.printed.lines.len(),
        }
    }

    /// The highest term in which a member reports to be leader.
    pub(crate) fn highest_leader_term(&self) -> Term {
        let status = self.state.members.values().filter_map(|member| member.status.as_ref());
        let leaders = status.filter(|status| status.role == Role::Leader);
        leaders.map(|status| status.term).max().unwrap_or_default()
    }

    /// The members that a condition's target stands for.
    pub(crate) fn members_of(&self, target: &Target) -> BTreeSet<MemberNo> {
        match target {
            Target::Member(member) => BTreeSet::from([*member]),
            Target::Named(name) => self.names.get(name).cloned().unwrap_or_default(),
            Target::Zone(name) => {
                self.names.get(&format!("zone {name}")).cloned().unwrap_or_default()
            }
            Target::Several(parts) => parts.iter().flat_map(|part| self.members_of(part)).collect(),
            Target::Without(these, without) => {
                self.members_of(these).difference(&self.members_of(without)).copied().collect()
            }
            Target::Clients => BTreeSet::from([MemberNo::CLIENTS]),
            // Of these targets, scenario validation accepts only `all` in conditions.
            Target::All
            | Target::Leader
            | Target::Followers
            | Target::AFollower
            | Target::Minority { .. }
            | Target::Majority { .. }
            | Target::Running
            | Target::Learners
            | Target::Freshest
            | Target::MostBehind
            | Target::Rest => self.state.current_members().map(|(no, _)| no).collect(),
        }
    }

    /// The growth of a member counter since the baseline, summed over the target; without a target,
    /// over all members.
    pub(crate) fn member_growth(
        &self,
        baseline: &Baseline,
        target: Option<&Target>,
        count: impl Fn(&MemberCounters) -> u64,
    ) -> u64 {
        let value = |counters: &BTreeMap<MemberNo, MemberCounters>, no: &MemberNo| {
            counters.get(no).map(&count).unwrap_or_default()
        };
        let growth = |no: &MemberNo| value(&self.members, no) - value(&baseline.members, no);
        match target {
            Some(target) => self.members_of(target).iter().map(growth).sum(),
            None => self.members.keys().map(growth).sum(),
        }
    }

    /// The growth of a cluster counter since the baseline.
    pub(crate) fn cluster_growth(
        &self,
        baseline: &Baseline,
        count: impl Fn(&ClusterCounters) -> u64,
    ) -> u64 {
        count(&self.counts) - count(&baseline.counts)
    }

    /// Messages sent and messages lost on this link since the baseline.
    pub(crate) fn messages(&self, baseline: &Baseline, link: Link) -> (u64, u64) {
        let (sent, lost) = self.links.get(&link).copied().unwrap_or_default();
        let (before, lost_before) = baseline.links.get(&link).copied().unwrap_or_default();
        (sent.saturating_sub(before), lost.saturating_sub(lost_before))
    }

    /// The number of new terms since the baseline.
    pub(crate) fn terms(&self, baseline: &Baseline) -> u64 {
        self.progress.risen.term - baseline.risen.term
    }

    /// The highest term of a running member; if none runs, of any member.
    pub(crate) fn term(&self) -> Term {
        let terms = self.state.members.iter().filter_map(|(no, member)| {
            Some((!self.state.is_down(*no), member.status.as_ref()?.term))
        });
        terms.max().map(|(_, term)| term).unwrap_or_default()
    }

    /// Entries committed since the baseline.
    pub(crate) fn committed(&self, baseline: &Baseline) -> u64 {
        self.progress.risen.commit - baseline.risen.commit
    }

    /// The entries that a member's cluster has committed, and that it has not applied.
    pub(crate) fn lag(&self, member: MemberNo) -> Option<u64> {
        let applied = self.state.members.get(&member)?.status.as_ref()?.applied;
        Some(self.progress.highest(self.cluster_of(member)).commit.saturating_sub(applied.0))
    }

    /// Operations that have not returned.
    pub fn open(&self) -> u64 {
        self.open.len() as u64
    }

    /// Calls of scenario steps that have not returned.
    pub(crate) fn open_calls(&self) -> usize {
        self.open.values().filter(|open| open.client.is_pinned()).count()
    }

    /// Writes acknowledged since the baseline.
    pub fn acked(&self, baseline: &Baseline) -> u64 {
        (self.acked.len() - baseline.acked) as u64
    }

    /// The longest time since the baseline without an acknowledged write, microseconds.
    pub(crate) fn gap(&self, baseline: &Baseline) -> u64 {
        let now = self.state.at_micros;
        let Some(&first) = self.acked.get(baseline.acked) else {
            return now.saturating_sub(baseline.at_micros);
        };
        // Leave out the wait before the first write since the baseline, because this wait began
        // before the baseline. Each entry of `waits` is longer than the ones after it, so the first
        // one that remains is the longest.
        let longest = self.waits.partition_point(|(at, _)| *at <= baseline.acked);
        let between = self.waits.get(longest).map_or(0, |(_, wait)| *wait);
        let last = self.acked.last().copied().unwrap_or(first);
        between.max(first.saturating_sub(baseline.at_micros)).max(now.saturating_sub(last))
    }

    /// The time since the baseline without a leader, microseconds.
    pub(crate) fn leaderless(&self, baseline: &Baseline) -> u64 {
        self.leaderless_micros() - baseline.leaderless_micros
    }

    fn leaderless_micros(&self) -> u64 {
        let now = self.state.at_micros;
        let open = self.leaderless_since.map_or(0, |since| now.saturating_sub(since));
        self.leaderless_micros + open
    }

    fn of_kind(
        &self,
        baseline: &Baseline,
        kind: Operations,
    ) -> impl Iterator<Item = &FinishedOperation> {
        self.done[baseline.done..]
            .iter()
            .filter(move |done| is_of_kind(kind, done.is_write, done.is_read))
    }

    /// The share of successful operations, in thousandths, among those that have returned since the
    /// baseline, or have begun since then and are overdue. `None` when there are none.
    pub(crate) fn availability(&self, baseline: &Baseline, kind: Operations) -> Option<u64> {
        let overdue = self.open.values().filter(|open| {
            is_of_kind(kind, open.is_write, open.is_read)
                && open.since_micros >= baseline.at_micros
                && open.since_micros + OVERDUE_MICROS < self.state.at_micros
        });
        let all = (self.of_kind(baseline, kind).count() + overdue.count()) as u64;
        let ok = self.of_kind(baseline, kind).filter(|done| done.is_ok).count() as u64;
        (ok * 1000).checked_div(all)
    }

    /// The latency of successful operations returned since the baseline, microseconds. `None` when
    /// there are none.
    pub(crate) fn latency(
        &self,
        baseline: &Baseline,
        quantile: Quantile,
        kind: Operations,
    ) -> Option<u64> {
        let ok = self.of_kind(baseline, kind).filter(|done| done.is_ok);
        let mut took: Vec<_> = ok.map(|done| done.took_micros).collect();
        took.sort_unstable();
        let last = took.len().checked_sub(1)?;
        let at = match quantile {
            Quantile::P50 => last / 2,
            Quantile::P99 => (last * 99).div_ceil(100),
            Quantile::Max => last,
        };
        took.get(at).copied()
    }

    /// Backups verified by a test restore since the baseline.
    pub(crate) fn backups(&self, baseline: &Baseline) -> u32 {
        self.state.backups.verified.saturating_sub(baseline.backups)
    }
}

fn is_of_kind(kind: Operations, is_write: bool, is_read: bool) -> bool {
    match kind {
        Operations::All => true,
        Operations::Writes => is_write,
        Operations::Reads => is_read,
    }
}

/// Returns whether a call only reads keys.
pub(crate) fn is_read(call: &Call) -> bool {
    match call {
        Call::Get { .. } => true,
        Call::Txn { then, otherwise, .. } => !then.iter().chain(otherwise).any(TxnOp::is_write),
        _ => false,
    }
}

/// The members of each zone. Zones list members only by number.
fn zones(scenario: &Scenario) -> Names {
    let numbers = |targets: &Vec<Target>| {
        let number = |target: &Target| match target {
            Target::Member(member) => Some(*member),
            _ => None,
        };
        targets.iter().filter_map(number).collect()
    };
    let zones = scenario.cluster.zones.iter();
    zones.map(|(name, members)| (format!("zone {name}"), numbers(members))).collect()
}
