//! `raft-node`: one member of a cluster.

use std::process::ExitCode;

use node::host::Host;
use node_core::training::ActiveBug;

fn main() -> ExitCode {
    node::program::run(std::env::args_os().skip(1), ActiveBug::default(), Host::default())
}
