//! Consensus. This module wraps `raft::RawNode` and returns its output in the order in which it
//! must be processed.
//!
//! ```text
//!   ticks, messages, proposals, reads ──► Driver ──► Ready: messages to send, entries to apply,
//!                                            ▲       a snapshot to install, entries to persist
//!                                            │                      │
//!                                            └── advance(ready) ◄───┘  after it was processed
//! ```
//!
//! The same inputs always give the same outputs. Therefore the module uses no socket, file, clock
//! or random source. Time comes as ticks. raft-rs chooses random election timeouts, but [`Driver`]
//! replaces them by timeouts that it computes from a seed.
//!
//! - [`log`]: the Raft log in RAM, as read by raft-rs.
//! - [`driver`]: the Raft node and the order of its effects (thesis §10.2.1). Its part
//!   [`healing`](driver::healing) has the rules for a member that has gone back in time, and
//!   [`copies`](driver::copies) those for a member that may have.
//! - [`reads`]: linearizable reads, which wait for a round of heartbeats (thesis §6.4).
//! - `split`: splits append messages that are too large for a frame.
//! - [`pending`]: commands that wait for their result.
//! - `change`: decoding of configuration changes, with limits and without panics.
//! - `planted`: deliberate bugs for tests; `raft-node` does not contain their code.
//! - [`trace`]: events that explain role changes, votes and leaders.
//!
//! Other modules define the encoding of messages ([`crate::packet`]), the commands in the entries
//! ([`crate::kv`]) and the length of a tick ([`crate::replica`]).

mod change;
pub mod driver;
pub mod log;
pub mod pending;
mod planted;
pub mod reads;
mod split;
pub mod trace;

pub use driver::{Driver, DriverSettings, LogChange, LogMark, Ready};
pub use log::Log;

/// Replaces the source of random bytes in WebAssembly, where the system has none.
///
/// The bytes are always the same. This is harmless, because raft-rs uses them only for election
/// timeouts, and [`Driver`] replaces these.
#[cfg(target_arch = "wasm32")]
fn fixed_bytes(bytes: &mut [u8]) -> Result<(), getrandom::Error> {
    bytes.fill(7);
    Ok(())
}

#[cfg(target_arch = "wasm32")]
getrandom::register_custom_getrandom!(fixed_bytes);
