//! Files and directories that people mistake for a snapshot or a data directory: each error names
//! the kind and the way that works, and nothing is changed.

use std::fs;
use std::path::Path;
use std::process::Command;

use testkit::{ClusterSpec, Process, Programs, wait_for};

use super::member::start_alone;
use super::tools::{fail, file_versions, raft_ctl, restore_alone, save_directory, succeed};

/// Starts `raft-node`, which must refuse the directory and leave it unchanged. Returns its log.
fn refused_start(data_dir: &Path) -> String {
    let before = file_versions(data_dir);
    let (code, log) = start_alone(data_dir).wait_for_exit();
    assert_eq!(code, Some(1), "{log}");
    assert_eq!(file_versions(data_dir), before, "{log}");
    log
}

/// Returns files that are made from a snapshot or saved in its place, each with words of its error.
fn other_files(snapshot: &[u8]) -> Vec<(Vec<u8>, &'static str)> {
    let after = |head: &[u8]| [head, snapshot].concat();
    let mut tar_header = [0; 512];
    tar_header[..9].copy_from_slice(b"backup.db");
    tar_header[257..262].copy_from_slice(b"ustar");
    let lines: Vec<_> = snapshot.split(|byte| *byte == b'\n').collect();
    vec![
        (after(b"\x1f\x8b\x08"), "archive (gzip): unpack it with `gunzip`"),
        (after(b"\x28\xb5\x2f\xfd"), "archive (zstd)"),
        (after(b"\xfd7zXZ\0"), "archive (xz)"),
        (after(b"BZh9"), "archive (bzip2)"),
        (after(b"PK\x03\x04"), "archive (zip): unpack it with `unzip`"),
        (after(&tar_header), "archive (tar)"),
        (after(b"Salted__\x01\x02"), "if it is encrypted"),
        (after(b"SQLite format 3\0"), "a database of SQLite"),
        (Vec::new(), "it is empty"),
        (snapshot[..snapshot.len() / 2].to_vec(), "it is truncated"),
        // With this length the file seems to have a hash.
        (snapshot[..8192 + 32].to_vec(), "it is truncated"),
        (snapshot[..40].to_vec(), "it is truncated"),
        (b"\n<!DOCTYPE html><title>403</title>".to_vec(), "HTML"),
        (b"Error: context deadline exceeded\n".to_vec(), "it is text"),
        (lines.join(&b"\r\n"[..]), "CR LF"),
    ]
}

#[tokio::test]
async fn each_kind_of_file_is_named_by_all_commands() {
    let folder = tempfile::tempdir().expect("a directory");
    let path = |name: &str| folder.path().join(name);
    let mut member = start_alone(&path("data"));
    member.put("a", b"line\r\nline\r\n".repeat(50)).await;
    let refusal = fail(&mut save_directory(&path("data"), &path("good.db")), 5);
    assert!(refusal.contains("a member runs on"), "{refusal}");
    assert!(!path("good.db").exists() && !path("good.db.part").exists());
    member.crash();
    succeed(&mut save_directory(&path("data"), &path("good.db")));
    succeed(raft_ctl().args(["snapshot", "status"]).arg(path("good.db")));

    let check_tools = |file: &Path, words: &str| {
        let restore = || restore_alone(file, &path("new"), &ClusterSpec::of(1));
        for error in [
            fail(raft_ctl().args(["snapshot", "status"]).arg(file), 1),
            fail(&mut restore(), 1),
            fail(restore().arg("--skip-hash-check"), 1),
        ] {
            assert!(error.contains(words), "no {words:?} in: {error}");
        }
        assert!(!path("new").exists());
    };
    fs::create_dir_all(path("by-hand/member/snap")).expect("a directory");
    let file = path("by-hand/member/snap/db");
    for (bytes, words) in other_files(&fs::read(path("good.db")).expect("a snapshot")) {
        fs::write(&file, bytes).expect("a file");
        check_tools(&file, words);
        let log = refused_start(&path("by-hand"));
        assert!(log.contains(words) && log.contains("snapshot restore"), "no {words:?} in: {log}");
    }
    // A directory with snapshots would be restored.
    fs::create_dir(path("empty")).expect("a directory");
    check_tools(&path("empty"), "it is a directory");
    for own_data in ["data", "data/member", "data/member/state.redb"] {
        check_tools(&path(own_data), "snapshot save --data-dir");
    }
    let log = refused_start(&path("good.db"));
    assert!(log.contains("is a snapshot, not a data directory"), "{log}");
    for no_data in ["nowhere", "good.db", ""] {
        let refusal = fail(&mut save_directory(&path(no_data), &path("none.db")), 5);
        assert!(refusal.contains("no member's data"), "{refusal}");
    }
    assert!(!path("nowhere").exists() && !path("member").exists());
}

/// Tests that need etcd.
mod with_etcd {
    use super::*;

    #[test]
    fn the_directory_of_an_etcd_is_named_and_not_changed() {
        let Programs { etcd, .. } = Programs::find();
        // With the smaller count, etcd writes snapshot files.
        for snapshot_count in ["100000", "2"] {
            let folder = tempfile::tempdir().expect("a directory");
            let (data_dir, spec) = (folder.path().join("data"), ClusterSpec::unnamed());
            let client = spec.client_url(0);
            let mut command = Command::new(&etcd);
            command
                .args(["--snapshot-count", snapshot_count])
                .args(["--heartbeat-interval", "10", "--election-timeout", "100"])
                .args(spec.flags(0))
                .arg("--data-dir");
            let etcd = Process::start(command.arg(&data_dir));
            for _ in 0..8 {
                let put = || raft_ctl().args(["--endpoints", client, "put", "a", "1"]).output();
                wait_for("a write", || put().expect("raft-ctl starts").status.success());
            }
            drop(etcd);

            let log = refused_start(&data_dir);
            for words in ["data directory of an etcd", "etcdctl snapshot save", "snapshot restore"]
            {
                assert!(log.contains(words), "no {words:?} in: {log}");
            }
            succeed(&mut save_directory(&data_dir, &folder.path().join("rescued.db")));
            // An etcd with --wal-dir has no log here.
            fs::remove_dir_all(data_dir.join("member/wal")).expect("etcd has a log");
            let log = refused_start(&data_dir);
            assert!(log.contains("--wal-dir") && log.contains("snapshot restore"), "{log}");
        }
    }
}
