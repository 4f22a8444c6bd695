//! The quorum meter: how many voters are up and connected, and how many more can fail without the
//! loss of the majority.

use std::collections::BTreeSet;

use lab_protocol::state::quorum::{are_connected, is_up, largest_group, voters, works};
use lab_protocol::state::{LabState, tolerated_failures};
use lab_protocol::{Harm, LinkCondition, Mangling, MemberNo, MessageKinds, gather};

use super::observed;

/// One voter in the quorum meter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cell {
    /// Runs, in the largest connected group.
    Together,
    /// Runs, but is not connected to that group, or its disk is stuck or has other data.
    Apart,
    /// Down or paused.
    Gone,
}

/// The quorum, computed from the processes and links that the lab controls. The members' own
/// reports of their leader do not count.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct Quorum {
    /// One cell per voter: connected ones first, then separated ones, then those that do not run.
    pub cells: Vec<Cell>,
    /// Voters needed for a majority.
    pub needed: usize,
    /// Number of learners: they receive the log and have no vote.
    pub learners: usize,
    /// The sentence under the meter.
    pub words: String,
    /// No connected group is a majority.
    pub lost: bool,
}

impl Quorum {
    /// Counts the voters of the newest committed configuration. A requested membership change does
    /// not count before it is committed.
    pub fn of(state: &LabState) -> Self {
        if observed::is_observed(state) {
            return Self::of_observed(state);
        }
        let (voters, voter_count) = voters(state);
        let up = gather::to_set(voters.iter().copied().filter(|&no| is_up(state, no)));
        let working = gather::to_set(up.iter().copied().filter(|&no| works(state, no)));
        let group_size = largest_group(state, &working);
        let needed = voter_count / 2 + 1;
        let learners = state.configuration.learners.len();
        let cells = (0..voter_count)
            .map(|index| match index {
                index if index < group_size => Cell::Together,
                index if index < up.len() => Cell::Apart,
                _ => Cell::Gone,
            })
            .collect();
        let lost = group_size < needed;
        let connected = match group_size == up.len() {
            true => format!("{} of {voter_count} up", up.len()),
            false if working.len() < up.len() => {
                format!("{} of {voter_count} up, {group_size} working", up.len())
            }
            false => format!("{} of {voter_count} up, {group_size} connected", up.len()),
        };
        let more = if group_size < voter_count { "more " } else { "" };
        let reaches = |one, other| are_connected(state, one, other);
        let margin = match tolerated_failures(&working, needed, reaches) {
            None => "no majority, no writes".to_owned(),
            Some(_) if has_slow_link(state, &working) => "a slow link may not count".to_owned(),
            Some(0) if group_size > needed => "one failure can end the majority".to_owned(),
            Some(0) => "no more may fail".to_owned(),
            Some(_) if drops_one_kind(state) => "some messages never arrive".to_owned(),
            Some(_) if has_slow_member(state) => "a slow member may not count".to_owned(),
            Some(_) if has_other_fault(state, &working) => {
                "a faulty member may not count".to_owned()
            }
            Some(1) => format!("one {more}may fail"),
            Some(spare) => format!("{spare} {more}may fail"),
        };
        let words = match voter_count {
            0 => "nothing is known of the voters yet".to_owned(),
            _ => format!("{connected}, {needed} needed: {margin}"),
        };
        let words = match learners {
            0 => words,
            1 => format!("{words}. A learner does not count"),
            more => format!("{words}. {more} learners do not count"),
        };
        Self { cells, needed, learners, words, lost }
    }

    /// Counts only the voters that answer the lab.
    fn of_observed(state: &LabState) -> Self {
        let (voters, all) = voters(state);
        let answering =
            voters.iter().filter(|no| state.members.get(no).is_some_and(observed::answers)).count();
        let needed = all / 2 + 1;
        let cell = |index| if index < answering { Cell::Together } else { Cell::Gone };
        Self {
            cells: (0..all).map(cell).collect(),
            needed,
            learners: state.configuration.learners.len(),
            words: format!("the lab reaches {answering} of {all}, {needed} needed"),
            lost: answering < needed,
        }
    }
}

/// Returns whether a link loses all messages of one kind. The number of voters that may fail then
/// depends on their roles and logs.
fn drops_one_kind(state: &LabState) -> bool {
    let mut dropped = state.links.values().filter_map(|link| link.condition.always_dropped());
    dropped.any(|kinds| kinds != MessageKinds::Any)
}

/// Returns whether a member's disk or process is slow. Its answers can then come too late.
fn has_slow_member(state: &LabState) -> bool {
    state.faults.iter().any(|active| active.fault.harm() == Some(Harm::Slows))
}

/// Returns whether a fault acts on one of these members, or on its links.
fn has_other_fault(state: &LabState, members: &BTreeSet<MemberNo>) -> bool {
    state.faults.iter().any(|active| active.fault.place().members().all(|no| members.contains(&no)))
}

/// Returns whether a fault can make messages between two of these members come too late.
pub(super) fn has_slow_link(state: &LabState, members: &BTreeSet<MemberNo>) -> bool {
    let is_slow = |condition| match condition {
        LinkCondition::Held | LinkCondition::Throttled { .. } => true,
        LinkCondition::Delayed { .. } => !state.is_link_usual(condition),
        LinkCondition::Mangled { how, percent, .. } => how == Mangling::Drop && percent < 100,
        LinkCondition::Open
        | LinkCondition::Cut
        | LinkCondition::Refused
        | LinkCondition::HalfOpen => false,
    };
    state.links.iter().any(|(link, known)| {
        members.contains(&link.from) && members.contains(&link.to) && is_slow(known.condition)
    })
}

#[cfg(test)]
mod tests {
    use lab_protocol::{Event, Link, Numbered, Process};
    use node_protocol::{ClusterId, MemberId, Role, Status};

    use lab_protocol::Fault;

    use super::*;
    use crate::model::fixtures::{plan, run_started};

    /// Returns the quorum of a cluster in which the members in `down` do not run, and all links to
    /// the members in `unreachable` are cut.
    fn quorum_with(members: u8, down: &[u8], unreachable: &[u8]) -> Quorum {
        quorum_with_links(members, down, unreachable, LinkCondition::Cut)
    }

    fn quorum_with_links(
        members: u8,
        down: &[u8],
        unreachable: &[u8],
        condition: LinkCondition,
    ) -> Quorum {
        let mut state = LabState::default();
        let mut events = vec![run_started("", (1..=members).map(plan))];
        for n in (1..=members).filter(|n| !down.contains(n)) {
            let process = Process::Up { pid: 1 };
            events.push(Event::Process { member: MemberNo(n), process });
        }
        for &n in unreachable {
            for m in (1..=members).filter(|&m| m != n) {
                let link = Link { from: MemberNo(m), to: MemberNo(n) };
                events.push(Event::LinkChanged { link, condition });
            }
        }
        for (seq, event) in (1..).zip(events) {
            state.apply(&Numbered { seq, at_micros: 0, event }, true);
        }
        Quorum::of(&state)
    }

    /// Returns the meter's sentence for three running members after this event.
    fn words_after(fault: Event) -> String {
        let up = |n| Event::Process { member: MemberNo(n), process: Process::Up { pid: 1 } };
        let events = [run_started("", (1..=3).map(plan)), up(1), up(2), up(3), fault];
        let mut state = LabState::default();
        for (seq, event) in (1..).zip(events) {
            state.apply(&Numbered { seq, at_micros: 0, event }, true);
        }
        Quorum::of(&state).words
    }

    #[test]
    fn with_one_cut_link_the_third_member_must_not_fail() {
        let link = Link { from: MemberNo(2), to: MemberNo(3) };
        let cut = Event::LinkChanged { link, condition: LinkCondition::Cut };
        assert_eq!(words_after(cut), "3 of 3 up, 2 needed: one failure can end the majority");
    }

    #[test]
    fn no_failure_is_allowed_beside_a_slow_disk() {
        let fault = Fault::SlowSync { member: MemberNo(2), millis: 9_000 };
        let slow = Event::FaultBegan { fault, until_micros: None };
        assert_eq!(words_after(slow), "3 of 3 up, 2 needed: a slow member may not count");
    }

    #[test]
    fn no_failure_is_allowed_beside_a_slow_link() {
        for condition in [
            LinkCondition::Held,
            LinkCondition::Delayed { millis: 0, jitter_millis: 2_000 },
            LinkCondition::Throttled { bytes_per_second: 10 },
            LinkCondition::Mangled { how: Mangling::Drop, percent: 99, only: MessageKinds::Any },
        ] {
            let words = |down| quorum_with_links(3, down, &[3], condition).words;
            assert_eq!(words(&[]), "3 of 3 up, 2 needed: a slow link may not count");
            assert_eq!(words(&[1]), "2 of 3 up, 2 needed: a slow link may not count");
            assert_eq!(words(&[3]), "2 of 3 up, 2 needed: no more may fail");
        }
    }

    #[test]
    fn no_failure_is_allowed_beside_other_faults() {
        let member = MemberNo(2);
        let link = Link { from: member, to: MemberNo(3) };
        for fault in [
            Fault::FrozenClock { member },
            Fault::FullDisk { member },
            Fault::Flapping { link, up_millis: 10, down_millis: 9_000 },
        ] {
            let began = Event::FaultBegan { fault, until_micros: None };
            assert_eq!(words_after(began), "3 of 3 up, 2 needed: a faulty member may not count");
        }
    }

    #[test]
    fn the_sentence_says_how_many_more_may_fail() {
        for (quorum, words) in [
            (quorum_with(5, &[3], &[]), "4 of 5 up, 3 needed: one more may fail"),
            (quorum_with(3, &[3], &[]), "2 of 3 up, 2 needed: no more may fail"),
            (quorum_with(3, &[1, 3], &[]), "1 of 3 up, 2 needed: no majority, no writes"),
            (quorum_with(3, &[], &[1]), "3 of 3 up, 2 connected, 2 needed: no more may fail"),
            (quorum_with(7, &[], &[]), "7 of 7 up, 4 needed: 3 may fail"),
            (quorum_with(3, &[], &[]), "3 of 3 up, 2 needed: one may fail"),
        ] {
            assert_eq!(quorum.words, words);
        }
    }

    #[test]
    fn a_membership_change_counts_after_a_member_has_reported_it() {
        let configured = |voters: std::ops::RangeInclusive<u64>, learners: &[u64]| {
            let mut state = LabState::default();
            let mut events = vec![run_started("", (1..=4).map(plan))];
            for n in 1..=4 {
                let member = MemberNo(n);
                let (id, cluster) = (MemberId(n.into()), ClusterId(1));
                events.push(Event::Process { member, process: Process::Up { pid: 1 } });
                events.push(Event::Identified { member, id, cluster });
            }
            let status = Status {
                role: Role::Leader,
                voters: voters.map(MemberId).collect(),
                learners: learners.iter().copied().map(MemberId).collect(),
                ..Status::default_at(0)
            };
            events.push(Event::Status { member: MemberNo(1), status: Box::new(status) });
            for (seq, event) in (1..).zip(events) {
                state.apply(&Numbered { seq, at_micros: 0, event }, true);
            }
            Quorum::of(&state)
        };
        for (quorum, words) in [
            (configured(1..=3, &[]), "3 of 3 up, 2 needed: one may fail"),
            (
                configured(1..=3, &[4]),
                "3 of 3 up, 2 needed: one may fail. A learner does not count",
            ),
            (configured(1..=4, &[]), "4 of 4 up, 3 needed: one may fail"),
        ] {
            assert_eq!(quorum.words, words);
        }
    }

    /// The meter counted a voter as connected although its links refused all connections.
    #[test]
    fn a_voter_with_refused_links_is_apart() {
        let quorum = quorum_with_links(3, &[], &[1], LinkCondition::Refused);
        assert_eq!(quorum.cells, [Cell::Together, Cell::Together, Cell::Apart]);
    }

    #[test]
    fn no_failure_is_allowed_while_a_voter_gets_no_entries() {
        let only = MessageKinds::Appends;
        let condition = LinkCondition::Mangled { how: Mangling::Drop, percent: 100, only };
        let quorum = quorum_with_links(3, &[], &[3], condition);
        assert_eq!(quorum.words, "3 of 3 up, 2 needed: some messages never arrive");
    }

    #[test]
    fn a_voter_that_is_cut_off_is_apart() {
        let quorum = quorum_with(3, &[2], &[1]);
        assert_eq!(quorum.cells, [Cell::Together, Cell::Apart, Cell::Gone]);
        assert!(quorum.lost);
    }
}
