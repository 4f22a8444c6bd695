//! An etcd client beside a scenario, as a user's program would be: `--second-client`.
//!
//! ```text
//!  seed ─► Plan ─ Call ─► SecondClient ─► a member's own address
//!                              ▲
//!       addresses of members ──┘ journal
//! ```
//!
//! It puts, deletes, takes leases, runs transactions and compacts, mostly on keys of its own and
//! sometimes on those of the lab. When a member fails, it continues at the next one.
//!
//! Nothing that it does is reported to the lab. The lab sees only that keys change, as with every
//! client outside the lab. No verdict may depend on these changes.

mod client;
mod plan;

pub(crate) use client::{Calls, with_second_client};
