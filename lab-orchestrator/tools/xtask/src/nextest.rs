//! Runs tests with cargo-nextest. `.config/nextest.toml` has its settings.

use std::sync::Mutex;

use anyhow::{Context as _, Result, ensure};
use serde_json::Value;

use crate::command::{PlainCommand, is_ci, is_installed, say};
use crate::{clients, places, site, tools};

/// The version that is installed below the target folder if there is none in the `PATH`.
const VERSION: &str = "0.9.143";

/// Several threads list tests, and only one of them may install the program.
static INSTALLATION: Mutex<()> = Mutex::new(());

/// All packages, except those that only build the sources of others again.
const ALL_SOURCES: &str = "--workspace --exclude raftlab --exclude training-*";

/// The tests that a run chooses from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Tier {
    /// All except the long ones.
    System,
    /// All.
    Long,
}

/// Cargo's arguments for the packages. Another selection would give dependencies other features,
/// and build them again.
pub(crate) fn packages() -> String {
    let needs_protoc = if tools::has_protoc() { "" } else { " --exclude node-clients" };
    format!("{ALL_SOURCES}{needs_protoc}")
}

/// The builds of all tests. Cargo builds a test with `test = false` only if it is named.
pub(crate) fn builds() -> [PlainCommand; 2] {
    let build =
        |targets| PlainCommand::cargo(&format!("build --profile test {} {targets}", packages()));
    [build("--bins --examples --test *"), build("--tests")]
}

fn command(action: &str, tier: Tier, filter: &str) -> Result<PlainCommand> {
    let own = places::target().join("nextest-program");
    let mut program = "cargo-nextest".to_owned();
    if !is_installed(&program) {
        let _only_one = INSTALLATION.lock();
        program = own.join("bin").join(program).display().to_string();
        if !own.join("bin/cargo-nextest").is_file() {
            say("cargo-nextest is not installed: it is built once, which takes some minutes");
            let install = format!("install --locked --debug cargo-nextest@{VERSION} --root");
            let install = PlainCommand::cargo(&install).with([own.display().to_string()]);
            install.without_clippy().run()?;
        }
    }
    let line = format!("nextest {action} {} --test *", packages());
    let command = PlainCommand::new(program, line.split(' '));
    Ok(match tier {
        Tier::System => command.with(["-E", &format!("({filter}) - test(/^long::/)")]),
        Tier::Long => command.with(["--profile", "long", "-E", filter]).env("RAFTLAB_LONG", "1"),
    })
}

/// Returns the names of the tests that a filterset chooses.
pub(crate) fn list(tier: Tier, filter: &str) -> Result<Vec<String>> {
    let list = command("list --cargo-quiet --message-format json", tier, filter)?;
    let json: Value = serde_json::from_str(&list.quietly().read()?).context("read the tests")?;
    let suites = json["rust-suites"].as_object().context("find the test programs")?.values();
    let tests = suites.filter_map(|suite| suite["testcases"].as_object()).flatten();
    let chosen = tests.filter(|(_, test)| test["filter-match"]["status"] == "matches");
    Ok(chosen.map(|(name, _)| name.clone()).collect())
}

/// Runs the tests that a filterset chooses, which must be built. Those whose tool is missing are
/// skipped; in CI that is an error.
pub(crate) fn run(tier: Tier, filter: &str, variables: &[(&str, String)]) -> Result<()> {
    let mut needs = tools::missing();
    let mut all = vec![
        ("RAFTLAB_PROGRAMS", places::target().join("debug").display().to_string()),
        ("RAFTLAB_SITE", site::folder().display().to_string()),
    ];
    if !tools::has_protoc() {
        ensure!(!is_ci(), "find protoc, which CI needs for the public clients");
        say("skipped: the public clients, whose build needs protoc");
    } else if !list(tier, &format!("({filter}) & package(node-clients)"))?.is_empty() {
        for (variable, installed, tests) in clients::install_all() {
            match installed {
                Ok(path) => all.push((variable, path.display().to_string())),
                Err(error) => needs.push((format!("failed to {error:#}"), tests)),
            }
        }
    }
    let with_tools = "test(with_python_tools)";
    if !list(tier, &format!("({filter}) & {with_tools}"))?.is_empty() {
        match clients::python_tools() {
            Ok(path) => all.push(("RAFTLAB_PYTHON_TOOLS", path.display().to_string())),
            Err(error) => needs.push((format!("failed to {error:#}"), with_tools)),
        }
    }
    let (mut runnable, mut skipped) = (format!("({filter})"), Vec::new());
    for (why, tests) in needs {
        let count = list(tier, &format!("{runnable} & ({tests})"))?.len();
        ensure!(count == 0 || !is_ci(), "run {count} tests, and CI may skip none: {why}");
        skipped.extend((count > 0).then(|| format!("skipped {count} tests: {why}")));
        runnable = format!("({runnable} - ({tests}))");
    }
    let run = command("run", tier, &runnable)?;
    let result =
        all.iter().chain(variables).fold(run, |run, (name, value)| run.env(name, value)).run();
    skipped.iter().for_each(|line| say(line));
    result.context("pass all tests")
}
