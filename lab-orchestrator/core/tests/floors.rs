//! Checks the layers of the crate `lab_core`: modules import only from the same or lower layers,
//! without cycles, and no file is too long.

#[test]
fn no_import_goes_upward() {
    // Each module and its layer; 0 is the lowest.
    floors::check(
        env!("CARGO_MANIFEST_DIR"),
        "lab_core",
        &[("errand", 1), ("changes", 0), ("decide", 0), ("generator", 0), ("mix", 0)],
    );
}

#[test]
fn files_in_one_folder_have_no_import_cycle() {
    floors::check_folders(env!("CARGO_MANIFEST_DIR"), "lab_core");
}
