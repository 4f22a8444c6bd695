//! Remembers how far each member has acknowledged the committed log.
//!
//! ```text
//!   leader: match indexes ─► heartbeats, one member in each ─► followers
//!   any member ─► greeting of a peer that connects ─► the peer heals if its log is older
//! ```
//!
//! A committed entry is never overwritten, so a sound log is never older than this entry. The index
//! alone would not show that: an old log can end with many entries that were never committed. raft-rs
//! forgets the match indexes when a leader leaves office, which is just what happens while a disk is
//! put back. This memory lasts as long as the process.

use std::collections::BTreeMap;

use node_protocol::{Index, MemberId, Term};
use parking_lot::Mutex;

/// Maximum number of remembered members, so that invented ids cannot fill the memory.
const MAX_MEMBERS: usize = 256;

/// A member's id without its lowest bit. A number in a Raft message has at most 63 bits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ShortId(pub(crate) u64);

impl From<MemberId> for ShortId {
    fn from(member: MemberId) -> Self {
        Self(member.0 >> 1)
    }
}

/// The term and the index of an entry. Of two logs, the newer one has the greater last position (Raft
/// paper §5.4.1).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Position {
    /// Term of the entry.
    pub term: Term,
    /// Index of the entry.
    pub index: Index,
}

/// The highest committed entry that each member is known to have stored.
#[derive(Debug, Default)]
pub struct Acknowledged(Mutex<BTreeMap<ShortId, Position>>);

impl Acknowledged {
    /// Returns the entry of a member; 0 if none is known.
    pub fn by(&self, member: MemberId) -> Position {
        self.0.lock().get(&member.into()).copied().unwrap_or_default()
    }

    /// Records that a member has stored a committed entry.
    pub(crate) fn record(&self, member: ShortId, entry: Position) {
        let mut members = self.0.lock();
        if members.len() >= MAX_MEMBERS {
            members.clear();
        }
        let known = members.entry(member).or_default();
        *known = entry.max(*known);
    }
}
