//! Bad days by seed: a crash under load, damaged files, and up to three repairs of a desperate
//! operator. Then the plan's commands are run as they are printed, and the cluster is compared with
//! what it has acknowledged.

mod cluster;
mod harm;

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::Path;
use std::sync::Mutex;

use rand::rngs::StdRng;
use rand::seq::IteratorRandom as _;
use rand::{Rng as _, SeedableRng as _};
use serde_json::Value;

use self::cluster::{Cluster, Settings};
use self::harm::{Damage, Repair};
use super::group::{etcd, ours};

/// Lives through the day of each seed, `threads` at a time, and prints how often the plan was sure.
pub(crate) fn live_through(program: &Path, seeds: Range<u64>, threads: usize) {
    let (seeds, outcomes) = (Mutex::new(seeds), Mutex::new(BTreeMap::new()));
    let next_seed = || seeds.lock().unwrap().next();
    let live = |seed| {
        let runtime =
            tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build();
        runtime.unwrap().block_on(day(program, seed))
    };
    std::thread::scope(|scope| {
        for _ in 0..threads {
            scope.spawn(|| {
                while let Some(seed) = next_seed() {
                    let thread = std::thread::Builder::new().name(format!("seed {seed}"));
                    let outcome = thread.spawn_scoped(scope, move || live(seed)).unwrap().join();
                    let outcome = outcome.unwrap_or(format!("FAILED: seed {seed}"));
                    *outcomes.lock().unwrap().entry(outcome).or_insert(0) += 1;
                }
            });
        }
    });
    let outcomes = outcomes.into_inner().unwrap();
    outcomes.iter().for_each(|(outcome, count)| println!("{count:4}  {outcome}"));
    assert!(outcomes.keys().all(|outcome| !outcome.starts_with("FAILED")));
}

/// Returns the kind of the day, and what the plan has said.
async fn day(program: &Path, seed: u64) -> String {
    let mut random = StdRng::seed_from_u64(seed);
    let settings = Settings::random(&mut random);
    let count = settings.members;
    let damage_count = random.random_range(0..=count.min(2));
    let damaged = (1..=count).choose_multiple(&mut random, damage_count);
    let damages: Vec<_> =
        damaged.iter().map(|member| (*member, Damage::random(&mut random))).collect();
    let repairs: Vec<_> =
        (0..random.random_range(0..=3)).map(|_| Repair::random(&mut random, count)).collect();
    println!("seed {seed}: {settings:?}, {damages:?}, {repairs:?}");

    let mut cluster = Cluster::crash_under_load(program, settings, &mut random).await;
    damages.iter().for_each(|(member, damage)| damage.apply(&mut cluster, *member, &mut random));
    for repair in &repairs {
        repair.apply(&mut cluster).await;
    }
    let is_ordinary =
        repairs.is_empty() && (count - damage_count) * 2 > count && !settings.doubts_only_member();
    let kind = match (is_ordinary, repairs.is_empty()) {
        (true, _) => "a majority is undamaged",
        (false, true) => "a majority is damaged",
        (false, false) => "after repairs",
    };
    let Some(plan) = make_plan(&cluster) else {
        assert!(!is_ordinary, "seed {seed}: no plan");
        return format!("{kind}: nothing is left");
    };
    let is_sure = plan["hasEveryAcknowledgedWrite"] == true;
    let is_late_voter = cluster.may_have_late_voter
        && matches!(doubts(&plan)[..], ["noLostLog"] | ["majority", "noLostLog"]);
    assert!(
        is_sure || !is_ordinary || is_late_voter,
        "seed {seed}: not sure on an ordinary day: {plan:#}"
    );

    let revision = follow(&mut cluster, &plan, random.random()).await;
    let missing = cluster
        .check_keys(revision)
        .await
        .unwrap_or_else(|why| panic!("seed {seed}: {why}: {plan:#}"));
    if is_sure && !cluster.has_old_data() {
        return format!("{kind}: sure of a new cluster, because no file is older");
    }
    assert!(
        !is_sure || missing.is_empty(),
        "seed {seed}: a false promise, without {missing:?}: {plan:#}"
    );
    match (is_sure, missing.is_empty()) {
        (false, true) if is_ordinary => format!("{kind}: a best guess, because of a late voter"),
        (true, _) => format!("{kind}: sure"),
        (false, true) => format!("{kind}: a best guess with every write"),
        (false, false) => format!("{kind}: a best guess that lacks writes"),
    }
}

/// Returns the assumptions of a plan that have failed.
fn doubts(plan: &Value) -> Vec<&str> {
    let findings = plan["assumptions"].as_array().unwrap().iter();
    let failed = findings.filter(|finding| finding["verdict"] == "failed");
    failed.map(|finding| finding["assumption"].as_str().unwrap()).collect()
}

/// Gives the plan all that is left. Returns `None` if it finds nothing usable.
fn make_plan(cluster: &Cluster) -> Option<Value> {
    let Cluster { group, settings, .. } = cluster;
    let mut paths = Vec::from_iter(settings.has_backup.then(|| "old.db".to_owned()));
    for member in (1..=settings.members).filter(|member| cluster.data_dir(*member).exists()) {
        paths.push(match settings.has_wal_dir {
            false => format!("m{member}.etcd"),
            true => {
                let backup = if settings.has_backup { "--backup old.db" } else { "" };
                let report =
                    format!("recover report m{member}.etcd --wal-dir m{member}.wal {backup}");
                std::fs::write(group.path(&format!("{member}.json")), group.run(&report).stdout)
                    .unwrap();
                format!("{member}.json")
            }
        });
    }
    let output = group.run(&format!("recover plan -w json {}", paths.join(" ")));
    let error = String::from_utf8_lossy(&output.stderr);
    assert!(
        output.status.success() || paths.is_empty() || error.contains("no survivor is usable"),
        "{error}"
    );
    serde_json::from_slice(&output.stdout).ok()
}

/// Does what a plan says. Returns the revision that the cluster must have afterwards, if it is exact.
async fn follow(cluster: &mut Cluster, plan: &Value, prefers_restart: bool) -> Option<i64> {
    let list = |name: &str| plan[name].as_array().unwrap().iter();
    let text = |value: &Value| value.as_str().unwrap().to_owned();
    let number =
        |name: &str| name.trim_end_matches(".etcd").rsplit('m').next().unwrap().parse().unwrap();
    let restarts = prefers_restart && plan["restartIsEnough"] == true;
    if restarts {
        list("restart").for_each(|path| cluster.start(number(&text(path)), ""));
    } else {
        // If no file has the members, the plan asks for the own name and URL.
        let with_own_name = |line: String| {
            line.replace("default", "m1").replace("http://localhost:2380", "unix://localhost:1")
        };
        let text = |value: &Value| with_own_name(text(value));
        list("commands").for_each(|command| drop(cluster.group.shell(&text(command))));
        for start in list("start") {
            let [data_dir, wal_dir] = ["dataDir", "walDir"].map(|name| {
                start[name].is_string().then(|| cluster.group.path(&text(&start[name])))
            });
            cluster.start_on(
                number(&text(&start["name"])),
                &data_dir.unwrap(),
                wal_dir.as_deref(),
                "",
            );
        }
    }
    if list("alarms").next().is_some() {
        cluster.repeat("raft-ctl alarm disarm");
    }
    if restarts {
        list("replace").for_each(|member| drop(cluster.repeat(&text(&member["remove"]))));
        for member in list("replace").filter(|member| !member["add"].is_null()) {
            let printed = cluster.repeat(&text(&member["add"]));
            let members =
                printed.split("ETCD_INITIAL_CLUSTER=\"").nth(1).unwrap().split('"').next().unwrap();
            let member = number(&text(&member["name"]));
            // A new member of etcd takes its id from any peer, also from one that is behind.
            cluster.wait_until_all_have_applied().await;
            cluster.empty(member);
            cluster.start(
                member,
                &format!("--initial-cluster {members} --initial-cluster-state existing"),
            );
            cluster.wait_for_a_read(member).await;
        }
    }
    let choice = &plan["survivors"][0];
    // A restart can drop entries that no majority has.
    choice["member"]["revision"]
        .as_i64()
        .or(choice["snapshot"]["revision"].as_i64())
        .filter(|_| !restarts)
}

#[test]
fn some_of_raft_node() {
    live_through(&ours(), 0..2, 1);
}

#[test]
fn some_with_etcd() {
    live_through(&etcd(), 2..4, 1);
}
