//! Checks the package's layers: imports point only to the same or a lower layer, without cycles,
//! and no file is too large.

#[test]
fn no_import_goes_upward() {
    floors::check(
        env!("CARGO_MANIFEST_DIR"),
        "node_oracle",
        &[
            ("cluster", 2),
            ("programs", 1),
            ("transport", 1),
            ("certificates", 0),
            ("workspace", 0),
            ("ports", 0),
            ("scrape", 0),
        ],
    );
}

#[test]
fn files_in_one_folder_have_no_import_cycle() {
    floors::check_folders(env!("CARGO_MANIFEST_DIR"), "node_oracle");
}
