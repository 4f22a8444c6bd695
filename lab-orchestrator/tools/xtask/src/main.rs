//! The repository's own commands: build the page, run the lab, run the tests.
//!
//! They are a thin layer over plain commands. Each plain command is printed before it runs, so that
//! it can be repeated by hand. The aliases in `.cargo/config.toml` call this program.
//!
//! ```text
//!  cargo lab       programs ─► page ─► book ─► `raft-lab up`
//!  cargo raft-lab  the same build with all commands of `raft-lab`; runs one of them
//!  cargo lab-test  build and lint ─► `cargo test` ─► real processes, etcd and Chromium
//!   … long         the long tests
//!  cargo verify    checks formats, lints, licences, layers, wasm builds; changes no file
//!  cargo tidy      formats the code, applies the suggestions of lints
//!  cargo book      builds the book, which the lab serves with the page
//!  cargo site      page, book and a simulated lab as static files
//!  cargo dist      static programs, packages and an image
//! ```
//!
//! This program contains no Raft code, and links neither the node nor the lab nor the page. It
//! builds and runs them as a user would.
//!
//! Each error text continues the words `failed to`, which `main` prints before it. For example,
//! `find protoc` is printed as `failed to find protoc`.
//!
//! The project's address stands in one place only: `repository` in `Cargo.toml`.

mod book;
mod clients;
mod command;
mod course;
mod dependencies;
mod dist;
mod lab;
mod long;
mod messages;
mod nextest;
mod page;
mod places;
mod site;
mod test;
mod test_build;
mod text;
mod tools;
mod verify;

use std::process::ExitCode;

use clap::{Parser, Subcommand};

/// The commands of this repository.
#[derive(Parser)]
#[command(name = "xtask", bin_name = "cargo xtask", about, disable_help_subcommand = true)]
struct Arguments {
    #[command(subcommand)]
    task: Task,
}

#[derive(Subcommand)]
enum Task {
    /// Build the page, the book and the programs, then run the lab (arguments go to `raft-lab up`).
    Lab {
        /// Optimise the page and the programs, for measurements and large classes.
        #[arg(long)]
        release: bool,
        /// Arguments for `raft-lab up`, such as `--members 5 --port 7071`.
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<String>,
    },
    /// Build `raft-lab` with all its commands, and run one of them.
    #[command(disable_help_flag = true)]
    RaftLab {
        /// Arguments for `raft-lab`, such as `run leader-failure`.
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<String>,
    },
    /// Build the page only.
    Page {
        /// Do not optimise it. A debug build of `raft-lab` serves the new page at once.
        #[arg(long)]
        quick: bool,
    },
    /// Build the worker of the puzzles only.
    Puzzles,
    /// Run `cargo test` and the tests of real processes and the browser, or only the named steps.
    #[command(args_conflicts_with_subcommands = true, disable_help_subcommand = true)]
    Test {
        #[command(subcommand)]
        long: Option<LongTests>,
        /// Steps to run; by default `build`, `quick` and `system`.
        #[arg(value_enum)]
        steps: Vec<test::Step>,
    },
    /// Check formats, lints, licences, layers and wasm builds; change no file.
    Verify,
    /// Format the code, and apply the suggestions of the lints.
    Tidy,
    /// Build the book, which the lab serves with the page.
    Book,
    /// Build a page that needs no server, with a simulated lab: static files for any web server.
    Site,
    /// Build static programs, tarballs, Debian packages, wheels and an image into `target/dist`.
    Dist {
        /// Only for the processor of this machine; by default for x86-64 and arm64.
        #[arg(long)]
        native: bool,
        /// Only a Python wheel for this machine, also on macOS. Its programs are not static.
        #[arg(long, conflicts_with = "native")]
        wheel: bool,
        /// Pack the four programs in this folder into the wheel, and build none.
        #[arg(long, value_name = "DIR", requires = "wheel")]
        programs: Option<std::path::PathBuf>,
    },
    /// Add the page's new texts to the message files, and list what is not translated.
    Messages {
        /// Change no file; fail if a translation is incomplete.
        #[arg(long)]
        check: bool,
    },
}

#[derive(Subcommand)]
enum LongTests {
    /// Run the long tests, on release programs. book/src/long-tests.md lists them.
    Long {
        /// Run them in their full length, which takes hours.
        #[arg(long)]
        full: bool,
        /// Run only one of the nightly jobs.
        #[arg(long, value_enum, conflicts_with = "filter")]
        job: Option<long::Job>,
        /// The name of a long test, or a part of the names; by default all.
        filter: Option<String>,
        /// Arguments for the program behind the test.
        #[arg(last = true)]
        arguments: Vec<String>,
    },
}

fn main() -> ExitCode {
    command::start_stopwatch();
    let outcome = match Arguments::parse().task {
        Task::Lab { release, arguments } => lab::run(release, &arguments),
        Task::RaftLab { arguments } => lab::run_any_command(&arguments),
        Task::Page { quick: false } => page::build().map(|sizes| sizes.print()),
        Task::Page { quick: true } => page::build_with(page::Profile::Quick).map(drop),
        Task::Test { long: None, steps } => test::run(&steps),
        Task::Test {
            long: Some(LongTests::Long { full, job: Some(job), arguments, .. }), ..
        } => long::run_job(job, full, &arguments),
        Task::Test { long: Some(LongTests::Long { full, filter, arguments, .. }), .. } => {
            long::run(&filter.unwrap_or_default(), full, &arguments)
        }
        Task::Puzzles => page::build_puzzle_worker(),
        Task::Verify => verify::run(),
        Task::Tidy => verify::tidy(),
        Task::Book => book::build(),
        Task::Site => site::build_all(),
        Task::Dist { wheel: true, programs, .. } => dist::build_own_wheel(programs.as_deref()),
        Task::Dist { native, .. } => dist::build(native),
        Task::Messages { check } => messages::run(check),
    };
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            command::say(&format!("failed to {error:#}"));
            ExitCode::FAILURE
        }
    }
}
