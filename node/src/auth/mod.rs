//! The cryptography of authentication: password hashes and tokens.

mod secrets;

pub use secrets::secrets;
