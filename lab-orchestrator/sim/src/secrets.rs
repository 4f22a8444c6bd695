//! Tokens and password hashes of simulated members: repeatable and quick, and not secure.

use std::sync::atomic::{AtomicU64, Ordering};

use node_service::secrets::Secrets;
use tonic::async_trait;

pub(crate) struct SimulatedSecrets {
    seed: u64,
    count: AtomicU64,
}

impl SimulatedSecrets {
    pub(crate) fn new(seed: u64) -> Self {
        Self { seed, count: 0.into() }
    }
}

#[async_trait]
impl Secrets for SimulatedSecrets {
    fn random(&self) -> [u8; 16] {
        let count = self.count.fetch_add(1, Ordering::Relaxed);
        (u128::from(self.seed) << 64 | u128::from(count)).to_le_bytes()
    }

    async fn hash_password(&self, password: String) -> Vec<u8> {
        [b"simulated:", password.as_bytes()].concat()
    }

    async fn is_password(&self, password: String, hash: Vec<u8>) -> bool {
        self.hash_password(password).await == hash
    }
}
