//! `cargo site`: the page, the book and a simulated lab as static files, for any web server.
//!
//! ```text
//!  the page that the lab serves, with the book ──┐
//!  scenario files, lab-ui/site ──────────────────┤
//!  lab-worker.wasm, worker.js ───────────────────┴─► target/site
//! ```

mod lessons;
mod offline;
mod pages;

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};
use quick_xml::escape::escape;

use crate::command::say;
use crate::page::{self, write_changed};
use crate::{book, places};

/// The programs of the worker, each with its largest size in compressed bytes. A page runs one of
/// them: the second one for a lesson, drill or scenario.
const WORKERS: [(&str, u64); 2] = [("lab-worker", 1_240_000), ("scenario-worker", 1_640_000)];

/// The folder of the built files.
pub(crate) fn folder() -> PathBuf {
    places::target().join("site")
}

/// Builds the page, the book and the files.
pub(crate) fn build_all() -> Result<()> {
    page::build()?.print();
    book::build()?;
    build()
}

/// Compiles the simulated lab for the browser.
pub(crate) fn compile_workers() -> Result<()> {
    page::compile("-p lab-worker --bins", page::Profile::Small).context("build the simulated lab")
}

/// Binds and compresses all programs of [`compile_workers`].
pub(crate) fn pack_workers() -> Result<()> {
    let mut names = Vec::from(WORKERS.map(|(name, _)| name));
    names.push(page::PUZZLE_WORKER);
    page::pack(&names)
}

/// Builds the files from the present page and book.
pub(crate) fn build() -> Result<()> {
    compile_workers()?;
    let site = folder();
    if site.is_dir() {
        fs::remove_dir_all(&site).with_context(|| format!("empty {}", site.display()))?;
    }
    let mut names = Vec::new();
    page::copy_all(&places::page(), &site, &mut names)?;
    pack_workers()?;
    for (name, limit) in WORKERS {
        let bound = page::bound_folder(name);
        page::check_size(&bound, name, limit)?;
        page::copy_all(&bound, &site, &mut names)?;
    }
    for name in ["worker.js", "copies.js"] {
        let path = places::root().join("lab-ui/worker").join(name);
        let script = fs::read(&path).with_context(|| format!("read {}", path.display()))?;
        write_changed(&site.join(name), &script)?;
    }
    lessons::write(&site)?;
    pages::complete(&site)?;
    mark_as_simulated(&site)?;
    offline::write(&site)?;
    say(&format!("site: serve the folder {} with any web server", site.display()));
    Ok(())
}

/// Tells the page to start the simulated lab instead of connecting to a server.
fn mark_as_simulated(site: &Path) -> Result<()> {
    let path = site.join("index.html");
    let page = fs::read_to_string(&path).with_context(|| format!("read {}", path.display()))?;
    let mut marked = page.replacen("<html", "<html data-simulated", 1);
    // Most services show the preview of a link only if its picture has a whole address.
    if let Ok(url) = std::env::var("RAFTLAB_SITE_URL") {
        marked = marked.replace(
            "preview.png",
            &format!("{}/preview.png", escape(url.trim().trim_end_matches('/'))),
        );
    }
    fs::write(&path, marked).with_context(|| format!("write {}", path.display()))?;
    // The compressed copy is out of date.
    fs::remove_file(site.join("index.html.br")).ok();
    page::compress([path])
}
