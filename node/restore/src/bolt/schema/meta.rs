//! The rows of the bucket `meta`.

use super::revision::{RevisionError, RevisionKey};

const CONSISTENT_INDEX: &[u8] = b"consistent_index";
const FINISHED_COMPACT: &[u8] = b"finishedCompactRev";
const SCHEDULED_COMPACT: &[u8] = b"scheduledCompactRev";
const TERM: &[u8] = b"term";

/// Progress of the database: the last applied log entry, and the last compactions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MetaRows {
    /// `consistent_index`: index of the last log entry that was applied to the database.
    pub consistent_index: Option<u64>,
    /// `term`: term of the log entry at `consistent_index`. etcd 3.5 and later write it.
    pub term: Option<u64>,
    /// `scheduledCompactRev`: revision of the last compaction that was requested.
    pub scheduled_compact: Option<i64>,
    /// `finishedCompactRev`: revision of the last compaction that has finished.
    pub finished_compact: Option<i64>,
}

/// Why a row of the bucket is invalid.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
pub enum MetaError {
    /// A number is not 8 bytes long.
    #[error("{name} has {bytes} bytes, not 8")]
    Number {
        /// Key of the row.
        name: &'static str,
        /// Length of its value in bytes.
        bytes: usize,
    },
    /// The value is not a revision.
    #[error("the revision of a compaction is invalid")]
    Revision(#[from] RevisionError),
}

impl MetaRows {
    /// The revision of the last compaction. A requested one is valid even if it was not finished.
    pub fn compacted(&self) -> Option<i64> {
        self.scheduled_compact.max(self.finished_compact)
    }

    /// Returns the rows that exist, ascending by key.
    pub fn rows(&self) -> impl Iterator<Item = (&'static [u8], Vec<u8>)> {
        let Self { consistent_index, term, scheduled_compact, finished_compact } = *self;
        let encode_number = |value: u64| value.to_be_bytes().to_vec();
        let encode_revision = |main| RevisionKey { main, sub: 0, tombstone: false }.to_bytes();
        [
            (CONSISTENT_INDEX, consistent_index.map(encode_number)),
            (FINISHED_COMPACT, finished_compact.map(encode_revision)),
            (SCHEDULED_COMPACT, scheduled_compact.map(encode_revision)),
            (TERM, term.map(encode_number)),
        ]
        .into_iter()
        .filter_map(|(name, value)| Some((name, value?)))
    }

    /// Decodes a row into its field; ignores rows with other names (`confState`, `storageVersion`).
    ///
    /// # Errors
    /// An invalid value.
    pub fn read_row(&mut self, key: &[u8], value: &[u8]) -> Result<(), MetaError> {
        match key {
            CONSISTENT_INDEX => {
                self.consistent_index = Some(decode_number("consistent_index", value)?)
            }
            TERM => self.term = Some(decode_number("term", value)?),
            SCHEDULED_COMPACT => {
                self.scheduled_compact = Some(RevisionKey::from_bytes(value)?.main);
            }
            FINISHED_COMPACT => self.finished_compact = Some(RevisionKey::from_bytes(value)?.main),
            _ => {}
        }
        Ok(())
    }
}

fn decode_number(name: &'static str, value: &[u8]) -> Result<u64, MetaError> {
    let error = MetaError::Number { name, bytes: value.len() };
    value.try_into().map(u64::from_be_bytes).map_err(|_| error)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_are_sorted_and_read_back() {
        let all = MetaRows {
            consistent_index: Some(u64::MAX),
            term: Some(2),
            scheduled_compact: Some(9),
            finished_compact: Some(8),
        };
        for rows in [all, MetaRows::default(), MetaRows { term: None, ..all }] {
            let written: Vec<_> = rows.rows().collect();
            assert!(written.is_sorted());
            let mut read = MetaRows::default();
            for (key, value) in &written {
                read.read_row(key, value).unwrap();
            }
            assert_eq!(read, rows);
        }
    }

    #[test]
    fn unknown_rows_are_ignored_and_invalid_ones_rejected() {
        let mut rows = MetaRows::default();
        assert_eq!(rows.read_row(b"confState", b"{}"), Ok(()));
        assert_eq!(rows.read_row(b"term", b"7"), Err(MetaError::Number { name: "term", bytes: 1 }));
        assert!(rows.read_row(b"finishedCompactRev", b"7").is_err());
        assert_eq!(rows, MetaRows::default());
    }
}
