//! The sender of a request or command.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::state::Auth;

/// A user who was identified by a token or a certificate.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct User {
    /// Name. The user need not exist.
    pub name: String,
    /// Auth revision at which the user was identified, or at which the token was signed.
    pub revision: u64,
    /// Whether the user has sent a signed token (JWT). As in etcd, such a token
    /// gives access to keys only until the next change of any user or role.
    pub signed: bool,
}

/// The user of an open stream. It stays valid when its token expires, but not when the user is
/// deleted or gets a new password.
#[derive(Clone, Debug)]
pub struct StreamUser {
    pub(in crate::kv) user: User,
    /// Hash of the user's password when the stream was opened; `None` for a certificate.
    pub(in crate::kv) password: Option<Bytes>,
}

impl StreamUser {
    /// Returns the user with the common name of a certificate.
    pub fn of_certificate(name: &str) -> Self {
        Self { user: User { name: name.to_owned(), revision: 0, signed: false }, password: None }
    }

    /// Returns the user of a token that is valid in `auth`.
    pub fn of_token(user: User, auth: &Auth) -> Self {
        let password = auth.user(&user.name).map(|known| known.password.clone());
        Self { user: User { signed: false, ..user }, password: Some(password.unwrap_or_default()) }
    }
}

/// The sender of a command. It is stored in the log: only append variants.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Actor {
    /// A member itself, for example to revoke an expired lease. It may do everything.
    Member,
    /// A client.
    User(User),
}
