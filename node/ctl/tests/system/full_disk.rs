//! Restores a snapshot where there is no room for it.

use std::fs;
use std::process::Command;

use node_restore::bolt::format::PageSize;
use node_restore::bolt::schema::{self, RevisionKey};
use node_restore::bolt::{Image, Plan, WriteError};

fn fill(image: &mut Image<'_>) -> Result<(), WriteError> {
    image.bucket(schema::KEY)?;
    let key = RevisionKey { main: 2, sub: 0, tombstone: false };
    image.pair(&key.to_bytes(), &[b'x'; 200_000])
}

#[test]
fn a_disk_error_is_not_reported_as_a_snapshot_error() {
    let folder = tempfile::tempdir().expect("a directory");
    let plan = Plan::measure(PageSize::default(), fill).expect("the row is valid");
    let mut snapshot = Vec::new();
    plan.write_with_hash(&mut snapshot, fill).expect("it is written");
    fs::write(folder.path().join("snapshot.db"), snapshot).expect("a file");

    // A limit for the size of files has the same effect as a full disk: a write fails. Without
    // `trap` a signal would end the process.
    let restore = "trap '' XFSZ; ulimit -f 16; exec \"$0\" snapshot restore snapshot.db";
    let output = Command::new("sh")
        .args(["-c", restore])
        .arg(crate::raft_ctl())
        .current_dir(folder.path())
        .output()
        .expect("sh starts");
    let text = String::from_utf8_lossy(&output.stderr);
    assert!(!output.status.success(), "{text}");
    assert!(text.contains("failed to write default.etcd/member/snap/db: "), "{text}");
    assert!(!text.contains("snapshot.db"), "{text}");
    assert!(!folder.path().join("default.etcd").exists(), "the incomplete directory is removed");
}
