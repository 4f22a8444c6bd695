//! `cargo lab-test`: runs all tests, or the named steps, and prints one table at the end.

use std::path::PathBuf;
use std::process::ExitStatus;
use std::sync::mpsc;

use anyhow::{Context as _, Result, bail};
use clap::ValueEnum;

use crate::command::{PlainCommand, say};
use crate::results::{Count, ResultTable, count_of_plain_line, count_of_test_result, note_failed};
use crate::{
    book, breaks, catalogue, chromium, clients, crashes, drills, lab, lessons, namespaces, page,
    parallel, places, proofs, second_client, selection, site, verdict, verify,
};

/// A part of the test run that can be asked for by name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub(crate) enum Step {
    /// Formats, lints, licences, and every test that needs no browser.
    Host,
    /// Programs of public etcd clients, on real etcd and on our members.
    Clients,
    /// The book and its links.
    Book,
    /// Random lifetimes of simulated clusters, and tests that planted bugs are detected.
    Simulation,
    /// Every scenario on real processes.
    Scenarios,
    /// A few scenarios of each track of the catalogue.
    Catalogue,
    /// Every lesson of the course, on the simulated lab.
    Lessons,
    /// Some drills: each must be won with its solution and lost without one.
    Drills,
    /// Some scenarios with a second client, which must not change their verdicts.
    SecondClient,
    /// Crashes of real processes at every failpoint, and some power losses.
    Crashes,
    /// Kubernetes' storage workload, leases and watchers on real processes, for some seconds each.
    Proofs,
    /// Every planted bug, and the checks that must detect it.
    Breaks,
    /// The page in a real Chromium.
    Page,
    /// Three members, started with the book's commands in network namespaces (Linux, root).
    Namespaces,
}

/// Runs a step and adds its rows to the table.
type Measure = fn(&mut ResultTable);

/// Runs the named steps, or all if none is named.
///
/// Tests of real processes mostly wait for elections and timeouts. Meanwhile, work that does not
/// depend on time runs in the background:
///
/// ```text
///  foreground   debug build │ host tests, clients   │ scenarios … breaks │ page, namespaces
///  background               │ page, book, programs  │ site, simulation, lints
/// ```
pub(crate) fn run(steps: &[Step]) -> Result<()> {
    let steps = if steps.is_empty() { Step::value_variants() } else { steps };
    // The step `host` builds all debug programs.
    let built = steps.contains(&Step::Host);
    let mut results = ResultTable::default();
    if built {
        verify::measure_quick(&mut results, "host");
        results.measure("host", "tests, built", || one_result(selection::test("--no-run").run()));
    }
    let build = |results: &mut ResultTable| build_release(results, steps, built);
    run_with_background(&mut results, build, |results| {
        if steps.contains(&Step::Host) {
            // `--no-fail-fast`: one failure must not hide the others.
            results.measure("host", "tests", || run_tests(&selection::test("--no-fail-fast")));
        }
        if steps.contains(&Step::Clients) {
            public_clients(results, built);
        }
    });
    // No message is sent. The channel closes when the site is built.
    let (site_in_progress, site_done) = mpsc::sync_channel::<()>(0);
    let check = move |results: &mut ResultTable| {
        if steps.contains(&Step::Page) {
            results.measure("site", "built, within its budget", || one_result(site::build()));
        }
        drop(site_in_progress);
        if steps.contains(&Step::Simulation) {
            simulation(results);
        }
        if steps.contains(&Step::Host) {
            results.measure("host", "lints", || one_result(verify::lints_of_built_tests()));
        }
    };
    run_with_background(&mut results, check, |results| {
        on_processes(results, steps);
        if steps.contains(&Step::Page) {
            site_done.recv().ok();
            results.measure("page", "in Chromium", || {
                run_in_chromium(chromium::find_or_install()?, &[], built)
            });
        }
        if steps.contains(&Step::Namespaces) {
            results.measure("namespaces", "three machines by the book", namespaces::run);
        }
    });
    println!("{}", results.table());
    if results.total().failed > 0 {
        bail!("pass all tests: see the table above");
    }
    Ok(())
}

/// Builds the page, the book and the release programs, as far as the steps need them.
///
/// The steps do not call cargo themselves: it would wait for the builds in the background.
fn build_release(results: &mut ResultTable, steps: &[Step], built: bool) {
    // Build the page and the book first, because `raft-lab` embeds both. If the page or the book
    // changed later, `raft-lab` would be built again, which takes minutes.
    if steps.contains(&Step::Page) {
        results.measure("page", "built, within its budget", || {
            page::build()?.within_budget()?;
            Ok(Count::ONE)
        });
    }
    if steps.contains(&Step::Book) || steps.contains(&Step::Page) {
        results.measure("book", "built, links hold", || one_result(book::build(built)));
    }
    if steps.iter().any(|step| *step >= Step::Scenarios) {
        results.measure(
            "programs",
            "raft-node, raft-ctl, raft-lab",
            || one_result(breaks::build()),
        );
    }
}

/// Runs the steps that perform scenarios and trials with the release programs.
fn on_processes(results: &mut ResultTable, steps: &[Step]) {
    let all: [(Step, Measure); 8] = [
        (Step::Scenarios, scenarios),
        (Step::Catalogue, catalogue::measure),
        (Step::Lessons, lessons::measure),
        (Step::Drills, drills::measure),
        (Step::SecondClient, second_client::measure),
        (Step::Crashes, crashes::measure),
        (Step::Proofs, proofs::measure),
        (Step::Breaks, breaks::measure),
    ];
    for (step, measure) in all {
        if steps.contains(&step) {
            measure(results);
        }
    }
}

/// Runs `background` with the lowest priority while `foreground` runs, and waits for both.
fn run_with_background(
    results: &mut ResultTable,
    background: impl FnOnce(&mut ResultTable) + Send,
    foreground: impl FnOnce(&mut ResultTable),
) {
    let background_results = std::thread::scope(|scope| {
        let background = scope.spawn(|| {
            // On Linux the priority belongs to the thread, and its child processes inherit it.
            if cfg!(target_os = "linux")
                && let Err(error) = rustix::process::nice(LOWEST_PRIORITY)
            {
                say(&format!("failed to lower the priority: {error}"));
            }
            let mut results = ResultTable::default();
            background(&mut results);
            results
        });
        foreground(results);
        background.join().expect("the thread only runs commands")
    });
    results.append(background_results);
}

/// Counts a successful command as one passed result.
fn one_result(outcome: Result<()>) -> Result<Count> {
    outcome.map(|()| Count::ONE)
}

/// Runs the programs of public clients. `built`: whether earlier tests have built all programs.
fn public_clients(results: &mut ResultTable, built: bool) {
    let mut ready = false;
    results.measure("clients", "programs", || {
        clients::build(built)?;
        ready = true;
        Ok(Count::ONE)
    });
    if !ready {
        return;
    }
    let mut python = None;
    results.measure("clients", "the Python client", || {
        python = Some(clients::python()?);
        Ok(Count::ONE)
    });
    results.measure("clients", "the same as from etcd", || {
        run_tests(&clients::comparison(python.as_deref()))
    });
}

/// Runs a `cargo test` command and adds up its results.
fn run_tests(command: &PlainCommand) -> Result<Count> {
    let mut sum = Count::default();
    let status = command.run_lines(|line| {
        note_failed(line);
        if let Some(Count { passed, failed }) = count_of_test_result(line) {
            sum = Count { passed: sum.passed + passed, failed: sum.failed + failed };
        }
    })?;
    check_finished(sum, status, "cargo test")
}

/// The `nice` value of work in the background.
const LOWEST_PRIORITY: i32 = 19;

/// Number of simulated lifetimes in the test run. `cargo sim --minutes M` runs more.
const LIFETIMES: &str = "200";

/// A cargo command for the optimised simulation with planted bugs.
fn cargo_for_simulation(command: &str, arguments: &str) -> PlainCommand {
    let packages = format!("-p lab-sim {} --features lab-sim/training", lab::PACKAGES);
    PlainCommand::cargo(&format!("{command} --release {packages} {arguments}"))
}

/// Runs the tests of the planted bugs that only one of thousands of lifetimes shows.
pub(crate) fn rare_bugs() -> Result<()> {
    let count = run_tests(&cargo_for_simulation("test", "--test planted -- rare::"))?;
    anyhow::ensure!(count.failed == 0, "detect {} of the bugs", count.failed);
    Ok(())
}

fn simulation(results: &mut ResultTable) {
    results.measure("simulation", "determinism, planted bugs", || {
        const TESTS: &str = "--no-fail-fast --test lifetimes --test members --test planted \
                             --test saved -- --skip rare::";
        run_tests(&cargo_for_simulation("test", TESTS))
    });
    results.measure("simulation", "lifetimes", || {
        cargo_for_simulation("build", "--bin sim").run()?;
        let program = places::release("sim").display().to_string();
        one_result(PlainCommand::new(program, ["--lifetimes", LIFETIMES]).run())
    });
}

fn scenarios(results: &mut ResultTable) {
    let mut files = Vec::new();
    results.measure("scenarios", "files", || {
        files = places::scenarios()?;
        Ok(Count::ONE)
    });
    let name = |file: &PathBuf| file.file_stem().unwrap_or_default().to_string_lossy().into_owned();
    parallel::measure_all(results, "scenarios", &files, name, |file| {
        one_result(verdict::perform(&[], &[file]))
    });
}

/// Runs the browser checks with the existing programs.
///
/// `built`: whether the workspace tests have already built the checks.
fn run_in_chromium(chromium: &str, arguments: &[&str], built: bool) -> Result<Count> {
    let mut last = None;
    let status = selection::program("lab-ui-e2e", built)
        .with(arguments.iter().copied())
        .env("RAFTLAB_CHROMIUM", chromium)
        .env("RAFTLAB_PROGRAM", &places::release("raft-lab").display().to_string())
        .env("RAFTLAB_PICTURES", &places::target().join("e2e").display().to_string())
        .env("RAFTLAB_SITE", &site::folder().display().to_string())
        .run_lines(|line| {
            note_failed(line);
            last = count_of_plain_line(line).or(last);
        })?;
    check_finished(last.context("read the browser tests' last line")?, status, "the browser tests")
}

/// Builds the page and the programs, then runs some browser checks.
pub(crate) fn browser_gate(arguments: &[&str]) -> Result<()> {
    page::Sizes::within_budget(&lab::build(false)?)?;
    site::build()?;
    let count = run_in_chromium(chromium::find_or_install()?, arguments, false)?;
    anyhow::ensure!(count.failed == 0, "pass {} browser checks", count.failed);
    Ok(())
}

/// Returns the count. It is an error if the program failed although no result did, or if there are
/// no results.
fn check_finished(count: Count, status: ExitStatus, what: &str) -> Result<Count> {
    if count.failed == 0 && !status.success() {
        bail!("finish {what}: it ended with {status} after {} passed", count.passed);
    }
    if count.passed + count.failed == 0 {
        bail!("find any test: {what} ran none");
    }
    Ok(count)
}

#[cfg(test)]
mod tests {
    use std::os::unix::process::ExitStatusExt as _;

    use super::*;

    #[test]
    fn a_run_without_results_or_without_a_regular_end_is_a_failure() {
        let good = ExitStatus::from_raw(0);
        let bad = ExitStatus::from_raw(101 << 8);
        let passed = Count { passed: 3, failed: 0 };
        assert!(check_finished(passed, good, "x").is_ok());
        assert!(check_finished(passed, bad, "x").is_err());
        assert!(check_finished(Count::default(), good, "x").is_err());
        assert_eq!(
            check_finished(Count { passed: 3, failed: 1 }, bad, "x").expect("counted").failed,
            1
        );
    }
}
