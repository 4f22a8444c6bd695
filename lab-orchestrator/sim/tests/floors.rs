//! Checks the layers of this package: modules import only from the same or lower layers, without
//! cycles, and no file is too long.

#[test]
fn no_import_goes_upward() {
    floors::check(
        env!("CARGO_MANIFEST_DIR"),
        "lab_sim",
        &[
            ("frames", 7),
            ("twins", 7),
            ("branches", 6),
            ("scripted", 6),
            ("saved", 5),
            ("shrink", 5),
            ("launch", 5),
            ("run", 4),
            ("scenario", 4),
            ("lab", 4),
            ("world", 3),
            ("member", 2),
            ("service", 2),
            ("secrets", 1),
            ("machine", 2),
            ("addresses", 0),
            ("files", 1),
            ("clock", 1),
            ("journal", 1),
            ("plan", 1),
            ("tally", 0),
        ],
    );
}

#[test]
fn files_in_one_folder_have_no_import_cycle() {
    floors::check_folders(env!("CARGO_MANIFEST_DIR"), "lab_sim");
}
