//! Reads of key ranges at a revision.

use std::cmp::Ordering;

use bytes::Bytes;
use etcd_api::etcdserverpb::{
    RangeRequest, RangeResponse,
    range_request::{SortOrder, SortTarget},
};
use etcd_api::mvccpb::KeyValue;

use super::Store;
use crate::kv::error::{KvError, ReadError, RowsError};
use crate::kv::keys::KeyRange;
use crate::kv::row::RowKey;

/// Work of one step, in bytes. It ends with the key that reaches this size.
pub const STEP_BYTES: usize = 1 << 20;

/// Approximate RAM of a key in a response besides its name and value, in bytes. A key that is only
/// counted takes about as long as a copy of this size.
pub const KEY_OVERHEAD_BYTES: usize = 128;

impl Store {
    /// Returns the first keys of `range` at `revision`, which must not be in the future. Stops after
    /// `max_keys` keys, or after the key with which keys and values reach `max_bytes`.
    pub fn range_piece(
        &self,
        range: &KeyRange,
        revision: i64,
        max_keys: usize,
        max_bytes: usize,
    ) -> Result<Vec<KeyValue>, ReadError> {
        if revision < self.compacted {
            return Err(KvError::Compacted.into());
        }
        let (mut piece, mut bytes) = (Vec::new(), 0);
        for (_, version) in self.index.range(range, revision).take(max_keys) {
            let kv = self.rows.get(version.row)?.1;
            bytes += kv.key.len() + kv.value.len();
            piece.push(kv);
            if bytes >= max_bytes {
                break;
            }
        }
        Ok(piece)
    }
}

/// The read of one range. It sees the rows below a fixed point, however long it takes.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct RangeRead {
    request: RangeRequest,
    /// The first row that is not visible.
    end: RowKey,
    /// The keys that are not read yet.
    rest: KeyRange,
    /// Number of the existing keys so far.
    found: usize,
    kvs: Vec<KeyValue>,
    /// Approximate RAM of `kvs`, in bytes.
    bytes: usize,
    /// Whether the limit has left keys out.
    more: bool,
}

impl RangeRead {
    /// Begins a request whose revision is validated. `next_row` is the row that is written next.
    pub(super) fn new(request: RangeRequest, next_row: RowKey) -> Self {
        let end =
            if request.revision > 0 { RowKey::first_of(request.revision + 1) } else { next_row };
        let rest = KeyRange::new(&request.key, &request.range_end);
        Self { request, end, rest, found: 0, kvs: Vec::new(), bytes: 0, more: false }
    }

    /// Begins to read the keys that a write replaces. `next_row` is the first row of this write.
    pub(super) fn previous(range: KeyRange, next_row: RowKey) -> Self {
        Self { rest: range, ..Self::new(RangeRequest::default(), next_row) }
    }

    /// The oldest revision that this read needs.
    pub(super) fn oldest_revision(&self) -> i64 {
        self.end.main - 1
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Reads keys until `work_bytes` are used up. Returns whether the read is complete; it must not
    /// be called again then.
    pub(super) fn step(
        &mut self,
        store: &Store,
        work_bytes: &mut usize,
    ) -> Result<bool, RowsError> {
        let Self { request, end, rest, found, kvs, bytes, .. } = self;
        let max_read = keys_to_read(request);
        let drops_values = !keeps_values(request);
        let range = rest.clone();
        for (key, version) in store.index.scan(&range, *end) {
            if *work_bytes == 0 {
                *rest = range.rest_from(key);
                return Ok(false);
            }
            *work_bytes = work_bytes.saturating_sub(KEY_OVERHEAD_BYTES);
            let Some(version) = version else { continue };
            *found += 1;
            if *found <= max_read && passes_filters(request, version.row.main, version.created) {
                let mut kv = store.rows.get(version.row)?.1;
                *work_bytes = work_bytes.saturating_sub(kv.key.len() + kv.value.len());
                if drops_values {
                    drop_value(&mut kv);
                }
                *bytes += ram_bytes(&kv);
                kvs.push(kv);
            }
        }
        self.arrange();
        Ok(true)
    }

    /// Sorts the keys, and removes what the response leaves out.
    fn arrange(&mut self) {
        let Self { request, kvs, bytes, more, .. } = self;
        sort(request, kvs);
        if let Some(limit) = limit(request).filter(|limit| kvs.len() > *limit) {
            kvs.truncate(limit);
            kvs.shrink_to_fit();
            *more = true;
        }
        if request.keys_only {
            kvs.iter_mut().filter(|kv| !kv.value.is_empty()).for_each(drop_value);
        }
        *bytes = kvs.iter().map(ram_bytes).sum();
    }

    /// Moves the result into a response that has its header.
    pub(super) fn fill(self, response: &mut RangeResponse) {
        (response.count, response.more, response.kvs) = (count(self.found), self.more, self.kvs);
    }

    pub(super) fn into_keys(self) -> Vec<KeyValue> {
        self.kvs
    }
}

/// Key and value share the memory of their row, so the key is copied.
fn drop_value(kv: &mut KeyValue) {
    (kv.key, kv.value) = (Bytes::copy_from_slice(&kv.key), Bytes::new());
}

fn ram_bytes(kv: &KeyValue) -> usize {
    KEY_OVERHEAD_BYTES + kv.key.len() + kv.value.len()
}

fn limit(request: &RangeRequest) -> Option<usize> {
    usize::try_from(request.limit).ok().filter(|limit| *limit > 0)
}

/// Whether a request needs the values of its keys, for its response or to sort them.
pub(super) fn keeps_values(request: &RangeRequest) -> bool {
    !request.keys_only || request.sort_target() == SortTarget::Value
}

/// Number of keys whose rows a request needs. The others are only counted.
pub(super) fn keys_to_read(request: &RangeRequest) -> usize {
    // With sorting or filters every key must be read before the limit applies.
    let filtered = request.min_mod_revision != 0
        || request.max_mod_revision != 0
        || request.min_create_revision != 0
        || request.max_create_revision != 0;
    match limit(request) {
        _ if request.count_only => 0,
        // One key more than the limit shows whether to set `more`.
        Some(limit) if request.sort_order == 0 && !filtered => limit.saturating_add(1),
        _ => usize::MAX,
    }
}

fn count(keys: usize) -> i64 {
    i64::try_from(keys).expect("a map's length fits")
}

/// Whether a key passes the revision filters of the request. A bound of 0 means no bound.
fn passes_filters(request: &RangeRequest, modified: i64, created: i64) -> bool {
    let within = |revision: i64, min: i64, max: i64| {
        (min == 0 || revision >= min) && (max == 0 || revision <= max)
    };
    within(modified, request.min_mod_revision, request.max_mod_revision)
        && within(created, request.min_create_revision, request.max_create_revision)
}

/// Sorts the keys as requested. An unknown order or target changes nothing, as in etcd 3.5.
fn sort(request: &RangeRequest, kvs: &mut [KeyValue]) {
    let Ok(target) = SortTarget::try_from(request.sort_target) else { return };
    let compare = |one: &KeyValue, other: &KeyValue| -> Ordering {
        match target {
            SortTarget::Key => one.key.cmp(&other.key),
            SortTarget::Version => one.version.cmp(&other.version),
            SortTarget::Create => one.create_revision.cmp(&other.create_revision),
            SortTarget::Mod => one.mod_revision.cmp(&other.mod_revision),
            SortTarget::Value => compare_values(&one.value, &other.value),
        }
    };
    match SortOrder::try_from(request.sort_order) {
        Ok(SortOrder::None) if target == SortTarget::Key => {}
        Ok(SortOrder::None | SortOrder::Ascend) => kvs.sort_by(compare),
        Ok(SortOrder::Descend) => kvs.sort_by(|one, other| compare(other, one)),
        Err(_) => {}
    }
}

/// Compares as `cmp` does, but skips an equal start in blocks. Writes wait for a sort, and `cmp`
/// goes byte by byte in the static program, which has musl's `memcmp`.
fn compare_values(one: &[u8], other: &[u8]) -> Ordering {
    /// The compiler compares an array of this size without a call.
    const BLOCK_BYTES: usize = 16;
    let blocks = one.as_chunks::<BLOCK_BYTES>().0.iter().zip(other.as_chunks::<BLOCK_BYTES>().0);
    let equal_bytes = blocks.take_while(|(one, other)| one == other).count() * BLOCK_BYTES;
    one[equal_bytes..].cmp(&other[equal_bytes..])
}

#[cfg(test)]
mod tests {
    use super::compare_values;

    #[test]
    fn values_are_ordered_by_their_bytes_on_both_sides_of_a_block() {
        let endings: [&[u8]; 4] = [b"", b"\0", b"az", b"\xffa"];
        let with_start = |length| endings.map(|ending| [&vec![b'v'; length], ending].concat());
        let values: Vec<_> = (0..35).flat_map(with_start).collect();
        for one in &values {
            for other in &values {
                assert_eq!(compare_values(one, other), one.cmp(other), "{one:?} and {other:?}");
            }
        }
    }
}
