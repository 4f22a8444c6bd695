//! The limits of a client's connection. Flags can change most of them.
//!
//! `--grpc-keepalive-min-time` is not among them. etcd closes the connection of a client that pings
//! more often; here every ping is answered.

use std::time::Duration;

use node_service::config::Config;

/// Maximum number of concurrent streams per connection. etcd has no limit, and some clients open
/// very many watches.
const MAX_STREAMS: u32 = 1_000_000;

/// Maximum size of a frame from a client, in bytes.
pub(super) const MAX_FRAME_BYTES: u32 = 1024 * 1024;

/// Shortest time before a ping. Same as in Go's gRPC library.
const MIN_PING_INTERVAL: Duration = Duration::from_secs(1);

/// Limits of each HTTP/2 connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ConnectionLimits {
    /// Maximum number of concurrent calls. The client holds further calls back.
    pub(super) max_streams: u32,
    /// Time without data from a client after which the client is pinged.
    pub(super) ping_interval: Duration,
    /// Time limit for the response to a ping. After it the connection is closed.
    pub(super) ping_timeout: Duration,
}

/// The defaults of etcd.
impl Default for ConnectionLimits {
    fn default() -> Self {
        Self {
            max_streams: MAX_STREAMS,
            ping_interval: Duration::from_secs(2 * 60 * 60),
            ping_timeout: Duration::from_secs(20),
        }
    }
}

impl From<&Config> for ConnectionLimits {
    fn from(config: &Config) -> Self {
        let max_streams = config.max_concurrent_streams.min(MAX_STREAMS);
        let (interval, timeout) = (config.grpc_keepalive_interval, config.grpc_keepalive_timeout);
        // etcd uses the two flags only if neither is zero.
        if interval.is_zero() || timeout.is_zero() {
            return Self { max_streams, ..Self::default() };
        }
        Self { max_streams, ping_interval: interval.max(MIN_PING_INTERVAL), ping_timeout: timeout }
    }
}
