//! Tests the page in a real Chromium with real members.
//!
//! ```text
//!  raft-lab up ── page, REST, websocket ──► Chromium (headless) ◄── DevTools ── these checks
//! ```
//!
//! Each check starts its own lab, so that checks do not depend on each other. `cargo lab-test page`
//! builds everything and sets four variables: `RAFTLAB_PROGRAM` (the lab), `RAFTLAB_CHROMIUM` (the
//! browser), `RAFTLAB_PICTURES` (the folder for screenshots), `RAFTLAB_SITE` (the page that needs
//! no server). Arguments name the checks to run; without arguments, all except those of gates
//! run. The last line is `N passed, N failed`.
//!
//! Error texts complete the sentence "failed to …".

mod accessible;
mod browser;
mod checks;
mod lab;
mod lab_page;
mod learner;
mod static_server;

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};

use crate::checks::{CHECKS, Check, GATE_CHECKS};

/// The input of every check.
pub(crate) struct Environment {
    /// The lab's program.
    pub(crate) program: PathBuf,
    /// The browser's program.
    pub(crate) chromium: PathBuf,
    /// The folder for screenshots.
    pub(crate) screenshots: PathBuf,
    /// The folder with the page that needs no server.
    pub(crate) site: Option<PathBuf>,
}

impl Environment {
    /// The folder with the page that needs no server.
    pub(crate) fn site(&self) -> Result<&std::path::Path> {
        self.site.as_deref().context("find RAFTLAB_SITE: `cargo lab-test page` builds and sets it")
    }
}

/// The time limit of a gate's check.
const GATE_TIMEOUT: Duration = Duration::from_secs(1_800);

/// The time limit of a check.
const CHECK_TIMEOUT: Duration = Duration::from_secs(180);

#[tokio::main(flavor = "multi_thread", worker_threads = 2)]
async fn main() -> ExitCode {
    match run().await {
        Ok(0) => ExitCode::SUCCESS,
        Ok(_) => ExitCode::FAILURE,
        Err(error) => {
            eprintln!("failed to {error:#}");
            ExitCode::from(2)
        }
    }
}

/// Runs the named checks. Returns the number of failures.
async fn run() -> Result<usize> {
    let names: Vec<String> = std::env::args().skip(1).collect();
    let all = || CHECKS.iter().chain(GATE_CHECKS);
    let is_gate = |name| GATE_CHECKS.iter().any(|check| check.name == name);
    let unknown = names.iter().find(|name| all().all(|check| check.name != name.as_str()));
    if let Some(unknown) = unknown {
        let known: Vec<&str> = all().map(|check| check.name).collect();
        anyhow::bail!("find the check `{unknown}`; there are {}", known.join(", "));
    }
    let environment = environment()?;
    let chosen = all().filter(|check| match &names[..] {
        [] => !is_gate(check.name),
        names => names.iter().any(|name| name == check.name),
    });
    let (mut passed, mut failed) = (0, 0);
    for Check { name, description, run } in chosen {
        let began = Instant::now();
        let timeout = if is_gate(name) { GATE_TIMEOUT } else { CHECK_TIMEOUT };
        let outcome = match tokio::time::timeout(timeout, run(&environment)).await {
            Ok(outcome) => outcome,
            Err(_) => Err(anyhow::anyhow!("finish within {} s", timeout.as_secs())),
        };
        let seconds = began.elapsed().as_secs_f64();
        match outcome {
            Ok(()) => {
                passed += 1;
                println!("passed  {name:<14} {seconds:>5.1} s  {description}");
            }
            Err(error) => {
                failed += 1;
                println!(
                    "FAILED  {name:<14} {seconds:>5.1} s  {description}\n        failed to {error:#}"
                );
            }
        }
    }
    println!("{passed} passed, {failed} failed");
    Ok(failed)
}

fn environment() -> Result<Environment> {
    let variable = |name: &str| {
        std::env::var_os(name)
            .map(PathBuf::from)
            .with_context(|| format!("find {name}: `cargo lab-test page` sets it"))
    };
    let program = variable("RAFTLAB_PROGRAM")?;
    ensure!(
        program.is_file(),
        "find {}: `cargo build --release -p raft-lab` builds it",
        program.display()
    );
    let screenshots = variable("RAFTLAB_PICTURES")?;
    std::fs::create_dir_all(&screenshots)
        .with_context(|| format!("create {}", screenshots.display()))?;
    let site = std::env::var_os("RAFTLAB_SITE").map(PathBuf::from);
    Ok(Environment { program, chromium: variable("RAFTLAB_CHROMIUM")?, screenshots, site })
}
