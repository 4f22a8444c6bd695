//! Revisions never go back, members with different data never mix, and no backup is overwritten.

use std::fs;
use std::path::Path;
use std::process::Command;

use etcd_api::etcdserverpb::maintenance_client::MaintenanceClient;
use etcd_api::etcdserverpb::watch_client::WatchClient;
use etcd_api::etcdserverpb::watch_request::RequestUnion;
use etcd_api::etcdserverpb::{ResponseHeader, StatusRequest, WatchCreateRequest, WatchRequest};
use futures_util::{StreamExt as _, stream};
use testkit::{ClusterSpec, Member, wait_for};

use super::member::short_log_cluster;
use super::tools::{raft_ctl, restore_alone, succeed};

const READY: &str = "ready to serve client requests";

pub(crate) fn save(spec: &ClusterSpec, file: &Path) {
    succeed(raft_ctl().args(["--endpoints", spec.client_address(0), "snapshot", "save"]).arg(file));
}

/// Restores a file for member `n` of three, with the token of [`ClusterSpec::start`].
pub(crate) fn restore(spec: &ClusterSpec, n: usize, file: &Path, data_dir: &Path) {
    restore_with(spec, n, file, data_dir, &["--initial-cluster-token=etcd-cluster"]);
}

fn restore_with(spec: &ClusterSpec, n: usize, file: &Path, data_dir: &Path, flags: &[&str]) {
    let mut command = raft_ctl();
    command.args(["snapshot", "restore"]).args(spec.first(3).restore_flags(n));
    succeed(command.arg("--data-dir").args([data_dir, file]).args(flags));
}

async fn revision(member: &Member) -> i64 {
    header(member).await.revision
}

async fn header(member: &Member) -> ResponseHeader {
    member.read("key").await;
    let status = MaintenanceClient::new(member.channel().await).status(StatusRequest {}).await;
    status.unwrap().into_inner().header.unwrap()
}

/// Whether a watch from this revision is cancelled as compacted.
async fn is_compacted(member: &Member, start_revision: i64) -> bool {
    let create = WatchCreateRequest { key: "key".into(), start_revision, ..Default::default() };
    let request = WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
    let requests = stream::iter([request]).chain(stream::pending());
    let mut client = WatchClient::new(member.channel().await);
    let mut responses = client.watch(requests).await.unwrap().into_inner();
    assert!(responses.message().await.unwrap().unwrap().created);
    member.put("key", "watched".into()).await;
    responses.message().await.unwrap().unwrap().compact_revision > 0
}

#[tokio::test]
async fn each_restore_of_one_file_has_new_revisions_and_not_the_old_ids() {
    let (spec, folder) = (short_log_cluster(3), tempfile::tempdir().unwrap());
    let path = |name: &str| folder.path().join(name);
    let start = |run: &str| [0, 1, 2].map(|n| spec.start(n, &path(&format!("{run}-{n}"))));
    let members = start("old");
    members[0].put("key", "saved".into()).await;
    save(&spec, &path("backup"));
    members[0].put("key", "lost".into()).await;
    let old = header(&members[0]).await;
    drop(members);

    let mut seen = old.revision;
    for run in ["first", "second"] {
        for n in 0..3 {
            restore_with(&spec, n, &path("backup"), &path(&format!("{run}-{n}")), &[]);
        }
        let members = start(run);
        let new = header(&members[0]).await;
        assert!(new.cluster_id != old.cluster_id && new.member_id != old.member_id);
        assert!(seen < new.revision && new.revision < 1 << 53, "{seen}, then {new:?}");
        for member in &members {
            assert_eq!(member.read("key").await, b"saved");
            assert_eq!(revision(member).await, new.revision);
        }
        assert!(is_compacted(&members[1], seen + 1).await, "{run}");
        seen = revision(&members[1]).await;
    }
}

#[tokio::test]
async fn members_that_begin_at_different_revisions_do_not_connect() {
    let (spec, folder) = (short_log_cluster(3), tempfile::tempdir().unwrap());
    let path = |name: &str| folder.path().join(name);
    let source = spec.first(1).start(0, &path("source"));
    source.put("key", "value".into()).await;
    save(&spec, &path("backup"));
    drop(source);
    let flags: [&[&str]; 3] =
        [&[], &["--bump-revision=0"], &["--bump-revision=1000000000", "--mark-compacted"]];
    let members = [0, 1, 2].map(|n| {
        restore_with(&spec, n, &path("backup"), &path(&n.to_string()), flags[n]);
        spec.start(n, &path(&n.to_string()))
    });
    for member in &members {
        member.process.wait_for_output("the members began with different data");
    }
    for mut member in members {
        assert!(!member.stop().1.contains("leader elected"));
    }
}

#[tokio::test]
async fn members_from_different_files_do_not_connect() {
    let (spec, folder) = (short_log_cluster(3), tempfile::tempdir().unwrap());
    let path = |name: &str| folder.path().join(name);
    // Both files have the same revision.
    for name in ["monday", "tuesday"] {
        let member = spec.first(1).start(0, &path(&format!("of-{name}")));
        member.put("key", name.into()).await;
        save(&spec, &path(name));
    }
    let start = |n: usize, file: &str| {
        let data_dir = path(&format!("m{n}-{file}"));
        restore(&spec, n, &path(file), &data_dir);
        spec.start(n, &data_dir)
    };
    let [mut odd, one, other] = [start(0, "monday"), start(1, "tuesday"), start(2, "tuesday")];
    assert_eq!(one.read("key").await, b"tuesday");
    for member in [&odd, &other] {
        member.process.wait_for_output("Restore all members from the same file");
    }
    assert!(!odd.stop().1.contains("leader elected"));
    start(0, "tuesday").put("key", "wednesday".into()).await;
    assert_eq!(other.read("key").await, b"wednesday");
}

#[tokio::test]
async fn a_member_without_its_log_never_returns_under_its_old_id() {
    let (spec, folder) = (short_log_cluster(3), tempfile::tempdir().unwrap());
    let path = |name: &str| folder.path().join(name);
    let start = |n: usize| spec.start(n, &path(&n.to_string()));
    let mut members = [0, 1, 2].map(start);
    members.iter().for_each(|member| drop(member.process.wait_for_output(READY)));
    for member in &members {
        member.put("key", "paid".into()).await;
    }
    save(&spec, &path("backup"));
    members[2].crash();
    let refuses = |mut member: Member| {
        let (code, log) = member.wait_for_exit();
        assert_eq!(code, Some(1), "{log}");
        assert!(
            log.contains("has already been bootstrapped") && log.contains("member add"),
            "{log}"
        );
    };
    refuses(spec.existing().start(2, &path("joins")));

    restore(&spec, 2, &path("backup"), &path("restored"));
    let mut restored = spec.start(2, &path("restored"));
    restored.process.wait_for_output("To replace one member of a running cluster, do not restore");
    assert!(!restored.stop().1.contains("leader elected"));

    // No peer answers at this start, so the member learns it only from a later connection.
    members[..2].iter_mut().for_each(|member| drop(member.stop()));
    let early = spec.start(2, &path("early"));
    early.process.wait_for_output("waits for a quorum");
    let _peer = start(0);
    refuses(early);
}

/// After a bump the newest row is older than the revision, as after a compacted deletion.
#[tokio::test]
async fn a_restore_keeps_a_revision_that_has_no_row() {
    let (spec, folder) = (short_log_cluster(1), tempfile::tempdir().unwrap());
    let path = |name: &str| folder.path().join(name);
    let mut member = spec.start(0, &path("first"));
    member.put("key", "value".into()).await;
    let first = revision(&member).await;
    let bump = ["--bump-revision=100", "--mark-compacted"];
    let keep = ["--bump-revision=0"];
    for (name, flags, added) in [("a", &bump[..], 100), ("b", &keep, 100), ("c", &bump, 200)] {
        save(&spec, &path("saved"));
        member.crash();
        succeed(restore_alone(&path("saved"), &path(name), &spec).args(flags));
        member = spec.start(0, &path(name));
        assert_eq!(revision(&member).await, first + added, "{name}");
    }
}

#[tokio::test]
async fn a_backup_in_the_place_of_the_copy_is_never_overwritten() {
    let (spec, folder) = (short_log_cluster(1), tempfile::tempdir().unwrap());
    let (data_dir, backup) = (folder.path().join("data"), folder.path().join("backup"));
    let copy = data_dir.join("member/snap/db");
    let mut member = spec.start(0, &data_dir);
    member.put("key", "value".into()).await;
    save(&spec, &backup);
    let bytes = fs::read(&backup).unwrap();
    member.stop();

    fs::write(&copy, &bytes).unwrap();
    let (code, log) = spec.start(0, &data_dir).wait_for_exit();
    assert!(code == Some(1) && log.contains("snap/db is a backup"), "{log}");
    assert!(fs::read(&copy).unwrap() == bytes);

    fs::remove_file(&copy).unwrap();
    let member = spec.start(0, &data_dir);
    wait_for("a new copy", || copy.exists());
    fs::rename(&backup, &copy).unwrap();
    member.put("key", "later".into()).await;
    member.process.wait_for_output("so it is renamed");
    assert!(fs::read(copy.with_extension("kept-1")).unwrap() == bytes);
}

#[tokio::test]
async fn a_snapshot_goes_through_pipes() {
    let (spec, folder) = (short_log_cluster(1), tempfile::tempdir().unwrap());
    let mut member = spec.start(0, &folder.path().join("old"));
    member.put("key", "value".into()).await;
    let script = r#"set -o pipefail
        "$0" --endpoints $1 snapshot save - | gzip > saved.gz
        "$0" --endpoints $1 snapshot save /dev/stdout | "$0" snapshot status /dev/stdin
        "$0" snapshot status <(gunzip < saved.gz)
        gunzip < saved.gz | "$0" snapshot restore - --data-dir new --name m0 \
            --initial-cluster m0=http://$2 --initial-advertise-peer-urls http://$2"#;
    let mut bash = Command::new("bash");
    bash.args(["-ec", script])
        .arg(testkit::program("raft-ctl"))
        .args([spec.client_address(0), spec.peer_address(0)]);
    succeed(bash.current_dir(folder.path()));
    assert!(!folder.path().join("-").exists());
    member.crash();
    assert_eq!(spec.start(0, &folder.path().join("new")).read("key").await, b"value");
}
