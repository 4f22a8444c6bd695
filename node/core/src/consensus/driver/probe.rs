//! Keeps repeated probes small.
//!
//! A leader that does not know where a follower's log ends sends one append, the probe, and waits.
//! raft-rs repeats the probe after each heartbeat response, with up to a megabyte of entries. On a
//! slow link the first probe is still on its way then, and the copies fill the link. A copy only has
//! to get an answer if the first one was lost, so its first entries are enough.

use raft::ProgressState;
use raft::eraftpb::{Message, MessageType};

use super::Driver;

/// Maximum size of the entries in a repeated probe, in bytes. It always has one entry, because
/// raft-rs ignores an answer that acknowledges nothing new.
const REPEATED_PROBE_BYTES: u64 = 2048;

impl Driver {
    /// Whether raft-rs will answer this message by repeating a probe.
    pub(super) fn repeats_probe(&self, message: &Message) -> bool {
        let progress = self.raw.raft.prs().get(message.from);
        message.get_msg_type() == MessageType::MsgHeartbeatResponse
            && progress.is_some_and(|it| it.state == ProgressState::Probe && it.paused)
    }
}

/// Leaves the first entries in a repeated probe. The leader does not record what a probe carries.
pub(super) fn shorten(message: &mut Message) {
    if message.get_msg_type() == MessageType::MsgAppend {
        let mut entries = message.take_entries().into_vec();
        raft::util::limit_size(&mut entries, Some(REPEATED_PROBE_BYTES));
        message.entries = entries.into();
    }
}

#[cfg(test)]
mod tests {
    use super::super::fixture::{leader_with_entries, respond};
    use super::*;

    /// The indexes of the entries that the leader sends after a response.
    fn sent_after(driver: &mut Driver, kind: MessageType, index: u64) -> Vec<u64> {
        respond(driver, kind, index);
        let mut ready = driver.ready().unwrap();
        let messages = std::mem::take(&mut ready.send_first);
        driver.advance(ready);
        messages.iter().flat_map(|message| &message.entries).map(|entry| entry.index).collect()
    }

    #[test]
    fn a_repeated_probe_is_small_and_its_answer_brings_all_other_entries() {
        let mut driver = leader_with_entries(100, 1500);
        for _ in 0..3 {
            // The first entry is the empty one of the election.
            assert_eq!(sent_after(&mut driver, MessageType::MsgHeartbeatResponse, 0), [1, 2]);
        }
        let rest: Vec<_> = (3..=101).collect();
        assert_eq!(sent_after(&mut driver, MessageType::MsgAppendResponse, 2), rest);
    }
}
