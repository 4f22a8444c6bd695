//! Tries to restore truncated, changed and foreign files: each gives a clear error and leaves no
//! files.

use std::fs;
use std::ops::ControlFlow;
use std::path::Path;

use etcd_api::mvccpb::KeyValue;
use node_protocol::identity::InitialCluster;
use node_protocol::identity::urls::Url;
use prost::Message as _;

use crate::bolt::format::PageSize;
use crate::bolt::schema::{self, MetaRows, RevisionKey};
use crate::bolt::{Image, Plan, WriteError};
use crate::files::RealFiles;
use crate::{Restore, RestoreError, Restored, RestoredDir, directory};

const KEYS: i64 = 500;

fn fill(image: &mut Image<'_>) -> Result<(), WriteError> {
    image.bucket(schema::KEY)?;
    for main in 2..2 + KEYS {
        let pair = KeyValue {
            key: format!("key/{main:04}").into_bytes().into(),
            value: b"value".to_vec().into(),
            create_revision: main,
            mod_revision: main,
            version: 1,
            lease: 0,
        };
        let key = RevisionKey { main, sub: 0, tombstone: false };
        image.pair(&key.to_bytes(), &pair.encode_to_vec())?;
    }
    image.bucket(schema::META)?;
    let meta = MetaRows { consistent_index: Some(900), term: Some(3), ..MetaRows::default() };
    meta.rows().try_for_each(|(name, value)| image.pair(name, &value))
}

/// Returns a snapshot as a member sends it.
fn snapshot() -> Vec<u8> {
    let plan = Plan::measure(PageSize::default(), fill).expect("the rows are valid");
    let mut bytes = Vec::new();
    plan.write_with_hash(&mut bytes, fill).expect("it is written");
    bytes
}

fn restore(folder: &Path, bytes: &[u8], skip_hash_check: bool) -> Result<Restored, RestoreError> {
    let snapshot = folder.join("snapshot.db");
    fs::write(&snapshot, bytes).expect("a file");
    let line = "m1=http://127.0.0.1:2380,m2=http://127.0.0.2:2380";
    let settings = Restore {
        snapshot,
        data_dir: folder.join("m1.etcd"),
        wal_dir: None,
        name: "m1".to_owned(),
        initial_cluster: InitialCluster::parse(line).expect("well formed"),
        token: Some("again".to_owned()),
        advertised_peer_urls: Url::parse_list("http://127.0.0.1:2380").expect("well formed"),
        skip_hash_check,
        bump: None,
    };
    settings.run(&RealFiles, &mut |_| ControlFlow::Continue(()))
}

/// Restores the bytes; returns the error text. The data directory must be complete or must not
/// exist.
fn check(what: &str, bytes: &[u8], skip_hash_check: bool) -> Option<String> {
    let folder = tempfile::tempdir().expect("a directory");
    let data_dir = folder.path().join("m1.etcd");
    match restore(folder.path(), bytes, skip_hash_check) {
        Err(error) => {
            assert!(!data_dir.exists(), "{what}: {error}, but files are left");
            Some(error.to_string())
        }
        Ok(restored) => {
            let wal_dir = directory::wal_dir(&data_dir);
            let restored_dir = RestoredDir::read(&RealFiles, &data_dir, &wal_dir)
                .expect("the file is complete")
                .expect("it is there");
            assert_eq!(restored_dir.initial_log.member, restored.member, "{what}");
            None
        }
    }
}

#[test]
fn a_complete_file_is_restored_only_once() {
    let bytes = snapshot();
    assert_eq!(check("as saved", &bytes, false), None);
    let folder = tempfile::tempdir().expect("a directory");
    let restored = restore(folder.path(), &bytes, false).expect("the file is complete");
    assert_eq!((restored.rows, restored.revision), (500, 501));
    let again = restore(folder.path(), &bytes, false).expect_err("the directory is not empty");
    assert!(again.to_string().ends_with("m1.etcd\" not empty or could not be read"), "{again}");
    assert!(folder.path().join("m1.etcd").exists(), "the refused restore has removed nothing");
}

#[test]
fn a_truncated_file_is_rejected() {
    let bytes = snapshot();
    for length in (0..bytes.len()).step_by(997).chain([bytes.len() - 1, bytes.len() - 32]) {
        let cut = &bytes[..length];
        let error = check("cut off", cut, false).expect("the file is truncated");
        let expected = match length {
            0 => "it is empty",
            _ if length < bytes.len() - 32 => "it is truncated",
            _ => "snapshot missing hash",
        };
        assert!(error.contains(expected), "{length}: {error}");
        // Without the hash, the rest is a complete database, which `--skip-hash-check` accepts.
        if length < bytes.len() - 32 {
            let error = check("cut off", cut, true).expect("the file is truncated");
            assert!(error.contains("cannot be restored: "), "{length}: {error}");
        }
    }
    assert_eq!(check("without its hash", &bytes[..bytes.len() - 32], true), None);
}

#[test]
fn a_flipped_bit_is_found_by_the_hash_and_leaves_no_files() {
    let bytes = snapshot();
    // Each bit needs a whole restore, so only some are tested. The step is a prime number, so that
    // they are at different places of the pages.
    for at in (0..bytes.len() * 8).step_by(4_099) {
        let mut flipped = bytes.clone();
        flipped[at / 8] ^= 1 << (at % 8);
        let error = check("flipped", &flipped, false).expect("the hash is wrong");
        assert!(error.starts_with("expected sha256 ["), "bit {at}: {error}");
        // Without the hash check, a changed value is not detected. So a damaged file is rejected,
        // or it is restored completely.
        check("flipped, unchecked", &flipped, true);
    }
}

#[test]
fn a_file_of_another_program_is_rejected() {
    let page = vec![1; 8192];
    for (bytes, expected) in
        [(&b""[..], "it is empty"), (b"hello", "it is text"), (&page, "it is not an etcd database")]
    {
        for skip_hash_check in [false, true] {
            let error = check("foreign", bytes, skip_hash_check).expect("it is no database");
            assert!(error.contains(expected), "{error}");
        }
    }
    // A valid database of another program.
    let other = |image: &mut Image<'_>| -> Result<(), WriteError> {
        image.bucket(b"photos")?;
        image.pair(b"a", b"b")
    };
    let plan = Plan::measure(PageSize::default(), other).expect("it is right");
    let mut bytes = Vec::new();
    plan.write_with_hash(&mut bytes, other).expect("it is written");
    let error = check("another program's", &bytes, false).expect("it is not etcd's");
    assert!(error.contains("it has no bucket `key`"), "{error}");
}

/// etcd 3.4 does not take its revision from a compaction that is only scheduled.
#[test]
fn a_revision_without_a_row_gets_a_placeholder() {
    let fill = |image: &mut Image<'_>| -> Result<(), WriteError> {
        image.bucket(schema::KEY)?;
        image.bucket(schema::META)?;
        let meta = MetaRows { scheduled_compact: Some(9), ..MetaRows::default() };
        meta.rows().try_for_each(|(name, value)| image.pair(name, &value))
    };
    let (folder, mut bytes) = (tempfile::tempdir().expect("a directory"), Vec::new());
    let plan = Plan::measure(PageSize::default(), fill).expect("the rows are valid");
    plan.write_with_hash(&mut bytes, fill).expect("it is written");
    restore(folder.path(), &bytes, false).expect("it is restored");
    let database = fs::read(folder.path().join("m1.etcd/member/snap/db")).expect("a database");
    let key = RevisionKey::placeholder(9).to_bytes();
    assert!(database.windows(key.len()).any(|bytes| bytes == key));
}
