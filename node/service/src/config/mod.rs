//! Configuration: parses the command line and the environment.
//!
//! ```text
//!  arguments, ETCD_* ──► arguments.rs (Go's flag syntax, ignored flags of etcd)
//!                           └──► flags.rs (names, defaults, help) ──► conversion.rs (Config)
//!                                tls_flags.rs ─────────────────────► tls.rs (TlsSettings)
//! ```
//!
//! Flags, defaults and messages are the same as in etcd, so that users of etcd already know them.
//! Errors are reported before any file is opened or port is bound. Only errors in
//! `--initial-cluster` are found later.
//!
//! Source: etcd-io/etcd `server/etcdmain/config.go`, `server/embed/config.go`.

mod arguments;
mod conversion;
mod flags;
#[cfg(test)]
mod tests;
mod tls;
mod tls_flags;

pub use conversion::{
    AuthConfig, Config, ConfigError, InitialState, Invocation, PeerProxy, Retention, parse_time,
};
pub use tls::{OwnCertificate, PairFiles, PortSecurity, TlsProtocol, TlsSettings};
