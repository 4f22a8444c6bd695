//! Checks the layers of this package: modules import only from the same or lower layers, without
//! cycles, and no file is too long.

#[test]
fn no_import_goes_upward() {
    floors::check(
        env!("CARGO_MANIFEST_DIR"),
        "lab_orchestrator",
        // Each module and its layer; 0 is the lowest.
        &[
            ("program", 6),
            ("up", 5),
            ("attach", 5),
            ("bench", 5),
            ("env", 5),
            ("list", 5),
            ("doctor", 5),
            ("trials", 5),
            ("headless", 5),
            ("scenario", 5),
            ("session", 4),
            ("lab", 4),
            ("http", 4),
            ("handle", 3),
            ("cli", 3),
            ("replay", 3),
            ("record", 3),
            ("report", 3),
            ("second_client", 3),
            ("engine", 2),
            ("observer", 2),
            ("workload", 2),
            ("clients", 1),
            ("fabric", 1),
            ("journal", 1),
            ("supervisor", 1),
            ("security", 1),
            ("clock", 0),
        ],
    );
}

#[test]
fn files_in_one_folder_have_no_import_cycle() {
    floors::check_folders(env!("CARGO_MANIFEST_DIR"), "lab_orchestrator");
}
