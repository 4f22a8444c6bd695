//! Writes the state as an etcd database file, for `etcdctl snapshot save` and `member/snap/db`.
//!
//! ```text
//!   table     bucket
//!   Rows   ─► key       revision, followed by `t` for a deletion → KeyValue
//!   Leases ─► lease     unchanged
//!   Members ► members, members_removed, cluster
//!   Meta   ─► meta      index and term of the last entry, compact revision
//!             alarm     active alarms
//!             auth…     users and roles
//! ```
//!
//! The record of applied commands ([`Table::Sessions`]) is not included: a restore creates a new
//! cluster, in which no command of the old one is proposed again.

use std::io::{self, Write};
use std::sync::Arc;

use bytes::Bytes;
use node_restore::bolt::schema::{self, MetaRows, RevisionKey};
use node_restore::bolt::{Image, Plan, WriteError, format::PageSize};
use prost::Message;
use tokio::sync::mpsc;

use etcd_api::etcdserverpb::AlarmType;
use node_core::cluster::{Membership, RecordError};
use node_core::kv::{
    ETCD_BUCKETS, LoadError, Loader, MemoryRows, RowKey, RowKind, Store, Table, etcd_row_key,
};
use node_core::problem::Stop;
use node_core::shared::Shared;
use node_core::storage::{PinnedState, RowShape, State, StateError};
use node_core::version::ETCD_CLUSTER_VERSION;

/// Length of one part of the file as sent to the client, in bytes. Same as in etcd.
const PIECE_BYTES: usize = 32 * 1024;

/// Why the file cannot be written.
#[derive(Debug, thiserror::Error)]
pub enum ImageError {
    /// The state cannot be read.
    #[error(transparent)]
    State(#[from] StateError),
    /// A row of the state cannot be decoded.
    #[error(transparent)]
    Row(#[from] LoadError),
    /// The row of a member cannot be decoded.
    #[error(transparent)]
    Member(#[from] RecordError),
    /// Writing the file failed.
    #[error(transparent)]
    Write(#[from] WriteError),
}

impl ImageError {
    /// Stops the member if the cause is that its state is damaged or cannot be read. Such a member
    /// cannot serve clients either.
    pub fn stop_if_unreadable(&self, shared: &Shared) {
        match self {
            Self::State(error) => shared.fail(Stop::of(error)),
            Self::Row(_) | Self::Member(_) => shared.fail(Stop::of(&shared.state.corrupt(self))),
            // A damaged page can hide or move rows. The layout of the file can show this before the
            // checksum of the table does.
            Self::Write(WriteError::Changed { .. } | WriteError::Unsorted { .. }) => {
                let verified = shared.state.pin().rows(Table::Rows, |_, _| Ok::<_, StateError>(()));
                if let Err(error) = verified {
                    shared.fail(Stop::of(&error));
                }
            }
            Self::Write(_) => {}
        }
    }
}

/// The state at one moment, with the computed layout of its file.
pub struct StateImage {
    buckets: StateBuckets,
    plan: Plan,
}

impl StateImage {
    /// Computes the layout for `pinned`, a moment of `state`. A client gets nothing before this is
    /// done. It needs eight bytes for each row, and reads the rows only during a compaction.
    pub fn new(state: &State, pinned: PinnedState) -> Result<Self, ImageError> {
        let shapes = state.row_shapes(&pinned);
        let buckets = StateBuckets::new(pinned)?;
        let plan = Plan::measure(PageSize::default(), |image| {
            let Some(shapes) = shapes else { return buckets.fill(image) };
            image.bucket(schema::KEY)?;
            let mut zeros = Vec::new();
            for (main, RowShape { is_tombstone, pair_bytes }) in (1..).zip(shapes) {
                zeros.resize(zeros.len().max(pair_bytes as usize), 0);
                let key = RevisionKey { main, sub: 0, tombstone: is_tombstone };
                image.pair(&key.to_bytes(), &zeros[..pair_bytes as usize])?;
            }
            buckets.add_placeholder(image, i64::MAX)?;
            buckets.fill_other_buckets(image)
        })?;
        Ok(Self { buckets, plan })
    }

    /// Length of the file without the hash at its end, in bytes.
    pub fn bytes(&self) -> u64 {
        self.plan.image_bytes()
    }

    /// Reads all rows and writes the file, without a hash.
    pub fn write(&self, out: &mut dyn Write) -> Result<(), ImageError> {
        self.plan.write(out, |image| self.buckets.fill(image))
    }

    /// Reads all rows and writes the file, followed by its SHA-256 (32 bytes).
    pub fn write_with_hash(&self, out: &mut dyn Write) -> Result<(), ImageError> {
        self.plan.write_with_hash(out, |image| self.buckets.fill(image))
    }

    /// Reads all rows and sends the file in parts of 32 KiB, without a hash. Returns without
    /// an error if the receiver is gone.
    pub fn send(&self, to: &mpsc::Sender<Bytes>) -> Result<(), ImageError> {
        let mut pieces = PieceSender { to, piece: Vec::with_capacity(PIECE_BYTES) };
        match self.write(&mut pieces) {
            // `PieceSender` fails only if the receiver is gone.
            Err(ImageError::Write(WriteError::Io(_))) => return Ok(()),
            written => written?,
        }
        to.blocking_send(pieces.piece.into()).ok();
        Ok(())
    }
}

/// The state at one moment, as the buckets of etcd's database.
pub struct StateBuckets {
    pinned: PinnedState,
    members: Membership,
    /// Only the rows of [`Table::Meta`] are loaded.
    metadata: Store,
}

impl StateBuckets {
    /// Reads the members and the metadata.
    pub fn new(pinned: PinnedState) -> Result<Self, ImageError> {
        let mut rows = Vec::new();
        pinned.rows(Table::Members, |key, value| {
            rows.push((key.to_vec(), value.to_vec()));
            Ok::<_, ImageError>(())
        })?;
        let rows = rows.iter().map(|(key, value)| (key.as_slice(), value.as_slice()));
        let members = Membership::load(rows)?;
        let mut loader = Loader::new(Arc::new(MemoryRows::default()));
        pinned.rows(Table::Meta, |key, value| {
            Ok::<_, ImageError>(loader.push(Table::Meta, key, value)?)
        })?;
        Ok(Self { pinned, members, metadata: loader.finish() })
    }

    /// Revision of the last compaction; negative if there was none.
    pub fn compact_revision(&self) -> i64 {
        self.metadata.compact_revision().0
    }

    /// Number of pairs in the bucket `key`.
    pub fn row_count(&self) -> u64 {
        self.pinned.row_count(Table::Rows)
    }

    /// Writes all buckets to `image`.
    fn fill(&self, image: &mut Image<'_>) -> Result<(), ImageError> {
        image.bucket(schema::KEY)?;
        self.pinned.rows(Table::Rows, |key, value| add_row(image, key, value).map(drop))?;
        self.add_placeholder(image, self.compact_revision())?;
        self.fill_other_buckets(image)
    }

    /// Writes [`RevisionKey::placeholder`] with the number `main`, if the newest revision has no row.
    fn add_placeholder(&self, image: &mut Image<'_>, main: i64) -> Result<(), ImageError> {
        let revision = self.metadata.revision().0;
        if revision <= 1 || revision > self.compact_revision() {
            return Ok(());
        }
        let before = RowKey { main: revision - 1, sub: i64::MAX };
        let mut has_row = false;
        self.pinned.rows_after(Table::Rows, &before.encode(), |_, _| {
            has_row = true;
            Ok::<_, ImageError>(())
        })?;
        if !has_row {
            image.pair(&RevisionKey::placeholder(main).to_bytes(), &[])?;
        }
        Ok(())
    }

    /// Writes the rows after the row `after`, or all rows, to the current bucket of `image`. Calls
    /// `written` with each.
    pub fn fill_keys(
        &self,
        image: &mut Image<'_>,
        after: Option<RowKey>,
        mut written: impl FnMut(RowKey),
    ) -> Result<(), ImageError> {
        let add = |key: &[u8], value: &[u8]| add_row(image, key, value).map(&mut written);
        match after {
            Some(after) => self.pinned.rows_after(Table::Rows, &after.encode(), add),
            None => self.pinned.rows(Table::Rows, add),
        }
    }

    /// Writes all buckets except `key` to `image`.
    pub fn fill_other_buckets(&self, image: &mut Image<'_>) -> Result<(), ImageError> {
        let Self { pinned, members, metadata } = self;
        image.bucket(schema::LEASE)?;
        pinned.rows(Table::Leases, |id, lease| Ok::<_, ImageError>(image.pair(id, lease)?))?;
        fill_members(image, members)?;

        image.bucket(schema::META)?;
        let compacted = Some(metadata.compact_revision().0).filter(|revision| *revision > 0);
        // The restored member compacts again, because the compaction may not be finished here.
        let rows = MetaRows {
            consistent_index: Some(pinned.applied().index.0),
            term: Some(pinned.applied().term.0),
            scheduled_compact: compacted,
            finished_compact: None,
        };
        rows.rows().try_for_each(|(name, value)| image.pair(name, &value))?;
        image.bucket(schema::ALARM)?;
        // A restore begins a cluster of its own.
        let alarms = metadata.alarms().filter(|active| active.alarm() != AlarmType::TwoClusters);
        let mut alarms: Vec<_> = alarms.map(|alarm| alarm.encode_to_vec()).collect();
        alarms.sort_unstable();
        alarms.iter().try_for_each(|alarm| image.pair(alarm, &[]))?;
        // etcd's tools expect all of these buckets, even without users.
        for bucket in ETCD_BUCKETS {
            image.bucket(bucket)?;
            let prefix = etcd_row_key(bucket, b"");
            pinned.rows(Table::Meta, |key, value| match key.strip_prefix(&*prefix) {
                Some(key) => Ok::<_, ImageError>(image.pair(key, value)?),
                None => Ok(()),
            })?;
        }
        Ok(())
    }
}

/// Writes a row of the state as a pair of the bucket `key`, and returns its decoded key.
fn add_row(image: &mut Image<'_>, key: &[u8], value: &[u8]) -> Result<RowKey, ImageError> {
    let damaged = |reason| LoadError { table: Table::Rows, key: key.to_vec(), reason };
    let row = RowKey::decode(key).ok_or_else(|| damaged("its key is not a revision"))?;
    let (kind, pair) = RowKind::split(value).ok_or_else(|| damaged("it has no kind"))?;
    let tombstone = kind == RowKind::Tombstone;
    image.pair(&RevisionKey { main: row.main, sub: row.sub, tombstone }.to_bytes(), pair)?;
    Ok(row)
}

/// Writes the buckets with the members, the ids of removed members, and the cluster version.
fn fill_members(image: &mut Image<'_>, members: &Membership) -> Result<(), ImageError> {
    let mut listed: Vec<_> = members
        .members()
        .map(|member| {
            let listed = schema::Member {
                id: member.id.0,
                peer_urls: member.peer_urls.clone(),
                is_learner: member.learner,
                name: member.name.clone(),
                client_urls: member.client_urls.clone(),
            };
            (schema::member_key(member.id.0), listed.value())
        })
        .collect();
    listed.sort_unstable();
    image.bucket(schema::MEMBERS)?;
    listed.iter().try_for_each(|(key, value)| image.pair(key, value))?;
    let mut removed: Vec<_> =
        members.removed_ids().map(|member| schema::member_key(member.0)).collect();
    removed.sort_unstable();
    image.bucket(schema::MEMBERS_REMOVED)?;
    removed.iter().try_for_each(|key| image.pair(key, schema::REMOVED))?;
    image.bucket(schema::CLUSTER)?;
    Ok(image.pair(schema::CLUSTER_VERSION, ETCD_CLUSTER_VERSION.as_bytes())?)
}

/// Splits the written bytes into parts, and sends all but the last one.
struct PieceSender<'a> {
    to: &'a mpsc::Sender<Bytes>,
    piece: Vec<u8>,
}

impl Write for PieceSender<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.piece.len() == PIECE_BYTES {
            let piece = std::mem::replace(&mut self.piece, Vec::with_capacity(PIECE_BYTES));
            self.to.blocking_send(piece.into()).map_err(|_| io::ErrorKind::BrokenPipe)?;
        }
        let count = bytes.len().min(PIECE_BYTES - self.piece.len());
        self.piece.extend_from_slice(&bytes[..count]);
        Ok(count)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
