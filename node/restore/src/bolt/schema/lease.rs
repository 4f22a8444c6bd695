//! The rows of the bucket `lease`.

use prost::Message;

/// A lease. The row's key is the lease's id, and the row's value is this protobuf message.
///
/// The row does not list the lease's keys; each key-value pair has the id of its lease.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Lease {
    /// Id of the lease.
    #[prost(int64, tag = "1")]
    pub id: i64,
    /// Granted time to live, in seconds.
    #[prost(int64, tag = "2")]
    pub ttl_seconds: i64,
    /// Remaining time to live at the last checkpoint, in seconds; 0 without a checkpoint.
    #[prost(int64, tag = "3")]
    pub remaining_ttl_seconds: i64,
}

/// Why a row is not a valid lease.
#[derive(Debug, thiserror::Error)]
pub enum LeaseError {
    /// The key is not 8 bytes long.
    #[error("the key {} is not a lease id", .0.escape_ascii())]
    Key(Vec<u8>),
    /// The value is not a lease message.
    #[error("lease {id:x} cannot be decoded")]
    Value {
        /// Lease id in the key.
        id: i64,
        /// Why the message could not be decoded.
        source: prost::DecodeError,
    },
    /// Key and value have different lease ids.
    #[error("the row of lease {key:x} contains lease {value:x}")]
    DifferentIds {
        /// Lease id in the key.
        key: i64,
        /// Lease id in the value.
        value: i64,
    },
}

impl Lease {
    /// Returns the row's key: the id, big endian.
    #[must_use]
    pub fn key(&self) -> [u8; 8] {
        self.id.to_be_bytes()
    }

    /// Returns the row's value.
    #[must_use]
    pub fn value(&self) -> Vec<u8> {
        self.encode_to_vec()
    }

    /// Decodes a row.
    ///
    /// # Errors
    /// An invalid key or value, or different ids in them.
    pub fn from_row(key: &[u8], value: &[u8]) -> Result<Self, LeaseError> {
        let id = key.try_into().map(i64::from_be_bytes);
        let id = id.map_err(|_| LeaseError::Key(key.to_vec()))?;
        let lease = Self::decode(value).map_err(|source| LeaseError::Value { id, source })?;
        if lease.id != id {
            return Err(LeaseError::DifferentIds { key: id, value: lease.id });
        }
        Ok(lease)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_row_has_the_bytes_of_etcd() {
        let lease = Lease { id: 0x1234, ttl_seconds: 300, remaining_ttl_seconds: 0 };
        assert_eq!(lease.key(), [0, 0, 0, 0, 0, 0, 0x12, 0x34]);
        assert_eq!(lease.value(), [0x08, 0xb4, 0x24, 0x10, 0xac, 0x02]);
        assert_eq!(Lease::from_row(&lease.key(), &lease.value()).unwrap(), lease);
    }

    #[test]
    fn invalid_rows_are_rejected() {
        let lease = Lease { id: 1, ttl_seconds: 2, remaining_ttl_seconds: 3 };
        for (key, value) in [
            (&b"1"[..], lease.value()),
            (&[0, 0, 0, 0, 0, 0, 0, 2][..], lease.value()),
            (&lease.key()[..], vec![0x08]),
        ] {
            assert!(Lease::from_row(key, &value).is_err(), "{key:?} {value:?}");
        }
    }
}
