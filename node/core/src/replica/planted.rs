//! Planted bugs of the replica. Each function does nothing, or returns `false` or 0, if its bug is
//! not active. `raft-node` does not contain the code of the bugs.

mod healing;
mod rules;

use bytes::Bytes;
use etcd_api::etcdserverpb::{DeleteRangeResponse, PutResponse, ResponseHeader};
use node_protocol::Revision;

use super::Replica;
use crate::cluster::ChangeError;
use crate::consensus::pending::Answer;
use crate::kv::{Command, KvError, Op, Response};
use crate::log_writer::LogWrite;
use crate::recover::WentBack;
use crate::training::PlantedBug;
pub(super) use healing::{after_message, before_message, before_safeguards};
pub(super) use rules::{Hook, Point, at, hook_of_this_build};

/// Time by which a lease expires too early, in microseconds.
const LEASE_EARLY_MICROS: u64 = 6_000_000;

/// Transfers leadership to any other connected peer when the connection to a peer is lost.
pub(super) fn on_peer_lost(replica: &mut Replica) {
    if replica.shared.planted.has(PlantedBug::NervousLeader)
        && let Some(other) = replica.connected.first()
    {
        replica.driver.transfer_leader(*other);
    }
}

/// Makes a pre-candidate the leader without votes.
pub(super) fn on_tick(replica: &mut Replica) {
    if replica.shared.planted.has(PlantedBug::WinWithoutMajority) {
        replica.driver.win_without_majority();
    }
}

/// Replaces the uncommitted entries of earlier leaders.
pub(super) fn on_elected(replica: &mut Replica) {
    if replica.shared.planted.has(PlantedBug::LeaderForgetsTail) {
        replica.driver.forget_tail();
    }
    at(replica, Point::Elected);
}

/// Refuses all waiting commands.
pub(super) fn on_leader_lost(replica: &Replica) {
    if replica.shared.planted.has(PlantedBug::NoQueue) {
        for (_, command) in replica.shared.pending.all() {
            refuse(replica, &command);
        }
    }
}

/// Whether this is a removed leader that goes on answering reads.
pub(super) fn reads_after_removal(replica: &Replica) -> bool {
    let shared = &replica.shared;
    shared.planted.has(PlantedBug::RemovedLeaderReads)
        && replica.driver.is_leader()
        && shared.membership.read().is_removed(shared.member)
}

/// Gives all rounds of reads one context.
pub(super) fn before_reads(replica: &mut Replica) {
    at(replica, Point::BeforeReads);
    if replica.shared.planted.has(PlantedBug::ReadContextReused) {
        replica.reads.reuse_context();
    }
}

/// Gives up the rounds of reads twice a second, so that a slow response never counts.
pub(super) fn forget_late_reads(replica: &mut Replica) {
    let ticks = u64::from(500_000 / replica.settings.tick_micros.max(1));
    if replica.shared.planted.has(PlantedBug::LateReadIgnored)
        && replica.ticks.is_multiple_of(ticks)
    {
        replica.reads.restart();
    }
}

/// Whether a caller that is not in the member list gets no answers.
pub(super) fn ignores_unknown_callers(replica: &Replica) -> bool {
    replica.shared.planted.has(PlantedBug::UnknownLeaderUnanswered)
}

/// Whether a lease is revoked again while the log has a revoke of it.
pub(super) fn repeats_revokes(replica: &Replica) -> bool {
    replica.shared.planted.has(PlantedBug::RevokeRepeated)
}

/// Whether the planted bug runs without safeguards and assertions.
pub(super) fn switches_safeguards_off(replica: &Replica) -> bool {
    replica.shared.planted.switches_safeguards_off()
}

/// Whether a member goes on as if it had not gone back in time.
pub(super) fn ignores_loss(replica: &Replica, evidence: WentBack) -> bool {
    let planted = replica.shared.planted;
    switches_safeguards_off(replica)
        || planted.has(PlantedBug::HealingForgotten)
        || planted.has(PlantedBug::LostLogEndOverlooked) && evidence != WentBack::Marked
        || planted.has(PlantedBug::CopyOverlooked) && evidence == WentBack::Copied
        || planted.has(PlantedBug::PeerMemoryIgnored)
            && matches!(evidence, WentBack::Remembered { .. })
}

/// Whether reads wait because a voter cannot be reached.
pub(super) fn delays_reads(replica: &Replica) -> bool {
    replica.shared.planted.has(PlantedBug::ReadsNeedAll)
        && replica.connected.len() + 1 < replica.driver.conf_state().voters.len()
}

/// Leaves out of a write: term and vote, the installed snapshot, or everything.
pub(super) fn before_write(replica: &mut Replica, write: &mut LogWrite) {
    at(replica, Point::BeforeWrite(write));
    if replica.shared.planted.has(PlantedBug::VoteNotPersisted)
        && let Some(hard_state) = &mut write.hard_state
    {
        (hard_state.term, hard_state.vote) = (0, 0);
    }
    if replica.shared.planted.has(PlantedBug::SnapshotKeepsLog) {
        write.snapshot = None;
    }
    if replica.shared.planted.has(PlantedBug::NothingPersisted) {
        *write = LogWrite::default();
    }
}

/// Whether the replica does nothing during a write, so that it does not notice a new leader.
pub(super) fn waits_for_disk(replica: &Replica) -> bool {
    replica.shared.planted.has(PlantedBug::OldLeaderRevokes)
}

/// Acknowledges or refuses a client's command before it is proposed. Returns whether the command
/// must not be proposed.
pub(super) fn answers_early(replica: &Replica, command: &Bytes) -> bool {
    if replica.shared.planted.has(PlantedBug::AcknowledgeAtOnce) {
        acknowledge(replica, std::slice::from_ref(command));
    }
    let refuses = replica.shared.planted.has(PlantedBug::NoQueue) && replica.leader().is_none();
    if refuses {
        refuse(replica, command);
    }
    refuses
}

/// Acknowledges commands that are only in the leader's memory.
pub(super) fn before_append(replica: &Replica, batch: &[Bytes]) {
    if replica.shared.planted.has(PlantedBug::AcknowledgeBeforeCommit) {
        acknowledge(replica, batch);
    }
}

/// Returns the time by which leases expire too early, in microseconds.
pub(super) fn lease_early_micros(replica: &Replica) -> u64 {
    let early = replica.shared.planted.has(PlantedBug::LeaseEarly);
    if early { LEASE_EARLY_MICROS } else { 0 }
}

/// Revokes expired leases without a confirmation of the leadership. The commands are sent again
/// until they are applied. Returns whether the bug is active.
pub(super) fn revokes_unconfirmed(replica: &mut Replica, now: u64) -> bool {
    if !replica.shared.planted.has(PlantedBug::OldLeaderRevokes) {
        return false;
    }
    let leases = replica.shared.lessor.lock().expired(now);
    for id in leases {
        let (command, _) = replica.shared.pending.register(Op::LeaseRevoke { id });
        replica.new_commands.push(command.seq());
        // Dropping it would end the wait, and then the command would not be sent again.
        std::mem::forget(command);
    }
    true
}

/// Answers commands with the response that the state machine will probably give.
fn acknowledge(replica: &Replica, batch: &[Bytes]) {
    let revision = replica.shared.store.read().revision();
    for command in batch.iter().filter_map(|command| Command::decode(command).ok()) {
        if let Some(response) = probable_response(&command.op, revision) {
            replica.shared.pending.answer(command.id, Answer::Kv(Ok(response)));
        }
    }
}

/// Refuses a command that should wait. The kind of error does not matter.
fn refuse(replica: &Replica, command: &Bytes) {
    let Some(id) = Command::id_of(command) else { return };
    let answer = match Command::member_change(command) {
        Some(_) => Answer::Members(Err(ChangeError::Unhealthy)),
        None => Answer::Kv(Err(KvError::LeaseExists)),
    };
    replica.shared.pending.answer(id, answer);
}

fn probable_response(op: &Op, revision: Revision) -> Option<Response> {
    let header = Some(ResponseHeader { revision: revision.0 + 1, ..ResponseHeader::default() });
    match op {
        Op::Put(_) => Some(Response::Put(PutResponse { header, prev_kv: None })),
        Op::DeleteRange(_) => {
            let response = DeleteRangeResponse { header, deleted: 1, prev_kvs: Vec::new() };
            Some(Response::DeleteRange(response))
        }
        Op::Txn(_)
        | Op::Compact(_)
        | Op::RaiseRevision { .. }
        | Op::LeaseGrant { .. }
        | Op::LeaseRevoke { .. }
        | Op::Publish { .. }
        | Op::ChangeMembers(_)
        | Op::Alarm(_)
        | Op::Auth(_) => None,
        Op::As(_, op) => probable_response(op, revision),
    }
}
