//! A leader that is stopped in a simulated lab hands its leadership over first, like the program.

use node_core::inbox::Input;
use tokio::sync::oneshot;

use super::World;

impl World {
    /// Asks a leader to hand over before it stops. Returns false if the member can stop at once.
    pub(crate) fn begin_handover(&mut self, member_index: usize) -> bool {
        let (now, timeout) = (self.now(), self.common.settings.handover_timeout());
        let member = &mut self.members[member_index];
        let (id, is_stopped) = (member.id, member.is_stopped());
        let Some(running) = &mut member.running else { return false };
        if is_stopped || running.shared().status.leader() != Some(id) {
            return false;
        }
        let (done, finished) = oneshot::channel();
        running.handover = Some((finished, now + timeout.as_micros() as u64));
        running.send(Input::HandOver { done });
        self.wake(member_index);
        true
    }

    /// Shuts a member down if its handover has ended. Returns false while the handover lasts.
    pub(crate) fn finish_handover(&mut self, member_index: usize) -> bool {
        let now = self.now();
        let running = self.members[member_index].running.as_mut();
        // Without a handover, the process has ended in another way.
        let Some((finished, until)) = running.and_then(|running| running.handover.as_mut()) else {
            return true;
        };
        if now < *until && finished.try_recv() == Err(oneshot::error::TryRecvError::Empty) {
            return false;
        }
        self.shut_down(member_index);
        true
    }
}
