//! `cargo lab`: builds the page, the book and the programs, then replaces this process with the
//! lab.

use std::os::unix::process::CommandExt as _;

use anyhow::{Context as _, Result};

use crate::command::{PlainCommand, say};
use crate::{book, page, places};

/// The package with all four programs.
pub(crate) const PACKAGE: &str = "-p raftlab";

/// The packages of the quick build. `announce` builds xtask with the same ones, so cargo uses its
/// dependencies again.
const QUICK_PACKAGES: &str = "-p raft-node -p raft-ctl -p raft-lab -p xtask";

/// The programs of the quick build.
const QUICK_PROGRAMS: &str = "--bin raft-node --bin raft-ctl --bin raft-lab";

/// Builds the release programs and nothing else.
pub(crate) fn build_programs() -> Result<()> {
    PlainCommand::cargo(&format!("build --release {PACKAGE}"))
        .without_clippy()
        .run()
        .context("build the programs")
}

/// Builds the page and the book, then the programs, because `raft-lab` embeds both.
pub(crate) fn build() -> Result<()> {
    say("step 1 of 3: build the page");
    page::build()?.print();
    say("step 2 of 3: build the book");
    book::build()?;
    say("step 3 of 3: build the programs, the longest step the first time");
    build_programs()
}

/// Builds everything without optimisation.
fn build_quickly() -> Result<()> {
    say("build raft-node, raft-ctl and raft-lab, and the page beside them");
    let programs =
        PlainCommand::cargo(&format!("build --profile quick {QUICK_PACKAGES} {QUICK_PROGRAMS}"));
    std::thread::scope(|scope| {
        let page = scope.spawn(|| page::build_with(page::Profile::Quick));
        programs.run().context("build raft-node, raft-ctl and raft-lab")?;
        page.join().expect("the thread only runs commands")
    })?;
    book::build()
}

fn quick(program: &str) -> String {
    places::target().join("quick").join(program).display().to_string()
}

/// Builds everything, then becomes `raft-lab up` with these arguments, so that Ctrl-C and signals
/// reach it.
pub(crate) fn run(release: bool, arguments: &[String]) -> Result<()> {
    let program = if release {
        build()?;
        places::release("raft-lab").display().to_string()
    } else {
        build_quickly()?;
        say("this build is not optimised; if the lab is slow, use `cargo lab --release`");
        if arguments.iter().any(|argument| argument.starts_with("--class")) {
            build_puzzles_in_the_background()?;
        }
        quick("raft-lab")
    };
    say("everything is built; the lab starts and prints the address of the page");
    let lab = PlainCommand::new(program, ["up"])
        .with(arguments.iter().filter(|argument| *argument != "--").cloned());
    match become_program(&lab)? {}
}

/// The lab plays puzzles only for its owner. The viewers of a class need their worker, whose build
/// would double the wait. The build stays in this process group, so Ctrl-C ends it with the lab.
fn build_puzzles_in_the_background() -> Result<()> {
    let log = places::target().join("puzzles.log");
    say(&format!("the puzzles of the class are built in the background; see {}", log.display()));
    let output =
        std::fs::File::create(&log).with_context(|| format!("create {}", log.display()))?;
    let xtask = std::env::current_exe().context("find xtask")?.display().to_string();
    let mut build = PlainCommand::new("nice", ["-n", "19", &xtask, "puzzles"]).command();
    build
        .stdout(output.try_clone()?)
        .stderr(output)
        .spawn()
        .map(drop)
        .context("start the build of the puzzles")
}

/// Builds `raft-lab` without optimisation, and becomes it.
pub(crate) fn run_any_command(arguments: &[String]) -> Result<()> {
    build_quickly()?;
    let here = std::env::current_dir().context("find the working directory")?;
    let lab = PlainCommand::new(quick("raft-lab"), arguments.iter().cloned()).in_folder(&here);
    match become_program(&lab)? {}
}

/// Replaces this process. Returns only if that fails.
fn become_program(program: &PlainCommand) -> Result<!> {
    program.announce();
    let error = program.command().exec();
    Err(error).with_context(|| format!("start `{}`", program.shell_text()))
}
