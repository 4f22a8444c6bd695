//! The copy of the keys in `member/snap/db`: when it is updated, and what a restore of it gives.

use std::fs;
use std::ops::ControlFlow;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::time::Duration;

use etcd_api::etcdserverpb::kv_client::KvClient;
use etcd_api::etcdserverpb::{CompactionRequest, DeleteRangeRequest};
use node_protocol::identity::InitialCluster;
use node_protocol::identity::urls::Url;
use node_restore::files::RealFiles;
use node_restore::{Integrity, Restore, RestoreError, Status, directory};
use node_service::copy::COPY_DELAY;
use testkit::{ClusterSpec, Member, eventually};

use super::member::{short_log_cluster, start_alone};
use super::tools::{file_versions, restore_alone, succeed};

/// Restores a copied file as the only member of a new cluster. Without `skip_hash_check` the
/// restore must be refused.
fn restore(spec: &ClusterSpec, copy: &Path, into: &Path) {
    let peer = spec.peer_url(0);
    let settings = |skip_hash_check| Restore {
        snapshot: copy.to_path_buf(),
        data_dir: into.to_path_buf(),
        wal_dir: None,
        name: "m0".to_owned(),
        initial_cluster: InitialCluster::parse(&format!("m0={peer}")).expect("well formed"),
        token: Some("restored".to_owned()),
        advertised_peer_urls: Url::parse_list(peer).expect("well formed"),
        skip_hash_check,
        bump: None,
    };
    let refused = settings(false).run(&RealFiles, &mut |_| ControlFlow::Continue(()));
    assert!(matches!(refused, Err(RestoreError::HashMissing)), "{refused:?}");
    assert!(!into.exists(), "a refused restore creates no files");
    settings(true)
        .run(&RealFiles, &mut |_| ControlFlow::Continue(()))
        .expect("it is restored without a hash");
}

/// Returns how many of the keys `key0`, `key1`, … a member has. There must be no gap.
async fn count_keys(member: &Member, written: usize) -> usize {
    let mut has = Vec::new();
    for n in 0..written {
        has.push(!member.read(&format!("key{n}")).await.is_empty());
    }
    let count = has.iter().filter(|has| **has).count();
    assert!(has[..count].iter().all(|has| *has), "the first {count} of {has:?}");
    count
}

#[tokio::test]
async fn a_copy_has_all_keys_up_to_its_revision_and_is_complete_after_a_clean_stop() {
    const WRITTEN: usize = 95;
    let folder = tempfile::tempdir().expect("a directory");
    let data = folder.path().join("data");
    let database = data.join("member/snap/db");
    let mut member = start_alone(&data);
    member.put("key0", "first".into()).await;
    // After its start, the member writes the first `snap/db` in the background.
    eventually("the first copy", async || database.is_file()).await;
    for n in 0..WRITTEN {
        member.put(&format!("key{n}"), "value".into()).await;
    }
    // The member updates `snap/db` some seconds after a write.
    let status = Status::read(&RealFiles, &database).expect("the file is complete at any time");
    assert_eq!(status.integrity, Integrity::Missing);
    let copied = folder.path().join("while-it-runs.db");
    fs::copy(&database, &copied).expect("it is copied");
    // Each put makes one revision. Revisions 2 and 3 both write `key0`.
    let copied_keys =
        match Status::read(&RealFiles, &copied).expect("the copy is complete").revision {
            0 => 0,
            revision => usize::try_from(revision - 2).expect("a revision of a put").max(1),
        };
    let (code, log) = member.stop();
    assert_eq!(code, Some(0), "{log}");
    let clean = folder.path().join("after-a-clean-stop.db");
    fs::copy(&database, &clean).expect("it is copied");

    let mut counts = Vec::new();
    for copy in [&copied, &clean] {
        let spec = short_log_cluster(1);
        let into = copy.with_extension("etcd");
        restore(&spec, copy, &into);
        let mut restored = spec.start(0, &into);
        counts.push(count_keys(&restored, WRITTEN).await);
        restored.put("after", "restored".into()).await;
        restored.crash();
    }
    assert_eq!(counts[0], copied_keys, "all keys up to the newest revision of the copy");
    assert_eq!(counts[1], WRITTEN, "after a clean stop the copy has all entries");
}

/// Waits until the copy in a data directory fulfils a condition.
async fn await_copy(data_dir: &Path, condition: impl Fn(&Status) -> bool) {
    eventually("a newer copy", async || {
        match Status::read(&RealFiles, &directory::database(data_dir)) {
            Ok(status) if condition(&status) => Ok(()),
            other => Err(other),
        }
    })
    .await;
}

async fn delete(member: &Member, key: &'static str) {
    let request = DeleteRangeRequest { key: key.into(), ..DeleteRangeRequest::default() };
    KvClient::new(member.channel().await).delete_range(request).await.expect("it is deleted");
}

async fn compact(member: &Member, revision: i64) {
    let request = CompactionRequest { revision, physical: true };
    KvClient::new(member.channel().await).compact(request).await.expect("it is compacted");
}

#[tokio::test]
async fn a_deleted_key_does_not_return_if_its_deletion_is_compacted_before_it_is_copied() {
    let folder = tempfile::tempdir().expect("a directory");
    let data = folder.path().join("data");
    let mut member = start_alone(&data);
    member.put("kept", vec![1; 500_000]).await;
    member.put("deleted", "value".into()).await;
    await_copy(&data, |copy| copy.revision == 3).await;
    delete(&member, "deleted").await;
    member.put("last", "value".into()).await;
    compact(&member, 5).await;
    let (code, log) = member.stop();
    assert_eq!(code, Some(0), "{log}");

    let (into, spec) = (folder.path().join("restored"), short_log_cluster(1));
    succeed(restore_alone(&directory::database(&data), &into, &spec).arg("--skip-hash-check"));
    let restored = spec.start(0, &into);
    restored.put("after", "restored".into()).await;
    assert_eq!(restored.read("deleted").await, b"");
    assert_eq!(restored.read("last").await, b"value");
}

#[tokio::test]
async fn the_copy_follows_a_received_snapshot() {
    let folder = tempfile::tempdir().expect("a directory");
    let (data, spec) = (|n: usize| folder.path().join(format!("m{n}")), short_log_cluster(3));
    let mut members: Vec<_> = (0..3).map(|n| spec.start(n, &data(n))).collect();
    members[2].put("first", "value".into()).await;
    members[2].crash();
    // These members keep fewer entries than this.
    for n in 0..40 {
        members[0].put(&format!("key{n}"), "value".into()).await;
    }
    await_copy(&data(0), |copy| copy.revision >= 42).await;
    members[2] = spec.start(2, &data(2));
    await_copy(&data(2), |copy| copy.revision >= 42).await;
}

/// Tests that need etcd.
mod with_etcd {
    use super::*;

    #[tokio::test]
    async fn a_quiet_member_appends_its_last_write_and_then_writes_nothing() {
        let folder = tempfile::tempdir().expect("a directory");
        let (data, spec) = (folder.path().join("data"), short_log_cluster(1));
        let database = directory::database(&data);
        let mut member = spec.start(0, &data);
        // Each update writes the last rows again. They must be a small part of the file, or the member
        // replaces the file to make it smaller.
        for n in 0..20 {
            member.put(&format!("key{n}"), vec![1; 25_000]).await;
        }
        // The crash comes before the next update, so the restarted member must make up for it.
        member.crash();
        let member = spec.start(0, &data);
        await_copy(&data, |copy| copy.revision == 21).await;
        // The first update of a process writes the whole file.
        member.put("first", "value".into()).await;
        await_copy(&data, |copy| copy.revision == 22).await;
        let inode = || fs::metadata(&database).expect("a copy").ino();
        let before = inode();
        member.put("second", "value".into()).await;
        await_copy(&data, |copy| copy.revision == 23).await;
        assert_eq!(inode(), before, "the file is not written again");
        let idle = file_versions(&directory::snap_dir(&data));
        // No event shows that nothing is written, so the time of the next update must pass.
        tokio::time::sleep(COPY_DELAY + Duration::from_millis(500)).await;
        assert_eq!(file_versions(&directory::snap_dir(&data)), idle);

        // etcd's own tools accept a file with unused pages.
        let programs = testkit::Programs::find();
        let mut etcdctl = std::process::Command::new(programs.etcdctl);
        let output = succeed(etcdctl.args(["snapshot", "status", "-w", "json"]).arg(&database)).0;
        assert!(String::from_utf8_lossy(&output).contains("\"revision\":23"));
    }
}
