//! Fuzzes simple tokens and JWT tokens.
//!
//! An input is used as a token, which must never be valid. Its two lines are also signed as header
//! and claims, so that the code behind the check of the signature is reached.

use node::auth::Jwt;
use node_service::{api::SimpleToken, secrets::SignedTokens};

const NOW_SECONDS: u64 = 1_700_000_000;

/// Returns valid inputs.
pub fn seeds() -> Vec<Vec<u8>> {
    let parts =
        [r#"{"alg":"HS256","typ":"JWT"}"#, r#"{"exp":1800000000,"revision":3,"username":"a"}"#];
    let foreign = Jwt::with_secret(b"another secret").sign("root", 1, NOW_SECONDS);
    ["abcdefghijklmnop.17".into(), parts.join("\n"), foreign.expect("a token")]
        .map(String::into_bytes)
        .into()
}

/// Panics if the input breaks a rule.
pub fn check(input: &[u8]) {
    let jwt = Jwt::with_secret(b"the secret");
    if let Ok(text) = str::from_utf8(input) {
        assert!(jwt.verify(text, NOW_SECONDS).is_none(), "a token without the secret is valid");
        assert!(SimpleToken::parse(text).is_none_or(|token| text.starts_with(token.secret)));
    }
    let mut lines = input.splitn(2, |byte| *byte == b'\n');
    let (Some(header), Some(claims)) = (lines.next(), lines.next()) else { return };
    let token = jwt.sign_parts(header, claims).expect("a shared secret signs everything");
    if let Some(user) = jwt.verify(&token, NOW_SECONDS) {
        let claims: serde_json::Value = serde_json::from_slice(claims).unwrap_or_default();
        assert!(claims.get("username").is_none_or(|name| *name == *user.name));
    }
}
