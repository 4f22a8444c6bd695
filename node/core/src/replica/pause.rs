//! Pauses a cluster that has met the other side of a forced start, and finds its last write.
//!
//! `node_service::old_cluster` compares the last writes of both sides, and decides. The pause is the
//! alarm `TWO_CLUSTERS`. So it holds for all members, survives restarts, and ends with one command.
//! A paused cluster keeps its leader and its data, but commits no write: no lease expires either.

use bytes::Bytes;
use etcd_api::etcdserverpb::{AlarmRequest, AlarmType, alarm_request::AlarmAction};
use node_protocol::{Index, MemberId};
use raft::eraftpb::{Entry, EntryType};
use tokio::sync::oneshot::{Receiver, error::TryRecvError};

use super::Replica;
use crate::acknowledged::Position;
use crate::consensus::Log;
use crate::consensus::pending::{Outcome, PendingCommand};
use crate::kv::{Command, Op};
use crate::warning;

/// The state of the pause at one member.
#[derive(Debug, Default)]
pub(super) struct Pause {
    /// This member's command for the alarm, until it is applied.
    command: Option<(PendingCommand, Receiver<Outcome>)>,
    /// Whether the cluster was paused at the last tick.
    was_paused: bool,
    /// Last entry that the search for the last write has examined.
    searched: Index,
    /// The last write up to there.
    last_write: Option<Position>,
}

impl Replica {
    /// Raises the alarm, unless it is active or on its way.
    pub(super) fn pause_cluster(&mut self, survivor: MemberId, why: &str) {
        if !self.shared.status.is_cluster_paused() && self.pause.command.is_none() {
            warning!(MeetsOtherSide, why);
            self.propose_alarm(AlarmAction::Activate, survivor);
        }
    }

    /// Disarms the alarm that this member has raised as the survivor.
    pub(super) fn resume_cluster(&mut self) {
        self.propose_alarm(AlarmAction::Deactivate, self.shared.member);
    }

    fn propose_alarm(&mut self, action: AlarmAction, member: MemberId) {
        let alarm = AlarmType::TwoClusters.into();
        let request = AlarmRequest { action: action.into(), member_id: member.0, alarm };
        let (command, outcome) = self.shared.pending.register(self.shared.own(Op::Alarm(request)));
        self.new_commands.push(command.seq());
        self.pause.command = Some((command, outcome));
    }

    /// Records one tick: logs the beginning and the end of a pause, and publishes the last write.
    pub(super) fn follow_pause(&mut self) {
        self.pause
            .command
            .take_if(|(_, outcome)| !matches!(outcome.try_recv(), Err(TryRecvError::Empty)));
        let is_paused = self.shared.status.is_cluster_paused();
        match (std::mem::replace(&mut self.pause.was_paused, is_paused), is_paused) {
            (false, true) => warning!(ClusterPaused),
            (true, false) => tracing::info!("the pause of the cluster has ended"),
            (false, false) | (true, true) => {}
        }
        self.find_last_write();
    }

    /// Publishes the last committed write. A member without a leader may not know of a commit, so all
    /// entries of its log count.
    pub(super) fn find_last_write(&mut self) {
        let log = self.driver.log();
        let commit = self.driver.commit().min(log.last());
        let searched = std::mem::replace(&mut self.pause.searched, commit);
        self.pause.last_write = last_write_in(log, searched, commit).or(self.pause.last_write);
        let end = if self.leader().is_some() { commit } else { log.last() };
        if let Some(last_write) = last_write_in(log, commit, end).or(self.pause.last_write) {
            *self.shared.last_write.lock() = last_write;
        }
    }
}

/// Returns the last write after one entry, up to another. A compacted entry counts as a write.
fn last_write_in(log: &Log, after: Index, up_to: Index) -> Option<Position> {
    let has_write =
        |entry: &Entry| entry.get_entry_type() == EntryType::EntryNormal && is_write(&entry.data);
    let mut newest_first = (after.0 + 1..=up_to.0).rev().map(Index);
    let index = newest_first.find(|index| log.entry(*index).is_none_or(has_write))?;
    Some(Position { index, term: log.term_at(index)? })
}

/// Whether an encoded command is a [write](Op::is_write).
pub(super) fn is_write(command: &Bytes) -> bool {
    Command::decode(command).is_ok_and(|command| command.op.is_write())
}
