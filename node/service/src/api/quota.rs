//! The quota: limits the size of a member's state on disk.
//!
//! A member that exceeds its quota raises the alarm `NOSPACE` through the log. While the alarm is
//! active, every member refuses operations that make the state grow. Deletions, compactions and
//! defragmentation still work, to free space. `alarm disarm` ends the alarm.
//!
//! ```text
//!   flush ─► measured ─► above the quota? ───────┐
//!   a client's write ──► would exceed it? ───────┴─► alarm NOSPACE, by log ─► the state machine
//! ```

use std::time::Duration;

use etcd_api::etcdserverpb::{AlarmRequest, AlarmType, alarm_request::AlarmAction};

use super::error::ClientError;
use super::state::ApiState;
use node_core::handle::Refusal;
use node_core::kv::{self, KvError, Op};
use node_core::warning;

impl ApiState {
    /// Checks whether the state would exceed the quota after the operation. If so, refuses the
    /// operation and raises the alarm.
    pub(super) async fn check_quota(&self, op: &Op) -> Result<(), ClientError> {
        let cost = kv::op_cost(op);
        if cost == 0 || !self.exceeds_quota(cost) {
            return Ok(());
        }
        // The operation is refused here even if the alarm could not be raised.
        self.raise_no_space().await.ok();
        Err(KvError::NoSpace.into())
    }

    /// Raises the alarm when the state exceeds the quota, whichever member received the writes.
    /// Runs until the future is dropped.
    pub async fn monitor_quota(&self) {
        let mut previous_bytes = 0;
        loop {
            let measured = self.handle.status().size_measured().notified();
            let bytes = self.handle.status().state_bytes();
            // If raising the alarm fails, it is tried again when the state has grown further.
            if bytes > previous_bytes && self.exceeds_quota(0) && !self.is_out_of_space() {
                self.raise_no_space().await.ok();
            }
            previous_bytes = bytes;
            measured.await;
        }
    }

    /// Whether the state exceeds the quota, or would exceed it with this number of additional
    /// bytes.
    fn exceeds_quota(&self, additional_bytes: u64) -> bool {
        let status = self.handle.status();
        // Include the changes that are not flushed yet.
        let growth = status.growth_bytes();
        let bytes = status.state_bytes();
        bytes.saturating_add(growth).saturating_add(additional_bytes) >= self.limits.quota_bytes
    }

    fn is_out_of_space(&self) -> bool {
        self.handle.store().alarms().any(|active| active.alarm() == AlarmType::Nospace)
    }

    /// Raises the alarm `NOSPACE` for this member, if it is not active yet. Every refused write calls
    /// this function, so it does nothing shortly after an attempt that has not succeeded.
    async fn raise_no_space(&self) -> Result<(), Refusal> {
        let member = self.shared().member;
        if self.handle.store().has_alarm(member, AlarmType::Nospace) {
            return Ok(());
        }
        let now = Duration::from_micros(self.shared().clock.now_micros());
        if !self.alarm_attempts.0.lock().try_at(now) {
            return Ok(());
        }
        warning!(OverQuota, quota_bytes = self.limits.quota_bytes);
        let request = AlarmRequest {
            action: AlarmAction::Activate.into(),
            member_id: member.0,
            alarm: AlarmType::Nospace.into(),
        };
        self.handle.propose(self.shared().own(Op::Alarm(request))).await?;
        self.alarm_attempts.0.lock().reset();
        Ok(())
    }
}
