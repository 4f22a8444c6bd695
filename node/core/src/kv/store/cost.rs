//! Measures, in steps, how much data a transaction would read. A small request can name the same
//! large range thousands of times, so it is measured before it is proposed.

use bytes::Bytes;
use etcd_api::etcdserverpb::{RequestOp, TxnRequest, compare::CompareTarget, request_op::Request};

use super::Store;
use super::range::{KEY_OVERHEAD_BYTES, keys_to_read};
use super::reading::STEP_BYTES;
use crate::kv::error::RowsError;
use crate::kv::keys::KeyRange;
use crate::kv::row::RowKey;

/// What a transaction reads, in bytes. Nested transactions count with both their branches.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TxnCost {
    /// The keys that its comparisons examine, on every member.
    pub compared: usize,
    /// The keys in the response of its larger branch.
    pub returned: usize,
    /// The values that puts with `ignore_value` write again, in its larger branch.
    pub copied: usize,
}

/// A part of [`TxnCost`]. The number is that of the branch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Purpose {
    Compare,
    Return(usize),
    Copy(usize),
}

/// A range that is not measured yet.
#[derive(Debug)]
struct Item {
    purpose: Purpose,
    range: KeyRange,
    /// Revision of the read; 0 or less for the current one.
    revision: i64,
    has_values: bool,
    max_keys: usize,
}

/// A measurement in progress.
#[derive(Debug, Default)]
pub struct Measuring {
    items: Vec<Item>,
    compared: usize,
    returned: [usize; 2],
    copied: [usize; 2],
}

impl Measuring {
    /// Begins to measure a transaction.
    pub fn new(request: &TxnRequest) -> Self {
        let mut this = Self::default();
        this.add_txn(request, None);
        this
    }

    fn add(&mut self, purpose: Purpose, key: &Bytes, end: &Bytes, has_values: bool) -> &mut Item {
        let range = KeyRange::new(key, end);
        self.items.push_mut(Item { purpose, range, revision: 0, has_values, max_keys: usize::MAX })
    }

    fn add_txn(&mut self, request: &TxnRequest, branch: Option<usize>) {
        for compare in &request.compare {
            let has_values = compare.target == i32::from(CompareTarget::Value);
            if has_values || !compare.range_end.is_empty() {
                self.add(Purpose::Compare, &compare.key, &compare.range_end, has_values);
            }
        }
        self.add_branch(&request.success, branch.unwrap_or(0));
        self.add_branch(&request.failure, branch.unwrap_or(1));
    }

    fn add_branch(&mut self, ops: &[RequestOp], branch: usize) {
        let (returns, no_end) = (Purpose::Return(branch), &Bytes::new());
        for op in ops.iter().filter_map(|op| op.request.as_ref()) {
            match op {
                Request::RequestRange(get) if !get.count_only => {
                    let item = self.add(returns, &get.key, &get.range_end, !get.keys_only);
                    (item.revision, item.max_keys) = (get.revision, keys_to_read(get));
                }
                Request::RequestPut(put) => {
                    if put.prev_kv {
                        self.add(returns, &put.key, no_end, true);
                    }
                    if put.ignore_value {
                        self.add(Purpose::Copy(branch), &put.key, no_end, true);
                    }
                }
                Request::RequestDeleteRange(delete) if delete.prev_kv => {
                    self.add(returns, &delete.key, &delete.range_end, true);
                }
                Request::RequestTxn(nested) => self.add_txn(nested, Some(branch)),
                Request::RequestRange(_) | Request::RequestDeleteRange(_) => {}
            }
        }
    }

    /// Returns the highest possible cost, without a look at the store. `key_bytes` is the largest
    /// size of one key with its value, and `all_bytes` that of all keys.
    pub fn at_most(&self, key_bytes: usize, all_bytes: usize) -> TxnCost {
        let mut sums = Self::default();
        for item in &self.items {
            let is_one_key = matches!(item.range, KeyRange::Key(_));
            sums.count(item.purpose, if is_one_key { key_bytes.min(all_bytes) } else { all_bytes });
        }
        sums.cost()
    }

    fn count(&mut self, purpose: Purpose, bytes: usize) {
        let sum = match purpose {
            Purpose::Compare => &mut self.compared,
            Purpose::Return(branch) => &mut self.returned[branch],
            Purpose::Copy(branch) => &mut self.copied[branch],
        };
        *sum = sum.saturating_add(bytes);
    }

    /// The cost that is measured so far.
    pub fn cost(&self) -> TxnCost {
        let larger = |[success, failure]: [usize; 2]| success.max(failure);
        let (returned, copied) = (larger(self.returned), larger(self.copied));
        TxnCost { compared: self.compared, returned, copied }
    }

    /// Measures about [`STEP_BYTES`]. Returns whether the measurement is complete.
    pub fn step(&mut self, store: &Store) -> Result<bool, RowsError> {
        let mut work_bytes = 0;
        while let Some(mut item) = self.items.pop() {
            let revision = if item.revision > 0 { item.revision } else { store.revision };
            let before = RowKey::first_of(revision.saturating_add(1));
            let range = item.range.clone();
            for (key, version) in store.index.scan(&range, before) {
                if item.max_keys == 0 {
                    break;
                }
                if work_bytes >= STEP_BYTES {
                    self.items.push(Item { range: range.rest_from(key), ..item });
                    return Ok(false);
                }
                let mut bytes = KEY_OVERHEAD_BYTES + key.len();
                if let Some(version) = version.filter(|_| item.has_values) {
                    bytes += store.rows.get(version.row)?.1.value.len();
                }
                work_bytes += bytes;
                // A comparison also spends time on deleted keys.
                if version.is_some() || item.purpose == Purpose::Compare {
                    item.max_keys -= 1;
                    self.count(item.purpose, bytes);
                }
            }
        }
        Ok(true)
    }
}
