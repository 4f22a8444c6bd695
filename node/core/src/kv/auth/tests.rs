//! Tests of users, roles and permissions, through the store.

use std::sync::Arc;

use bytes::Bytes;
use etcd_api::etcdserverpb::PutRequest;
use proptest::prelude::*;

use super::AuthChange::*;
use super::*;
use crate::kv::{KeyRange, KvError, Loader, MemoryRows, Op, Right, Store, Table};

fn apply(store: &mut Store, op: &Op) -> Result<(), AuthError> {
    match store.apply(op).expect("rows in memory").result {
        Ok(_) => Ok(()),
        Err(KvError::Auth(error)) => Err(error),
        Err(other) => panic!("{other}"),
    }
}

fn change(store: &mut Store, change: AuthChange) -> Result<(), AuthError> {
    apply(store, &Op::As(Actor::Member, Box::new(Op::Auth(change))))
}

fn grant(kind: i32, key: &[u8], range_end: &[u8]) -> AuthChange {
    GrantPermission { role: "apps".into(), kind, key: key.into(), range_end: range_end.into() }
}

/// A store with authentication on. The user `app` has the role `apps`, without permissions.
fn secured() -> Store {
    let mut store = Store::default();
    for step in [
        AddUser { user: "root".into(), hash: Some(b"hash".into()) },
        GrantRole { user: "root".into(), role: "root".into() },
        AddUser { user: "app".into(), hash: Some(b"hash".into()) },
        AddRole { role: "apps".into() },
        GrantRole { user: "app".into(), role: "apps".into() },
        Enable,
    ] {
        change(&mut store, step).expect("a valid change");
    }
    store
}

fn app(store: &Store, signed: bool) -> User {
    User { name: "app".into(), revision: store.auth().revision(), signed }
}

fn put(key: &'static str, lease: i64) -> Op {
    Op::Put(PutRequest { key: key.into(), lease, ..PutRequest::default() })
}

fn by(user: &User, op: Op) -> Op {
    Op::As(Actor::User(user.clone()), Box::new(op))
}

/// Loads a new store from the changed rows whose keys pass the filter.
fn reloaded(store: &mut Store, keep: impl Fn(&[u8]) -> bool) -> Store {
    let changes = store.take_changes().into_iter().filter(|change| change.table == Table::Meta);
    let rows: std::collections::BTreeMap<_, _> = changes.map(|row| (row.key, row.value)).collect();
    let mut loader = Loader::new(Arc::new(MemoryRows::default()));
    for (key, value) in rows {
        if let Some(value) = value.filter(|_| keep(&key)) {
            loader.push(Table::Meta, &key, &value).expect("a valid row");
        }
    }
    loader.finish()
}

#[test]
fn a_command_is_checked_when_it_is_applied() {
    let mut store = secured();
    change(&mut store, grant(1, b"a", b"")).expect("granted");
    let user = app(&store, false);
    assert_eq!(apply(&mut store, &put("a", 0)), Err(AuthError::UserEmpty));
    assert_eq!(apply(&mut store, &by(&user, put("a", 0))), Ok(()));
    change(&mut store, RevokeRole { user: "app".into(), role: "apps".into() }).expect("revoked");
    assert_eq!(apply(&mut store, &by(&user, put("a", 0))), Err(AuthError::Denied));
    assert_eq!(store.revision().0, 2);
}

#[test]
fn a_user_who_was_identified_before_a_new_password_is_refused() {
    let mut store = secured();
    change(&mut store, grant(1, b"a", b"")).expect("granted");
    let user = app(&store, false);
    change(&mut store, ChangePassword { user: "app".into(), hash: b"new".into() }).expect("set");
    assert_eq!(apply(&mut store, &by(&user, put("a", 0))), Err(AuthError::OldRevision));
    let login = LogIn { user: user.name, revision: user.revision, token: [0; 32], ttl_seconds: 1 };
    assert_eq!(apply(&mut store, &Op::Auth(login)), Err(AuthError::OldRevision));
}

#[test]
fn any_change_ends_signed_tokens_but_not_simple_ones() {
    let mut store = secured();
    let (simple, signed) = (app(&store, false), app(&store, true));
    change(&mut store, grant(1, b"a", b"")).expect("granted");
    assert_eq!(apply(&mut store, &by(&simple, put("a", 0))), Ok(()));
    assert_eq!(apply(&mut store, &by(&signed, put("a", 0))), Err(AuthError::OldRevision));
}

#[test]
fn a_lease_with_a_foreign_key_cannot_be_used_but_expires() {
    let mut store = secured();
    change(&mut store, grant(2, b"a", b"")).expect("granted");
    let (user, own) = (app(&store, false), |op| Op::As(Actor::Member, Box::new(op)));
    apply(&mut store, &by(&user, Op::LeaseGrant { id: 7, ttl_seconds: 5 })).expect("granted");
    apply(&mut store, &own(put("b", 7))).expect("written");
    assert_eq!(apply(&mut store, &by(&user, put("a", 7))), Err(AuthError::Denied));
    assert_eq!(apply(&mut store, &by(&user, Op::LeaseRevoke { id: 7 })), Err(AuthError::Denied));
    assert_eq!(apply(&mut store, &own(Op::LeaseRevoke { id: 7 })), Ok(()));
}

#[test]
fn root_cannot_be_locked_out() {
    let mut store = secured();
    for step in [
        DeleteUser { user: "root".into() },
        DeleteRole { role: "root".into() },
        RevokeRole { user: "root".into(), role: "root".into() },
    ] {
        assert_eq!(change(&mut store, step), Err(AuthError::InvalidChange));
    }
    assert_eq!(change(&mut Store::default(), Enable), Err(AuthError::NoRootUser));
}

#[test]
fn users_and_roles_are_loaded_as_they_were_written() {
    let mut store = secured();
    change(&mut store, grant(0, b"a", b"b")).expect("granted");
    change(&mut store, AddUser { user: "gone".into(), hash: None }).expect("added");
    change(&mut store, DeleteUser { user: "gone".into() }).expect("deleted");
    assert_eq!(reloaded(&mut store, |_| true).auth(), store.auth());
}

#[test]
fn a_login_ends_only_with_its_user_or_its_password() {
    let name = || "app".to_owned();
    let add = |user: &str| AddUser { user: user.into(), hash: Some(b"new".into()) };
    for (steps, has_ended) in [
        (vec![ChangePassword { user: name(), hash: b"new".into() }], true),
        (vec![DeleteUser { user: name() }], true),
        (vec![DeleteUser { user: name() }, add("app")], true),
        (vec![add("other"), DeleteUser { user: "other".into() }, grant(0, b"a", b"")], false),
    ] {
        let mut store = secured();
        let user = app(&store, true);
        let stream = StreamUser::of_token(user.clone(), store.auth());
        for step in steps.clone() {
            change(&mut store, step).expect("a valid change");
        }
        assert_eq!(store.auth().has_changed_since("app", user.revision), has_ended, "{steps:?}");
        assert_eq!(store.stream_access(Some(&stream)).is_err(), has_ended, "{steps:?}");
        let loaded = reloaded(&mut store, |_| true);
        assert!(loaded.auth().has_changed_since("app", user.revision), "{steps:?}");
        assert_eq!(loaded.stream_access(Some(&stream)).is_err(), has_ended, "{steps:?}");
    }
}

/// The released version kept the users of a restored snapshot, and acknowledged writes without a
/// user. Those in its log must survive the upgrade.
#[test]
fn commands_that_the_released_version_acknowledged_are_applied() {
    let mut store = reloaded(&mut secured(), |key| key.starts_with(b"etcd/"));
    assert_eq!(apply(&mut store, &put("a", 0)), Ok(()));
    assert_eq!(store.access(None).op(&put("a", 0)), Err(AuthError::UserEmpty));
    change(&mut store, AddRole { role: "new".into() }).expect("added");
    assert_eq!(apply(&mut store, &put("a", 0)), Err(AuthError::UserEmpty));
}

/// All keys of up to `length` bytes from 0 to 2.
fn keys(length: usize) -> Vec<Vec<u8>> {
    let shorter = if length > 1 { keys(length - 1) } else { Vec::new() };
    let starts = shorter.into_iter().chain([Vec::new()]);
    starts.flat_map(|start| (0..3).map(move |byte| [&start[..], &[byte]].concat())).collect()
}

fn any_range() -> impl Strategy<Value = (Vec<u8>, Vec<u8>)> {
    (prop::collection::vec(0_u8..3, 1..3), prop::collection::vec(0_u8..3, 0..3))
}

proptest! {
    #[test]
    fn a_range_is_allowed_if_each_of_its_keys_is(
        granted in prop::collection::vec((0..3, any_range()), 0..8),
        (key, end) in any_range(),
    ) {
        let mut store = secured();
        for (kind, (key, end)) in granted {
            // Empty ranges are refused.
            change(&mut store, grant(kind, &key, &end)).ok();
        }
        let (key, end) = (Bytes::from(key), Bytes::from(end));
        let wanted = KeyRange::new(&key, &end);
        let permissions = &store.auth().role("apps").expect("exists").key_permission;
        let is_readable = |key: &[u8]| permissions.iter().any(|granted| {
            granted.perm_type != 1 && KeyRange::new(&granted.key, &granted.range_end).contains(key)
        });
        let expected =
            is_readable(&key) && keys(3).iter().all(|key| !wanted.contains(key) || is_readable(key));
        let user = app(&store, false);
        prop_assert_eq!(store.access(Some(&user)).keys(Right::Read, &key, &end).is_ok(), expected);
    }
}
