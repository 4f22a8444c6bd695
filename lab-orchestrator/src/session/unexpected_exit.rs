//! Members whose process ended by itself, with their last lines of output, and advice.
//!
//! A member that ends before it has reported anything could not start. Then the lab has failed, and
//! the run says nothing about the cluster.

use std::collections::BTreeSet;
use std::fmt;
use std::time::Duration;

use lab_protocol::state::LabState;
use lab_protocol::{Ended, MemberNo, Process};
use tokio::time::Instant;

use crate::handle::LabHandle;
use crate::supervisor::is_start_mark;

/// Number of the last output lines that are shown when a member ended by itself.
const LAST_LINES: usize = 12;

/// A member that has run for this time has started, even if it reports nothing.
const START_DEADLINE: Duration = Duration::from_secs(20);

/// Time between two checks of members that are starting.
const POLL: Duration = Duration::from_millis(20);

/// Words in a member's last lines, in lower case, and the advice for that case.
const ADVICE: [(&str, &str); 6] = [
    (
        "address already in use",
        "another program has this port: end that program, or give the members other ports",
    ),
    ("no space left", "the disk is full: make room, or give another directory (--dir, TMPDIR)"),
    (
        "permission denied",
        "give a directory in which you may write (--dir, TMPDIR), and a program that you may run",
    ),
    (
        "shorter than sun_len",
        "the path of the lab's directory is too long for a socket on this system: give a shorter \
         one (--dir, TMPDIR)",
    ),
    ("flag provided but not defined", FLAGS),
    ("for flag -", FLAGS),
];

const FLAGS: &str =
    "flags of the members come from --node-arg, and from `flags` in [cluster] of a scenario";

/// A member whose process ended although the lab did not end it.
#[derive(Clone, Debug)]
pub struct UnexpectedExit {
    /// The member.
    pub member: MemberNo,
    /// How its process ended.
    pub ended: Ended,
    /// Its last lines of output.
    pub last_lines: Vec<String>,
}

impl fmt::Display for UnexpectedExit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { member, ended, last_lines: _ } = self;
        let how = match ended {
            Ended::Exit { code } => format!("exit code {code}"),
            Ended::Signal { number } => format!("signal {number}"),
            Ended::NotStarted { why } => why.clone(),
            Ended::Unseen => "exit code unknown".to_owned(),
        };
        write!(f, "{member} ended by itself ({how})")
    }
}

impl UnexpectedExit {
    /// Describes the end of a member's process.
    pub(super) fn of(lab: &LabHandle, member: MemberNo, ended: Ended) -> Self {
        Self { member, ended, last_lines: last_lines(lab, member) }
    }

    /// Describes the end with the last lines of output, and with advice if the cause is known.
    pub fn full_description(&self) -> String {
        let mut text = self.to_string();
        if !self.last_lines.is_empty() {
            text.push_str("; its last lines:\n");
            text.push_str(&self.last_lines.join("\n"));
        }
        if let Some(advice) = self.advice() {
            text.push('\n');
            text.push_str(advice);
        }
        text
    }

    fn advice(&self) -> Option<&'static str> {
        let text = format!("{self}\n{}", self.last_lines.join("\n")).to_lowercase();
        ADVICE.iter().find(|(words, _)| text.contains(words)).map(|(_, advice)| *advice)
    }
}

/// Last lines of output of a member's newest process.
pub fn last_lines(lab: &LabHandle, member: MemberNo) -> Vec<String> {
    let text = lab.output(member).unwrap_or_default();
    let newest =
        text.lines().rev().take_while(|line| !is_start_mark(member, line)).take(LAST_LINES);
    let mut lines: Vec<_> = newest.map(str::to_owned).collect();
    lines.reverse();
    lines
}

/// Returns the first member of a new lab that could not start. Waits for ever if there is none.
///
/// Members in `hold_back` are not started with the lab.
pub async fn failed_start(lab: &LabHandle, hold_back: &BTreeSet<MemberNo>) -> UnexpectedExit {
    let all = |state: &LabState| state.members.keys().copied().collect::<BTreeSet<_>>();
    let mut starting = &lab.journal().with_state(all) - hold_back;
    let deadline = Instant::now() + START_DEADLINE;
    while !starting.is_empty() && Instant::now() < deadline {
        let failed = lab.journal().with_state(|state| {
            starting.retain(|member| is_starting(state, *member));
            starting.iter().find_map(|member| match &state.members[member].process {
                Process::Down { ended, .. } => Some((*member, ended.clone())),
                Process::Planned | Process::Up { .. } | Process::Paused { .. } => None,
            })
        });
        if let Some((member, ended)) = failed {
            return UnexpectedExit::of(lab, member, ended);
        }
        tokio::time::sleep(POLL).await;
    }
    std::future::pending().await
}

/// Whether a member is still starting: it has not reported anything yet, the lab has not ended it,
/// and it has no fault that could end it.
fn is_starting(state: &LabState, member: MemberNo) -> bool {
    let has_fault = state.faults.iter().any(|active| active.fault.member() == Some(member));
    state.members.get(&member).is_some_and(|known| {
        let is_ended = matches!(known.process, Process::Down { asked: true, .. });
        known.status.is_none() && !is_ended && !has_fault
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_description_has_advice_for_a_known_cause() {
        let exit = |ended, line: &str| {
            let last_lines = Vec::from([line.to_owned()]);
            UnexpectedExit { member: MemberNo(2), ended, last_lines }.full_description()
        };
        let text = exit(Ended::Exit { code: 1 }, "listen at 1: Address already in use (98)");
        assert_eq!(
            text,
            "m2 ended by itself (exit code 1); its last lines:\n\
             listen at 1: Address already in use (98)\n\
             another program has this port: end that program, or give the members other ports"
        );
        let unknown = exit(Ended::Signal { number: 6 }, "panicked");
        assert!(unknown.ends_with("\npanicked"), "{unknown}");
    }

    #[test]
    fn a_member_has_started_when_it_reports_or_is_ended_on_purpose() {
        let m1 = MemberNo(1);
        let plan = lab_protocol::MemberPlan {
            member: m1,
            client_url: "http://127.0.0.1:1".into(),
            peer_url: "http://m1.test:2380".into(),
        };
        let mut state = LabState::default();
        let mut apply = |event| {
            let (seq, at_micros) = (state.seq + 1, state.at_micros);
            state.apply(&lab_protocol::Numbered { seq, at_micros, event }, true);
            is_starting(&state, m1)
        };
        let down = |asked| {
            let ended = Ended::Exit { code: 1 };
            let process = Process::Down { ended, asked, wiped: false };
            lab_protocol::Event::Process { member: m1, process }
        };
        assert!(apply(lab_protocol::Event::RunStarted {
            run: "r".into(),
            seed: 1,
            version: "1".into(),
            engine: "raft-node".into(),
            token: "t".into(),
            wall_millis: 0,
            members: vec![plan],
        }));
        assert!(apply(down(false)), "it could not start");
        assert!(!apply(down(true)), "the scenario ended it");
        let fault = lab_protocol::Fault::FullDisk { member: m1 };
        apply(lab_protocol::Event::FaultBegan { fault, until_micros: None });
        assert!(!apply(down(false)), "the scenario broke its disk");
    }
}
