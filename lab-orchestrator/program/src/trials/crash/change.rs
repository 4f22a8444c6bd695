//! The membership changes that a trial chooses from.

use lab_orchestrator::supervisor::MAX_MEMBERS;
use lab_protocol::MemberNo;
use lab_protocol::state::{LabState, Standing};

/// Maximum number of members of a cluster, learners included.
const MAX_CLUSTER_SIZE: usize = 5;

/// Minimum number of voters of a cluster.
const MIN_VOTERS: usize = 2;

/// A membership change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Change {
    AddVoter,
    AddLearner,
    Promote(MemberNo),
    Remove(MemberNo),
    RemoveLeader(MemberNo),
    Update(MemberNo),
    Transfer(MemberNo),
}

impl Change {
    pub(super) const NAMES: [&str; 7] = [
        "add a voter",
        "add a learner",
        "promote a learner",
        "remove a member",
        "remove the leader",
        "update peer URLs",
        "transfer leadership",
    ];

    /// Returns the index of the change's name in [`NAMES`](Self::NAMES).
    pub(super) fn kind(self) -> usize {
        match self {
            Self::AddVoter => 0,
            Self::AddLearner => 1,
            Self::Promote(_) => 2,
            Self::Remove(_) => 3,
            Self::RemoveLeader(_) => 4,
            Self::Update(_) => 5,
            Self::Transfer(_) => 6,
        }
    }
}

/// Returns all changes that a cluster in this state allows.
pub(super) fn possible_changes(state: &LabState) -> Vec<Change> {
    let with_standing = |standing| {
        let all = state.current_members().filter(move |(_, member)| member.standing == standing);
        all.map(|(no, _)| no).collect::<Vec<_>>()
    };
    let (voters, learners) = (with_standing(Standing::Voter), with_standing(Standing::Learner));
    let leader = state.leader();
    let mut all = Vec::new();
    if voters.len() + learners.len() < MAX_CLUSTER_SIZE
        && state.members.len() < usize::from(MAX_MEMBERS)
    {
        all.push(Change::AddVoter);
        all.extend(learners.is_empty().then_some(Change::AddLearner));
    }
    all.extend(learners.iter().map(|&learner| Change::Promote(learner)));
    all.extend(learners.iter().map(|&learner| Change::Remove(learner)));
    for &voter in &voters {
        let leads = leader == Some(voter);
        if voters.len() > MIN_VOTERS {
            all.push(if leads { Change::RemoveLeader(voter) } else { Change::Remove(voter) });
        }
        if !leads {
            all.push(Change::Transfer(voter));
        }
        all.push(Change::Update(voter));
    }
    all
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use lab_protocol::node_protocol::{ClusterId, MemberId, Role, Status, Term};
    use lab_protocol::{Event, MemberPlan, Numbered, Process};

    use super::*;

    /// A cluster with these numbers of voters and learners. The first voter is the leader.
    fn lab(voters: u8, learners: u8) -> LabState {
        let mut state = LabState::default();
        let all = voters + learners;
        let plan = |no| MemberPlan {
            member: MemberNo(no),
            client_url: String::new(),
            peer_url: String::new(),
        };
        let mut apply = |event| {
            let numbered = Numbered { seq: state.seq + 1, at_micros: 1, event };
            state.apply(&numbered, true);
        };
        apply(Event::RunStarted {
            run: String::new(),
            seed: 0,
            version: String::new(),
            engine: String::new(),
            token: String::new(),
            wall_millis: 0,
            members: (1..=all).map(plan).collect(),
        });
        for no in 1..=all {
            let (member, id) = (MemberNo(no), MemberId(no.into()));
            apply(Event::Process { member, process: Process::Up { pid: 1 } });
            apply(Event::Identified { member, id, cluster: ClusterId(1) });
        }
        let ids = |range: std::ops::RangeInclusive<u8>| range.map(|no| MemberId(no.into()));
        let status = Status {
            role: Role::Leader,
            term: Term(2),
            leader: Some(MemberId(1)),
            voters: ids(1..=voters).collect(),
            learners: ids(voters + 1..=all).collect(),
            ..Status::default_at(0)
        };
        apply(Event::Status { member: MemberNo(1), status: Box::new(status) });
        state
    }

    #[test]
    fn possible_changes_keep_the_size_of_the_cluster_within_its_limits() {
        let kinds = |state: &LabState| -> BTreeSet<usize> {
            possible_changes(state).into_iter().map(Change::kind).collect()
        };
        let set = |kinds: &[usize]| kinds.iter().copied().collect::<BTreeSet<_>>();
        assert_eq!(kinds(&lab(3, 0)), set(&[0, 1, 3, 4, 5, 6]));
        assert_eq!(kinds(&lab(3, 1)), set(&[0, 2, 3, 4, 5, 6]), "one learner at a time");
        assert_eq!(kinds(&lab(5, 0)), set(&[3, 4, 5, 6]), "large enough");
        assert_eq!(kinds(&lab(2, 0)), set(&[0, 1, 5, 6]), "small enough");
        assert_eq!(kinds(&lab(2, 1)), set(&[0, 2, 3, 5, 6]), "a learner can always be removed");
    }
}
