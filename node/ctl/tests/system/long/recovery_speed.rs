//! The cost of a continuous backup, and time and memory of a rescue and a restore of 1 GB.

use std::process::Command;
use std::time::{Duration, Instant};

use etcd_api::etcdserverpb::kv_client::KvClient;
use testkit::long;
use tokio::task::JoinSet;

use super::peak_of;
use crate::recovery::group::{Group, etcd, ours, put};

const CLIENTS: usize = 64;
const CALM: &str =
    "--heartbeat-interval=100 --election-timeout=3000 --quota-backend-bytes=8000000000";

/// Returns the puts per second.
async fn write(group: &Group, prefix: &'static str, count: usize, value_bytes: usize) -> f64 {
    let (channel, since, mut clients) =
        (group.channel(group.leader()), Instant::now(), JoinSet::new());
    for client in 0..CLIENTS {
        let (mut kv, value) = (KvClient::new(channel.clone()), "v".repeat(value_bytes));
        clients.spawn(async move {
            for number in (client..count).step_by(CLIENTS) {
                kv.put(put(&format!("{prefix}/{number}"), &value)).await.unwrap();
            }
        });
    }
    clients.join_all().await;
    count as f64 / since.elapsed().as_secs_f64()
}

fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    values[values.len() / 2]
}

#[tokio::test(flavor = "multi_thread")]
async fn a_continuous_backup_costs_a_tenth_at_most() {
    let mut shares = Vec::new();
    for program in [ours(), etcd()] {
        let mut rounds = Vec::new();
        for round in 0..long::length(5, 9) {
            let mut rates = [0.0; 2];
            for recorders in [round % 2, 1 - round % 2] {
                let group = Group::started(&program, 3, "--election-timeout=1000").await;
                let recorder = (recorders == 1).then(|| group.record(""));
                recorder.iter().for_each(|it| drop(it.wait_for_output("new chain")));
                rates[recorders] = write(&group, "key", 20_000, 256).await;
                if recorder.is_some() {
                    group.wait_until_recorded("backups").await;
                }
            }
            println!("{:.0} puts/s alone, {:.0} with the backup", rates[0], rates[1]);
            rounds.push(rates[1] / rates[0]);
        }
        let share = median(rounds);
        println!("{}: {:.1} % of the puts remain", program.display(), share * 100.0);
        shares.push(share);
    }
    assert!(shares.iter().all(|share| *share >= 0.9));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rescue_and_a_restore_need_little_time_and_memory() {
    const VALUE_BYTES: usize = 10_000;
    // Both lengths fill more than five log files. A shorter log can be replayed twice.
    let count = long::length(400_000_000, 1_000_000_000) / VALUE_BYTES;
    let mut group = Group::started(&etcd(), 1, CALM).await;
    write(&group, "in the snapshot", count / 10 * 9, VALUE_BYTES).await;
    let recorder = group.record("");
    write(&group, "in pieces", count / 10, VALUE_BYTES).await;
    let last = format!(" to {},", group.put(1, "last", "1").await);
    testkit::wait_for("the recorder", || group.ctl("recover list backups").contains(&last));
    drop(recorder);
    group.crash(1);
    group.ctl("snapshot save --data-dir m1.etcd all.db");
    let mut moved = group.restored(&ours(), "all.db");
    moved.put(1, "last", "2").await;
    moved.crash(1);

    // etcd 3.4 has this command in etcdctl.
    let programs = testkit::Programs::find();
    let tool = if programs.is_since("3.5") { "etcdutl" } else { "etcdctl" };
    let mut theirs = Command::new(programs.etcdctl.with_file_name(tool));
    theirs.current_dir(group.path("")).args(["snapshot", "restore", "all.db", "--data-dir=out"]);
    let own_directory = format!("snapshot save --data-dir {} out", moved.path("m1.etcd").display());
    // Each named directory is read by itself, so it does not matter that they are the same.
    let own_plan = format!("recover plan {0} {0} {0}", moved.path("m1.etcd").display());
    let mut steps = [
        (tool, theirs),
        ("rescue of etcd", group.command("snapshot save --data-dir m1.etcd out")),
        ("rescue of raft-node", group.command(&own_directory)),
        ("restore of a snapshot", group.command("snapshot restore all.db --data-dir out")),
        ("restore of a moment", group.command("snapshot restore backups --data-dir out")),
        ("plan of three etcds", group.command("recover plan m1.etcd m1.etcd m1.etcd")),
        ("plan of three raft-nodes", group.command(&own_plan)),
    ];
    let mut runs: [Vec<(u64, Duration)>; 7] = Default::default();
    for step in (0..steps.len()).cycle().take(3 * steps.len()) {
        runs[step].push(peak_of(&mut steps[step].1));
        group.shell("rm -rf out");
    }
    let figures = runs.map(|runs| {
        let seconds = median(runs.iter().map(|run| run.1.as_secs_f64()).collect());
        (runs.iter().map(|run| run.0).max().unwrap(), seconds)
    });
    for ((name, _), (peak, seconds)) in steps.iter().zip(figures) {
        println!("{name}: {seconds:.1} s, {peak} MiB");
    }
    let (peak, _) = peak_of(&mut group.command("recover diff backups --from all.db"));
    println!("comparison of all keys: {peak} MiB");
    assert_eq!(group.run("recover diff backups --from all.db").stdout, b"");
    let [(_, of_etcdutl), ours @ .., etcd_plan, own_plan] = figures;
    assert!(
        peak < 500
            && ours.iter().all(|(peak, seconds)| *peak < 500 && *seconds <= 2.0 * of_etcdutl)
    );
    let (_, restore) = ours[2];
    assert!(
        [etcd_plan, own_plan]
            .iter()
            .all(|(peak, seconds)| *peak < 500 && *seconds <= 3.0 * restore)
    );
}
