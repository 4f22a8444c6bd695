//! Performs every scenario file on the simulated lab, and finds every planted bug.
//!
//! | name of the test | subject |
//! |---|---|
//! | `scenarios::PATH`, with `::VARIANT` or `::WAY` | one run of a file below `scenarios/` |
//! | `coverage::…` | each kind of fault has a scenario, and a run violates each check |
//! | `debriefs::DRILL` | each finding of the debrief of a lost drill is true |
//! | `emptied::DRILL` | a solution that deletes all keys loses |
//! | `planted::BUG::…` | a planted bug breaks a rule |
//! | `stories::SEED`, `long::stories` | random mistakes and recoveries of an operator lose nothing |
//! | `long::simulated::FILE` | all runs of a file, with more seeds |
//! | `long::rare_bugs::BUG` | thousands of random lifetimes show a rare bug |
//! | `long::lifetimes` | random lifetimes break no rule |
//!
//! `RAFTLAB_SEEDS=N` performs each run of a file with N seeds. The long tests exist only if
//! `RAFTLAB_LONG` is set, as `cargo lab-test long` does.

mod actions;
mod coverage;
mod debriefs;
mod emptied;
mod files;
mod not_simulated;
mod planted;
mod runs;
mod stories;

use std::process::{Command, ExitCode};

use libtest_mimic::{Arguments, Failed, Trial};

/// The simulation makes many small, short-lived allocations, for which mimalloc is fast.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    let arguments = Arguments::from_args();
    let mut tests = runs::tests(&arguments);
    tests.push(Trial::test("not_simulated::each_line_names_a_run", not_simulated::check_list));
    tests.extend(actions::tests());
    tests.extend(coverage::tests());
    tests.extend(debriefs::tests());
    tests.extend(emptied::tests());
    tests.extend(planted::tests());
    // The story of seed 12 bumps the revision in two restores.
    tests.extend([1, 2, 3, 4, 5, 6, 7, 9, 12, 21].map(stories::test));
    if std::env::var_os("RAFTLAB_LONG").is_some() {
        tests.extend(runs::long_tests());
        tests.extend(planted::long_tests());
        tests.push(Trial::test("long::lifetimes", lifetimes));
        tests.push(Trial::test("long::stories", stories::many));
    }
    // Members with planted bugs panic, and the simulation reports this as a broken rule. The panic
    // of a test is in its result.
    std::panic::set_hook(Box::new(|_| {}));
    libtest_mimic::run(&arguments, tests).exit_code()
}

/// Runs the program of `cargo sim`. It also fails if a kind of fault or operation is too rare.
fn lifetimes() -> Result<(), Failed> {
    let first = testkit::long::first_seed().to_string();
    let mut sim = Command::new(env!("CARGO_BIN_EXE_sim"));
    let status = sim.args(["--lifetimes", "200", "--from", &first]).status()?;
    if status.success() { Ok(()) } else { Err(format!("`sim` ended with {status}").into()) }
}
