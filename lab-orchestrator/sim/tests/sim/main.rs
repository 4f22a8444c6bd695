//! Tests of the simulated lab and of random lifetimes. The program `scenarios` has the tests of the
//! scenario files and of the planted bugs.

mod choices;
mod faults;
mod lab;
mod lifetimes;
mod members;
mod past;
mod saved;
mod scenario;
mod twins;

/// The simulation makes many small, short-lived allocations, for which mimalloc is fast.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;
