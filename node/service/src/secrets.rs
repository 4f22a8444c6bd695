//! The cryptography that authentication needs. `raft-node` and the simulation each provide it,
//! because it needs random numbers and threads.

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
}
