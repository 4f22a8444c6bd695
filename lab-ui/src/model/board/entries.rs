//! The rows of the logs: the newest entries of each member, and a remark on the others.

use lab_protocol::state::puzzle::{Accent, Board, Piece, PieceLook};
use lab_protocol::state::{MemberState, Standing};
use lab_protocol::{PicturePart, Process};
use node_protocol::{EntryContent, Role, Status};

use super::BoardView;
use crate::model::{logs, parts};

/// Number of entries in a row.
const SHOWN_ENTRIES: u64 = 5;

/// Under load, a member's report is this many times a second behind that of another one.
const REPORTS_PER_SECOND: u64 = 5;

/// From this number of writes a second on, the rows would change too fast to be read.
pub(in crate::model) const RACING_WRITES: u32 = 20;

/// Such rows change only once in this time. That also saves most of the browser's work on them.
const STANDING_MICROS: u64 = 500_000;

/// The indexes that all rows show.
#[derive(Clone, Copy, Debug)]
pub(super) struct Window {
    first: u64,
    last: u64,
    /// The number of the first entry in the picture, minus one.
    pub(super) hidden: u64,
    /// The rows show where the logs begin to differ, and not their ends.
    is_at_conflict: bool,
}

impl BoardView<'_> {
    /// Chooses the indexes. A lesson without load counts from its first put.
    pub(super) fn window(&self) -> Window {
        let state = self.state;
        let statuses = || state.members.values().filter_map(logs::status);
        let newest = statuses().map(|status| status.last.0).max().unwrap_or(0);
        let rate = state.workload.as_ref().map_or(0, |spec| u64::from(spec.puts_per_second));
        if rate == 0 && parts::are_chosen(state) && parts::shows(state, PicturePart::Entries) {
            let (first_put, first) = logs::first_indexes(state, SHOWN_ENTRIES);
            return Window {
                first,
                last: newest,
                hidden: first - first_put,
                is_at_conflict: false,
            };
        }
        // A leader that is cut off can have a longer log, but the new one's log counts.
        let leader = state.leader().and_then(|no| logs::status(state.members.get(&no)?));
        let peers = state.members.values().filter(|it| it.standing == Standing::Voter);
        let conflicts = peers.filter_map(|peer| logs::first_conflict(leader?, logs::status(peer)?));
        if let Some(conflict) = conflicts.min() {
            let first = conflict.saturating_sub(1).max(1);
            let last = first + SHOWN_ENTRIES - 1;
            return Window { first, last, hidden: first - 1, is_at_conflict: true };
        }
        let newest = leader.map_or(newest, |status| status.last.0);
        // The members report at different times. So the rows end at an entry that all of them have,
        // unless one is really behind.
        let is_flowing = !self.is_still && state.tape.open_gap(state.at_micros).is_none();
        let slack = if is_flowing { rate.div_ceil(REPORTS_PER_SECOND) } else { 0 };
        let running = state.members.values().filter(|it| matches!(it.process, Process::Up { .. }));
        let lasts = running.filter_map(logs::status).map(|status| status.last.0);
        let last = lasts.filter(|last| last + slack >= newest).min().unwrap_or(newest);
        // The entries before the oldest log's first one have only set the cluster up.
        let oldest = statuses().map(|status| status.first.0).min().unwrap_or(1);
        let first = (last + 1).saturating_sub(SHOWN_ENTRIES).max(oldest).max(1);
        Window { first, last, hidden: first - 1, is_at_conflict: false }
    }

    /// Describes a member's entries, if the picture has logs.
    pub(super) fn log(&self, member: &MemberState, window: Window) -> Vec<Piece> {
        let has_logs =
            [PicturePart::Entries, PicturePart::Logs].map(|part| parts::shows(self.state, part));
        let Some(mut status) = logs::status(member).filter(|_| has_logs.contains(&true)).cloned()
        else {
            return Vec::new();
        };
        // Without these entries, a majority could seem to lack what the leader has committed.
        logs::add_newer_entries(&mut status, &member.briefs);
        if status.role == Role::Leader {
            // A follower has each commit from its leader, but can report it sooner.
            let others = self.state.members.values().filter_map(logs::status);
            let followers =
                others.filter(|it| (it.term, it.leader) == (status.term, status.leader));
            let commit = followers.map(|it| it.commit).fold(status.commit, Ord::max);
            status.commit = commit.min(status.last);
            status.persisted = status.persisted.max(status.commit);
        }
        let status = &status;
        let mut words =
            self.text().split(|it: char| !it.is_alphanumeric() && !['=', '/'].contains(&it));
        let meant = words.find(|word| word.contains(['=', '/'])).map(EntryContent::Put);
        let entry = |index: u64| {
            let content = logs::content(self.state, member, index);
            let (look, detail) = logs::entry_state(status, index);
            let is_known = index >= status.first.0;
            let is_meant = is_known && meant.is_some() && content == meant;
            Piece {
                text: content.filter(|_| is_known).map_or("…", logs::label).into(),
                detail: detail.into(),
                look,
                accents: Vec::from_iter(is_meant.then_some(Accent::Meant)),
                term: logs::term_at(status, index),
                ..Piece::default()
            }
        };
        let remark =
            |text, accents| Piece { text, accents, look: PieceLook::Muted, ..Piece::default() };
        // A log that was never compacted begins after one entry for each first member.
        let is_compacted = status.first.0 > self.state.members.len() as u64 + 2;
        let compacted = (is_compacted && parts::are_chosen(self.state)).then(|| {
            let number = (status.first.0 + window.hidden).saturating_sub(window.first);
            remark(format!("in a snapshot: up to {number}"), vec![Accent::Plain])
        });
        let entries = (window.first..=status.last.0.min(window.last)).map(entry);
        entries
            .chain(
                lag(status, window)
                    .filter(|_| member.standing != Standing::Elsewhere)
                    .map(|text| remark(text, Vec::new())),
            )
            .chain(compacted)
            .collect()
    }
}

/// Gives a picture of racing logs the rows of an earlier one, unless these have stood long enough or a
/// member has changed. Each picture comes with its time.
pub(in crate::model) fn steady_logs(
    (board, micros): (&mut Board, u64),
    (earlier, earlier_micros): (&Board, u64),
) {
    let pieces = |board: &Board| Vec::from_iter(board.members.iter().map(|it| it.piece.clone()));
    if micros / STANDING_MICROS == earlier_micros / STANDING_MICROS
        && board.hidden_entries > earlier.hidden_entries
        && pieces(board) == pieces(earlier)
    {
        board.hidden_entries = earlier.hidden_entries;
        for (member, before) in board.members.iter_mut().zip(&earlier.members) {
            member.log.clone_from(&before.log);
        }
    }
}

/// Says how far a log, or its committed part, ends from the entries of the picture.
fn lag(status: &Status, window: Window) -> Option<String> {
    let (last, commit) = (status.last.0, status.commit.0);
    if window.is_at_conflict && last > window.last {
        let more = last - window.last;
        Some(format!("and {more} more"))
    } else if last + 1 < window.first {
        Some(match window.last - last {
            1 => "ends 1 entry earlier".to_owned(),
            count => format!("ends {count} entries earlier"),
        })
    } else {
        (commit + 1 < window.first && (window.first..=window.last).contains(&last))
            .then(|| format!("{} not committed", last - commit))
    }
}

#[cfg(test)]
mod tests {
    use lab_protocol::state::puzzle::BoardMember;

    use super::*;

    fn board(look: PieceLook, hidden_entries: u32) -> Board {
        let entry = Piece { text: format!("w/{hidden_entries}"), ..Piece::default() };
        let piece = Piece { look, ..Piece::default() };
        let member = BoardMember { piece, log: vec![entry], ..BoardMember::default() };
        Board { members: vec![member], hidden_entries, ..Board::default() }
    }

    #[test]
    fn racing_logs_stand_for_half_a_second_unless_a_member_changes() {
        for (look, micros, hidden_entries) in [
            (PieceLook::Follower, 1_400_000, 10),
            (PieceLook::Follower, 1_500_000, 90),
            (PieceLook::Down, 1_400_000, 90),
        ] {
            let mut newer = board(look, 90);
            steady_logs((&mut newer, micros), (&board(PieceLook::Follower, 10), 1_000_000));
            assert_eq!(newer, board(look, hidden_entries), "{look:?} at {micros}");
        }
    }
}
