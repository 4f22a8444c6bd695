//! The features that gRPC and JSON have, each as a list of calls.

use std::time::Duration;

use serde_json::{Value, json};

use super::interface::{Call, encoded};
use super::state::State;
use super::timing::{FileFloor, Floor};
use crate::trials::bench::client::key;
use crate::trials::bench::prefix::KEYS;

/// Number of keys in a page, as Kubernetes reads them.
const PAGE_KEYS: usize = 500;

/// Ids of the lease of locks, and of a lease that is granted again and again.
const KEPT_LEASE: i64 = 1;
const SHORT_LEASE: i64 = 2;

/// The user of the measurements, who may use the keys below `bench/`.
pub(super) const USER: &str = "bench";
pub(super) const PASSWORD: &str = "bench-password";

/// The calls of one feature. They can be repeated.
#[derive(Clone, Debug)]
pub(super) struct Feature {
    pub(super) name: &'static str,
    pub(super) calls: Vec<Call>,
    /// The time that they take at least.
    pub(super) limit: Duration,
}

impl Floor {
    fn reading(self, name: &'static str, calls: Vec<Call>) -> Feature {
        Feature { name, limit: self.round_trip * calls.len() as u32, calls }
    }

    fn writing(self, name: &'static str, calls: Vec<Call>) -> Feature {
        Feature { name, limit: (self.round_trip + self.fsync) * calls.len() as u32, calls }
    }
}

/// Returns a request for all measured keys, with further fields.
fn all_keys(mut fields: Value) -> Value {
    fields["key"] = encoded(&KEYS.0).into();
    fields["range_end"] = encoded(&KEYS.1).into();
    fields
}

fn get_all(fields: Value) -> Vec<Call> {
    vec![Call::new("kv/range", &all_keys(fields))]
}

fn get_one() -> Vec<Call> {
    vec![Call::new("kv/range", &json!({ "key": encoded(key(0)) }))]
}

fn without_fields(path: &'static str) -> Vec<Call> {
    vec![Call::new(path, &json!({}))]
}

/// Returns the reads of all keys in pages, at one revision.
pub(super) fn pages(keys: u64, revision: i64) -> Vec<Call> {
    let mut sorted = Vec::from_iter((0..keys).map(key));
    sorted.sort_unstable();
    let mut from = KEYS.0.clone().into_bytes();
    let page = |keys: &[bytes::Bytes]| {
        let mut request = all_keys(json!({ "limit": PAGE_KEYS, "revision": revision }));
        request["key"] = encoded(&from).into();
        from = [&keys[keys.len() - 1][..], b"\0"].concat();
        Call::new("kv/range", &request)
    };
    sorted.chunks(PAGE_KEYS).map(page).collect()
}

/// Returns the features that read a filled member at its present revision.
pub(super) fn reads(state: State, revision: i64, floor: Floor, file: FileFloor) -> Vec<Feature> {
    let ten_by = |target: &str| {
        get_all(json!({ "limit": 10, "sort_target": target, "sort_order": "DESCEND" }))
    };
    let history = json!({ "create_request": all_keys(json!({ "start_revision": 1 })) });
    let of_all_rows = |name, calls| Feature { name, calls, limit: floor.round_trip + file.read };
    let snapshot = without_fields("maintenance/snapshot");
    vec![
        floor.reading("get", get_one()),
        of_all_rows("all keys", get_all(json!({}))),
        floor.reading("all names", get_all(json!({ "keys_only": true }))),
        floor.reading("count", get_all(json!({ "count_only": true }))),
        floor.reading("all pages", pages(state.keys, revision)),
        floor.reading("ten keys by revision", ten_by("MOD")),
        of_all_rows("ten keys by value", ten_by("VALUE")),
        floor.reading("a watch catches up", vec![Call::watch(&history, state.keys as usize)]),
        of_all_rows("hashkv", without_fields("maintenance/hashkv")),
        Feature { name: "snapshot", calls: snapshot, limit: file.hash },
    ]
}

fn put_request(state: State) -> Value {
    json!({ "key": encoded("bench/one"), "value": encoded(vec![b'x'; state.value_bytes]) })
}

/// Returns the features that write one value.
pub(super) fn writes(state: State, floor: Floor) -> Vec<Feature> {
    let put = Call::new("kv/put", &put_request(state));
    let exists = json!({ "key": encoded(key(0)), "target": "VERSION", "result": "GREATER" });
    let txn = json!({ "compare": [exists], "success": [{ "request_put": put_request(state) }] });
    let delete = Call::new("kv/deleterange", &json!({ "key": encoded("bench/one") }));
    vec![
        floor.writing("put", vec![put.clone()]),
        floor.writing("transaction", vec![Call::new("kv/txn", &txn)]),
        floor.writing("put and delete", vec![put, delete]),
    ]
}

/// Returns the call that grants a lease for longer than any measurement.
pub(super) fn grant(id: i64) -> Call {
    Call::new("lease/grant", &json!({ "ID": id, "TTL": 3_600 }))
}

/// Returns the call that [`others`] needs first.
pub(super) fn grant_kept_lease() -> Call {
    grant(KEPT_LEASE)
}

/// Returns the calls that enter a queue by `path`, wait for the turn, and leave again.
pub(super) fn turn(path: &'static str, lease: i64) -> Vec<Call> {
    let own_key = json!({ "key": encoded(format!("bench/lock/{lease:x}")) });
    let enter = json!({ "name": encoded("bench/lock"), "lease": lease });
    vec![Call::new(path, &enter), Call::new("lock/unlock", &own_key)]
}

/// Returns the features whose time does not depend on the keys.
pub(super) fn others(floor: Floor) -> Vec<Feature> {
    let of_lease = |path, id: i64| Call::new(path, &json!({ "ID": id }));
    let short_lease = vec![grant(SHORT_LEASE), of_lease("lease/revoke", SHORT_LEASE)];
    vec![
        floor.writing("grant and revoke", short_lease),
        floor.reading("keep-alive", vec![of_lease("lease/keepalive", KEPT_LEASE)]),
        floor.reading("time to live", vec![of_lease("lease/timetolive", KEPT_LEASE)]),
        floor.writing("lock and unlock", turn("lock/lock", KEPT_LEASE)),
        floor.writing("campaign and leave", turn("election/campaign", KEPT_LEASE)),
        floor.reading("status", without_fields("maintenance/status")),
        floor.reading("member list", without_fields("cluster/member/list")),
    ]
}

/// Returns the call that adds the role of [`USER`].
pub(super) fn add_role() -> Call {
    Call::new("auth/role/add", &json!({ "name": USER }))
}

/// Returns the call that lets the role of [`USER`] use the keys in a folder.
pub(super) fn permit(folder: &str) -> Call {
    let [key, range_end] = ['/', '0'].map(|last| encoded(format!("{folder}{last}")));
    let permission = json!({ "permType": "READWRITE", "key": key, "range_end": range_end });
    Call::new("auth/role/grant", &json!({ "name": USER, "perm": permission }))
}

/// Returns the calls that add `root` and [`USER`], and turn authentication on.
pub(super) fn enable_users() -> Vec<Call> {
    let mut calls = vec![add_role(), permit("bench")];
    for name in ["root", USER] {
        calls.push(Call::new("auth/user/add", &json!({ "name": name, "password": PASSWORD })));
        calls.push(Call::new("auth/user/grant", &json!({ "user": name, "role": name })));
    }
    [calls, without_fields("auth/enable")].concat()
}

/// Returns the features of a user who has a token.
pub(super) fn of_user(state: State, floor: Floor) -> Vec<Feature> {
    let login = Call::new("auth/authenticate", &json!({ "name": USER, "password": PASSWORD }));
    vec![
        Feature { name: "log in", calls: vec![login], limit: floor.bcrypt },
        floor.reading("get as a user", get_one()),
        floor.writing("put as a user", vec![Call::new("kv/put", &put_request(state))]),
    ]
}

/// Returns the call that deletes all measured keys.
pub(super) fn delete_all() -> Call {
    Call::new("kv/deleterange", &all_keys(json!({})))
}
