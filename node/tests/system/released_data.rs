//! This version can use the data directories and the backups that released versions have written.
//!
//! Each file in `released_data/` is a tar archive under brotli, named after the commit that has
//! written it. Of the three members in an archive, `n0` was stopped cleanly; `n1` and `n2` were
//! killed. The numbers in the tests belong to these files.

use std::fs::{self, File};
use std::process::{Command, Stdio};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use etcd_api::etcdserverpb::kv_client::KvClient;
use etcd_api::etcdserverpb::lease_client::LeaseClient;
use etcd_api::etcdserverpb::{
    LeaseLeasesRequest, LeaseStatus, LeaseTimeToLiveRequest, RangeRequest,
};
use serde_json::Value;
use tempfile::TempDir;
use testkit::{ClusterSpec, Member, Process, eventually, wait_for};

use super::member::{short_log_cluster, with_short_log};
use super::tools::{fail, raft_ctl, restore_alone, succeed};

/// Client port and peer port of each member. The data contains URLs with these ports.
const PORTS: [[u16; 2]; 3] = [[26790, 26791], [26792, 26793], [26794, 26795]];

/// Names and passwords of the users, in all archives after 50e6699.
const ROOT: &str = "--user=root:kept-root";
const SHOP: &str = "--user=shop:kept-shop";

/// Each has a continuous backup, its encrypted copy, and the reports of the three members.
const CONTINUOUS: [&str; 3] = [
    "continuous-backup-of-d2e41cfb",
    "continuous-backup-of-664011ec",
    "continuous-backup-of-878c8a65",
];

/// A revision of the cluster that the commits after 50e6699 have written.
#[derive(Clone, Copy)]
struct Moment {
    revision: u64,
    /// Number of keys below `shop/`.
    shop_keys: u64,
    /// Whether the key `large` exists.
    has_large: bool,
}

/// The last revision of 5970a006.
const AT_24: Moment = Moment { revision: 24, shop_keys: 1_499, has_large: false };
/// After the put of `large`.
const AT_25: Moment = Moment { revision: 25, shop_keys: 1_499, has_large: true };
/// After the deletion of the prefix `shop/9`.
const AT_26: Moment = Moment { revision: 26, shop_keys: 1_388, has_large: true };

/// Extracts an archive into a new directory.
pub(crate) fn extract(name: &str) -> TempDir {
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
    [0, 1, 2].map(|n| {
        with_short_log(ClusterSpec::at(&PORTS)).start(n, &folder.path().join(format!("n{n}")))
    })
}

/// All clusters have the same ports, so one test starts one after the other.
#[tokio::test]
async fn clusters_continue_with_the_data_of_released_versions() {
    continue_with_50e6699().await;
    continue_with_shop("data-of-5970a006", AT_24, &[0, 1, 2]);
    continue_with_shop("data-of-d2e41cfb", AT_26, &[1]);
    continue_with_shop("data-of-664011ec", AT_26, &[2]);
    continue_with_shop("data-of-878c8a65", AT_26, &[0]);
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

/// Starts the three members of an archive, checks them, and writes a key. Each call with a user
/// hashes a password, so only the members in `with_users` get all checks.
fn continue_with_shop(archive: &str, moment: Moment, with_users: &[usize]) {
    let folder = extract(archive);
    let spec = ClusterSpec::at(&PORTS);
    let _members = start_three(&folder);
    (0..3).for_each(|n| check_keys(spec.client_address(n), moment));
    with_users.iter().for_each(|n| check_lease_and_users(spec.client_address(*n), moment));
    ask(spec.client_address(2), &format!("{ROOT} put key new"));
    assert_eq!(ask(spec.client_address(0), &format!("{ROOT} get key"))["kvs"][0]["value"], "bmV3");
}

#[test]
fn a_backup_of_5970a006_is_restored_and_its_directory_is_used_further() {
    let (folder, spec) = (extract("backups-of-5970a006"), short_log_cluster(1));
    let (backups, data_dir) = (folder.path().join("backups"), folder.path().join("restored"));
    let old = backups.join("2026-12-26T23-42-01Z-rev-24.db");
    let bytes = fs::read(&old).expect("the archive has it");
    let flags = ["--endpoints", spec.client_address(0), "--bump-revision=0"];
    succeed(restore_alone(&old, &data_dir, &spec).args(flags));
    let _member = spec.start(0, &data_dir);
    check_keys(spec.client_address(0), AT_24);
    check_lease_and_users(spec.client_address(0), AT_24);

    ask(spec.client_address(0), &format!("{ROOT} put key new"));
    let mut backup = ctl(spec.client_address(0), &format!("{ROOT} backup --once --verify --dir"));
    let report: Value = serde_json::from_slice(&succeed(backup.arg(&backups)).0).expect("JSON");
    assert!(report["revision"] == 25 && report["verified"] == true, "{report}");
    assert!(report["kept"] == 2 && report["damaged"].is_null(), "{report}");
    assert!(fs::read(&old).expect("it is kept") == bytes);
}

#[test]
fn each_moment_of_a_continuous_backup_is_restored() {
    for folder in CONTINUOUS.map(extract) {
        for moment in [AT_25, AT_26] {
            restore_and_check(&folder, "continuous", moment, &[]);
        }
    }
}

mod with_age {
    use super::*;

    /// This key protects only the test's data.
    const IDENTITY: [&str; 2] = ["--identity", "backup.key"];

    #[test]
    fn each_moment_of_an_encrypted_backup_is_restored() {
        for folder in CONTINUOUS.map(extract) {
            for moment in [AT_25, AT_26] {
                restore_and_check(&folder, "far", moment, &IDENTITY);
            }
        }
    }

    #[test]
    fn a_directory_and_its_encrypted_copy_are_used_further_and_lose_no_moment() {
        for folder in CONTINUOUS.map(extract) {
            let (spec, data_dir) = (short_log_cluster(1), folder.path().join("running"));
            let mut restore = restore_alone(&folder.path().join("continuous"), &data_dir, &spec);
            succeed(restore.args(["--endpoints", spec.client_address(0)]));
            let _member = spec.start(0, &data_dir);
            ask(spec.client_address(0), &format!("{ROOT} put key new"));
            let backup = |flags: &str| {
                let line = format!("{ROOT} backup --once --dir continuous --to far {flags}");
                let mut backup = ctl(spec.client_address(0), line.trim_end());
                backup.env("PATH", std::env::var_os("PATH").unwrap_or_default());
                backup.current_dir(folder.path());
                backup
            };
            fail(&mut backup(""), 1);
            let key = fs::read_to_string(folder.path().join("backup.key")).expect("a key");
            let public =
                key.split_whitespace().find(|word| word.starts_with("age1")).expect("it is named");
            succeed(&mut backup(&format!("--keep 1 --accept-new-cluster --encrypt-to {public}")));
            succeed(&mut backup(""));
            let names = fs::read_dir(folder.path().join("far")).expect("a folder").flatten();
            let names = Vec::from_iter(names.map(|entry| entry.file_name().display().to_string()));
            assert!(names.iter().all(|name| !name.ends_with(".db")), "{names:?}");
            assert_eq!(names.iter().filter(|name| name.ends_with(".db.age")).count(), 2);
            restore_and_check(&folder, "continuous", AT_25, &[]);
            restore_and_check(&folder, "far", AT_26, &IDENTITY);
        }
    }
}

/// Restores one moment of a backup in `folder`, and checks a member that starts with it.
fn restore_and_check(folder: &TempDir, backup: &str, moment: Moment, flags: &[&str]) {
    let spec = short_log_cluster(1);
    let data_dir = folder.path().join(format!("restored-{}", moment.revision));
    let mut restore = restore_alone(&folder.path().join(backup), &data_dir, &spec);
    restore
        .args(["--endpoints", spec.client_address(0), "--bump-revision=0"])
        .args(flags)
        .current_dir(folder.path());
    // `raft-ctl` searches the program `age` there.
    restore.env("PATH", std::env::var_os("PATH").unwrap_or_default());
    succeed(restore.arg(format!("--to-revision={}", moment.revision)));
    let _member = spec.start(0, &data_dir);
    check_keys(spec.client_address(0), moment);
}

#[test]
fn a_plan_is_made_from_the_reports() {
    let last_entries = ["51 of term 2", "51 of term 2", "52 of term 3"];
    for (archive, last_entry) in CONTINUOUS.into_iter().zip(last_entries) {
        let folder = extract(archive);
        let mut plan = raft_ctl();
        plan.args(["recover", "plan", "--explain", "n0.json", "n1.json", "n2.json"]);
        plan.current_dir(folder.path());
        let text = String::from_utf8(succeed(&mut plan).0).expect("text");
        assert_eq!(
            text.matches(&format!("last entry {last_entry}")).count(),
            3,
            "{archive}: {text}"
        );
        assert!(text.contains("Choice: members/n0"), "{archive}: {text}");
    }
}

/// Checks the value that is stored in pieces: the numbers up to 20,000, one in each line.
fn check_large_value(endpoint: &str) {
    let answer = ask(endpoint, &format!("{ROOT} get large"));
    let value = STANDARD.decode(answer["kvs"][0]["value"].as_str().expect("a value"));
    let numbers = Vec::from_iter((1..=20_000).map(|number| number.to_string()));
    assert!(value.expect("base64").trim_ascii_end() == numbers.join("\n").as_bytes());
}

/// Checks the revision, the number of keys, and the large value if it exists at this moment.
fn check_keys(endpoint: &str, moment: Moment) {
    let Moment { revision, shop_keys, has_large } = moment;
    let all = ask(endpoint, &format!("{ROOT} get --from-key a --limit=1"));
    // The other two keys are `first` and `held`.
    let count = shop_keys + 2 + u64::from(has_large);
    assert!(all["header"]["revision"] == revision && all["count"] == count, "{all}");
    if has_large {
        check_large_value(endpoint);
    }
}

/// Checks the compaction, the lease and the users. Changes no key.
fn check_lease_and_users(endpoint: &str, moment: Moment) {
    let shop_keys = moment.shop_keys;
    let as_root = |line: &str| ask(endpoint, &format!("{ROOT} {line}"));
    assert_eq!(as_root("get first")["count"], 1);
    let lease = as_root("get held")["kvs"][0]["lease"].as_i64().expect("it has a lease");
    let lease = as_root(&format!("lease timetolive {lease:x} --keys"));
    assert!(lease["ttl"].as_i64() > Some(0) && lease["keys"][0] == "aGVsZA==", "{lease}");
    as_root("get first --rev=10");
    as_root("user list");
    assert_eq!(ask(endpoint, &format!("{SHOP} get --prefix shop/ --limit=1"))["count"], shop_keys);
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
