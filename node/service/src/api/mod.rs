//! The answers to etcd's gRPC calls, with one file for each service.
//!
//! A service checks the request, calls the [`Handle`](node_core::handle::Handle), and completes the
//! response. It has no state of its own. Only [`error`] defines which errors clients see.

mod auth;
mod bounds;
mod budget;
mod caller;
mod cluster;
mod connection;
#[cfg(test)]
mod damage_tests;
pub mod error;
mod health;
mod kv;
mod lease;
mod maintenance;
mod proposal;
mod quota;
mod readiness;
mod state;
#[cfg(test)]
mod tests;
#[cfg(test)]
mod txn_tests;
mod watch;

pub use budget::{Budget, Collecting, Reservation, ResponseBudget};
pub use caller::{CertificateName, Credentials, SimpleToken};
pub use connection::{CHECK_INTERVAL, ClientConnection, Hold, Holding, MIN_HELD_BYTES, Upload};
pub use error::{Bound, ClientError, grpc_status};
pub use lease::{LeaseService, until_error};
pub use state::{AlarmAttempts, ApiState, LeaseIds, Limits, ResponseStream};
