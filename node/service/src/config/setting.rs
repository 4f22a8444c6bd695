//! One given value of a flag, and where it was given.

use std::ffi::OsString;

use super::etcd_flags;

/// Where a setting was given.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Origin {
    Flag,
    Variable,
    File,
}

/// One given value of a flag.
#[derive(Clone, Debug)]
pub(super) struct Setting {
    /// Main name of the flag.
    pub(super) name: String,
    pub(super) value: OsString,
    pub(super) origin: Origin,
    /// The setting as the operator wrote it, for messages: `--name`, `ETCD_NAME`.
    pub(super) label: String,
}

impl Setting {
    pub(super) fn new(name: &str, value: OsString, origin: Origin, label: String) -> Self {
        Self { name: etcd_flags::main_name(name).to_owned(), value, origin, label }
    }
}
