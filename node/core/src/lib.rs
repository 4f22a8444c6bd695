//! One whole member of a cluster, without threads, sockets, files, a clock or a random source.
//!
//! ```text
//!   Handle ─► inputs ─► Replica ─► items ─► Apply ─► rows ─► Flush ─► Disk
//!                          │
//!                        Links to peers
//! ```
//!
//! Only [`member::MemberParts::assemble`] connects the parts. `raft-node` gives each part a thread,
//! real connections and the real disk. The simulation steps all parts of many members in one
//! thread. The package also builds for WebAssembly.

pub mod acknowledged;
pub mod apply;
pub mod backoff;
pub mod clock;
pub mod cluster;
pub mod consensus;
mod diagnosis;
pub mod failpoint;
pub mod flush;
pub mod handle;
pub mod inbox;
pub mod kv;
pub mod lease;
pub mod links;
pub mod log_writer;
pub mod member;
pub mod metrics;
pub mod notices;
pub mod packet;
pub mod problem;
pub mod recover;
pub mod replica;
pub mod request;
pub mod settings;
pub mod shared;
pub mod status;
pub mod storage;
pub mod telemetry;
pub mod tokens;
pub mod training;
pub mod version;
pub mod watch;
