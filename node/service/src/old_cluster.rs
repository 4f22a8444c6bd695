//! Decides which side goes on when the old cluster calls the survivor of `--force-new-cluster`.
//!
//! A side goes on only if it has every committed write of the other, counted from where their logs
//! part. The other side pauses. No member is removed, and no data is overwritten.
//!
//! | new writes | old cluster | survivor |
//! |---|---|---|
//! | none, or only in the old cluster | goes on | pauses |
//! | only at the survivor | pauses | goes on |
//! | on both sides | pauses | pauses |
//!
//! The old cluster always calls the survivor, which is in its list. Each call names the caller's last
//! write, and the survivor compares it with its [`Parting`](crate::force_record::Parting). Entries
//! that the survivor has committed only by the force are no new writes: it has acknowledged none.
//!
//! A caller without a leader is no side, and pauses no survivor. It may still find a quorum, so it is
//! told to exit only after a while, and never if it is known to have a write that the survivor lacks.
//! Members that the operator has given up exit at once.

use std::fmt;

use node_core::acknowledged::Position;
use node_core::problem::Problem;
use node_core::shared::Shared;
use node_protocol::MemberId;

use crate::force_record::RemovedMember;
use crate::planted;

/// The beginning of a refusal that pauses the caller's cluster. The caller recognizes it, so it must
/// never change.
const SURVIVOR_HAS_WRITES: &str = "the survivor has writes that the old cluster lacks";

/// The writes that one side has and the other lacks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NewWrites {
    /// Whether the survivor has some, or may have.
    pub(crate) at_survivor: bool,
    /// Whether the caller has some; `None` if that is unknown.
    pub(crate) at_caller: Option<bool>,
}

impl NewWrites {
    /// For a member that has joined the survivor later, and so has no record of the force.
    pub(crate) const UNKNOWN: Self = Self { at_survivor: true, at_caller: None };

    /// Compares the last write of a removed member with the log of this survivor.
    pub(crate) fn of(
        shared: &Shared,
        caller: &RemovedMember,
        last_write: Option<Position>,
    ) -> Self {
        let Some(parting) = &caller.parting else { return Self::UNKNOWN };
        Self {
            at_survivor: shared.last_write.lock().index > parting.last()
                && !planted::hides_writes_of_survivor(shared),
            at_caller: last_write.map(|last_write| !parting.has(last_write)),
        }
    }

    /// Whether the survivor must pause beside a caller that has a leader.
    pub(crate) fn pauses_survivor(self) -> bool {
        !self.at_survivor || self.at_caller != Some(false)
    }
}

impl fmt::Display for NewWrites {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let survivor = match self.at_survivor {
            true => SURVIVOR_HAS_WRITES,
            false => "the survivor has no new write",
        };
        let caller = match self.at_caller {
            Some(true) => "has writes that the survivor lacks",
            Some(false) => "has no write that the survivor lacks",
            None => "can have writes that the survivor lacks",
        };
        write!(f, "{survivor}; the old member {caller}")
    }
}

/// Pauses the caller's cluster if the text of a refusal asks for that.
pub fn note_refusal(shared: &Shared, survivor: MemberId, refusal: &str) {
    if refusal.starts_with(SURVIVOR_HAS_WRITES) {
        let facts = refusal.trim_end_matches(&Problem::OldClusterCalls.advice());
        let facts = facts.trim_end_matches(['.', ' ']);
        shared.pause_cluster(
            survivor,
            format!("this is the old cluster of member {survivor}: {facts}"),
        );
    }
}
