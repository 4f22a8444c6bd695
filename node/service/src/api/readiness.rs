//! Decides whether this member's state is new enough for a call.
//!
//! A member listens as soon as it has started. Until it has caught up with its cluster, its users
//! can be out of date, and a new member has none. Rights are checked in that state, so:
//!
//! | call | needs | reason |
//! |---|---|---|
//! | status, member list, a lease's time | [`Need::Revision`] | clients compute with the revision in an answer |
//! | serializable read, snapshot, hash, … | [`Need::Data`] | recovery needs them without a quorum |
//! | any request on a watch stream | [`Need::CaughtUp`] | old users must not decide who receives new writes |
//!
//! A call with [`Need::Data`] must check the rights in a state that is at least as new as the data
//! that it returns. Writes and linearizable reads need a quorum, and so catch up by themselves.
//!
//! Until an added member has its first snapshot, it counts as a learner, and so refuses most calls.
//! The checks for liveness need nothing. A supervisor must not end a member that receives its data.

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
    /// A revision that the cluster has had while this member belonged to it. Stored data is enough,
    /// however old. An empty member catches up. Only a first member of a cluster answers if it finds
    /// no leader, because an operator needs its status to find out why the cluster does not form.
    Revision,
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
        if status.has_caught_up() {
            return Ok(());
        }
        let answers_without_leader = match need {
            Need::Revision if has_data(&self.handle.store()) => return Ok(()),
            // A member that was added has applied nothing until its first snapshot.
            Need::Revision => status.applied().0 > 0,
            Need::Data => has_data(&self.handle.store()),
            Need::CaughtUp if planted::trusts_old_users(self.shared()) => return Ok(()),
            Need::CaughtUp => false,
        };
        if answers_without_leader {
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
