//! Checks the package's layers: imports point only to the same or a lower layer, without cycles,
//! and no file is too large.

#[test]
fn no_import_goes_upward() {
    floors::check(
        env!("CARGO_MANIFEST_DIR"),
        "node_service",
        &[
            ("open", 4),
            ("api", 4),
            ("compactor", 3),
            ("copy", 3),
            ("force_new_cluster", 2),
            ("import", 2),
            ("image", 2),
            ("planted", 2),
            ("config", 1),
            ("secrets", 1),
            ("publish", 1),
            ("rejection", 1),
        ],
    );
}
