//! The lab's own clients and their operations.
//!
//! ```text
//!  WorkloadSpec ─► generator (pure, seeded) ─► pool ─► client ─► connection ─► a member
//!                                               │        └─ reconnects to the next member
//!                                               └─► Invoked, Returned, Reconnected, ReadBack
//! ```
//!
//! [`lab_core::Generator`] decides the operations and their times. They start on time, even if
//! earlier ones have not ended (an open loop). A [`lab_core::Mix`] does the same with *sequences*
//! of operations, which [`sequence`] runs. Their keys and their rules are in [`lab_protocol::mix`].
//!
//! A [`Client`] holds one connection at a time and knows the other members, as an etcd client does.
//! A watcher holds one watch and resumes it at another member when its stream ends. [`ClientPool`]
//! owns them all. The pool also watches all keys at each member, to record the writes of clients
//! outside the lab (module `all_keys`).
//!
//! Invariants:
//!
//! - `Invoked` is reported before the first byte of a call leaves, `Returned` after its outcome is
//!   known, both through one channel: the journal always shows the true order of the calls.
//! - A client repeats a write only if the request certainly never left it. The repetition belongs
//!   to the same operation. A write that gets an error ends as *unknown* (`Outcome::Info`) if it
//!   may have happened, and as *failed* if it certainly did not. A read that gets an error ends as
//!   *failed*: it changed nothing.
//! - Without operations and watches nothing runs: no timer, no keep-alive, no polling. The
//!   exception is the watch over all keys: it has one open stream at each member. While a member is
//!   down, the watch dials it every 250 ms.
//! - When a sequence retries an operation, this is a new operation in the history, with a value of
//!   its own.
//!
//! etcd's API has no tokens that would make it safe to repeat a write. So a client never repeats a
//! write with an unknown outcome within the same operation.

mod all_keys;
mod caller;
mod client;
mod connection;
mod etcd_error;
mod failover;
mod mix_watches;
mod pool;
mod read_back;
mod sequence;
mod watcher;

pub use client::Client;
pub(crate) use connection::classify;
pub use connection::{CallError, Connection, DialError, Dialler};
pub use etcd_error::EtcdError;
pub use failover::Failover;
pub use node_tls::Credentials;
pub use pool::ClientPool;

/// Returns the constructor of the lab's clients, a [`ClientPool`].
pub fn make_clients() -> crate::clients::MakeClients {
    Box::new(|settings| Box::new(ClientPool::start(settings)))
}
