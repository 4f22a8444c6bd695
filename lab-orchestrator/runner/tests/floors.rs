//! Checks the layers of this package: modules import only from the same or lower layers, without
//! cycles, and no file is too long.

#[test]
fn no_import_goes_upward() {
    floors::check(
        env!("CARGO_MANIFEST_DIR"),
        "lab_runner",
        &[
            ("flow", 5),
            ("verbs", 4),
            ("lesson", 4),
            ("faults", 4),
            ("runner", 3),
            ("session", 2),
            ("target", 1),
            ("connection", 0),
            ("draws", 0),
            ("observed", 0),
        ],
    );
}

#[test]
fn files_in_one_folder_have_no_import_cycle() {
    floors::check_folders(env!("CARGO_MANIFEST_DIR"), "lab_runner");
}
