//! Modules of the member's core import only from the same or lower layers, without cycles, and no
//! file is too long.

#[test]
fn no_import_goes_upward() {
    floors::check(
        env!("CARGO_MANIFEST_DIR"),
        "node_core",
        // Each module with its layer; 0 is the lowest.
        &[
            ("member", 8),
            ("request", 8),
            ("handle", 7),
            ("replica", 7),
            ("apply", 7),
            ("flush", 7),
            ("shared", 6),
            ("settings", 5),
            ("status", 5),
            ("inbox", 5),
            ("notices", 5),
            ("links", 4),
            ("packet", 3),
            ("consensus", 3),
            ("recover", 3),
            ("storage", 2),
            ("cluster", 2),
            ("lease", 2),
            ("tokens", 2),
            ("watch", 2),
            ("kv", 1),
            ("metrics", 1),
            ("telemetry", 1),
            ("training", 0),
            ("version", 0),
            ("causes", 0),
            ("clock", 0),
            ("failpoint", 0),
        ],
    );
}
