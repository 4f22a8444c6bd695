//! The key of a row in the bucket `key`: a revision, and whether it is a deletion.
//!
//! ```text
//!  0             8     9             17    18
//!  ┌─────────────┬─────┬─────────────┬─────┐
//!  │ main, big   │ `_` │ sub, big    │ `t` │   `t` only if the revision is a deletion
//!  │ endian      │     │ endian      │     │
//!  └─────────────┴─────┴─────────────┴─────┘
//! ```
//!
//! Therefore, rows that are sorted by their keys are also sorted by their revisions.

/// Length of a row's key in bytes, without the `t` of a deletion.
const PLAIN_BYTES: usize = 17;
const SEPARATOR: u8 = b'_';
const TOMBSTONE: u8 = b't';

/// The revision at which a key was written or deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RevisionKey {
    /// Revision of the transaction; not negative.
    pub main: i64,
    /// Position within the transaction, from 0.
    pub sub: i64,
    /// Whether the revision deletes the key.
    pub tombstone: bool,
}

/// The bytes are not a revision.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
#[error("{} is not a revision", .0.escape_ascii())]
pub struct RevisionError(pub Vec<u8>);

impl RevisionKey {
    /// Returns the key of an empty row that stands for a revision whose own rows a compaction has
    /// removed. Without it, etcd 3.4 and `etcdutl` go back to the newest other row
    /// (etcd-io/etcd#17780). The empty row of a bump has position 0.
    #[must_use]
    pub fn placeholder(main: i64) -> Self {
        Self { main, sub: 1, tombstone: false }
    }

    /// Whether the row with this key and `value` is a [placeholder](Self::placeholder).
    #[must_use]
    pub fn is_placeholder(self, value: &[u8]) -> bool {
        value.is_empty() && self == Self::placeholder(self.main)
    }

    /// Returns the key of the empty row of [`Bump::Fresh`](crate::Bump::Fresh).
    #[must_use]
    pub fn of_fresh_bump(main: i64) -> Self {
        Self { main, sub: 2, tombstone: false }
    }

    /// Returns the row's key, 17 or 18 bytes long.
    #[must_use]
    pub fn to_bytes(self) -> Vec<u8> {
        let Self { main, sub, tombstone } = self;
        let mut bytes = Vec::with_capacity(PLAIN_BYTES + 1);
        bytes.extend(main.to_be_bytes());
        bytes.push(SEPARATOR);
        bytes.extend(sub.to_be_bytes());
        if tombstone {
            bytes.push(TOMBSTONE);
        }
        bytes
    }

    /// Decodes the key of a row.
    ///
    /// # Errors
    /// Bytes in another format, and negative numbers.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, RevisionError> {
        let error = || RevisionError(bytes.to_vec());
        let (main, rest) = bytes.split_first_chunk::<8>().ok_or_else(error)?;
        let (separator, rest) = rest.split_first().ok_or_else(error)?;
        let (sub, suffix) = rest.split_first_chunk::<8>().ok_or_else(error)?;
        let (main, sub) = (i64::from_be_bytes(*main), i64::from_be_bytes(*sub));
        let tombstone = match suffix {
            [] => false,
            [TOMBSTONE] => true,
            _ => return Err(error()),
        };
        if *separator != SEPARATOR || main < 0 || sub < 0 {
            return Err(error());
        }
        Ok(Self { main, sub, tombstone })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_has_the_bytes_of_etcd() {
        let key = RevisionKey { main: 0x0102, sub: 3, tombstone: false };
        assert_eq!(key.to_bytes(), b"\0\0\0\0\0\0\x01\x02_\0\0\0\0\0\0\0\x03");
        let key = RevisionKey { tombstone: true, ..key };
        assert_eq!(key.to_bytes(), b"\0\0\0\0\0\0\x01\x02_\0\0\0\0\0\0\0\x03t");
        assert_eq!(RevisionKey::from_bytes(&key.to_bytes()), Ok(key));
    }

    #[test]
    fn invalid_bytes_are_rejected() {
        let valid = RevisionKey { main: 7, sub: 0, tombstone: true }.to_bytes();
        for length in (0..valid.len()).filter(|length| *length != PLAIN_BYTES) {
            assert!(RevisionKey::from_bytes(&valid[..length]).is_err(), "{length} bytes");
        }
        for (at, byte) in [(0, 0x80), (8, b'-'), (9, 0xff), (17, b'u')] {
            let mut wrong = valid.clone();
            wrong[at] = byte;
            assert!(RevisionKey::from_bytes(&wrong).is_err(), "byte {at}");
        }
        assert!(RevisionKey::from_bytes(&[valid.as_slice(), b"t"].concat()).is_err());
    }
}
