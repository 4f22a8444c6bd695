//! `recover test` states the time and the loss of a restore; `recover save` gives a plain snapshot.

use std::fs;

use super::group::{Group, assert_has, ours};

#[tokio::test(flavor = "multi_thread")]
async fn a_test_states_the_loss_beside_its_objective() {
    let group = Group::started(&ours(), 1, "").await;
    group.put(1, "/registry/secrets/a", "k8s:enc:aescbc:v1:key1:text").await;
    group.ctl("snapshot save bare.db");
    assert_eq!(group.json("recover test bare.db --data-loss 1s --record same")["lossSeconds"], 0.0);
    group.put(1, "later", "1").await;

    let old = "recover test bare.db --taken-at 2020-01-01T00:00:00Z";
    group.refuses(&format!("{old} --data-loss 24h --record old"), "more than --data-loss");
    group.refuses(&format!("{old} --recovery-time 1ns --record slow"), "--recovery-time");
    group.refuses("recover test bare.db --data-loss 24h --record bare", "give --taken-at");
    let record = group.json(&format!("{old} --recovery-time 1h --record good"));
    assert!(record["passed"] == true && record["revisionsBehind"] == 1, "{record}");
    assert_has(record["serverVersion"].as_str().unwrap(), "Raftlab");
    assert_has(&fs::read_to_string(group.path("good.html")).unwrap(), "EncryptionConfiguration");
}

/// Regression: a nightly test whose endpoints were wrong or down compared nothing, and passed.
#[tokio::test(flavor = "multi_thread")]
async fn a_test_passes_without_a_cluster_only_on_request() {
    let mut group = Group::started(&ours(), 1, "").await;
    group.ctl("snapshot save bare.db");
    group.crash(1);
    group.refuses("recover test bare.db --record down", "Restore test: result unknown");
    let record = group.json("recover test bare.db --record alone --without-cluster");
    assert!(record["passed"] == true && record["compared"] == false, "{record}");
    assert_eq!(record["restoredKeys"], 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_saved_backup_is_a_snapshot_with_its_time() {
    let group = Group::started(&ours(), 1, "").await;
    group.ctl("backup --once");
    assert!(group.json("recover save backups plain.db")["takenAt"].is_string());
    assert_eq!(group.json("snapshot status plain.db")["revision"], 2);
    group.refuses("recover save backups plain.db", "plain.db exists");
    assert!(group.json("recover save plain.db copy.db")["takenAt"].is_null());
}
