//! Access for a caller that keeps the clocks stopped and plays the lab move by move.

use lab_protocol::{MemberNo, ReadBack};
use node_core::member::MemberParts;
use node_core::packet::Packet;

use super::{LabSettings, SimulatedLab, cluster_token, index_of};
use crate::member::Common;

impl LabSettings {
    /// Returns a seed with which m1 has the lowest id, and so becomes the first leader. `position`
    /// counts these seeds, from 0.
    pub fn seed_with_m1_leading(members: u8, position: u8) -> u64 {
        let is_lowest = |seed: &u64| {
            let all = Common::members(members.into(), 0, &cluster_token(*seed));
            all.iter().all(|member| all[0].id <= member.id)
        };
        (1..).filter(is_lowest).nth(position.into()).expect("the ids are hashes of the seed")
    }
}

impl SimulatedLab {
    /// The parts of a member that runs.
    pub fn parts(&self, member: MemberNo) -> Option<&MemberParts> {
        self.world.parts(index_of(member))
    }

    /// The keys that a running member has applied.
    pub fn local_keys(&self, member: MemberNo) -> Option<ReadBack> {
        self.world.local_keys(index_of(member))
    }

    /// The content of a held message.
    pub fn held_packet(&self, number: u64) -> Option<&Packet> {
        self.world.held_packet(number)
    }

    /// Processes one event inside the lab, unless it is after this time. Returns whether it has.
    pub fn run_one(&mut self, end_micros: u64) -> bool {
        let is_due = self.next_at_micros().is_some_and(|next| next <= end_micros);
        if is_due {
            self.run_next(end_micros);
            self.collect_events();
        }
        is_due
    }

    /// Lets the members try their missing connections now.
    pub fn connect_now(&mut self) {
        self.world.connect_now();
    }

    /// Advances the stopped clock of a member by one tick, unless the member does not run.
    pub fn tick(&mut self, member: MemberNo) {
        // The only error is a member that has ended, and the journal reports that.
        self.world.grant_tick(index_of(member)).ok();
        self.process_results();
    }

    /// Lets each leader send a heartbeat. No clock advances.
    pub fn send_heartbeats(&mut self) {
        self.world.send_heartbeats();
    }
}
