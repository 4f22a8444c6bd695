//! Runs test programs that use public etcd client libraries, in Rust, Python and JavaScript, on
//! real etcd and on our members.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, bail};

use crate::command::{PlainCommand, install, install_unless, is_ci, say};
use crate::results::NotAvailable;
use crate::{places, selection};

/// The Python clients and their dependencies, with versions and hashes.
const REQUIREMENTS: &str = "node/clients/python/requirements.txt";

/// The folder with the Node.js client's `package.json` and `package-lock.json`.
const JAVASCRIPT: &str = "node/clients/javascript";

/// Builds our member and the client programs, unless the workspace tests have already built them.
pub(crate) fn build(already_built: bool) -> Result<()> {
    selection::require_protoc()?;
    if already_built {
        return Ok(());
    }
    // Builds a test without running it: cargo then also builds the programs of its package.
    selection::test("--no-run --test programs").run()
}

/// The tests that compare the answers of our member with those of real etcd. Installs the
/// Node.js client. A client that is missing is left out; in CI its test then fails.
pub(crate) fn comparison(python: Option<&Path>) -> PlainCommand {
    let program = selection::debug("raft-node").display().to_string();
    let mut tests = selection::test("--no-fail-fast --test same_as_etcd");
    tests = tests.env("RAFTLAB_NODE", &program);
    if let Some(python) = python {
        tests = tests.env("RAFTLAB_PYTHON", &python.display().to_string());
    }
    match node_modules() {
        Ok(modules) => tests = tests.env("RAFTLAB_NPM", &modules.display().to_string()),
        Err(error) => say(&format!("the Node.js client is left out: failed to {error:#}")),
    }
    // Show the output, which has the number of equal answers.
    tests.with(["--", "--nocapture"])
}

/// Runs clippy for all packages. Without `protoc` the public clients cannot be built. Then they are
/// left out with a note; in CI this is an error.
pub(crate) fn clippy(arguments: &str) -> Result<PlainCommand> {
    let all = PlainCommand::cargo(&format!("clippy --workspace {arguments}"));
    match selection::require_protoc() {
        Ok(()) => Ok(all),
        Err(error) if is_ci() => Err(error),
        Err(error) => {
            say(&format!("{} is left out: failed to {error:#}", selection::NEEDS_PROTOC));
            Ok(all.with(["--exclude", selection::NEEDS_PROTOC]))
        }
    }
}

/// Provides a Python with the clients, in its own environment below the target folder. The
/// environment is recreated when the requirements change.
pub(crate) fn python() -> Result<PathBuf> {
    let environment = places::target().join("clients-python");
    let python = environment.join("bin").join("python");
    let wanted = fs::read_to_string(places::root().join(REQUIREMENTS))
        .with_context(|| format!("read {REQUIREMENTS}"))?;
    // Written last, so that a partial environment is not mistaken for a complete one.
    let installed = environment.join("requirements.txt");
    let imports = || run(&python, &["-c", "import aetcd, etcd3gw"]).succeeds();
    if fs::read_to_string(&installed).is_ok_and(|installed| installed == wanted) && imports() {
        return Ok(python);
    }
    let has_venv = || PlainCommand::new("python3", ["-c", "import ensurepip, venv"]).succeeds();
    if !install_unless(has_venv, "python3 with venv", &["python3", "python3-venv"]) {
        let why = "find python3 with venv: install it (on Debian and Ubuntu: sudo apt-get install \
                   python3 python3-venv)";
        return Err(NotAvailable(why.to_owned()).into());
    }
    let folder = environment.display().to_string();
    PlainCommand::new("python3", ["-m", "venv", "--clear", &folder]).run()?;
    let install = "-m pip --disable-pip-version-check install --quiet --require-hashes -r";
    let install: Vec<_> = install.split(' ').chain([REQUIREMENTS]).collect();
    if let Err(error) = run(&python, &install).run() {
        return Err(NotAvailable(format!(
            "install the Python clients from PyPI (they need Python 3.11): {error:#}"
        ))
        .into());
    }
    if !imports() {
        bail!("import the Python clients that were just installed");
    }
    fs::write(&installed, wanted).with_context(|| format!("write {}", installed.display()))?;
    Ok(python)
}

/// Installs the Node.js client below the target folder, unless it is there. Returns its folder
/// `node_modules`.
fn node_modules() -> Result<PathBuf> {
    let (source, folder) = (places::root().join(JAVASCRIPT), places::target().join("clients-npm"));
    let modules = folder.join("node_modules");
    if !install("npm", "npm") {
        let why = "find npm: install it (on Debian and Ubuntu: sudo apt-get install npm)";
        return Err(NotAvailable(why.to_owned()).into());
    }
    let wanted = fs::read(source.join("package-lock.json"))
        .with_context(|| format!("read package-lock.json in {JAVASCRIPT}"))?;
    // Written last, so that a partial installation is not mistaken for a complete one.
    let installed = modules.join(".installed-lock.json");
    if fs::read(&installed).is_ok_and(|installed| installed == wanted) {
        return Ok(modules);
    }
    fs::create_dir_all(&folder).with_context(|| format!("create {}", folder.display()))?;
    for file in ["package.json", "package-lock.json"] {
        fs::copy(source.join(file), folder.join(file))
            .with_context(|| format!("copy {file} to {}", folder.display()))?;
    }
    let npm = PlainCommand::new("npm", ["ci", "--ignore-scripts", "--no-audit", "--no-fund"]);
    if let Err(error) = npm.in_folder(&folder).run() {
        return Err(NotAvailable(format!("install the Node.js client with npm: {error:#}")).into());
    }
    fs::write(&installed, wanted).with_context(|| format!("write {}", installed.display()))?;
    Ok(modules)
}

fn run(python: &Path, arguments: &[&str]) -> PlainCommand {
    PlainCommand::new(python.display().to_string(), arguments.iter().copied())
}
