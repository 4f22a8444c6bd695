//! Checks the package's layers: imports point only to the same or a lower layer, without cycles,
//! and no file is too large.

#[test]
fn no_import_goes_upward() {
    floors::check(
        env!("CARGO_MANIFEST_DIR"),
        "node",
        &[
            ("program", 9),
            ("server", 8),
            ("threads", 7),
            ("api", 7),
            ("admin", 7),
            ("corruption", 4),
            ("offline", 4),
            ("export", 4),
            ("host", 3),
            ("transport", 3),
            ("control", 2),
            ("training", 2),
            ("tls", 2),
            ("telemetry_reader", 1),
            ("auth", 1),
            ("disk", 1),
            ("clocks", 1),
            ("config_file", 1),
            ("logging", 1),
        ],
    );
}
