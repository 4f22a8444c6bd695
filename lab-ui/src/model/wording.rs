//! Texts that several parts of the page share: roles, times, sizes, conditions.

use lab_protocol::state::{LabState, MemberState, Standing};
use lab_protocol::{
    Ended, Fault, LinkCondition, Mangling, MemberNo, MessageKinds, Process, TelemetryState,
};
use node_protocol::{FrameKind, Role};

use super::observed;

/// Returns the name of a role.
pub fn role(role: Role) -> &'static str {
    match role {
        Role::Follower => "follower",
        Role::PreCandidate => "pre-candidate",
        Role::Candidate => "candidate",
        Role::Leader => "leader",
        Role::Learner => "learner",
    }
}

/// Returns the kinds of a member's active faults, oldest first.
pub fn faults_of(state: &LabState, no: MemberNo) -> impl Iterator<Item = &'static str> {
    let faults = state.faults.iter().map(|active| active.fault);
    faults.filter(move |fault| fault.member() == Some(no)).map(Fault::kind)
}

/// Returns the kinds of a member's active faults as one text; `None` if it has no fault.
pub fn fault_kinds(state: &LabState, no: MemberNo) -> Option<String> {
    let kinds: Vec<_> = faults_of(state, no).collect();
    (!kinds.is_empty()).then(|| kinds.join(", "))
}

/// Returns the label of a link's condition. It is empty if the link is open.
pub fn condition(condition: LinkCondition) -> String {
    match condition {
        LinkCondition::Open => String::new(),
        LinkCondition::Cut => "cut".into(),
        LinkCondition::Delayed { millis, .. } => format!("+{millis} ms"),
        LinkCondition::Held => "held".into(),
        LinkCondition::Refused => "refused".into(),
        LinkCondition::Throttled { bytes_per_second } => format!("{bytes_per_second} B/s"),
        LinkCondition::HalfOpen => "half open".into(),
        LinkCondition::Mangled { how, percent, only } => match only {
            only if only.word() == "append" && how == Mangling::Drop && percent == 100 => {
                "loses entries".into()
            }
            MessageKinds::Any => format!("{how} {percent} %"),
            only => format!("{how} {percent} % ({})", only.word()),
        },
    }
}

/// Formats the time since an event: `0.9 s`, `12 s`, `3 min`.
pub fn ago(micros: u64) -> String {
    match micros / 1_000_000 {
        0..10 => format!("{}.{} s", micros / 1_000_000, micros % 1_000_000 / 100_000),
        whole @ 10..120 => format!("{whole} s"),
        whole => format!("{} min", whole / 60),
    }
}

/// Formats a latency: `0.2 ms`, `14 ms`, `1.43 s`.
pub fn latency(micros: u64) -> String {
    match micros {
        0..10_000 => format!("{}.{} ms", micros / 1_000, micros % 1_000 / 100),
        10_000..1_000_000 => format!("{} ms", micros / 1_000),
        _ => format!("{}.{:02} s", micros / 1_000_000, micros % 1_000_000 / 10_000),
    }
}

/// Formats a time of the run: `18.20`, from a minute on `2:05.3`.
pub fn clock(micros: u64) -> String {
    let (seconds, rest) = (micros / 1_000_000, micros % 1_000_000);
    match seconds {
        0..60 => format!("{seconds}.{:02}", rest / 10_000),
        60..3_600 => format!("{}:{:02}.{}", seconds / 60, seconds % 60, rest / 100_000),
        _ => format!("{}:{:02}:{:02}", seconds / 3_600, seconds / 60 % 60, seconds % 60),
    }
}

/// Formats a time of the run for a sentence: `18.20 s`, from a minute on `2:05.3`.
pub fn moment(micros: u64) -> String {
    let unit = if micros < 60_000_000 { " s" } else { "" };
    format!("{}{unit}", clock(micros))
}

/// Formats a size: `640 B`, `53 kB`, `1.2 MB`.
pub fn bytes(count: u64) -> String {
    match count {
        0..1_000 => format!("{count} B"),
        1_000..1_000_000 => format!("{} kB", count / 1_000),
        _ => format!("{}.{} MB", count / 1_000_000, count % 1_000_000 / 100_000),
    }
}

/// Describes a message.
pub fn message(kind: FrameKind, refused: bool) -> &'static str {
    match (kind, refused) {
        (FrameKind::Append, _) => "append",
        (FrameKind::AppendResponse, false) => "append accepted",
        (FrameKind::AppendResponse, true) => "append refused",
        (FrameKind::Heartbeat, _) => "heartbeat",
        (FrameKind::HeartbeatResponse, _) => "heartbeat response",
        (FrameKind::Vote, _) => "asks for a vote",
        (FrameKind::VoteResponse, false) => "gives its vote",
        (FrameKind::VoteResponse, true) => "refuses its vote",
        (FrameKind::PreVote, _) => "asks for a pre-vote",
        (FrameKind::PreVoteResponse, false) => "gives its pre-vote",
        (FrameKind::PreVoteResponse, true) => "refuses its pre-vote",
        (FrameKind::ReadIndex, _) => "asks for the read index",
        (FrameKind::ReadIndexResponse, _) => "gives the read index",
        (FrameKind::TimeoutNow | FrameKind::TransferLeader, _) => "leadership transfer",
        (FrameKind::Forward, _) => "client's command",
        (FrameKind::Ask, _) => "client's question",
        (FrameKind::Answer, _) => "answer for a client",
        (FrameKind::Hello | FrameKind::Welcome | FrameKind::Reject, _) => "handshake",
        (FrameKind::SnapshotHead | FrameKind::SnapshotChunk | FrameKind::SnapshotEnd, _) => {
            "snapshot"
        }
    }
}

/// Returns the short words for a member that was never seen running.
pub fn planned_word(state: &LabState) -> &'static str {
    if observed::is_observed(state) { "not reached" } else { "not started" }
}

/// Describes the condition of a member's process.
pub fn process(state: &LabState, member: &MemberState) -> String {
    match &member.process {
        // A member that was down before its removal ended for another reason.
        Process::Down { wiped: false, .. }
            if member.removed_micros.is_some_and(|at| at <= member.process_since_micros) =>
        {
            "ended, because it was removed".to_owned()
        }
        Process::Planned if observed::is_observed(state) => "not reached".to_owned(),
        Process::Planned => "not started yet".to_owned(),
        Process::Up { pid } => match member.telemetry {
            TelemetryState::Live => format!("up{}", pid_text(*pid)),
            TelemetryState::Quiet => format!("up{}, silent", pid_text(*pid)),
            TelemetryState::Lost => format!("up{}, no telemetry", pid_text(*pid)),
        },
        Process::Paused { pid } => format!("paused{}", pid_text(*pid)),
        Process::Down { wiped, .. } if *wiped || member.has_lost_disk => {
            "down, disk wiped".to_owned()
        }
        Process::Down { ended, .. } => match ended {
            Ended::Signal { number: 9 } => "crashed, SIGKILL".to_owned(),
            Ended::Signal { number: 15 } => "stopped, SIGTERM".to_owned(),
            Ended::Signal { number } => format!("ended by signal {number}"),
            Ended::Exit { code: 0 } => "stopped".to_owned(),
            Ended::Exit { code } => format!("ended, code {code}"),
            Ended::NotStarted { .. } => "could not start".to_owned(),
            Ended::Unseen => "ended".to_owned(),
        },
    }
}

/// Formats a process id; empty in a simulation.
fn pid_text(pid: u32) -> String {
    if pid == 0 { String::new() } else { format!(", pid {pid}") }
}

/// Returns a short text for a process that does not run.
pub fn down_word(ended: &Ended, wiped: bool) -> &'static str {
    match (wiped, ended) {
        (true, Ended::Exit { code: 1.. }) => "exited: its disk is empty",
        (true, _) => "disk destroyed",
        (false, Ended::Signal { number: 9 }) => "crashed",
        (false, Ended::Signal { number: 15 } | Ended::Exit { code: 0 }) => "stopped",
        (false, Ended::Signal { .. } | Ended::Exit { .. }) => "ended",
        (false, Ended::NotStarted { .. }) => "not started",
        (false, Ended::Unseen) => "gone",
    }
}

/// Returns the member that `member` reports as the leader.
pub fn believed_leader(state: &LabState, member: MemberNo) -> Option<MemberNo> {
    let status = state.members.get(&member)?.status.as_ref()?;
    status.leader.and_then(|leader| state.member_of(leader))
}

/// Describes the ring for screen readers.
pub fn ring_label(state: &LabState) -> String {
    use std::fmt::Write as _;

    let mut text = match state.members.len() {
        1 => "Ring of 1 member.".to_owned(),
        count => format!("Ring of {count} members."),
    };
    for (no, member) in &state.members {
        let condition = match (&member.process, &member.status) {
            _ if member.standing == Standing::Removed => "removed".to_owned(),
            (Process::Down { ended, wiped, .. }, _) => {
                down_word(ended, *wiped || member.has_lost_disk).to_owned()
            }
            (Process::Paused { .. }, _) => "paused".to_owned(),
            (_, Some(status)) => format!("{}, term {}", role(status.role), status.term),
            (_, None) => "no status yet".to_owned(),
        };
        let faults = fault_kinds(state, *no).map(|kinds| format!(", {kinds}")).unwrap_or_default();
        // The translation of one line has a limited number of steps.
        write!(text, "\n{no}: {condition}{faults}.").ok(); // Writing to a string cannot fail.
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_and_sizes_have_few_digits() {
        assert_eq!(ago(940_000), "0.9 s");
        assert_eq!(ago(47_000_000), "47 s");
        assert_eq!(ago(190_000_000), "3 min");
        assert_eq!(latency(240), "0.2 ms");
        assert_eq!(latency(14_900), "14 ms");
        assert_eq!(latency(1_430_000), "1.43 s");
        assert_eq!(clock(18_204_000), "18.20");
        assert_eq!(clock(125_340_000), "2:05.3");
        assert_eq!(clock(3_725_000_000), "1:02:05");
        assert_eq!([18_204_000, 125_340_000].map(moment), ["18.20 s", "2:05.3"]);
        assert_eq!(bytes(53_400), "53 kB");
    }
}
