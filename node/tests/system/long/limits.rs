//! The memory of members, and the waits of other clients, beside the worst requests.

use std::time::Duration;

use etcd_api::etcdserverpb::kv_client::KvClient;
use etcd_api::etcdserverpb::{CompactionRequest, PutRequest};
use futures_util::future::join_all;
use rustix::process::{Pid, Resource, Rlimit, prlimit};
use testkit::long::length;
use testkit::{Programs, free_ports, raft_node};

use crate::gateway::member::Member;
use crate::worst_requests::{Attacked, TABLE, Worst};

const MEGABYTES: usize = 200;

/// A wait that needs no comparison with etcd.
const SHORT_WAIT: Duration = Duration::from_millis(100);

/// The wait of a client that gets an error.
const NEVER_SERVED: Duration = Duration::MAX;

fn peak_mebibytes(member: &Member) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{}/status", member.process.id())).unwrap();
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:")).unwrap();
    line.split_whitespace().next().unwrap().parse::<u64>().unwrap() / 1024
}

/// Returns the median of the second client's longest waits.
async fn median_wait(
    cluster: &mut Attacked,
    row: (Worst, Option<&str>),
    is_ours: bool,
) -> Duration {
    let mut waits = Vec::new();
    for run in 0..length(1, 5) {
        if row.0 == Worst::DeletionOfAll && run > 0 {
            cluster.fill().await;
        }
        waits.push(match is_ours {
            true => cluster.check(row).await,
            false => cluster.suffer(row.0).await.1.unwrap_or_else(|status| {
                println!("{:?}: on etcd the second client fails: {}", row.0, status.message());
                NEVER_SERVED
            }),
        });
    }
    waits.sort();
    waits[waits.len() / 2]
}

pub(super) async fn worst_requests() {
    let mut ours = Attacked::start(raft_node().as_ref(), MEGABYTES).await;
    for member in &ours.members {
        let limit = Rlimit { current: Some(1 << 30), maximum: Some(1 << 30) };
        prlimit(Some(Pid::from_child(&member.process)), Resource::Data, limit).unwrap();
    }
    let mut long_waits = Vec::new();
    for row in TABLE {
        let wait = median_wait(&mut ours, row, true).await;
        let peaks: Vec<_> = ours.members.iter().map(peak_mebibytes).collect();
        println!("{:?}: the second client waits {wait:.0?}; peaks so far {peaks:?} MiB", row.0);
        long_waits.extend((wait >= SHORT_WAIT).then_some((row, wait)));
    }
    drop(ours);
    if long_waits.is_empty() {
        return;
    }
    // etcd would perform the requests that are refused here, with up to 25 GB of memory.
    assert!(long_waits.iter().all(|((_, refusal), _)| refusal.is_none()), "{long_waits:?}");
    let mut etcd = Attacked::start(&Programs::find().etcd, MEGABYTES).await;
    let mut too_slow = Vec::new();
    for (row, wait) in long_waits {
        let on_etcd = median_wait(&mut etcd, row, false).await;
        if on_etcd == NEVER_SERVED {
            continue;
        }
        let ratio = wait.div_duration_f64(on_etcd);
        println!("{:?}: {ratio:.2} times the wait on etcd, {on_etcd:.0?}", row.0);
        too_slow.extend((ratio > 1.5).then_some(row.0));
    }
    assert_eq!(too_slow, []);
}

pub(super) async fn large_puts() {
    let members = Member::cluster(raft_node().as_ref(), &free_ports(6), &[]).await;
    let client = KvClient::new(members[0].channel().await);
    let write = async |key: usize| {
        let mut client = client.clone();
        for round in 1..=1_000 {
            let (name, value) = (format!("key-{key}").into(), vec![7; 100_000].into());
            let put = client.put(PutRequest { key: name, value, ..PutRequest::default() }).await;
            let revision = put.unwrap().into_inner().header.unwrap().revision;
            if key == 0 && round % 100 == 0 {
                client.compact(CompactionRequest { revision, physical: false }).await.unwrap();
            }
        }
    };
    join_all((0..10).map(write)).await;
    let peaks: Vec<_> = members.iter().map(peak_mebibytes).collect();
    println!("10,000 puts of 100 kB: the members have used at most {peaks:?} MiB");
    assert!(peaks.iter().all(|peak| *peak < 400));
}
