//! Checks the layers of the tools (these commands, the browser tests, the public clients, the
//! book's builder), and the size of every source file in the repository.

use std::fs;
use std::path::{Path, PathBuf};

/// The maximum length of a source file.
const MAX_LINES: usize = 800;

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

/// All Rust sources below a folder, sorted, without generated or built files.
fn sources(folder: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(folder).expect("a folder") {
        let path = entry.expect("an entry").path();
        let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        if path.is_dir() {
            if !["target", "gen", "page"].contains(&name.as_str()) && !name.starts_with('.') {
                found.extend(sources(&path));
            }
        } else if name.ends_with(".rs") {
            found.push(path);
        }
    }
    found.sort();
    found
}

#[test]
fn no_import_of_xtask_goes_upward() {
    floors::check(
        env!("CARGO_MANIFEST_DIR"),
        "xtask",
        &[
            ("gate", 5),
            ("install_gates", 5),
            ("dist", 4),
            ("test", 4),
            ("breaks", 3),
            ("catalogue", 4),
            ("second_client", 4),
            ("simulated", 4),
            ("lessons", 4),
            ("member_gates", 4),
            ("crashes", 3),
            ("proofs", 3),
            ("drills", 3),
            ("lab", 3),
            ("book", 3),
            ("verify", 3),
            ("namespaces", 3),
            ("page", 2),
            ("course", 1),
            ("messages", 1),
            ("site", 4),
            ("deny", 2),
            ("chromium", 2),
            ("clients", 2),
            ("parallel", 2),
            ("running", 2),
            ("selection", 2),
            ("results", 2),
            ("verdict", 2),
            ("command", 1),
            ("slim", 0),
            ("places", 0),
            ("licence", 0),
        ],
    );
}

#[test]
fn files_in_one_folder_have_no_import_cycle() {
    floors::check_folders(env!("CARGO_MANIFEST_DIR"), "xtask");
}

// The next three packages are not default members, so a plain `cargo test` checks them only here.

#[test]
fn no_import_of_the_browser_tests_goes_upward() {
    floors::check(
        &root().join("lab-ui/e2e").display().to_string(),
        "lab_ui_e2e",
        &[
            ("checks", 3),
            ("lab_page", 2),
            ("learner", 2),
            ("accessible", 2),
            ("browser", 1),
            ("lab", 1),
            ("static_server", 0),
        ],
    );
}

#[test]
fn no_import_of_the_public_clients_goes_upward() {
    floors::check(
        &root().join("node/clients").display().to_string(),
        "record_etcd_client",
        &[("parts", 2), ("cluster", 1), ("recording", 1), ("to_json", 0)],
    );
}

#[test]
fn no_import_of_the_books_builder_goes_upward() {
    floors::check(
        &root().join("book/builder").display().to_string(),
        "book_builder",
        &[
            ("frame", 1),
            ("links", 1),
            ("chapter", 0),
            ("contents", 0),
            ("sources", 0),
            ("worksheet", 0),
        ],
    );
}

#[test]
fn every_source_file_is_short_and_begins_with_a_description() {
    let sources = sources(&root());
    assert!(sources.len() > 50, "only {} files were found", sources.len());
    let mut complaints = Vec::new();
    for path in sources {
        let text = fs::read_to_string(&path).expect("a readable source");
        let lines = text.lines().count();
        if lines > MAX_LINES {
            complaints.push(format!("{} has {lines} lines: split it", path.display()));
        }
        if !text.starts_with("//! ") {
            complaints.push(format!("{} does not begin with a description", path.display()));
        }
    }
    assert!(complaints.is_empty(), "{}", complaints.join("\n"));
}
