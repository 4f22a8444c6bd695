//! The repository's own commands: build the page, run the lab, run the tests.
//!
//! They are a thin layer over plain commands. Each plain command is printed before it runs, so that
//! it can be repeated by hand. The aliases in `.cargo/config.toml` call this program.
//!
//! ```text
//!  cargo lab       programs ─► page ─► book ─► `raft-lab up`
//!  cargo raft-lab  the same build with all commands of `raft-lab`; runs one of them
//!  cargo lab-test  tests, public clients       in the background: page, book, release programs
//!              ─► scenarios, drills, crashes…  in the background: lints, simulation
//!              ─► page in Chromium ─► namespaces ─► table of all results
//!  cargo verify    checks formats, lints, licences, layers, wasm builds; changes no file
//!  cargo tidy      formats the code, applies the suggestions of lints
//!  cargo gate NAME one long acceptance test (*gate*)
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

mod book;
mod breaks;
mod catalogue;
mod chromium;
mod clients;
mod command;
mod course;
mod crashes;
mod deny;
mod dist;
mod drills;
mod gate;
mod install_gates;
mod lab;
mod lessons;
mod licence;
mod member_gates;
mod messages;
mod namespaces;
mod page;
mod parallel;
mod places;
mod proofs;
mod results;
mod running;
mod second_client;
mod selection;
mod simulated;
mod site;
mod slim;
mod test;
mod verdict;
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
    /// Run all tests, or only the named steps.
    Test {
        /// Steps to run; all of them when none is named.
        #[arg(value_enum)]
        steps: Vec<test::Step>,
    },
    /// Check formats, lints, licences, layers and wasm builds; change no file.
    Verify,
    /// Format the code, and apply the suggestions of the lints.
    Tidy,
    /// Run one acceptance gate (a long test); without a name, list all gates.
    Gate {
        /// The gate.
        name: Option<String>,
        /// Arguments for the program behind the gate.
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<String>,
    },
    /// Build the book, which the lab serves with the page.
    Book,
    /// Build a page that needs no server, with a simulated lab: static files for any web server.
    Site,
    /// Build static programs, tarballs, Debian packages and a container image into `target/dist`.
    Dist {
        /// Only for the processor of this machine; by default for x86-64 and arm64.
        #[arg(long)]
        native: bool,
    },
    /// Add the page's new texts to the message files, and list what is not translated.
    Messages {
        /// Change no file; fail if a translation is incomplete.
        #[arg(long)]
        check: bool,
    },
}

fn main() -> ExitCode {
    command::start_stopwatch();
    let outcome = match Arguments::parse().task {
        Task::Lab { release, arguments } => lab::run(release, &arguments),
        Task::RaftLab { arguments } => lab::run_any_command(&arguments),
        Task::Page { quick: false } => page::build().map(|sizes| sizes.print()),
        Task::Page { quick: true } => page::build_with(page::Profile::Quick).map(drop),
        Task::Test { steps } => test::run(&steps),
        Task::Verify => verify::run(),
        Task::Tidy => verify::tidy(),
        Task::Gate { name, arguments } => gate::run(name.as_deref(), &arguments),
        Task::Book => book::build(false),
        Task::Site => site::build_all(),
        Task::Dist { native } => dist::build(native),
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
