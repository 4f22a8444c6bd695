//! `raft-node`: one member of a cluster.

use std::process::ExitCode;

use node::host::Host;
use node_core::training::ActiveBug;

fn main() -> ExitCode {
    let (arguments, commit) = (std::env::args_os().skip(1), option_env!("RAFTLAB_COMMIT"));
    node::program::run(arguments, ActiveBug::default(), Host::default(), commit)
}
