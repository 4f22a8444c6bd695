//! Convergence: all members are up, follow one leader and have its whole log.

use lab_protocol::node_protocol::Role;
use lab_protocol::state::{LabState, LinkState, MemberState, Standing};
use lab_protocol::{Link, MemberNo, Process};

/// Returns the leader that all members follow. Returns `None` if there is no such leader, if a
/// process is not up, or if a link is cut.
///
/// Only members of the configuration count, not removed members or members of another cluster. A
/// status that is older than the current process does not count.
pub fn agreed_leader(state: &LabState) -> Option<MemberNo> {
    let members = state.configured_members()?;
    let is_configured = |end| members.iter().any(|(no, _)| *no == end);
    let is_cut = |(link, now): (&Link, &LinkState)| {
        now.condition.blocks() && is_configured(link.from) && is_configured(link.to)
    };
    let is_fully_connected = !members.is_empty()
        && members.iter().all(|(_, member)| has_current_status(member))
        && !state.links.iter().any(is_cut);
    let leader = state.leader().filter(|_| is_fully_connected)?;
    let leader_state = &state.members[&leader];
    let (id, _) = leader_state.id?;
    let term = leader_state.status.as_ref()?.term;
    let follows = |member: &MemberState| {
        member.status.as_ref().is_some_and(|status| {
            status.leader == Some(id)
                && status.term == term
                && (member.id.is_some_and(|(own, _)| own == id) || status.role != Role::Leader)
        })
    };
    members.iter().all(|(_, member)| follows(member)).then_some(leader)
}

/// Returns whether all members follow one leader and have committed and applied its whole log.
pub fn converged(state: &LabState) -> bool {
    let Some(leader) = agreed_leader(state) else { return false };
    let Some(leader_status) = state.members[&leader].status.as_ref() else { return false };
    let last = leader_status.last;
    state.configured_members().into_iter().flatten().all(|(_, member)| {
        member.status.as_ref().is_some_and(|status| {
            status.last == last && status.commit == last && status.applied == last
        })
    })
}

/// Returns whether the status of every member was taken after this time.
///
/// A member reports its status at least once a second. Directly after a write all members can seem
/// equal, because their last statuses are older than the write.
pub fn all_reported_since(state: &LabState, micros: u64) -> bool {
    let is_newer = |member: &MemberState| {
        member.status.as_ref().is_some_and(|status| status.at_micros > micros)
    };
    state
        .configured_members()
        .is_some_and(|members| members.iter().all(|(_, member)| is_newer(member)))
}

/// Returns whether a member's process is up and has reported a status since it started.
pub fn has_current_status(member: &MemberState) -> bool {
    matches!(member.process, Process::Up { .. })
        && member.status.is_some()
        && member.status_at_micros >= member.process_since_micros
}

/// Describes all members and cut links in one line, for the error message of a failed wait.
pub fn describe(state: &LabState) -> String {
    let description =
        |(no, member): (&MemberNo, &MemberState)| match (&member.process, &member.status) {
            _ if member.standing == Standing::Removed => format!("{no} was removed"),
            (Process::Up { .. }, _) if member.standing == Standing::Elsewhere => {
                format!("{no} is a member of another cluster")
            }
            (Process::Planned, _) => format!("{no} was not started"),
            (Process::Paused { .. }, _) => format!("{no} is paused"),
            (Process::Down { .. }, _) => format!("{no} is down"),
            (Process::Up { .. }, Some(status)) if has_current_status(member) => {
                let role = match status.role {
                    Role::Follower => "follower",
                    Role::PreCandidate => "pre-candidate",
                    Role::Candidate => "candidate",
                    Role::Leader => "leader",
                    Role::Learner => "learner",
                };
                format!("{no} {role} in term {}, applied {}", status.term, status.applied)
            }
            (Process::Up { .. }, _) => format!("{no} has not reported a status"),
        };
    let mut descriptions: Vec<_> = state.members.iter().map(description).collect();
    let cuts: Vec<_> = state
        .links
        .iter()
        .filter(|(_, link)| link.condition.blocks())
        .map(|(link, _)| link.to_string())
        .collect();
    if !cuts.is_empty() {
        descriptions.push(format!("cut: {}", cuts.join(" ")));
    }
    descriptions.join("; ")
}

#[cfg(test)]
mod tests {
    use lab_protocol::Event;

    use super::*;
    use crate::script::{Script, follow_m1};

    #[test]
    fn statuses_from_before_the_last_write_do_not_count() {
        let mut script = follow_m1(Script::new(2).up(&[1, 2]));
        let mut state = LabState::default();
        for numbered in &mut script.events {
            if let Event::Status { member, status } = &mut numbered.event {
                status.at_micros = 100 * u64::from(member.0);
            }
            state.apply(numbered, false);
        }
        assert!(all_reported_since(&state, 99));
        assert!(!all_reported_since(&state, 100));
    }
}
