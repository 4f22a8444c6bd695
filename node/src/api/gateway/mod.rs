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
//! `etcd_api::json` has the paths, the splitter and the JSON of messages.
//!
//! Source: etcd-io/etcd `server/embed/serve.go`, and grpc-ecosystem/grpc-gateway 1.16.

mod call;
mod endpoint;
mod errors;
mod offload;
mod websocket;

pub(super) use endpoint::answer;
