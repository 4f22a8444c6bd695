//! A database in etcd's format, with its small buckets in memory and its keys in the file.

use std::collections::BTreeMap;
use std::fs::File;
use std::path::Path;

use bytes::Bytes;
use etcd_api::mvccpb::KeyValue;
use node_restore::OtherFile;
use node_restore::bolt::schema::{self, Lease, Member, MetaRows, RevisionKey};
use node_restore::bolt::{Pair, ReadError, Reader, verify_hash};
use node_restore::files::RealFiles;
use prost::Message as _;

use crate::error::{At as _, Result};
use crate::progress::{Meter, Metered};
use crate::refuse;

pub(crate) type Bucket = BTreeMap<Vec<u8>, Vec<u8>>;
type FileReader = Reader<Metered<File>>;

/// An open database. The default is that of a member before its first entry.
#[derive(Debug, Default)]
pub(crate) struct Database {
    /// Name of the file in messages.
    pub(crate) name: String,
    pub(crate) reader: Option<FileReader>,
    /// All buckets except `key`.
    pub(crate) buckets: BTreeMap<Vec<u8>, Bucket>,
    pub(crate) meta: MetaRows,
    meter: Meter,
}

impl Database {
    /// Opens a file with [`Reader::open`] or [`Reader::open_older`].
    pub(crate) fn open(
        path: &Path,
        name: &str,
        open: fn(Metered<File>) -> Result<FileReader, ReadError>,
        meter: &Meter,
    ) -> Result<Self> {
        let mut reader = open(Metered(File::open(path).at(name)?, meter.clone())).at(name)?;
        let mut database = Self { name: name.to_owned(), meter: meter.clone(), ..Self::default() };
        for bucket in reader.buckets().at(name)?.iter().filter(|it| *it != schema::KEY) {
            let rows = database.bucket_mut(bucket);
            for pair in reader.bucket(bucket).at(name)?.into_iter().flatten() {
                let Pair { key, value } = pair.at(name)?;
                rows.insert(key, value);
            }
        }
        let mut meta = MetaRows::default();
        database.bucket(schema::META).try_for_each(|(key, it)| meta.read_row(key, it)).at(name)?;
        Ok(Self { reader: Some(reader), meta, ..database })
    }

    /// Opens a snapshot or a copied database, and checks its hash. Also returns the hash.
    pub(crate) fn open_snapshot(
        path: &Path,
        name: &str,
        meter: &Meter,
    ) -> Result<(Self, Option<[u8; 32]>)> {
        if let Some(other) = OtherFile::recognize(&RealFiles, path).at(name)? {
            refuse!("{name}: {other}");
        }
        let file = File::open(path).at(name)?;
        meter.begin(format!("checking {name}"), file.metadata().at(name)?.len());
        let parts = verify_hash(&mut Metered(file, meter.clone())).at(name)?;
        Ok((Self::open(path, name, Reader::open, meter)?, parts.hash))
    }

    pub(crate) fn bucket(&self, name: &[u8]) -> impl Iterator<Item = (&Vec<u8>, &Vec<u8>)> {
        self.buckets.get(name).into_iter().flatten()
    }

    pub(crate) fn bucket_mut(&mut self, name: &[u8]) -> &mut Bucket {
        self.buckets.entry(name.to_vec()).or_default()
    }

    pub(crate) fn get(&self, bucket: &[u8], key: &[u8]) -> Option<&[u8]> {
        Some(self.buckets.get(bucket)?.get(key)?)
    }

    pub(crate) fn members(&self) -> Result<Vec<Member>> {
        let rows = self.bucket(schema::MEMBERS);
        rows.map(|(key, value)| Member::from_row(key, value).at(&self.name)).collect()
    }

    pub(crate) fn leases(&self) -> Result<BTreeMap<i64, Lease>> {
        let leases = self.bucket(schema::LEASE).map(|(key, value)| Lease::from_row(key, value));
        leases.map(|lease| lease.map(|it| (it.id, it)).at(&self.name)).collect()
    }

    /// Calls `visit` with each pair of the bucket `key`. `stage` is a word such as "reading".
    pub(crate) fn pairs(
        &mut self,
        stage: &str,
        visit: &mut dyn FnMut(Pair) -> Result<()>,
    ) -> Result<()> {
        let Self { name, reader: Some(reader), meter, .. } = self else { return Ok(()) };
        let bytes = reader.meta().pages * reader.meta().page_size.bytes();
        meter.begin(format!("{stage} {name}"), bytes);
        let Some(mut pairs) = reader.bucket(schema::KEY).at(&name)? else {
            refuse!("{name}: it has no bucket `key`, so it is not an etcd database");
        };
        pairs.try_for_each(|pair| visit(pair.at(&name)?))
    }

    /// Calls `visit` with each change of a key, oldest first. Returns the database's revision.
    pub(crate) fn changes(&mut self, visit: &mut dyn FnMut(KeyValue) -> Result<()>) -> Result<i64> {
        let name = self.name.clone();
        // A compaction can remove the newest row.
        let mut revision = self.meta.compacted().unwrap_or(0).max(1);
        self.pairs("reading", &mut |pair| {
            let change = decode_row(pair).at(&name)?;
            revision = revision.max(change.mod_revision);
            // The row of `--bump-revision` has no key.
            if change.key.is_empty() { Ok(()) } else { visit(change) }
        })?;
        Ok(revision)
    }
}

/// Decodes a row of the bucket `key`. As in a watch, a deletion has the version 0.
pub(crate) fn decode_row(pair: Pair) -> Result<KeyValue> {
    let RevisionKey { main, tombstone, .. } = RevisionKey::from_bytes(&pair.key).at("a row")?;
    let is_bump = pair.value.is_empty();
    match KeyValue::decode(Bytes::from(pair.value)) {
        Ok(KeyValue { key, .. }) if tombstone || is_bump => {
            Ok(KeyValue { key, mod_revision: main, ..KeyValue::default() })
        }
        Ok(change) if change.mod_revision == main && change.version > 0 => Ok(change),
        _ => refuse!("the row of revision {main} is damaged"),
    }
}

/// Returns key and value of the row for a change. `sub` is its position in its revision.
pub(crate) fn encode_row(change: &KeyValue, sub: i64) -> (Vec<u8>, Vec<u8>) {
    let tombstone = change.version == 0;
    let value = match tombstone {
        true => KeyValue { key: change.key.clone(), ..KeyValue::default() }.encode_to_vec(),
        false => change.encode_to_vec(),
    };
    (RevisionKey { main: change.mod_revision, sub, tombstone }.to_bytes(), value)
}

/// The position of a snapshot in the history of its cluster.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct SnapshotFacts {
    /// Newest revision.
    pub revision: i64,
    /// Index of the last entry in it.
    pub index: u64,
    /// Term of that entry; 0 for etcd 3.4.
    pub term: u64,
    /// The members.
    pub members: Vec<Member>,
    /// Ids of the leases.
    pub leases: Vec<i64>,
    /// The changes of the newest revision; none if a compaction may have removed one of them.
    pub last_changes: Vec<KeyValue>,
    /// The verified SHA-256 of the snapshot; a copied database has none.
    pub hash: Option<[u8; 32]>,
}

impl SnapshotFacts {
    /// Reads and checks a whole file.
    pub fn read(path: &Path, meter: &Meter) -> Result<Self> {
        let (mut database, hash) =
            Database::open_snapshot(path, &path.display().to_string(), meter)?;
        let (mut last_changes, meta) = (Vec::<KeyValue>::new(), database.meta);
        let revision = database.changes(&mut |change| {
            if last_changes.last().is_some_and(|last| last.mod_revision != change.mod_revision) {
                last_changes.clear();
            }
            last_changes.extend((Some(change.mod_revision) > meta.compacted()).then_some(change));
            Ok(())
        })?;
        Ok(Self {
            revision,
            index: meta.consistent_index.unwrap_or(0),
            term: meta.term.unwrap_or(0),
            members: database.members()?,
            leases: database.leases()?.into_keys().collect(),
            last_changes,
            hash,
        })
    }
}
