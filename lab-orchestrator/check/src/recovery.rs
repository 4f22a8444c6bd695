//! The result of a recovery: lost writes, the identity of the cluster, and whether it serves again.
//!
//! `identity_changed` says:
//! - *invalid* if:
//!   - a running member belongs to the run's first cluster; or
//!   - the running members belong to several clusters.
//! - *unknown* if no running member reported its identity.
//!
//! `identity_kept` says:
//! - *invalid* if a running member does not belong to the run's first cluster.
//! - *unknown* if no running member reported its identity.
//!
//! `writes_resumed` says:
//! - *invalid* if clients sent enough writes after the failure, and too few were
//!   acknowledged.
//! - *unknown* if:
//!   - nothing failed;
//!   - too few writes were sent since a leader has had a quorum again;
//!   - too many have not ended; or
//!   - writes have stopped again for another reason.
//!
//! `nobody_ended_by_itself` says:
//! - *invalid* if a process exited or crashed without a command, and its member was not removed.
//! - *unknown* if:
//!   - no process ran;
//!   - another program ended a process with a signal;
//!   - it is not known how a process ended; or
//!   - the run ended before the other members could report the removal of the member.

mod data_loss;
mod empty_start;
mod lost_writes;
mod recovery_time;
mod snapshot_rows;
mod watches;

use std::collections::{BTreeMap, BTreeSet};

use lab_protocol::node_protocol::{ClusterId, MemberId};
use lab_protocol::{
    CheckResult, Command, CommandId, Ended, Event, MemberNo, Numbered, OpId, Process, ReportKind,
};

use crate::cluster::{Cluster, REMOVAL_MICROS};
use crate::history::{History, Moment};
use crate::{Check, Finding};
pub use data_loss::{DataLoss, Loss};
pub use lost_writes::LostWrites;
pub use recovery_time::{Outage, RecoveryTime};
pub use watches::WatchesResume;

/// The current identity of each member, and which members run.
#[derive(Clone, Debug, Default)]
struct Identities {
    current: BTreeMap<MemberNo, (MemberId, ClusterId)>,
    up: BTreeSet<MemberNo>,
    /// Members that have reported their identity since their process started.
    reported: BTreeSet<MemberNo>,
    /// The clusters with which the run began. A failed bootstrap has more than one.
    first_clusters: BTreeSet<ClusterId>,
    /// Whether a member has ended that had reported its identity.
    has_ended: bool,
}

impl Identities {
    fn observe(&mut self, numbered: &Numbered) {
        match &numbered.event {
            Event::RunStarted { .. } => *self = Self::default(),
            Event::Process { member, process: Process::Up { .. } | Process::Paused { .. } } => {
                self.up.insert(*member);
            }
            Event::Process { member, process: Process::Down { .. } | Process::Planned } => {
                self.up.remove(member);
                self.has_ended |= self.reported.remove(member);
            }
            Event::Identified { member, id, cluster } => {
                self.first_clusters.extend((!self.has_ended).then_some(*cluster));
                self.current.insert(*member, (*id, *cluster));
                self.reported.insert(*member);
            }
            _ => {}
        }
    }

    /// The running members, each with its identity.
    fn running(&self) -> impl Iterator<Item = (MemberNo, (MemberId, ClusterId))> {
        let running = self.up.iter().filter(|member| self.reported.contains(member));
        running.filter_map(|member| Some((*member, *self.current.get(member)?)))
    }
}

/// All running members have a new identity, and all belong to the same new cluster.
#[derive(Clone, Debug, Default)]
pub struct IdentityChanged {
    identities: Identities,
}

impl Check for IdentityChanged {
    fn name(&self) -> &'static str {
        "identity_changed"
    }

    fn needs(&self) -> Option<ReportKind> {
        None
    }

    fn observe(&mut self, numbered: &Numbered) {
        self.identities.observe(numbered);
    }

    fn verdict(&self) -> CheckResult {
        let running: Vec<_> = self.identities.running().collect();
        let clusters: BTreeSet<_> = running.iter().map(|(_, (_, cluster))| *cluster).collect();
        let old = &self.identities.first_clusters;
        let same = running.iter().find(|(_, (_, cluster))| old.contains(cluster));
        let finding = match (same, clusters.len()) {
            _ if running.is_empty() => Finding::unknown("no member runs at the end"),
            (Some((member, (_, cluster))), _) => {
                Finding::invalid(format!("{member} has the old cluster id, {cluster}"), [])
            }
            (None, 1) => {
                let new = clusters.first().expect("one");
                Finding::valid(format!(
                    "{} members, all new, of the new cluster {new}",
                    running.len()
                ))
            }
            (None, count) => {
                Finding::invalid(format!("the members belong to {count} clusters"), [])
            }
        };
        finding.into_result(self.name(), "a restore begins a new logical cluster of new members")
    }
}

/// All running members belong to the cluster with which the run began.
#[derive(Clone, Debug, Default)]
pub struct IdentityKept {
    identities: Identities,
}

impl Check for IdentityKept {
    fn name(&self) -> &'static str {
        "identity_kept"
    }

    fn needs(&self) -> Option<ReportKind> {
        None
    }

    fn observe(&mut self, numbered: &Numbered) {
        self.identities.observe(numbered);
    }

    fn verdict(&self) -> CheckResult {
        let running: Vec<_> = self.identities.running().collect();
        let first = &self.identities.first_clusters;
        let mut clusters = running.iter().map(|(_, (_, cluster))| cluster);
        let old = clusters.find(|cluster| first.contains(cluster)).or(first.first()).copied();
        let other = running.iter().find(|(_, (_, cluster))| Some(*cluster) != old);
        let finding = match (other, old) {
            (_, None) => Finding::unknown("no member reported its identity"),
            _ if running.is_empty() => Finding::unknown("no member runs at the end"),
            (Some((member, (_, cluster))), _) => {
                Finding::invalid(format!("{member} has another cluster id, {cluster}"), [])
            }
            (None, Some(old)) => {
                Finding::valid(format!("{} members of the same cluster {old}", running.len()))
            }
        };
        finding.into_result(self.name(), "the cluster is still the one that it was")
    }
}

/// At least the given number of writes were acknowledged after the failure. This is the last loss of
/// the quorum, or else the first end or pause of a process.
#[derive(Clone, Debug)]
pub struct WritesResumed {
    at_least: u32,
    history: History,
    cluster: Cluster,
    acknowledged: u32,
    /// The writes that were sent since the failure and have not ended.
    open: BTreeSet<OpId>,
    /// Number of writes that were sent since the failure, or since the return of the quorum.
    sent: u32,
    /// Whether a process ended or paused after all members had been up, or links or stuck disks
    /// ended the quorum.
    had_fault: bool,
    /// Whether no leader has had a quorum since its last loss.
    is_in_outage: bool,
}

impl WritesResumed {
    /// Invalid with fewer than `at_least` acknowledged writes.
    pub fn new(at_least: u32) -> Self {
        Self {
            at_least,
            history: History::default(),
            cluster: Cluster::default(),
            acknowledged: 0,
            open: BTreeSet::new(),
            sent: 0,
            had_fault: false,
            is_in_outage: false,
        }
    }

    /// The number of writes that were sent after the newest acknowledged one, and have failed.
    fn failures_at_end(&self) -> u32 {
        let writes = self.history.iter().filter(|operation| operation.call.is_write());
        let ended = writes.filter(|write| write.returned.is_some());
        ended.fold(0, |failures, write| if write.happened() { 0 } else { failures + 1 })
    }
}

impl Check for WritesResumed {
    fn name(&self) -> &'static str {
        "writes_resumed"
    }

    fn needs(&self) -> Option<ReportKind> {
        None
    }

    fn observe(&mut self, numbered: &Numbered) {
        self.history.observe(numbered);
        self.cluster.observe(numbered);
        // Writes that were sent during the outage do not show that the cluster fails after it.
        if self.is_in_outage
            && self.cluster.leader().is_some_and(|(leader, _)| self.cluster.can_commit(leader))
        {
            self.is_in_outage = false;
            self.sent = 0;
        }
        match &numbered.event {
            Event::RunStarted { .. } => {
                *self = Self { cluster: self.cluster.clone(), ..Self::new(self.at_least) }
            }
            // Writes that were acknowledged before a loss of the quorum do not show that the
            // cluster works again after it.
            Event::Process { .. } | Event::LinkChanged { .. } | Event::FaultBegan { .. }
                if self.cluster.first_fault().is_some() =>
            {
                let is_lost = !self.cluster.members().any(|no| self.cluster.can_commit(no));
                let is_first = !self.had_fault && matches!(numbered.event, Event::Process { .. });
                if is_lost || is_first {
                    self.had_fault = true;
                    self.is_in_outage = true;
                    (self.acknowledged, self.sent) = (0, 0);
                    self.open.clear();
                }
            }
            Event::Invoked { op, call, .. } if call.is_write() => {
                self.sent += 1;
                self.open.insert(*op);
            }
            Event::Returned { op, outcome } => {
                self.open.remove(op);
                let is_write = self.history.get(*op).is_some_and(|one| one.call.is_write());
                self.acknowledged += u32::from(outcome.is_ok() && is_write);
            }
            _ => {}
        }
    }

    fn verdict(&self) -> CheckResult {
        let Self { at_least, acknowledged, .. } = self;
        let open = u32::try_from(self.open.len()).unwrap_or(u32::MAX);
        let finding = if !self.had_fault {
            Finding::unknown("nothing ever failed in this run")
        } else if acknowledged < at_least && self.sent < *at_least {
            let cases = "writes sent after the failure";
            Finding::too_few(self.sent as usize, *at_least, cases)
        } else if acknowledged < at_least && acknowledged.saturating_add(open) >= *at_least {
            Finding::unknown(format!("{open} writes have not ended"))
        } else if acknowledged < at_least {
            Finding::invalid(
                format!(
                    "{acknowledged} writes were acknowledged after the failure, \
                     at least {at_least} are needed"
                ),
                [],
            )
        } else if let failures = self.failures_at_end()
            && failures > *at_least
        {
            Finding::unknown(format!("the last {failures} writes were not acknowledged"))
        } else {
            Finding::valid(format!("{acknowledged} writes acknowledged after the failure"))
        };
        finding.into_result(self.name(), "the cluster accepts writes again")
    }
}

/// No process ended without a command.
#[derive(Clone, Debug, Default)]
pub struct NoUnexpectedExit {
    cluster: Cluster,
    /// Whether any process was started.
    has_started: bool,
    /// The processes that ended without a command.
    exits: Vec<(MemberNo, Ended, Moment)>,
    /// For each member, the first command that removes it.
    removing: BTreeMap<MemberNo, Removal>,
    /// Time of the last event, microseconds.
    last_micros: u64,
    /// A violation found in an earlier cluster of the same run.
    violation: Option<(MemberNo, u64)>,
}

/// A command that removes a member.
#[derive(Clone, Copy, Debug)]
struct Removal {
    id: CommandId,
    /// The event that asked for it.
    asked: u64,
    /// Whether it succeeded. Then the member had not been removed before.
    is_done: bool,
}

/// The signals by which another program ends a process, or the kernel when memory runs out: SIGHUP,
/// SIGINT, SIGQUIT, SIGKILL, SIGUSR1, SIGUSR2, SIGALRM and SIGTERM. A process causes every other one
/// itself.
const OUTSIDE_SIGNALS: [i32; 8] = [1, 2, 3, 9, 10, 12, 14, 15];

impl NoUnexpectedExit {
    /// The exits of members that had not been removed: a removed member exits by itself, as it
    /// should. Reports show a removal up to [`REMOVAL_MICROS`] late.
    fn unexpected_exits(&self) -> impl Iterator<Item = &(MemberNo, Ended, Moment)> {
        self.exits.iter().filter(|(member, _, exit)| {
            let is_later = |removal: &Removal| removal.is_done && exit.seq < removal.asked;
            let removed_at = self.cluster.removed_at(*member);
            self.removing.get(member).is_some_and(is_later)
                || removed_at.is_none_or(|at| exit.at_micros + REMOVAL_MICROS < at)
        })
    }

    /// Returns whether the member may have been removed, though no report shows it yet.
    fn may_be_removed(&self, member: MemberNo, ended: Moment) -> bool {
        self.removing.get(&member).is_some_and(|removal| removal.asked < ended.seq)
            && self.last_micros < ended.at_micros + REMOVAL_MICROS
    }

    fn violation(&self) -> Option<(MemberNo, u64)> {
        let ended_by_itself = |ended: &Ended| match ended {
            Ended::Exit { .. } => true,
            Ended::Signal { number } => !OUTSIDE_SIGNALS.contains(number),
            Ended::NotStarted { .. } | Ended::Unseen => false,
        };
        let found = self.unexpected_exits().find(|(member, ended, moment)| {
            ended_by_itself(ended) && !self.may_be_removed(*member, *moment)
        });
        self.violation.or(found.map(|(member, _, moment)| (*member, moment.seq)))
    }
}

impl Check for NoUnexpectedExit {
    fn name(&self) -> &'static str {
        "nobody_ended_by_itself"
    }

    fn needs(&self) -> Option<ReportKind> {
        None
    }

    fn observe(&mut self, numbered: &Numbered) {
        if let Event::RunStarted { .. } = numbered.event {
            self.violation = self.violation();
            self.exits.clear();
            self.removing.clear();
        }
        self.cluster.observe(numbered);
        self.last_micros = numbered.at_micros;
        match &numbered.event {
            Event::Asked { command: Command::RemoveMember { member }, id, .. } => {
                let removal = Removal { id: *id, asked: numbered.seq, is_done: false };
                self.removing.entry(*member).or_insert(removal);
            }
            Event::Done { id } => {
                self.removing.values_mut().for_each(|removal| removal.is_done |= removal.id == *id);
            }
            Event::Process { member, process: Process::Down { ended, asked: false, .. } } => {
                self.exits.push((*member, ended.clone(), Moment::of(numbered)));
            }
            Event::Process { process: Process::Up { .. }, .. } => self.has_started = true,
            _ => {}
        }
    }

    fn verdict(&self) -> CheckResult {
        let finding = match (self.violation(), self.unexpected_exits().next()) {
            (Some((member, seq)), _) => {
                Finding::invalid(format!("{member} ended by itself"), [seq])
            }
            (None, Some((member, _, moment))) if self.may_be_removed(*member, *moment) => {
                Finding::unknown(format!("{member} ended, and no report shows its removal yet"))
            }
            (None, Some((member, Ended::Signal { number }, _))) => {
                Finding::unknown(format!("another program ended {member} with signal {number}"))
            }
            (None, Some((member, ..))) => {
                Finding::unknown(format!("it is not known how {member} ended"))
            }
            (None, None) if self.has_started => {
                Finding::valid("every process ended only when it was asked to")
            }
            (None, None) => Finding::unknown("no process ran"),
        };
        finding.into_result(self.name(), "a member ends by itself only for a good reason")
    }
}

#[cfg(test)]
mod tests;
