//! Row counts and checksums per table, kept independently of redb.
//!
//! If a bit flips while the member runs, redb may no longer find some rows or a whole table. The
//! next transaction then writes pages without those rows but with correct checksums. To detect
//! this, the member keeps its own [`TableChecksum`] of each table: it is updated with every change,
//! stored in every transaction, and compared whenever a table is read completely.

use std::path::Path;

use crate::kv::Table;

use super::{
    error::StateError,
    schema::{Applied, CHECKSUM_BYTES, Identity, checksum, take, take_u64},
};

/// Number and checksum of the rows of a table. It does not depend on the order of the rows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct TableChecksum {
    pub(super) rows: u64,
    /// Sum of the hashes of all rows.
    sum: u64,
}

/// Length of a stored checksum, in bytes: rows u64, sum u64, little-endian.
const TABLE_CHECKSUM_BYTES: usize = 16;

/// Hash of one row. `stored` is its value, preceded by the checksum.
fn hash(key: &[u8], stored: &[u8]) -> u64 {
    let sum = stored.first_chunk::<CHECKSUM_BYTES>().map_or(0, |sum| u32::from_le_bytes(*sum));
    // The finalizer of SplitMix64. It spreads the bits, so that different rows rarely have the same
    // sum.
    let mut mixed = (u64::from(crc32c::crc32c(key)) << 32 | u64::from(sum)) ^ 0x9e37_79b9_7f4a_7c15;
    mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    mixed ^ (mixed >> 31)
}

impl TableChecksum {
    fn add(&mut self, key: &[u8], stored: &[u8]) {
        self.rows = self.rows.wrapping_add(1);
        self.sum = self.sum.wrapping_add(hash(key, stored));
    }

    fn remove(&mut self, key: &[u8], stored: &[u8]) {
        self.rows = self.rows.wrapping_sub(1);
        self.sum = self.sum.wrapping_sub(hash(key, stored));
    }
}

/// The checksums of all tables.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct TableChecksums([TableChecksum; Table::ALL.len()]);

impl TableChecksums {
    /// Adds a row of `table`.
    pub(super) fn add(&mut self, table: Table, key: &[u8], stored: &[u8]) {
        self.0[table as usize].add(key, stored);
    }

    /// Removes a row of `table`.
    pub(super) fn remove(&mut self, table: Table, key: &[u8], stored: &[u8]) {
        self.0[table as usize].remove(key, stored);
    }

    pub(super) fn of(&self, table: Table) -> TableChecksum {
        self.0[table as usize]
    }

    /// Encodes the checksums of the tables, followed by one checksum over them, `identity` and
    /// `applied`.
    pub(super) fn encode(&self, identity: Identity, applied: &Applied) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(TABLE_CHECKSUM_BYTES * self.0.len() + CHECKSUM_BYTES);
        for TableChecksum { rows, sum } in &self.0 {
            bytes.extend_from_slice(&rows.to_le_bytes());
            bytes.extend_from_slice(&sum.to_le_bytes());
        }
        let checksum = header_checksum(&bytes, identity, applied);
        bytes.extend_from_slice(&checksum);
        bytes
    }

    /// Decodes stored checksums. Returns `None` if the checksum does not match this header.
    pub(super) fn decode(mut bytes: &[u8], identity: Identity, applied: &Applied) -> Option<Self> {
        let rest = &mut bytes;
        let stored = take(rest, TABLE_CHECKSUM_BYTES * Table::ALL.len())?;
        if *rest != header_checksum(stored, identity, applied) {
            return None;
        }
        let mut checksums = Self::default();
        let rest = &mut &*stored;
        for table_checksum in &mut checksums.0 {
            *table_checksum = TableChecksum { rows: take_u64(rest)?, sum: take_u64(rest)? };
        }
        Some(checksums)
    }
}

fn header_checksum(
    checksums: &[u8],
    identity: Identity,
    applied: &Applied,
) -> [u8; CHECKSUM_BYTES] {
    checksum(checksums, &[identity.encode(), applied.encode()].concat())
}

/// Checks a table while it is read from the first row to the last.
#[derive(Debug)]
pub(super) struct ChecksumVerifier {
    table: Table,
    last: Vec<u8>,
    found: TableChecksum,
}

impl ChecksumVerifier {
    pub(super) fn new(table: Table) -> Self {
        Self { table, last: Vec::new(), found: TableChecksum::default() }
    }

    /// Adds the next row. `path` is used in errors only.
    pub(super) fn add_row(
        &mut self,
        path: &Path,
        key: &[u8],
        stored: &[u8],
    ) -> Result<(), StateError> {
        if self.found.rows > 0 && key <= &self.last[..] {
            return Err(self.corrupt(path, &format!("row {key:02x?} is out of order")));
        }
        self.last.clear();
        self.last.extend_from_slice(key);
        self.found.add(key, stored);
        Ok(())
    }

    /// Finishes the check: the rows read must match the checksum `stored`.
    pub(super) fn finish(&self, path: &Path, stored: TableChecksum) -> Result<(), StateError> {
        if self.found == stored {
            return Ok(());
        }
        let what = match (self.found.rows, stored.rows) {
            (found, stored) if found == stored => "a row has an outdated value".to_owned(),
            (found, stored) => format!("{found} rows instead of {stored}"),
        };
        Err(self.corrupt(path, &what))
    }

    fn corrupt(&self, path: &Path, what: &str) -> StateError {
        let reason = format!("{what} in table {:?}", self.table);
        StateError::Corrupt { path: path.to_path_buf(), reason }
    }
}

#[cfg(test)]
mod tests {
    use node_protocol::{ClusterId, Index, MemberId, Term};
    use raft::eraftpb::ConfState;

    use super::*;

    const IDENTITY: Identity = Identity { cluster_id: ClusterId(1), member_id: MemberId(2) };

    fn applied(index: u64) -> Applied {
        Applied { index: Index(index), term: Term(3), conf_state: ConfState::default() }
    }

    #[test]
    fn removing_all_rows_in_any_order_gives_the_empty_checksum() {
        // The first four bytes of a stored value are its checksum. This test uses arbitrary bytes
        // instead.
        let mut table_checksum = TableChecksum::default();
        table_checksum.add(b"a", b"sum-one");
        let one = table_checksum;
        table_checksum.add(b"b", b"mus-two");
        table_checksum.remove(b"a", b"sum-one");
        assert_ne!(table_checksum, one);
        table_checksum.remove(b"b", b"mus-two");
        assert_eq!(table_checksum, TableChecksum::default());
    }

    #[test]
    fn stored_checksums_are_valid_only_with_their_own_header() {
        let mut checksums = TableChecksums::default();
        checksums.add(Table::Leases, b"a", b"sum-one");
        let bytes = checksums.encode(IDENTITY, &applied(7));
        assert_eq!(bytes.len(), 5 * 16 + 4, "five tables and a checksum");
        assert_eq!(TableChecksums::decode(&bytes, IDENTITY, &applied(7)), Some(checksums));
        assert_eq!(TableChecksums::decode(&bytes, IDENTITY, &applied(8)), None);
        for bit in 0..8 * bytes.len() {
            let mut flipped = bytes.clone();
            flipped[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(TableChecksums::decode(&flipped, IDENTITY, &applied(7)), None);
        }
        assert_eq!(TableChecksums::decode(&bytes[1..], IDENTITY, &applied(7)), None);
    }
}
