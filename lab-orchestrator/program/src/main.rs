//! `raft-lab`: runs a real cluster, injects faults, records all events and checks them.

use std::process::ExitCode;

/// Faster than the system's allocator for the checks, which make many small allocations.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    lab_program::main(option_env!("RAFTLAB_COMMIT"))
}
