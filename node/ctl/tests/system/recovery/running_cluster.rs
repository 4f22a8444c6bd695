//! The plan beside a cluster that answers at `--endpoints`.

use std::fs;

use super::group::{AS_ETCD, Group, assert_has, etcd, ours};
use super::operator;
use super::repairs::pay;
use super::rescue_of_etcd::DATABASE;

/// Kills one of three members, and replaces its directory by a restore of `old.db`.
fn restore_with_old_ids(group: &mut Group, member: usize) {
    group.crash(member);
    let flags = group.spec().first(3).restore_flags(member - 1).join(" ");
    group.shell(&format!(
        "rm -r m{member}.etcd
         raft-ctl snapshot restore old.db {AS_ETCD} {flags} --data-dir m{member}.etcd"
    ));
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
    assert_has(&group.ctl(&line), "do not start m1.etcd");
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
    let plan = group.explained("m1.etcd m2.etcd m3.etcd");
    assert_has(&plan, "do not start m1.etcd");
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
    assert_has(&group.explained(&format!("m3.etcd {both}")), "does not continue");
    other.crash(1);
    let plan = |more: &str| {
        let url = group.url(1);
        group.explained(&format!("m3.etcd {more} --endpoints {url} --dial-timeout 60s"))
    };
    assert_has(&plan("later.db"), "has the newest change of a key");
    let foreign = other.path("stored.db").display().to_string();
    assert_has(&plan(&foreign), &format!("lacks the newest change of {foreign}"));
    let line = format!("recover plan later.db --endpoints {} --dial-timeout 60s", group.url(1));
    assert_eq!(group.json(&line)["commands"], serde_json::json!([]));
    fs::copy(group.path("later.db"), group.path("m3.etcd").join(DATABASE)).unwrap();
    assert_has(&plan(""), "its keys were not compared");
    let revision = group.put(1, "later", "2").await;
    group.compact(&format!("{revision} --endpoints {}", group.url(1)));
    assert_has(&plan("later.db"), "newest change of later.db, or has compacted it");
}

fn with_endpoints(group: &Group, arguments: &str) -> serde_json::Value {
    let endpoints = Vec::from_iter(group.members().map(|member| group.url(member))).join(",");
    group.plan_by_shell(&format!("raft-ctl recover plan {arguments} --endpoints {endpoints}"))
}

/// The only step was to end the alarm, and the member went on serving its wrong value.
#[tokio::test(flavor = "multi_thread")]
async fn a_member_with_other_keys_is_replaced() {
    let mut group = Group::started(&etcd(), 3, "--strict-reconfig-check=false").await;
    group.put(1, "balance", "value-1").await;
    group.put(1, "later", "1").await;
    // This stores the value in the database.
    group.ctl(&format!("snapshot save stored.db --endpoints {}", group.url(1)));
    group.crash(1);
    group.shell(&format!("LC_ALL=C sed -i s/value-1/value-2/g m1.etcd/{DATABASE}"));
    group.start(1);
    group.put(1, "later", "2").await;

    let plan = with_endpoints(&group, "m2.etcd");
    assert_eq!(plan["causes"][0]["subject"], "m1", "{plan:#}");
    operator::follow(&mut group, &plan);
    assert_eq!(group.started_members(), [2, 3]);
    let next = group.plan_by_shell(plan["steps"][1]["commands"][0].as_str().unwrap());
    operator::follow(&mut group, &next);
    assert_has(&group.ctl(&format!("get balance --endpoints {}", group.url(1))), "value-1");
}

/// The second plan asked to remove a member, although only the sound ones were left.
#[tokio::test(flavor = "multi_thread")]
async fn a_replacement_that_is_half_done_removes_no_further_member() {
    let mut group = Group::started(&ours(), 3, "--strict-reconfig-check=false").await;
    group.crash(3);
    let first = with_endpoints(&group, "m3.etcd --members m3");
    for step in &first["steps"].as_array().unwrap()[..2] {
        group.repeat(step["commands"][0].as_str().unwrap());
    }
    assert!(!with_endpoints(&group, "m3.etcd")["steps"].to_string().contains("member remove"));
    let second = with_endpoints(&group, "m3.etcd m3.etcd/member.old");
    assert_has(&second["steps"].to_string(), "member add m3 --peer-urls unix://localhost:3");
    operator::follow(&mut group, &second);
    assert_eq!(group.started_members(), [1, 2, 3]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_does_not_serve_is_named_and_the_commands_keep_the_user() {
    let mut group = Group::started(&ours(), 3, "--bcrypt-cost=4").await;
    group.crash(3);
    let plan = with_endpoints(&group, "m1.etcd --user root:secret");
    assert_has(&plan["warnings"].to_string(), &format!("{} does not serve", group.url(3)));
    let replacement = with_endpoints(&group, "m1.etcd --members m3 --user root:secret").to_string();
    assert_has(&replacement, "--peer-urls unix://localhost:3 --user root");
    assert!(!replacement.contains("secret"), "{replacement}");
}

/// The plan called a working learner silent, and had no step for a member that runs but does not serve.
#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_runs_and_does_not_serve_gets_a_step() {
    let mut group = Group::started(&ours(), 3, "--strict-reconfig-check=false").await;
    let endpoints = group.running_urls();
    let line = format!("recover plan m3.etcd --endpoints {endpoints} --dial-timeout 5s");
    group.partition(&[3]);
    group.put(1, "later", "1").await;
    assert_has(&group.ctl(&line), "stop only the member that does not serve");

    group.crash(3);
    group.partition(&[]);
    let peer_url = group.peer_url(3);
    let id = group.shell("rm -r m3.etcd; raft-ctl member list | grep m3 | cut -d , -f 1");
    group.shell(&format!("raft-ctl member remove {}", id.trim()));
    group.shell(&format!("raft-ctl member add m3 --peer-urls {peer_url} --learner"));
    group.start_with(3, &group.data_dir(3), "--initial-cluster-state=existing");
    testkit::wait_for("the learner", || group.ctl("member list").contains("started, m3"));
    let plan = group.ctl(&line);
    assert_has(&plan, "member promote --name m3");
    assert!(!plan.contains("does not serve"), "{plan}");
}
