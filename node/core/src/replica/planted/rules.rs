//! The planted bugs that switch one rule of Raft off: [`crate::training::BROKEN_RULES`].
//!
//! `raft-lab` needs them for its puzzles. A feature would also reach `raft-node` when cargo builds
//! both programs together. So the replica calls them through a pointer that `raft-node` never sets,
//! and the linker leaves their code out of that program.

use bytes::Bytes;
use node_protocol::Index;
use raft::eraftpb::{Message, MessageType};

use super::super::{Replica, packets};
use crate::consensus::Ready;
use crate::kv::Command;
use crate::log_writer::LogWrite;
use crate::training::PlantedBug;

/// A place in the replica's work at which a rule can be broken.
pub(in crate::replica) enum Point<'a> {
    BeforeMessage(&'a mut Message),
    AfterMessage,
    Elected,
    /// Every step passes this place.
    BeforeReads,
    BeforeResent(&'a mut Bytes),
    BeforeChange,
    BeforeFsync(&'a mut Ready),
    BeforeWrite(&'a mut LogWrite),
}

/// The code of the bugs, if this program has it.
pub(in crate::replica) type Hook = Option<fn(&mut Replica, Point<'_>)>;

pub(in crate::replica) fn hook_of_this_build() -> Hook {
    #[cfg(feature = "training")]
    return Some(break_rule);
    #[cfg(not(feature = "training"))]
    None
}

/// Lets the planted bug act, if it belongs to this place.
#[inline]
pub(in crate::replica) fn at(replica: &mut Replica, point: Point<'_>) {
    if let Some(hook) = replica.broken_rules {
        hook(replica, point);
    }
}

impl Replica {
    /// Lets a bug of [`crate::training::BROKEN_RULES`] act. Only a simulation may call this.
    pub fn allow_broken_rules(&mut self) {
        self.broken_rules = Some(break_rule);
    }
}

fn break_rule(replica: &mut Replica, point: Point<'_>) {
    use PlantedBug as Bug;
    let Some(bug) = replica.shared.planted.chosen() else { return };
    let driver = &mut replica.driver;
    match (bug, point) {
        (Bug::OwnVoteWins, Point::BeforeReads) => driver.win_with_own_vote(),
        (Bug::VoteTwice, Point::BeforeMessage(message)) => driver.vote_again(message),
        (Bug::AnyLogWins, Point::BeforeMessage(message)) => driver.ignore_age_of_log(message),
        (Bug::PreviousEntryUnchecked, Point::BeforeMessage(message)) => {
            driver.ignore_previous_term(message)
        }
        (Bug::OldTermCommitted, Point::AfterMessage) => driver.commit_by_counting(),
        (Bug::NaiveConfigurationSwap, Point::BeforeChange) => driver.forget_pending_change(),
        (Bug::LeaseBasedReads, Point::BeforeReads) => driver.read_by_lease(),
        (Bug::VoteForgotten, Point::BeforeWrite(LogWrite { hard_state: Some(state), .. })) => {
            state.vote = 0
        }
        (Bug::ReadsUnchecked, Point::BeforeReads) if driver.state().leader.is_some() => {
            for read in replica.reads.take() {
                read.send(Ok(())).ok();
            }
        }
        (Bug::LeaseNotExtended, Point::Elected) => {
            let leases = replica.shared.store.read().lease_ttls().map(|(id, _)| id).collect();
            replica.propose_revokes(leases);
        }
        (Bug::PromiseBeforeFsync, Point::BeforeFsync(ready)) => {
            // raft-rs panics if a member is elected before its log is synced.
            let is_promise = |it: &mut Message| it.get_msg_type() != MessageType::MsgRequestVote;
            replica.outgoing.extend(packets(ready.send_after.extract_if(.., is_promise).collect()));
            replica.send();
        }
        (Bug::ResendTakenAsNew, Point::BeforeResent(bytes)) => {
            let mut log = driver.log().entries_after(Index(0));
            if let Ok(Command { id, op, .. }) = Command::decode(bytes)
                && log.any(|entry| Command::id_of(&entry.data) == Some(id))
            {
                *bytes = replica.shared.pending.encode_with_id(op);
            }
        }
        _ => {}
    }
}
