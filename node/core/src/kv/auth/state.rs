//! Users and roles in memory, and their rows.
//!
//! ```text
//!   table Meta:  etcd/auth/authEnabled   → 0 or 1
//!                etcd/auth/authRevision  → 8 bytes, big endian
//!                etcd/authUsers/NAME     → protobuf authpb.User
//!                etcd/authRoles/NAME     → protobuf authpb.Role
//!                auth/logout             → 8 bytes, big endian
//!                auth/checks             → nothing
//! ```

use std::collections::BTreeMap;

use bytes::Bytes;
use etcd_api::authpb::{Role, User};
use prost::Message;

use crate::kv::change::{Change, Table};

/// The buckets of etcd's database file that have users and roles, sorted.
pub const ETCD_BUCKETS: [&[u8]; 3] = [b"auth", b"authRoles", b"authUsers"];

const ENABLED_KEY: &[u8] = b"etcd/auth/authEnabled";
const REVISION_KEY: &[u8] = b"etcd/auth/authRevision";
const USER_PREFIX: &[u8] = b"etcd/authUsers/";
const ROLE_PREFIX: &[u8] = b"etcd/authRoles/";
const LOGOUT_KEY: &[u8] = b"auth/logout";
const CHECKS_KEY: &[u8] = b"auth/checks";

/// Name of the administrator, and of the role that allows everything.
pub(in crate::kv) const ROOT: &str = "root";

/// Returns the key in [`Table::Meta`] for a key in one of the [`ETCD_BUCKETS`].
pub fn etcd_row_key(bucket: &[u8], key: &[u8]) -> Vec<u8> {
    [b"etcd/", bucket, b"/", key].concat()
}

/// Users and roles.
#[derive(Clone, Debug)]
pub struct Auth {
    pub(super) enabled: bool,
    /// Counts the changes of users and roles, from 1. Independent of the revision of the keys.
    pub(super) revision: u64,
    /// Revision of the last change that ended tokens; 0 if there was none.
    pub(in crate::kv) logout_revision: u64,
    /// Whether commands without a user are refused while authentication is on. Version 0.1.0 kept
    /// the users of a restored snapshot without checking them. Its log has acknowledged commands
    /// without a user, and they must be applied. The first command with a user ends this state.
    pub(in crate::kv) checks_commands: bool,
    pub(super) users: BTreeMap<Bytes, User>,
    pub(super) roles: BTreeMap<Bytes, Role>,
    /// Revision at which a user got its password, if that was after the state was loaded. etcd's
    /// rows have no place for it. It differs between members, so no command may depend on it.
    pub(super) password_revisions: BTreeMap<String, u64>,
    /// Revision at which the state was loaded. It stands in for the other users' passwords.
    loaded_revision: u64,
}

/// Compares the part that is the same on all members.
impl PartialEq for Auth {
    fn eq(&self, other: &Self) -> bool {
        self.version() == other.version()
            && self.logout_revision == other.logout_revision
            && self.checks_commands == other.checks_commands
            && self.users == other.users
            && self.roles == other.roles
    }
}

impl Default for Auth {
    fn default() -> Self {
        Self {
            enabled: false,
            revision: 1,
            logout_revision: 0,
            checks_commands: false,
            users: BTreeMap::new(),
            roles: BTreeMap::new(),
            password_revisions: BTreeMap::new(),
            loaded_revision: 0,
        }
    }
}

impl Auth {
    /// Whether clients must say who they are.
    pub fn is_enabled(&self) -> bool {
        self.enabled
    }

    /// Number of the last change of users and roles, from 1.
    pub fn revision(&self) -> u64 {
        self.revision
    }

    /// A value that changes with every change of users, roles or authentication.
    pub fn version(&self) -> (u64, bool) {
        (self.revision, self.enabled)
    }

    /// Whether the user may have been deleted, added or given a new password after `revision`.
    pub fn has_changed_since(&self, name: &str, revision: u64) -> bool {
        let changed_at = match self.user(name) {
            Some(_) => self.password_revisions.get(name).copied().unwrap_or(self.loaded_revision),
            None => self.revision,
        };
        revision < changed_at
    }

    /// Returns a user.
    pub fn user(&self, name: &str) -> Option<&User> {
        self.users.get(name.as_bytes())
    }

    /// Returns a role.
    pub fn role(&self, name: &str) -> Option<&Role> {
        self.roles.get(name.as_bytes())
    }

    /// Names of all users, sorted.
    pub fn user_names(&self) -> Vec<String> {
        self.users.keys().map(|name| String::from_utf8_lossy(name).into_owned()).collect()
    }

    /// Names of all roles, sorted.
    pub fn role_names(&self) -> Vec<String> {
        self.roles.keys().map(|name| String::from_utf8_lossy(name).into_owned()).collect()
    }

    /// Loads a row of [`Table::Meta`]. Rows of other modules are ignored. The error says what is
    /// malformed.
    pub fn restore(&mut self, key: &[u8], value: &[u8]) -> Result<(), &'static str> {
        let number =
            || value.try_into().map(u64::from_be_bytes).map_err(|_| "its length is impossible");
        let malformed = |_| "its protobuf is malformed";
        if let Some(name) = key.strip_prefix(USER_PREFIX) {
            let why = "it is malformed, or the user has a role whose name is not UTF-8; revoke such a role in etcd";
            self.users.insert(Bytes::copy_from_slice(name), User::decode(value).map_err(|_| why)?);
        } else if let Some(name) = key.strip_prefix(ROLE_PREFIX) {
            self.roles
                .insert(Bytes::copy_from_slice(name), Role::decode(value).map_err(malformed)?);
        }
        match key {
            ENABLED_KEY => self.enabled = value == [1],
            REVISION_KEY => {
                self.revision = number()?.max(1);
                self.loaded_revision = self.revision;
            }
            LOGOUT_KEY => self.logout_revision = number()?,
            CHECKS_KEY => self.checks_commands = true,
            _ => {}
        }
        Ok(())
    }

    /// From now on refuses commands without a user while authentication is on. Returns the row to
    /// write, if this is a change.
    pub fn begin_checks(&mut self) -> Option<Change> {
        let is_new = !std::mem::replace(&mut self.checks_commands, true);
        is_new.then(|| Change::set(Table::Meta, CHECKS_KEY, Bytes::new()))
    }

    pub(super) fn set_enabled(&mut self, enabled: bool) -> Change {
        self.enabled = enabled;
        Change::set(Table::Meta, ENABLED_KEY, vec![u8::from(enabled)])
    }

    pub(super) fn next_revision(&mut self) -> Change {
        self.revision += 1;
        Change::set(Table::Meta, REVISION_KEY, self.revision.to_be_bytes().to_vec())
    }

    pub(super) fn set_logout_revision(&mut self) -> Change {
        self.logout_revision = self.revision;
        Change::set(Table::Meta, LOGOUT_KEY, self.revision.to_be_bytes().to_vec())
    }

    pub(super) fn put_user(&mut self, user: User) -> Change {
        let key = [USER_PREFIX, &user.name].concat();
        let change = Change::set(Table::Meta, key, user.encode_to_vec());
        self.users.insert(user.name.clone(), user);
        change
    }

    pub(super) fn put_role(&mut self, role: Role) -> Change {
        let key = [ROLE_PREFIX, &role.name].concat();
        let change = Change::set(Table::Meta, key, role.encode_to_vec());
        self.roles.insert(role.name.clone(), role);
        change
    }

    pub(super) fn remove_user(&mut self, name: &str) -> Option<Change> {
        self.users.remove(name.as_bytes())?;
        self.password_revisions.remove(name);
        Some(Change::remove(Table::Meta, [USER_PREFIX, name.as_bytes()].concat()))
    }

    pub(super) fn remove_role(&mut self, name: &str) -> Option<Change> {
        self.roles.remove(name.as_bytes())?;
        Some(Change::remove(Table::Meta, [ROLE_PREFIX, name.as_bytes()].concat()))
    }
}

pub(in crate::kv) fn has_role(user: &User, role: &str) -> bool {
    user.roles.iter().any(|granted| granted == role)
}

pub(super) fn has_no_password(user: &User) -> bool {
    user.options.is_some_and(|options| options.no_password)
}
