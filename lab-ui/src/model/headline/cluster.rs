//! The facts about a cluster from which the headline takes its reasons.

use lab_protocol::state::{LabState, MemberState, Standing, quorum};
use lab_protocol::{Fault, Link, LinkCondition, MemberNo, Process};
use node_protocol::{Role, Status, Term};

use crate::model::quorum::Quorum;

/// A state, with its quorum and its leader.
pub(super) struct Cluster<'a> {
    pub(super) state: &'a LabState,
    pub(super) quorum: Quorum,
    /// The voters, ascending.
    pub(super) voters: Vec<MemberNo>,
    /// The running member that reports the highest term as leader.
    pub(super) leader: Option<(MemberNo, Term)>,
}

impl<'a> Cluster<'a> {
    pub(super) fn of(state: &'a LabState) -> Self {
        let voters = quorum::voters(state).0.into_iter().collect();
        let mut cluster = Self { state, quorum: Quorum::of(state), voters, leader: None };
        cluster.leader = cluster.leaders().max_by_key(|(_, term)| *term);
        cluster
    }

    /// The statuses of the running members of this cluster. A status from before a restart is left
    /// out.
    pub(super) fn reports(&self) -> impl Iterator<Item = (MemberNo, &'a Status)> + use<'a> {
        self.state.current_members().filter_map(|(no, member)| {
            let is_current = matches!(member.process, Process::Up { .. })
                && member.standing != Standing::Elsewhere
                && member.status_at_micros >= member.process_since_micros;
            Some((no, member.status.as_ref().filter(|_| is_current)?))
        })
    }

    /// The members that report that they lead, with their terms.
    pub(super) fn leaders(&self) -> impl Iterator<Item = (MemberNo, Term)> + use<'a> {
        let leaders = self.reports().filter(|(_, status)| status.role == Role::Leader);
        leaders.map(|(no, status)| (no, status.term))
    }

    /// The current members for which `is_wanted` holds, ascending.
    pub(super) fn members(
        &self,
        is_wanted: &dyn Fn(MemberNo, &MemberState) -> bool,
    ) -> Vec<MemberNo> {
        let members = self.state.current_members();
        members.filter(|(no, member)| is_wanted(*no, member)).map(|(no, _)| no).collect()
    }

    /// The members whose disk was wiped, except those of an earlier cluster.
    pub(super) fn wiped(&self) -> Vec<MemberNo> {
        self.members(&|_, member| member.has_lost_disk && member.standing != Standing::Elsewhere)
    }

    /// The links between current members that have a fault.
    pub(super) fn broken_links(&self) -> Vec<(Link, LinkCondition)> {
        let current = self.members(&|_, _| true);
        let links = self.state.links.iter().map(|(link, known)| (*link, known.condition));
        links
            .filter(|(link, _)| current.contains(&link.from) && current.contains(&link.to))
            .filter(|(_, condition)| !self.state.is_link_usual(*condition))
            .collect()
    }

    /// Whether two members can exchange messages without help.
    pub(super) fn are_connected(&self, one: MemberNo, other: MemberNo) -> bool {
        let is_held = |from, to| {
            let link = self.state.links.get(&Link { from, to });
            link.is_some_and(|link| link.condition == LinkCondition::Held)
        };
        quorum::are_connected(self.state, one, other)
            && !is_held(one, other)
            && !is_held(other, one)
    }

    pub(super) fn has_fault(&self, fault: Fault) -> bool {
        self.state.faults.iter().any(|active| active.fault == fault)
    }

    /// Whether a process, a link, a disk or a clock has a fault.
    pub(super) fn has_faults(&self) -> bool {
        let is_broken = |_, member: &MemberState| {
            matches!(member.process, Process::Down { .. } | Process::Paused { .. })
                && member.standing != Standing::Elsewhere
        };
        !self.members(&is_broken).is_empty()
            || !self.broken_links().is_empty()
            || !self.state.client_links.is_empty()
            || !self.state.faults.is_empty()
    }
}
