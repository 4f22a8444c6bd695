//! A member of a cluster: consensus, storage and etcd's API.
//!
//! `ARCHITECTURE.md`, at the top of the repository, has a diagram. In short: a bounded inbox feeds
//! one replica thread, which owns the Raft log. Committed entries go to the apply thread, which
//! owns the state machine. Changed rows go to the flush thread, which writes them to disk later.

pub mod admin;
pub mod api;
pub mod auth;
pub mod clocks;
pub mod config_file;
pub mod control;
pub mod corruption;
pub mod disk;
pub mod export;
mod foreign_files;
pub mod host;
pub mod logging;
mod marking;
pub mod offline;
mod open_files;
pub mod program;
pub mod server;
pub mod telemetry_reader;
pub mod threads;
pub mod tls;
#[cfg(feature = "training")]
pub mod training;
pub mod transport;
