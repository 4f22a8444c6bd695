//! The program `raft-lab`: reads its command line, runs one command, and ends with its exit code.
//!
//! ```text
//!  words ─► arguments ─► run ─► up, or tools: scenarios, trials, measurements ─► exit code
//!              │
//!              └─ help (commands by purpose, examples, exit codes), unknown (suggestions)
//! ```

mod arguments;
mod help;
mod run;
mod search_path;
mod tools;
mod trials;
mod unknown;

pub use run::main;
