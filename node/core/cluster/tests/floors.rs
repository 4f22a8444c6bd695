//! Modules of the test cluster import only from the same or lower layers, without cycles, and no
//! file is too long.

#[test]
fn no_import_goes_upward() {
    floors::check(
        env!("CARGO_MANIFEST_DIR"),
        "node_cluster",
        &[("agreement", 1), ("faults", 1), ("slow_snapshot", 1)],
    );
}
