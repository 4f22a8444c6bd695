//! The program `raft-ctl`.

/// With musl's allocator, the static program reads a directory of etcd much more slowly.
#[cfg(target_env = "musl")]
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> std::process::ExitCode {
    node_ctl::main(option_env!("RAFTLAB_COMMIT"))
}
