//! Builds everything that tests need, before the first of them starts.

use anyhow::Result;

use crate::command::PlainCommand;
use crate::{book, nextest, page, site};

/// Builds the tests of all tiers, and the programs that they start.
pub(crate) fn build_tests() -> Result<()> {
    nextest::builds().iter().try_for_each(PlainCommand::run)
}

/// Builds the tests, the page as it ships, the book and the site. `check` runs after the tests are
/// built, while the rest needs only one core.
pub(crate) fn build_with_the_site(check: fn() -> Result<()>) -> Result<()> {
    // Each of the two builds has long phases on a single core.
    std::thread::scope(|scope| {
        let wasm = scope.spawn(|| {
            page::compile_page(page::Profile::Small).and_then(|()| site::compile_workers())
        });
        let [programs, unit_tests] = nextest::builds();
        programs.run()?;
        // The compressor is one of the programs.
        let workers = scope.spawn(|| {
            wasm.join().expect("the thread only runs commands")?;
            site::pack_workers()
        });
        unit_tests.run()?;
        let checked = scope.spawn(check);
        workers.join().expect("the thread only runs commands")?;
        // The page's folder changes only now, because the lab's compiler reads it.
        page::build()?.within_budget()?;
        book::build()?;
        site::build()?;
        checked.join().expect("the thread only runs commands")
    })
}
