//! `cargo lab`: builds the page, the book and the programs, then replaces this process with the
//! lab.

use std::convert::Infallible;
use std::os::unix::process::CommandExt as _;

use anyhow::{Context as _, Result};

use crate::command::{PlainCommand, say};
use crate::{book, page, places};

/// The packages of the release programs. Every release build selects all of them, even if it needs
/// only one program. Then the dependencies have the same features in each build, and cargo builds
/// them only once.
pub(crate) const PACKAGES: &str = "-p raft-node -p raft-ctl -p raft-lab";

/// Builds the release programs and nothing else.
pub(crate) fn build_programs() -> Result<()> {
    let programs = "--bin raft-node --bin raft-ctl --bin raft-lab";
    PlainCommand::cargo(&format!("build --release {PACKAGES} {programs}"))
        .run()
        .context("build raft-node, raft-ctl and raft-lab")
}

/// Builds the page and the book, then the programs, because `raft-lab` embeds both.
///
/// `tests_built`: whether the workspace tests have already built the book's builder.
pub(crate) fn build(tests_built: bool) -> Result<page::Sizes> {
    say("step 1 of 3: build the page");
    let sizes = page::build()?;
    sizes.print();
    say("step 2 of 3: build the book");
    book::build(tests_built)?;
    say("step 3 of 3: build raft-node, raft-ctl and raft-lab, the longest step the first time");
    build_programs()?;
    Ok(sizes)
}

/// Builds everything, then becomes `raft-lab up` with these arguments, so that Ctrl-C and signals
/// reach it.
pub(crate) fn run(arguments: &[String]) -> Result<()> {
    build(false)?;
    say("everything is built; the lab starts and prints the address of the page");
    let lab = PlainCommand::new(places::release("raft-lab").display().to_string(), ["up"])
        .with(arguments.iter().filter(|argument| *argument != "--").cloned());
    match become_program(&lab)? {}
}

/// Replaces this process. Returns only if that fails.
fn become_program(program: &PlainCommand) -> Result<Infallible> {
    program.announce();
    let error = program.command().exec();
    Err(error).with_context(|| format!("start `{}`", program.shell_text()))
}
