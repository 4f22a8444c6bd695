//! The sender of a request or command.

use serde::{Deserialize, Serialize};

/// A user who was identified by a token or a certificate.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct User {
    /// Name. The user need not exist.
    pub name: String,
    /// Auth revision at which the user was identified, or at which the token was signed.
    pub revision: u64,
    /// Whether the user has sent a signed token (JWT). Such a token cannot be withdrawn. So as in
    /// etcd, it gives access to keys only until the next change of any user or role.
    pub signed: bool,
}

/// The sender of a command. It is stored in the log: only append variants.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Actor {
    /// A member itself, for example to revoke an expired lease. It may do everything.
    Member,
    /// A client.
    User(User),
}
