//! TLS for clients and peers.

/// Extension of each request that has arrived over TLS.
#[derive(Clone, Copy, Debug)]
pub struct Encrypted;
