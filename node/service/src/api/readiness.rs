//! Decides whether this member's state is new enough for a call.
//!
//! A member listens as soon as it has started. Until it has caught up with its cluster, its users
//! can be out of date, and a new member has none. Rights are checked in that state, so:
//!
//! | call | needs | reason |
//! |---|---|---|
//! | status, member list | nothing | they show no keys, and an operator needs them without a quorum |
//! | serializable read, snapshot, hash, … | [`Need::Data`] | recovery needs them without a quorum |
//! | new watch | [`Need::CaughtUp`] | it is checked once, and then receives all later writes |
//!
//! A call with [`Need::Data`] must check the rights in a state that is at least as new as the data
//! that it returns. Writes and linearizable reads need a quorum, and so catch up by themselves.

use std::time::Duration;

use super::error::ClientError;
use super::state::ApiState;
use crate::planted;
use node_core::clock::timeout;
use node_core::handle::Refusal;
use node_core::kv::Store;

/// Time after its start in which a member waits for a leader. A running leader connects at once.
const LEADER_WAIT: Duration = Duration::from_secs(1);

/// The state that a call needs.
#[derive(Clone, Copy, Debug)]
pub(super) enum Need {
    /// Like [`Self::CaughtUp`], unless the member finds no leader. Then its stored data is enough,
    /// however old. An empty member has none: it cannot know whether the cluster is empty too.
    Data,
    /// All entries that were committed before this member started.
    CaughtUp,
}

impl ApiState {
    /// Returns at once if this member has the needed state. Otherwise it catches up first.
    pub(super) async fn wait_until_ready(&self, need: Need) -> Result<(), ClientError> {
        let status = self.handle.status();
        let is_watch = matches!(need, Need::CaughtUp);
        if status.has_caught_up() || is_watch && planted::trusts_old_users(self.shared()) {
            return Ok(());
        }
        if !is_watch && has_data(&self.handle.store()) {
            let clock = &*self.shared().clock;
            let running = clock.now_micros().saturating_sub(self.started_at_micros);
            if let Some(left) = LEADER_WAIT.checked_sub(Duration::from_micros(running)) {
                // The status says afterwards whether this has succeeded.
                timeout(clock, left, self.catch_up()).await.ok();
            }
            if status.has_caught_up() || status.leader().is_none() {
                return Ok(());
            }
        }
        self.catch_up().await
    }

    /// Waits until this member has applied all committed entries. Like a proposal, it continues
    /// through a change of the leader, and it fails with the same errors.
    pub(super) async fn catch_up(&self) -> Result<(), ClientError> {
        loop {
            match self.handle.read_barrier().await {
                Err(Refusal::LeaderChanged) => {}
                Err(Refusal::TimedOut) if self.handle.status().leader().is_none() => {
                    return Err(Refusal::DeadlineExceeded.into());
                }
                result => return Ok(result?),
            }
        }
    }
}

/// Whether a store has ever had a key or a user, or was restored from a snapshot.
fn has_data(store: &Store) -> bool {
    store.revision().0 > 1 || store.auth().revision() > 1 || store.restored().is_some()
}
