//! Configuration: parses the command line, the environment, and the keys of a configuration file.
//!
//! ```text
//!  arguments.rs    Go's flag syntax ─┐
//!  environment.rs  ETCD_* ───────────┼─► selection.rs ─► flags.rs ─────► conversion.rs (Config)
//!  file.rs         --config-file ────┘   etcd_flags.rs   tls_flags.rs    addresses.rs, tls.rs,
//!                                                                        logging.rs, values.rs
//! ```
//!
//! `invocation.rs` starts these steps. `ignored.rs` checks the settings that are not read.
//!
//! Flags, defaults and messages are the same as in etcd, so that users of etcd already know them.
//! Errors are reported before any data is opened or port is bound. Only errors in
//! `--initial-cluster` are found later.
//!
//! Source: etcd-io/etcd `server/etcdmain/config.go`, `server/embed/config.go`, `pkg/flags`.

mod addresses;
mod arguments;
mod conversion;
mod environment;
mod error;
mod etcd_flags;
mod file;
mod flags;
mod ignored;
mod invocation;
mod logging;
mod selection;
#[cfg(test)]
mod selection_tests;
mod setting;
#[cfg(test)]
mod tests;
mod tls;
mod tls_flags;
mod values;

pub use conversion::{AuthConfig, Config, InitialState, MAX_COMMAND_BYTES, PeerProxy, Retention};
pub use error::ConfigError;
pub use ignored::IgnoredSettings;
pub use invocation::Invocation;
pub use logging::{LogFormat, LogLevel, LogOutput, LogSettings};
pub use tls::{OwnCertificate, PairFiles, PortSecurity, TlsProtocol, TlsSettings};
pub use values::parse_time;
