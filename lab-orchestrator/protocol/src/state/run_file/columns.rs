//! Orders the bytes of many events so that gzip compresses them well.
//!
//! Events of the same kind and length are the rows of one table. Most bytes of a row are equal or
//! near to those of the row before. So a table stores the differences, column by column.

use crate::Numbered;
use serde::{Deserialize, Serialize};

/// A list of events.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Columns {
    /// For each event, its sequence number minus that of the event before.
    seq_steps: Vec<u64>,
    /// For each event, its time minus that of the event before, in microseconds.
    time_steps: Vec<u64>,
    /// For each event, the index of its table.
    table_indexes: Vec<u64>,
    tables: Vec<Table>,
}

#[derive(Debug, Serialize, Deserialize)]
struct Table {
    /// Length of a row in bytes.
    width: usize,
    bytes: Vec<u8>,
}

impl Columns {
    pub(super) fn of(events: &[Numbered]) -> Self {
        let mut columns = Self::default();
        let (mut seq, mut at_micros) = (0, 0);
        for event in events {
            columns.seq_steps.push(event.seq.wrapping_sub(seq));
            columns.time_steps.push(event.at_micros.wrapping_sub(at_micros));
            (seq, at_micros) = (event.seq, event.at_micros);
            let row = postcard::to_vec(&event.event).expect("every event has an encoding");
            // The first byte is the kind of the event.
            let fits = |table: &Table| table.width == row.len() && table.bytes[0] == row[0];
            let index = columns.tables.iter().position(fits).unwrap_or(columns.tables.len());
            match columns.tables.get_mut(index) {
                Some(table) => table.bytes.extend(row),
                None => columns.tables.push(Table { width: row.len(), bytes: row }),
            }
            columns.table_indexes.push(index as u64);
        }
        for Table { width, bytes } in &mut columns.tables {
            let rows = std::mem::take(bytes);
            for column in 0..*width {
                let mut before = 0;
                for row in rows.chunks(*width) {
                    bytes.push(row[column].wrapping_sub(before));
                    before = row[column];
                }
            }
        }
        columns
    }

    /// Passes the events to `receive`, in order. Returns `None` if an event cannot be read.
    pub(super) fn read(&self, mut receive: impl FnMut(Numbered)) -> Option<()> {
        // For each table: the number of rows that were read, and the last of these rows.
        let mut cursors = vec![(0, Vec::new()); self.tables.len()];
        let (mut seq, mut at_micros) = (0_u64, 0_u64);
        for (position, index) in self.table_indexes.iter().enumerate() {
            seq = seq.wrapping_add(*self.seq_steps.get(position)?);
            at_micros = at_micros.wrapping_add(*self.time_steps.get(position)?);
            let index = usize::try_from(*index).ok()?;
            let Table { width, bytes } = self.tables.get(index)?;
            let (done, row) = &mut cursors[index];
            let height = bytes.len().checked_div(*width).filter(|height| *done < *height)?;
            row.resize(*width, 0_u8);
            for (byte, column) in row.iter_mut().zip(bytes.chunks(height)) {
                *byte = byte.wrapping_add(column[*done]);
            }
            *done += 1;
            receive(Numbered { seq, at_micros, event: postcard::from_bytes(row).ok()? });
        }
        Some(())
    }
}
