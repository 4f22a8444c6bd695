//! Looks at a start for evidence that the member has gone back in time.

use node_protocol::{Index, MemberId};

use crate::storage::wal::{Wal, WalError};
use crate::storage::{CompactedPoint, Mark, Marks};

/// The evidence that a member has gone back in time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum WentBack {
    /// The mark of an earlier process, or of an operator.
    #[error("its data directory has the file member/went-back")]
    Marked,
    /// Only a suspicion: a copy can also be up to date.
    #[error("its data directory is a copy")]
    Copied,
    /// A copy may have formed a quorum with members that it now knows to be removed.
    #[error("its data directory is a copy that has missed a change of the members or a snapshot")]
    CopyMissedChange,
    /// A peer knows of more entries than the log has.
    #[error("member {peer} remembers that it had entry {acknowledged}, but its log has lost it")]
    Remembered {
        /// The peer.
        peer: MemberId,
        /// The last entry that the peer remembers.
        acknowledged: Index,
    },
    /// An entry is applied only after it is durable in the log.
    #[error("its state has applied entry {0}, but its log has lost this entry")]
    StateAheadOfLog(Index),
    /// The leader knows of more entries than the log has.
    #[error("it has acknowledged entry {0}, but its log has lost this entry")]
    LostEntry(Index),
    /// The log has an entry that this member had replaced, or has written for the second time.
    #[error("the cluster has an entry {0} that contradicts its log")]
    OtherEntry(Index),
    /// A follower knows of a commit that this leader has forgotten.
    #[error("it has committed entry {0} as the leader, and has forgotten that")]
    LostCommit(Index),
    /// The leader knows of a healing that this member has forgotten.
    #[error("its leader has not seen the end of its last healing")]
    NotReleased,
}

/// Returns whether the operator has accepted the directory. If so, removes all doubts about it, and
/// then the decision, so that it acts once.
pub(super) fn take_acceptance(marks: &Marks) -> Result<bool, WalError> {
    if !marks.has(Mark::Accepted).map_err(marks.error("look for", Mark::Accepted))? {
        return Ok(false);
    }
    for mark in [Mark::Copied, Mark::WentBack, Mark::Accepted] {
        marks.clear(mark).map_err(marks.error("remove", mark))?;
    }
    Ok(true)
}

/// Returns what the files show. New evidence is recorded as a mark, because the start erases it.
///
/// The copy of an only voter is not suspected: no other member could confirm it.
pub(super) fn find(
    marks: &Marks,
    wal: &Wal,
    applied: CompactedPoint,
    is_only_voter: bool,
) -> Result<Option<WentBack>, WalError> {
    let has = |mark| marks.has(mark).map_err(marks.error("look for", mark));
    if is_only_voter {
        marks.clear(Mark::Copied).map_err(marks.error("remove", Mark::Copied))?;
    }
    if wal.is_behind(applied) && !has(Mark::Installing)? {
        let evidence = WentBack::StateAheadOfLog(applied.index);
        let written = marks.set(Mark::WentBack, &evidence.to_string());
        written.map_err(marks.error("write", Mark::WentBack))?;
        return Ok(Some(evidence));
    }
    if has(Mark::WentBack)? {
        return Ok(Some(WentBack::Marked));
    }
    Ok(has(Mark::Copied)?.then_some(WentBack::Copied))
}
