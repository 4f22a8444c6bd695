//! Turns changes in the order of their revisions into existing keys in the order of their bytes.
//!
//! Sorted runs go to temporary files and are merged, so that the keys need not fit into memory.

use std::collections::BTreeMap;

use bytes::Bytes;
use etcd_api::mvccpb::KeyValue;
use prost::Message as _;

use crate::error::{At as _, Result};
use crate::spool::Spool;

/// A run ends when it has about this many bytes in memory.
const RUN_BYTES: usize = 64 << 20;

/// Estimated memory of an entry of the map, without its key and value.
const ENTRY_BYTES: usize = 128;

/// The keys of one moment.
#[derive(Debug, Default)]
pub struct SortedKeys {
    /// Oldest first.
    runs: Vec<Spool>,
    open: BTreeMap<Vec<u8>, Vec<u8>>,
    open_bytes: usize,
}

impl SortedKeys {
    pub(super) fn add(&mut self, change: &KeyValue) -> Result<()> {
        let value = change.encode_to_vec();
        self.open_bytes += ENTRY_BYTES + change.key.len() + value.len();
        self.open.insert(change.key.to_vec(), value);
        if self.open_bytes < RUN_BYTES { Ok(()) } else { self.end_run() }
    }

    pub(super) fn end_run(&mut self) -> Result<()> {
        let mut run = Spool::default();
        std::mem::take(&mut self.open).into_iter().try_for_each(|(key, it)| run.push(key, it))?;
        self.runs.push(run);
        self.open_bytes = 0;
        Ok(())
    }

    /// Returns the pairs, ascending by key.
    pub fn iter(&self) -> impl Iterator<Item = Result<KeyValue>> {
        let mut runs: Vec<_> = self.runs.iter().map(|run| run.pairs().peekable()).collect();
        let newest = std::iter::from_fn(move || {
            // An error has no key, and so comes first.
            let heads = runs.iter_mut().filter_map(|run| run.peek());
            let lowest = heads.map(|head| head.as_ref().ok().map(|it| &it.key)).min()?.cloned();
            runs.iter_mut().fold(None, |older, run| {
                run.next_if(|head| head.as_ref().ok().map(|it| &it.key) == lowest.as_ref())
                    .or(older)
            })
        });
        newest
            .map(|pair| KeyValue::decode(Bytes::from(pair?.value)).at("a temporary file"))
            .filter(|pair| !matches!(pair, Ok(KeyValue { version: 0, .. })))
    }
}
