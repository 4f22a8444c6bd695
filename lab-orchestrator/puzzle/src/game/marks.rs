//! Marks things on a board: groups of members, the entries that a text names, and the harm of a win.

use lab_protocol::MemberNo;
use lab_protocol::state::puzzle::{Accent, Board, BoardMember, Piece, PieceLook};
use serde::Deserialize;

use super::Game;

/// A group of members that a lesson outlines.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "snake_case")]
pub(crate) enum Group {
    /// The members that have this entry on their disks.
    Stored(String),
    /// The running members that have voted for the member with this number, in its term.
    VotedFor(u8),
    /// These members, who would be a majority of so many voters.
    Majority { members: Vec<u8>, of: usize },
}

impl Game {
    /// Outlines the groups, and marks their shared members and the entries with these numbers.
    ///
    /// # Errors
    /// A group is empty or no majority, or no log has an entry.
    pub(crate) fn mark(
        &self,
        board: &mut Board,
        groups: &[Group],
        entries: &[usize],
    ) -> Result<(), String> {
        let mut memberships = vec![0; board.members.len()];
        for group in groups {
            let (label, positions) = self.find(group).ok_or(format!("there is no {group:?}"))?;
            positions.iter().for_each(|position| memberships[usize::from(*position)] += 1);
            board.groups.push(lab_protocol::state::puzzle::Group { label, members: positions });
        }
        for (member, _) in board.members.iter_mut().zip(memberships).filter(|(_, count)| *count > 1)
        {
            member.piece.accents.push(Accent::Shared);
            member.notes.push("in both groups".into());
        }
        for number in entries {
            let logs = board.members.iter_mut().map(|member| &mut member.log);
            let found = logs.filter_map(|log| log.get_mut(number.checked_sub(1)?));
            if found.map(|entry| entry.accents.push(Accent::Meant)).count() == 0 {
                return Err(format!("no log has an entry {number}"));
            }
        }
        Ok(())
    }

    /// Returns the label of a group, and the positions of its members.
    fn find(&self, group: &Group) -> Option<(Piece, Vec<u8>)> {
        let positions = |is_in: &dyn Fn(MemberNo) -> bool| {
            Vec::from_iter(self.members.iter().filter(|no| is_in(**no)).map(|no| no.0 - 1))
        };
        let (text, term, positions) = match group {
            Group::Stored(text) => {
                let term_in =
                    |member| self.stored_entries(member).find(|it| it.0 == *text).map(|it| it.1);
                let term = self.members.iter().find_map(|member| term_in(*member))?;
                (format!("stored {text}"), term, positions(&|no| term_in(no).is_some()))
            }
            Group::VotedFor(number) => {
                let candidate = *self.members.get(usize::from(*number).checked_sub(1)?)?;
                let ballot = |no| self.driver(no).map(|it| (it.state().term, it.state().vote));
                let (term, _) = ballot(candidate)?;
                let voters = positions(&|no| ballot(no) == ballot(candidate));
                (format!("voted for {candidate}"), term.0, voters)
            }
            Group::Majority { members, of } => {
                let found = positions(&|no| members.contains(&no.0));
                (found.len() * 2 > *of).then_some((format!("{} of {of}", found.len()), 0, found))?
            }
        };
        let look = if term == 0 { PieceLook::Plain } else { PieceLook::OfTerm };
        Some((Piece { text, term, look, ..Piece::default() }, positions))
    }

    /// The text and the term of each entry on a member's disk, also while the board has no logs.
    fn stored_entries(&self, member: MemberNo) -> impl Iterator<Item = (String, u64)> {
        let of_running = self.driver(member).into_iter().flat_map(|driver| {
            let entries = driver.log().entries_after(self.first_index);
            let stored = entries.filter(|entry| entry.index <= driver.persisted().0);
            stored.map(|entry| (self.describe_entry(entry), entry.term))
        });
        let remembered = self.stored_logs.get(&member).filter(|_| self.driver(member).is_none());
        of_running
            .chain(remembered.into_iter().flatten().map(|entry| (entry.text.clone(), entry.term)))
    }

    /// Marks what contradicts itself on the board of a win. If that is nothing, the harm is in the
    /// answer that the last client has got.
    pub(crate) fn mark_harm(board: &mut Board) {
        let before = board.members.clone();
        let leads = |member: &BoardMember| member.piece.look == PieceLook::Leader;
        let newest_leader = before.iter().filter(|it| leads(it)).max_by_key(|it| it.piece.term);
        for member in &mut board.members {
            let is_rival =
                |other: &&BoardMember| leads(other) && other.piece.term == member.piece.term;
            if leads(member) && before.iter().filter(is_rival).count() > 1 {
                member.piece.accents.push(Accent::Harm);
            }
            for (position, entry) in member.log.iter_mut().enumerate() {
                let kept = newest_leader
                    .map(|leader| leader.log.get(position).map(|it| (&it.text, it.term)));
                if entry.look == PieceLook::Committed
                    && kept.is_some_and(|it| it != Some((&entry.text, entry.term)))
                {
                    entry.accents.push(Accent::Harm);
                }
            }
        }
        if board.members == before
            && let Some(client) = board.clients.last_mut()
        {
            client.accents.push(Accent::Harm);
        }
    }
}
