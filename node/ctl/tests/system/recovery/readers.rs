//! The commands that read backups: they know what the recorder knew, and take other tools' files.

use std::fs;
use std::io::Write as _;

use super::group::{Group, assert_has, etcd, files, ours};
use super::operator;

#[tokio::test(flavor = "multi_thread")]
async fn an_emptied_cluster_is_not_the_newest_moment_in_silence() {
    let mut group = Group::started(&ours(), 1, "").await;
    let recorder = group.record("--to far");
    while group.put(1, "paid", "1").await < 20 {}
    group.wait_until_recorded("far").await;
    group.crash(1);
    group.shell("rm -r m1.etcd");
    group.start(1);
    group.put(1, "heartbeat", "1").await;
    let has_two_chains =
        |place| group.ctl(&format!("recover list {place}")).matches(": revisions ").count() == 2;
    testkit::wait_for("the second chain", || has_two_chains("far"));
    drop(recorder);

    let advice = "--to-revision 20";
    group.refuses("snapshot restore backups --data-dir a", advice);
    group.refuses("snapshot restore far --data-dir a", advice);
    for line in [
        "get backups paid",
        "list backups",
        "list backups paid",
        "undo backups paid",
        "test backups",
    ] {
        assert_has(&group.ctl(&format!("recover {line}")), advice);
    }
    group.crash(1);
    for place in ["backups", "far"] {
        let question = group.json(&format!("recover plan m1.etcd {place}"));
        let plan = operator::decide(&group, question, &|step| usize::from(step.contains("rev-")));
        assert_eq!(plan["hasEveryAcknowledgedWrite"], false);
        assert_has(&group.shell(plan["commands"][0].as_str().unwrap()), "up to revision 20");
    }
    // The file for an installer has the recorded changes.
    group.ctl("snapshot save --data-dir m1.rescued rescued.db");
    assert_eq!(group.json("recover get rescued.db paid")["kvs"][0]["mod_revision"], 20);
    group.start(1);
    group.read(0).await;
    let errors = |flags: &str| group.json(&format!("backup --once {flags}"))["errors"].to_string();
    assert_has(&errors(""), "emptied, restored or replaced");
    assert_eq!(errors("--accept-new-cluster"), "[]");
    assert!(!group.ctl("snapshot restore backups --data-dir b").contains("Warning"));
}

#[tokio::test(flavor = "multi_thread")]
async fn each_reader_of_a_snapshot_names_the_changes_beside_it() {
    let mut group = Group::started(&ours(), 1, "").await;
    let recorder = group.record("");
    recorder.wait_for_output("new chain");
    let last = group.put(1, "order", "1").await;
    group.wait_until_recorded("backups").await;
    drop(recorder);
    let file = files(&group.path("backups"), ".db").remove(0).display().to_string();
    let warning = format!("They end at --to-revision {last}");
    assert_has(&group.ctl(&format!("recover undo {file} order")), &warning);
    group.crash(1);
    for command in ["snapshot restore --data-dir new", "recover plan"] {
        assert_has(&group.ctl(&format!("{command} {file}")), &warning);
    }
    let name = format!("name it as: backups --to-revision {last}");
    assert_has(&group.explained("backups"), &name);
}

/// The recorder does not run while the restored cluster passes its old revision.
#[tokio::test(flavor = "multi_thread")]
async fn a_restore_during_an_interruption_is_another_history() {
    let mut group = Group::started(&ours(), 1, "").await;
    group.ctl("snapshot save old.db");
    let recorder = group.record("");
    recorder.wait_for_output("new chain");
    while group.put(1, "order", "abandoned").await < 6 {}
    group.wait_until_recorded("backups").await;
    drop(recorder);
    group.ctl(&Group::restore_line("old.db", "restored".as_ref()));
    group.start_on(1, &group.path("restored"));
    while group.put(1, "order", "right").await < 8 {}
    let recorder = group.record("");
    recorder.wait_for_output("does not continue the backup");
    recorder.wait_for_output("new chain");
    drop(recorder);

    group.refuses("recover undo backups order --to-revision 5", "several histories");
    group.refuses("snapshot restore backups --data-dir new", "--to-revision 6");
    group.ctl("compaction 8 --physical");
    group.shell("rm $(ls backups/*-rev-8.db); raft-ctl backup --once");
    assert_has(&group.ctl("recover get backups order --to-revision 5"), "was interrupted");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_chain_does_not_hide_the_snapshot_of_an_earlier_history() {
    let mut group = Group::started(&ours(), 1, "").await;
    group.shell("raft-ctl snapshot save old.db; raft-ctl put order old; raft-ctl backup --once");
    group.ctl(&Group::restore_line("old.db", "restored".as_ref()));
    group.start_on(1, &group.path("restored"));
    group.read(0).await;
    let recorder = group.record("");
    recorder.wait_for_output("new chain");
    group.put(1, "order", "new").await;
    group.wait_until_recorded("backups").await;
    group.refuses("recover get backups order --to-revision 3", "several histories");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_revision_of_plain_backups_is_not_taken_from_the_old_cluster_in_silence() {
    let mut group = Group::started(&ours(), 1, "").await;
    group.shell("raft-ctl snapshot save old.db; raft-ctl put order old; raft-ctl backup --once");
    group.ctl(&Group::restore_line("old.db --initial-cluster-token new", "restored".as_ref()));
    group.start_on(1, &group.path("restored"));
    while group.put(1, "order", "new").await < 5 {}
    let get = "recover get backups order --to-revision 3";
    group.refuses("backup --once", "belongs to cluster");
    assert_has(&group.ctl(get), ".doubtful is newer");
    group.ctl("backup --once --accept-new-cluster");
    group.refuses(get, "several histories");
    group.shell("raft-ctl compaction 5 --physical; raft-ctl backup --once");
    assert_has(&group.ctl(get), "revision 3 of the cluster before that");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_doubtful_backup_is_named() {
    let group = Group::started(&ours(), 1, "").await;
    group.ctl("backup --once");
    group.put(1, "later", "1").await;
    let doubtful = "backups/2099-01-01T00-00-00Z-rev-3.db.doubtful";
    group.ctl(&format!("snapshot save {doubtful}"));
    for line in ["recover list backups", "snapshot restore backups"] {
        assert_has(&group.ctl(line), &format!("{doubtful} is newer than the last good snapshot"));
    }
    assert_eq!(group.json("recover plan backups")["choice"], doubtful);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_plan_names_the_data_that_it_has_not_read() {
    let mut group = Group::started(&ours(), 1, "").await;
    group.crash(1);
    assert!(!group.explained("m1.etcd").contains("was not read"));
    // The member makes this folder only with its first copy of the keys, in the background.
    group.shell("mkdir -p m1.etcd/member/snap");
    group.shell("cd m1.etcd; cp -r member member.bak; touch tuesday.db.gz member/snap/db.bak");
    let plan = group.explained("m1.etcd");
    for name in ["member.bak", "tuesday.db.gz", "member/snap/db.bak"] {
        assert_has(&plan, &format!("m1.etcd/{name} was not read"));
    }
}

/// The report left out a backup with newer writes, and the plan's command replaced that file.
#[tokio::test(flavor = "multi_thread")]
async fn the_backup_of_a_report_counts_and_is_never_replaced() {
    let mut group = Group::started(&ours(), 1, "").await;
    while group.put(1, "order", "1").await < 9 {}
    group.ctl("snapshot save rescued.db");
    group.crash(1);
    group.shell("rm -r m1.etcd; mkdir laptop");
    group.start(1);
    group.put(1, "heartbeat", "1").await;
    group.crash(1);
    let plan = |flags: &str| -> serde_json::Value {
        group.shell(&format!("raft-ctl recover report m1.etcd {flags} > laptop/1.json"));
        let plan = group.plan_by_shell("raft-ctl recover plan laptop/1.json");
        operator::decide(&group, plan, &|step| usize::from(step.contains("rescued.db")))
    };

    let with_backup = plan("--backup rescued.db");
    assert_eq!(with_backup["hasEveryAcknowledgedWrite"], false);
    assert_has(&group.shell(with_backup["commands"][0].as_str().unwrap()), "up to revision 9");

    group.shell(plan("")["commands"][0].as_str().unwrap());
    for flags in ["--member 7", "--backup ./rescued.db"] {
        group.refuses(&format!("snapshot save --data-dir m1.etcd {flags} rescued.db"), "exists");
    }
    group.shell("mv rescued.db new.db.part");
    group.refuses("snapshot save --data-dir m1.etcd --backup new.db.part new.db", "exists");
    assert_eq!(group.json("snapshot status new.db.part")["revision"], 9);
}

/// Each restore named the path of the database, at which each machine has its own one.
#[tokio::test(flavor = "multi_thread")]
async fn the_restores_of_a_database_read_a_copy_with_a_new_name() {
    let mut group = Group::started(&ours(), 3, "").await;
    group.shell("ETCDCTL_ENDPOINTS=${ETCDCTL_ENDPOINTS%%,*} raft-ctl snapshot save all.db; head -c -32 all.db > db");
    (1..=3).for_each(|member| group.crash(member));
    let plan = group.json("recover plan db");
    let commands =
        Vec::from_iter(plan["commands"].as_array().unwrap().iter().flat_map(|it| it.as_str()));
    let [copy, restores @ ..] = &commands[..] else { panic!("{plan:#}") };
    group.shell(&format!("{copy}; rm db"));
    assert_eq!(restores.len(), 3);
    restores.iter().for_each(|restore| assert_has(&group.shell(restore), "restored rescued-"));
}

/// The plan called the whole directory unusable.
#[tokio::test(flavor = "multi_thread")]
async fn a_cut_newest_backup_does_not_hide_the_older_ones() {
    let group = Group::started(&ours(), 1, "").await;
    group.shell("raft-ctl backup --once; raft-ctl put later 1; raft-ctl backup --once");
    group.shell("truncate --size 8192 backups/*-rev-3.db");
    group.refuses("snapshot restore backups", "recover plan");
    let plan = group.json("recover plan backups");
    assert_has(plan["choice"].as_str().unwrap(), "-rev-2.db");
    assert_has(plan["survivors"][1]["error"].as_str().unwrap(), "-rev-3.db");
    group.shell(plan["commands"][0].as_str().unwrap());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_revision_of_several_backups_names_the_one_with_the_newest_users() {
    let group = Group::started(&ours(), 1, "").await;
    group.shell("raft-ctl backup --once; raft-ctl role add later; raft-ctl backup --once");
    let newest = files(&group.path("backups"), ".db").pop().unwrap();
    let advice = format!("name backups/{}", newest.file_name().unwrap().display());
    assert_has(&group.ctl("snapshot restore backups --to-revision 2"), &advice);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_named_snapshot_of_a_chain_is_restored_with_its_own_users() {
    let group = Group::started(&ours(), 1, "").await;
    let recorder = group.record("");
    group.ctl("role add recorded");
    testkit::wait_for("a second base", || files(&group.path("backups"), ".base").len() == 2);
    drop(recorder);
    group.shell("raft-ctl role add later; raft-ctl backup --once");
    let snapshots = files(&group.path("backups"), ".db");
    let advice = format!("name backups/{}", snapshots[2].file_name().unwrap().display());
    assert_has(&group.ctl("snapshot restore backups --to-revision 2"), &advice);

    let restored = group.restored(&ours(), &format!("{} --to-revision 2", snapshots[0].display()));
    restored.read(0).await;
    assert_eq!(restored.ctl("role list").trim(), "");
}

/// The higher revision of the restored cluster made its backup delete the only copy of a write.
#[tokio::test(flavor = "multi_thread")]
async fn a_doubtful_backup_outlives_the_restore_of_an_older_one() {
    let group = Group::started(&ours(), 1, "").await;
    group.shell("raft-ctl snapshot save old.db; mkdir backups");
    group.put(1, "only here", "1").await;
    let doubtful = "backups/2001-01-01T00-00-00Z-rev-3.db.doubtful";
    group.ctl(&format!("snapshot save {doubtful}"));
    let restored = group.restored(&ours(), "old.db --bump-revision 1000 --mark-compacted");
    restored.put(1, "later", "1").await;
    restored.ctl(&format!("backup --once --dir {}", group.path("backups").display()));
    assert_has(&group.explained("backups"), &format!("the last writes of {doubtful} were not"));
}

/// The name of the backup has a lower revision than its content.
#[tokio::test(flavor = "multi_thread")]
async fn a_backup_after_a_compacted_deletion_has_its_revision() {
    let group = Group::started(&ours(), 1, "").await;
    group.shell("raft-ctl put gone 1; raft-ctl del gone; raft-ctl compaction 4 --physical");
    group.shell("raft-ctl backup --once; cd backups; for file in *.db; do mv $file ${file%-*}-2.db.new; done");
    let file = &files(&group.path("backups"), ".new")[0];
    fs::rename(file, file.with_extension("")).unwrap();
    let plan = group.json("recover plan backups");
    assert_has(&group.shell(plan["commands"][0].as_str().unwrap()), "up to revision 4");
    group.refuses("recover get backups first --to-revision 5", "no backup has revision 5");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_undo_skips_a_key_that_was_deleted_after_the_preview() {
    let group = Group::started(&ours(), 1, "").await;
    group.shell("raft-ctl put orders/1 a; raft-ctl put orders/2 b; raft-ctl backup --once");
    group.ctl("del orders/1");
    assert_has(
        &group.ctl("recover undo backups orders/"),
        "-rev-4.db as the backup, --to-revision 4 as the moment, and --apply --previewed 5",
    );
    group.ctl("del orders/2");
    group.refuses("recover undo backups orders/ --apply --previewed 5", "give the --to-revision");
    let undo = "recover undo backups orders/ --to-revision 4 --apply --previewed 5";
    assert_has(&group.ctl(undo), "\"orders/2\": it was deleted after the preview");
    assert_eq!(group.ctl("get orders/ --prefix"), "orders/1\na\n");
    group.ctl("compaction 7");
    group.refuses(undo, "make a new preview");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_folders_of_k3s_and_openshift_are_read() {
    let group = Group::started(&ours(), 1, "").await;
    group.shell(
        "mkdir k3s openshift; raft-ctl snapshot save k3s/etcd-snapshot-a-1795890600
         raft-ctl put later 1; raft-ctl snapshot save openshift/snapshot_2026-11-28_183000.db
         echo files | gzip > openshift/static_kuberesources_2026-11-28_183000.tar.gz",
    );
    let zipped = "k3s/etcd-snapshot-a-1795933800.zip";
    let mut zip = zip::ZipWriter::new(fs::File::create(group.path(zipped)).unwrap());
    zip.start_file("etcd-snapshot-a-1795933800", zip::write::SimpleFileOptions::default()).unwrap();
    zip.write_all(&fs::read(&files(&group.path("openshift"), ".db")[0]).unwrap()).unwrap();
    zip.finish().unwrap();
    for (source, dir) in ["k3s", "openshift", zipped].into_iter().zip(1..) {
        assert_has(
            &group.ctl(&format!("snapshot restore {source} --data-dir {dir}")),
            "up to revision 3",
        );
    }
    let plan = group.json("recover plan k3s");
    assert_eq!(plan["choice"], zipped);
    group.shell(plan["commands"][0].as_str().unwrap());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_hides_no_other_snapshot_in_its_folder() {
    let mut group = Group::started(&ours(), 1, "").await;
    group.shell(
        "raft-ctl backup --once --dir mixed; raft-ctl put later 1; raft-ctl snapshot save mixed/on-demand-1
         mkdir mixed/old; cp mixed/on-demand-1 mixed/old; gzip < mixed/on-demand-1 > mixed/packed
         head -c 9000 mixed/on-demand-1 > mixed/old/cut-off",
    );
    group.crash(1);
    assert_eq!(group.json("recover plan mixed")["choice"], "mixed/on-demand-1");
    let plan = group.explained("mixed");
    assert_has(&plan, "mixed/old/cut-off is unusable");
    assert_has(&plan, "mixed/packed was not read");
    assert_has(&group.ctl("snapshot restore mixed --data-dir 1"), "such as mixed/on-demand-1");
    assert_has(&group.ctl("recover get mixed/old later"), "cut-off");
    group.shell("mv mixed/on-demand-1 mixed/upgrade.test");
    assert_eq!(group.json("recover plan mixed")["choice"], "mixed/upgrade.test");
}

#[tokio::test(flavor = "multi_thread")]
async fn no_flag_accepts_the_backup_of_one_of_several_clusters() {
    let one = Group::started(&ours(), 1, "").await;
    let other = Group::started(&ours(), 1, "--initial-cluster-token=other").await;
    let endpoints = [one.url(1), other.url(1)].join(",");
    let line = format!("backup --once --accept-new-cluster --endpoints {endpoints}");
    one.refuses(&line, "several clusters");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_list_has_changes_after_the_last_piece_and_names_those_that_it_lacks() {
    let group = Group::started(&ours(), 1, "").await;
    let recorder = group.record("");
    recorder.wait_for_output("new chain");
    let put = group.put(1, "order", "1").await;
    group.wait_until_recorded("backups").await;
    drop(recorder);
    group.ctl("del order");
    group.put(1, "other", "1").await;
    group.ctl("backup --once");
    let list = group.ctl("recover list backups order");
    assert_has(&list, &format!("recorded revisions: {put} to {put}."));
    assert_has(&list, &format!("revision {}, delete", put + 1));
    assert_eq!(list.matches(", put ").count(), 1, "{list}");

    let last = group.put(1, "other", "2").await;
    group.compact(&format!("--physical {last}"));
    group.ctl("backup --once");
    let list = group.ctl("recover list backups order");
    assert_has(&list, &format!("compacted up to revision {last}"));
    let older = files(&group.path("backups"), ".db").remove(1).display().to_string();
    assert_has(&group.ctl(&format!("recover list {older} order")), ", delete ");
    assert_has(&group.ctl(&format!("recover diff backups other --from {older}")), "changed");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_plan_doubts_an_emptied_cluster_that_has_passed_the_revision_of_its_backups() {
    for is_noticed in [false, true] {
        let mut group = Group::started(&ours(), 1, "").await;
        while group.put(1, "paid", "1").await < 10 {}
        group.ctl("backup --once");
        group.crash(1);
        group.shell("rm -r m1.etcd");
        group.start(1);
        group.put(1, "heartbeat", "1").await;
        if is_noticed {
            group.refuses("backup --once", "went back");
        }
        while group.put(1, "heartbeat", "1").await < 20 {}
        if is_noticed {
            group.compact("--physical 20");
        } else {
            // A stored backup can have this state without being marked as doubtful.
            group.shell("sleep 1; raft-ctl backup --once --dir later; mv later/*.db backups");
        }
        group.crash(1);
        let plan = group.json("recover plan m1.etcd backups");
        assert_eq!(plan["hasEveryAcknowledgedWrite"], false, "{plan}");
        assert_has(&plan.to_string(), "would be lost");
    }
}

/// The frequent schedule removed the copies of the daily one.
#[tokio::test(flavor = "multi_thread")]
async fn two_schedules_with_one_place_keep_their_own_copies() {
    let group = Group::started(&ours(), 1, "").await;
    for dir in ["daily", "often", "daily", "often", "often"] {
        group.put(1, "order", "1").await;
        // The names of backups have whole seconds.
        group.shell(&format!("sleep 1; raft-ctl backup --once --keep 2 --dir {dir} --to far"));
    }
    let names = |dir| {
        let files = fs::read_dir(group.path(dir)).expect("a directory");
        let names = files.map(|file| file.expect("a file").file_name().into_string());
        Vec::from_iter(names.flatten().filter(|name| name.ends_with(".db")))
    };
    let (mut copies, mut own) = (names("far"), [names("daily"), names("often")].concat());
    copies.sort();
    own.sort();
    assert_eq!((copies.len(), copies), (4, own));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_refuses_a_host_as_its_place() {
    let group = Group::started(&ours(), 1, "").await;
    for place in ["localhost:/srv/backups", "backup@localhost:backups"] {
        group.refuses(&format!("backup --once --to {place}"), "on this machine");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_log_has_compacted_revisions_although_a_key_was_overwritten() {
    let mut group = Group::started(&ours(), 1, "").await;
    group.put(1, "counter", "1").await;
    let before = group.put(1, "order", "paid").await;
    group.ctl("del order");
    let last = group.put(1, "counter", "2").await;
    group.compact(&format!("--physical {last}"));
    group.crash(1);
    assert_has(&group.ctl(&format!("recover get m1.etcd order --to-revision {before}")), "paid");
}

/// With etcd 3.4, the second backup has a lower revision in its name than the first.
#[tokio::test(flavor = "multi_thread")]
async fn a_compacted_deletion_begins_no_new_history() {
    let mut group = Group::started(&etcd(), 1, "").await;
    let revision = group.put(1, "temporary", "1").await;
    group.ctl("backup --once");
    group.ctl("del temporary");
    group.compact(&format!("{} --physical", revision + 1));
    group.ctl("backup --once");
    let last = group.put(1, "order", "1").await;
    group.ctl("backup --once --to far");
    group.crash(1);
    assert!(!group.ctl("recover list backups").contains("emptied"));
    let copies = group.ctl("recover list far");
    assert_eq!(copies.contains("emptied"), copies.contains("or a compaction"), "{copies}");
    let plan = group.json("recover plan backups");
    let restored = group.shell(plan["commands"][0].as_str().unwrap());
    assert_has(&restored, &format!("revision {last}"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_with_a_bump_and_the_old_cluster_id_begins_a_new_history() {
    let mut group = Group::started(&ours(), 1, "").await;
    group.ctl("snapshot save old.db");
    let last = group.put(1, "order", "1").await;
    group.ctl("backup --once");
    let restored = group.path("restored");
    group.ctl(&Group::restore_line("old.db --bump-revision 1000 --mark-compacted", &restored));
    group.start_on(1, &restored);
    group.read(0).await;
    group.refuses("backup --once", "does not continue the writes");
    group.shell("rm backups/*.doubtful; raft-ctl backup --once --dir new; mv new/*.db backups");
    assert_has(&group.ctl("recover list backups"), &format!("--to-revision {last}"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_single_backup_keeps_the_time_that_a_continuous_one_has_recorded() {
    let group = Group::started(&ours(), 1, "").await;
    let recorder = group.record("--keep 2");
    let revision = group.put(1, "order", "open").await;
    group.wait_until_recorded("backups").await;
    drop(recorder);
    group.ctl(&format!("compaction {} --physical", group.put(1, "order", "done").await));
    group.refuses("backup --continuous --once --accept-new-cluster", "leave out --continuous");
    group.shell("for run in 1 2; do raft-ctl backup --keep 2 --once --accept-new-cluster; done");
    assert_has(&group.ctl(&format!("recover get backups order --to-revision {revision}")), "open");
}
