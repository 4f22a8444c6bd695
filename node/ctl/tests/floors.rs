//! Checks the client's layers: imports point only to the same or a lower layer, without cycles, and
//! no file is too large.

#[test]
fn no_import_goes_upward() {
    floors::check(
        env!("CARGO_MANIFEST_DIR"),
        "node_ctl",
        // Each module and its layer; 0 is the lowest.
        &[
            ("program", 4),
            ("embedded", 4),
            ("commands", 3),
            ("process", 2),
            ("machine", 0),
            ("show", 2),
            ("client", 2),
            ("args", 1),
            ("failure", 0),
            ("duration", 0),
            ("quote", 0),
        ],
    );
}
