//! Decides whether a user may make a request.
//!
//! Compare etcd-io/etcd `server/etcdserver/apply_auth.go`.

use bytes::Bytes;
use etcd_api::authpb::{Permission, permission::Type};
use etcd_api::etcdserverpb::{
    DeleteRangeRequest, PutRequest, TxnRequest, alarm_request::AlarmAction, request_op::Request,
};

use super::Store;
use crate::kv::auth::{Actor, Auth, AuthChange, AuthError, ROOT, User, has_role};
use crate::kv::command::Op;
use crate::kv::keys::KeyRange;

/// The kinds of access to keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Right {
    /// Get and watch.
    Read,
    /// Put and delete.
    Write,
}

impl Right {
    fn is_in(self, permission: &Permission) -> bool {
        match Type::try_from(permission.perm_type) {
            Ok(Type::Readwrite) => true,
            Ok(Type::Read) => self == Self::Read,
            Ok(Type::Write) => self == Self::Write,
            Err(_) => false,
        }
    }
}

/// The checks for one client in one state. All of them pass while authentication is off.
#[derive(Clone, Copy)]
pub struct Access<'a> {
    store: &'a Store,
    /// `None` if the client has not said who it is.
    user: Option<&'a User>,
}

impl Store {
    /// Users and roles.
    pub fn auth(&self) -> &Auth {
        &self.auth
    }

    /// Returns the checks for a client.
    pub fn access<'a>(&'a self, user: Option<&'a User>) -> Access<'a> {
        Access { store: self, user }
    }

    /// Checks whether the sender of a command may still do it when it is applied.
    pub fn authorize(&self, actor: Option<&Actor>, op: &Op) -> Result<(), AuthError> {
        match actor {
            Some(Actor::Member) => Ok(()),
            None if !self.auth.checks_commands => Ok(()),
            None => self.access(None).op(op),
            // The member that has accepted the token may not have known that it had ended.
            Some(Actor::User(user))
                if self.auth.is_enabled()
                    && !user.signed
                    && user.revision < self.auth.logout_revision =>
            {
                Err(AuthError::OldRevision)
            }
            Some(Actor::User(user)) => self.access(Some(user)).op(op),
        }
    }
}

impl Access<'_> {
    /// Allows every client that has said who it is.
    pub fn any_user(self) -> Result<(), AuthError> {
        if self.store.auth.is_enabled() && self.user.is_none() {
            return Err(AuthError::UserEmpty);
        }
        Ok(())
    }

    /// Allows users with the role `root`.
    pub fn root(self) -> Result<(), AuthError> {
        let auth = &self.store.auth;
        if !auth.is_enabled() {
            return Ok(());
        }
        let name = self.name().filter(|name| !name.is_empty()).ok_or(AuthError::UserEmpty)?;
        let user = auth.user(name).ok_or(AuthError::UserNotFound)?;
        if has_role(user, ROOT) { Ok(()) } else { Err(AuthError::Denied) }
    }

    /// Allows root, and the user with this name.
    pub fn root_or_user(self, name: &str) -> Result<(), AuthError> {
        if self.name() == Some(name) { Ok(()) } else { self.root() }
    }

    /// Allows root, and users with this role.
    pub fn root_or_role(self, role: &str) -> Result<(), AuthError> {
        let user = self.name().and_then(|name| self.store.auth.user(name));
        if user.is_some_and(|user| has_role(user, role)) { Ok(()) } else { self.root() }
    }

    fn name(&self) -> Option<&str> {
        self.user.map(|user| user.name.as_str())
    }

    /// Allows users whose roles together give this right for the whole range.
    pub fn keys(self, right: Right, key: &Bytes, range_end: &Bytes) -> Result<(), AuthError> {
        let auth = &self.store.auth;
        if !auth.is_enabled() {
            return Ok(());
        }
        let User { name, revision, signed } = self.user.ok_or(AuthError::UserEmpty)?;
        if *signed && *revision < auth.revision() {
            return Err(AuthError::OldRevision);
        }
        let user = auth.user(name).ok_or(AuthError::Denied)?;
        let roles = user.roles.iter().filter_map(|role| auth.role(role));
        let permissions = roles.flat_map(|role| &role.key_permission);
        let granted = permissions.filter(|permission| right.is_in(permission));
        if has_role(user, ROOT) || covers(granted, &KeyRange::new(key, range_end)) {
            return Ok(());
        }
        Err(AuthError::Denied)
    }

    /// Allows users who have this right for all keys of a lease. The lease need not exist.
    pub fn lease(self, right: Right, id: i64) -> Result<(), AuthError> {
        self.any_user()?;
        let Some(lease) = self.store.lease(id) else { return Ok(()) };
        if self.root().is_ok() {
            return Ok(());
        }
        lease.keys.iter().try_for_each(|key| self.keys(right, key, &Bytes::new()))
    }

    /// Checks both branches of a transaction, whichever will run.
    pub fn txn(self, request: &TxnRequest) -> Result<(), AuthError> {
        for compare in &request.compare {
            self.keys(Right::Read, &compare.key, &compare.range_end)?;
        }
        let mut ops = request.success.iter().chain(&request.failure);
        ops.try_for_each(|op| match &op.request {
            Some(Request::RequestRange(get)) => self.keys(Right::Read, &get.key, &get.range_end),
            Some(Request::RequestPut(put)) => self.put(put),
            Some(Request::RequestDeleteRange(delete)) => self.delete(delete),
            Some(Request::RequestTxn(nested)) => self.txn(nested),
            None => Ok(()),
        })
    }

    fn put(self, request: &PutRequest) -> Result<(), AuthError> {
        self.keys(Right::Write, &request.key, &Bytes::new())?;
        self.lease(Right::Write, request.lease)?;
        if request.prev_kv { self.keys(Right::Read, &request.key, &Bytes::new()) } else { Ok(()) }
    }

    fn delete(self, request: &DeleteRangeRequest) -> Result<(), AuthError> {
        let DeleteRangeRequest { key, range_end, prev_kv } = request;
        self.keys(Right::Write, key, range_end)?;
        if *prev_kv { self.keys(Right::Read, key, range_end) } else { Ok(()) }
    }

    /// Checks an operation of the log.
    pub fn op(self, op: &Op) -> Result<(), AuthError> {
        if !self.store.auth.is_enabled() {
            return Ok(());
        }
        match op {
            Op::Put(request) => self.put(request),
            Op::DeleteRange(request) => self.delete(request),
            Op::Txn(request) => self.txn(request),
            Op::LeaseGrant { .. } => self.any_user(),
            Op::LeaseRevoke { id } => self.lease(Right::Write, *id),
            Op::Alarm(request) if request.action == i32::from(AlarmAction::Get) => self.any_user(),
            // For a login, the member has checked the password.
            Op::Auth(AuthChange::LogIn { .. }) | Op::Publish { .. } => Ok(()),
            Op::Compact(_) | Op::Alarm(_) | Op::Auth(_) | Op::ChangeMembers(_) => self.root(),
            Op::As(..) => Err(AuthError::Denied),
        }
    }
}

/// Whether every key of `wanted` is in some permission. As in etcd, an empty range needs a
/// permission for its first key.
fn covers<'a>(permissions: impl Iterator<Item = &'a Permission>, wanted: &KeyRange) -> bool {
    let mut ranges = permissions.map(|granted| KeyRange::new(&granted.key, &granted.range_end));
    let end = match wanted {
        KeyRange::Between(first, end) if first < end => Some(end),
        KeyRange::From(_) => None,
        KeyRange::Key(key) | KeyRange::Between(key, _) => {
            return ranges.any(|range| range.contains(key));
        }
    };
    // The heap returns the ranges in the order of their first keys.
    let mut ranges: std::collections::BinaryHeap<_> = ranges
        .filter(|range| range.intersects(wanted))
        .map(|range| std::cmp::Reverse((range.first().clone(), range)))
        .collect();
    // All wanted keys before this one are covered.
    let mut next = wanted.first().clone();
    while let Some(std::cmp::Reverse((first, range))) = ranges.pop() {
        if first > next {
            return false;
        }
        next = next.max(match range {
            KeyRange::From(_) => return true,
            KeyRange::Between(_, end) => end,
            KeyRange::Key(key) => [&key[..], b"\0"].concat().into(),
        });
        if end.is_some_and(|end| next >= *end) {
            return true;
        }
    }
    false
}
