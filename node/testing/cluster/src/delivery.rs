//! Carries the members' messages and snapshots to their receivers.

use node_core::clock::Clock;
use node_core::inbox::Input;
use node_core::packet::{self, Packet};
use node_core::storage::{SnapshotReader, SnapshotWriter};
use raft::eraftpb::Message;
use rand::RngExt;

use crate::{Cluster, Member, hash_into};

impl Cluster {
    /// Schedules the delivery of new messages, each after a random delay of 1 to 5 ms. During a
    /// transcript the delay is always 1 ms.
    pub(crate) fn schedule_deliveries(&mut self) {
        let (packets, snapshots) = {
            let mut outbox = self.outbox.lock();
            (std::mem::take(&mut outbox.packets), std::mem::take(&mut outbox.snapshots))
        };
        // Sort the packets, because raft-rs iterates over its peers in an order that depends on the
        // size of a pointer.
        let mut packets = Vec::from(packets);
        packets.sort_by_key(|(from, to, _)| (*from, *to));
        for (from, to, packet) in packets {
            let mut bytes = Vec::new();
            packet::encode(&packet, from, to, 0, &mut bytes);
            hash_into(&mut self.trace, &[from.0, to.0], &bytes);
            self.sent += 1;
            let delay_micros: u64 = match self.transcript {
                Some(_) => 1_000,
                None => self.random.random_range(1_000..5_000),
            };
            let due = self.clock.now_micros() + delay_micros;
            self.in_flight.insert((due, self.sent), (from, to, packet));
        }
        for message in snapshots {
            self.transfer_snapshot(message);
        }
    }

    /// Transfers a snapshot at once, with the reader and writer of real members.
    fn transfer_snapshot(&mut self, mut message: Message) {
        let has_id = |id: u64| move |member: &Member| member.id.0 == id;
        let from = self.members.iter().position(has_id(message.from)).expect("a member sends");
        let to = self.members.iter().position(has_id(message.to)).expect("to a member");
        let arrived = match (&self.members[from].running, &self.members[to].running) {
            (Some(sender), Some(receiver)) => {
                let mut reader = SnapshotReader::new(&sender.shared().state);
                let mut writer = SnapshotWriter::new(&receiver.shared().state);
                while let Some(chunk) = reader.next_chunk().expect("the state is readable") {
                    writer.write(&chunk).expect("the snapshot is accepted");
                }
                let received = writer.finish().expect("the snapshot is complete");
                // The state can be newer than it was when raft-rs created the message.
                let metadata = message.mut_snapshot().mut_metadata();
                metadata.index = received.applied().index.0;
                metadata.term = received.applied().term.0;
                metadata.set_conf_state(received.applied().conf_state.clone());
                let input = Input::SnapshotReceived { message: Box::new(message), received };
                if let Some(held) = &mut self.held_snapshots {
                    held.push((to, input));
                    false
                } else {
                    receiver.send(input);
                    true
                }
            }
            _ => false,
        };
        let to = self.members[to].id;
        if let Some(sender) = &self.members[from].running {
            sender.send(Input::SnapshotSent { to, arrived });
        }
    }

    /// Delivers the packets whose arrival time has come. Drops a packet if its sender or receiver
    /// is isolated, or if it is too large.
    pub(crate) fn deliver(&mut self) {
        let later = self.in_flight.split_off(&(self.clock.now_micros() + 1, 0));
        for (_, (from, to, packet)) in std::mem::replace(&mut self.in_flight, later) {
            let is_too_large = matches!(&packet, Packet::Raft(message)
                if message.entries.iter().any(|entry| entry.data.len() > self.max_entry_bytes));
            let is_dropped =
                is_too_large || self.isolated.contains(&from) || self.isolated.contains(&to);
            self.note_packet([from, to], &packet, is_dropped);
            if is_dropped {
                continue;
            }
            let receiver = self.members.iter().find(|member| member.id == to);
            if let Some(running) = receiver.and_then(|member| member.running.as_ref()) {
                running.send(Input::Packet { from, packet });
            }
        }
    }
}
