//! Writes the messages of a cluster, and their effects, as text for people.
//!
//! ```text
//!   332  m1 -> m2  Append term=2 prev=4@2 commit=4 [5@2 put a=1]
//!   333  m2 -> m1  AppendResponse term=2 index=5
//!   333  m1 commits up to 5
//! ```
//!
//! The first column is the simulated time in milliseconds. `m1` is member 0, and `5@2` is the entry
//! with index 5 and term 2. A message is written when it arrives or is lost. During a transcript
//! each message takes 1 ms, so that no message overtakes another.
//!
//! Snapshots, and the fields that only the replica's safeguards use, are left out.

use node_core::kv::brief;
use node_core::packet::Packet;
use node_protocol::{Index, MemberId, Status, TraceEvent};
use raft::eraftpb::{Entry, EntryType, Message, MessageType};

use super::Cluster;

impl Cluster {
    /// Performs `steps`, and returns their transcript.
    pub fn transcribe(&mut self, steps: impl FnOnce(&mut Self)) -> String {
        self.transcript = Some(String::new());
        steps(self);
        self.transcript.take().expect("transcripts are not nested")
    }

    /// Adds a line about a member to the transcript, if there is one. `text` follows its name.
    pub fn note(&mut self, member: usize, text: &str) {
        if let Some(transcript) = &mut self.transcript {
            let millis = self.steps * super::TICK_MICROS / super::STEPS_PER_TICK / 1_000;
            transcript.push_str(&format!("{millis:>5}  m{} {text}\n", member + 1));
        }
    }

    /// Adds the status of each member at the last tick to the transcript.
    pub fn note_statuses(&mut self) {
        for member in 0..self.members.len() {
            let Status { role, term, last, commit, .. } = self.members[member].last_status;
            self.note(member, &format!("is {role:?}: term={term} last={last} commit={commit}"));
        }
    }

    /// Notes a packet whose arrival time has come.
    pub(super) fn note_packet(&mut self, ends: [MemberId; 2], packet: &Packet, is_dropped: bool) {
        if self.transcript.is_none() {
            return;
        }
        let number = |id| self.members.iter().position(|member| member.id == id);
        let [from, to] = ends.map(|id| number(id).expect("a transcript has no added members"));
        let text = match packet {
            Packet::Raft(message) => describe_message(message),
            Packet::Forward(forwarded) => format!("Forward {}", brief(&forwarded.command)),
            Packet::LeaseRequest { request, .. } => format!("LeaseRequest {request:?}"),
            Packet::LeaseResponse { response, .. } => format!("LeaseResponse {response:?}"),
        };
        let loss = if is_dropped || self.members[to].running.is_none() { "  (lost)" } else { "" };
        self.note(from, &format!("-> m{}  {text}{loss}", to + 1));
    }

    /// Notes the effects of a member's step. Must be called before its events are marked as read.
    pub(super) fn note_step(&mut self, member: usize, commit_before: Index) {
        let (Some(_), Some(running)) = (&self.transcript, &self.members[member].running) else {
            return;
        };
        let commit = running.shared().status.commit();
        for traced in running.shared().telemetry.events_after(running.last_event) {
            if let TraceEvent::Became { role, term, .. } = traced.event {
                self.note(member, &format!("becomes {role:?} in term {term}"));
            } else if let TraceEvent::Truncated { from, old_term, .. } = traced.event {
                self.note(member, &format!("overwrites its log from {from}@{old_term}"));
            }
        }
        if commit > commit_before {
            self.note(member, &format!("commits up to {commit}"));
        }
    }
}

/// Returns the kind of a message, and the fields that Raft uses in this kind.
fn describe_message(message: &Message) -> String {
    use MessageType as Kind;
    let Message { term, index, log_term, commit, reject, reject_hint, .. } = *message;
    let kind = message.get_msg_type();
    let purpose = if message.context.is_empty() { "" } else { " (for a read)" };
    let fields = match kind {
        Kind::MsgRequestPreVote | Kind::MsgRequestVote => format!(" last={index}@{log_term}"),
        Kind::MsgRequestPreVoteResponse | Kind::MsgRequestVoteResponse => {
            String::from(if reject { " rejected" } else { " granted" })
        }
        Kind::MsgAppend => {
            let entries: Vec<_> = message.entries.iter().map(describe_entry).collect();
            format!(" prev={index}@{log_term} commit={commit} [{}]", entries.join(", "))
        }
        Kind::MsgAppendResponse if reject => {
            format!(" rejected prev={index} hint={reject_hint}@{log_term}")
        }
        Kind::MsgAppendResponse | Kind::MsgReadIndexResp => format!(" index={index}"),
        Kind::MsgHeartbeat => format!(" commit={commit}{purpose}"),
        Kind::MsgHeartbeatResponse => purpose.to_owned(),
        _ => String::new(),
    };
    // A request that a follower passes on to the leader has no term.
    let term = if term == 0 { String::new() } else { format!(" term={term}") };
    format!("{kind:?}{term}{fields}").trim_start_matches("Msg").to_owned()
}

fn describe_entry(entry: &Entry) -> String {
    let content = match entry.get_entry_type() {
        EntryType::EntryNormal if entry.data.is_empty() => "empty".to_owned(),
        EntryType::EntryNormal => brief(&entry.data),
        EntryType::EntryConfChange | EntryType::EntryConfChangeV2 => "change of members".to_owned(),
    };
    format!("{}@{} {content}", entry.index, entry.term)
}
