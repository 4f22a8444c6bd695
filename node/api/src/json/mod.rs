//! The JSON form of etcd's API. A member's gateway serves it, and the lab reads it in the calls of
//! a user's program.
//!
//! - `routes` finds the gRPC method of a path such as `/v3/kv/put`.
//! - `splitter` finds the objects in a stream of bytes.
//! - `message` converts one object to a message, and back.

mod message;
mod routes;
mod splitter;

pub use message::{read_message, write_message};
pub use routes::{Route, is_gateway_path};
pub use splitter::Splitter;
