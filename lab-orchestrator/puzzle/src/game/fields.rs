//! The fields of members and messages, with their names in figure 2 of the Raft paper.

use lab_protocol::{MemberNo, Message};
use node_core::packet::Packet;
use node_protocol::FrameKind;

use super::{Game, Sign};

impl Game {
    /// The state of a running member.
    pub(super) fn fields_of_member(&self, member: MemberNo) -> Vec<String> {
        let Some(driver) = self.driver(member).filter(|_| self.signs.contains(&Sign::Terms)) else {
            return Vec::new();
        };
        let vote = driver.state().vote.and_then(|id| self.lab.state().member_of(id));
        let applied = driver.unapplied().next().map_or(driver.last().0, |entry| entry.index - 1);
        let mut fields = vec![
            "State".to_owned(),
            format!("currentTerm = {}", driver.state().term.0),
            format!("votedFor = {}", vote.map_or("null".to_owned(), |vote| vote.to_string())),
            format!("commitIndex = {}", self.number_of(driver.commit().0)),
            format!("lastApplied = {}", self.number_of(applied)),
        ];
        for peer in self.peers(member).into_iter().filter(|_| driver.is_leader()) {
            let id = self.lab.state().members.get(&peer).and_then(|known| known.id);
            let matched = id.and_then(|(id, _)| driver.match_index(id));
            fields
                .extend(matched.map(|it| format!("matchIndex[{peer}] = {}", self.number_of(it.0))));
        }
        fields
    }

    /// The arguments or results in a waiting message.
    pub(super) fn fields_of_message(&self, message: &Message) -> Vec<String> {
        let packet = self.lab.held_packet(message.number);
        let (Some(Packet::Raft(raft)), true) = (packet, self.signs.contains(&Sign::Terms)) else {
            return Vec::new();
        };
        let (sender, index) = (message.link.from, self.number_of(raft.index));
        let entries = Vec::from_iter(raft.entries.iter().map(|entry| self.describe_entry(entry)));
        let (name, own) = match message.kind {
            FrameKind::Vote => (
                "RequestVote",
                vec![
                    format!("candidateId = {sender}"),
                    format!("lastLogIndex = {index}"),
                    format!("lastLogTerm = {}", raft.log_term),
                ],
            ),
            FrameKind::VoteResponse => {
                ("RequestVote: result", vec![format!("voteGranted = {}", !raft.reject)])
            }
            FrameKind::Append => (
                "AppendEntries",
                vec![
                    format!("leaderId = {sender}"),
                    format!("prevLogIndex = {index}"),
                    format!("prevLogTerm = {}", raft.log_term),
                    format!("entries = [{}]", entries.join(", ")),
                    format!("leaderCommit = {}", self.number_of(raft.commit)),
                ],
            ),
            FrameKind::AppendResponse => {
                ("AppendEntries: result", vec![format!("success = {}", !raft.reject)])
            }
            _ => return Vec::new(),
        };
        [vec![name.to_owned(), format!("term = {}", raft.term)], own].concat()
    }
}
