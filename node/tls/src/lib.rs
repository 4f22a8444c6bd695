//! Certificate files, a development CA, and client connections with TLS and a user.
//!
//! - `files` reads certificates and keys, for members and clients; `ec_key` completes a key.
//! - `certificate` reads names and dates; `chain` verifies a certificate as Go does, with `names`,
//!   `constraints` and `policies`.
//! - `authority` issues and revokes certificates, for `raft-ctl certs`, the lab and tests.
//! - `options` turns etcdctl's certificate flags into a configuration of rustls.
//! - `connect` opens connections with these options, and explains why a handshake failed.
//! - `password` reads a user's name and password.
//! - `login` adds the token of a user to each call, and renews the token.
//! - `batching` sends many frames of HTTP/2 together, for members and clients.
//! - `resolve` compares URLs by the addresses of their hosts.
//!
//! The server side of TLS is in the package `node`.

mod authority;
mod batching;
mod certificate;
mod chain;
mod connect;
#[cfg(test)]
mod constraint_tests;
mod constraints;
mod der;
mod ec_key;
mod files;
mod login;
mod names;
mod options;
mod password;
mod policies;
pub mod resolve;
mod signatures;
#[cfg(test)]
mod tests;

pub use authority::{
    AuthorityError, CertificateAuthority, CertificateSpec, CertificateUsage, IssuedCertificate,
    Validity,
};
pub use batching::BatchingStream;
pub use certificate::{CertificateFacts, DerError, RevokedSerials};
pub use chain::{Authorities, ChainError, Usage};
pub use connect::{ConnectError, FirstBytes, ObservedStream, channel, channel_with, start_tls};
pub use ec_key::with_public_part;
pub use files::{
    CertificateFileError, crypto_provider, parse_certificates, parse_private_key, pem_text,
    read_certificates, read_certified_key, read_private_key, read_roots, write_private_file,
};
pub use login::{Credentials, UserConnection, is_token_error};
pub use options::TlsOptions;
pub use password::{UserPassword, read_hidden_line};
pub use signatures::{verify_tls12_signature, verify_tls13_signature};
pub use tokio_rustls::rustls;
