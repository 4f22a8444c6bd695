//! Tests of the real storage (log, state machine and redb) on a simulated disk that loses power at
//! any write or flips bits. There is no consensus and no thread: the test itself logs, syncs,
//! applies, flushes and compacts commands, and compares the result with a model in RAM.

mod bit_rot;
mod known_bugs;
mod member;
mod power_loss;

/// The storage makes many small allocations. This is also the allocator of `raft-node`.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;
