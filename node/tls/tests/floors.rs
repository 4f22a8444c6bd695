//! Checks the layers of this package: imports point only downward, and no file is too large.

#[test]
fn no_import_goes_upward() {
    floors::check(
        env!("CARGO_MANIFEST_DIR"),
        "node_tls",
        // Each module and its layer; 0 is the lowest.
        &[
            ("connect", 2),
            ("login", 2),
            ("options", 1),
            ("authority", 1),
            ("files", 0),
            ("password", 0),
        ],
    );
}
