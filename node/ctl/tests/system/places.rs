//! A directory or a store remembers its cluster, its count and its recipients.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;

use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};

use crate::recovery::group::{Group, assert_has, etcd, files, ours};

/// Returns the names of the snapshots in a place, oldest first.
fn snapshots(group: &Group, place: &str) -> Vec<String> {
    let paths = files(&group.path(place), "");
    let names = paths.iter().map(|path| path.file_name().unwrap().to_str().unwrap().to_owned());
    names.filter(|name| name.ends_with(".db") || name.ends_with(".db.age")).collect()
}

fn counts(group: &Group) -> [usize; 2] {
    ["backups", "far"].map(|place| snapshots(group, place).len())
}

/// Gives the member an empty disk and its old flags, and lets it pass its old revision.
async fn empty_and_pass(group: &mut Group) -> i64 {
    let old = group.read(0).await.header.unwrap().revision;
    group.crash(1);
    group.shell("rm -r m1.etcd");
    group.start(1);
    while group.put(1, "heartbeat", "1").await <= old {}
    group.put(1, "heartbeat", "1").await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_count_is_remembered_and_lowered_only_on_request() {
    let group = Group::started(&ours(), 1, "").await;
    group.ctl("backup --once --to far --keep 3");
    group.shell("for run in 1 2 3; do raft-ctl backup --once --to far; done");
    assert_eq!(counts(&group), [3, 3]);
    for flags in ["--once", "--every 1s", "--continuous"] {
        group.refuses(&format!("backup {flags} --keep 2"), "backups keeps 3 backups");
        group.refuses(&format!("backup {flags} --keep 2 --dir new --to far"), "far keeps 3");
    }
    assert_eq!(counts(&group), [3, 3]);
    group.ctl("backup --once --to far --keep 1 --accept-lower-keep");
    assert_eq!(counts(&group), [1, 1]);
    // A job with a new directory in each run.
    group.shell("sleep 1; raft-ctl backup --once --to far --dir new");
    assert_eq!(snapshots(&group, "far"), snapshots(&group, "new"));
}

/// Regression: one run without `--keep` deleted the backups of a schedule beyond the 48th.
#[tokio::test(flavor = "multi_thread")]
async fn places_without_a_count_keep_all_backups_that_they_have() {
    let group = Group::started(&ours(), 1, "").await;
    group.shell("raft-ctl snapshot save old.db; mkdir backups far");
    let names =
        Vec::from_iter((10..60).map(|second| format!("2020-01-01T00-00-{second}Z-rev-2.db")));
    let cluster = group.read(0).await.header.unwrap().cluster_id.to_string();
    let clusters = BTreeMap::from_iter(names.iter().map(|name| (name, &cluster)));
    let record = serde_json::json!({ "version": 1, "clusters": clusters });
    fs::write(group.path("backups/.raft-ctl-backup"), record.to_string()).unwrap();
    for path in names.iter().flat_map(|name| ["backups", "far"].map(|it| format!("{it}/{name}"))) {
        fs::hard_link(group.path("old.db"), group.path(&path)).unwrap();
    }
    group.shell("for run in 1 2; do raft-ctl backup --once --to far; done");
    assert_eq!(counts(&group), [52, 52]);
    group.shell("for run in 1 2; do raft-ctl backup --once --to far --keep 51; done");
    assert_eq!(counts(&group), [51, 51]);
}

/// Regression: the new backups counted as good, and replaced the only one with the keys.
async fn an_emptied_cluster_is_noticed(program: &std::path::Path, compacts: bool) {
    let mut group = Group::started(program, 1, "").await;
    group.ctl("backup --once --keep 1 --to far");
    let old = snapshots(&group, "backups").remove(0);
    let revision = empty_and_pass(&mut group).await;
    if compacts {
        group.compact(&format!("--physical {revision}"));
    }
    group.refuses("backup --once --dir new --to far", "far belongs to another cluster");
    group.refuses("backup --once --to far", "does not continue the writes");
    group.refuses("backup --once --to far", "went back");
    assert_eq!(counts(&group), [1, 1]);
    group.ctl("backup --once --to far --accept-new-cluster");
    group.ctl("backup --once --to far");
    assert_eq!(counts(&group), [2, 2]);
    assert_eq!([&snapshots(&group, "backups")[0], &snapshots(&group, "far")[0]], [&old; 2]);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_emptied_cluster_that_has_passed_its_revision_replaces_no_backup() {
    an_emptied_cluster_is_noticed(&ours(), false).await;
    an_emptied_cluster_is_noticed(&ours(), true).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_without_a_record_is_not_taken_by_another_cluster() {
    let mut group = Group::started(&ours(), 1, "").await;
    group.shell("raft-ctl backup --once --to far; rm far/.raft-ctl-backup");
    empty_and_pass(&mut group).await;
    group.refuses("backup --once --dir new --to far", "far belongs to another cluster");
    assert_eq!(snapshots(&group, "far"), snapshots(&group, "backups"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_recorder_copies_no_piece_to_the_place_of_another_cluster() {
    let group = Group::started(&ours(), 1, "").await;
    let other = Group::started(&ours(), 1, "--initial-cluster-token=other").await;
    group.ctl("backup --once --to far");
    let before = files(&group.path("far"), "");
    let mut recorder = other.record(&format!("--to {}", group.path("far").display()));
    recorder.wait_for_output("belongs to another cluster");
    other.put(1, "later", "1").await;
    other.wait_until_recorded("backups").await;
    recorder.signal(rustix::process::Signal::TERM);
    assert!(!recorder.wait_for_exit().success(), "{}", recorder.output());
    assert_eq!(files(&group.path("far"), ""), before);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_single_run_keeps_the_time_of_a_recorder_with_a_long_interval() {
    let group = Group::started(&ours(), 1, "").await;
    group.record("--keep 2 --every 24h").wait_for_output("new chain");
    group.shell("for run in 1 2 3; do raft-ctl backup --once --every 1s; done");
    assert_eq!(snapshots(&group, "backups").len(), 4);
    group.shell("cp -a backups lowered; cp -a backups earlier");
    group.ctl("backup --once --dir lowered --keep 2 --accept-lower-keep");
    assert_eq!(snapshots(&group, "lowered").len(), 2);

    // Earlier versions have not recorded the interval.
    group.shell("sed -i s/continuousEverySeconds/unknown/ earlier/.raft-ctl-backup");
    group.ctl("backup --once --dir earlier");
    assert_eq!(snapshots(&group, "earlier").len(), 2);
}

/// Regression: both histories had one id and one bump, and a compaction hid their changes.
async fn a_second_restore_of_one_file_is_noticed(program: &std::path::Path) {
    for key in ["new", "old-1"] {
        let mut group = Group::started(program, 1, "").await;
        for number in 0..70 {
            group.put(1, &format!("old-{number}"), "1").await;
        }
        group.ctl("snapshot save base.db");
        let mut restore_and_write = async |dir: &str, first: &str, writes| {
            group.ctl(&Group::restore_line("base.db", dir.as_ref()));
            group.start_on(1, &group.path(dir));
            let mut revision = group.put(1, first, "1").await;
            for _ in 0..writes {
                revision = group.put(1, "heartbeat", "1").await;
            }
            group.compact(&format!("--physical {revision}"));
            group.run("backup --once --keep 1 --to far")
        };
        assert!(restore_and_write("first", "only-here", 2).await.status.success());
        let refused = restore_and_write("second", key, 9).await;
        assert_has(&String::from_utf8_lossy(&refused.stderr), "does not continue the writes");
        let old = snapshots(&group, "backups").remove(0);
        group
            .shell("for run in 1 2; do raft-ctl backup --once --to far --accept-new-cluster; done");
        assert_eq!([&snapshots(&group, "backups")[0], &snapshots(&group, "far")[0]], [&old; 2]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_second_restore_of_one_file_replaces_no_backup() {
    a_second_restore_of_one_file_is_noticed(&ours()).await;
}

/// Crashes, elections and compactions lie between the backups, which are from each member in turn.
async fn one_cluster_is_continued(program: &std::path::Path) {
    let mut group = Group::started(program, 3, "").await;
    for member in [1, 2, 3, 1] {
        group.put(member, &format!("key-{member}"), "1").await;
        let revision = group.put(member, "heartbeat", "1").await;
        group.compact(&format!("--physical {revision}"));
        group.ctl(&format!("backup --once --to far --endpoints {}", group.url(member)));
        let leader = group.leader();
        group.crash(leader);
        group.start(leader);
    }
    assert_eq!(counts(&group), [4, 4]);
}

#[tokio::test(flavor = "multi_thread")]
async fn restarts_and_compactions_end_no_history() {
    one_cluster_is_continued(&ours()).await;
}

/// Regression: the place followed each copy of its directory to a new cluster.
#[tokio::test(flavor = "multi_thread")]
async fn a_place_changes_its_cluster_only_for_a_run_that_names_it() {
    for token in ["", "--initial-cluster-token=other"] {
        let group = Group::started(&ours(), 1, "").await;
        let other = Group::started(&ours(), 1, token).await;
        group.put(1, "production", "1").await;
        other.put(1, "staging", "1").await;
        group.shell("raft-ctl backup --once --keep 1 --to far; cp -a backups staging");
        let staging = format!("backup --once --dir staging --endpoints {}", other.url(1));
        group.ctl(&format!("{staging} --accept-new-cluster"));
        group.refuses(&format!("{staging} --to far"), "far belongs to another cluster");
        assert_eq!(snapshots(&group, "far"), snapshots(&group, "backups"));
        group.ctl("backup --once --to far");
        group.ctl(&format!("{staging} --to far --accept-new-cluster"));
        group.refuses("backup --once --to far", "far belongs to another cluster");
    }
}

/// Regression: `--to` pruned the backups of another schedule's directory.
#[tokio::test(flavor = "multi_thread")]
async fn a_directory_takes_no_copies_and_owns_none() {
    let group = Group::started(&ours(), 1, "").await;
    group.ctl("backup --once --keep 1 --to far");
    group.refuses("backup --once --dir hourly --to backups", "backups is the --dir of other");
    group.shell("for run in 1 2; do raft-ctl backup --once --dir far; done");
    assert_eq!(counts(&group), [1, 2]);
    assert_eq!(snapshots(&group, "far")[0], snapshots(&group, "backups")[0]);
    group.refuses("backup --once --to far", "far is the --dir of other");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_default_count_is_no_choice_of_the_user() {
    let group = Group::started(&ours(), 1, "").await;
    group.shell("raft-ctl backup --once --to far; raft-ctl backup --once --to far --keep 1");
    assert_eq!(counts(&group), [1, 1]);
    group.shell("rm -r backups; sleep 1; for run in 1 2; do raft-ctl backup --once --to far; done");
    group.ctl("backup --once --to far --keep 1");
    assert_eq!(counts(&group), [1, 1]);
}

/// Regression: a full place was pruned only after a copy, for which it had no room.
#[tokio::test(flavor = "multi_thread")]
async fn a_place_that_takes_no_file_is_pruned_to_its_count() {
    let group = Group::started(&ours(), 1, "").await;
    group.shell("for run in 1 2 3; do raft-ctl backup --once --to far; done");
    let copies = snapshots(&group, "far");
    // Each write to the place begins with this file.
    group.shell("mkdir far/.raft-ctl-part");
    group.refuses("backup --once --to far --keep 1 --accept-lower-keep", "only in backups");
    assert_eq!(snapshots(&group, "far"), copies[2..]);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_address_that_cannot_exist_is_not_waited_for() {
    let group = Group::started(&ours(), 1, "").await;
    for (address, reason) in [("htp://127.0.0.1:1", "the scheme"), ("127.0.0.1:0", "the port")] {
        let output = group.run(&format!("backup --once --retry-for 5s --endpoints {address}"));
        let errors = String::from_utf8_lossy(&output.stderr);
        assert!(errors.contains(reason) && !errors.contains("trying for"), "{errors}");
    }
}

mod with_etcd {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn a_second_restore_of_one_file_replaces_no_backup() {
        a_second_restore_of_one_file_is_noticed(&etcd()).await;
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn restarts_and_compactions_end_no_history() {
        one_cluster_is_continued(&etcd()).await;
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn an_emptied_cluster_that_has_compacted_replaces_no_backup() {
        an_emptied_cluster_is_noticed(&etcd(), true).await;
    }
}

mod with_age {
    use super::*;

    const KEYS: &str =
        "for k in ann bob; do age-keygen -o $k.key; age-keygen -y $k.key > $k.pub; done";

    #[tokio::test(flavor = "multi_thread")]
    async fn recipients_are_remembered_and_changed_only_on_request() {
        let group = Group::started(&ours(), 1, "").await;
        group.shell(KEYS);
        group.shell(r"printf '# both\r\n%s\r\n\r\n%s' $(cat bob.pub ann.pub) > both.pub");
        group.ctl("backup --once --to far --encrypt-to ann.pub --encrypt-to bob.pub");
        group.ctl("backup --once --to far --encrypt-to both.pub");
        let text = format!("\u{feff}{}", fs::read_to_string(group.path("both.pub")).unwrap());
        let utf16 = Vec::from_iter(text.encode_utf16().flat_map(u16::to_le_bytes));
        fs::write(group.path("both.pub"), utf16).unwrap();
        group.ctl("backup --once --to far --encrypt-to both.pub");
        let recorder = group.record("--to far");
        group.put(1, "password", "secret").await;
        group.wait_until_recorded("far").await;
        drop(recorder);
        assert_has(&group.ctl("recover get far password --identity bob.key"), "secret");
        group.refuses("backup --once --to far --encrypt-to ann.pub", "names other keys");
        group.refuses("backup --once --dir far", "has encrypted copies");
        group.ctl("backup --once --to far --encrypt-to ann.pub --accept-new-recipients");
        group.ctl("backup --once --to far");
        let newest = snapshots(&group, "far").pop().unwrap();
        group.refuses(&format!("recover get far/{newest} password --identity bob.key"), "age");

        group.shell("rm far/.raft-ctl-backup; sleep 1");
        group.refuses("backup --once --dir new --to far", "no record of their recipients");
        group
            .refuses("backup --once --dir new --to far --encrypt-to bob.pub", "cannot be compared");
        group.ctl("backup --once --to far --keep 9 --accept-lower-keep");

        // Another disk is mounted.
        group.shell("rm -r far");
        group.refuses("backup --once --to far --encrypt-to bob.pub", "names other keys");
        group.ctl("backup --once --to ./far/");
        for suffix in [".db", ".piece", ".base"] {
            assert_eq!(files(&group.path("far"), suffix).len(), 0, "{suffix}");
        }
        group.ctl("backup --once --to plain");
        group.refuses("backup --once --to plain --encrypt-to ann.pub", "has plain copies");
    }

    /// Regression: a run without `--encrypt-to` encrypted to any keys that the place's record named.
    #[tokio::test(flavor = "multi_thread")]
    async fn a_changed_record_of_the_place_does_not_choose_the_recipients() {
        let group = Group::started(&ours(), 1, "").await;
        group.shell(KEYS);
        group.ctl("backup --once --to far --encrypt-to ann.pub");
        group.shell("sed -i s/$(cat ann.pub)/$(cat bob.pub)/ far/.raft-ctl-backup");
        group.refuses("backup --once --to far", "names other recipients");
        group.refuses("backup --once --to far --encrypt-to ann.pub", "names other keys");
        assert_eq!(snapshots(&group, "far").len(), 1);

        group.ctl("backup --once --to far --encrypt-to ann.pub --accept-new-recipients");
        group.ctl("backup --once --to far");
        assert_has(&group.ctl("recover get far first --identity ann.key"), "first\n1");
    }

    /// The state of a place as the user has asked for it.
    #[derive(Default)]
    struct Expected {
        keep: Option<usize>,
        /// Whether a run that has named it had `--accept-new-cluster`.
        has_accepted: bool,
        /// The cluster of the last run that has added a backup of its own.
        cluster: Option<usize>,
        /// The copies of an earlier cluster that a directory has brought with it.
        brought: BTreeSet<String>,
    }

    /// Makes random backups of two clusters, and checks all places after each. Returns the numbers of
    /// successful runs, of refused ones, and of deleted files.
    async fn run_random_backups(seed: u64) -> [usize; 3] {
        let mut random = StdRng::seed_from_u64(seed);
        // Clusters with the same flags have the same id.
        let token = ["", "--initial-cluster-token=other"][seed as usize % 2];
        let groups =
            [Group::started(&ours(), 1, "").await, Group::started(&ours(), 1, token).await];
        let [group, other] = &groups;
        group.shell(KEYS);
        // The revision in the name of a file shows its cluster.
        while other.put(1, "other", "1").await < 100 {}
        let cluster_of =
            |name: &str| usize::from(name.split_once("-rev-").unwrap().1.find('.') > Some(2));
        let mut expected = BTreeMap::<String, Expected>::new();
        let (mut totals, mut log) = ([0; 3], format!("seed {seed}"));
        for run in 0..20 {
            let cluster = usize::from(random.random_bool(0.3));
            groups[cluster].put(1, &format!("key-{cluster}-{run}"), "1").await;
            let own = format!("dir-{cluster}");
            let clone = format!("clone-{run}");
            let dirs = [&own, &own, &own, &own, "dir-0", &format!("new-{run}"), &clone];
            let dir = *dirs.choose(&mut random).unwrap();
            let url = groups[cluster].url(1);
            if dir == clone && group.path("dir-0").exists() {
                group.shell(&format!("cp -a dir-0 {dir}"));
                group.ctl(&format!(
                    "backup --once --endpoints {url} --dir {dir} --accept-new-cluster"
                ));
                expected.entry(dir.into()).or_default().has_accepted = true;
            }
            let keep = (run == 0 || random.random_bool(0.3)).then(|| random.random_range(1..4));
            let key =
                ["ann.pub", "bob.pub"].choose(&mut random).filter(|_| random.random_bool(0.2));
            let [lowers, accepts, changes] =
                [0.3, 0.1, 0.3].map(|chance| random.random_bool(chance));
            let flags = [
                keep.map(|keep| format!("--keep {keep}")),
                key.map(|key| format!("--encrypt-to {key}")),
                keep.filter(|_| lowers).map(|_| "--accept-lower-keep".to_owned()),
                key.filter(|_| changes).map(|_| "--accept-new-recipients".to_owned()),
                accepts.then(|| "--accept-new-cluster".to_owned()),
            ];
            let flags = Vec::from_iter(flags.into_iter().flatten()).join(" ");
            let line = format!("backup --once --endpoints {url} --dir {dir} --to far {flags}");
            let list = |place| BTreeSet::from_iter(snapshots(group, place));
            let before = [dir, "far"].map(list);
            let output = group.run(&line);
            log += &format!("\n{line}: {}", String::from_utf8_lossy(&output.stderr));
            totals[usize::from(!output.status.success())] += 1;

            for (place, before) in [dir, "far"].into_iter().zip(before) {
                let (after, expected) = (list(place), expected.entry(place.into()).or_default());
                expected.has_accepted |= accepts;
                let has_accepted = expected.has_accepted;
                let record =
                    fs::read(group.path(place).join(".raft-ctl-backup")).unwrap_or_default();
                let record: serde_json::Value = serde_json::from_slice(&record).unwrap_or_default();
                let recorded = record["keep"].as_u64().map(|keep| keep as usize);
                assert!(recorded >= expected.keep || lowers && recorded == keep, "{place}: {log}");
                expected.keep = recorded;
                assert!(after.len() >= before.len().min(recorded.unwrap_or(usize::MAX)), "{log}");

                let is_encrypted = |name: &String| name.ends_with(".age");
                for new in after.difference(&before) {
                    let is_mixed = before.iter().any(|old| is_encrypted(old) != is_encrypted(new));
                    let was_encrypted = before.iter().any(is_encrypted);
                    assert!(!is_mixed || is_encrypted(new) && (changes || was_encrypted), "{log}");
                    if cluster_of(new) == cluster {
                        let earlier = expected.cluster.replace(cluster).unwrap_or(cluster);
                        assert!(earlier == cluster || has_accepted, "{place}/{new}: {log}");
                    } else {
                        expected.brought.insert(new.clone());
                    }
                }
                for gone in before.difference(&after) {
                    totals[2] += 1;
                    let is_own = cluster_of(gone) == cluster || expected.brought.contains(gone);
                    assert!(is_own || has_accepted, "{place}/{gone}: {log}");
                    let is_later =
                        |name: &String| name > gone && cluster_of(name) == cluster_of(gone);
                    assert!(after.iter().any(is_later), "{place}/{gone} was the last: {log}");
                }
                let is_new = |name: &String| !before.contains(name) && cluster_of(name) == cluster;
                assert!(!output.status.success() || after.iter().any(is_new), "{place}: {log}");
            }
        }
        totals
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn no_random_run_lowers_the_protection_without_a_request() {
        let runs = tokio::task::JoinSet::from_iter((0..4).map(|seed| {
            let runtime = tokio::runtime::Handle::current();
            // Each sequence blocks its thread while it waits for `raft-ctl`.
            async move {
                let run = move || runtime.block_on(run_random_backups(seed));
                tokio::task::spawn_blocking(run).await.unwrap()
            }
        }));
        let totals = runs.join_all().await;
        for kind in 0..3 {
            assert!(totals.iter().any(|totals| totals[kind] > 0), "{totals:?}");
        }
    }
}
