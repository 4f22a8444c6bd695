//! The snapshot of an etcd's directory has what that etcd has after a restart, also after damage.

use std::fs;
use std::path::Path;

use etcd_api::etcdserverpb as pb;
use pb::alarm_request::AlarmAction;
use pb::auth_client::AuthClient;
use pb::maintenance_client::MaintenanceClient;

use super::group::{Group, assert_has, book, edit, etcd, files, hashes, ours};
use super::log_file::{record_offsets, word};
use super::random_writes::RandomWrites;
use super::survivors::tear_tail;

pub(super) const DATABASE: &str = "member/snap/db";

/// Returns everything that clients can read, and checks a changed password.
fn content(group: &Group) -> Vec<String> {
    let read = |line: &str| group.ctl(&format!("--user root:r {line}"));
    testkit::wait_for("a login", || group.run("--user ann:new get k10").status.success());
    let mut all =
        Vec::from(["user list", "role list", "user get ann --detail", "alarm list"].map(read));
    let keys = group.json("--user root:r get '' --prefix");
    let revision = keys["header"]["revision"].as_i64().unwrap();
    let earlier = group.json(&format!("--user root:r get '' --prefix --rev {}", revision - 30));
    all.extend([revision.to_string(), keys["kvs"].to_string(), earlier["kvs"].to_string()]);
    all.extend(
        (1..5).map(|id| {
            read(&format!("lease timetolive {id}")).split(',').next().unwrap().to_owned()
        }),
    );
    group.refuses("--user root:r get k10 --rev 19", "compacted");
    group.refuses("--user ann:new get k39", "permission denied");
    all
}

/// Compares a rescue with a restart. The database is an early one, so nearly all is in the log.
pub(crate) async fn compare_with_restart(seed: u64) {
    let mut group = Group::started(&etcd(), 1, "--bcrypt-cost=4").await;
    let (mut writes, channel) = (RandomWrites::new(seed), group.channel(1));
    writes.send(&channel, 100).await;
    group.ctl("snapshot save early.db");
    writes.send(&channel, 200).await;
    group.ctl("compaction 20");
    for alarm in [pb::AlarmType::Nospace, pb::AlarmType::Corrupt] {
        for action in [AlarmAction::Activate, AlarmAction::Deactivate] {
            let request =
                pb::AlarmRequest { action: action.into(), member_id: 1, alarm: alarm.into() };
            MaintenanceClient::new(channel.clone()).alarm(request).await.unwrap();
            for line in ["put alarm 1", "del k1 --prefix", "put k11 1"] {
                group.run(line);
            }
        }
    }
    let setup = "user add root:r; user add ann:old; user add gone:g; role add a; role add b; role add c; \
        user grant-role ann a; user grant-role ann b; user grant-role ann c; user grant-role root root; \
        role grant-permission a read k10 k25; role grant-permission a readwrite k10 k25; \
        role grant-permission b readwrite k25 k32; role grant-permission b write k32 k37; \
        role grant-permission b read k39; role revoke-permission b k39; role delete c; user delete gone";
    setup.split(';').for_each(|line| drop(group.ctl(line)));
    group.shell("echo new | raft-ctl user passwd ann --interactive=false; raft-ctl auth enable");
    let login = pb::AuthenticateRequest { name: "ann".into(), password: "new".into() };
    writes.token = Some(
        AuthClient::new(channel.clone()).authenticate(login).await.unwrap().into_inner().token,
    );
    writes.send(&channel, 200).await;
    group.refuses("--user ann:new role add denied", "permission denied");
    group.ctl("--user root:r del k35 --from-key");
    group.crash(1);

    group.shell(&format!("head -c -32 early.db > m1.etcd/{DATABASE}"));
    let before = hashes(&group.path("m1.etcd"));
    group.ctl("snapshot save --data-dir m1.etcd rescued.db");
    assert_eq!(hashes(&group.path("m1.etcd")), before);
    group.start(1);
    let expected = content(&group);
    for program in [etcd(), ours()] {
        assert_eq!(content(&group.restored(&program, "rescued.db")), expected, "seed {seed}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rescue_has_the_keys_leases_and_users_of_a_restart() {
    compare_with_restart(1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn names_and_passwords_that_are_not_utf8_are_rescued() {
    let mut group = Group::started(&etcd(), 1, "--bcrypt-cost=4").await;
    let shell =
        |group: &Group, script: &str| group.shell(&format!("name=$(printf 'b\\374ro'); {script}"));
    shell(
        &group,
        "etcdctl role add $name; etcdctl user add ann:a; etcdctl user grant-role ann $name
         raft-ctl snapshot save early.db
         etcdctl user add bob:$name; etcdctl user grant-role bob $name; etcdctl user delete ann
         etcdctl role grant-permission $name read key; etcdctl put key last",
    );
    group.crash(1);
    fs::remove_file(group.path("m1.etcd").join(DATABASE)).unwrap();
    group.ctl("snapshot save --data-dir m1.etcd --backup early.db rescued.db");

    let restored = group.restored(&etcd(), "rescued.db");
    testkit::wait_for("a leader", || restored.run("get key").status.success());
    let read = "etcdctl user add root:r; etcdctl auth enable; etcdctl --dial-timeout 60s --user bob:$name get key";
    assert_has(&shell(&restored, read), "key\nlast");
}

/// Changes the database. `change` also gets the offset of the newer meta page, and the page size.
fn edit_database(dir: &Path, change: fn(&mut Vec<u8>, usize, usize)) {
    edit(&dir.join(DATABASE), |bytes| {
        let size = word(bytes, 24) as u32 as usize;
        let newer = if word(bytes, 64) > word(bytes, size + 64) { 0 } else { size };
        change(bytes, newer, size);
    });
}

/// Makes the root page the list of free pages, with a correct checksum.
fn break_free_list(bytes: &mut [u8], meta: usize) {
    bytes.copy_within(meta + 32..meta + 40, meta + 48);
    let step = |hash: u64, byte: &u8| (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3);
    let checksum = bytes[meta + 16..meta + 72].iter().fold(0xcbf2_9ce4_8422_2325, step);
    bytes[meta + 72..meta + 80].copy_from_slice(&checksum.to_le_bytes());
}

fn use_early_database(dir: &Path) {
    fs::copy(dir.with_file_name("early.db"), dir.join(DATABASE)).unwrap();
}

/// Overwrites a sector in the middle of the log.
fn damage_log(dir: &Path, byte: u8) {
    edit(&files(dir, ".wal")[0], |bytes| {
        let middle = record_offsets(bytes).pop().unwrap() / 1024 * 512;
        bytes[middle..middle + 512].fill(byte);
    });
}

/// The words that name a damage, whether it is repaired, and the function that causes it.
type Case = (&'static str, bool, fn(&Path));

const CASES: [Case; 13] = [
    ("torn tail", true, tear_tail),
    ("bad meta page", true, |dir| edit_database(dir, |bytes, meta, _| bytes[meta + 40] ^= 1)),
    ("older than the newest .snap", true, use_early_database),
    ("broken free list", true, |dir| {
        edit_database(dir, |bytes, meta, _| break_free_list(bytes, meta))
    }),
    ("before the last transaction is used", true, |dir| {
        edit_database(dir, |bytes, meta, size| {
            let root = word(bytes, meta + 32) as usize * size;
            bytes[root..root + size].fill(0);
        });
    }),
    ("missing database", true, |dir| fs::remove_file(dir.join(DATABASE)).unwrap()),
    (".snap.db is used", true, |dir| {
        fs::rename(dir.join(DATABASE), dir.join("member/snap/00000000000000ff.snap.db")).unwrap();
    }),
    ("damaged log record", true, |dir| damage_log(dir, 7)),
    ("gap between database and log", false, |dir| {
        damage_log(dir, 0);
        use_early_database(dir);
    }),
    ("invalid database", true, |dir| {
        edit_database(dir, |bytes, _, size| bytes[..2 * size].fill(0))
    }),
    ("pages need", true, |dir| edit_database(dir, |bytes, _, size| bytes.truncate(3 * size))),
    ("foreign database", true, |dir| {
        fs::copy(dir.with_file_name("other").join(DATABASE), dir.join(DATABASE)).unwrap();
    }),
    ("no log in", false, |dir| fs::rename(dir.join("member/wal"), dir.join("elsewhere")).unwrap()),
];

#[tokio::test(flavor = "multi_thread")]
async fn damage_is_repaired_or_refused_by_name() {
    let mut group =
        Group::started(&etcd(), 1, "--snapshot-count=50 --backend-batch-interval=1h").await;
    group.ctl("snapshot save early.db");
    group.ctl("snapshot restore early.db --data-dir other --bump-revision 0");
    RandomWrites::new(1).send(&group.channel(1), 230).await;
    // This commits the database, so no transaction is in progress at the crash.
    group.ctl("snapshot save late.db");
    group.put(1, "only in the log", "1").await;
    let expected = group.json("get '' --prefix");
    group.crash(1);
    group.shell("rm -f m1.etcd/member/wal/*.tmp; truncate -s 1M m1.etcd/member/wal/*");
    for (name, is_repaired, damage) in CASES {
        group.shell("rm -rf copy rescued.db; cp -r m1.etcd copy");
        damage(&group.path("copy"));
        let (before, save) =
            (hashes(&group.path("copy")), "snapshot save --data-dir copy rescued.db");
        if is_repaired {
            assert_has(&group.ctl(save), name);
            assert_eq!(
                group.json("recover get rescued.db '' --prefix")["kvs"],
                expected["kvs"],
                "{name}"
            );
        } else {
            group.refuses(save, name);
            assert!(!group.path("rescued.db").exists() && !group.path("rescued.db.part").exists());
        }
        assert_has(&group.explained("copy early.db"), name);
        assert_eq!(hashes(&group.path("copy")), before, "{name}");
    }
    assert!(group.restart_is_enough("copy --wal-dir copy/elsewhere"));
    let plan = group
        .shell("! raft-ctl recover report copy > 1.json; raft-ctl recover plan early.db 1.json --members m1");
    assert_has(&plan, "copy/member/snap/db --skip-hash-check --name m1");
    // No member has run on that restore, and the choice has its writes.
    assert_has(&group.explained("other m1.etcd"), "No acknowledged write is lost");
    group.refuses(&format!("snapshot save --data-dir m1.etcd m1.etcd/{DATABASE}"), "own files");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_whole_log_is_no_promise_beside_an_unusable_database_with_older_keys() {
    let mut group = Group::started(&etcd(), 1, "").await;
    group.put(1, "old", "1").await;
    group.shell("raft-ctl snapshot save old.db; raft-ctl snapshot restore old.db --data-dir other");
    group.crash(1);
    group.shell("rm -r m1.etcd");
    group.start(1);
    group.put(1, "new", "1").await;
    group.crash(1);
    group.shell(&format!("cp other/{DATABASE} m1.etcd/{DATABASE}"));
    let plan = group.explained("m1.etcd");
    ["keys from before the log", "best guess"].into_iter().for_each(|it| assert_has(&plan, it));
    assert_has(&group.ctl("snapshot save --data-dir m1.etcd --salvage s.db"), "NOT complete");
    assert_has(&group.ctl("recover get s.db old"), "old");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_request_that_releases_treat_differently_needs_a_decision() {
    let mut group = Group::started(&etcd(), 1, "").await;
    group.shell("raft-ctl snapshot save early.db; raft-ctl role add r");
    group.run("role grant-permission r read z a");
    group.crash(1);
    use_early_database(&group.path("m1.etcd"));
    group.refuses("snapshot save --data-dir m1.etcd rescued.db", "disputed request");
    for (decision, is_granted) in [("apply", true), ("skip", false)] {
        group.ctl(&format!("snapshot save --data-dir m1.etcd --disputed {decision} rescued.db"));
        let restored = group.restored(&ours(), "rescued.db");
        group.shell("rm rescued.db");
        restored.read(0).await;
        assert_eq!(restored.ctl("role get r").contains("[z, a)"), is_granted);
    }
    let plan = group.explained("m1.etcd");
    assert_has(&plan, "best guess: the log has a request that some releases");
    assert_has(&plan, "--data-dir m1.etcd --disputed skip");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_book_moves_a_cluster_from_etcd_and_back() {
    let mut group = Group::started(&etcd(), 1, "").await;
    group.variables =
        vec![("PEER", "unix://localhost:1".into()), ("CLUSTER", "m1=unix://localhost:1".into())];
    for (heading, program, dir) in
        [("To raft-node", ours(), "m1.moved"), ("Back to etcd", etcd(), "m1.back")]
    {
        RandomWrites::new(2).send(&group.channel(1), 50).await;
        let before = group.read(0).await.kvs;
        group.crash(1);
        group.shell(&book("moving.md", heading));
        group.program = program;
        group.start_on(1, &group.path(dir));
        assert_eq!(group.read(0).await.kvs, before);
    }
}

/// The database of etcd 3.4 does not show which of its members are from before a restore.
#[tokio::test(flavor = "multi_thread")]
async fn a_plan_from_a_backup_restores_only_members_that_are_known_to_exist() {
    let group = Group::started(&etcd(), 3, "").await;
    group.ctl(&format!("snapshot save nightly.db --endpoints {}", group.url(1)));
    let version = group.json(&format!("endpoint status --endpoints {}", group.url(1)));
    let is_old = version[0]["Status"]["version"].as_str().unwrap().starts_with("3.4");
    let restored = |flags| {
        group.json(&format!("recover plan nightly.db {flags}"))["start"].as_array().unwrap().len()
    };
    assert_eq!([restored(""), restored("--members m2,m3")], [if is_old { 1 } else { 3 }, 2]);
    assert_has(&group.ctl("recover plan nightly.db"), "--members");
}

/// etcd 3.4 stores the lease, but keeps the index of the last put before it.
#[tokio::test(flavor = "multi_thread")]
async fn a_put_before_the_grant_of_its_lease_is_not_replayed_with_a_promise() {
    let old = Group::started(&etcd(), 1, "").await;
    old.ctl("snapshot save old.db");
    // After a restore the log is not whole, so it cannot be replayed alone.
    let mut group = old.restored(&etcd(), "old.db");
    let revision = group.put(1, "key", "good").await;
    group.refuses("put key refused --lease 7", "lease not found");
    let grant = pb::LeaseGrantRequest { id: 7, ttl: 600 };
    pb::lease_client::LeaseClient::new(group.channel(1)).lease_grant(grant).await.unwrap();
    group.ctl("snapshot save stored.db");
    group.crash(1);
    let plan = group.json("recover plan m1.etcd");
    let is_right = plan["survivors"][0]["member"]["revision"] == revision;
    assert_eq!(plan.to_string().contains("lease used before its grant"), !is_right, "{plan:#}");
    assert_eq!(plan["restartIsEnough"], is_right, "{plan:#}");
    assert!(is_right || plan["hasEveryAcknowledgedWrite"] == false, "{plan:#}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_that_ends_etcd_is_left_out_and_needs_a_restore() {
    let mut group = Group::started(&etcd(), 1, "").await;
    let revision = group.put(1, "key", "1").await;
    group.shell(r"! printf '\ndel a --from-key\nput key 2 --ignore-lease\n\n\n' | raft-ctl txn");
    testkit::wait_for("the end of etcd", || !group.is_running(1));
    let plan = group.json("recover plan m1.etcd");
    assert_has(&plan.to_string(), "transaction that ends etcd");
    assert_eq!(plan["restartIsEnough"], false, "{plan:#}");
    assert_eq!(plan["survivors"][0]["member"]["revision"], revision, "{plan:#}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_comparison_with_a_future_revision_is_no_damage() {
    let mut group = Group::started(&etcd(), 1, "").await;
    group.shell(
        r#"printf 'mod("later") = "3"\n\nput later a\n\n\n' | raft-ctl txn; raft-ctl put later b
           printf 'mod("else") = "4"\n\nput else a\n\nput else b\n\n' | raft-ctl txn
           raft-ctl snapshot save stored.db"#,
    );
    assert_eq!(group.read(0).await.header.unwrap().revision, 4);
    group.crash(1);
    let plan = group.json("recover plan m1.etcd");
    assert_eq!(plan["restartIsEnough"], true, "{plan:#}");
}

/// Returns the command that restores `file` as a member of `cluster` with the tool of etcd.
fn restore_by_etcdctl(file: &str, member: usize, cluster: &str) -> String {
    format!(
        "{} snapshot restore {file} --name m{member} --initial-cluster {cluster} \
         --initial-advertise-peer-urls unix://localhost:{member}",
        testkit::Programs::find().etcdctl.display()
    )
}

/// The restore of etcd 3.4 leaves the snapshot's term in the database.
#[tokio::test(flavor = "multi_thread")]
async fn the_term_of_a_restored_snapshot_does_not_count_against_the_log() {
    let mut old = Group::started(&ours(), 1, "").await;
    for _ in 0..3 {
        old.start(1);
        old.put(1, "key", "old").await;
    }
    let mut group = Group::new(&etcd(), 3, "");
    old.ctl(&format!("snapshot save {}", group.path("old.db").display()));
    let cluster = "m1=unix://localhost:1,m2=unix://localhost:2,m3=unix://localhost:3";
    (1..=3).for_each(|member| _ = group.shell(&restore_by_etcdctl("old.db", member, cluster)));
    // Without the third member, the cluster does not decide its version.
    (1..=2).for_each(|member| group.start(member));
    group.put(1, "key", "new").await;
    group.ctl(&format!("snapshot save stored.db --endpoints {}", group.url(1)));
    group.put(1, "last", "acknowledged").await;
    (1..=2).for_each(|member| group.crash(member));
    let plan = group.explained("m1.etcd m2.etcd m3.etcd");
    assert!(!plan.contains("ahead of the log"), "{plan}");
    assert_has(&plan, "no directory has another history");
    group.ctl("snapshot save --data-dir m1.etcd rescued.db");
    assert_has(&group.ctl("recover get rescued.db last"), "acknowledged");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_revision_without_a_row_is_kept_in_a_return_to_etcd() {
    let old = Group::started(&etcd(), 1, "").await;
    old.shell("raft-ctl put gone 1; raft-ctl del gone; raft-ctl compaction 4 --physical");
    old.ctl("snapshot save old.db");
    for (flags, revision) in [("", 4), ("--bump-revision 1000 --mark-compacted", 1004)] {
        let moved = old.restored(&ours(), &format!("old.db {flags}"));
        let keys = moved.read(0).await.kvs;
        let mut by_etcdctl = Group::new(&etcd(), 1, "");
        moved.ctl(&format!("snapshot save {}", by_etcdctl.path("back.db").display()));
        by_etcdctl.shell(&restore_by_etcdctl("back.db", 1, "m1=unix://localhost:1"));
        by_etcdctl.start(1);
        let by_us = [etcd(), ours()].map(|program| by_etcdctl.restored(&program, "back.db"));
        for back in by_us.iter().chain([&by_etcdctl]) {
            let read = back.read(0).await;
            assert_eq!((read.header.unwrap().revision, &read.kvs), (revision, &keys), "{flags}");
        }
    }
}

/// A restored database has the first index again, so etcd applies its old log to it a second time.
#[tokio::test(flavor = "multi_thread")]
async fn entries_that_were_applied_twice_count_once() {
    let mut group = Group::started(&etcd(), 1, "").await;
    for number in 0..5 {
        group.put(1, &format!("paid/{number}"), "1").await;
    }
    group.ctl("snapshot save stored.db");
    let expected = group.read(0).await.kvs;
    group.crash(1);
    group.ctl(&Group::restore_line("stored.db", &group.path("restored")));
    group.shell("cp restored/member/snap/db m1.etcd/member/snap/db");
    group.start(1);
    assert_ne!(group.read(0).await.kvs, expected);
    group.ctl("snapshot save twice.db");
    group.crash(1);

    let plan = group.json("recover plan m1.etcd");
    assert_eq!(plan["hasEveryAcknowledgedWrite"], false);
    super::operator::follow(&mut group, &plan);
    assert_eq!(group.read(0).await.kvs, expected);
}
