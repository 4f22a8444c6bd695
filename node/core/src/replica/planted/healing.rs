//! The planted bugs that break a rule for members that went back in time.

use raft::eraftpb::{Message, MessageType};

use super::super::Replica;
use crate::training::PlantedBug;

/// Lets a healing member count for a quorum, or lets its leader skip a condition of the release.
pub(in crate::replica) fn before_message(replica: &mut Replica, message: &mut Message) {
    let (planted, driver) = (replica.shared.planted, &mut replica.driver);
    let kind = message.get_msg_type();
    if planted.has(PlantedBug::HealerVotes) {
        driver.vote_while_healing(message);
        if matches!(
            kind,
            MessageType::MsgRequestVoteResponse | MessageType::MsgRequestPreVoteResponse
        ) {
            driver.break_seal(message);
        }
    }
    if planted.has(PlantedBug::HealerCommits) && kind == MessageType::MsgAppendResponse {
        driver.break_seal(message);
    }
    if planted.has(PlantedBug::HealerConfirmsReads) && kind == MessageType::MsgHeartbeatResponse {
        driver.break_seal(message);
    }
    if planted.has(PlantedBug::ReleaseUnconfirmed) {
        driver.assume_answers(true);
    }
    if planted.has(PlantedBug::ReleaseByMajority) {
        driver.assume_answers(false);
    }
    if planted.has(PlantedBug::ReleaseAfterChange) {
        driver.forget_last_change();
    }
    if planted.has(PlantedBug::ReleaseBehind) {
        driver.assume_caught_up();
    }
    if planted.has(PlantedBug::HealerKeepsProgress) {
        driver.add_healer_with_its_progress(message);
    }
}

/// Lets a member that ignores its mark also ignore a leader that remembers its healing.
pub(in crate::replica) fn before_safeguards(replica: &mut Replica, message: &Message) {
    if replica.shared.planted.has(PlantedBug::HealingForgotten) {
        replica.driver.assume_released(message);
    }
}

/// Counts healing members as active or as voters, or takes back the vote that a member has recorded at
/// its release.
pub(in crate::replica) fn after_message(replica: &mut Replica) {
    if replica.shared.planted.has(PlantedBug::CopyElectsByMajority) {
        replica.driver.count_copies_at_once();
    }
    if replica.shared.planted.has(PlantedBug::HealerKeepsLeader) {
        replica.driver.count_healers_as_active();
    }
    if replica.shared.planted.has(PlantedBug::HealedVotesAgain)
        && replica.shared.status.is_healing()
        && !replica.driver.is_healing()
    {
        replica.driver.forget_vote();
    }
}
