//! `cargo site`: the page, the book and a simulated lab as static files, for any web server.
//!
//! ```text
//!  the page that the lab serves, with the book ──┐
//!  lab-worker.wasm, worker.js ───────────────────┴─► target/site
//! ```

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};

use crate::command::{PlainCommand, say};
use crate::page::{self, WASM, write_changed};
use crate::{book, places};

/// Largest size of the worker, in compressed bytes.
const WORKER_BYTES: u64 = 900_000;

/// The folder of the built files.
pub(crate) fn folder() -> PathBuf {
    places::target().join("site")
}

/// Builds the page, the book and the files.
pub(crate) fn build_all() -> Result<()> {
    page::build()?.print();
    book::build(false)?;
    build()
}

/// Builds the files from the present page and book.
pub(crate) fn build() -> Result<()> {
    PlainCommand::cargo("build -p lab-worker --bin lab-worker --profile page --target")
        .with([WASM])
        .run()
        .context("build the simulated lab")?;
    let site = folder();
    if site.is_dir() {
        fs::remove_dir_all(&site).with_context(|| format!("empty {}", site.display()))?;
    }
    let mut names = Vec::new();
    page::copy_all(&places::page(), &site, &mut names)?;
    page::copy_all(&page::bind("lab-worker")?, &site, &mut names)?;
    for name in ["worker.js", "copies.js"] {
        let path = places::root().join("lab-orchestrator/sim/worker").join(name);
        let script = fs::read(&path).with_context(|| format!("read {}", path.display()))?;
        write_changed(&site.join(name), &script)?;
    }
    mark_as_simulated(&site)?;
    let wasm = site.join("lab-worker_bg.wasm");
    page::compress(&wasm)?;
    let compressed = site.join("lab-worker_bg.wasm.br");
    let bytes = fs::metadata(&compressed).context("look at the simulated lab")?.len();
    say(&format!("site: the simulated lab has {bytes} of {WORKER_BYTES} bytes under brotli"));
    anyhow::ensure!(bytes <= WORKER_BYTES, "keep the simulated lab within {WORKER_BYTES} bytes");
    say(&format!("site: serve the folder {} with any web server", site.display()));
    Ok(())
}

/// Tells the page to start the simulated lab instead of connecting to a server.
fn mark_as_simulated(site: &Path) -> Result<()> {
    let path = site.join("index.html");
    let page = fs::read_to_string(&path).with_context(|| format!("read {}", path.display()))?;
    let marked = page.replacen("<html", "<html data-simulated", 1);
    fs::write(&path, marked).with_context(|| format!("write {}", path.display()))?;
    // The compressed copy is out of date.
    fs::remove_file(site.join("index.html.br")).ok();
    page::compress(&path)
}
