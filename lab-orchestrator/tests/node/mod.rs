//! Finds the node program, for the tests that start a lab themselves.

use std::path::{Path, PathBuf};

/// Returns the path of `raft-node`, which is built beside `raft-lab`.
pub(crate) fn node() -> PathBuf {
    let node = Path::new(env!("CARGO_BIN_EXE_raft-lab")).with_file_name("raft-node");
    assert!(node.is_file(), "{} is missing: cargo build -p raft-node", node.display());
    node
}
