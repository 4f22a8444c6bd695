//! Faults of members other than crashes, and requests about leases.

use std::path::Path;

use node_core::handle::{LeaseRequest, LeaseResponse};
use node_core::inbox::Input;
use node_core::packet::Packet;
use node_core::storage::MemoryDisk;

use super::Cluster;

impl Cluster {
    /// Lets no write end on the disks of these members. All other disks work.
    pub fn stick_disks(&mut self, stuck: &[usize]) {
        for (number, member) in self.members.iter_mut().enumerate() {
            member.is_stuck = stuck.contains(&number);
        }
    }

    /// Pauses a member's process, as SIGSTOP does. The clock and the other members continue.
    pub fn pause(&mut self, member: usize) {
        self.members[member].paused = true;
    }

    /// Continues a paused process.
    pub fn resume(&mut self, member: usize) {
        self.members[member].paused = false;
    }

    /// Makes a member start an election now.
    pub fn campaign(&mut self, member: usize) {
        self.parts(member).shared().inbox.send(Input::Campaign).expect("the queue has room");
    }

    /// Delivers a packet to a member, with a peer as its sender.
    pub fn deliver_as(&mut self, from: usize, to: usize, packet: Packet) {
        let from = self.members[from].id;
        let running = self.members[to].running.as_ref().expect("the receiver is running");
        running.send(Input::Packet { from, packet });
    }

    /// Makes the next sync of a member fail. The member must then stop.
    pub fn fail_next_sync(&mut self, member: usize) {
        self.members[member].may_fail = true;
        // 0: no other sync succeeds before the failure.
        self.members[member].disk.fail_sync(0);
    }

    /// Flips a bit in each occurrence of `text` in the state of a member. The member must stop when
    /// it reads one.
    pub fn damage_state(&mut self, member: usize, text: &str) {
        self.members[member].may_fail = true;
        let disk = &self.members[member].disk;
        let path = Path::new("/m/member/state.redb");
        let bytes = disk.bytes(path).expect("the member has a state");
        for offset in (0..bytes.len()).filter(|at| bytes[*at..].starts_with(text.as_bytes())) {
            disk.flip(path, offset, 1);
        }
    }

    /// Makes the disk of a member full, or frees it again.
    pub fn set_disk_full(&mut self, member: usize, is_full: bool) {
        self.members[member].disk.set_full(is_full);
    }

    /// Replaces the disk of a stopped member by an empty one with a new data directory.
    pub fn wipe(&mut self, member: usize) {
        self.members[member].disk = MemoryDisk::new();
        self.create_files(member);
    }

    /// Returns a copy of a member's disk.
    pub fn copy_disk(&self, member: usize) -> MemoryDisk {
        self.members[member].disk.durable_copy()
    }

    /// Restarts a member on another disk.
    pub fn restart_on(&mut self, member: usize, disk: MemoryDisk) {
        self.crash(member);
        self.members[member].disk = disk;
        self.restart(member);
    }

    /// Whether a member has gone back in time, and has not healed yet.
    pub fn is_healing(&self, member: usize) -> bool {
        self.parts(member).replica.driver().is_healing()
    }

    /// Waits until a member stops with an error, and returns the error.
    pub fn await_failure(&mut self, member: usize) -> String {
        self.members[member].may_fail = true;
        self.wait_until("the failure of a member", |cluster| {
            cluster.members[member].failure.is_some()
        });
        self.members[member].failure.take().expect("the wait has found it")
    }

    /// Holds back all snapshots from now on. Their senders are told that the transfer failed.
    pub fn hold_snapshots(&mut self) {
        self.held_snapshots = Some(Vec::new());
    }

    /// Waits until `count` snapshots are held back.
    pub fn await_held_snapshots(&mut self, count: usize) {
        self.wait_until("a held snapshot", |cluster| {
            cluster.held_snapshots.as_ref().is_some_and(|held| held.len() >= count)
        });
    }

    /// Delivers all held snapshots at once, in the order in which they were sent, or in the reverse
    /// order if `reversed` is true.
    pub fn release_snapshots(&mut self, reversed: bool) {
        let mut held = self.held_snapshots.take().expect("snapshots are held");
        if reversed {
            held.reverse();
        }
        for (to, input) in held {
            let running = self.members[to].running.as_ref().expect("the receiver is running");
            running.send(input);
        }
    }

    /// Renews a lease through a member.
    pub fn keep_alive(&mut self, member: usize, lease: i64) -> LeaseResponse {
        let waiting = self.begin_lease_request(member, LeaseRequest::KeepAlive { lease });
        self.await_lease(waiting)
    }

    /// Asks the leader for the remaining time of a lease.
    pub fn time_to_live(&mut self, leader: usize, lease: i64) -> LeaseResponse {
        let waiting = self.begin_lease_request(leader, LeaseRequest::TimeToLive { lease });
        self.await_lease(waiting)
    }
}
