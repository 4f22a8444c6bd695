//! Checks the package's layers: imports point only to the same or a lower layer, without cycles,
//! and no file is too large.

#[test]
fn no_import_goes_upward() {
    floors::check(
        env!("CARGO_MANIFEST_DIR"),
        "lab_terminal",
        &[
            ("line", 5),
            ("help", 4),
            ("commands", 3),
            ("endpoints", 2),
            ("certificates", 2),
            ("process", 2),
            ("builtin", 2),
            ("words", 2),
            ("snapshots", 2),
            ("names", 1),
            ("desk", 1),
            ("member_files", 1),
            ("output", 0),
            ("passwords", 0),
        ],
    );
}
