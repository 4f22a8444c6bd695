//! The cryptography that authentication needs. `raft-node` and the simulation each provide it,
//! because it needs random numbers and threads.

use node_core::kv::User;
use tonic::async_trait;

/// Random tokens, password hashes and signed tokens.
#[async_trait]
pub trait Secrets: Send + Sync {
    /// Returns bytes that no client can guess.
    fn random(&self) -> [u8; 16];

    /// Returns the salted hash of a password.
    async fn hash_password(&self, password: String) -> Vec<u8>;

    /// Whether `hash` is a hash of `password`.
    async fn is_password(&self, password: String, hash: Vec<u8>) -> bool;

    /// Returns the signed tokens, if the member uses them instead of simple ones.
    fn signed_tokens(&self) -> Option<&dyn SignedTokens> {
        None
    }
}

/// Tokens that contain their user and are signed (JWT). Times are seconds since 1970.
pub trait SignedTokens {
    /// Returns a token for a user at an auth revision. The error is a text for the client.
    fn sign(&self, user: &str, revision: u64, now_seconds: u64) -> Result<String, &'static str>;

    /// Returns the user of a valid token.
    fn verify(&self, token: &str, now_seconds: u64) -> Option<User>;
}
