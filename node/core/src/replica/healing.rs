//! Begins and ends the healing of this member, keeps it on disk, and tells the operator.
//!
//! [`crate::consensus::driver::healing`] has the rules, and the argument for their safety. Only the
//! leader knew of the loss, and it forgets the evidence at the first sealed response. So the mark
//! [`Mark::WentBack`](crate::storage::Mark::WentBack) is durable before this response is sent. It is removed after the entries and the
//! vote are durable.

use node_protocol::MemberId;

use super::{Replica, planted};
use crate::acknowledged::Position;
use crate::log_writer::MarkChange;
use crate::recover::WentBack;
use crate::warning;

impl Replica {
    /// Takes this member out of all quorums, unless it is known to have gone back in time already.
    pub(super) fn begin_healing(&mut self, evidence: WentBack) {
        if self.driver.has_forgotten() {
            return;
        }
        let now_micros = self.shared.clock.real_micros();
        self.shared.status.set_healing(true);
        if evidence == WentBack::Copied {
            warning!(Copied);
            self.driver.begin_healing_as_copy(now_micros);
        } else {
            warning!(WentBack, %evidence);
            self.driver.begin_healing(now_micros);
            self.writes.next_sync().mark = Some(MarkChange::Set(evidence));
        }
    }

    /// Begins to heal if the log lacks an entry that `peer` remembers as acknowledged.
    pub(super) fn compare_memory(&mut self, peer: MemberId, acknowledged: Position) {
        let evidence = WentBack::Remembered { peer, acknowledged: acknowledged.index };
        if acknowledged > self.driver.last_position()
            && !self.is_accepted
            && !planted::ignores_loss(self, evidence)
        {
            self.begin_healing(evidence);
        }
    }

    /// Removes the marks if this member has just been released.
    pub(super) fn end_healing_if_released(&mut self) {
        if self.shared.status.is_healing() && !self.driver.is_healing() {
            self.shared.status.set_healing(false);
            tracing::info!(last = %self.driver.last(), "this member has healed, and votes again");
            self.writes.next_sync().mark = Some(MarkChange::Clear);
        }
    }

    /// Logs why the healing does not end, and what the operator can do.
    pub(super) fn warn_while_healing(&self) {
        let unreachable = self.describe_unreachable();
        let data_dir = self.shared.state.marks().data_dir().display().to_string();
        if let Some(leader) = self.leader() {
            warning!(NotHealed, %leader, unreachable);
        } else if !self.driver.has_forgotten() {
            warning!(CopyWaits, unreachable, data_dir);
        } else if self.driver.conf_state().voters == [self.shared.member.0] {
            warning!(HealsAlone, data_dir);
        } else {
            warning!(HealsWithoutLeader, unreachable, data_dir);
        }
    }
}
