//! Finds the programs and folders of the checks.

use std::env;
use std::path::PathBuf;
use std::process::Command;
use std::sync::OnceLock;

use testkit::{program, repository, target_folder};

/// Names of the browser's program; the first one in the `PATH` is used.
const CHROMIUMS: [&str; 4] =
    ["chromium", "chromium-browser", "google-chrome-stable", "google-chrome"];

/// The input of every check.
pub(crate) struct Environment {
    /// The lab's program.
    pub(crate) program: PathBuf,
    /// The browser's program.
    pub(crate) chromium: PathBuf,
    /// The folder for screenshots.
    pub(crate) screenshots: PathBuf,
    /// The folder with the page that needs no server.
    pub(crate) site: PathBuf,
}

impl Environment {
    /// Reads the variables, and builds what they do not name.
    pub(crate) fn get() -> &'static Self {
        static ENVIRONMENT: OnceLock<Environment> = OnceLock::new();
        let named = |name| env::var_os(name).map(PathBuf::from);
        ENVIRONMENT.get_or_init(|| {
            let screenshots = named("RAFTLAB_PICTURES").unwrap_or(target_folder().join("e2e"));
            std::fs::create_dir_all(&screenshots).expect("a folder for screenshots");
            Self {
                chromium: find_chromium(named("RAFTLAB_CHROMIUM")),
                site: named("RAFTLAB_SITE").unwrap_or_else(build_site),
                program: named("RAFTLAB_PROGRAM").unwrap_or_else(|| program("raft-lab")),
                screenshots,
            }
        })
    }
}

/// `named` is a path, or a name in the `PATH`.
fn find_chromium(named: Option<PathBuf>) -> PathBuf {
    let names = named.map_or(CHROMIUMS.map(PathBuf::from).into(), |named| vec![named]);
    let folders: Vec<_> = env::split_paths(&env::var_os("PATH").unwrap_or_default()).collect();
    let paths = names.iter().flat_map(|name| folders.iter().map(move |folder| folder.join(name)));
    let found = names.iter().cloned().chain(paths).find(|path| path.is_file());
    found.expect("these tests need Chromium or Chrome (Debian: chromium)")
}

fn build_site() -> PathBuf {
    let status = Command::new("cargo").arg("site").current_dir(repository()).status();
    assert!(status.expect("cargo starts").success(), "failed to build the site");
    target_folder().join("site")
}
