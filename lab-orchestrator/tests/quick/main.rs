//! The tests of `raft-lab` in a plain `cargo test`: its files, its simulated runs, and one run on
//! real processes.

mod anywhere;
mod ci;
mod command;
mod course;
mod files;
mod first_run;
mod grade;
mod kept;
mod robustness;
mod simulated;
mod statements;
