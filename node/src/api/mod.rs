//! The client API: etcd's gRPC services, the JSON gateway and some HTTP pages, on one port.
//!
//! ```text
//!  listener ─► dispatch ─┬─ gRPC ───────────────────────► services ─► ApiState ─► Handle
//!                        └─ HTTP ─► access ─┬─► gateway ─────┘
//!                                           └─► crate::admin (/health /metrics …)
//! ```
//!
//! The answers come from [`node_service::api`]. A request is handled by one task: it is not passed
//! to other tasks, responses are moved instead of copied, and reads use the store in place. Only a
//! request for a lock or for leadership gets a second task, which removes its key if it is
//! cancelled.
//!
//! The gateway, locks and elections call the same services as a client, with its credentials. They
//! check no permission themselves.

mod access;
mod authority;
mod call_metrics;
mod caller;
mod connection_limits;
mod counted_body;
mod dispatch;
mod election;
mod gateway;
mod hpack;
mod listener;
mod lock;
mod maintenance;
mod methods;
mod pieces;
mod queue;
mod range_stream;
mod services;
mod stalls;
mod timeout;
mod unary;
mod watch;

pub use access::refuse_rebinding;
pub use authority::ValidAuthorityStream;
pub use call_metrics::CallMetrics;
pub use connection_limits::ConnectionLimits;
pub use dispatch::Dispatch;
pub use listener::serve;

#[cfg(test)]
mod telemetry_tests;
#[cfg(test)]
mod tests;
