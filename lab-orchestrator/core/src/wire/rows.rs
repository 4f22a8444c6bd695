//! Conversion of keys and rows.

use bytes::Bytes;
use etcd_api::mvccpb::KeyValue;
use lab_protocol::{KeyRange, Row};

/// Converts a range to the request fields `key` and `range_end`.
pub fn range(keys: &KeyRange) -> (Bytes, Bytes) {
    let end = keys.end.clone().unwrap_or_default();
    (Bytes::from(keys.key.clone()), Bytes::from(end))
}

/// Converts a key-value pair of etcd to a row.
pub fn row(row: KeyValue) -> Row {
    let KeyValue { key, create_revision, mod_revision, version, value, lease } = row;
    Row { key: text(&key), value: text(&value), create_revision, mod_revision, version, lease }
}

/// Converts bytes to text: all keys and values of the lab are text. A byte that is not UTF-8 becomes
/// the replacement character and its number, so that binary values stay different.
pub fn text(bytes: &[u8]) -> String {
    let mut text = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        text.push_str(chunk.valid());
        text.extend(chunk.invalid().iter().map(|byte| format!("\u{fffd}{byte:02x}")));
    }
    text
}
