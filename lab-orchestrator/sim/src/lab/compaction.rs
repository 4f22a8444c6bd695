//! Automatic compaction of old revisions, like `--auto-compaction-mode=revision` of `raft-node`.
//! Without it, a lab that runs for hours fills the memory.

use lab_protocol::Call;

use super::{Purpose, SimulatedLab, Timer, index_of};
use crate::world::RequestId;

/// Time between two compactions.
const INTERVAL_MICROS: u64 = 10_000_000;

impl SimulatedLab {
    /// Asks the leader to compact, and starts the timer for the next compaction. Cancels the
    /// `previous` request, which may still wait for a quorum.
    pub(super) fn compact(&mut self, previous: Option<RequestId>) {
        let Some(kept) = self.settings.kept_revisions else { return };
        if let Some(previous) = previous {
            self.world.cancel_request(previous);
            self.purposes.remove(&previous);
        }
        let request = self.state.leader().and_then(|leader| {
            let revision = self.state.members.get(&leader)?.status.as_ref()?.revision.0 - kept;
            if revision <= 0 {
                return None;
            }
            let request = self.new_request(Purpose::Compaction);
            self.world.request_call(request, index_of(leader), &Call::Compact { revision });
            Some(request)
        });
        self.start_timer(self.now_micros() + INTERVAL_MICROS, Timer::Compact(request));
    }
}
