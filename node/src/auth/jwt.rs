//! Signed tokens (JWT, RFC 7519) with etcd's claims: `username`, `revision` and `exp`.
//!
//! Only the configured method is accepted, whatever the header of a token says. etcd and
//! `raft-node` accept each other's tokens if they have the same key.

use base64::{Engine as _, prelude::BASE64_URL_SAFE_NO_PAD as BASE64};
use serde::{Deserialize, Serialize};

use super::keys::Keys;
use node_core::kv::User;
use node_service::secrets::SignedTokens;

/// Length of the longest token that is read, in bytes.
const MAX_TOKEN_BYTES: usize = 16 * 1024;

/// Signs and verifies tokens.
pub struct Jwt {
    /// Name of the method, such as `RS256`.
    pub(super) method: String,
    pub(super) keys: Keys,
    /// Lifetime of a new token.
    pub(super) ttl_seconds: u64,
}

#[derive(Deserialize)]
struct Header {
    alg: String,
}

/// Other programs can write the numbers with a fraction.
#[derive(Deserialize)]
struct Claims {
    username: String,
    revision: f64,
    exp: Option<f64>,
    nbf: Option<f64>,
}

#[derive(Serialize)]
struct NewClaims<'a> {
    exp: u64,
    revision: u64,
    username: &'a str,
}

impl Jwt {
    /// Returns tokens with the method HS256 and this secret, valid for five minutes.
    pub fn with_secret(secret: &[u8]) -> Self {
        let keys = Keys::Shared(ring::hmac::Key::new(ring::hmac::HMAC_SHA256, secret));
        Self { method: "HS256".to_owned(), keys, ttl_seconds: 300 }
    }

    /// Returns the token with this header and these claims, both in JSON.
    pub fn sign_parts(&self, header: &[u8], claims: &[u8]) -> Result<String, &'static str> {
        let content = format!("{}.{}", BASE64.encode(header), BASE64.encode(claims));
        let signature = self.keys.sign(content.as_bytes())?;
        Ok(format!("{content}.{}", BASE64.encode(signature)))
    }
}

impl SignedTokens for Jwt {
    fn sign(&self, user: &str, revision: u64, now_seconds: u64) -> Result<String, &'static str> {
        let header = format!(r#"{{"alg":"{}","typ":"JWT"}}"#, self.method);
        let exp = now_seconds.saturating_add(self.ttl_seconds);
        let claims = serde_json::to_vec(&NewClaims { exp, revision, username: user });
        self.sign_parts(header.as_bytes(), &claims.expect("numbers and text are JSON"))
    }

    fn verify(&self, token: &str, now_seconds: u64) -> Option<User> {
        let (content, signature) = token.rsplit_once('.')?;
        if token.len() > MAX_TOKEN_BYTES
            || !self.keys.verify(content.as_bytes(), &BASE64.decode(signature).ok()?)
        {
            return None;
        }
        let (header, claims) = content.split_once('.')?;
        let Header { alg } = serde_json::from_slice(&BASE64.decode(header).ok()?).ok()?;
        let Claims { username, revision, exp, nbf } =
            serde_json::from_slice(&BASE64.decode(claims).ok()?).ok()?;
        let now = now_seconds as f64;
        let is_in_time = exp.is_none_or(|exp| now < exp) && nbf.is_none_or(|nbf| nbf <= now);
        let user = User { name: username, revision: revision as u64, signed: true };
        (alg == self.method && is_in_time).then_some(user)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_is_valid_until_it_expires() {
        let jwt = Jwt::with_secret(b"secret");
        let token = jwt.sign("a \"user\"", 7, 1000).expect("signed");
        let user = User { name: "a \"user\"".to_owned(), revision: 7, signed: true };
        assert_eq!(jwt.verify(&token, 1299), Some(user));
        assert_eq!(jwt.verify(&token, 1300), None);
        assert_eq!(Jwt::with_secret(b"another").verify(&token, 1000), None);
    }

    #[test]
    fn wrong_headers_and_claims_are_refused() {
        let jwt = Jwt::with_secret(b"secret");
        for (method, claims, is_valid) in [
            ("HS256", r#"{"username":"a","revision":1.0}"#, true),
            ("none", r#"{"username":"a","revision":1}"#, false),
            ("HS256", r#"{"username":"a"}"#, false),
            ("HS256", r#"{"username":1,"revision":1}"#, false),
            ("HS256", r#"{"username":"a","revision":1,"exp":"never"}"#, false),
            ("HS256", r#"{"username":"a","revision":1,"nbf":2000}"#, false),
        ] {
            let header = format!(r#"{{"alg":"{method}"}}"#);
            let token = jwt.sign_parts(header.as_bytes(), claims.as_bytes()).expect("signed");
            assert_eq!(jwt.verify(&token, 1000).is_some(), is_valid, "{method} {claims}");
            let unsigned = &token[..=token.rfind('.').expect("three parts")];
            assert_eq!(jwt.verify(unsigned, 1000), None);
        }
    }
}
