//! A view of the state: one read transaction with all tables open.

use std::sync::Arc;

use redb::{ReadOnlyTable, ReadableDatabase};

use crate::kv::Table;

use super::{
    checksums::TableChecksums,
    damage::OpenDatabase,
    schema::{Applied, table_definition},
};

/// The state at one moment, with all entries up to `applied` and none after.
pub(super) struct View {
    /// In the order of [`Table::ALL`].
    tables: [StoredTable; Table::ALL.len()],
    pub(super) applied: Applied,
    /// Expected number and checksum of the rows in each table.
    pub(super) checksums: TableChecksums,
    /// redb refuses reads after the database is closed, so each view keeps it open. Declared last,
    /// so that it is dropped last.
    _database: Arc<OpenDatabase>,
}

pub(super) type StoredTable = ReadOnlyTable<&'static [u8], &'static [u8]>;

impl std::fmt::Debug for View {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("View").field("applied", &self.applied).finish_non_exhaustive()
    }
}

impl View {
    pub(super) fn new(
        database: &Arc<OpenDatabase>,
        applied: Applied,
        checksums: TableChecksums,
    ) -> Result<Self, redb::Error> {
        let transaction = database.begin_read()?;
        let open = |table| transaction.open_table(table_definition(table));
        let tables = [
            open(Table::Rows)?,
            open(Table::Leases)?,
            open(Table::Sessions)?,
            open(Table::Members)?,
            open(Table::Meta)?,
        ];
        Ok(Self { tables, applied, checksums, _database: Arc::clone(database) })
    }

    pub(super) fn table(&self, table: Table) -> &StoredTable {
        &self.tables[table as usize]
    }

    /// Returns all rows of a table, in key order.
    pub(super) fn range_all(&self, table: Table) -> Result<StoredRange, redb::StorageError> {
        self.table(table).range::<&[u8]>(..)
    }
}

pub(super) type StoredRange = redb::Range<'static, &'static [u8], &'static [u8]>;
