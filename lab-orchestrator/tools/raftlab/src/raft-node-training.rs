//! `raft-node-training`: a member with planted bugs and failpoints. Do not store real data in it.

fn main() -> std::process::ExitCode {
    node_with_bugs::training::program::main(option_env!("RAFTLAB_COMMIT"))
}
