//! The program `raft-ctl`.

fn main() -> std::process::ExitCode {
    node_ctl::main(option_env!("RAFTLAB_COMMIT"))
}
