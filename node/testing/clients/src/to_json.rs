//! Converts responses to JSON, with all fields that the client provides.

use etcd_client as etcd;
use serde_json::{Map, Value, json};

/// A response of the client.
pub(crate) trait ToJson {
    fn json(&self) -> Value;
}

/// Longer texts are recorded as their length, their first bytes and the sum of their bytes.
const LONG_BYTES: usize = 80;

/// Formats bytes as text, with escapes.
pub(crate) fn text(bytes: &[u8]) -> String {
    if bytes.len() > LONG_BYTES {
        let sum: u64 = bytes.iter().map(|byte| u64::from(*byte)).sum();
        return format!("{}… {} bytes, sum {sum}", bytes[..8].escape_ascii(), bytes.len());
    }
    bytes.escape_ascii().to_string()
}

/// Formats an error: the server's status, or the client's own message.
pub(crate) fn error(error: &etcd::Error) -> Value {
    match error {
        etcd::Error::GRpcStatus(status) => {
            json!({"code": format!("{:?}", status.code()), "message": status.message()})
        }
        other => json!({"client": other.to_string()}),
    }
}

impl ToJson for etcd::ResponseHeader {
    fn json(&self) -> Value {
        json!({
            "cluster_id": self.cluster_id(),
            "member_id": self.member_id(),
            "revision": self.revision(),
            "raft_term": self.raft_term(),
        })
    }
}

impl ToJson for etcd::KeyValue {
    fn json(&self) -> Value {
        json!({
            "key": text(self.key()),
            "value": text(self.value()),
            "create_revision": self.create_revision(),
            "mod_revision": self.mod_revision(),
            "version": self.version(),
            "lease": self.lease(),
        })
    }
}

impl<T: ToJson> ToJson for [T] {
    fn json(&self) -> Value {
        self.iter().map(T::json).collect()
    }
}

impl<T: ToJson> ToJson for Option<&T> {
    fn json(&self) -> Value {
        self.map_or(Value::Null, T::json)
    }
}

/// Implements [`ToJson`] for responses that have exactly these fields.
macro_rules! responses {
    ($($kind:ident { $($field:ident),* };)*) => {
        $(impl ToJson for etcd::$kind {
            fn json(&self) -> Value {
                let mut fields = Map::new();
                $(fields.insert(stringify!($field).to_owned(), self.$field().json());)*
                Value::Object(fields)
            }
        })*
    };
}

/// Implements [`ToJson`] for types that serde converts to JSON.
macro_rules! plain {
    ($($kind:ty),*) => {
        $(impl ToJson for $kind {
            fn json(&self) -> Value {
                json!(self)
            }
        })*
    };
}

plain!(bool, i32, i64, u64, u32, str, String);

responses! {
    GetResponse { header, kvs, more, count };
    PutResponse { header, prev_key };
    DeleteResponse { header, deleted, prev_kvs };
    CompactionResponse { header };
    TxnResponse { header, succeeded, op_responses };
    WatchResponse {
        header, watch_id, created, canceled, compact_revision, cancel_reason, events
    };
    LeaseGrantResponse { header, id, ttl, error };
    LeaseRevokeResponse { header };
    LeaseKeepAliveResponse { header, id, ttl };
    LeaseTimeToLiveResponse { header, id, ttl, granted_ttl, keys };
    LeaseLeasesResponse { header, leases };
    LeaseStatus { id };
    Member { id, name, peer_urls, client_urls, is_learner };
    MemberAddResponse { header, member, member_list };
    MemberRemoveResponse { header, members };
    MemberUpdateResponse { header, members };
    MemberPromoteResponse { header, members };
    MemberListResponse { header, members };
    AlarmResponse { header, alarms };
    StatusResponse {
        header, version, db_size, leader, raft_index, raft_term, raft_applied_index, errors,
        raft_used_db_size, is_learner
    };
    DefragmentResponse { header };
    HashResponse { header, hash };
    HashKvResponse { header, hash, compact_version };
    MoveLeaderResponse { header };
    LockResponse { header, key };
    UnlockResponse { header };
    LeaderKey { name, key, rev, lease };
    CampaignResponse { header, leader };
    ProclaimResponse { header };
    LeaderResponse { header, kv };
    ResignResponse { header };
    AuthEnableResponse { header };
    AuthDisableResponse { header };
    // The token is random.
    AuthenticateResponse { header };
    UserAddResponse { header };
    UserGetResponse { header, roles };
    UserListResponse { header, users };
    UserDeleteResponse { header };
    UserChangePasswordResponse { header };
    UserGrantRoleResponse { header };
    UserRevokeRoleResponse { header };
    Permission { get_type, key, range_end };
    RoleAddResponse { header };
    RoleGetResponse { header, permissions };
    RoleListResponse { header, roles };
    RoleDeleteResponse { header };
    RoleGrantPermissionResponse { header };
    RoleRevokePermissionResponse { header };
}

impl ToJson for Vec<etcd::TxnOpResponse> {
    fn json(&self) -> Value {
        let one = |response: &etcd::TxnOpResponse| match response {
            etcd::TxnOpResponse::Put(response) => json!({"put": response.json()}),
            etcd::TxnOpResponse::Get(response) => json!({"get": response.json()}),
            etcd::TxnOpResponse::Delete(response) => json!({"delete": response.json()}),
            etcd::TxnOpResponse::Txn(response) => json!({"txn": response.json()}),
        };
        self.iter().map(one).collect()
    }
}

impl ToJson for etcd::Event {
    fn json(&self) -> Value {
        json!({
            "type": self.event_type().as_str_name(),
            "kv": self.kv().json(),
            "prev_kv": self.prev_kv().json(),
        })
    }
}

impl ToJson for etcd::AlarmMember {
    fn json(&self) -> Value {
        json!({"member_id": self.member_id(), "alarm": self.alarm().as_str_name()})
    }
}

impl ToJson for [u8] {
    fn json(&self) -> Value {
        text(self).into()
    }
}

impl ToJson for Vec<u8> {
    fn json(&self) -> Value {
        text(self).into()
    }
}

/// A value that is JSON already.
impl ToJson for Value {
    fn json(&self) -> Value {
        self.clone()
    }
}
