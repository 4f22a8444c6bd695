//! The plan's advice for the situations that a report of public bugs has found it wrong in.

use std::fs;
use std::path::Path;

use etcd_api::etcdserverpb as pb;
use pb::auth_client::AuthClient;
use pb::maintenance_client::MaintenanceClient;

use super::group::{Group, assert_has, book, edit, etcd, files, ours};
use super::rescue_of_etcd::{DATABASE, record_offsets};

/// Runs the commands of a plan, and starts the only member on its new directory.
fn follow(group: &mut Group, paths: &str) {
    let plan = group.json(&format!("recover plan {paths}"));
    for command in plan["commands"].as_array().unwrap() {
        group.shell(command.as_str().unwrap());
    }
    let [start] = &plan["start"].as_array().unwrap()[..] else { panic!("{plan:#}") };
    let wal_dir =
        start["walDir"].as_str().map(|dir| format!("--wal-dir {}", group.path(dir).display()));
    group.start_with(
        1,
        &group.path(start["dataDir"].as_str().unwrap()),
        &wal_dir.unwrap_or_default(),
    );
}

/// Writes the keys `paid/0` and so on, and makes the member store them.
async fn pay(group: &Group, count: usize) {
    for number in 0..count {
        group.put(1, &format!("paid/{number}"), "1").await;
    }
    group.ctl("snapshot save stored.db");
}

/// The restored member has a log that begins after its first keys.
async fn backup_and_log(program: &Path) {
    let mut group = Group::started(program, 1, "").await;
    group.crash(1);
    follow(&mut group, "m1.etcd");
    group.put(1, "second", "1").await;
    group.ctl("snapshot save nightly.db");
    pay(&group, 30).await;
    let expected = group.read(0).await.kvs;
    group.crash(1);
    group.shell("mv rescued.db other.db; mv m1.etcd old; mv m1.rescued m1.etcd");
    for file in
        [files(&group.path("m1.etcd"), "/db"), files(&group.path("m1.etcd"), ".redb")].concat()
    {
        edit(&file, |bytes| bytes.fill(0));
    }
    assert_has(&group.ctl("recover plan m1.etcd other.db nightly.db"), "the backup is used");
    group.shell(&book("damaged-member.md", "A backup and a log"));
    assert_eq!(group.json("recover get rescued.db paid/ --prefix")["count"], 30);
    follow(&mut group, "m1.etcd nightly.db");
    assert_eq!(group.read(0).await.kvs, expected);
    assert!(group.path("m1.rescued-2").exists(), "the file of the first attempt is kept");
}

/// `member add` has taken the quorum, and an alarm would keep the new cluster from taking puts.
async fn wrong_url_and_alarm(program: &Path) {
    let mut group = Group::started(program, 1, "").await;
    let raise = pb::AlarmRequest { action: 1, member_id: 7, alarm: pb::AlarmType::Nospace.into() };
    MaintenanceClient::new(group.channel(1)).alarm(raise).await.unwrap();
    group.ctl("member add wrong --peer-urls unix://localhost:9");
    group.crash(1);
    let plan = group.ctl("recover plan m1.etcd");
    for words in ["It has every", "localhost:9, which has never started", "NOSPACE of member 7"] {
        assert_has(&plan, words);
    }
    follow(&mut group, "m1.etcd");
    group.read(0).await;
    assert_has(
        &group.ctl("snapshot restore rescued.db --data-dir other"),
        "`raft-ctl alarm disarm`",
    );
    group.refuses("recover test rescued.db", "alarm NOSPACE");
    group.ctl("alarm disarm");
    group.put(1, "after", "1").await;
}

async fn bad_member_beside_a_majority(program: &Path) {
    let mut group =
        Group::started(program, 3, "--strict-reconfig-check=false --bcrypt-cost=4").await;
    [2, 3].into_iter().for_each(|member| group.crash(member));
    group.shell("cp -a m2.etcd m2.copy");
    group.start(2);
    group.put(2, "later", "1").await;
    let endpoints = format!("{},{}", group.url(1), group.url(2));
    let with_copy = format!("recover plan m3.etcd m2.copy --endpoints {endpoints}");
    group.refuses(&format!("{with_copy} --dial-timeout 60s"), "copies of running members");
    assert_has(&group.ctl("recover plan m3.etcd"), "repeat this command with --endpoints");
    let asked =
        group.json(&format!("recover plan m3.etcd --endpoints {endpoints} --dial-timeout 60s"));
    assert_eq!(asked["majorityIsChecked"], true, "{asked:#}");
    assert_has(
        &group.ctl("recover plan m1.etcd m2.etcd m3.etcd"),
        "A majority of the members runs, but its keys were not compared",
    );
    group.shell(
        "raft-ctl user add root:r; raft-ctl user grant-role root root; raft-ctl auth enable",
    );
    let line = format!("recover plan m3.etcd --endpoints {endpoints} --dial-timeout 60s");
    group.refuses(&line, "repeat this command with --user root");
    group.ctl("--user root:r auth disable");
    for command in asked["commands"].as_array().unwrap() {
        group.shell(command.as_str().unwrap());
    }
    group.start_with(3, &group.path("new.etcd"), "--initial-cluster-state existing");
    group.put(3, "replaced", "1").await;
}

/// The deletion is compacted, and one of the leases has ended.
async fn undo_without_a_backup(program: &Path) {
    let mut group = Group::started(program, 1, "").await;
    let [living, ended] = ["living", "ended"].map(|key| {
        let id = group.ctl("lease grant 5000").split(' ').nth(1).unwrap().to_owned();
        group.ctl(&format!("put orders/{key} old --lease {id}"));
        id
    });
    while group.put(1, "orders/plain", "old").await < 41 {}
    let expected = group.json("get orders/ --prefix")["kvs"].clone();
    group.shell(&format!(
        "raft-ctl del --prefix orders/; raft-ctl lease revoke {ended}; raft-ctl put later 1
         raft-ctl compaction 43 --physical"
    ));
    group.crash(1);
    assert_has(
        &group.shell(&book("undo.md", "Find the change")),
        "revision 42, delete \"orders/plain\"",
    );
    let restored = group.restored(program, "before.db");
    restored.read(0).await;
    assert_eq!(restored.json("get orders/ --prefix")["kvs"], expected);
    assert_has(&restored.ctl(&format!("lease timetolive {ended}")), "TTL(5000s)");

    group.start(1);
    group.read(0).await;
    assert_has(&group.shell(&book("undo.md", "Put the keys back")), "keys written: 2, skipped: 1");
    assert_has(&group.ctl(&format!("lease timetolive {living} --keys")), "orders/living");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_and_a_log_give_every_write() {
    backup_and_log(&ours()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_new_cluster_has_no_member_that_never_started_and_names_its_alarm() {
    wrong_url_and_alarm(&ours()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_bad_member_beside_a_majority_is_replaced() {
    bad_member_beside_a_majority(&ours()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_deletion_is_undone_without_a_backup() {
    undo_without_a_backup(&ours()).await;
}

mod with_etcd {
    use super::*;

    /// Kills one of three members, and replaces its directory by a restore of `old.db`.
    fn restore_with_old_ids(group: &mut Group, member: usize) {
        group.crash(member);
        group.shell(&format!(
            "rm -r m{member}.etcd
             raft-ctl snapshot restore old.db --name m{member} --data-dir m{member}.etcd \\
               --initial-advertise-peer-urls unix://localhost:{member} --initial-cluster \\
               m1=unix://localhost:1,m2=unix://localhost:2,m3=unix://localhost:3"
        ));
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_backup_and_a_log_give_every_write() {
        backup_and_log(&etcd()).await;
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn the_new_cluster_has_no_member_that_never_started_and_names_its_alarm() {
        wrong_url_and_alarm(&etcd()).await;
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_deletion_is_undone_without_a_backup() {
        undo_without_a_backup(&etcd()).await;
    }

    /// With its old log, etcd applied the whole history a second time.
    #[tokio::test(flavor = "multi_thread")]
    async fn a_member_with_a_wal_dir_gets_a_new_one() {
        let mut group = Group::new(&etcd(), 1, "");
        group.flags += &format!(" --wal-dir {}", group.path("wal").display());
        group.start(1);
        pay(&group, 3).await;
        let expected = group.read(0).await.kvs;
        group.crash(1);
        follow(&mut group, "m1.etcd --wal-dir wal");
        assert_eq!(group.read(0).await.kvs, expected);
    }

    /// After a restart, etcd skipped new writes up to the index of its database.
    #[tokio::test(flavor = "multi_thread")]
    async fn a_log_that_has_lost_its_end_prevents_a_restart() {
        let mut group = Group::started(&etcd(), 1, "").await;
        pay(&group, 20).await;
        group.crash(1);
        edit(&files(&group.path("m1.etcd"), ".wal")[0], |log| {
            let offsets = record_offsets(log);
            log.truncate(offsets[offsets.len() - 20]);
        });
        let plan = group.ctl("recover plan m1.etcd");
        for words in
            ["database ahead of the log", "best guess", "restart of these survivors is not enough"]
        {
            assert_has(&plan, words);
        }
    }

    /// The refused learner was taken for a member, and took the place of the real one with its URL.
    #[tokio::test(flavor = "multi_thread")]
    async fn an_addition_that_etcd_has_refused_makes_no_member() {
        let mut group = Group::started(&etcd(), 1, "--strict-reconfig-check=false").await;
        group.ctl("member add first --peer-urls unix://localhost:8 --learner");
        group.refuses("member add second --peer-urls unix://localhost:9 --learner", "too many");
        pay(&group, 1).await;
        group.crash(1);
        let plan = group.ctl("recover plan m1.etcd");
        assert_has(&plan, "localhost:8, which has never started");
        assert!(!plan.contains("localhost:9"), "{plan}");
        group.refuses("snapshot save --data-dir m1.etcd --member 7 other.db", "not of 7");
    }

    /// The whole log was used in place of the database, and the plan was sure.
    #[tokio::test(flavor = "multi_thread")]
    async fn a_database_is_kept_that_has_run_with_a_cut_log() {
        let mut group = Group::started(&etcd(), 1, "").await;
        group.shell(r"printf '\nput paid/0 1\nput paid/1 1\n\n\n' | raft-ctl txn");
        group.ctl("snapshot save stored.db");
        group.crash(1);
        edit(&files(&group.path("m1.etcd"), ".wal")[0], |log| {
            let key = log.windows(6).position(|bytes| bytes == b"paid/0").unwrap();
            let record = record_offsets(log).into_iter().rfind(|offset| *offset < key).unwrap();
            log[record..].fill(0);
        });
        group.start(1);
        group.put(1, "later", "1").await;
        group.crash(1);
        assert_has(&group.ctl("recover plan m1.etcd"), "it can have keys that the others lack");
        group.ctl("snapshot save --data-dir m1.etcd rescued.db");
        assert_eq!(group.json("recover get rescued.db paid/ --prefix")["count"], 2);
    }

    /// The new cluster has the ids of the old one, and a higher revision.
    #[tokio::test(flavor = "multi_thread")]
    async fn a_cluster_that_has_begun_again_does_not_replace_the_only_copy() {
        let mut group = Group::started(&etcd(), 1, "").await;
        group.put(1, "precious", "1").await;
        group.ctl("snapshot save old.db");
        group.crash(1);
        group.shell("mv m1.etcd old.etcd");
        group.start(1);
        pay(&group, 5).await;
        let line = format!("recover plan old.etcd --endpoints {} --dial-timeout 60s", group.url(1));
        assert_has(&group.ctl(&line), "does not continue these directories");
    }

    /// The restored member was told to start, and applied the others' whole log to its keys.
    #[tokio::test(flavor = "multi_thread")]
    async fn a_restored_member_beside_a_majority_is_not_started() {
        let mut group = Group::started(&etcd(), 3, "").await;
        group.ctl(&format!("snapshot save old.db --endpoints {}", group.url(1)));
        restore_with_old_ids(&mut group, 1);
        group.put(2, "later", "1").await;
        let line = format!("recover plan m1.etcd --endpoints {} --dial-timeout 60s", group.url(2));
        assert_has(&group.ctl(&line), "Do not start m1.etcd");
    }

    /// The forced member knows only itself, so the running ones were taken for copies of it.
    #[tokio::test(flavor = "multi_thread")]
    async fn a_forced_member_beside_a_majority_is_not_started() {
        let mut group = Group::started(&etcd(), 3, "").await;
        // Its answers would tell the others that they are removed.
        group.partition(&[1]);
        group.start_with(1, &group.path("m1.etcd"), "--force-new-cluster");
        group.put(1, "alone", "1").await;
        group.crash(1);
        let plan = group.ctl("recover plan m1.etcd m2.etcd m3.etcd");
        assert_has(&plan, "Do not start m1.etcd");
    }

    /// The number of rows in a page has no checksum.
    #[tokio::test(flavor = "multi_thread")]
    async fn a_missing_revision_is_damage() {
        const PAGE_BYTES: usize = 4096;
        let mut group = Group::started(&etcd(), 1, "").await;
        group.shell(
            r"for n in $(seq 20); do printf '\nput paid/%s/ %0500d\n\n\n' $n 1 | raft-ctl txn; done",
        );
        group.ctl("snapshot save stored.db");
        group.crash(1);
        edit(&group.path("m1.etcd").join(DATABASE), |database| {
            let has_key = |page: &&mut [u8]| page.windows(7).any(|bytes| bytes == b"paid/5/");
            // The number follows the page's id and its flags.
            database.chunks_mut(PAGE_BYTES).filter(has_key).for_each(|page| page[10] -= 1);
        });
        assert_has(&group.ctl("snapshot save --data-dir m1.etcd rescued.db"), "it lacks revision");
        assert_eq!(group.json("recover get rescued.db paid/ --prefix")["count"], 20);
    }

    /// The restored members have the old ids and keys. The survivor was told to start beside them,
    /// and then served other keys than they did.
    #[tokio::test(flavor = "multi_thread")]
    async fn a_restored_majority_does_not_continue_its_survivor() {
        let mut group = Group::started(&etcd(), 3, "").await;
        group.read(0).await;
        group.ctl(&format!("snapshot save old.db --endpoints {}", group.url(1)));
        (1..=3).for_each(|member| group.crash(member));
        for member in [2, 3] {
            restore_with_old_ids(&mut group, member);
            group.start(member);
        }
        group.put(2, "new", "1").await;
        let line = format!("recover plan m1.etcd --endpoints {} --dial-timeout 60s", group.url(2));
        assert_has(&group.ctl(&line), "does not continue these directories");
    }

    /// After a restore with the old flags only the index shows that the old directory is from before.
    #[tokio::test(flavor = "multi_thread")]
    async fn a_restored_cluster_does_not_continue_its_old_directory() {
        let mut group = Group::started(&etcd(), 1, "").await;
        pay(&group, 20).await;
        group.crash(1);
        group.shell("mv m1.etcd old.etcd");
        group.ctl(&Group::restore_line("stored.db", &group.path("m1.etcd")));
        group.start(1);
        group.put(1, "new", "1").await;
        let line = format!("recover plan old.etcd --endpoints {} --dial-timeout 60s", group.url(1));
        assert_has(&group.ctl(&line), "does not continue these directories");
    }

    /// The cluster was compared with a copy of its own database, and not with the snapshot.
    #[tokio::test(flavor = "multi_thread")]
    async fn a_copied_database_or_another_snapshot_confirms_no_running_cluster() {
        let mut group = Group::started(&etcd(), 3, "").await;
        group.crash(3);
        group.put(1, "later", "1").await;
        group.ctl(&format!("snapshot save later.db --endpoints {}", group.url(1)));
        let mut other = Group::started(&etcd(), 1, "").await;
        pay(&other, 9).await;
        // Only the first endpoint was asked.
        let both = format!("--endpoints {},{} --dial-timeout 60s", group.url(1), other.url(1));
        assert_has(&group.ctl(&format!("recover plan m3.etcd {both}")), "does not continue");
        other.crash(1);
        let plan = |more: &str| {
            let url = group.url(1);
            group.ctl(&format!("recover plan m3.etcd {more} --endpoints {url} --dial-timeout 60s"))
        };
        assert_has(&plan("later.db"), "has the newest change of a key");
        let foreign = other.path("stored.db").display().to_string();
        assert_has(&plan(&foreign), &format!("lacks the newest change of {foreign}"));
        let line = format!("recover plan later.db --endpoints {} --dial-timeout 60s", group.url(1));
        assert_eq!(group.json(&line)["commands"], serde_json::json!([]));
        fs::copy(group.path("later.db"), group.path("m3.etcd").join(DATABASE)).unwrap();
        assert_has(&plan(""), "its keys were not compared");
        let revision = group.put(1, "later", "2").await;
        group.ctl(&format!("compaction {revision} --endpoints {}", group.url(1)));
        assert_has(&plan("later.db"), "newest change of later.db, or has compacted it");
    }

    /// The log of a restore counts from 1 again, so the backup seems to have its first entries.
    #[tokio::test(flavor = "multi_thread")]
    async fn a_backup_in_the_place_of_a_restored_database_is_named() {
        let create = |prefix: &str, count: usize| {
            format!(
                r"for n in $(seq {count}); do printf '\nput {prefix}%s 1\n\n\n' $n | raft-ctl txn; done"
            )
        };
        let mut group = Group::started(&etcd(), 1, "").await;
        group.shell(&create("old", 3));
        group.crash(1);
        follow(&mut group, "m1.etcd");
        group.read(0).await;
        group.shell(&create("new", 12));
        group.crash(1);
        fs::remove_file(group.path("m1.rescued").join(DATABASE)).unwrap();
        assert_has(&group.ctl("recover plan m1.rescued rescued.db"), "best guess");
        fs::copy(group.path("rescued.db"), group.path("m1.rescued").join(DATABASE)).unwrap();
        let output = group.ctl("snapshot save --data-dir m1.rescued again.db");
        assert_has(&output, "database unknown to the log");
        assert_has(&output, "keys can be missing or wrong");
        assert_has(&group.ctl("recover get m1.rescued new1"), "keys can be missing or wrong");
    }

    /// The compaction has explained that the log has none of the database's values.
    #[tokio::test(flavor = "multi_thread")]
    async fn a_database_that_lacks_a_guarded_write_prevents_a_restart() {
        let mut group = Group::started(&etcd(), 1, "").await;
        group.shell("raft-ctl put gone 1; raft-ctl del gone; raft-ctl compaction 4 --physical");
        pay(&group, 0).await;
        group.crash(1);
        follow(&mut group, "m1.etcd");
        group.read(0).await;
        group.shell(
            r#"for n in $(seq 12); do
                 printf 'mod("new%s") = "0"\n\nput new%s 1\n\n\n' $n $n | raft-ctl txn
               done"#,
        );
        group.crash(1);
        fs::copy(group.path("stored.db"), group.path("m1.rescued").join(DATABASE)).unwrap();
        let plan = group.ctl("recover plan m1.rescued");
        assert_has(&plan, "it lacks the put of entry");
        assert_has(&plan, "restart of these survivors is not enough");
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_database_that_has_skipped_entries_is_replaced_by_the_log() {
        let mut group = Group::started(&etcd(), 1, "").await;
        group.ctl("snapshot save early.db");
        // The log does not show whether a transaction has written.
        group.shell(r"printf '\nput paid/0 1\n\n\n' | raft-ctl txn");
        let index = group.json("endpoint status")[0]["Status"]["raftIndex"].as_u64().unwrap();
        group.crash(1);
        let mut database = fs::read(group.path("early.db")).unwrap();
        let name = b"consistent_index";
        for at in 0..database.len() - 24 {
            if database[at..].starts_with(name) {
                database[at + name.len()..][..8].copy_from_slice(&index.to_be_bytes());
            }
        }
        fs::write(group.path("m1.etcd").join(DATABASE), database).unwrap();
        assert_has(
            &group.ctl("snapshot save --data-dir m1.etcd rescued.db"),
            "leads to other keys than the log alone",
        );
        assert_eq!(group.json("recover get rescued.db paid/ --prefix")["count"], 1);
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_replay_keeps_what_etcd_has_refused() {
        let mut group = Group::started(&etcd(), 1, "--bcrypt-cost=4").await;
        group.shell(
            "raft-ctl user add root:r; raft-ctl user grant-role root root; raft-ctl user add app:a
             raft-ctl snapshot save early.db",
        );
        let no_password =
            pb::AuthUserChangePasswordRequest { name: "app".into(), ..Default::default() };
        let login = pb::AuthenticateRequest { name: "app".into(), ..Default::default() };
        let logs_in = async |group: &Group| {
            AuthClient::new(group.channel(1)).authenticate(login.clone()).await.is_ok()
        };
        group
            .shell("raft-ctl role add app; raft-ctl role grant-permission app write app/ --prefix");
        group.shell("raft-ctl user grant-role app app; raft-ctl auth enable");
        let denied = group.shell(r"printf '\nput app/1 1\nget first\n\n\n' | raft-ctl --user app:a --dial-timeout 60s txn || :");
        assert_has(&denied, "permission denied");
        group.ctl("--user root:r auth disable");
        AuthClient::new(group.channel(1)).user_change_password(no_password).await.unwrap();
        group.ctl("auth enable");
        let expected = logs_in(&group).await;
        group.crash(1);
        fs::copy(group.path("early.db"), group.path("m1.etcd").join(DATABASE)).unwrap();
        follow(&mut group, "m1.etcd");
        testkit::wait_for("a login", || group.run("--user root:r get first").status.success());
        assert_eq!(group.json("recover get rescued.db app/1")["count"], 0);
        assert_eq!(logs_in(&group).await, expected);
    }
}
