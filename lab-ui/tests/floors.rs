//! Checks the page's layers: imports point only to the same or a lower layer and have no cycles, no
//! file is too large, and `model` and `scene` use no browser API.

use std::fs;
use std::path::{Path, PathBuf};

#[test]
fn no_import_goes_upward() {
    floors::check(
        env!("CARGO_MANIFEST_DIR"),
        "lab_ui",
        &[
            ("start", 5),
            ("app", 4),
            ("view", 3),
            ("paint", 2),
            ("course", 2),
            ("feed", 1),
            ("language", 1),
            ("settings", 2),
            ("files", 1),
            ("scene", 1),
            ("model", 0),
        ],
    );
}

#[test]
fn model_and_scene_use_no_browser_api() {
    const BROWSER_CRATES: [&str; 4] = ["web_sys", "js_sys", "wasm_bindgen", "yew"];
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    for path in ["scene", "model"].iter().flat_map(|layer| files(&source.join(layer))) {
        let text = fs::read_to_string(&path).expect("the source is read");
        for name in BROWSER_CRATES {
            assert!(!text.contains(&format!("{name}::")), "{} uses {name}", path.display());
        }
    }
}

/// Returns all files in a folder and in the folders below it.
fn files(folder: &Path) -> Vec<PathBuf> {
    fs::read_dir(folder)
        .expect("the folder is read")
        .map(|entry| entry.expect("the entry is read").path())
        .flat_map(|path| if path.is_dir() { files(&path) } else { vec![path] })
        .collect()
}
