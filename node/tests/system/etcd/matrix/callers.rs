//! The columns of the matrix: users with their roles, and states of their tokens.

use etcd_api::authpb::permission::Type::{Read, Readwrite, Write};

use crate::etcd::users::Grant;

/// A user, and the permissions of each of its roles.
#[derive(Debug)]
pub(super) struct User {
    pub(super) name: &'static str,
    pub(super) roles: &'static [&'static [Grant]],
}

impl User {
    /// Returns the names of its roles.
    pub(super) fn role_names(&self) -> Vec<String> {
        if self.name == ADMINISTRATOR.name {
            return vec!["root".to_owned()];
        }
        (1..=self.roles.len()).map(|number| format!("{}-{number}", self.name)).collect()
    }
}

const NO_ROLE: User = User { name: "no-role", roles: &[] };
const ALL_KEYS: User = User { name: "all", roles: &[&[(Readwrite, "\0", "\0")]] };

/// Has the role `root`. It is last in each list, because it can turn authentication off, which ends
/// the tokens of the other users.
const ADMINISTRATOR: User = User { name: "administrator", roles: &[] };

/// All users.
pub(super) const USERS: &[User] = &[
    NO_ROLE,
    User { name: "read-key", roles: &[&[(Read, "b", "")]] },
    User { name: "write-key", roles: &[&[(Write, "b", "")]] },
    User { name: "key", roles: &[&[(Readwrite, "b", "")]] },
    User { name: "range", roles: &[&[(Readwrite, "b", "d")]] },
    User { name: "prefix", roles: &[&[(Readwrite, "b/", "b0")]] },
    User { name: "from-key", roles: &[&[(Readwrite, "c", "\0")]] },
    User { name: "adjacent", roles: &[&[(Readwrite, "b", "c")], &[(Readwrite, "c", "d")]] },
    User { name: "gap", roles: &[&[(Readwrite, "b", "c")], &[(Readwrite, "c\0", "e")]] },
    User { name: "overlap", roles: &[&[(Read, "b", "d"), (Write, "c", "e")]] },
    User { name: "read-all", roles: &[&[(Read, "\0", "\0")]] },
    User { name: "write-all", roles: &[&[(Write, "\0", "\0")]] },
    ALL_KEYS,
    ADMINISTRATOR,
];

/// State of the token in a call. Calls go to the leader, unless the state says otherwise.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Token {
    Valid,
    /// Sent as `authorization`, not as `token`.
    InOtherField,
    IssuedByFollower,
    /// Issued by the leader.
    SentToFollower,
    Missing,
    Malformed,
    /// Has the right form, but no member issued it.
    Unknown,
    Expired,
    UserDeleted,
    /// The user was deleted, and then added again with the same roles.
    UserReplaced,
    PasswordChanged,
    RolesRevoked,
    /// A role that the user does not have was added.
    OtherRoleAdded,
    /// Authentication was turned off and on again.
    EnabledAgain,
    /// Authentication is off. The token was valid before.
    SentWhileOff,
    /// Authentication is off.
    NoneWhileOff,
}

impl Token {
    /// All states but [`Self::Expired`], which needs members with other flags.
    pub(super) const LONG_LIVED: &[Self] = &[
        Self::Valid,
        Self::InOtherField,
        Self::IssuedByFollower,
        Self::SentToFollower,
        Self::Missing,
        Self::Malformed,
        Self::Unknown,
        Self::UserDeleted,
        Self::UserReplaced,
        Self::PasswordChanged,
        Self::RolesRevoked,
        Self::OtherRoleAdded,
        Self::EnabledAgain,
        Self::SentWhileOff,
        Self::NoneWhileOff,
    ];

    /// Returns the users that are tested with this state: one, if the call names no user.
    pub(super) fn users(self) -> &'static [User] {
        if matches!(self, Self::Missing | Self::Malformed | Self::NoneWhileOff) {
            &[NO_ROLE]
        } else {
            &[NO_ROLE, ALL_KEYS, ADMINISTRATOR]
        }
    }

    pub(super) fn is_authentication_on(self) -> bool {
        !matches!(self, Self::SentWhileOff | Self::NoneWhileOff)
    }
}
