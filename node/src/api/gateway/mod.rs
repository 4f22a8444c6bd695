//! The JSON gateway: etcd's gRPC methods as POST requests below `/v3`.
//!
//! ```text
//!   HTTP body ─┐                                          ┌─► HTTP response
//!              ├─► splitter ─► json ─► call ─► json ──────┤
//!   websocket ─┘                        │ ▲               └─► websocket
//!                                       ▼ │
//!                                   gRPC services
//! ```
//!
//! The gateway is a gRPC client inside the member. So permissions, limits, refusals and metrics are
//! the same as for gRPC. It passes on a client's token, but never the name in its certificate.
//!
//! Source: etcd-io/etcd `server/embed/serve.go`, and grpc-ecosystem/grpc-gateway 1.16.

mod call;
mod endpoint;
mod json;
mod offload;
mod routes;
mod splitter;
mod websocket;

pub(super) use endpoint::answer;
pub use json::{read_message, write_message};
pub use routes::Route;
pub(super) use routes::is_gateway_path;
pub use splitter::Splitter;
