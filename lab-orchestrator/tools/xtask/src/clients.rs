//! Installs the public etcd clients for Python and JavaScript, and the checkers of both languages,
//! below the target folder.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, bail};

use crate::command::{PlainCommand, install, install_unless};
use crate::places;

/// The Python clients and their dependencies, with versions and hashes.
const REQUIREMENTS: &str = "node/testing/clients/python/requirements.txt";

/// The folder with the Node.js client's `package.json` and `package-lock.json`.
const JAVASCRIPT: &str = "node/testing/clients/javascript";

/// The folder with the book's search, and the settings of its checkers.
const SEARCH: &str = "book/search";

/// Installs both clients. Returns for each the variable that its tests read, the value of this
/// variable, and the filterset of these tests.
pub(crate) fn install_all() -> [(&'static str, Result<PathBuf>, &'static str); 2] {
    [
        (
            "RAFTLAB_PYTHON",
            python("clients-python", REQUIREMENTS, "import aetcd, etcd3gw"),
            "package(node-clients) & test(python)",
        ),
        (
            "RAFTLAB_NPM",
            node_modules("clients-npm", JAVASCRIPT),
            "package(node-clients) & test(node_js)",
        ),
    ]
}

/// Provides a Python with the tools that check the book's examples.
pub(crate) fn python_tools() -> Result<PathBuf> {
    python("examples-python", "book/examples/requirements.txt", "import mypy, pytest, ruff")
}

/// Provides a Python in its own environment below the target folder. The environment is recreated
/// when the requirements change. If they have hashes, pip checks them.
fn python(name: &str, requirements: &str, import: &str) -> Result<PathBuf> {
    let environment = places::target().join(name);
    let python = environment.join("bin").join("python");
    let wanted = fs::read_to_string(places::root().join(requirements))
        .with_context(|| format!("read {requirements}"))?;
    // Written last, so that a partial environment is not mistaken for a complete one.
    let installed = environment.join("requirements.txt");
    let imports = || run(&python, &["-c", import]).succeeds();
    if fs::read_to_string(&installed).is_ok_and(|installed| installed == wanted) && imports() {
        return Ok(python);
    }
    let has_venv = || PlainCommand::new("python3", ["-c", "import ensurepip, venv"]).succeeds();
    if !install_unless(has_venv, "python3 with venv", &["python3", "python3-venv"]) {
        bail!(
            "find python3 with venv: install it (on Debian and Ubuntu: sudo apt-get install \
                   python3 python3-venv)"
        );
    }
    let folder = environment.display().to_string();
    PlainCommand::new("python3", ["-m", "venv", "--clear", &folder]).run()?;
    let install = "-m pip --disable-pip-version-check install --quiet -r";
    let install: Vec<_> = install.split(' ').chain([requirements]).collect();
    run(&python, &install).run().context("install the Python packages (they need Python 3.11)")?;
    if !imports() {
        bail!("import the Python packages that were just installed");
    }
    fs::write(&installed, wanted).with_context(|| format!("write {}", installed.display()))?;
    Ok(python)
}

/// Runs ESLint and TypeScript on a copy of the book's search, beside their installation.
pub(crate) fn check_the_search() -> Result<()> {
    let folder = node_modules("search-npm", SEARCH)?.with_file_name("");
    for file in ["search.js", "eslint.config.js", "tsconfig.json", "package.json"] {
        fs::copy(places::root().join(SEARCH).join(file), folder.join(file))
            .with_context(|| format!("copy {file} to {}", folder.display()))?;
    }
    let check = PlainCommand::new("npm", ["run", "--silent", "check"]);
    check.in_folder(&folder).run().with_context(|| format!("pass the checks of {SEARCH}"))
}

/// Installs the dependencies of a package in the folder `name` below the target folder, unless they
/// are there. Returns their folder `node_modules`.
fn node_modules(name: &str, package: &str) -> Result<PathBuf> {
    let (source, folder) = (places::root().join(package), places::target().join(name));
    let modules = folder.join("node_modules");
    if !install("npm", "npm") {
        bail!("find npm: install it (on Debian and Ubuntu: sudo apt-get install npm)");
    }
    let wanted = fs::read(source.join("package-lock.json"))
        .with_context(|| format!("read package-lock.json in {package}"))?;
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
    npm.in_folder(&folder).run().with_context(|| format!("install the packages of {package}"))?;
    fs::write(&installed, wanted).with_context(|| format!("write {}", installed.display()))?;
    Ok(modules)
}

fn run(python: &Path, arguments: &[&str]) -> PlainCommand {
    PlainCommand::new(python.display().to_string(), arguments.iter().copied())
}
