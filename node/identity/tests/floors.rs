//! Checks the package's layers: imports point only to the same or a lower layer, without cycles,
//! and no file is too large.

#[test]
fn no_import_goes_upward() {
    floors::check(
        env!("CARGO_MANIFEST_DIR"),
        "node_identity",
        &[("initial", 1), ("resolve", 1), ("ids", 0), ("urls", 0)],
    );
}

#[test]
fn files_in_one_folder_have_no_import_cycle() {
    floors::check_folders(env!("CARGO_MANIFEST_DIR"), "node_identity");
}
