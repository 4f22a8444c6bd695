//! The state of the cluster for the checks: processes, links, leaders and faults.

use std::collections::{BTreeMap, BTreeSet};

use lab_protocol::node_protocol::{Role, Term, TraceEvent};
use lab_protocol::state::{LabState, MemberState, Standing, tolerated_failures};
use lab_protocol::{Command, Event, Fault, Link, MemberNo, MessageKinds, Numbered, Process};

use crate::convergence;
use crate::history::Moment;

/// The reports of processes, links and clients can arrive in the wrong order within this time,
/// microseconds: the lab reads them separately, and a busy machine delays them.
pub(crate) const LATE_MICROS: u64 = 200_000;

/// After a member is removed, the others report the new configuration within this time,
/// microseconds.
pub(crate) const REMOVAL_MICROS: u64 = 2_000_000;

/// The first leader that was seen in a term.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Election {
    pub(crate) term: Term,
    pub(crate) leader: MemberNo,
    /// The time of the election if it was traced, otherwise that of the first report after it.
    pub(crate) moment: Moment,
    /// Whether the leader reported the election in a trace event. A status only shows that there
    /// was an election.
    pub(crate) is_traced: bool,
}

/// The cluster, as the events about members and links show it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Cluster {
    /// All known members, and whether their process runs. A paused process does not count as
    /// running.
    members: BTreeMap<MemberNo, bool>,
    /// The members at the start of the run.
    initial_members: BTreeSet<MemberNo>,
    /// The lab state, fed only with events about members, their status, the configuration and
    /// the usual delay of the links.
    lab_state: LabState,
    cut_links: BTreeSet<Link>,
    /// The members whose disk is stuck.
    stuck: BTreeSet<MemberNo>,
    /// Members that report to be leader, with their term. Cleared when the process ends.
    leaders: BTreeMap<MemberNo, Term>,
    elections: BTreeMap<Term, Election>,
    /// The first fault: a link with a fault, a fault of another kind that began, or a process
    /// that ended or paused after all members had been up.
    first_fault: Option<Moment>,
    /// The last command to undo all faults.
    faults_undone: Option<Moment>,
    /// Whether a fault has begun since that command.
    has_fault: bool,
    /// Whether all members have been up at the same time.
    was_complete: bool,
    /// Whether the lab ends all processes to start over.
    is_ending: bool,
}

impl Cluster {
    pub(crate) fn observe(&mut self, numbered: &Numbered) {
        let moment = Moment::of(numbered);
        if matches!(
            numbered.event,
            Event::RunStarted { .. }
                | Event::MemberAdded { .. }
                | Event::MemberDiscovered { .. }
                | Event::Process { .. }
                | Event::Identified { .. }
                | Event::Status { .. }
                | Event::Step { .. }
                | Event::Asked { command: Command::SetLink { .. }, .. }
        ) {
            self.lab_state.apply(numbered, false);
        }
        match &numbered.event {
            Event::RunStarted { members, .. } => {
                *self = Self { lab_state: std::mem::take(&mut self.lab_state), ..Self::default() };
                self.members = members.iter().map(|plan| (plan.member, false)).collect();
                self.initial_members = self.members.keys().copied().collect();
            }
            Event::MemberAdded { plan, .. } | Event::MemberDiscovered { plan } => {
                self.members.insert(plan.member, false);
            }
            Event::Process { member, process } => {
                let up = matches!(process, Process::Up { .. });
                self.members.insert(*member, up);
                if matches!(process, Process::Down { .. } | Process::Planned) {
                    self.leaders.remove(member);
                }
                self.was_complete |= self.members.values().all(|up| *up);
                if !up && self.was_complete && self.standing(*member) != Standing::Removed {
                    self.add_fault(moment);
                }
            }
            Event::LinkChanged { link, condition } => {
                let drops_all = condition.always_dropped() == Some(MessageKinds::Any);
                if (condition.blocks() || drops_all) && !link.is_of_clients() {
                    self.cut_links.insert(*link);
                } else {
                    self.cut_links.remove(link);
                }
                if !self.lab_state.is_link_usual(*condition) {
                    self.add_fault(moment);
                }
            }
            Event::FaultBegan { fault, .. } => {
                if let Fault::StuckSync { member } = fault {
                    self.stuck.insert(*member);
                }
                self.add_fault(moment);
            }
            Event::FaultEnded { fault: Fault::StuckSync { member } } => {
                self.stuck.remove(member);
            }
            Event::Asked { command: Command::UndoFaults, .. } => {
                (self.faults_undone, self.has_fault) = (Some(moment), false);
            }
            Event::Asked { command: Command::StartOver, .. } => self.is_ending = true,
            Event::Trace { member, traced } => {
                if let TraceEvent::Became { role, term, .. } = &traced.event {
                    // Use the time of the trace event itself: the journal has the time at which the
                    // lab received it.
                    let moment = Moment { seq: numbered.seq, at_micros: traced.at_micros };
                    self.set_role(*member, *role, *term, moment, true);
                }
            }
            Event::Status { member, status } => {
                self.set_role(*member, status.role, status.term, moment, false);
            }
            _ => {}
        }
    }

    fn add_fault(&mut self, moment: Moment) {
        self.first_fault.get_or_insert(moment);
        self.has_fault = true;
    }

    fn set_role(
        &mut self,
        member: MemberNo,
        role: Role,
        term: Term,
        moment: Moment,
        is_traced: bool,
    ) {
        match role {
            Role::Leader => {
                // A status can arrive after the end of its process.
                if self.is_up(member) {
                    self.leaders.insert(member, term);
                }
                let election = Election { term, leader: member, moment, is_traced };
                let known = self.elections.entry(term).or_insert(election);
                if is_traced && !known.is_traced {
                    *known = election;
                }
            }
            Role::Follower | Role::PreCandidate | Role::Candidate | Role::Learner => {
                self.leaders.remove(&member);
            }
        }
    }

    /// All members with a vote, ascending. While no configuration is known, these are the initial
    /// members.
    pub(crate) fn members(&self) -> impl Iterator<Item = MemberNo> {
        self.members.keys().copied().filter(|&member| match self.standing(member) {
            Standing::Voter => true,
            Standing::Unknown => self.initial_members.contains(&member),
            Standing::Learner | Standing::Removed | Standing::Elsewhere => false,
        })
    }

    fn standing(&self, member: MemberNo) -> Standing {
        self.lab_state.members.get(&member).map_or(Standing::Unknown, |known| known.standing)
    }

    pub(crate) fn is_up(&self, member: MemberNo) -> bool {
        self.members.get(&member).copied().unwrap_or(false)
    }

    /// Returns whether a majority of the voters is up.
    pub(crate) fn majority_is_up(&self) -> bool {
        let up = self.members().filter(|&member| self.is_up(member)).count();
        // A restored cluster can have voters that have not started yet.
        up > self.members().count().max(self.lab_state.configuration.voters.len()) / 2
    }

    /// How many more voters can fail before the quorum is lost. Negative: the quorum is already
    /// lost.
    ///
    /// A voter counts if its process runs and has reported a status since it started. A quorum is a
    /// voter with those that it can reach in both directions. The result holds whichever voters fail.
    pub(crate) fn tolerance(&self) -> i64 {
        let voter_count = self.lab_state.configuration.voters.len();
        let (voter_count, standing) = match voter_count {
            0 => (self.initial_members.len(), Standing::Unknown),
            _ => (voter_count, Standing::Voter),
        };
        let working: BTreeSet<_> = (self.lab_state.members.iter())
            .filter(|(_, member)| {
                member.standing == standing && convergence::has_current_status(member)
            })
            .map(|(&no, _)| no)
            .collect();
        let reachable = |no: &MemberNo| self.reachable(*no).intersection(&working).count();
        let most = working.iter().map(reachable).max().unwrap_or(0);
        let signed = |count: usize| i64::try_from(count).expect("members are few");
        let needed = voter_count / 2 + 1;
        if most <= needed || self.cut_links.is_empty() {
            return signed(most) - signed(needed);
        }
        let reaches = |one, other| self.reachable(one).contains(&other);
        tolerated_failures(&working, needed, reaches).map_or(-1, signed)
    }

    /// The number of voters in the configuration, and the state of those that the lab knows.
    pub(crate) fn voters(&self) -> (usize, Vec<(MemberNo, &MemberState)>) {
        let known_voters = self.lab_state.members.iter().map(|(&no, member)| (no, member));
        let known_voters =
            known_voters.filter(|(_, member)| member.standing == Standing::Voter).collect();
        (self.lab_state.configuration.voters.len(), known_voters)
    }

    /// The member that reports to be leader in the highest term.
    pub(crate) fn leader(&self) -> Option<(MemberNo, Term)> {
        self.leaders.iter().max_by_key(|(_, term)| **term).map(|(member, term)| (*member, *term))
    }

    /// The term in which this member reports to be leader.
    pub(crate) fn leading_term(&self, member: MemberNo) -> Option<Term> {
        self.leaders.get(&member).copied()
    }

    /// The members that this one can reach in both directions, including itself.
    pub(crate) fn reachable(&self, member: MemberNo) -> BTreeSet<MemberNo> {
        self.members()
            .filter(|&other| {
                other == member
                    || self.is_up(other)
                        && !self.cut_links.contains(&Link { from: member, to: other })
                        && !self.cut_links.contains(&Link { from: other, to: member })
            })
            .collect()
    }

    /// Returns whether a member is up and can reach a majority, including itself.
    pub(crate) fn reaches_quorum(&self, member: MemberNo) -> bool {
        self.is_up(member) && self.reachable(member).len() > self.members().count() / 2
    }

    /// Returns whether a member could commit as the leader: it reaches a majority without a stuck
    /// disk.
    pub(crate) fn can_commit(&self, member: MemberNo) -> bool {
        let working = self.reachable(member).difference(&self.stuck).count();
        self.is_up(member) && self.majority_is_up() && working > self.members().count() / 2
    }

    /// The first fault of the run, if there was one.
    pub(crate) fn first_fault(&self) -> Option<Moment> {
        self.first_fault
    }

    /// The last command to undo all faults.
    pub(crate) fn faults_undone(&self) -> Option<Moment> {
        self.faults_undone
    }

    /// Returns whether the lab ends this cluster to start over. The end of a process is then neither
    /// a fault nor a mistake.
    pub(crate) fn is_ending(&self) -> bool {
        self.is_ending
    }

    /// Returns whether a fault has happened and no command has undone the faults yet.
    pub(crate) fn in_first_fault(&self) -> bool {
        self.first_fault.is_some() && self.faults_undone.is_none()
    }

    /// Returns whether a fault has begun since the faults were last undone.
    pub(crate) fn in_fault(&self) -> bool {
        self.has_fault
    }

    /// The first leader of each term, ascending by term.
    pub(crate) fn elections(&self) -> impl DoubleEndedIterator<Item = Election> {
        self.elections.values().copied()
    }

    /// The highest term in which a leader was seen.
    pub(crate) fn last_term(&self) -> Option<Term> {
        self.elections.keys().next_back().copied()
    }

    /// Returns whether a member may have a configuration that it has not reported yet: its process
    /// started after the first fault and has reported no status since.
    pub(crate) fn may_be_reconfigured(&self, member: MemberNo) -> bool {
        let state = self.lab_state.members.get(&member);
        let has_unreported_start = |state: &MemberState| {
            !convergence::has_current_status(state)
                && self.first_fault.is_some_and(|at| state.process_since_micros > at.at_micros)
        };
        state.is_some_and(has_unreported_start)
    }

    /// The time at which a report showed that the member was removed, microseconds of the run.
    pub(crate) fn removed_at(&self, member: MemberNo) -> Option<u64> {
        self.lab_state.members.get(&member)?.removed_micros
    }
}
