//! The program `raft-lab`: reads its command line, runs one command, and ends with its exit code.
//!
//! ```text
//!  words ─► arguments ─► run ─► up, or tools: scenarios, trials, measurements ─► exit code
//!              │
//!              └─ help (commands by purpose, examples, exit codes), unknown (suggestions)
//! ```
//!
//! `headless` has the commands that run scenario files, and `trials` those that need none.
//! `headless::simulated` runs the lab without processes. Only it and the puzzles link the members'
//! code into `raft-lab`; everywhere else the members are processes.

mod arguments;
mod headless;
mod help;
mod machine;
mod run;
mod search_path;
mod tools;
mod trials;
mod unknown;

pub use run::main;
