//! The contents of a member whose features are measured.

use std::fmt;
use std::str::FromStr;

/// A number of keys with values of one size.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::trials::bench) struct State {
    pub(super) keys: u64,
    pub(super) value_bytes: usize,
}

impl FromStr for State {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let parse = || {
            let (keys, value_bytes) = text.trim().split_once(['x', 'X'])?;
            Some(Self { keys: keys.parse().ok()?, value_bytes: value_bytes.parse().ok()? })
        };
        parse()
            .filter(|state| state.keys > 0 && state.value_bytes <= 500_000)
            .ok_or_else(|| "write KEYSxBYTES, such as 2000x100, with at most 500000 bytes".into())
    }
}

impl fmt::Display for State {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}x{}", self.keys, self.value_bytes)
    }
}
