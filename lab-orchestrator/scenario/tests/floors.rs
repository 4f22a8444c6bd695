//! Checks the layers of this package: modules import only from the same or lower layers, without
//! cycles, and no file is too long.

#[test]
fn no_import_goes_upward() {
    floors::check(
        env!("CARGO_MANIFEST_DIR"),
        "lab_scenario",
        &[
            ("variant", 3),
            ("checks", 2),
            ("drill", 2),
            ("expect", 2),
            ("learn", 3),
            ("template", 2),
            ("measure", 1),
            ("action", 1),
            ("condition", 1),
            ("endpoints", 0),
            ("quantity", 1),
            ("nearest", 0),
            ("only_the_lab", 0),
            ("span", 0),
            ("spelling", 0),
            ("target", 0),
        ],
    );
}
