//! The cryptography of authentication: password hashes and tokens.

mod jwt;
mod keys;
mod options;
mod secrets;

pub use jwt::Jwt;
pub use secrets::secrets;
