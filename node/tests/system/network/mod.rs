//! Members with peers that are silent, that are other programs, or that are another version.

pub(crate) mod node;
mod peers;
pub(crate) mod upgrade;
