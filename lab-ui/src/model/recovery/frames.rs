//! The old and the new cluster of a restore, each as a board of its own.

use std::collections::BTreeSet;

use lab_protocol::MemberNo;
use lab_protocol::state::puzzle::{Accent, Board, BoardMember, Piece, PieceLook};
use lab_protocol::state::recovery::{ClusterRecord, MemberRecord};

use super::Recovery;
use crate::model::logs;

/// Maximum number of letters of a file's name beside a member.
const MAX_NAME_LETTERS: usize = 14;

/// A cluster in its frame.
#[derive(Clone, Debug, PartialEq)]
pub struct ClusterFrame {
    /// Its id; `None` until a member has started.
    pub id: Option<u64>,
    /// Its members and their links.
    pub board: Board,
    /// Whether a member of it runs.
    pub runs: bool,
    /// A sentence about its harm; empty if there is none.
    pub harm: String,
}

impl Recovery<'_> {
    pub(super) fn old_frame(&self, board: &Board) -> ClusterFrame {
        let members = self.old.members.iter().map(|record| {
            let live = self.live(board, record.no).filter(|_| self.is_in_old(record));
            let mut member = live.unwrap_or_else(|| match record.is_wiped() {
                true => absent(record.no, "disk destroyed", vec![Accent::NoDisk]),
                false => absent(record.no, "stopped", Vec::new()),
            });
            if !record.is_wiped() {
                member.notes.push(format!("revision {}", record.revision));
            }
            if self.newest_survivor() == Some(record.no) {
                member.notes.push("has the newest log".into());
            }
            (member, self.is_in_old(record))
        });
        let (wiped, all) =
            (self.old.members.iter().filter(|it| it.is_wiped()).count(), self.old.members.len());
        let harm = match wiped {
            0 => String::new(),
            _ if wiped == all => "All disks are gone.".to_owned(),
            _ => format!("Disks that are gone: {wiped} of {all}."),
        };
        let mut frame = frame(Some(self.old.cluster.0), &Vec::from_iter(members), board, harm);
        // A survivor of a lost quorum says so.
        if frame.runs && self.new.is_none() {
            frame.board.voters = board.voters;
        }
        frame
    }

    pub(super) fn new_frame(&self, board: &Board) -> Option<ClusterFrame> {
        let has_data = |no: &MemberNo| self.is_in_new(*no) || self.preparation(*no).is_some();
        self.state.members.keys().find(|no| has_data(no))?;
        // A copy beside the old cluster, and a forced one, do not wait for the other members.
        let awaits_all =
            self.forced().is_none() && (self.new.is_none() || self.replacing().is_some());
        let is_awaited =
            |no: &MemberNo| awaits_all && self.state.current_members().any(|it| it.0 == *no);
        let numbers =
            self.state.members.keys().copied().filter(|no| is_awaited(no) || has_data(no));
        let members = numbers.map(|no| {
            let live = self.live(board, no).filter(|_| self.is_in_new(no));
            let mut member = live.unwrap_or_else(|| absent(no, "not started", Vec::new()));
            match (self.file_of(no), self.preparation(no)) {
                // The file is the member's data, so it stands in the place of the keys.
                (Some(file), _) => member.keys = short_name(file),
                (None, Some(_)) => member.notes = vec!["the restore has failed".into()],
                _ if self.forced() == Some(no) => member.notes.push("keeps its own disk".into()),
                (None, None) if self.is_in_new(no) => {}
                (None, None) => member.notes = vec!["has no data yet".into()],
            }
            (member, self.is_in_new(no))
        });
        let started = self.state.members.iter().filter(|(no, _)| self.is_in_new(**no));
        let ids = BTreeSet::from_iter(started.filter_map(|(_, member)| Some(member.id?.1.0)));
        let files = self.state.members.keys().filter_map(|no| self.file_of(*no));
        let revisions =
            files.filter_map(|name| Some(self.state.recovery.workdir.file(name)?.file.revision));
        let harm = if BTreeSet::from_iter(revisions).len() > 1 {
            "The members come from different files, so their keys differ."
        } else if ids.len() > 1 {
            "The members have different cluster ids, so they refuse each other."
        } else {
            ""
        };
        let id = self.new.map(|(record, _)| record.cluster.0).or(ids.first().copied());
        Some(frame(id, &Vec::from_iter(members), board, harm.to_owned()))
    }

    /// Whether a member's newest process belongs to a cluster that was recovered after the old one.
    pub(super) fn is_in_new(&self, no: MemberNo) -> bool {
        let is_new = |record: &ClusterRecord| record.no > self.old.no && record.origin.is_some();
        self.new.is_some()
            && self.preparation(no).is_none()
            && self.state.recovery.cluster_of(no).is_some_and(is_new)
    }

    pub(super) fn is_in_old(&self, record: &MemberRecord) -> bool {
        self.state.recovery.cluster_of(record.no).is_some_and(|own| own.no == self.old.no)
    }

    /// Returns a member as the picture of the whole lab has it, with its role and without its keys.
    fn live(&self, board: &Board, no: MemberNo) -> Option<BoardMember> {
        let member = board.members.iter().find(|member| member.piece.place == no.to_string())?;
        let notes = member.notes.iter().take(1).cloned().collect();
        Some(BoardMember { notes, keys: String::new(), log: Vec::new(), ..member.clone() })
    }

    /// Returns the member whose log is newer than all others by the rule of Raft's elections, while
    /// the old cluster has no quorum and no successor.
    fn newest_survivor(&self) -> Option<MemberNo> {
        if self.new.is_some() || lab_protocol::state::quorum::has_quorum(self.state) {
            return None;
        }
        let left =
            self.old.members.iter().filter(|record| !record.is_wiped() && self.is_in_old(record));
        let mut ends = Vec::from_iter(left.filter_map(|record| {
            let status = logs::status(self.state.members.get(&record.no)?)?;
            Some(((logs::term_at(status, status.persisted.0), status.persisted), record.no))
        }));
        ends.sort();
        match ends[..] {
            [.., (second, _), (newest, no)] if newest > second => Some(no),
            _ => None,
        }
    }
}

/// Returns the end of a long name. The names of backups differ there.
fn short_name(name: &str) -> String {
    match name.char_indices().nth_back(MAX_NAME_LETTERS) {
        Some((at, _)) => format!("…{}", String::from_iter(name[at..].chars().skip(2))),
        None => name.to_owned(),
    }
}

/// Returns a member that does not run in this cluster.
fn absent(no: MemberNo, note: &str, accents: Vec<Accent>) -> BoardMember {
    let piece = Piece { text: no.to_string(), look: PieceLook::Down, accents, ..Piece::default() };
    BoardMember { piece, notes: vec![note.into()], ..BoardMember::default() }
}

/// Makes a frame of these members. Those that are marked have their links and messages of `whole`.
fn frame(
    id: Option<u64>,
    members: &[(BoardMember, bool)],
    whole: &Board,
    harm: String,
) -> ClusterFrame {
    let position = |old: u8| {
        let name = &whole.members.get(usize::from(old))?.piece.text;
        let found =
            members.iter().position(|(member, is_live)| *is_live && member.piece.text == *name);
        found.map(|position| position as u8)
    };
    let moved = |piece: &Piece| {
        let [from, to] = piece.ends;
        Some(Piece { ends: [position(from)?, position(to)?], ..piece.clone() })
    };
    let board = Board {
        links: whole.links.iter().filter_map(moved).collect(),
        messages: whole.messages.iter().filter_map(moved).collect(),
        members: members.iter().map(|(member, _)| member.clone()).collect(),
        ..Board::default()
    };
    let runs = board.members.iter().any(|member| member.piece.look != PieceLook::Down);
    ClusterFrame { id, board, runs, harm }
}
