//! `lock`, `elect` and `lease keep-alive` when their member is cut off, and when their lease ends.

use rustix::process::Signal;
use testkit::{Process, wait_for};

use crate::recovery::group::{Group, assert_has, ours};

#[tokio::test(flavor = "multi_thread")]
async fn a_lock_is_kept_and_passed_on_while_the_first_endpoint_is_cut_off() {
    let group = Group::started(&ours(), 3, "").await;
    let leader = group.leader();
    let follower = leader % 3 + 1;
    let endpoints = format!("--endpoints {},{}", group.url(follower), group.url(leader));
    let start = |line: &str| Process::start(&mut group.command(&format!("{endpoints} {line}")));
    let mut holder = start("lock job");
    holder.wait_for_output("job/");
    let observer = start("elect -l job");
    observer.wait_for_output("job/");
    let waiter = start("lock job");
    wait_for("the key of the waiter", || group.json("get job/ --prefix")["count"] == 2);
    let lease = group.json("lease grant 10")["ID"].as_i64().unwrap();
    let keeper = start(&format!("lease keep-alive {lease:x}"));
    keeper.wait_for_output("keepalived");

    group.partition(&[follower]);
    let at_leader = format!("--endpoints {}", group.url(leader));
    group.put(leader, "other", "1").await;
    group.ctl(&format!("{at_leader} compaction {}", group.put(leader, "other", "2").await));
    // These renewals take longer than the leases live.
    wait_for("four more renewals", || keeper.output().matches("keepalived").count() > 4);
    assert!(holder.is_running(), "{}", holder.output());
    assert_eq!(waiter.output(), "");
    holder.signal(Signal::INT);
    assert!(holder.wait_for_exit().success(), "{}", holder.output());
    waiter.wait_for_output("job/");
    observer.wait_for_output(waiter.output().trim());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_command_that_loses_its_lock_gets_a_warning() {
    let group = Group::started(&ours(), 1, "").await;
    let script =
        "raft-ctl lease revoke ${ETCD_LOCK_KEY#job/}; while [ -e running ]; do sleep 0.1; done";
    group.shell("touch running");
    let mut holder = Process::start(group.command("lock job -- sh -c").arg(script));
    holder.wait_for_output("the lock is lost");
    group.shell("rm running");
    assert!(holder.wait_for_exit().success(), "{}", holder.output());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_ttl_of_zero_means_a_minute() {
    let group = Group::started(&ours(), 1, "").await;
    let line =
        "raft-ctl lock --ttl 0 job -- sh -c 'raft-ctl lease timetolive ${ETCD_LOCK_KEY#job/}'";
    assert_has(&group.shell(line), "TTL(60s)");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lock_whose_key_is_deleted_gets_a_warning_at_the_end() {
    let group = Group::started(&ours(), 1, "").await;
    let line = "raft-ctl lock job -- sh -c 'raft-ctl del $ETCD_LOCK_KEY' 2>&1";
    assert_has(&group.shell(line), "the lock was gone");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_candidate_without_its_key_is_not_elected() {
    let group = Group::started(&ours(), 1, "").await;
    group.ctl("put job/first a");
    let mut candidate = Process::start(&mut group.command("elect job b"));
    wait_for("the key of the candidate", || group.json("get job/ --prefix")["count"] == 2);
    group.ctl("del job/ --prefix");
    candidate.wait_for_output("not elected");
    assert!(!candidate.wait_for_exit().success());
}
