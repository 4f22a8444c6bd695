//! The long tests: each runs a test of this program in a larger size, and with its time limits.
//!
//! A variable replaces the short size and the full one.

mod alerts;
mod limits;
mod slips;
mod upgrade;

use std::str::FromStr;
use std::time::{Duration, Instant};

use testkit::long::{first_seed, length};

use crate::netns::{in_own_network, vanishing};

/// Returns the number in a variable, or else the short or the full size.
fn size<T: FromStr>(variable: &str, short: T, full: T) -> T {
    let parse = |text: String| text.parse().unwrap_or_else(|_| panic!("{variable} is no number"));
    std::env::var(variable).map_or(length(short, full), parse)
}

/// An etcd with users, leases and 100,000 keys moves to `raft-node` by snapshot, and back.
#[test]
fn migration() {
    crate::etcd::migration::migrate(size("RAFTLAB_MIGRATION_KEYS", 50_000, 100_000));
}

/// 50 machines vanish for two minutes: each is healthy within ten seconds of its return.
#[test]
fn vanish() {
    in_own_network(async || {
        let clusters = size("RAFTLAB_VANISH_CLUSTERS", 8, 25);
        let rounds = size("RAFTLAB_VANISH_ROUNDS", 2, 2);
        let time_away = Duration::from_secs(size("RAFTLAB_VANISH_SECONDS", 30, 120));
        vanishing::vanish(clusters, rounds, Some(time_away)).await;
    });
}

/// All members are killed 100 times: one disk has its writes, and a copy that is at most 5 s old.
#[test]
fn last_disk() {
    let rounds = size("RAFTLAB_LAST_DISK_ROUNDS", 24, 100);
    crate::last_disk::recover(Some(rounds), size("RAFTLAB_LAST_DISK_CLUSTERS", 4, 4));
}

/// A member with 1 GB is replaced under steady writes, and needs only one snapshot.
#[tokio::test]
async fn replace() {
    let stop = crate::replaced::replace(size("RAFTLAB_REPLACED_MEGABYTES", 300, 1_000)).await;
    assert!(stop <= Duration::from_secs(5), "a clean stop took {stop:?}");
}

/// The table of slips in the book is what both programs do.
#[tokio::test]
async fn slips() {
    slips::compare_with_book().await;
}

/// etcd's alerts fire in trouble only.
#[tokio::test(flavor = "multi_thread")]
async fn alerts() {
    alerts::check(testkit::long::arguments()).await;
}

/// The worst requests end no member with 1 GiB, and delay a second client no longer than on etcd.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn worst_requests() {
    limits::worst_requests().await;
}

/// 10,000 puts of 100 kB to ten keys, with compactions: each member stays below 400 MiB.
#[tokio::test]
async fn large_puts() {
    limits::large_puts().await;
}

/// Random calls, restarts and restores get etcd's answers for 15 minutes.
#[test]
fn random_calls() {
    let until = Instant::now() + Duration::from_secs(size("RAFTLAB_RANDOM_SECONDS", 60, 900));
    let first = size("RAFTLAB_FIRST_SEED", first_seed(), first_seed());
    let seeds = (first..).take_while(|_| Instant::now() < until);
    let calls: Vec<_> = seeds.map(crate::etcd::random_calls::compare_seed).collect();
    println!("{} sequences with {} steps are equal", calls.len(), calls.iter().sum::<usize>());
}
