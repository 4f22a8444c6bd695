//! A snapshot whose transfer lasts as long as a test needs.

use node_core::inbox::Input;

use super::{Cluster, Running};

impl Cluster {
    /// Runs until `sender` begins to send a snapshot. The transfer continues until
    /// [`finish_slow_snapshot`](Self::finish_slow_snapshot).
    pub fn begin_slow_snapshot(&mut self, sender: usize) {
        self.hold_snapshots();
        self.await_held_snapshots(1);
        // Remove the report that the transfer has failed. The sender has not processed it yet.
        let running = self.running(sender);
        for input in running.member.inputs.drain() {
            if !matches!(input, Input::SnapshotSent { .. }) {
                running.send(input);
            }
        }
    }

    /// Delivers the snapshot and reports this to its sender.
    pub fn finish_slow_snapshot(&mut self, sender: usize, receiver: usize) {
        self.release_snapshots(false);
        self.running(sender).send(Input::SnapshotSent { to: self.id(receiver), arrived: true });
    }

    fn running(&self, member: usize) -> &Running {
        self.members[member].running.as_ref().expect("the member is running")
    }
}
