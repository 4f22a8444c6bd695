//! Refusals that concern users, roles and permissions.

/// Why a login, a change of users or roles, or a user's request is refused. The texts are those
/// that etcd has inside. Clients get them from a few calls, such as `Snapshot`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, thiserror::Error)]
pub enum AuthError {
    /// Authentication cannot be enabled without the user `root`.
    #[error("auth: root user does not exist")]
    NoRootUser,
    /// Authentication cannot be enabled unless the user `root` has the role `root`.
    #[error("auth: root user does not have root role")]
    NoRootRole,
    /// A user with this name exists.
    #[error("auth: user already exists")]
    UserExists,
    /// The request has no user, or the name of a new user is empty.
    #[error("auth: user name is empty")]
    UserEmpty,
    /// No user has this name.
    #[error("auth: user not found")]
    UserNotFound,
    /// A role with this name exists.
    #[error("auth: role already exists")]
    RoleExists,
    /// The name of a new role is empty.
    #[error("auth: role name is empty")]
    RoleEmpty,
    /// No role has this name.
    #[error("auth: role not found")]
    RoleNotFound,
    /// The name or the password is wrong.
    #[error("auth: authentication failed, invalid user ID or password")]
    LoginFailed,
    /// The user has no password, and can only use a certificate.
    #[error("auth: authentication failed, password was given for no password user")]
    NoPassword,
    /// The request to grant a permission contains none.
    #[error("auth: permission not given")]
    PermissionMissing,
    /// The user's roles do not allow the request.
    #[error("auth: permission denied")]
    Denied,
    /// The user does not have the role to revoke.
    #[error("auth: role is not granted to the user")]
    RoleNotGranted,
    /// The role does not have the permission to revoke.
    #[error("auth: permission is not granted to the role")]
    PermissionNotGranted,
    /// A login was tried while authentication is off.
    #[error("auth: authentication is not enabled")]
    NotEnabled,
    /// The token is malformed, unknown or expired.
    #[error("auth: invalid auth token")]
    InvalidToken,
    /// The change would lock out `root`, or a permission has an empty range.
    #[error("auth: invalid auth management")]
    InvalidChange,
    /// Users or roles have changed since the user was identified.
    #[error("auth: revision in header is old")]
    OldRevision,
}

impl AuthError {
    /// gRPC status code and etcd's exact error text. Clients log in again on some of these texts.
    pub fn client_error(self) -> (i32, &'static str) {
        const UNKNOWN: i32 = 2;
        const INVALID: i32 = 3;
        const DENIED: i32 = 7;
        const PRECONDITION: i32 = 9;
        const UNAUTHENTICATED: i32 = 16;
        match self {
            Self::NoRootUser => (PRECONDITION, "etcdserver: root user does not exist"),
            Self::NoRootRole => (PRECONDITION, "etcdserver: root user does not have root role"),
            Self::UserExists => (PRECONDITION, "etcdserver: user name already exists"),
            Self::UserEmpty => (INVALID, "etcdserver: user name is empty"),
            Self::UserNotFound => (PRECONDITION, "etcdserver: user name not found"),
            Self::RoleExists => (PRECONDITION, "etcdserver: role name already exists"),
            Self::RoleEmpty => (INVALID, "etcdserver: role name is empty"),
            Self::RoleNotFound => (PRECONDITION, "etcdserver: role name not found"),
            Self::LoginFailed => {
                (INVALID, "etcdserver: authentication failed, invalid user ID or password")
            }
            Self::NoPassword => {
                (UNKNOWN, "auth: authentication failed, password was given for no password user")
            }
            Self::PermissionMissing => (INVALID, "etcdserver: permission not given"),
            Self::Denied => (DENIED, "etcdserver: permission denied"),
            Self::RoleNotGranted => (PRECONDITION, "etcdserver: role is not granted to the user"),
            Self::PermissionNotGranted => {
                (PRECONDITION, "etcdserver: permission is not granted to the role")
            }
            Self::NotEnabled => (PRECONDITION, "etcdserver: authentication is not enabled"),
            Self::InvalidToken => (UNAUTHENTICATED, "etcdserver: invalid auth token"),
            Self::InvalidChange => (INVALID, "etcdserver: invalid auth management"),
            Self::OldRevision => (INVALID, "etcdserver: revision of auth store is old"),
        }
    }
}
