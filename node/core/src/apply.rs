//! The apply thread: applies committed entries to the state machine and answers clients.
//!
//! A step applies the waiting entries in batches, and locks the store once per batch. After each
//! batch it sends the changed rows to the flush thread and then answers the clients, so a client
//! that has its answer can read its write on this member.
//!
//! A configuration change pauses the thread: later entries are applied only after the replica has
//! put the change into effect and reported the new configuration. So the configuration stored with
//! an index is the one that was valid at that index.
//!
//! All members apply the same entries with the same results. Therefore no result depends on a
//! clock, and an error that can occur on a single member, such as a failed read, stops that member.

// Deliberate bugs for tests; `raft-node` does not contain their code.
mod planted;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use node_protocol::{Index, MemberId, Term};
use raft::eraftpb::{
    ConfChangeSingle, ConfChangeTransition, ConfChangeType, ConfChangeV2, ConfState, Entry,
    EntryType,
};
use tokio::sync::oneshot;

use crate::cluster::{ChangeError, Member, MemberChange};
use crate::consensus::driver::{MessageError, conf_change};
use crate::consensus::pending::Answer;
use crate::failpoint::{Failpoint, hit};
use crate::flush::FlushItem;
use crate::inbox::Refusal;
use crate::kv::{
    Actor, Admission, ApplyResult, AuthChange, Change, Command, CommandError, CommandId, Op,
    Reading, RevisionEvents, RowsError, STEP_BYTES, Store, TokenChange, op_cost,
};
use crate::metrics::ApplyDurations;
use crate::notices::Notice;
use crate::shared::Shared;
use crate::storage::ReceivedSnapshot;

/// Maximum number of entries that are applied before the store is unlocked for readers.
const ENTRIES_PER_LOCK: usize = 256;

/// Number of keys that a compaction checks between two batches of entries.
const KEYS_PER_COMPACTION: usize = 1_000;

/// Number of rows that a compaction removes with one flush. Each can change a page, and the fsyncs
/// of the log wait behind these pages.
const REMOVALS_PER_FLUSH: usize = 200;

/// The same if no key has changed for [`IDLE_MICROS`].
const IDLE_REMOVALS_PER_FLUSH: usize = 2_000;
const IDLE_MICROS: u64 = 500_000;

/// Input of the apply thread.
#[derive(Debug)]
pub enum Item {
    /// Committed entries in ascending order. No entry arrives twice.
    Entries(Vec<Entry>),
    /// The configuration after the change for which the thread waits.
    Configured(Box<ConfState>),
    /// Reads that wait until an entry is applied.
    Reads {
        /// Index of the entry.
        index: Index,
        /// Senders that confirm the reads.
        reads: Vec<oneshot::Sender<Result<(), Refusal>>>,
    },
    /// A snapshot that replaces the state. No other item follows before `Installed`.
    Install {
        /// The received snapshot.
        received: ReceivedSnapshot,
    },
    /// The flush thread has installed the snapshot. The apply thread continues with the entries
    /// after the snapshot.
    Installed {
        /// Index of the last entry in the snapshot.
        applied: Index,
        /// Term of that entry.
        applied_term: Term,
    },
}

/// Error that stops the node.
#[derive(Debug, thiserror::Error)]
pub enum ApplyError {
    /// The state cannot be read.
    #[error("failed to read the state at entry {index}: {source}")]
    Read {
        /// Index of the entry that was being applied.
        index: Index,
        /// Cause.
        source: RowsError,
    },
    /// An entry is not a known command: a newer program wrote it, or memory is corrupt.
    #[error("entry {index} is not a command this program knows: {source}")]
    Command {
        /// Index of the entry.
        index: Index,
        /// Cause.
        source: CommandError,
    },
    /// An entry is not a valid configuration change.
    #[error("entry {index} is not a valid configuration change: {source}")]
    Change {
        /// Index of the entry.
        index: Index,
        /// Cause.
        source: MessageError,
    },
    /// The flush thread has ended.
    #[error("the flush thread ended")]
    FlushEnded,
}

/// State of the apply thread.
pub struct Apply {
    shared: Arc<Shared>,
    /// Queue of the flush thread. While it is full, the apply thread waits.
    flush_queue: flume::Sender<FlushItem>,
    /// Index and term of the last applied entry.
    applied: (Index, Term),
    /// Committed entries that are not applied yet.
    unapplied: VecDeque<Entry>,
    /// The configuration change for which the thread waits.
    pending_change: Option<PendingChange>,
    /// Whether a snapshot is being installed.
    installing: bool,
    /// Reads that wait until the entry with this index is applied.
    reads: BTreeMap<Index, Vec<oneshot::Sender<Result<(), Refusal>>>>,
    /// Changed rows of the member list that are not sent to the flush thread yet. The store
    /// collects all other changed rows.
    changes: Vec<Change>,
    /// Events of the revisions that are not published to watches yet.
    revision_events: Vec<Arc<RevisionEvents>>,
    /// Answers to this member's clients that are not sent yet.
    answers: Vec<(CommandId, Answer)>,
    durations: ApplyDurations,
    /// Time of the last change of a key.
    written_at_micros: u64,
    /// Number of applied puts, counted only for a planted bug; always 0 in `raft-node`.
    planted_puts: u64,
}

/// A configuration change that is applied to the member list, but not in effect in raft-rs yet.
struct PendingChange {
    index: Index,
    term: Term,
    /// Answer to the client that requested the change, if it is a client of this member.
    answer: Option<(CommandId, Answer)>,
}

impl Apply {
    /// Creates the state of the apply thread. `applied` is the index and term of the last entry in
    /// the recovered state.
    pub fn new(
        shared: Arc<Shared>,
        flush_queue: flume::Sender<FlushItem>,
        applied: (Index, Term),
    ) -> Self {
        Self {
            shared,
            flush_queue,
            applied,
            unapplied: VecDeque::new(),
            pending_change: None,
            installing: false,
            reads: BTreeMap::new(),
            changes: Vec::new(),
            revision_events: Vec::new(),
            answers: Vec::new(),
            durations: ApplyDurations::default(),
            written_at_micros: 0,
            planted_puts: 0,
        }
    }

    /// Processes the items and applies as many entries as possible.
    pub fn step(&mut self, items: impl IntoIterator<Item = Item>) -> Result<(), ApplyError> {
        for item in items {
            match item {
                Item::Entries(entries) => self.unapplied.extend(entries),
                Item::Configured(conf_state) => self.finish_change(*conf_state)?,
                Item::Reads { index, reads } => self.reads.entry(index).or_default().extend(reads),
                Item::Install { received } => self.install(received)?,
                Item::Installed { applied, applied_term } => {
                    self.installing = false;
                    self.adopt_installed_state();
                    self.applied = (applied, applied_term);
                }
            }
        }
        if self.unapplied.is_empty() && self.has_work() {
            self.flush_and_answer(None)?;
        }
        while self.pending_change.is_none()
            && !self.unapplied.is_empty()
            && !planted::is_stalled(self)
        {
            hit(Failpoint::BeforeApply);
            self.apply_batch()?;
            hit(Failpoint::Applied);
            // After a change of the member list, wait for the new Raft configuration: both are
            // flushed together.
            if self.pending_change.is_none() || planted::writes_members_early(self) {
                self.flush_and_answer(None)?;
                hit(Failpoint::Answered);
            }
        }
        self.confirm_reads();
        Ok(())
    }

    /// Whether the caller must call [`step`](Self::step) even without items, so that a compaction
    /// continues.
    pub fn has_work(&self) -> bool {
        self.pending_change.is_none()
            && !self.installing
            && self.shared.store.read().is_compacting()
    }

    /// Applies entries under one lock of the store. A configuration change is always the first
    /// entry of its batch.
    fn apply_batch(&mut self) -> Result<(), ApplyError> {
        let store = self.shared.store.clone();
        let mut store = store.write();
        for count in 0..ENTRIES_PER_LOCK {
            let is_change = |entry: &Entry| entry.get_entry_type() != EntryType::EntryNormal;
            if count > 0 && self.unapplied.front().is_some_and(is_change) {
                break;
            }
            let Some(entry) = self.unapplied.pop_front() else { break };
            let (index, term) = (Index(entry.index), Term(entry.term));
            assert_eq!(index.0, self.applied.0.0 + 1, "committed entries come in order");
            match entry.get_entry_type() {
                EntryType::EntryNormal if entry.data.is_empty() => self.applied = (index, term),
                EntryType::EntryNormal => {
                    self.apply_command(&mut store, index, &entry.data)?;
                    self.applied = (index, term);
                }
                EntryType::EntryConfChange | EntryType::EntryConfChangeV2 => {
                    if self.start_change(&mut store, &entry)? {
                        return Ok(());
                    }
                    self.applied = (index, term);
                }
            }
        }
        Ok(())
    }

    fn apply_command(
        &mut self,
        store: &mut Store,
        index: Index,
        data: &Bytes,
    ) -> Result<(), ApplyError> {
        let Command { id, oldest_pending, op } =
            Command::decode(data).map_err(|source| ApplyError::Command { index, source })?;
        let is_awaited = self.is_awaited(id, data);
        let is_skipped = store.admit(id, oldest_pending) == Admission::Skipped;
        if is_skipped && !planted::applies_again(self) {
            return Ok(());
        }
        let answer = match op {
            Op::Publish { member, name, client_urls, peer_urls: _ } => {
                let mut membership = self.shared.membership.write();
                self.changes.extend(membership.publish(member, name, client_urls));
                Answer::Members(Ok(membership.members().cloned().collect()))
            }
            // An accepted change is in a configuration change entry, which `start_change` applies.
            // If the leader refuses a change, it proposes a normal entry with a
            // `MemberChange::Refused`. `check` then returns the leader's error.
            Op::ChangeMembers(change) => {
                let refusal = MemberChange::decode(&change)
                    .map_err(|_| ChangeError::BadUrls)
                    .and_then(|change| self.shared.membership.read().check(&change));
                Answer::Members(Err(refusal.err().unwrap_or(ChangeError::Unhealthy)))
            }
            op => {
                if planted::skips(self, &op) {
                    return Ok(());
                }
                let applied = self
                    .execute(store, &op, is_awaited)
                    .map_err(|source| ApplyError::Read { index, source })?;
                if applied.result.is_ok() {
                    // A put with `ignore_value` writes more than it contains.
                    let values = applied.revision_events.as_ref().map_or(0, |it| it.value_bytes());
                    self.shared.status.add_growth(op_cost(&op).max(values as u64));
                    if let (sender, Op::Auth(change)) = op.split()
                        && !matches!(change, AuthChange::LogIn { .. })
                    {
                        change.log(sender);
                        self.shared.hub.users_changed();
                    }
                }
                if let Some(change) = applied.lease {
                    self.shared.lessor.lock().record(change, self.shared.clock.now_micros());
                }
                if let Some(change) = applied.tokens
                    && !planted::keeps_tokens(self, &change)
                {
                    self.shared.tokens.lock().record(change, self.shared.clock.now_micros());
                }
                if let Some(revision_events) = applied.revision_events {
                    self.revision_events.push(revision_events);
                }
                Answer::Kv(applied.result)
            }
        };
        if is_awaited {
            self.answers.push((id, answer));
        }
        Ok(())
    }

    /// Whether a client of this member waits for a command.
    fn is_awaited(&self, id: CommandId, command: &Bytes) -> bool {
        match planted::overlooks_rollback(self) {
            true => self.shared.pending.is_mine(id),
            false => self.shared.pending.is_awaited(id, command),
        }
    }

    /// Tells the other parts what they must know of a state that a snapshot has brought.
    fn adopt_installed_state(&self) {
        let store = self.shared.store.read();
        self.shared.status.copy_from_store(&store);
        if !planted::overlooks_rollback(self) {
            self.shared.pending.stay_ahead_of(store.sessions());
        }
    }

    /// Applies an operation to the store and records it in the metrics. Only the member that was
    /// asked reads keys for the response, and here only the first step of them.
    fn execute(
        &mut self,
        store: &mut Store,
        op: &Op,
        was_asked: bool,
    ) -> Result<ApplyResult, RowsError> {
        let Shared { clock, metrics, .. } = &*self.shared;
        let started_at = clock.real_micros();
        let (mut applied, reads) = store.apply_without_reads(op)?;
        let took = Duration::from_micros(clock.real_micros().saturating_sub(started_at));
        self.durations.record(&metrics.operations, op, &applied, took);
        if was_asked && let Ok(response) = applied.result {
            let mut reading = Reading::new(response, reads);
            reading.step(store, STEP_BYTES)?;
            applied.result = Ok(reading.into_response());
        }
        Ok(applied)
    }

    /// Starts a configuration change. Returns whether the next entry must wait until the change is
    /// in effect; `false` for a repeated command.
    fn start_change(&mut self, store: &mut Store, entry: &Entry) -> Result<bool, ApplyError> {
        let (index, term) = (Index(entry.index), Term(entry.term));
        let change = conf_change(entry).map_err(|source| ApplyError::Change { index, source })?;
        let mut answer = None;
        let mut raft_change = change;
        // An entry without a context was proposed by raft-rs itself, to leave a joint
        // configuration.
        let context = raft_change.as_ref().map(|change| change.context.clone()).unwrap_or_default();
        if !context.is_empty() {
            let Command { id, oldest_pending, op } = Command::decode(&context)
                .map_err(|source| ApplyError::Command { index, source })?;
            let is_awaited = self.is_awaited(id, &context);
            if store.admit(id, oldest_pending) == Admission::Skipped {
                return Ok(false);
            }
            let (actor, op) = op.split();
            let actor =
                if id.origin == CommandId::NO_MEMBER { Some(&Actor::Member) } else { actor };
            let result = store.authorize(actor, op).map(|()| self.change_members(op));
            let changes_configuration = matches!(result, Ok(Ok((_, true))));
            raft_change = raft_change.filter(|_| changes_configuration);
            let result = match result {
                Ok(changed) => Answer::Members(changed.map(|(members, _)| members)),
                Err(refused) => Answer::Kv(Err(refused.into())),
            };
            answer = is_awaited.then_some((id, result));
        }
        self.shared.notify(Notice::Configure { index, change: raft_change });
        self.pending_change = Some(PendingChange { index, term, answer });
        Ok(true)
    }

    /// Changes the member list. Returns it, and whether the Raft configuration changes too.
    fn change_members(&mut self, op: &Op) -> Result<(Vec<Member>, bool), ChangeError> {
        let Op::ChangeMembers(change) = op else { return Err(ChangeError::BadUrls) };
        let change = MemberChange::decode(change).map_err(|_| ChangeError::BadUrls)?;
        let mut membership = self.shared.membership.write();
        membership.check(&change)?;
        self.changes.extend(membership.apply(&change));
        hit(Failpoint::MembersChanged);
        let changes_configuration = !matches!(change, MemberChange::UpdatePeerUrls { .. });
        Ok((membership.members().cloned().collect(), changes_configuration))
    }

    /// Finishes the configuration change for which the thread waits.
    fn finish_change(&mut self, conf_state: ConfState) -> Result<(), ApplyError> {
        let Some(PendingChange { index, term, answer }) = self.pending_change.take() else {
            return Ok(());
        };
        self.applied = (index, term);
        self.answers.extend(answer);
        self.flush_and_answer(Some(conf_state))
    }

    /// Hands the changes to the flush thread, publishes new revisions to watches, and then answers
    /// the clients.
    fn flush_and_answer(&mut self, conf_state: Option<ConfState>) -> Result<(), ApplyError> {
        let (applied, applied_term) = self.applied;
        let mut changes = std::mem::take(&mut self.changes);
        let now_micros = self.shared.clock.real_micros();
        if !self.revision_events.is_empty() {
            self.written_at_micros = now_micros;
        }
        let (rows_end, compacting, raise) = {
            let mut store = self.shared.store.write();
            changes.append(&mut store.take_changes());
            let step = match store.is_removing_rows() {
                true if !self.shared.status.take_has_flushed() => 0,
                true if now_micros < self.written_at_micros + IDLE_MICROS => REMOVALS_PER_FLUSH,
                true => IDLE_REMOVALS_PER_FLUSH,
                false => KEYS_PER_COMPACTION,
            };
            // Two more for each new change, so that a compaction ends under any load.
            let limit = step + 2 * changes.len();
            let compacting = store.compact_some(limit);
            self.shared.status.copy_from_store(&store);
            changes.append(&mut store.take_changes());
            (store.rows_end(), compacting, store.take_raise())
        };
        let item = FlushItem::Applied { changes, rows_end, applied, applied_term, conf_state };
        self.flush_queue.send(item).map_err(|_| ApplyError::FlushEnded)?;
        self.shared.status.set_compacting(compacting);
        self.shared.status.set_applied(applied);
        if let Some(revision) = raise {
            tracing::info!(%revision, "raised the revision: all earlier ones are compacted");
            self.revision_events.retain(|written| written.revision > revision);
            self.shared.hub.store_replaced(revision);
        }
        for revision_events in self.revision_events.drain(..) {
            self.shared.hub.publish(&revision_events);
        }
        for (id, answer) in self.answers.drain(..) {
            self.shared.pending.answer(id, answer);
        }
        Ok(())
    }

    /// Confirms the reads that waited for an entry that is applied now.
    fn confirm_reads(&mut self) {
        while let Some(first) = self.reads.first_entry() {
            if *first.key() > self.applied.0 {
                return;
            }
            for read in first.remove() {
                // The client may have disconnected.
                read.send(Ok(())).ok();
            }
        }
    }

    /// Passes a snapshot to the flush thread, which replaces the state.
    fn install(&mut self, received: ReceivedSnapshot) -> Result<(), ApplyError> {
        // The snapshot contains the effect of all these entries: raft-rs returns later entries only
        // after the snapshot is installed.
        self.unapplied.clear();
        self.pending_change = None;
        // Drop pending changes of the old state: they must not be flushed after the snapshot is
        // installed. `installing` stops a compaction of the old state.
        self.changes.clear();
        self.installing = true;
        // The skipped entries may have ended some of the tokens.
        self.shared.tokens.lock().record(TokenChange::RemoveAll, 0);
        let item = FlushItem::Install { received };
        self.flush_queue.send(item).map_err(|_| ApplyError::FlushEnded)
    }
}

/// Converts a membership change for raft-rs.
pub fn to_conf_change(change: &MemberChange) -> ConfChangeV2 {
    let (kind, id): (_, MemberId) = match change {
        MemberChange::Add(member) if member.learner => (ConfChangeType::AddLearnerNode, member.id),
        MemberChange::AddFurtherLearner(member) => (ConfChangeType::AddLearnerNode, member.id),
        MemberChange::Add(member) => (ConfChangeType::AddNode, member.id),
        MemberChange::Promote(id) => (ConfChangeType::AddNode, *id),
        MemberChange::Remove(id) => (ConfChangeType::RemoveNode, *id),
        // raft-rs requires a change in the entry. This one is a placeholder and is never put into
        // effect, because it would turn a learner into a voter.
        MemberChange::UpdatePeerUrls { id, .. } | MemberChange::Refused(id, _) => {
            (ConfChangeType::AddNode, *id)
        }
    };
    let mut single = ConfChangeSingle::default();
    single.set_change_type(kind);
    single.node_id = id.0;
    let mut raft = ConfChangeV2::default();
    raft.set_transition(ConfChangeTransition::Auto);
    raft.mut_changes().push(single);
    raft
}
