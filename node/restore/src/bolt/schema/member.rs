//! The rows of the bucket `members`, and the keys of `members_removed`.

use std::str;

use serde::{Deserialize, Deserializer, Serialize};

/// A member as etcd stores it, in JSON.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Member {
    /// Id of the member.
    pub id: u64,
    /// Peer URLs.
    #[serde(rename = "peerURLs", deserialize_with = "list_or_null")]
    pub peer_urls: Vec<String>,
    /// Whether the member is a learner, which has no vote. etcd 3.4 and later write this field.
    #[serde(rename = "isLearner", skip_serializing_if = "is_false")]
    pub is_learner: bool,
    /// Name; empty until the member has started.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub name: String,
    /// Client URLs; empty until the member has started.
    #[serde(
        rename = "clientURLs",
        skip_serializing_if = "Vec::is_empty",
        deserialize_with = "list_or_null"
    )]
    pub client_urls: Vec<String>,
}

/// Why a row is not a valid member.
#[derive(Debug, thiserror::Error)]
pub enum MemberError {
    /// The key is not a member id.
    #[error("the key {} is not a member id", .0.escape_ascii())]
    Key(Vec<u8>),
    /// The value is not valid JSON of a member.
    #[error("member {id:x} cannot be decoded")]
    Value {
        /// Member id in the key.
        id: u64,
        /// Why the JSON could not be decoded.
        source: serde_json::Error,
    },
    /// Key and value have different member ids.
    #[error("the row of member {key:x} contains member {value:x}")]
    DifferentIds {
        /// Member id in the key.
        key: u64,
        /// Member id in the value.
        value: u64,
    },
}

/// Returns the key of a member's row: its id in lower-case hex without leading zeros.
#[must_use]
pub fn member_key(id: u64) -> Vec<u8> {
    format!("{id:x}").into_bytes()
}

/// Decodes the key of a row in `members` or `members_removed`.
///
/// # Errors
/// A key that is not a 64-bit number in hex.
pub fn member_id(key: &[u8]) -> Result<u64, MemberError> {
    // `from_str_radix` would also accept a leading `+`.
    let digits = str::from_utf8(key).ok().filter(|text| !text.starts_with('+'));
    digits
        .and_then(|text| u64::from_str_radix(text, 16).ok())
        .ok_or_else(|| MemberError::Key(key.to_vec()))
}

impl Member {
    /// Returns the row's value.
    ///
    /// # Panics
    /// Never: numbers, strings and lists of strings can always be written as JSON.
    #[must_use]
    pub fn value(&self) -> Vec<u8> {
        serde_json::to_vec(self)
            .expect("numbers, strings and lists of strings can always be written as JSON")
    }

    /// Decodes a row.
    ///
    /// # Errors
    /// An invalid key or value, or different ids in them.
    pub fn from_row(key: &[u8], value: &[u8]) -> Result<Self, MemberError> {
        let id = member_id(key)?;
        let member: Self =
            serde_json::from_slice(value).map_err(|source| MemberError::Value { id, source })?;
        if member.id != id {
            return Err(MemberError::DifferentIds { key: id, value: member.id });
        }
        Ok(member)
    }
}

/// Decodes a list. Go can write an empty list as `null`.
fn list_or_null<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<String>, D::Error> {
    Ok(Option::deserialize(deserializer)?.unwrap_or_default())
}

fn is_false(value: &bool) -> bool {
    !value
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(member: &Member, json: &str) {
        assert_eq!(String::from_utf8(member.value()).unwrap(), json);
        let read = Member::from_row(&member_key(member.id), json.as_bytes()).unwrap();
        assert_eq!(read, *member);
    }

    #[test]
    fn a_row_has_the_bytes_of_etcd() {
        let member = Member {
            id: 0xfedc_ba98_7654_3210,
            peer_urls: vec!["http://127.0.0.1:2380".to_owned()],
            is_learner: false,
            name: "m1".to_owned(),
            client_urls: vec!["http://127.0.0.1:2379".to_owned()],
        };
        check(
            &member,
            r#"{"id":18364758544493064720,"peerURLs":["http://127.0.0.1:2380"],"name":"m1","clientURLs":["http://127.0.0.1:2379"]}"#,
        );
        let not_started =
            Member { is_learner: true, name: String::new(), client_urls: Vec::new(), ..member };
        check(
            &not_started,
            r#"{"id":18364758544493064720,"peerURLs":["http://127.0.0.1:2380"],"isLearner":true}"#,
        );
    }

    #[test]
    fn a_list_may_be_null() {
        let member = Member::from_row(b"1", br#"{"id":1,"peerURLs":null}"#).unwrap();
        assert_eq!(member.peer_urls, Vec::<String>::new());
    }

    #[test]
    fn keys_are_hex_of_any_length() {
        assert_eq!(member_key(0xab), b"ab");
        for (key, id) in [(&b"ab"[..], Some(0xab)), (b"00000000000000ab", Some(0xab)), (b"", None)]
        {
            assert_eq!(member_id(key).ok(), id);
        }
        for key in [&b"+ab"[..], b"0xab", b"\xff", b"10000000000000000"] {
            assert!(member_id(key).is_err(), "{key:?}");
        }
    }

    #[test]
    fn invalid_rows_are_rejected() {
        for (key, value) in [(&b"2"[..], &br#"{"id":1}"#[..]), (b"1", b"{"), (b"x", b"{}")] {
            assert!(Member::from_row(key, value).is_err(), "{key:?} {value:?}");
        }
    }
}
