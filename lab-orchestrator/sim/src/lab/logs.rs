//! The output of simulated members, for the terminal's `logs`.
//!
//! A worker contains none of the log lines of `raft-node`. So these lines describe the events that
//! the member has reported, and its last output at an exit.

use std::collections::{BTreeMap, VecDeque};

use lab_protocol::{Event, LastOutput, MemberNo, Numbered};
use node_protocol::TraceEvent;

/// Maximum number of lines of one member.
const MAX_LINES: usize = 300;

/// The newest lines of each member.
#[derive(Default)]
pub(super) struct MemberLogs(BTreeMap<MemberNo, VecDeque<String>>);

impl MemberLogs {
    /// Adds the line for an event, if it has one. The line begins with the lab's time in seconds.
    pub(super) fn observe(&mut self, numbered: &Numbered) {
        let Some((member, text)) = describe(&numbered.event) else { return };
        let lines = self.0.entry(member).or_default();
        if lines.len() == MAX_LINES {
            lines.pop_front();
        }
        let millis = numbered.at_micros / 1_000;
        lines.push_back(format!("{:>4}.{:03} {text}\n", millis / 1_000, millis % 1_000));
    }

    /// Returns the lines of a member as one text, the oldest first.
    pub(super) fn of(&self, member: MemberNo) -> String {
        self.0.get(&member).into_iter().flatten().map(String::as_str).collect()
    }
}

/// Returns the member that would log this event, and the line without its time.
fn describe(event: &Event) -> Option<(MemberNo, String)> {
    match event {
        Event::Identified { member, id, cluster } => {
            Some((*member, format!("INFO starts member={id} cluster={cluster}")))
        }
        Event::Trace { member, traced } => Some((*member, describe_trace(&traced.event)?)),
        Event::Note { text } => {
            let LastOutput { process, lines } = LastOutput::parse(text)?;
            Some((process.parse().ok()?, format!("ERROR {lines}")))
        }
        _ => None,
    }
}

/// Returns the level and the message for a trace event; `None` if it is not logged.
fn describe_trace(event: &TraceEvent) -> Option<String> {
    Some(match event {
        TraceEvent::Started { last, applied, .. } => {
            format!("INFO opened its disk last={last} applied={applied}")
        }
        TraceEvent::Stopping => "INFO stops".into(),
        TraceEvent::Became { role, term, why } => {
            format!("INFO became {role:?} term={term}: {why}")
        }
        TraceEvent::LeaderSeen { term, leader: Some(id) } => {
            format!("INFO has a leader leader={id} term={term}")
        }
        TraceEvent::LeaderSeen { term, leader: None } => format!("WARN has no leader term={term}"),
        TraceEvent::Truncated { from, .. } => format!("INFO replaced entries from={from}"),
        TraceEvent::SnapshotInstalled { index, .. } => {
            format!("INFO snapshot installed index={index}")
        }
        TraceEvent::Configured { voters, learners } => {
            format!("INFO members changed voters={} learners={}", voters.len(), learners.len())
        }
        TraceEvent::Peer { peer, connected: true, .. } => format!("INFO connected peer={peer}"),
        TraceEvent::Peer { peer, connected: false, why } => {
            format!("WARN cannot connect to a peer peer={peer}: {why}")
        }
        _ => return None,
    })
}
