//! The client API: etcd's gRPC services and some HTTP pages, on one port.
//!
//! ```text
//!  listener ─► connection (h2c or HTTP/1.1) ─► dispatch ─┬─► kv watch lease cluster maintenance
//!                                                        │       └─► ApiState ─► Handle
//!                                                        └─► crate::admin (/health /metrics …)
//! ```
//!
//! The answers come from [`node_service::api`]. A request is handled by one task: it is not passed
//! to other tasks, responses are moved instead of copied, and reads use the store in place.
//!
//! Not implemented: users and roles (every client may do everything), the JSON gateway, and the
//! election and lock services. A gRPC call to a missing service returns `Unimplemented`.

mod authority;
mod dispatch;
mod hpack;
mod listener;
mod maintenance;
mod watch;

pub use dispatch::Dispatch;
pub use listener::{ListenError, bind, serve};

#[cfg(test)]
mod tests;
