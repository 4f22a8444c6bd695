//! The text of the commonest plans, compared with the files in `golden`.
//!
//! `UPDATE=1 cargo test -p raft-ctl --lib plan` writes the files again.

use std::fs;

use node_recover::SnapshotFacts;
use node_recover::plan::{RecoveryPlan, Salvage, Site, Survivor, SurvivorContent, Unusable};
use node_restore::bolt::schema::{Member, MetaRows};
use node_restore::report::{Damage, Evidence, History, LogSummary, Report, Row, Terms};

use super::answer::Request;
use super::step::Shell;
use super::{describe, layout};

const DATA_DIR: &str = "/var/lib/etcd";
const REVISION: i64 = 742;

/// Maximum number of words outside the commands, for a damaged cluster and for a sound one.
const DAMAGED_WORDS: usize = 150;
const SOUND_WORDS: usize = 80;

fn members(count: u64) -> Vec<Member> {
    let member = |number: u64| Member {
        id: 0x8e9e_05c5_2164_6940 + number,
        name: format!("m{number}"),
        peer_urls: vec![format!("https://10.0.0.{number}:2380")],
        client_urls: vec![format!("https://10.0.0.{number}:2379")],
        is_learner: false,
    };
    (1..=count).map(member).collect()
}

fn history(key: &str) -> History {
    let mut history = History::new(&MetaRows::default());
    for revision in 2..=REVISION {
        let (key, version) = (key.as_bytes(), revision - 1);
        history.add(Row { revision, key, value: b"", version, lease: 0, created: 2 });
    }
    history.finish()
}

fn at_site(survivor: Survivor) -> Survivor {
    let member = format!("{DATA_DIR}/member");
    let site = Site {
        data_dir: DATA_DIR.to_owned(),
        old_dirs: vec![(member.clone(), member + ".old")],
        ..Site::default()
    };
    Survivor { site: Some(site), account: Some("etcd:etcd".to_owned()), ..survivor }
}

/// The directory of member `number` among `count`, whose cluster has written `key`.
fn directory(number: usize, count: u64, key: &str, damage: &[Damage]) -> Survivor {
    let mut report = Report {
        program: "etcd 3.5".to_owned(),
        member: members(count)[number - 1].id,
        log: Terms { starts: vec![(1, 2)], last: 750 },
        committed: 750,
        revision: REVISION,
        damage: damage.to_vec(),
        ..Report::default()
    };
    report.add_configuration(members(count));
    report.conclude(Evidence {
        history: history(key),
        committed_revision: REVISION,
        ..Evidence::default()
    });
    at_site(Survivor::new(DATA_DIR.to_owned(), SurvivorContent::Directory(Box::new(report))))
}

/// The same, from a report of its machine.
fn reported(number: usize, damage: &[Damage]) -> Survivor {
    Survivor { host: Some(format!("db{number}")), ..directory(number, 3, "key", damage) }
}

fn old_database() -> Damage {
    Damage::OlderThanSnap { database: "db".into(), stored: 20, snap: "snap".into(), index: 700 }
}

#[track_caller]
fn check(name: &str, survivors: &[Survivor], max_words: usize) {
    let shell = Shell {
        is_root: true,
        needs_sudo: true,
        host: "db1".to_owned(),
        unix_millis: 0x1a2_e206_ec43,
    };
    let command = format!("raft-ctl recover plan {DATA_DIR}");
    let request = Request { shell, command, members: Vec::new(), silent_endpoints: None };
    let (answer, ..) = describe(&RecoveryPlan::new(survivors).unwrap(), &request).unwrap();
    let text = layout::text(&answer, None) + "\n";

    let path =
        testkit::repository().join(format!("node/ctl/src/commands/recover/plan/golden/{name}.txt"));
    if std::env::var_os("UPDATE").is_some() {
        fs::write(&path, &text).unwrap();
    }
    assert_eq!(text, fs::read_to_string(path).unwrap(), "{text}");
    assert!(text.lines().take(12).any(|row| row.starts_with("1. ")), "{text}");
    assert!(text.lines().all(|row| row.chars().count() <= 80), "{text}");
    // Only commands have so deep an indent.
    let words =
        text.lines().filter(|row| !row.starts_with("     ")).flat_map(str::split_whitespace);
    assert!(words.clone().count() <= max_words, "{} words: {text}", words.count());
}

#[test]
fn a_damaged_single_member() {
    check("damaged-member", &[directory(1, 1, "key", &[old_database()])], DAMAGED_WORDS);
}

#[test]
fn a_damaged_single_member_under_kubernetes() {
    let survivor = directory(1, 1, "/registry/pods/a", &[old_database()]);
    check("kubernetes", &[survivor], DAMAGED_WORDS);
}

#[test]
fn a_single_member_that_needs_a_salvage() {
    let facts =
        SnapshotFacts { revision: REVISION, members: members(1), ..SnapshotFacts::default() };
    let losses = vec![
        "keys that changed in revision 118 to 139 can be missing, outdated, or back after a \
                deletion"
            .to_owned(),
    ];
    let unusable = Unusable {
        log: Some(LogSummary { member: members(1)[0].id, ..LogSummary::default() }),
        damage: vec![Damage::DamagedPage { why: String::new() }],
        salvage: Some(Box::new(Salvage { lost_revisions: 0, facts, keys: 720, losses })),
        ..Unusable::default()
    };
    let mut survivor =
        at_site(Survivor::new(DATA_DIR.to_owned(), SurvivorContent::Unusable(unusable)));
    survivor.arguments.push("--salvage".to_owned());
    check("salvage", &[survivor], DAMAGED_WORDS);
}

#[test]
fn a_lost_majority() {
    check("lost-majority", &[directory(1, 3, "key", &[])], DAMAGED_WORDS);
}

#[test]
fn a_damaged_survivor_of_a_lost_majority() {
    check("damaged-survivor", &[directory(1, 3, "key", &[old_database()])], DAMAGED_WORDS);
}

#[test]
fn two_sound_members_of_three() {
    check("sound-members", &[reported(1, &[]), reported(3, &[])], SOUND_WORDS);
}

#[test]
fn files_of_root_need_only_another_owner() {
    let damage = Damage::WrongOwner { file: "db".into(), account: "etcd:etcd".into() };
    check("wrong-owner", &[directory(1, 1, "key", &[damage])], SOUND_WORDS);
}

#[test]
fn members_that_went_back_need_only_to_be_accepted() {
    let guard = [Damage::Guard { file: "went-back".into(), why: String::new() }];
    check("guards", &[reported(1, &[]), reported(2, &guard), reported(3, &guard)], DAMAGED_WORDS);
}
