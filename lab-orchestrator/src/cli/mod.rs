//! Parts that commands share: options, signals, exit codes, and results on a terminal.
//!
//! Errors of commands are printed after `failed to`, so their texts begin with a verb.

mod credentials;
mod endpoints;
mod options;
mod outcome;
mod progress;
mod signals;
mod verdict;

pub use credentials::{ClusterAccess, CredentialFlags};
pub use options::numeric_flag;
pub use options::{NodeChoice, draw_seed};
pub use outcome::{Judged, Outcome};
pub use progress::ProgressLine;
pub use signals::{Signalled, signalled};
pub use verdict::{
    TextOutput, judgement_word, print_json, print_line, print_result, printable, table, wants_json,
};
