//! Users, roles and permissions. They are part of the replicated state, so every member allows and
//! refuses the same commands.
//!
//! ```text
//!   token or certificate ─► User ─► Op::As { actor, op } ─► log ─► Access ─► applied or refused
//!                             └─► Access ─► a read, under the same lock as the read itself
//! ```
//!
//! The rows in [`Table::Meta`](super::Table) have etcd's format, so snapshots carry them in both
//! directions. Passwords arrive here only as hashes. Tokens are not part of this state: see
//! [`crate::tokens`].
//!
//! A command carries its user, and is checked when it is applied. A read is checked under the same
//! lock as the read itself. The log has no password and no token, only their hashes.
//!
//! Compare etcd-io/etcd `server/auth/store.go`.

mod change;
mod error;
mod state;
#[cfg(test)]
mod tests;
mod user;

pub use change::{AuthChange, TokenChange, TokenDigest};
pub use error::AuthError;
pub use state::{Auth, ETCD_BUCKETS, etcd_row_key};
pub(super) use state::{ROOT, has_role};
pub use user::{Actor, StreamUser, User};
