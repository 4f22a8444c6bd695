//! Decides whether a user may make a request.
//!
//! Compare etcd-io/etcd `server/etcdserver/apply_auth.go`.

use std::collections::BTreeSet;

use bytes::Bytes;
use etcd_api::authpb::{Permission, permission::Type};
use etcd_api::etcdserverpb::{
    DeleteRangeRequest, PutRequest, TxnRequest, alarm_request::AlarmAction, request_op::Request,
};

use super::Store;
use crate::kv::auth::{Actor, Auth, AuthChange, AuthError, ROOT, StreamUser, User, has_role};
use crate::kv::command::Op;
use crate::kv::keys::KeyRange;
use crate::kv::range_set::RangeSet;

/// Number of ranges of one request that are compared with each permission. For more ranges it is
/// faster to sort the permissions once.
const UNSORTED_CHECKS: usize = 8;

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

    /// Returns the checks for the client of an open stream, unless its login has ended.
    pub fn stream_access<'a>(
        &'a self,
        client: Option<&'a StreamUser>,
    ) -> Result<Access<'a>, AuthError> {
        // The revision alone would end every stream after a snapshot from the leader. The password
        // alone would end a stream whose token is newer than this member's state.
        if let Some(StreamUser { user, password: Some(password) }) = client
            && self.auth.is_enabled()
            && self.auth.has_changed_since(&user.name, user.revision)
            && self.auth.user(&user.name).is_none_or(|now| now.password != password)
        {
            return Err(AuthError::InvalidToken);
        }
        Ok(self.access(client.map(|client| &client.user)))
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
        if !self.store.auth.is_enabled() {
            return Ok(());
        }
        RequestCheck::new(self).keys(right, key, range_end)
    }

    /// Returns a test of whether the user may read a range. Authentication must be on.
    pub(crate) fn readable(self) -> Result<impl Fn(&KeyRange) -> bool, AuthError> {
        let granted = self.granted(Right::Read, |_| true)?;
        Ok(move |range: &KeyRange| granted.covers(range))
    }

    /// Returns the keys for which the user has a right, from the permissions that pass the filter.
    /// Authentication must be on.
    fn granted(
        self,
        right: Right,
        filter: impl Fn(&KeyRange) -> bool,
    ) -> Result<RangeSet, AuthError> {
        let auth = &self.store.auth;
        let User { name, revision, signed } = self.user.ok_or(AuthError::UserEmpty)?;
        if *signed && *revision < auth.revision() {
            return Err(AuthError::OldRevision);
        }
        let user = auth.user(name).ok_or(AuthError::Denied)?;
        if has_role(user, ROOT) {
            return Ok(RangeSet::from_iter([KeyRange::From(Bytes::new())]));
        }
        let roles = user.roles.iter().filter_map(|role| auth.role(role));
        let permissions = roles.flat_map(|role| &role.key_permission);
        let granted = permissions.filter(|permission| right.is_in(permission));
        let ranges = granted.map(|granted| KeyRange::new(&granted.key, &granted.range_end));
        Ok(ranges.filter(filter).collect())
    }

    /// Allows users who have this right for all keys of a lease. The lease need not exist.
    pub fn lease(self, right: Right, id: i64) -> Result<(), AuthError> {
        RequestCheck::new(self).lease(right, id)
    }

    /// Checks both branches of a transaction, whichever will run.
    pub fn txn(self, request: &TxnRequest) -> Result<(), AuthError> {
        if !self.store.auth.is_enabled() {
            return Ok(());
        }
        RequestCheck::new(self).txn(request)
    }

    /// Checks an operation of the log.
    pub fn op(self, op: &Op) -> Result<(), AuthError> {
        if !self.store.auth.is_enabled() {
            return Ok(());
        }
        match op {
            Op::Put(request) => RequestCheck::new(self).put(request),
            Op::DeleteRange(request) => RequestCheck::new(self).delete(request),
            Op::Txn(request) => self.txn(request),
            Op::LeaseGrant { .. } => self.any_user(),
            Op::LeaseRevoke { id } => self.lease(Right::Write, *id),
            Op::Alarm(request) if request.action == i32::from(AlarmAction::Get) => self.any_user(),
            // For a login, the member has checked the password.
            Op::Auth(AuthChange::LogIn { .. }) | Op::Publish { .. } => Ok(()),
            Op::Compact(_) | Op::Alarm(_) | Op::Auth(_) | Op::ChangeMembers(_) => self.root(),
            // No call of a client becomes this command.
            Op::RaiseRevision { .. } => Ok(()),
            Op::As(..) => Err(AuthError::Denied),
        }
    }
}

/// The check of one request while authentication is on. It keeps its results, so that the work is
/// the sum of the operations, the permissions and the keys of the leases, and not their product.
struct RequestCheck<'a> {
    access: Access<'a>,
    /// Number of the ranges that were checked.
    checked_ranges: usize,
    /// All keys with each right, if they were needed.
    readable: Option<RangeSet>,
    writable: Option<RangeSet>,
    /// Leases whose keys the user may write.
    writable_leases: BTreeSet<i64>,
}

impl<'a> RequestCheck<'a> {
    fn new(access: Access<'a>) -> Self {
        let writable_leases = BTreeSet::new();
        Self { access, checked_ranges: 0, readable: None, writable: None, writable_leases }
    }

    fn keys(&mut self, right: Right, key: &Bytes, range_end: &Bytes) -> Result<(), AuthError> {
        let wanted = KeyRange::new(key, range_end);
        self.checked_ranges += 1;
        let kept = match right {
            Right::Read => &mut self.readable,
            Right::Write => &mut self.writable,
        };
        let is_allowed = match kept {
            Some(granted) => granted.covers(&wanted),
            None if self.checked_ranges <= UNSORTED_CHECKS => {
                let matters = |range: &KeyRange| range.contains(key) || range.intersects(&wanted);
                self.access.granted(right, matters)?.covers(&wanted)
            }
            None => kept.insert(self.access.granted(right, |_| true)?).covers(&wanted),
        };
        if is_allowed { Ok(()) } else { Err(AuthError::Denied) }
    }

    fn lease(&mut self, right: Right, id: i64) -> Result<(), AuthError> {
        self.access.any_user()?;
        let Some(lease) = self.access.store.lease(id) else { return Ok(()) };
        if self.access.root().is_ok() {
            return Ok(());
        }
        lease.keys.iter().try_for_each(|key| self.keys(right, key, &Bytes::new()))
    }

    fn txn(&mut self, request: &TxnRequest) -> Result<(), AuthError> {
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

    fn put(&mut self, request: &PutRequest) -> Result<(), AuthError> {
        self.keys(Right::Write, &request.key, &Bytes::new())?;
        if request.lease != 0 && self.writable_leases.insert(request.lease) {
            self.lease(Right::Write, request.lease)?;
        }
        if request.prev_kv { self.keys(Right::Read, &request.key, &Bytes::new()) } else { Ok(()) }
    }

    fn delete(&mut self, request: &DeleteRangeRequest) -> Result<(), AuthError> {
        let DeleteRangeRequest { key, range_end, prev_kv } = request;
        self.keys(Right::Write, key, range_end)?;
        if *prev_kv { self.keys(Right::Read, key, range_end) } else { Ok(()) }
    }
}
