//! Damages a segment of etcd's log.
//!
//! etcd takes a wrong length for a torn write: it cuts its log there, and starts. So a bit at a fixed
//! place would end the member only in most runs. The format is that of `server/wal/encoder.go` in
//! etcd-io/etcd.

/// The bits of a record's header that have its length. The highest byte has its padding.
const LENGTH_MASK: u64 = (1 << 56) - 1;

/// Size of a header, and the unit to which a record is padded, in bytes.
const WORD: usize = 8;

/// Flips a bit in the last byte of each record in the second half of a segment. That byte is data.
pub(super) fn flip_in_records(segment: &mut [u8]) {
    let mut last_bytes = Vec::new();
    let mut start = 0;
    while let Some(header) = segment.get(start..).and_then(<[u8]>::first_chunk::<WORD>)
        && let Ok(length @ 1..) = usize::try_from(u64::from_le_bytes(*header) & LENGTH_MASK)
        && length <= segment.len() - start - WORD
    {
        last_bytes.push(start + WORD + length - 1);
        start += WORD + length.next_multiple_of(WORD);
    }
    for &place in &last_bytes[last_bytes.len() / 2..] {
        segment[place] ^= 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A flipped length once let etcd start, so the drill with a damaged log did not begin.
    #[test]
    fn lengths_and_padding_stay_as_they_are() {
        let record = |last| [3, 0, 0, 0, 0, 0, 0, 0x85, 7, 7, last, 0, 0, 0, 0, 0];
        for end in [[0; 16], [9; 16]] {
            let mut segment = [record(7), record(7), end].concat();
            flip_in_records(&mut segment);
            assert_eq!(segment, [record(7), record(6), end].concat());
        }
    }
}
