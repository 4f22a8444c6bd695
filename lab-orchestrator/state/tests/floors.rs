//! Checks the layers of this package: modules import only from the same or lower layers, without
//! cycles, and no file is too long.

#[test]
fn no_import_goes_upward() {
    floors::check(
        env!("CARGO_MANIFEST_DIR"),
        "lab_state",
        &[("run_file", 2), ("step", 1), ("class", 0), ("socket", 1), ("past", 1), ("lab_state", 0)],
    );
}

#[test]
fn files_in_one_folder_have_no_import_cycle() {
    floors::check_folders(env!("CARGO_MANIFEST_DIR"), "lab_state");
}
