//! Writes and reads the log of a new cluster, in the format of etcd's WAL.
//!
//! ```text
//!  ┌────────────────────────────┬────────────────────┬─────────────────────┐
//!  │ length u64, little endian; │ record: kind, crc, │ padding to a        │  repeated;
//!  │ top byte: see below        │ data               │ multiple of 8 bytes │  length 0: the end
//!  └────────────────────────────┴────────────────────┴─────────────────────┘
//!   crc 0 · metadata · snapshot 0 · one entry per member · hard state · snapshot at the last entry
//! ```
//!
//! The length's top byte is 0x80 + the number of padding bytes, or 0 without padding.
//!
//! A record's crc covers the data of all records up to this one. So it also detects records in a
//! wrong order.
//!
//! Source: `etcd-io/etcd server/storage/wal/{encoder,decoder,wal}.go`.

use std::io::{self, Read, Write};
use std::path::Path;

use node_protocol::identity::FirstMember;
use node_protocol::{ClusterId, MemberId};
use prost::Message;

use super::wire::{
    ADD_VOTER, CONF_CHANGE, ConfChange, Entry, HardState, LogSnapshot, Metadata, Record, kind,
};
use super::{FIRST_TERM, snap};
use crate::bolt::schema;
use crate::files::Files;

/// Name of the first log file.
pub const FIRST_FILE: &str = "0000000000000000-0000000000000000.wal";

/// Extension of log files.
pub const EXTENSION: &str = "wal";

/// Length of each log file in bytes; etcd fills the unused part with zeros.
pub const FILE_BYTES: u64 = 64 * 1000 * 1000;

/// Maximum length of a record in bytes. The records of a new cluster have a few hundred bytes.
const MAX_RECORD_BYTES: u64 = 1 << 20;

/// Number of bits for a record's length; the top byte contains the number of padding bytes.
const LENGTH_BITS: u64 = 56;

/// Bytes 8 to 10 of every log file that etcd writes, after the length of the first record: the
/// protobuf tag and the value of its kind, which is [`kind::CRC`], and the tag of its crc.
const FIRST_BYTES: [u8; 3] = [0x08, kind::CRC as u8, 0x10];

/// Whether a `.wal` file was written by etcd, not by raft-node.
///
/// # Errors
/// I/O errors.
pub fn is_etcd_log(files: &dyn Files, path: &Path) -> io::Result<bool> {
    let mut first = [0; 8 + FIRST_BYTES.len()];
    match files.open(path)?.read_exact(&mut first) {
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(false),
        read => read.map(|()| first[8..] == FIRST_BYTES),
    }
}

/// Splits the eight bytes before a record into the record's length and that of its padding.
#[must_use]
pub fn split_length(field: u64) -> (u64, u64) {
    let padding = if field >> 63 == 1 { (field >> LENGTH_BITS) & 7 } else { 0 };
    (field & ((1 << LENGTH_BITS) - 1), padding)
}

/// Why a log is not that of a new cluster.
#[derive(Debug, thiserror::Error)]
pub enum LogError {
    /// The file is damaged.
    #[error("the log is damaged after {records} records: {reason}")]
    Damaged {
        /// Number of valid records before the damage.
        records: usize,
        /// Description of the damage.
        reason: String,
    },
    /// The member has run: the log contains more than the first members.
    #[error("the member has run: {0}")]
    HasRun(String),
    /// The file could not be read.
    #[error("failed to read the log")]
    Io(#[from] io::Error),
}

/// The content of a new cluster's log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InitialLog {
    /// Id of the member that the log belongs to.
    pub member: MemberId,
    /// Id of its cluster.
    pub cluster: ClusterId,
    /// All members, in the order of their entries. Each has one entry, so the last entry's index is
    /// the number of members.
    pub members: Vec<FirstMember>,
}

impl InitialLog {
    /// Writes the whole log without the zeros at the end of the file.
    ///
    /// # Errors
    /// Errors of `out`.
    pub fn write(&self, out: &mut dyn Write) -> io::Result<()> {
        let Self { member, cluster, members } = self;
        let mut log = Writer::begin(out)?;
        log.write_message(kind::METADATA, &Metadata { member: member.0, cluster: cluster.0 })?;
        let mut snapshot = LogSnapshot::default();
        log.write_message(kind::SNAPSHOT, &snapshot)?;
        for (first, index) in members.iter().zip(1..) {
            let row = schema::Member {
                id: first.id.0,
                peer_urls: first.peer_urls.clone(),
                name: first.name.clone(),
                ..schema::Member::default()
            };
            let change =
                ConfChange { member: first.id.0, context: Some(row.value()), ..Default::default() };
            let data = Some(change.encode_to_vec());
            log.write_message(
                kind::ENTRY,
                &Entry { kind: CONF_CHANGE, term: FIRST_TERM, index, data },
            )?;
        }
        let commit = members.len() as u64;
        // Like etcdutl, write a vote for the first member.
        let vote = members.first().map_or(0, |first| first.id.0);
        log.write_message(kind::STATE, &HardState { term: FIRST_TERM, vote, commit })?;
        snapshot.index = commit;
        snapshot.term = FIRST_TERM;
        snapshot.conf_state = Some(snap::conf_state(members));
        log.write_message(kind::SNAPSHOT, &snapshot)
    }

    /// Reads the first file of a log.
    ///
    /// # Errors
    /// A damaged file, and a log that contains more than the first members.
    pub fn read(from: &mut dyn Read) -> Result<Self, LogError> {
        let mut log = Reader { from, crc: 0, records: 0 };
        let mut metadata = None;
        let mut members = Vec::new();
        let mut last_snapshot = 0;
        while let Some((kind, data)) = log.read_record()? {
            match kind {
                kind::CRC => {}
                kind::METADATA => metadata = Some(log.decode::<Metadata>(&data)?),
                kind::ENTRY => {
                    let entry: Entry = log.decode(&data)?;
                    members.push(log.first_member(entry, members.len() as u64 + 1)?);
                }
                kind::STATE => {
                    let HardState { term, .. } = log.decode(&data)?;
                    if term != FIRST_TERM {
                        return Err(LogError::HasRun(format!("the log has term {term}")));
                    }
                }
                kind::SNAPSHOT => last_snapshot = log.decode::<LogSnapshot>(&data)?.index,
                other => return Err(log.damaged(format!("a record is of the kind {other}"))),
            }
        }
        let metadata = metadata.ok_or_else(|| log.damaged("it has no metadata record"))?;
        if members.is_empty() || last_snapshot != members.len() as u64 {
            let reason =
                format!("it has {} members but a snapshot at entry {last_snapshot}", members.len());
            return Err(LogError::HasRun(reason));
        }
        let (member, cluster) = (MemberId(metadata.member), ClusterId(metadata.cluster));
        if members.iter().all(|first: &FirstMember| first.id != member) {
            return Err(log.damaged(format!("its own member {member} is not in its member list")));
        }
        Ok(Self { member, cluster, members })
    }
}

/// Writes the records of one file of a log.
pub struct Writer<'a> {
    out: &'a mut dyn Write,
    crc: u32,
}

impl<'a> Writer<'a> {
    /// Begins the first file.
    ///
    /// # Errors
    /// Errors of `out`.
    pub fn begin(out: &'a mut dyn Write) -> io::Result<Self> {
        let mut log = Self { out, crc: 0 };
        log.write_record(kind::CRC, None)?;
        Ok(log)
    }

    /// Writes a record of one of the types in [`kind`].
    ///
    /// # Errors
    /// Errors of the output.
    pub fn write_message(&mut self, kind: i64, message: &impl Message) -> io::Result<()> {
        self.write_record(kind, Some(message.encode_to_vec()))
    }

    /// Writes a record with its length, the running crc and the padding.
    fn write_record(&mut self, kind: i64, data: Option<Vec<u8>>) -> io::Result<()> {
        self.crc = crc32c::crc32c_append(self.crc, data.as_deref().unwrap_or_default());
        let record = Record { kind, crc: self.crc, data }.encode_to_vec();
        let length = record.len() as u64;
        let padding = length.wrapping_neg() % 8;
        let padding_byte = if padding == 0 { 0 } else { (0x80 | padding) << LENGTH_BITS };
        self.out.write_all(&(length | padding_byte).to_le_bytes())?;
        self.out.write_all(&record)?;
        self.out.write_all(&[0; 8][..padding as usize])
    }
}

struct Reader<'a> {
    from: &'a mut dyn Read,
    crc: u32,
    records: usize,
}

impl Reader<'_> {
    fn damaged(&self, reason: impl Into<String>) -> LogError {
        LogError::Damaged { records: self.records, reason: reason.into() }
    }

    /// Reads the next record's kind and data; `None` at the end.
    fn read_record(&mut self) -> Result<Option<(i64, Vec<u8>)>, LogError> {
        let mut length = [0; 8];
        match self.from.read_exact(&mut length) {
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Ok(None),
            read => read?,
        }
        let length = u64::from_le_bytes(length);
        if length == 0 {
            return Ok(None);
        }
        let (length, padding) = split_length(length);
        if length > MAX_RECORD_BYTES {
            return Err(self.damaged(format!("a record of {length} bytes")));
        }
        let mut bytes = vec![0; (length + padding) as usize];
        self.from.read_exact(&mut bytes)?;
        bytes.truncate(length as usize);
        let Record { kind, crc, data } =
            Record::decode(&*bytes).map_err(|error| self.damaged(error.to_string()))?;
        let data = data.unwrap_or_default();
        if kind != kind::CRC {
            self.crc = crc32c::crc32c_append(self.crc, &data);
        }
        if crc != self.crc {
            return Err(self.damaged("the crc of a record is wrong"));
        }
        self.records += 1;
        Ok(Some((kind, data)))
    }

    fn decode<M: Message + Default>(&self, data: &[u8]) -> Result<M, LogError> {
        M::decode(data).map_err(|error| self.damaged(error.to_string()))
    }

    /// Decodes an entry that adds a first member; any other entry means that the cluster has run.
    fn first_member(&self, entry: Entry, expected: u64) -> Result<FirstMember, LogError> {
        let Entry { kind, term, index, data } = entry;
        if kind != CONF_CHANGE || term != FIRST_TERM || index != expected {
            let reason = format!("entry {index} of term {term} does not add a first member");
            return Err(LogError::HasRun(reason));
        }
        let change: ConfChange = self.decode(&data.unwrap_or_default())?;
        if change.kind != ADD_VOTER {
            return Err(LogError::HasRun(format!("entry {index} changes a member")));
        }
        let (key, context) = (schema::member_key(change.member), change.context);
        let member = schema::Member::from_row(&key, &context.unwrap_or_default())
            .map_err(|error| self.damaged(error.to_string()))?;
        let schema::Member { id, peer_urls, name, is_learner, client_urls: _ } = member;
        if is_learner {
            return Err(LogError::HasRun(format!("entry {index} adds a learner")));
        }
        Ok(FirstMember { id: MemberId(id), name, peer_urls })
    }
}

#[cfg(test)]
mod tests {
    use node_protocol::identity::{InitialCluster, cluster_id};

    use super::*;

    fn initial_log() -> InitialLog {
        let line = "m1=http://127.0.0.1:2380,m2=http://127.0.0.2:2380,m3=http://127.0.0.3:2380";
        let members = InitialCluster::parse(line).unwrap().members("etcd-cluster-1");
        let member = members.iter().find(|member| member.name == "m1").unwrap().id;
        let cluster = cluster_id(members.iter().map(|member| member.id));
        InitialLog { member, cluster, members }
    }

    fn bytes(initial_log: &InitialLog) -> Vec<u8> {
        let mut bytes = Vec::new();
        initial_log.write(&mut bytes).unwrap();
        bytes
    }

    #[test]
    fn a_log_can_be_read_with_and_without_zeros_at_the_end() {
        let mut written = bytes(&initial_log());
        // etcdutl 3.5.30 writes the same length for these three members.
        assert_eq!(written.len(), 544);
        assert_eq!(InitialLog::read(&mut &*written).unwrap(), initial_log());
        written.resize(4096, 0);
        assert_eq!(InitialLog::read(&mut &*written).unwrap(), initial_log());
    }

    #[test]
    fn a_flipped_bit_is_detected_or_has_no_effect() {
        let written = bytes(&initial_log());
        for at in 0..written.len() * 8 {
            let mut flipped = written.clone();
            flipped[at / 8] ^= 1 << (at % 8);
            let read = InitialLog::read(&mut &*flipped);
            // A changed padding byte has no effect.
            assert!(
                read.as_ref().map_or(true, |read| *read == initial_log()),
                "bit {at}: {read:?}"
            );
        }
    }

    #[test]
    fn the_log_of_a_member_that_has_run_is_rejected() {
        for (kind, message, expected) in [
            (
                kind::ENTRY,
                Entry { kind: 0, term: 2, index: 4, data: None }.encode_to_vec(),
                "the member has run: entry 4 of term 2 does not add a first member",
            ),
            (
                kind::STATE,
                HardState { term: 7, vote: 1, commit: 3 }.encode_to_vec(),
                "the member has run: the log has term 7",
            ),
        ] {
            let mut written = bytes(&initial_log());
            let crc = {
                let mut log = Reader { from: &mut &*written, crc: 0, records: 0 };
                while log.read_record().unwrap().is_some() {}
                log.crc
            };
            Writer { out: &mut written, crc }.write_record(kind, Some(message)).unwrap();
            let error = InitialLog::read(&mut &*written).unwrap_err();
            assert_eq!(error.to_string(), expected);
        }
    }
}
