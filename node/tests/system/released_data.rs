//! This version can use the data directories and the backups that released versions have written.
//!
//! Each file in `released_data/` is a tar archive under brotli, named after the commit that has
//! written it. Of the three members in an archive, `n0` was stopped cleanly; `n1` and `n2` were
//! killed. The numbers in the tests belong to these files.

use std::fs::{self, File};
use std::process::{Command, Stdio};

use etcd_api::etcdserverpb::kv_client::KvClient;
use etcd_api::etcdserverpb::lease_client::LeaseClient;
use etcd_api::etcdserverpb::{
    LeaseLeasesRequest, LeaseStatus, LeaseTimeToLiveRequest, RangeRequest,
};
use serde_json::Value;
use tempfile::TempDir;
use testkit::{Process, eventually, wait_for};

use super::member::{Member, Urls};
use super::tools::{fail, raft_ctl, restore_alone, succeed};

/// Client port and peer port of each member. The data contains URLs with these ports.
const PORTS: [[u16; 2]; 3] = [[26790, 26791], [26792, 26793], [26794, 26795]];

/// Names and passwords of the users of 5970a006.
const ROOT: &str = "--user=root:kept-root";
const SHOP: &str = "--user=shop:kept-shop";

/// Extracts an archive into a new directory.
fn extract(name: &str) -> TempDir {
    let folder = tempfile::tempdir().expect("a directory");
    let archives = testkit::repository().join("node/tests/system/released_data");
    let archive = File::open(archives.join(format!("{name}.tar.br"))).expect(name);
    let mut tar = Command::new("tar");
    let mut tar =
        Process::spawn(tar.args(["-xf", "-", "-C"]).arg(folder.path()).stdin(Stdio::piped()));
    let mut input = tar.stdin.take().expect("its input is a pipe");
    let mut data = brotli::Decompressor::new(archive, 4096);
    std::io::copy(&mut data, &mut input).expect("the archive is read");
    drop(input);
    assert!(tar.wait_for_exit().success());
    folder
}

fn start_three(folder: &TempDir) -> [Member; 3] {
    [0, 1, 2].map(|n| Urls::at(&PORTS).start(n, &folder.path().join(format!("n{n}"))))
}

/// Both clusters have the same ports, so one test starts one after the other.
#[tokio::test]
async fn clusters_continue_with_the_data_of_released_versions() {
    continue_with_50e6699().await;
    continue_with_5970a006();
}

async fn continue_with_50e6699() {
    let folder = extract("data-of-50e6699");
    let members = start_three(&folder);
    let all_at = |revision| RangeRequest {
        key: vec![0].into(),
        range_end: vec![0].into(),
        revision,
        ..RangeRequest::default()
    };
    for member in &members {
        let mut client = KvClient::new(member.channel().await);
        let answer = eventually("a read", async || client.range(all_at(0)).await).await;
        assert_eq!(answer.get_ref().header.expect("a header").revision, 3004);
        assert_eq!(answer.get_ref().count, 1_600);
        let old = |revision| RangeRequest { serializable: true, ..all_at(revision) };
        client.range(old(2000)).await.expect("the compact revision is still there");
        let compacted = client.range(old(1999)).await.expect_err("it was compacted");
        assert!(compacted.message().contains("has been compacted"), "{compacted}");
    }
    let mut leases = LeaseClient::new(members[1].channel().await);
    let list = leases.lease_leases(LeaseLeasesRequest {}).await.expect("a list").into_inner();
    let [LeaseStatus { id: id @ 0x3c5b_3004_3d87_b4df }] = list.leases[..] else {
        panic!("{list:?}")
    };
    let request = LeaseTimeToLiveRequest { id, keys: true };
    let lease = eventually("the lease", async || leases.lease_time_to_live(request).await).await;
    assert!(lease.get_ref().ttl > 0 && lease.get_ref().keys.len() == 1, "{lease:?}");
    members[2].put("key", "new".into()).await;
    assert_eq!(members[0].read("key").await, b"new");
}

fn continue_with_5970a006() {
    let folder = extract("data-of-5970a006");
    let (urls, _members) = (Urls::at(&PORTS), start_three(&folder));
    (0..3).for_each(|n| check_state_of_5970a006(urls.client(n)));
    ask(urls.client(2), &format!("{ROOT} put key new"));
    assert_eq!(ask(urls.client(0), &format!("{ROOT} get key"))["kvs"][0]["value"], "bmV3");
}

#[test]
fn a_backup_of_5970a006_is_restored_and_its_directory_is_used_further() {
    let (folder, urls) = (extract("backups-of-5970a006"), Urls::of(1));
    let (backups, data_dir) = (folder.path().join("backups"), folder.path().join("restored"));
    let old = backups.join("2026-12-26T23-42-01Z-rev-24.db");
    let bytes = fs::read(&old).expect("the archive has it");
    succeed(restore_alone(&old, &data_dir, urls.peer(0)).args(["--endpoints", urls.client(0)]));
    let _member = urls.start(0, &data_dir);
    check_state_of_5970a006(urls.client(0));

    ask(urls.client(0), &format!("{ROOT} put key new"));
    let mut backup = ctl(urls.client(0), &format!("{ROOT} backup --once --verify --dir"));
    let report: Value = serde_json::from_slice(&succeed(backup.arg(&backups)).0).expect("JSON");
    assert!(report["revision"] == 25 && report["verified"] == true, "{report}");
    assert!(report["kept"] == 2 && report["damaged"].is_null(), "{report}");
    assert!(fs::read(&old).expect("it is kept") == bytes);
}

/// Checks keys, revisions, the lease and the users. Changes no key.
fn check_state_of_5970a006(endpoint: &str) {
    let as_root = |line: &str| ask(endpoint, &format!("{ROOT} {line}"));
    let all = as_root("get --from-key a --limit=1");
    assert!(all["header"]["revision"] == 24 && all["count"] == 1_501, "{all}");
    assert_eq!(as_root("get first")["count"], 1);
    let lease = as_root("get held")["kvs"][0]["lease"].as_i64().expect("it has a lease");
    let lease = as_root(&format!("lease timetolive {lease:x} --keys"));
    assert!(lease["ttl"].as_i64() > Some(0) && lease["keys"][0] == "aGVsZA==", "{lease}");
    as_root("get first --rev=10");
    as_root("user list");
    assert_eq!(ask(endpoint, &format!("{SHOP} get --prefix shop/ --limit=1"))["count"], 1_499);
    for (user, line, code, cause) in [
        (ROOT, "get first --rev=9", 1, "has been compacted"),
        (SHOP, "get first", 1, "permission denied"),
        (SHOP, "put shop/new 1", 1, "permission denied"),
        ("--user=root:wrong", "get first", 2, "authentication failed"),
        ("", "get first", 1, "user name is empty"),
    ] {
        let error = fail(&mut ctl(endpoint, &format!("{user} {line}")), code);
        assert!(error.contains(cause), "{user} {line}: {error}");
    }
}

fn ctl(endpoint: &str, line: &str) -> Command {
    let mut command = raft_ctl();
    command.args([
        "--endpoints",
        endpoint,
        "-w=json",
        "--dial-timeout=30s",
        "--command-timeout=30s",
    ]);
    command.args(line.split_whitespace());
    command
}

/// Repeats a command until the member answers. Returns the answer.
fn ask(endpoint: &str, line: &str) -> Value {
    wait_for(line, || {
        let output = ctl(endpoint, line).output().expect("raft-ctl starts");
        let errors = String::from_utf8_lossy(&output.stderr).into_owned();
        serde_json::from_slice(&output.stdout).map_err(|_| errors)
    })
}
