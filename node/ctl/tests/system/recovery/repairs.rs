//! The plan's advice for the situations that a report of public bugs has found it wrong in.

use std::fs;
use std::path::Path;

use etcd_api::etcdserverpb as pb;
use pb::auth_client::AuthClient;
use pb::maintenance_client::MaintenanceClient;

use super::group::{AS_ETCD, Group, assert_has, book, edit, etcd, files, ours};
use super::log_file::record_offsets;
use super::rescue_of_etcd::DATABASE;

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
pub(super) async fn pay(group: &Group, count: usize) {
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
    assert_has(&group.explained("m1.etcd other.db nightly.db"), "the backup is used");
    // The hash of a backup was taken for a check of its values.
    let saved = group.ctl("snapshot save --data-dir m1.etcd --backup nightly.db checked.db");
    assert_has(&saved, "could not check");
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
    let plan = group.explained("m1.etcd");
    for words in ["It has every", "localhost:9, which has never started", "has reached its quota"] {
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
    let with_copy = |endpoints: &str| {
        format!("recover plan m3.etcd m2.copy --endpoints {endpoints} --dial-timeout 60s")
    };
    for words in ["copies of running members", "can have the only copy of your keys"] {
        group.refuses(&with_copy(group.url(1)), words);
    }
    assert_eq!(group.json(&with_copy(&endpoints))["replace"].as_array().unwrap().len(), 1);
    assert_has(&group.explained("m3.etcd"), "recover plan m3.etcd --endpoints");
    let asked =
        group.json(&format!("recover plan m3.etcd --endpoints {endpoints} --dial-timeout 60s"));
    assert_eq!(asked["majorityIsChecked"], true, "{asked:#}");
    assert_has(
        &group.explained("m1.etcd m2.etcd m3.etcd"),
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
    group.ctl("del --prefix orders/");
    assert_has(&group.shell(&book("undo.md", "Without a backup")), "revision 42, delete");
    assert_has(
        &group.shell("raft-ctl recover undo keys.db orders/ --to-revision 41"),
        "to write: 3",
    );
    group.shell(&format!(
        "raft-ctl lease revoke {ended}; raft-ctl put later 1
         raft-ctl compaction 43 --physical"
    ));
    group.crash(1);
    assert_has(
        &group.shell(&book("undo.md", "After a compaction")),
        "revision 42, delete \"orders/plain\"",
    );
    let restored = group.restored(program, "before.db");
    restored.read(0).await;
    assert_eq!(restored.json("get orders/ --prefix")["kvs"], expected);
    assert_has(&restored.ctl(&format!("lease timetolive {ended}")), "TTL(5000s)");

    group.start(1);
    group.read(0).await;
    group.shell("mv before.db keys.db");
    // This cluster has one more revision than that of the book.
    let undo = book("undo.md", "Put the keys back").replace("--previewed 42", "--previewed 43");
    assert_has(&group.shell(&undo), "keys written: 2, skipped: 1");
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
        let plan = group.explained("m1.etcd");
        for words in ["database ahead of the log", "best guess", "snapshot restore"] {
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
        let plan = group.explained("m1.etcd --members m1");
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
        assert_has(&group.explained("m1.etcd"), "it can have keys that the others lack");
        group.ctl("snapshot save --data-dir m1.etcd rescued.db");
        assert_eq!(group.json("recover get rescued.db paid/ --prefix")["count"], 2);
    }

    /// The copy was started as the member that it had replaced, whose `member add` then failed.
    #[tokio::test(flavor = "multi_thread")]
    async fn a_copied_directory_is_started_only_as_its_own_member() {
        let mut group = Group::bootstrapped(&etcd(), 3, "").await;
        (1..=3).for_each(|member| group.crash(member));
        group.shell("rm -r m2.etcd; cp -a m1.etcd m2.etcd");
        let plan = group.explained("m2.etcd m1.etcd m3.etcd");
        assert_has(&plan, "m2.etcd and m1.etcd are of one member, m1. Start only m2.etcd");
    }

    /// The log was applied a second time, and the plan advised a restart.
    #[tokio::test(flavor = "multi_thread")]
    async fn a_database_of_a_second_restore_is_doubted() {
        let mut group = Group::started(&etcd(), 1, "").await;
        group.crash(1);
        follow(&mut group, "m1.etcd");
        pay(&group, 3).await;
        group.crash(1);
        assert!(!group.explained("m1.rescued").contains("another restore"));
        group.ctl(&Group::restore_line("stored.db", "second".as_ref()));
        group.shell(&format!("cp second/{DATABASE} m1.rescued/{DATABASE}"));
        let plan = group.explained("m1.rescued");
        assert_has(&plan, "database of another restore");
        assert!(!group.restart_is_enough("m1.rescued"));
    }

    /// The plan allowed to start the third member as it was, which then overwrote the other two.
    #[tokio::test(flavor = "multi_thread")]
    async fn after_a_restore_no_untouched_directory_is_started() {
        let old = Group::started(&etcd(), 1, "").await;
        let mut group = Group::new(&etcd(), 3, "");
        old.ctl(&format!("snapshot save {}", group.path("old.db").display()));
        for member in [1, 2] {
            let flags = group.spec().restore_flags(member - 1).join(" ");
            group.ctl(&format!("snapshot restore old.db {AS_ETCD} {flags}"));
            group.start(member);
        }
        for member in [1, 2] {
            group.put(member, "later", "1").await;
        }
        [1, 2].into_iter().for_each(|member| group.crash(member));
        let plan = group.explained("m1.etcd m2.etcd");
        assert_has(&plan, "An old directory of m3 can overwrite newer writes");
    }

    /// etcd makes an empty database before it fails. The log alone lacks the restored keys.
    #[tokio::test(flavor = "multi_thread")]
    async fn an_empty_database_beside_a_restored_log_is_refused() {
        let mut group = Group::started(&etcd(), 1, "").await;
        group.crash(1);
        follow(&mut group, "m1.etcd");
        group.put(1, "later", "1").await;
        group.crash(1);
        fs::remove_file(group.path("m1.rescued").join(DATABASE)).unwrap();
        group.start_on(1, &group.path("m1.rescued"));
        testkit::wait_for("the end of etcd", || !group.is_running(1));
        group.refuses("snapshot save --data-dir m1.rescued again.db", "empty database");
    }

    /// etcd 3.4 then sends no event for the deletion, which looked like another history.
    #[tokio::test(flavor = "multi_thread")]
    async fn a_compaction_of_a_stopped_members_last_deletion_is_no_other_history() {
        assert_majority_after_compaction_of("del first").await;
        assert_majority_after_compaction_of("del first\nput renamed 1").await;
    }

    async fn assert_majority_after_compaction_of(operations: &str) {
        let mut group = Group::started(&etcd(), 3, "").await;
        // An election can lose the transaction. A second one makes no new revision.
        let line = format!(
            "printf 'version(\"first\") > \"0\"\n\n{operations}\n\n\n' | \
             ETCDCTL_ENDPOINTS={} raft-ctl txn -w json || true",
            group.url(3)
        );
        let deleted: serde_json::Value =
            testkit::wait_for("the deletion", || serde_json::from_str(&group.shell(&line)).ok());
        group.ctl(&format!("snapshot save stored.db --endpoints {}", group.url(3)));
        group.crash(3);
        group.put(1, "later", "1").await;
        let (url, revision) = (group.url(1), &deleted["header"]["revision"]);
        group.compact(&format!("{revision} --physical --endpoints {url}"));
        let plan = group.explained(&format!("m3.etcd --endpoints {url} --dial-timeout 60s"));
        assert_has(&plan, "A majority of the members runs");
    }

    /// The force of etcd 3.4 drops an entry that its database has applied. The log alone then led to
    /// other revisions, and so to other results of the later transactions.
    #[tokio::test(flavor = "multi_thread")]
    async fn the_database_of_a_forced_member_counts_before_its_log() {
        let mut group = Group::started(&etcd(), 1, "").await;
        group
            .shell(r"printf '\nput last 1\n\n\n' | raft-ctl txn; raft-ctl snapshot save stored.db");
        group.crash(1);
        group.start_with(1, &group.path("m1.etcd"), "--force-new-cluster");
        group.put(1, "later", "1").await;
        let revision = group.json("get later")["header"]["revision"].clone();
        group.ctl("snapshot save stored-again.db");
        group.crash(1);
        let saved_revision = |flags: &str| {
            group.shell("rm -f rescued.db");
            group.ctl(&format!("snapshot save --data-dir m1.etcd {flags} rescued.db"));
            group.json("recover get rescued.db later")["kvs"][0]["mod_revision"].clone()
        };
        assert_eq!(saved_revision(""), revision);
        // The member's own backup was refused, because the log lacks one of its writes.
        fs::remove_file(group.path("m1.etcd").join(DATABASE)).unwrap();
        assert_eq!(saved_revision("--backup stored-again.db"), revision);
    }

    /// After its restart, etcd 3.4 applies the refused put. The log alone has lower revisions then.
    #[tokio::test(flavor = "multi_thread")]
    async fn a_restart_after_a_disarmed_alarm_is_not_replayed_with_a_promise() {
        let mut group = Group::started(&etcd(), 1, "").await;
        group.ctl("snapshot save stored.db");
        for flags in ["--quota-backend-bytes=1", ""] {
            group.crash(1);
            group.start_with(1, &group.path("m1.etcd"), flags);
            group.read(0).await;
            group.refuses("put refused 1", "space exceeded");
        }
        group.shell("raft-ctl alarm disarm; raft-ctl snapshot save disarmed.db");
        group.crash(1);
        group.start(1);
        let revision = group.put(1, "later", "1").await;
        group.ctl("snapshot save later.db");
        group.crash(1);
        assert_eq!(
            group.json("recover plan m1.etcd")["survivors"][0]["member"]["revision"],
            revision
        );
        fs::remove_file(group.path("m1.etcd").join(DATABASE)).unwrap();
        assert_eq!(group.json("recover plan m1.etcd")["hasEveryAcknowledgedWrite"], false);
    }

    /// etcd 3.4 removes the alarm from its database, but keeps the index of the deletion before it.
    #[tokio::test(flavor = "multi_thread")]
    async fn a_backup_after_a_disarmed_alarm_gets_no_refused_write() {
        let mut group = Group::started(&etcd(), 1, "").await;
        group.ctl("snapshot save stored.db");
        for flags in ["--quota-backend-bytes=1", ""] {
            group.crash(1);
            group.start_with(1, &group.path("m1.etcd"), flags);
            group.read(0).await;
            group.refuses("put refused 1", "space exceeded");
        }
        group.ctl("del first");
        group.refuses("put refused 2", "space exceeded");
        group.shell("raft-ctl alarm disarm; raft-ctl snapshot save disarmed.db");
        pay(&group, 2).await;
        let expected = group.read(0).await.kvs;
        group.crash(1);
        fs::copy(group.path("disarmed.db"), group.path("m1.etcd").join(DATABASE)).unwrap();
        follow(&mut group, "m1.etcd");
        assert_eq!(group.read(0).await.kvs, expected);
    }

    /// Its oldest value is also in the new log, which once hid all others.
    #[tokio::test(flavor = "multi_thread")]
    async fn a_foreign_database_with_more_keys_than_the_log_is_named() {
        let mut old = with_some_pages().await;
        old.ctl("snapshot save all.db");
        old.crash(1);
        let mut new = Group::started(&etcd(), 1, "--initial-cluster-token=other").await;
        new.crash(1);
        fs::copy(old.path("m1.etcd").join(DATABASE), new.path("m1.etcd").join(DATABASE)).unwrap();
        assert_has(&new.explained("m1.etcd"), "keys from before the log");
    }

    /// Starts a member with twenty keys that fill some pages.
    async fn with_some_pages() -> Group {
        let group = Group::started(&etcd(), 1, "").await;
        group.shell(
            r"for n in $(seq 20); do printf '\nput paid/%s/ %0500d\n\n\n' $n 1 | raft-ctl txn; done",
        );
        group
    }

    /// Stops the member, and changes each page of its database that has a certain key.
    fn change_page(group: &mut Group, change: fn(&mut [u8])) {
        const PAGE_BYTES: usize = 4096;
        group.ctl("snapshot save stored.db");
        group.crash(1);
        edit(&group.path("m1.etcd").join(DATABASE), |database| {
            let has_key = |page: &&mut [u8]| page.windows(7).any(|bytes| bytes == b"paid/5/");
            database.chunks_mut(PAGE_BYTES).filter(has_key).for_each(change);
        });
    }

    /// Leaves a valid page, as `bbolt surgery` does. Header and elements have 16 bytes each.
    fn drop_last_row(page: &mut [u8]) {
        page[10] -= 1;
        let data = 16 + 16 * usize::from(page[10]);
        page.copy_within(data + 16.., data);
        for element in page[16..data].chunks_mut(16) {
            let position = u32::from_le_bytes(element[4..8].try_into().unwrap());
            element[4..8].copy_from_slice(&(position - 16).to_le_bytes());
        }
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_key_from_before_a_compaction_comes_back_from_the_whole_log() {
        let mut group = with_some_pages().await;
        let revision = group.json("put later 1")["header"]["revision"].clone();
        group.ctl(&format!("compaction {revision} --physical"));
        change_page(&mut group, drop_last_row);
        assert_has(&group.ctl("snapshot save --data-dir m1.etcd rescued.db"), "other keys");
        assert_eq!(group.json("recover get rescued.db paid/ --prefix")["count"], 20);
    }

    /// etcd panics if the next page is in use.
    #[tokio::test(flavor = "multi_thread")]
    async fn a_page_that_claims_the_next_one_needs_a_restore() {
        let mut group = with_some_pages().await;
        // The page is then not the last one of the file.
        group.ctl("defrag");
        change_page(&mut group, |page| page[12] += 1);
        let plan = group.explained("m1.etcd");
        assert_has(&plan, "overlapping pages");
        assert_has(&plan, "snapshot restore");
    }

    /// A new member would get the log from its first entry, and no snapshot.
    #[tokio::test(flavor = "multi_thread")]
    async fn a_restored_member_without_its_snap_file_is_not_restarted() {
        let mut group = Group::started(&etcd(), 1, "").await;
        group.crash(1);
        follow(&mut group, "m1.etcd");
        group.crash(1);
        group.shell("rm m1.rescued/member/snap/*.snap");
        let plan = group.explained("m1.rescued");
        assert_has(&plan, "the log without the restored keys");
        assert_has(&plan, "snapshot restore");
    }

    /// The number of rows in a page has no checksum.
    #[tokio::test(flavor = "multi_thread")]
    async fn a_missing_revision_is_damage() {
        let mut group = with_some_pages().await;
        change_page(&mut group, drop_last_row);
        assert_has(&group.ctl("snapshot save --data-dir m1.etcd rescued.db"), "it lacks revision");
        assert_eq!(group.json("recover get rescued.db paid/ --prefix")["count"], 20);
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
        assert_has(&group.explained("m1.rescued rescued.db"), "best guess");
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
        let plan = group.explained("m1.rescued");
        assert_has(&plan, "it lacks the put of entry");
        assert!(!group.restart_is_enough("m1.rescued"));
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

#[tokio::test(flavor = "multi_thread")]
async fn a_snap_file_that_the_log_does_not_cover_needs_a_restore() {
    let mut group = Group::started(&etcd(), 1, "--snapshot-count=20").await;
    pay(&group, 30).await;
    group.crash(1);
    assert!(group.restart_is_enough("m1.etcd"));
    // As if the file with the snapshot's entry, number 21, had been deleted.
    group.shell("cd m1.etcd/member/wal; mv *.wal 0000000000000001-0000000000000018.wal");
    assert_has(&group.explained("m1.etcd"), "so etcd cannot start");
    follow(&mut group, "m1.etcd");
    assert_eq!(
        group.read(0).await.kvs.iter().filter(|it| it.key.starts_with(b"paid/")).count(),
        30
    );
}

/// These clusters have one id, so they look like members that have applied different entries.
#[tokio::test(flavor = "multi_thread")]
async fn no_majority_of_differing_members_gives_a_good_backup() {
    let mut groups = Vec::new();
    for writes in [5, 5, 3, 3] {
        let group = Group::started(&ours(), 1, "").await;
        pay(&group, writes).await;
        groups.push(group);
    }
    for (named, doubtful) in groups.windows(3).zip(["rev-7.db.doubtful", "rev-5.db.doubtful"]) {
        let endpoints = Vec::from_iter(named.iter().map(|group| group.url(1))).join(",");
        let line = format!("ETCDCTL_ENDPOINTS={endpoints} raft-ctl backup --once --dir backups");
        let text = named[0].shell(&format!("{line} 2>&1 || ls backups"));
        assert_has(&text, "different revisions after the same writes");
        assert_has(&text, doubtful);
    }
}

/// With the workaround of etcd-io/etcd#11949, etcd takes an empty database for its newest snapshot.
#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_went_on_with_an_empty_database_gets_no_promise() {
    let mut group = Group::started(&etcd(), 1, "--snapshot-count=20").await;
    pay(&group, 30).await;
    group.wait_for_output(1, "saved snapshot");
    group.crash(1);
    group.shell("rm m1.etcd/member/snap/db");
    group.start(1);
    testkit::wait_for("the end of etcd", || !group.is_running(1));
    group.shell(r#"cd m1.etcd/member/snap; for snap in *.snap; do cp db "${snap##*-}.db"; done"#);
    group.start(1);
    pay(&group, 1).await;
    group.crash(1);
    let plan = group.explained("m1.etcd");
    assert_has(&plan, "This is a best guess");
    assert_has(&plan, "can have acknowledged transactions that fail on the right keys");
}

#[tokio::test(flavor = "multi_thread")]
async fn no_restart_is_advised_with_a_backup_in_the_place_of_the_copy() {
    let mut group = Group::started(&ours(), 1, "").await;
    pay(&group, 1).await;
    group.crash(1);
    group.shell("mkdir -p m1.etcd/member/snap; cp stored.db m1.etcd/member/snap/db");
    assert_eq!(group.json("recover plan m1.etcd")["restartIsEnough"], false);
}

/// The same files result if etcd has skipped a put after its log was deleted.
#[tokio::test(flavor = "multi_thread")]
async fn a_value_that_differs_without_a_lost_page_gives_a_best_guess() {
    let mut group = Group::started(&etcd(), 1, "").await;
    group.put(1, "secret", "value-1").await;
    pay(&group, 1).await;
    group.crash(1);
    group.shell("LC_ALL=C sed -i s/value-1/value-2/g m1.etcd/member/snap/db");
    let plan = group.explained("m1.etcd");
    assert_has(&plan, "unexplained values");
    assert_has(&plan, "This is a best guess");
}

/// The plan ranked the newest backup, but its command took the oldest one with that revision.
#[tokio::test(flavor = "multi_thread")]
async fn of_two_backups_with_one_revision_the_newer_one_is_restored() {
    let mut group = Group::started(&ours(), 1, "").await;
    group.shell("raft-ctl backup --once; raft-ctl role add later; raft-ctl backup --once");
    group.crash(1);
    follow(&mut group, "backups");
    group.read(0).await;
    assert_has(&group.ctl("role list"), "later");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_snapshot_that_was_saved_by_hand_among_the_backups_counts() {
    let group = Group::started(&ours(), 1, "").await;
    group.shell("raft-ctl backup --once; raft-ctl put a 1; raft-ctl snapshot save backups/own.db");
    assert_eq!(group.json("recover plan backups")["choice"], "backups/own.db");
}
