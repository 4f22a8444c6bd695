//! Directories that are copied, moved and put back without the mark `member/went-back`.
//!
//! The simulation leaves the mark out only where the book promises that no write is lost without it.

use std::time::Duration;

use node_core::storage::MemoryDisk;
use raft::eraftpb::{Entry, EntryType};

use super::{Member, ScheduledEvent, Violation, World, member_no};
use crate::plan::Action;

/// Time in which a leader applies a change that it has committed.
const APPLY_MICROS: u64 = 20_000;

impl World {
    /// Moves a member's files to a new disk. Returns whether it has any.
    pub(super) fn move_files(&mut self, member_index: usize) -> Result<bool, Violation> {
        let member = &self.members[member_index];
        let was_running = member.running.is_some();
        if !member.has_data {
            return Ok(false);
        }
        self.record_note(format!("The files of {} move to a new disk.", member_no(member_index)));
        self.stop(member_index, false)?;
        let disk = self.copy_files(&self.members[member_index].disk);
        let member = &mut self.members[member_index];
        member.disk = disk;
        member.was_moved = true;
        if was_running {
            self.start(member_index)?;
        }
        Ok(true)
    }

    /// Starts a member on a copy of its saved files. Returns whether that has no mark.
    pub(super) fn put_back_copy(&mut self, member_index: usize) -> Result<bool, Violation> {
        let Some(saved) = &self.members[member_index].saved else { return Ok(false) };
        // A write is lost if all members that have it forget it.
        let is_only_loss = !self.members.iter().any(|member| member.has_unhealed_loss);
        if !is_only_loss || self.had_only_voter {
            return self.put_back(member_index).map(|_| false);
        }
        let disk = self.copy_files(&saved.disk);
        self.record_note(format!("Old files of {} are copied back.", member_no(member_index)));
        self.restart_on_old_disk(member_index, disk)?;
        Ok(true)
    }

    /// Starts a member on an image of its saved disk. Returns whether that has no mark.
    pub(super) fn put_back_image(&mut self, member_index: usize) -> Result<bool, Violation> {
        let Member { saved: Some(saved), id, .. } = &self.members[member_index] else {
            return Ok(false);
        };
        let remembers = |other: usize| {
            let peer = self.reach(member_index, other);
            other != member_index
                && peer.is_ok_and(|peer| peer.shared().acknowledged.by(*id).index > saved.last)
        };
        if !(0..self.members.len()).any(remembers) {
            return self.put_back(member_index).map(|_| false);
        }
        let disk = saved.disk.durable_copy();
        self.record_note(format!("An old image of {} is put back.", member_no(member_index)));
        self.restart_on_old_disk(member_index, disk)?;
        Ok(true)
    }

    /// Returns a copy of the files. Its folders are younger than those of all other disks.
    fn copy_files(&self, disk: &MemoryDisk) -> MemoryDisk {
        disk.copy_of_files(
            Duration::from_micros(self.now()) + Duration::from_nanos(self.tally.crashes),
        )
    }

    /// Performs [`Action::LeaderFreezesAtChange`] if the member has just committed a change as leader.
    pub(super) fn freeze_if_change_is_committed(&mut self, member_index: usize) {
        let (Some(groups), Some(parts)) = (self.freeze_at_change, self.parts(member_index)) else {
            return;
        };
        let driver = parts.replica.driver();
        let is_committed_change = |entry: &Entry| {
            entry.get_entry_type() != EntryType::EntryNormal && entry.index <= driver.commit().0
        };
        if driver.is_leader() && driver.unapplied().any(is_committed_change) {
            self.freeze_at_change = None;
            let now = self.now();
            self.schedule(now, ScheduledEvent::Fault { action: Action::Partition(groups) });
            let pause = ScheduledEvent::Fault { action: Action::Pause(member_index) };
            self.schedule(now + APPLY_MICROS, pause);
        }
    }
}
