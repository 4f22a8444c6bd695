//! Describes the events of a move in short sentences. Twins are compared by these sentences.

use lab_protocol::state::puzzle::{Piece, PieceLook};
use lab_protocol::{Event, Fault, Link, LinkCondition, MemberNo, Message, Numbered, ReadBack};
use node_core::replica::FatalKind;
use node_protocol::{FrameKind, Index, Role, TraceEvent, VoteRefusal};

use super::{Game, Sign};

/// One effect of a move.
#[derive(Clone, Debug)]
pub(crate) struct Line {
    pub(crate) text: String,
    pub(crate) at_micros: u64,
    /// The message, if the effect is a refusal.
    pub(crate) refusal: Option<Piece>,
    /// Whether the effect is the end of a client's request.
    is_answer: bool,
}

impl Game {
    pub(super) fn narrate(&mut self, Numbered { at_micros, event, .. }: &Numbered) {
        let texts = match event {
            Event::Invoked { op, call, .. } => return self.record_invocation(*op, call),
            Event::Returned { op, outcome } => Vec::from_iter(self.record_answer(*op, outcome)),
            Event::Refused { why, .. } => vec![format!("The move has no effect: {why}.")],
            Event::Status { member, status } => {
                let before = self.commits.insert(*member, status.commit).unwrap_or(status.commit);
                let new = (before.0 + 1..=status.commit.0).filter(|_| status.role == Role::Leader);
                let commands = new.filter_map(|index| self.command_at(*member, Index(index)));
                commands.map(|command| format!("{member} commits “{command}”.")).collect()
            }
            Event::Trace { member, traced } => match &traced.event {
                TraceEvent::Appended { entries } => {
                    let commands =
                        entries.iter().filter_map(|entry| self.command_at(*member, entry.index));
                    commands.map(|command| format!("{member} stores “{command}”.")).collect()
                }
                other => Vec::from_iter(self.describe_trace(*member, other)),
            },
            Event::Message(Message {
                kind: FrameKind::AppendResponse,
                reject: true,
                link: Link { from, to },
                ..
            }) => {
                vec![format!("{from} refuses a message of {to}: their logs differ.")]
            }
            Event::Message(Message {
                kind: FrameKind::Forward, link: Link { from, to }, ..
            }) => vec![format!("{from} sends the request of its client to {to}.")],
            _ => return,
        };
        let refusal = self.refusal_in(event);
        let is_answer = matches!(event, Event::Returned { .. });
        for text in texts {
            if self.story.iter().all(|line| line.text != text) {
                // While its clock runs, a leader reports a commit only at its next tick.
                let answers = self
                    .story
                    .iter()
                    .rev()
                    .take_while(|line| matches!(event, Event::Status { .. }) && line.is_answer);
                let line =
                    Line { text, at_micros: *at_micros, refusal: refusal.clone(), is_answer };
                self.story.insert(self.story.len() - answers.count(), line);
            }
        }
    }

    /// Says why a member on a working link does not answer.
    pub(super) fn narrate_silence(&mut self) {
        let mut texts = Vec::new();
        for &member in &self.members {
            let Some(driver) = self.driver(member) else { continue };
            if self.has_fault(Fault::StuckSync { member }) {
                texts.push(format!(
                    "The disk of {member} hangs: it can store no entry and no vote."
                ));
            }
            for peer in self.peers(member) {
                let is_old_leader = self.driver(peer).is_some_and(|other| {
                    other.is_leader() && other.state().term < driver.state().term
                });
                if is_old_leader && self.condition(peer, member) == LinkCondition::Open {
                    texts.push(format!("{member} ignores the leader {peer}, whose term is older."));
                }
            }
        }
        let at_micros = self.lab.now_micros();
        self.story.extend(texts.into_iter().map(|text| Line {
            text,
            at_micros,
            refusal: None,
            is_answer: false,
        }));
    }

    /// Reports a change of x at the newest leader.
    pub(super) fn narrate_keys(&mut self, ReadBack { member, rows, .. }: &ReadBack) {
        if let Some((_, value, revision)) = rows.iter().find(|row| row.0 == "x")
            && std::mem::replace(&mut self.revision_of_x, *revision) != *revision
        {
            let text = match self.signs.contains(&Sign::Revisions) {
                true => {
                    format!("The leader {member} has x = {value}, written at revision {revision}.")
                }
                false => format!("The leader {member} has x = {value}."),
            };
            self.story.push(Line {
                text,
                at_micros: self.lab.now_micros(),
                refusal: None,
                is_answer: false,
            });
        }
    }

    fn refusal_in(&self, event: &Event) -> Option<Piece> {
        let (link, text) = match event {
            Event::Message(message) => (message.link, "does not fit"),
            Event::Trace { member, traced } => {
                let TraceEvent::VoteCast { granted: false, candidate, .. } = traced.event else {
                    return None;
                };
                (Link { from: *member, to: self.lab.state().member_of(candidate)? }, "no vote")
            }
            _ => return None,
        };
        Some(Piece { look: PieceLook::Refusal, ..Self::message_piece(link, text.into()) })
    }

    fn describe_trace(&mut self, member: MemberNo, event: &TraceEvent) -> Option<String> {
        Some(match event {
            TraceEvent::Became { role: Role::Leader, term, .. } => {
                self.newest_leader = self.newest_leader.max((*term, member));
                format!("{member} leads in term {term}.")
            }
            TraceEvent::Became { role: Role::Candidate, term, .. } => {
                format!("{member} asks for votes in term {term}.")
            }
            TraceEvent::Became { role: Role::Follower, .. } => {
                format!("{member} becomes a follower.")
            }
            TraceEvent::VoteCast { candidate, granted, why, pre: false, .. } => {
                let candidate = self.lab.state().member_of(*candidate)?;
                // The member names its earlier vote first, also if only its log is in the way.
                let may_vote_again = self.bug.as_deref() == Some("vote-twice");
                match VoteRefusal::parse(why) {
                    _ if *granted => format!("{member} votes for {candidate}."),
                    VoteRefusal::AlreadyVoted { .. } if !may_vote_again => {
                        format!("{member} refuses {candidate}: it has voted in this term.")
                    }
                    VoteRefusal::AlreadyVoted { .. } | VoteRefusal::NewerLog => {
                        format!("{member} refuses {candidate}: its own log is newer.")
                    }
                    VoteRefusal::Unexplained | VoteRefusal::Other => {
                        format!("{member} refuses {candidate}: it follows a leader.")
                    }
                }
            }
            TraceEvent::Truncated { .. } => {
                format!("{member} overwrites the end of its log.")
            }
            TraceEvent::Fatal { why } => match FatalKind::parse(why) {
                FatalKind::Removed => {
                    format!("{member} learns that it was removed, and exits.")
                }
                FatalKind::LostEntries => {
                    format!("{member} learns from the leader that it has lost entries, and exits.")
                }
                FatalKind::Other => format!("{member} exits with an error: {why}."),
            },
            _ => return None,
        })
    }

    /// Describes an entry of a member's log, unless it is empty.
    fn command_at(&self, member: MemberNo, index: Index) -> Option<String> {
        let entry = self.driver(member)?.log().entry(index)?;
        (!entry.data.is_empty()).then(|| self.describe_entry(entry))
    }
}
