//! Random numbers from the operating system, and bcrypt on threads of its own.

use std::sync::Arc;

use ring::rand::{SystemRandom, generate};
use tokio::sync::Semaphore;
use tonic::async_trait;

use super::jwt::Jwt;
use super::options::signed_tokens;
use node_service::config::AuthConfig;
use node_service::secrets::{Secrets, SignedTokens};

/// Returns the cryptography for these settings. The error says which setting cannot be used.
pub fn secrets(config: &AuthConfig) -> Result<Arc<dyn Secrets>, String> {
    // A hash takes tens of milliseconds. Many logins at once must leave time for Raft.
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let hashing = Arc::new(Semaphore::new((cores / 2).max(1)));
    let jwt = signed_tokens(&config.token)?;
    Ok(Arc::new(RealSecrets { bcrypt_cost: config.bcrypt_cost, hashing, jwt }))
}

struct RealSecrets {
    bcrypt_cost: u32,
    /// One permit for each hash that may be computed at the same time.
    hashing: Arc<Semaphore>,
    jwt: Option<Jwt>,
}

impl RealSecrets {
    async fn on_thread<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> T {
        let permit = self.hashing.clone().acquire_owned().await.expect("it is never closed");
        let done = tokio::task::spawn_blocking(move || {
            let _permit = permit;
            work()
        });
        match done.await {
            Ok(result) => result,
            Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
            // The runtime shuts down, and drops this request too.
            Err(_) => std::future::pending().await,
        }
    }
}

#[async_trait]
impl Secrets for RealSecrets {
    fn random(&self) -> [u8; 16] {
        generate(&SystemRandom::new()).expect("the system has random numbers").expose()
    }

    async fn hash_password(&self, password: String) -> Vec<u8> {
        let (cost, salt) = (self.bcrypt_cost, self.random());
        let hash = self.on_thread(move || bcrypt::hash_with_salt(password, cost, salt)).await;
        let hash = hash.expect("the cost was checked at the start");
        // etcd writes this version.
        hash.format_for_version(bcrypt::Version::TwoA).into_bytes()
    }

    async fn is_password(&self, password: String, hash: Vec<u8>) -> bool {
        let Ok(hash) = String::from_utf8(hash) else { return false };
        self.on_thread(move || bcrypt::verify(password, &hash).unwrap_or(false)).await
    }

    fn signed_tokens(&self) -> Option<&dyn SignedTokens> {
        self.jwt.as_ref().map(|jwt| jwt as &dyn SignedTokens)
    }
}
