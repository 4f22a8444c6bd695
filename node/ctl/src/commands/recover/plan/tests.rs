//! The text of the commonest plans, compared with the files in `golden`.
//!
//! `UPDATE=1 cargo test -p raft-ctl --lib plan` writes the files again.

use std::fs;

use node_recover::SnapshotFacts;
use node_recover::plan::{Cause, RecoveryPlan, Salvage, Site, Survivor, SurvivorContent, Unusable};
use node_restore::bolt::schema::{Member, MetaRows};
use node_restore::report::{Damage, Evidence, History, LogSummary, Report, Row, Terms};

use super::request::{Request, WantedMember};
use super::step::Shell;
use super::{layout, stopped};

const DATA_DIR: &str = "/var/lib/etcd";
const REVISION: i64 = 742;
const NOW_MILLIS: i64 = 0x1a2_e206_ec43;

/// Maximum number of words outside the commands, for a damaged cluster and for a sound one.
const DAMAGED_WORDS: usize = 190;
const SOUND_WORDS: usize = 150;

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
        let key = format!("{key}{revision}");
        history.add(Row {
            revision,
            key: key.as_bytes(),
            value: b"",
            version: 1,
            lease: 0,
            created: 2,
        });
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
    let (account, written_at) = (Some("etcd:etcd".to_owned()), Some(NOW_MILLIS / 1000 - 1500));
    Survivor { site: Some(site), account, written_at, ..survivor }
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
    check_with(name, survivors, &[], max_words);
}

#[track_caller]
fn check_with(name: &str, survivors: &[Survivor], members: &[&str], max_words: usize) {
    let shell =
        Shell { is_root: true, needs_sudo: true, host: "db1".to_owned(), unix_millis: NOW_MILLIS };
    let path = |survivor: &Survivor| match &survivor.host {
        Some(host) => format!("{host}.json").into(),
        None => survivor.path.clone().into(),
    };
    let wanted = |name: &&str| WantedMember { name: (*name).to_owned(), peer_urls: Vec::new() };
    let request = Request {
        shell,
        paths: survivors.iter().map(path).collect(),
        flags: Vec::new(),
        members: members.iter().map(wanted).collect(),
        chosen: None,
        endpoints: Vec::new(),
        silence: None,
    };
    let answer = stopped::answer(RecoveryPlan::new(survivors, None).unwrap(), &request).unwrap();
    let text = layout::text(&answer, false) + "\n";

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
        salvage: Some(Box::new(Salvage { facts, keys: 720, losses, ..Salvage::default() })),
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
fn the_restore_of_the_last_member() {
    check_with("last-member", &[directory(1, 3, "key", &[])], &["m1"], DAMAGED_WORDS);
}

#[test]
fn a_full_disk_needs_no_restore() {
    let causes = vec![Cause::NoSpace { dir: DATA_DIR.to_owned(), free_bytes: 0 }];
    check("full-disk", &[Survivor { causes, ..directory(1, 1, "key", &[]) }], DAMAGED_WORDS);
}

#[test]
fn a_new_address_is_asked_for_before_a_restore() {
    let causes = vec![Cause::OtherAddress { address: "10.0.0.1".to_owned() }];
    let survivor = Survivor { causes, ..directory(1, 1, "key", &[old_database()]) };
    check("other-address", &[survivor], DAMAGED_WORDS);
}

#[test]
fn the_operator_chooses_between_an_emptied_member_and_its_backup() {
    let mut emptied = directory(1, 1, "lease", &[]);
    if let SurvivorContent::Directory(report) = &mut emptied.content {
        report.evidence.as_mut().unwrap().history.keys = Some(3);
    }
    let facts =
        SnapshotFacts { revision: REVISION, history: history("key"), ..SnapshotFacts::default() };
    let backup = Survivor::new("nightly.db".to_owned(), SurvivorContent::Snapshot(Box::new(facts)));
    let backup = Survivor { written_at: Some(NOW_MILLIS / 1000 - 40_000), ..backup };
    check("two-histories", &[emptied, backup], DAMAGED_WORDS);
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
    let mark = [Damage::StayDownMark { file: "went-back".into(), why: String::new() }];
    check("went-back", &[reported(1, &[]), reported(2, &mark), reported(3, &mark)], DAMAGED_WORDS);
}
