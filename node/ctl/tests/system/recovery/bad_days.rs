//! Bad days by seed: a crash under load, damaged files, lost machines, and up to three repairs of a
//! desperate operator. Then the plan's steps are followed as they are printed, and the cluster is
//! compared with what it has acknowledged. The members do not run as root.

mod cluster;
mod harm;
mod power_cut;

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
use self::power_cut::{LostEnd, lost_without_trace};
use super::group::{etcd, ours};
use super::operator;

/// Lives through the day of each seed, `threads` at a time, and prints how often the plan was sure.
pub(crate) fn live_through(program: &Path, seeds: Range<u64>, threads: usize) {
    let (seeds, outcomes) = (Mutex::new(seeds), Mutex::new(BTreeMap::new()));
    let next_seed = || seeds.lock().unwrap().next();
    let on_own_runtime = |seed| {
        let runtime =
            tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build();
        runtime.unwrap().block_on(live(program, seed))
    };
    std::thread::scope(|scope| {
        for _ in 0..threads {
            scope.spawn(|| {
                while let Some(seed) = next_seed() {
                    let thread = std::thread::Builder::new().name(format!("seed {seed}"));
                    let outcome =
                        thread.spawn_scoped(scope, move || on_own_runtime(seed)).unwrap().join();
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

/// All that goes wrong on one day.
#[derive(Debug)]
struct Day {
    settings: Settings,
    /// The members whose machines are lost for good.
    gone: Vec<usize>,
    damages: Vec<(usize, Damage)>,
    repairs: Vec<Repair>,
    /// Whether the operator asks for a restore although the plan starts the old files.
    wants_restore: bool,
}

impl Day {
    fn random(random: &mut StdRng) -> Self {
        let settings = Settings::random(random);
        let count = settings.members;
        let loses_machines = count > 1 && random.random_ratio(1, 3);
        let gone_count = if loses_machines { random.random_range(1..count) } else { 0 };
        let gone = (1..=count).choose_multiple(random, gone_count);
        let left = Vec::from_iter((1..=count).filter(|member| !gone.contains(member)));
        let damage_count = random.random_range(0..=left.len().min(2));
        let damaged = left.iter().copied().choose_multiple(random, damage_count);
        let damages = damaged.into_iter().map(|member| (member, Damage::random(random))).collect();
        // After a repair the plan is seldom sure, and only a promise can be false.
        let repair_count = if random.random() { random.random_range(1..=3) } else { 0 };
        let repairs = (0..repair_count).map(|_| Repair::random(random, &left)).collect();
        Self { settings, gone, damages, repairs, wants_restore: random.random_ratio(1, 4) }
    }

    /// Whether a majority is unharmed, so that the plan can be sure.
    fn is_ordinary(&self) -> bool {
        let harmed = self.gone.len() + self.damages.len();
        self.repairs.is_empty()
            && harmed * 2 < self.settings.members
            && !self.settings.doubts_only_member()
    }

    fn kind(&self) -> &'static str {
        match (self.is_ordinary(), self.repairs.is_empty()) {
            (true, _) => "a majority is undamaged",
            (false, true) => "a majority is damaged or gone",
            (false, false) => "after repairs",
        }
    }
}

/// Returns the kind of the day, and what the plan has said.
async fn live(program: &Path, seed: u64) -> String {
    let mut random = StdRng::seed_from_u64(seed);
    let day = Day::random(&mut random);
    println!("seed {seed}: {day:?}");

    let mut cluster = Cluster::crash_under_load(program, day.settings, &mut random).await;
    for &member in &day.gone {
        cluster.group.lose_machine(member);
        cluster.emptied.insert(member);
    }
    let mut lost_ends = Vec::new();
    for (member, damage) in &day.damages {
        lost_ends.extend(damage.apply(&mut cluster, *member, &mut random));
    }
    for repair in &day.repairs {
        repair.apply(&mut cluster).await;
    }
    format!("{}: {}", day.kind(), recover(&mut cluster, &day, &lost_ends).await)
}

/// Makes the plan, follows it, and judges the result.
async fn recover(cluster: &mut Cluster, day: &Day, lost_ends: &[LostEnd]) -> &'static str {
    let Some(plan) = make_plan(cluster, day.wants_restore) else {
        assert!(!day.is_ordinary(), "no plan");
        return "nothing is left";
    };
    let _shown = ShownOnFailure(&plan);
    let is_sure = plan["hasEveryAcknowledgedWrite"] == true;
    // Beside a member that is behind, no file shows which of the two has lost a committed entry.
    let has_found_a_loss = !day.damages.is_empty()
        && plan["warnings"].to_string().contains("a majority lacks writes that it had synced");
    assert!(is_sure || !day.is_ordinary() || has_found_a_loss, "not sure on an ordinary day");
    let without_trace = lost_without_trace(cluster, if is_sure { lost_ends } else { &[] });

    operator::follow(&mut cluster.group, &plan);
    let missing = cluster.check_keys(exact_revision(&plan), &damaged_keys(&plan)).await;
    match (is_sure, missing.is_empty()) {
        (true, true) => "sure",
        (false, true) => "a best guess with every write",
        (false, false) => "a best guess that lacks writes",
        (true, false) if !cluster.has_old_data() => {
            "sure of a new cluster, because no file is older"
        }
        (true, false) => {
            let with_trace = &missing - &without_trace;
            assert!(with_trace.is_empty(), "a false promise, without {with_trace:?}");
            "sure, but a disk has lost synced writes without a trace"
        }
    }
}

/// Prints a plan if the day fails.
struct ShownOnFailure<'a>(&'a Value);

impl Drop for ShownOnFailure<'_> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            println!("the plan of {}: {}", std::thread::current().name().unwrap(), self.0);
        }
    }
}

/// Returns the revision that the cluster must have after a restore. A restart can drop entries that
/// no majority has, and without a bump in the commands `raft-node` chooses the revision.
fn exact_revision(plan: &Value) -> Option<i64> {
    let choice = &plan["survivors"][0];
    let revision =
        ["member", "snapshot", "salvage"].iter().find_map(|kind| choice[kind]["revision"].as_i64());
    let commands = plan["commands"].to_string();
    let (_, bump) = commands.split_once("--bump-revision ")?;
    let bump: i64 = bump.split([' ', '"']).next().unwrap().parse().unwrap();
    operator::restores(plan).then(|| revision.unwrap() + bump)
}

/// Returns the keys whose values the plan calls damaged.
fn damaged_keys(plan: &Value) -> Vec<&str> {
    let warnings = plan["warnings"].as_array().unwrap().iter().filter_map(Value::as_str);
    let lists = warnings.filter_map(|warning| {
        warning.strip_prefix("the value of ")?.strip_suffix(" looks damaged")
    });
    lists.flat_map(|list| list.split(", ")).collect()
}

/// Gives the plan all that is left, and answers its warnings. Returns `None` if it finds nothing usable.
fn make_plan(cluster: &Cluster, wants_restore: bool) -> Option<Value> {
    let group = &cluster.group;
    let paths = paths(cluster);
    let output = group.run(&format!("recover plan -w json {paths}"));
    if !output.status.success() {
        let error = String::from_utf8_lossy(&output.stderr);
        assert!(paths.is_empty() || error.contains("no survivor is usable"), "{error}");
        return None;
    }
    let plan: Value = serde_json::from_slice(&output.stdout).unwrap();
    let warnings = plan["warnings"].to_string();
    let with_members = |names: Vec<String>| {
        group.json(&format!("recover plan {paths} --members {}", names.join(",")))
    };
    let mut left = group.members().filter(|member| !group.is_gone(*member));
    Some(if warnings.contains("put yours into the restore") {
        let member = cluster.named_members().next().or(left.next()).unwrap();
        let own = plan.to_string().replace("default", &format!("m{member}"));
        serde_json::from_str(
            &own.replace("http://localhost:2380", &format!("unix://localhost:{member}")),
        )
        .unwrap()
    } else if warnings.contains("--members") {
        with_members(left.map(|member| format!("m{member}")).collect())
    } else if wants_restore && !operator::restores(&plan) {
        let restored = plan["start"].as_array().unwrap().iter();
        with_members(restored.map(|member| member["name"].as_str().unwrap().to_owned()).collect())
    } else {
        plan
    })
}

/// Returns the backup and the directories. One with a `--wal-dir` needs a report.
fn paths(cluster: &Cluster) -> String {
    let Cluster { group, settings, .. } = cluster;
    let mut paths = Vec::from_iter(settings.has_backup.then(|| "old.db".to_owned()));
    for member in cluster.named_members() {
        let directory = cluster.directory_arguments(member);
        if settings.has_wal_dir {
            let backup = if settings.has_backup { "--backup old.db" } else { "" };
            let report = group.run(&format!("recover report {directory} {backup}")).stdout;
            std::fs::write(group.path(&format!("{member}.json")), report).unwrap();
        }
        paths.push(if settings.has_wal_dir { format!("{member}.json") } else { directory });
    }
    paths.join(" ")
}

#[test]
fn some_of_raft_node() {
    live_through(&ours(), 0..2, 1);
}

#[test]
fn some_with_etcd() {
    live_through(&etcd(), 2..4, 1);
}
