//! The program's log output, as etcd has it: JSON or text, to streams, files or the journal.
//!
//! ```text
//!  tracing ─► filter ─► json.rs or text ─► outputs.rs ─┬► standard error, standard output
//!                                                      ├► journal.rs
//!                                                      └► a file, or rotation.rs
//! ```
//!
//! A problem with an output never stops the member: the lines go to standard error instead.
//!
//! Source: etcd-io/etcd `server/embed/config_logging.go`, `client/pkg/logutil`.

mod journal;
mod json;
mod outputs;
mod rotation;
mod start;

pub use start::Logging;

/// Returns the time of day.
#[expect(clippy::disallowed_methods, reason = "a timestamp for people")]
fn now() -> jiff::Timestamp {
    std::time::SystemTime::now().try_into().unwrap_or_default()
}
