//! Checks the layers of this package: imports go only to the same or a lower layer, and files stay
//! small.

#[test]
fn no_import_goes_upward() {
    floors::check(
        env!("CARGO_MANIFEST_DIR"),
        "lab_check",
        &[
            ("suite", 4),
            ("lesson", 4),
            ("score", 3),
            ("expectations", 3),
            ("condition", 2),
            ("counters", 1),
            ("window", 3),
            ("measure", 3),
            ("script", 3),
            ("needs_reports", 2),
            ("backups", 2),
            ("bootstrap", 2),
            ("clients", 2),
            ("disturbances", 1),
            ("durable", 2),
            ("election", 2),
            ("gap", 2),
            ("lease", 2),
            ("linear", 2),
            ("lists", 2),
            ("locks", 2),
            ("membership", 2),
            ("partition", 2),
            ("quorum", 2),
            ("recovery", 2),
            ("sets", 2),
            ("watch", 2),
            ("views", 1),
            ("commit_rules", 2),
            ("log_rules", 2),
            ("cluster", 1),
            ("lineage", 1),
            ("other_clients", 1),
            ("logs", 1),
            ("convergence", 0),
            ("history", 0),
        ],
    );
}

#[test]
fn files_in_one_folder_have_no_import_cycle() {
    floors::check_folders(env!("CARGO_MANIFEST_DIR"), "lab_check");
}
