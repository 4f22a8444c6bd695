//! The simple tokens that this member accepts.
//!
//! A login goes through the log, so every member learns the token. As in etcd, the tokens are only
//! in memory, and each member measures by itself how long a token was not used there. After a
//! restart or a snapshot, a member refuses the tokens that it has lost, and their clients log in
//! again.

use std::collections::BTreeMap;

use crate::kv::{TokenChange, TokenDigest};

/// Number of tokens below which expired ones are not removed.
const MIN_CLEANUP_COUNT: usize = 1024;

/// The known tokens.
#[derive(Debug, Default)]
pub struct Tokens {
    known: BTreeMap<TokenDigest, Token>,
    /// Number of tokens after the last removal of expired ones.
    count_after_cleanup: usize,
}

#[derive(Debug)]
struct Token {
    user: String,
    ttl_micros: u64,
    used_at_micros: u64,
}

impl Token {
    fn is_valid(&self, now_micros: u64) -> bool {
        now_micros.saturating_sub(self.used_at_micros) <= self.ttl_micros
    }
}

impl Tokens {
    /// Records the effect of an applied command.
    pub fn record(&mut self, change: TokenChange, now_micros: u64) {
        match change {
            TokenChange::Add { token, user, ttl_seconds } => {
                if self.known.len() >= MIN_CLEANUP_COUNT.max(2 * self.count_after_cleanup) {
                    self.known.retain(|_, token| token.is_valid(now_micros));
                    self.count_after_cleanup = self.known.len();
                }
                let ttl_micros = ttl_seconds.saturating_mul(1_000_000);
                self.known.insert(token, Token { user, ttl_micros, used_at_micros: now_micros });
            }
            TokenChange::RemoveUser(user) => self.known.retain(|_, token| token.user != user),
            TokenChange::RemoveAll => *self = Self::default(),
        }
    }

    /// Returns the user of a valid token, and restarts the token's time to live.
    pub fn renew(&mut self, token: &TokenDigest, now_micros: u64) -> Option<&str> {
        let token = self.known.get_mut(token).filter(|token| token.is_valid(now_micros))?;
        token.used_at_micros = now_micros;
        Some(&token.user)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: u64 = 1_000_000;

    fn digest(number: u64) -> TokenDigest {
        let mut digest = [0; 32];
        digest[..8].copy_from_slice(&number.to_le_bytes());
        digest
    }

    fn add(number: u64, user: &str) -> TokenChange {
        TokenChange::Add { token: digest(number), user: user.to_owned(), ttl_seconds: 10 }
    }

    #[test]
    fn a_token_expires_only_without_use() {
        let mut tokens = Tokens::default();
        tokens.record(add(1, "app"), 0);
        assert_eq!(tokens.renew(&digest(1), 9 * SECOND), Some("app"));
        assert_eq!(tokens.renew(&digest(1), 18 * SECOND), Some("app"));
        assert_eq!(tokens.renew(&digest(1), 29 * SECOND), None);
        assert_eq!(tokens.renew(&digest(1), 30 * SECOND), None);
    }

    #[test]
    fn a_logout_ends_only_the_tokens_of_its_user() {
        let mut tokens = Tokens::default();
        tokens.record(add(1, "app"), 0);
        tokens.record(add(2, "root"), 0);
        tokens.record(TokenChange::RemoveUser("app".to_owned()), 0);
        assert_eq!(tokens.renew(&digest(1), 0), None);
        assert_eq!(tokens.renew(&digest(2), 0), Some("root"));
    }

    #[test]
    fn expired_tokens_do_not_pile_up() {
        let mut tokens = Tokens::default();
        for number in 0..10_000 {
            tokens.record(add(number, "app"), number * SECOND);
        }
        assert!(tokens.known.len() <= MIN_CLEANUP_COUNT);
    }
}
