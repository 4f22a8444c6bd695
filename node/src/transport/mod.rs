//! Transport: connections between members.
//!
//! ```text
//!  replica ──send──► Links ── one connection per peer ──────► the peer's listener ──► its replica
//!                      ├───── one for urgent messages ──────►
//!                      └───── one for a snapshot ───────────►
//! ```
//!
//! Each direction between two members has its own connection. The member that connects sends; the
//! other one answers the handshake and then sends nothing. The replica writes frames directly to
//! the socket, so a message needs no thread switch. Data that the socket does not accept waits in a
//! bounded buffer. When the buffer is full, packets are dropped, which Raft tolerates.
//!
//! A connection to an https URL carries the same frames inside TLS. The replica then also encrypts
//! them, and the buffer holds encrypted bytes.
//!
//! The kernel closes a connection to a machine that has vanished. Each attempt to connect resolves
//! the peer's names again, and tries all its URLs and addresses. If none works, the peer's own call
//! provides the connection: see `way_back`.
//!
//! - [`bind`]: listening sockets.
//! - [`handshake`]: checks cluster and member before anything else is read.
//! - [`links`]: outgoing connections, each in a `lane`. [`listener`]: incoming ones.
//! - [`bulk`]: connections for one snapshot, member list or hash.
//!
//! Bytes from a peer are decoded with limits ([`node_core::packet`]), never by raft-rs's own codec.

pub mod bind;
pub mod bulk;
mod caller_address;
pub mod contacts;
pub mod first_caller;
pub mod handshake;
mod keepalive;
mod lane;
pub mod links;
pub mod listener;
mod offer;
mod probe;
pub mod timeouts;
mod way_back;
