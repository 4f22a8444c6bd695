//! `cargo dist`: builds everything that users install, into `target/dist`.
//!
//! ```text
//!  page, book ─► static programs ─┬─► tarball, and a second one with the symbols
//!  manuals, completions ──────────┼─► Debian packages, Python wheel
//!  licences, SBOM ────────────────┴─► OCI image                        ─► SHA256SUMS
//! ```
//!
//! Two builds of one commit with the same compilers are equal: all times are that of the commit, and
//! no file has a path of the machine.

mod contents;
mod debian;
mod image;
mod manual;
mod programs;
mod release;
mod tarball;
mod tree;
mod wheel;

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Result;

use crate::command::{PlainCommand, say};
use crate::{book, lab, page, places};
use contents::Contents;
use programs::{ARCHITECTURES, PROGRAMS, Program, TRAINING};
use release::Release;
use tree::Tree;

/// The folder of the results.
pub(crate) fn folder() -> PathBuf {
    places::target().join("dist")
}

/// Builds the files for all architectures, or only for that of this machine.
pub(crate) fn build(only_native: bool) -> Result<()> {
    let mut architectures = Vec::from_iter(&ARCHITECTURES);
    architectures.sort_by_key(|architecture| !architecture.is_native());
    anyhow::ensure!(
        cfg!(target_os = "linux") && architectures[0].is_native(),
        "build here: it needs Linux on x86-64 or arm64. Elsewhere use `cargo dist --wheel`"
    );
    architectures.truncate(if only_native { 1 } else { ARCHITECTURES.len() });
    for architecture in &architectures {
        architecture.provide_tools()?;
    }
    let release = Release::of_checkout()?;
    say("dist: the first build is long: about 35 minutes for each architecture on two slow cores");
    page::build()?.within_budget()?;
    book::build()?;
    let built = architectures.into_iter().map(|it| programs::build(it, &release));
    let built = built.collect::<Result<Vec<_>>>()?;

    let output = Tree::empty(folder())?;
    let contents = Contents::read(&built[0].architecture.target())?;
    output.write("LICENSES.txt", contents.licences()?)?;
    output.write("raftlab.cdx.json", contents.sbom(&release))?;
    let manuals = manual::write_all(&built[0], &release)?;
    for programs in &built {
        tarball::write(programs, &manuals, &release, &output)?;
        debian::write(programs, &manuals, &release, &output)?;
        let platforms = wheel::static_platforms(programs.architecture.processor);
        wheel::write(&programs.files, &platforms, &output)?;
    }
    image::write(&built, &release, &output)?;
    write_checksums(&output)
}

/// Builds only a wheel, with the release programs of this machine, or with those in the folder `ready`.
pub(crate) fn build_own_wheel(ready: Option<&Path>) -> Result<()> {
    if ready.is_none() {
        lab::build()?;
    }
    let programs = Tree::temporary("programs-own")?;
    for Program { name, .. } in PROGRAMS.into_iter().chain([TRAINING]) {
        let source = match ready {
            Some(folder) => std::path::absolute(folder.join(name))?,
            None => places::release(name),
        };
        programs.copy_program(name, source)?;
        PlainCommand::new("strip", [programs.path(name)]).quietly().run()?;
    }
    let host = PlainCommand::new("rustc", ["--print", "host-tuple"]).quietly().read()?;
    let output = Tree::empty(folder())?;
    output.write("LICENSES.txt", Contents::read(host.trim())?.licences()?)?;
    wheel::write(&programs, &[wheel::own_platform()], &output)?;
    print_sizes(&output)
}

fn write_checksums(output: &Tree) -> Result<()> {
    let files = page::files_below(output.root())?;
    let names = files.iter().filter_map(|path| path.file_name()?.to_str());
    let sums = PlainCommand::new("sha256sum", names).in_folder(output.root()).quietly().read()?;
    output.write("SHA256SUMS", sums)?;
    print_sizes(output)
}

fn print_sizes(output: &Tree) -> Result<()> {
    for path in page::files_below(output.root())? {
        say(&format!("dist: {:>11} bytes  {}", fs::metadata(&path)?.len(), path.display()));
    }
    Ok(())
}
