//! Tests sequences of operations of every kind on real processes: the
//! clients follow their settings, and the history is complete.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use lab_check::{EarlierEvents, MinimumCases, checks_of_window};
use lab_protocol::mix::{GUARDED, LEASED, LISTS, LOCKS, REGISTERS, SETS, TRANSACTION_KEYS};
use lab_protocol::state::LabState;
use lab_protocol::{
    Call, ClientNo, Command, Endpoints, Event, Judgement, MemberNo, MixSpec, Numbered, OpId,
    Shares, TxnOp, WorkloadSpec,
};
use testkit::eventually;

use crate::test_cluster::TestCluster;

async fn run_mix(cluster: &TestCluster, sequences: MixSpec) {
    let spec = WorkloadSpec { sequences, ..WorkloadSpec::idle() };
    cluster.run(Command::SetWorkload { spec }).await;
}

/// Stops the workload and waits for all open operations.
async fn stop_workload(cluster: &mut TestCluster) {
    run_mix(cluster, MixSpec::idle()).await;
    cluster.follow_until("every answer", |events, _| open_operations(events).is_empty()).await;
}

/// Operations that have not returned.
fn open_operations(events: &[Arc<Numbered>]) -> BTreeSet<OpId> {
    let mut open = BTreeSet::new();
    for numbered in events {
        match &numbered.event {
            Event::Invoked { op, .. } => _ = open.insert(*op),
            Event::Returned { op, .. } => _ = open.remove(op),
            _ => {}
        }
    }
    open
}

fn calls(events: &[Arc<Numbered>]) -> impl Iterator<Item = (ClientNo, MemberNo, &Call)> {
    events.iter().filter_map(|numbered| match &numbered.event {
        Event::Invoked { client, member, call, .. } => Some((*client, *member, call)),
        _ => None,
    })
}

/// The keys and values that a call writes.
fn written(call: &Call) -> Vec<(&str, &str)> {
    match call {
        Call::Put { key, value } => vec![(key, value)],
        Call::Txn { then, .. } => then
            .iter()
            .filter_map(|op| match op {
                TxnOp::Put { key, value, .. } => Some((key.as_str(), value.as_str())),
                TxnOp::Range { .. } | TxnOp::Delete { .. } => None,
            })
            .collect(),
        _ => vec![],
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn sequences_of_every_kind_are_recorded_and_valid() {
    let mut cluster = TestCluster::idle(7, 400).await;
    let shares = Shares { delete: 2, lease: 3, watch: 3, compact: 2, ..Shares::EVERYTHING };
    let endpoints = Endpoints::All;
    run_mix(&cluster, MixSpec { rate: 60, shares, retries: 1, endpoints, ..MixSpec::default() })
        .await;
    let prefixes = [REGISTERS, TRANSACTION_KEYS, SETS, LISTS, LOCKS, GUARDED, LEASED];
    let all_kinds = |events: &[Arc<Numbered>]| {
        let mut seen: BTreeSet<&str> = BTreeSet::new();
        for (_, _, call) in calls(events) {
            for (key, _) in written(call) {
                seen.extend(prefixes.iter().filter(|prefix| key.starts_with(**prefix)));
            }
            match call {
                Call::Delete { .. } => _ = seen.insert("delete"),
                Call::LeaseKeepAlive { .. } => _ = seen.insert("keep-alive"),
                Call::LeaseTimeToLive { .. } => _ = seen.insert("time to live"),
                Call::LeaseRevoke { .. } => _ = seen.insert("revoke"),
                Call::Compact { .. } => _ = seen.insert("compact"),
                _ => {}
            }
        }
        let resumed = events.iter().any(|event| matches!(event.event, Event::WatchResumed { .. }));
        seen.len() == prefixes.len() + 5 && resumed
    };
    cluster.follow_until("sequences of every kind", |events, _| all_kinds(events)).await;
    // The leader crashes, so that some clients must retry.
    let leader = eventually("a leader", async || cluster.state().leader()).await;
    cluster.run(Command::Crash { member: leader }).await;
    let other = |state: &LabState| state.leader().is_some_and(|now| now != leader);
    cluster.follow_until("another leader", |_, state| other(state)).await;
    cluster.run(Command::UndoFaults).await;
    let before = cluster.events.len();
    cluster.follow_until("more calls", |events, _| calls(&events[before..]).count() > 300).await;
    stop_workload(&mut cluster).await;
    let converged = |state: &LabState| lab_check::convergence::converged(state);
    cluster.follow_until("a converged cluster", |_, state| converged(state)).await;
    cluster.run(Command::ReadBack).await;
    let read = |events: &[Arc<Numbered>]| {
        events.iter().filter(|event| matches!(event.event, Event::ReadBack(_))).count() == 3
    };
    cluster.follow_until("the data of three members", |events, _| read(events)).await;

    let mut values: BTreeMap<&str, usize> = BTreeMap::new();
    for (client, _, call) in calls(&cluster.events) {
        assert!(client.runs_sequences(), "{client:?} runs no sequences");
        for (key, value) in written(call) {
            assert!(key.starts_with("w/"));
            *values.entry(value).or_default() += 1;
        }
    }
    let twice: Vec<_> = values.iter().filter(|(_, times)| **times > 1).collect();
    assert!(twice.is_empty(), "every value is written once: {twice:?}");

    let minimum = MinimumCases { operations: 200, of_each_kind: 1 };
    let mut checks = checks_of_window(&EarlierEvents::default(), None, minimum);
    for event in &cluster.events {
        checks.iter_mut().for_each(|check| check.observe(event));
    }
    for check in checks {
        let result = check.verdict();
        assert_eq!(result.judgement, Judgement::Valid, "{}: {}", result.check, result.because);
    }
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn clients_use_only_the_configured_endpoints() {
    let mut cluster = TestCluster::idle(7, 400).await;
    let shares = Shares { register: 1, ..Shares::default() };
    let mix =
        |endpoints| MixSpec { rate: 100, shares, clients: 6, endpoints, ..MixSpec::default() };
    let (m1, m2) = (MemberNo(1), MemberNo(2));
    for (endpoints, expected) in [
        (Endpoints::These([m2].into()), BTreeSet::from([m2])),
        (Endpoints::OneEach, BTreeSet::from([m1, m2, MemberNo(3)])),
    ] {
        let before = cluster.events.len();
        run_mix(&cluster, mix(endpoints)).await;
        cluster.follow_until("some calls", |events, _| calls(&events[before..]).count() > 60).await;
        stop_workload(&mut cluster).await;
        let members: BTreeSet<_> =
            calls(&cluster.events[before..]).map(|(_, member, _)| member).collect();
        assert_eq!(members, expected);
    }
    // A client that knows only one member never reconnects, and fails while the member is down.
    cluster.run(Command::Crash { member: m2 }).await;
    let before = cluster.events.len();
    run_mix(&cluster, mix(Endpoints::OneEach)).await;
    let failed = |events: &[Arc<Numbered>]| {
        let to_m2: BTreeSet<OpId> = events
            .iter()
            .filter_map(|numbered| match &numbered.event {
                Event::Invoked { op, member, .. } if *member == m2 => Some(*op),
                _ => None,
            })
            .collect();
        let ended = events.iter().filter(|numbered| match &numbered.event {
            Event::Returned { op, outcome } => to_m2.contains(op) && !outcome.is_ok(),
            _ => false,
        });
        ended.count() >= 5
    };
    cluster.follow_until("calls that fail", |events, _| failed(&events[before..])).await;
    stop_workload(&mut cluster).await;
    let is_reconnect = |event: &Arc<Numbered>| matches!(event.event, Event::Reconnected { .. });
    assert!(!cluster.events[before..].iter().any(is_reconnect));
    cluster.end().await;
}

/// The established connections to these ports, each as its two addresses.
fn connections(ports: &[u16]) -> BTreeSet<(String, String)> {
    let table = std::fs::read_to_string("/proc/self/net/tcp").expect("Linux has this file");
    let established = |line: &str| {
        let [_, local, remote, "01", ..] = line.split_whitespace().collect::<Vec<_>>()[..] else {
            return None;
        };
        let port = u16::from_str_radix(local.rsplit(':').next()?, 16).ok()?;
        ports.contains(&port).then(|| (local.to_owned(), remote.to_owned()))
    };
    table.lines().filter_map(established).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn finished_watches_close_their_connections() {
    let mut cluster = TestCluster::idle(7, 400).await;
    let state = cluster.state();
    let ports: Vec<u16> = state
        .members
        .values()
        .map(|member| member.plan.client_url.rsplit(':').next().expect("a port"))
        .map(|port| port.parse().expect("a number"))
        .collect();
    // The lab opens and closes other connections meanwhile, so the total number says nothing.
    let before = connections(&ports);
    cluster.run(Command::SetWatches { count: 3 }).await;
    let answered_watches = |events: &[Arc<Numbered>]| {
        let watches = events.iter().filter_map(|numbered| match numbered.event {
            Event::WatchHeard { watch, .. } => Some(watch),
            _ => None,
        });
        watches.collect::<BTreeSet<_>>().len()
    };
    cluster.follow_until("three watches", |events, _| answered_watches(events) >= 3).await;
    let mut opened = BTreeSet::new();
    eventually("three new connections", async || {
        opened.extend(&connections(&ports) - &before);
        opened.len() >= 3
    })
    .await;
    cluster.run(Command::SetWatches { count: 0 }).await;
    let closed = || opened.difference(&connections(&ports)).count();
    cluster.follow_until("three closed connections", |_, _| closed() >= 3).await;
    cluster.end().await;
}
