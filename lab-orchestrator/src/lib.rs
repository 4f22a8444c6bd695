//! The lab: runs real members, proxies every connection between them, and records all events in one
//! journal.
//!
//! ```text
//!  page ─ http ─┐                       ┌─► supervisor ─► raft-node processes
//!               ├─ handle ─► lab (loop) ┼─► network ─────► connections between them
//!  session ─────┘              │        └─► clients ────► the workload
//!                              ▼
//!                           journal ─► { page, recorder, sessions }
//! ```
//!
//! Code that controls a lab without a user does it through a [`session`]: scenarios, long trials,
//! measurements and tests.
//!
//! Invariants: only the lab's loop appends events; `http` and `session` can only send requests to
//! this loop and follow the journal; only traffic between peers, and that of the lab's own clients,
//! passes the faulty links, never telemetry or control; no process outlives the lab; every random
//! choice comes from the run's seed, which the journal's first event contains.
//!
//! On a cluster that it did not start, the lab injects no faults and compacts nothing.

pub mod attach;
pub mod cli;
pub mod clients;
pub mod clock;
pub mod engine;
pub mod env;
pub mod handle;
pub mod http;
pub mod journal;
pub mod kubernetes;
pub mod lab;
pub mod list;
pub mod network;
pub mod observer;
pub mod performer;
pub mod record;
pub mod replay;
pub mod report;
pub mod scenario;
pub mod security;
pub mod service;
pub mod session;
pub mod steps;
pub mod supervisor;
pub mod up;
pub mod workload;
