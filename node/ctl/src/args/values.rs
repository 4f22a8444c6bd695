//! Kinds of arguments that several commands have.

use clap::Args;

use crate::quote::{parse_int, parse_uint};

/// The arguments of a command without flags. The command checks their number, as in etcdctl, and
/// names them in its usage.
#[derive(Debug, Args)]
pub(crate) struct Words {
    #[arg(hide = true)]
    pub(crate) words: Vec<String>,
}

/// Parses a whole number; errors have Go's texts.
pub(super) fn parse_number(text: &str) -> Result<i64, String> {
    parse_int(text, 10)
}

/// Parses a whole number that is not negative; errors have Go's texts.
pub(super) fn parse_unsigned(text: &str) -> Result<u64, String> {
    parse_uint(text, 10)
}
