//! `cargo lab-test`: the first two tiers of tests, or the named steps.
//!
//! ```text
//!  build      all tests, the page, the book and the site; formats, lints, licences
//!  quick      `cargo test`
//!  system     cargo-nextest: real processes, real etcd, the page in Chromium
//! ```
//!
//! All building ends before the first test starts, so no compiler runs beside a real clock.

use anyhow::{Result, ensure};
use clap::ValueEnum;

use crate::command::PlainCommand;
use crate::nextest::{self, Tier};
use crate::test_build::{build_tests, build_with_the_site};
use crate::{book, clients, long, tools, verify};

/// A part of the test run that can be asked for by name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Step {
    /// Build all tests, the page and the site; check formats, lints and licences.
    Build,
    /// The first tier: `cargo test`.
    Quick,
    /// The second tier: real processes, real etcd, and the page in Chromium.
    System,
    /// Formats, lints, licences, the first tier, and the tests of the three programs.
    Host,
    /// Programs of public etcd clients, on real etcd and on our members.
    Clients,
    /// The book and its links.
    Book,
    /// Random lifetimes and planted bugs in the simulation.
    Simulation,
    /// A scenario for each kind of fault on real processes, and all on the simulated lab.
    Scenarios,
    /// The catalogue on the simulated lab; on real processes what cannot be simulated.
    Catalogue,
    /// Every lesson of the course, on the simulated lab.
    Lessons,
    /// Every drill on the simulated lab, and some on real processes.
    Drills,
    /// Some scenarios with a second client, which must not change their verdicts.
    SecondClient,
    /// Crashes of real processes at every failpoint, and some power losses.
    Crashes,
    /// The load tests of `raft-lab prove`, for some seconds each.
    Proofs,
    /// The planted bugs, and the checks that must find them.
    Breaks,
    /// The page in a real Chromium.
    Page,
    /// Three members, started with the book's commands in network namespaces (Linux, root).
    Namespaces,
}

impl Step {
    /// The tests that nextest runs for this step, as a filterset.
    fn filter(self) -> Option<&'static str> {
        Some(match self {
            Self::Build | Self::Quick | Self::Book => return None,
            Self::System => "binary(=system) | binary(=runs)",
            Self::Host => "binary(=system) - package(node-clients) - package(lab-ui-e2e)",
            Self::Clients => "package(node-clients)",
            Self::Simulation => "package(lab-sim) - binary(=scenarios)",
            Self::Scenarios => "binary(=scenarios) | test(/^(scenarios|not_simulated)::/)",
            Self::Catalogue => "(binary(=scenarios) | binary(=runs)) & test(catalogue)",
            Self::Lessons => "binary(=scenarios) & test(lessons)",
            Self::Drills => "(binary(=scenarios) | binary(=runs)) & test(drills)",
            Self::SecondClient => "binary(=runs) & test(/^second_client::/)",
            Self::Crashes => "binary(=runs) & test(/^crashes::/)",
            Self::Proofs => "binary(=runs) & test(/^proofs::/)",
            Self::Breaks => "binary(=runs) & test(/^breaks::/) | package(lab-sim) & test(planted)",
            Self::Page => "package(lab-ui-e2e)",
            Self::Namespaces => "binary(=system) & test(/^namespaces::/)",
        })
    }
}

/// Runs the named steps, or the first two tiers if none is named.
pub(crate) fn run(steps: &[Step]) -> Result<()> {
    let steps = if steps.is_empty() { &[Step::Build, Step::Quick, Step::System] } else { steps };
    let has = |any: &[Step]| any.iter().any(|step| steps.contains(step));
    let check: fn() -> Result<()> = if has(&[Step::Build]) {
        check_code_and_names
    } else if has(&[Step::Host]) {
        verify::run_on_the_host
    } else {
        || Ok(())
    };
    if has(&[Step::Build]) && tools::has_protoc() {
        // The downloads need no core. If one fails, the run of its tests repeats and reports it.
        std::thread::scope(|scope| {
            scope.spawn(clients::install_all);
            scope.spawn(clients::python_tools);
            let search = scope.spawn(clients::check_the_search);
            build_with_the_site(check).and(search.join().expect("the thread only runs commands"))
        })?;
    } else if has(&[Step::Build, Step::System, Step::Page]) {
        build_with_the_site(check)?;
    } else {
        build_tests()?;
        check()?;
    }
    if has(&[Step::Book]) {
        book::build()?;
    }

    // One failure must not hide the others.
    let quick = PlainCommand::cargo("test --no-fail-fast");
    let quick = if has(&[Step::Quick, Step::Host]) { quick.run() } else { Ok(()) };
    let filters: Vec<_> = steps.iter().filter_map(|step| step.filter()).collect();
    if !filters.is_empty() {
        nextest::run(Tier::System, &format!("({})", filters.join(") | (")), &[])?;
    }
    quick
}

/// Checks the code, and the names by which tests are chosen. Each part needs only one core.
fn check_code_and_names() -> Result<()> {
    std::thread::scope(|scope| {
        let names = [scope.spawn(every_step_has_a_test), scope.spawn(long::check_the_table)];
        verify::run_on_the_host()?;
        names.into_iter().try_for_each(|part| part.join().expect("the thread only runs commands"))
    })
}

/// Steps choose their tests by name, so a renamed test could be left out unnoticed.
fn every_step_has_a_test() -> Result<()> {
    for step in Step::value_variants() {
        let is_empty = |filter| Ok(nextest::list(Tier::System, filter)?.is_empty());
        let is_empty: Result<_> = step.filter().map_or(Ok(false), is_empty);
        ensure!(!is_empty?, "find a test of the step {step:?}: correct its filter");
    }
    Ok(())
}
