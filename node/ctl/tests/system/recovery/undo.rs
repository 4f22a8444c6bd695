//! The book's commands find a deletion in a backup and undo it.

use super::group::{Group, assert_has, book, ours};

#[tokio::test(flavor = "multi_thread")]
async fn an_undo_writes_only_what_was_asked_for() {
    let group = Group::started(&ours(), 1, "").await;
    let _recorder = group.record("");
    let [living, ended] = ["living", "ended"].map(|key| {
        let id = group.ctl("lease grant 5000").split(' ').nth(1).unwrap().to_owned();
        group.ctl(&format!("put orders/{key} old --lease {id}"));
        id
    });
    group.put(1, "orders/changed", "old").await;
    while group.put(1, "orders/plain", "old").await < 41 {}
    group.shell(&format!(
        "raft-ctl del --prefix orders/; raft-ctl lease revoke {ended}; raft-ctl del first
         raft-ctl put orders/changed new; raft-ctl put orders/new new"
    ));
    let revision = group.wait_until_recorded("backups").await;
    group.ctl(&format!("compaction {revision}"));
    let run = |heading| group.shell(&book("undo.md", heading));
    let seen = run("Look into a backup");
    for words in ["42, delete \"orders/plain\"", "orders/plain\nold", "added \"orders/new\""] {
        assert_has(&seen, words);
    }
    let keys = || group.ctl("get '' --prefix").replace("orders/", "").replace('\n', " ");
    assert_has(&run("From a backup"), &format!("--apply --previewed {revision}"));
    assert_eq!(keys(), "changed new new new ");

    let mistyped = group.shell("raft-ctl recover undo backups /orders/ --to-revision 41 2>&1");
    assert_has(&mistyped, "begins with \"/orders/\". Check the prefix");

    let undo = |flags: &str| {
        group.ctl(&format!("recover undo backups orders/ --to-revision 41 --apply {flags}"))
    };
    assert_has(&undo(""), "skip \"orders/ended\": its lease has ended");
    assert_eq!(keys(), "changed new living old new new plain old ");
    group.put(1, "orders/changed", "newer").await;
    undo(&format!("--overwrite --delete-new --previewed {revision}"));
    assert_eq!(keys(), "changed newer living old plain old ");
    undo("--overwrite --without-ended-leases");
    assert_eq!(group.ctl("lease list"), format!("found 1 leases\n{living}\n"));
    group.ctl(&format!("lease revoke {living}"));
    assert_eq!(keys(), "changed old ended old plain old ");

    assert_has(&run("Restore a moment"), "up to revision 41");
    assert_has(&run("Test a restore"), "Restore test passed");
    // All keys have changed since this revision, and it is compacted.
    group.refuses("recover test backups --to-revision 41", "no key was compared");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_value_that_is_too_large_does_not_stop_the_other_keys() {
    let mut group = Group::started(&ours(), 1, "").await;
    group.put(1, "o/big", &"v".repeat(5_000)).await;
    group.put(1, "o/huge", &"v".repeat(1_000_000)).await;
    for number in 0..40 {
        group.put(1, &format!("o/z{number}"), "1").await;
    }
    group.ctl("snapshot save old.db");
    group.ctl(&Group::restore_line("old.db", "small".as_ref()));
    group.start_with(1, &group.path("small"), "--max-request-bytes=4000");
    group.put(1, "started", "1").await;
    group.ctl("del o/ --prefix");
    group.refuses("recover undo old.db o/ --apply", "too large: 2; keys written: 40");
    assert_has(&group.ctl("get o/z9"), "o/z9\n1");
}

/// Regression: with wrong `--endpoints`, the keys of one cluster replaced those of another.
#[tokio::test(flavor = "multi_thread")]
async fn an_undo_writes_to_another_cluster_only_on_request() {
    let group = Group::started(&ours(), 1, "").await;
    group.put(1, "orders/1", "production").await;
    group.ctl("snapshot save keys.db");
    // It has the same id, and creates `orders/1` at the same revision.
    let other = Group::started(&ours(), 1, "").await;
    other.put(1, "orders/1", "staging").await;
    other.ctl("del first");

    let undo = format!("recover undo keys.db orders/ --overwrite --endpoints {}", other.url(1));
    assert_has(&group.ctl(&undo), "Warning: the backup is from another cluster");
    group.refuses(&format!("{undo} --apply"), "--accept-other-cluster");
    assert_eq!(other.ctl("get orders/1"), "orders/1\nstaging\n");
    group.ctl(&format!("{undo} --apply --accept-other-cluster"));
    assert_eq!(other.ctl("get orders/1"), "orders/1\nproduction\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_that_was_restored_from_an_older_backup_takes_an_undo() {
    let group = Group::started(&ours(), 1, "").await;
    group.ctl("snapshot save older.db");
    while group.put(1, "orders/1", "paid").await < 9 {}
    group.ctl("snapshot save newer.db");
    for revisions in ["", "--bump-revision 1000 --mark-compacted"] {
        let restored =
            group.restored(&ours(), &format!("older.db --initial-cluster-token new {revisions}"));
        for key in ["a", "b", "first"] {
            restored.put(1, key, "after the restore").await;
        }
        let undo = format!("recover undo newer.db orders/ --apply --endpoints {}", restored.url(1));
        assert_has(&group.ctl(&undo), "keys written: 1");
    }
}
