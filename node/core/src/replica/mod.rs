//! The replica: owns the Raft node and its log, and performs their effects in order.
//!
//! ```text
//!   inbox ─► step: take everything that waits ─► one MsgPropose, one round of reads ─► Ready
//!                                                 │ send │ apply │ write, later send │
//! ```
//!
//! A step takes all waiting inputs, so that their commands share one message, one write and one
//! fsync (group commit). Messages are processed before the clock ticks, and a pause of the process
//! counts as one tick. Otherwise a member that was paused would campaign while its leader's
//! heartbeats wait in the inbox.
//!
//! A follower forwards its clients' commands to the leader, each in its own packet. It sends a
//! command again when the command may have been lost; the state machine applies it once (see
//! [`crate::kv::Sessions`]). The revoke of an expired lease is never forwarded: only the leader
//! that has measured the lease's time may propose it, and only in its own term.
//!
//! Every wait for a peer follows from the configured timers, and an answer that comes late still
//! counts.

mod commands;
mod first_election;
mod gathering;
mod handover;
mod healing;
mod invariants;
mod leases;
mod pause;
mod safeguards;
// Deliberate bugs for tests (see `crate::training`). In `raft-node` these functions do nothing, and
// the program does not contain the code of the bugs.
mod planted;
mod publishing;
mod routing;
mod slowness;
mod snapshots;
mod stall;
mod writing;

use std::collections::BTreeSet;
use std::mem::take;
use std::sync::Arc;
use std::time::Duration;

use node_protocol::{Index, MemberId, Status, Term, TraceEvent};
use raft::eraftpb::Message;
use tokio::sync::oneshot;

use crate::apply::Item;
use crate::consensus::driver::MessageError;
use crate::consensus::reads::Reads;
use crate::consensus::{Driver, Ready};
use crate::failpoint::{Failpoint, hit};
use crate::inbox::{Input, Refusal};
use crate::links::Links;
use crate::log_writer::{LogWrite, LogWriter};
use crate::notices::Notice;
use crate::packet::{Forwarded, Packet};
use crate::problem::Stop;
use crate::recover::WentBack;
use crate::settings::MemberSettings;
use crate::shared::Shared;
use crate::storage::ReceivedSnapshot;
use crate::storage::wal::{Wal, WalError};
use crate::warning;
use commands::check_forwarded;
use first_election::FirstElection;
use invariants::LastChecked;
use leases::LeaseRequests;
use pause::Pause;
use routing::Routing;
use safeguards::Safeguards;
use slowness::Slowness;
use stall::Stall;
use writing::Writes;

/// Maximum number of inputs per step; the others wait for the next step. Limits the size of a
/// batch.
pub const INPUTS_PER_STEP: usize = 4096;

/// Size limit of a proposed batch of commands, in bytes. The command that exceeds it is the last
/// one of its batch.
const PROPOSAL_BYTES: usize = 4 << 20;

/// Interval in which a leader looks for expired leases, as in etcd.
const LEASE_CHECK_INTERVAL_MICROS: u64 = 500_000;

/// Ticks after which the commit index is written to the log, if no other write has included it.
const COMMIT_WRITE_INTERVAL_TICKS: u64 = 10;

/// Error that stops the node.
#[derive(Debug, thiserror::Error)]
pub enum Fatal {
    /// The log cannot be written. The entries in it are safe.
    #[error("failed to write the log: {0}")]
    Log(#[from] WalError),
    /// Another thread failed.
    #[error("{}", .0.facts)]
    OtherThread(Stop),
    /// The received snapshot that must be installed now is missing.
    #[error("the received snapshot for index {0} is missing")]
    SnapshotMissing(Index),
    /// This member was removed from the cluster.
    #[error("the member has been permanently removed from the cluster")]
    Removed,
    /// The disk lost entries that this member had acknowledged, and a planted bug has switched the
    /// healing off.
    #[error(
        "{0}; a member that lost acknowledged entries must not continue: remove it from the \
         cluster, move its data directory elsewhere and add it as a new member"
    )]
    LostEntries(MessageError),
    /// raft-rs returned an unexpected error.
    #[error("consensus failed: {0}")]
    Raft(#[from] raft::Error),
}

/// The kind of a [`Fatal`] of which only the text is left, as in the telemetry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FatalKind {
    /// [`Fatal::Removed`].
    Removed,
    /// [`Fatal::LostEntries`].
    LostEntries,
    /// Any other error, or a panic.
    Other,
}

impl FatalKind {
    /// Parses the text of an error, which can include its context and its causes.
    pub fn parse(why: &str) -> Self {
        if why.contains("permanently removed") {
            Self::Removed
        } else if why.contains("lost acknowledged entries") {
            Self::LostEntries
        } else {
            Self::Other
        }
    }
}

/// Result of a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// The replica continues.
    Continue,
    /// The replica was asked to stop.
    Stop,
}

/// Sends snapshots to peers without blocking the replica's thread.
pub trait SnapshotSender: Send {
    /// Starts to send a snapshot. At the end of the transfer the replica receives
    /// [`Input::SnapshotSent`].
    fn send(&mut self, message: Message);
}

/// The parts that only the replica uses.
pub struct Parts {
    /// The Raft node.
    pub driver: Driver,
    /// The log on disk, and the queue to its thread.
    pub log: (LogWriter, flume::Sender<LogWrite>),
    /// Connections to peers.
    pub links: Box<dyn Links>,
    /// Sends snapshots to peers.
    pub snapshots: Box<dyn SnapshotSender>,
    /// Queue to the apply thread. When it is full, the replica waits and writes nothing to the log.
    pub apply_queue: flume::Sender<Item>,
    /// Whether the cluster is new: no leader has ever been elected.
    pub is_new_cluster: bool,
    /// Present if the member must heal before it votes.
    pub went_back: Option<WentBack>,
    /// Whether the operator has accepted the data directory for this start.
    pub is_accepted: bool,
}

/// Owns the Raft node and its log; see the module comment.
pub struct Replica {
    shared: Arc<Shared>,
    settings: MemberSettings,
    driver: Driver,
    writes: Writes,
    links: Box<dyn Links>,
    snapshots: Box<dyn SnapshotSender>,
    apply_queue: flume::Sender<Item>,
    first_election: FirstElection,
    /// Present while this member hands its leadership over. Dropped when the member can stop.
    handover: Option<oneshot::Sender<()>>,
    /// A healing member that a client wants as the leader, and the tick until which it may heal.
    wanted_leader: Option<(MemberId, u64)>,
    reads: Reads<oneshot::Sender<Result<(), Refusal>>>,
    lease_requests: LeaseRequests,
    /// Packets of this step, sent together.
    outgoing: Vec<(MemberId, Packet)>,
    /// Peers to which a packet of the last send could not be sent.
    unreachable: Vec<MemberId>,
    /// Sequence numbers of this member's commands that have not been sent to the leader yet.
    new_commands: Vec<u64>,
    /// Commands to propose if this member leads: its own, and those that other members forwarded to
    /// it.
    to_propose: Vec<Forwarded>,
    /// Highest sequence number of the commands that were pending at the last resend.
    newest_at_resend: u64,
    /// Ticks until the old pending commands are sent to the leader again.
    resend_in_ticks: u32,
    leases_checked_at_micros: u64,
    /// Present if expired leases were found. Contains the term in which they were found, and
    /// receives the confirmation by a quorum that this member leads. The leases are revoked after
    /// this confirmation.
    expiry_confirmation: Option<(Term, oneshot::Receiver<Result<(), Refusal>>)>,
    /// Peers to which this member has a connection.
    connected: BTreeSet<MemberId>,
    routing: Routing,
    safeguards: Safeguards,
    /// Whether the operator has accepted the data directory, whatever the peers remember.
    is_accepted: bool,
    pause: Pause,
    last_checked: LastChecked,
    /// The received snapshot that raft-rs has accepted, and its index. Present until its
    /// installation starts.
    received_snapshot: Option<(Index, ReceivedSnapshot)>,
    /// The [`Ready`] whose snapshot is being installed. The rest of it is processed afterwards.
    installing: Option<Ready>,
    /// Inputs that arrived while the replica was paused.
    delayed_inputs: Vec<Input>,
    /// Term and leader at the last call of `handle_leader_change`.
    last_leader: Option<(Term, MemberId)>,
    last_sync_duration: Duration,
    slowness: Slowness,
    stall: Stall,
    broken_rules: planted::Hook,
    /// Number of ticks since the process started.
    ticks: u64,
    /// The status that was published last.
    published: Option<Status>,
    published_at_micros: u64,
}

impl Replica {
    /// Creates a replica.
    pub fn new(shared: Arc<Shared>, settings: MemberSettings, parts: Parts) -> Self {
        let Parts {
            driver,
            log,
            links,
            snapshots,
            apply_queue,
            is_new_cluster,
            went_back,
            is_accepted,
        } = parts;
        let reads = Reads::new(shared.member, shared.pending.boot());
        let resend_in_ticks = settings.election_ticks;
        let first_election = FirstElection::new(is_new_cluster, driver.state().term, &settings);
        let mut replica = Self {
            shared,
            settings,
            writes: Writes::new(log, driver.commit().0),
            driver,
            links,
            snapshots,
            apply_queue,
            first_election,
            handover: None,
            wanted_leader: None,
            reads,
            lease_requests: LeaseRequests::default(),
            outgoing: Vec::new(),
            unreachable: Vec::new(),
            new_commands: Vec::new(),
            to_propose: Vec::new(),
            newest_at_resend: 0,
            resend_in_ticks,
            leases_checked_at_micros: 0,
            expiry_confirmation: None,
            connected: BTreeSet::new(),
            routing: Routing::default(),
            safeguards: Safeguards::default(),
            is_accepted,
            pause: Pause::default(),
            last_checked: LastChecked::default(),
            received_snapshot: None,
            installing: None,
            delayed_inputs: Vec::new(),
            last_leader: None,
            last_sync_duration: Duration::ZERO,
            slowness: Slowness::default(),
            stall: Stall::default(),
            broken_rules: planted::hook_of_this_build(),
            ticks: 0,
            published: None,
            published_at_micros: 0,
        };
        if let Some(evidence) = went_back.filter(|loss| !planted::ignores_loss(&replica, *loss)) {
            replica.begin_healing(evidence);
        }
        replica.find_last_write();
        replica.update_peers();
        replica
    }

    /// Processes the inputs, then one tick of the clock if `tick` is true, and performs all
    /// effects.
    ///
    /// Waits for another thread only while that thread's queue is full. While the replica is
    /// paused, as for a snapshot, inputs are kept and ticks are ignored.
    pub fn step(
        &mut self,
        inputs: impl IntoIterator<Item = Input>,
        tick: bool,
    ) -> Result<Step, Fatal> {
        self.handle_notices()?;
        let mut result = Step::Continue;
        let delayed = if self.is_paused() { Vec::new() } else { take(&mut self.delayed_inputs) };
        let mut is_paused = self.is_paused();
        for input in delayed.into_iter().chain(inputs) {
            match input {
                Input::Stop => result = Step::Stop,
                input if is_paused => self.delay(input),
                input => self.handle_input(input)?,
            }
        }
        is_paused |= self.is_paused();
        if is_paused {
            self.handle_leader_change();
            self.send();
            return Ok(result);
        }
        if tick {
            self.tick();
            self.ticks += 1;
        }
        self.campaign_early(tick);
        self.end_healing_if_released();
        self.handle_leader_change();
        self.propose();
        self.continue_handover();
        self.continue_move();
        self.request_read_indexes();
        self.compact();
        self.process_all_output(tick && self.ticks.is_multiple_of(COMMIT_WRITE_INTERVAL_TICKS))?;
        self.answer_lease_requests();
        self.send();
        self.publish(tick);
        self.check_state();
        Ok(result)
    }

    /// Time after which the replica needs a step, also without an input or a tick.
    pub fn step_due_in(&self) -> Option<Duration> {
        let clock = &self.shared.clock;
        let write = self.writes.gathering.until_micros();
        let write = write.map(|due| due.saturating_sub(clock.real_micros()));
        let read = self.reads.due_micros().filter(|_| self.can_read());
        let read = read.map(|due| due.saturating_sub(clock.now_micros()));
        write.into_iter().chain(read).min().filter(|_| !self.is_paused()).map(Duration::from_micros)
    }

    /// The Raft node.
    pub fn driver(&self) -> &Driver {
        &self.driver
    }

    /// Lets a leader send a heartbeat in its next step, although its clock stands still.
    pub fn send_heartbeat(&mut self) {
        if !self.is_paused() {
            self.driver.send_heartbeat();
        }
    }

    /// Keeps an input until the pause ends. If too many wait, those that can be repeated are dropped.
    fn delay(&mut self, input: Input) {
        let is_full = self.delayed_inputs.len() >= self.settings.queues.inputs;
        match input {
            Input::Wake => {}
            Input::Propose { .. } | Input::Packet { .. } if is_full => {}
            Input::Read { answer } if is_full => _ = answer.send(Err(Refusal::TooManyRequests)),
            Input::LeaseRequest { answer, .. } if is_full => {
                answer.send(Err(Refusal::TooManyRequests)).ok();
            }
            input => self.delayed_inputs.push(input),
        }
    }

    /// Processes the output of the Raft node until there is no more, or until the replica pauses.
    fn process_all_output(&mut self, saves_commit: bool) -> Result<(), Fatal> {
        if self.driver.accepted_snapshot().is_some() {
            // A snapshot must wait for this write.
            self.begin_write(false)?;
        }
        while !self.is_paused() {
            if let Some(ready) = self.driver.ready() {
                self.process(ready)?;
                self.handle_leader_change();
            } else if !self.begin_write(saves_commit)? {
                break;
            }
        }
        Ok(())
    }

    /// Refuses all waiting requests, also those in the queue, and returns the log.
    pub fn stop(mut self, inputs: &flume::Receiver<Input>) -> Wal {
        // Dropping an input closes its answer channel; the client then gets a refusal.
        inputs.drain().for_each(drop);
        for read in self.reads.take() {
            read.send(Err(Refusal::Stopped)).ok();
        }
        self.shared.pending.stop();
        self.trace(TraceEvent::Stopping);
        self.writes.writer.into_wal()
    }

    /// Processes the notices of the other threads.
    fn handle_notices(&mut self) -> Result<(), Fatal> {
        if !self.is_paused() {
            self.driver.report_applied(self.shared.status.applied());
        }
        for notice in self.shared.notices.take() {
            match notice {
                // A newer snapshot has set the configuration, and will end the apply thread's wait.
                Notice::Configure { .. } if self.driver.accepted_snapshot().is_some() => {}
                Notice::Configure { index, change } => self.configure(index, change)?,
                Notice::Installed { index, term } => self.continue_after_install(index, term)?,
                Notice::Written(synced) => self.end_write(synced)?,
                Notice::Pause { survivor, why } => self.pause_cluster(survivor, &why),
                Notice::Resume => self.resume_cluster(),
                Notice::Fatal(stop) => return Err(Fatal::OtherThread(stop)),
            }
        }
        Ok(())
    }

    /// Puts a committed change of members into effect. `change` is `None` if the Raft configuration
    /// stays the same; see [`Notice::Configure`].
    fn configure(
        &mut self,
        index: Index,
        change: Option<raft::eraftpb::ConfChangeV2>,
    ) -> Result<(), Fatal> {
        let conf_state = match change {
            Some(change) => {
                let conf_state = self.driver.configure(&change)?;
                tracing::info!(%index, ?conf_state, "configuration changed");
                self.trace_configuration();
                conf_state
            }
            None => self.driver.conf_state(),
        };
        hit(Failpoint::Configured);
        self.apply_queue.send(Item::Configured(Box::new(conf_state))).ok();
        self.update_peers();
        if self.shared.membership.read().is_removed(self.shared.member) {
            // Do not stop yet: the other members may need this member's acknowledgement or vote to
            // learn that the change is committed. The process stops when another member refuses the
            // connection because of the removal.
            tracing::info!("removed from the cluster; waits until another member confirms it");
            self.reconnect_to_peers();
        }
        Ok(())
    }

    fn handle_input(&mut self, input: Input) -> Result<(), Fatal> {
        match input {
            Input::Propose { seq } => self.new_commands.push(seq),
            Input::Read { answer } => self.reads.add(answer),
            Input::LeaseRequest { request, answer } => self.handle_lease_request(request, answer),
            Input::MoveLeader { to } => self.move_leader(to),
            Input::HandOver { done } => self.begin_handover(done),
            Input::Packet { from, packet } => self.handle_packet(from, packet)?,
            Input::IncomingConnection { from, opener, connected } => {
                self.handle_incoming(from, opener, connected)
            }
            Input::Remembered { peer, acknowledged } => self.compare_memory(peer, acknowledged),
            Input::Link(status) => self.handle_link_status(status)?,
            Input::SnapshotReceived { message, received } => {
                self.handle_snapshot(*message, received)?
            }
            Input::SnapshotSent { to, arrived } => self.driver.report_snapshot(to, arrived),
            Input::SetTimers { ticks } => {
                if ticks > 0 && self.first_election.follows_restart() {
                    self.first_election = FirstElection::Over;
                }
                self.driver.set_election_timeout(ticks);
            }
            Input::Campaign => self.driver.campaign("it was told to campaign"),
            Input::Wake | Input::Stop => {}
        }
        Ok(())
    }

    fn handle_packet(&mut self, from: MemberId, packet: Packet) -> Result<(), Fatal> {
        self.routing.hear(from, self.ticks);
        match packet {
            Packet::Raft(message) => self.handle_message(*message),
            Packet::Forward(forwarded) => {
                // Check the command first, because every member must be able to apply all entries
                // of the log.
                match check_forwarded(&forwarded.command) {
                    Ok(()) => self.to_propose.push(forwarded),
                    Err(why) => warning!(InvalidCommand, %from, why),
                }
                Ok(())
            }
            Packet::LeaseRequest { id, request } => {
                self.handle_peer_lease_request(from, id, request);
                Ok(())
            }
            Packet::LeaseResponse { id, response } => {
                if let Some(response) = response
                    && let Some((_, waiting)) = self.lease_requests.open.remove(&id)
                {
                    waiting.send(Ok(response)).ok();
                }
                Ok(())
            }
        }
    }

    fn tick(&mut self) {
        let heartbeat_micros =
            u64::from(self.settings.heartbeat_ticks) * u64::from(self.settings.tick_micros);
        let leads = self.driver.is_leader();
        let now = self.shared.clock.now_micros();
        self.slowness.tick(now, leads.then_some(heartbeat_micros), &self.shared.metrics);
        // A member that waits for its disk would be a bad leader, so its election timer stands still.
        if leads || !self.writes.is_syncing() {
            self.driver.tick();
            if self.driver.has_lost_contact() {
                // Reconnect to find out whether this member was removed: a peer that knows it
                // refuses the connection.
                self.reconnect_to_peers();
            }
            planted::on_tick(self);
        }
        self.check_disk();
        self.check_stall();
        self.follow_pause();
        // With the default timers this is 500 ms, as in etcd.
        self.reads.tick(self.settings.election_ticks / 2);
        planted::forget_late_reads(self);
        self.resend_in_ticks -= 1;
        if self.resend_in_ticks == 0 {
            self.resend_in_ticks = self.settings.election_ticks;
            self.resend_old();
            self.resend_lease_requests();
        }
        if self.driver.is_leader() {
            self.remember_acknowledged();
            self.expire_leases();
            self.hand_over_if_not_callable();
        } else {
            self.expiry_confirmation = None;
        }
    }

    fn leader(&self) -> Option<MemberId> {
        self.driver.state().leader
    }

    /// Reacts to a change of leader: requests that waited for the old leader are sent to the new
    /// one.
    fn handle_leader_change(&mut self) {
        let state = self.driver.state();
        let new_leader = state.leader.map(|leader| (state.term, leader));
        if new_leader == self.last_leader {
            return;
        }
        let was_leader = self.last_leader.is_some_and(|(_, leader)| leader == self.shared.member);
        self.last_leader = new_leader;
        self.reads.restart();
        self.writes.gathering.cancel();
        self.shared.status.set_leader(state.leader, state.term);
        if let Some((term, leader)) = new_leader {
            tracing::info!(%term, %leader, "leader elected");
            self.routing.elected_at_tick = self.ticks;
            if leader == self.shared.member {
                self.extend_leases();
            }
            self.resend_all();
            self.resend_lease_requests();
        } else {
            tracing::info!(term = %state.term, "leader lost");
            planted::on_leader_lost(self);
        }
        if was_leader && new_leader.is_none_or(|(_, leader)| leader != self.shared.member) {
            self.shared.lessor.lock().demote();
            self.expiry_confirmation = None;
        }
    }

    fn can_read(&self) -> bool {
        (self.driver.can_read() || planted::reads_after_removal(self))
            && !planted::delays_reads(self)
    }

    /// Starts ReadIndex requests for the waiting linearizable reads.
    fn request_read_indexes(&mut self) {
        planted::before_reads(self);
        if !self.can_read() {
            return;
        }
        while let Some(context) = self.reads.begin(|| self.shared.clock.now_micros()) {
            self.driver.read_index(context);
        }
    }

    /// Processes the output in the order that [`crate::consensus::driver`] describes. If the output
    /// has a snapshot, this function only starts the installation.
    /// [`continue_after_install`](Self::continue_after_install) then does the rest.
    fn process(&mut self, mut ready: Ready) -> Result<(), Fatal> {
        for read in take(&mut ready.reads) {
            if let Some((index, reads)) =
                self.reads.take_confirmed(&read.request_ctx, Index(read.index))
            {
                self.stall.ticks_without_read = 0;
                self.serve_reads(index, reads);
            }
        }
        if let Some(snapshot) = &ready.install {
            self.install(snapshot)?;
            self.installing = Some(ready);
            return Ok(());
        }
        self.finish(ready);
        Ok(())
    }

    /// Answers confirmed reads as soon as `index` is applied.
    fn serve_reads(&self, index: Index, reads: Vec<oneshot::Sender<Result<(), Refusal>>>) {
        if self.shared.status.applied() >= index {
            for read in reads {
                read.send(Ok(())).ok();
            }
        } else {
            self.apply_queue.send(Item::Reads { index, reads }).ok();
        }
    }

    /// Sends the packets in `outgoing`.
    fn send(&mut self) {
        self.check_promises();
        self.add_evidence();
        self.send_snapshots();
        if self.outgoing.is_empty() {
            return;
        }
        hit(Failpoint::BeforeSend);
        self.links.send(&mut self.outgoing, &mut self.unreachable);
        hit(Failpoint::Sent);
        for peer in take(&mut self.unreachable) {
            self.driver.report_unreachable(peer);
        }
    }
}

fn packets(messages: Vec<Message>) -> impl Iterator<Item = (MemberId, Packet)> {
    messages.into_iter().map(|message| (MemberId(message.to), Packet::Raft(Box::new(message))))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_text_of_a_fatal_error_shows_its_kind() {
        let lost = MessageError::LostEntries { acknowledged: Index(7), last: Index(5) };
        for (fatal, kind) in [
            (Fatal::Removed, FatalKind::Removed),
            (Fatal::LostEntries(lost), FatalKind::LostEntries),
            (Fatal::SnapshotMissing(Index(7)), FatalKind::Other),
        ] {
            assert_eq!(FatalKind::parse(&fatal.to_string()), kind);
        }
    }
}
