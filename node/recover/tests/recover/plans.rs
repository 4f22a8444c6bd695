//! A plan promises all acknowledged writes only with the complete logs of a majority.

use node_recover::SnapshotFacts;
use node_recover::plan::{RecoveryPlan, Survivor, SurvivorContent};
use node_restore::bolt::schema::Member;
use node_restore::report::{Damage, Report};

/// A member of the cluster 1, 2, 3 whose entries have these terms.
fn log(member: u64, terms: &[u64], committed: u64) -> Report {
    let mut report = Report { member, committed, ..Report::default() };
    report.add_configuration(members(3));
    terms.iter().zip(1..).for_each(|(term, index)| report.log.append(index, *term));
    report
}

fn members(count: u64) -> Vec<Member> {
    (1..=count).map(|id| Member { id, ..Member::default() }).collect()
}

fn survivor(path: String, content: SurvivorContent) -> Survivor {
    Survivor { path, host: None, flags: String::new(), content }
}

fn plan(reports: &[&Report], snapshot: Option<SnapshotFacts>) -> String {
    let directory =
        |it: &&Report| survivor(it.member.to_string(), SurvivorContent::Directory((*it).clone()));
    let snapshot = snapshot.map(|it| survivor("file".into(), SurvivorContent::Snapshot(it)));
    let plan = RecoveryPlan::new(reports.iter().map(directory).chain(snapshot).collect()).unwrap();
    let certainty = if plan.doubt.is_some() { "guess" } else { "certain" };
    format!(
        "{} {certainty}{}",
        plan.choice().path,
        if plan.restart_is_enough { " restart" } else { "" }
    )
}

#[test]
fn only_complete_logs_of_different_voters_count() {
    let (long, newer) = (log(1, &[1, 2, 2, 2], 1), log(2, &[1, 3], 2));
    let damaged = |blocks_start, may_lose_entries| Report {
        damage: vec![Damage { text: String::new(), blocks_start, may_lose_entries }],
        ..long.clone()
    };
    assert_eq!(plan(&[&long, &newer], None), "2 certain restart");
    assert_eq!(plan(&[&damaged(true, false), &newer], None), "2 certain");
    assert_eq!(plan(&[&damaged(false, true), &newer], None), "2 guess");
    assert_eq!(plan(&[&newer, &newer], None), "2 guess");
    assert_eq!(plan(&[&log(4, &[1], 1), &newer], None), "2 guess");
    assert_eq!(plan(&[&log(1, &[1, 2], 2), &newer], None), "2 guess");
}

#[test]
fn an_uncommitted_change_of_members_needs_both_majorities() {
    let mut grown = log(1, &[1, 1], 1);
    grown.add_configuration(members(4));
    assert_eq!(plan(&[&grown, &log(2, &[1], 1)], None), "1 guess");
    assert_eq!(plan(&[&grown, &log(2, &[1], 1), &log(4, &[1], 1)], None), "1 certain restart");
}

#[test]
fn a_snapshot_wins_only_against_older_directories_of_its_cluster() {
    let logs = [&log(1, &[1, 1], 2), &log(2, &[1], 1)];
    let file = |index, members| Some(SnapshotFacts { index, members, ..SnapshotFacts::default() });
    assert_eq!(plan(&logs, file(2, members(3))), "1 certain restart");
    assert_eq!(plan(&logs, file(3, members(3))), "file guess");
    assert_eq!(plan(&logs, file(3, Vec::new())), "1 certain restart");
}
