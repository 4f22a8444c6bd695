//! The parts of `raft-node` around the core that need no thread and no socket.
//!
//! ```text
//!   flags ─► config ─► open ─► (node-core runs the member) ─► api: answers to clients
//!                       ├─ import: a restored snapshot         publish, compactor, copy: tasks
//!                       └─ force_new_cluster
//! ```
//!
//! `raft-node` and the simulated lab both start their members with this package, so both accept
//! the same flags and give the same errors. It builds for WebAssembly.
//!
//! The package is also part of the page. So YAML, log lines and the resolution of names are left to
//! `raft-node`.

pub mod api;
pub mod compactor;
pub mod config;
pub mod copy;
mod diagnosis;
pub mod force_new_cluster;
pub mod force_record;
pub mod greeting;
pub mod image;
pub mod import;
pub mod old_cluster;
pub mod open;
pub mod planted;
pub mod publish;
pub mod rejection;
pub mod secrets;
pub mod stay_down;
