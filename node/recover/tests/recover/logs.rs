//! Logs of etcd that are hard to get from a real one at will.

use std::fs;

use etcd_api::etcdserverpb::PutRequest;
use node_recover::Meter;
use node_recover::archive::{BackupMoment, When};
use node_recover::etcd::{Found, Rescue};
use node_restore::directory::wire::{
    ADD_VOTER, CONF_CHANGE, ConfChange, Entry, HardState, LogSnapshot, Record, kind,
};
use node_restore::report::{Damage, Trust};
use prost::Message as _;

/// Encodes records such as `put INDEX TERM KEY`, `commit INDEX`, `snapshot INDEX TERM`, `add INDEX
/// TERM` for a change of members, and `forced INDEX` for the state that a force writes to an empty log.
fn encode(records: &str, crc: &mut u32) -> Vec<u8> {
    let records = records.split(',').map(|record| {
        let words: Vec<_> = record.split_whitespace().collect();
        let [index, term] = [1, 2].map(|at| words.get(at).map_or(0, |it| it.parse().unwrap()));
        match words[0] {
            "commit" => {
                (kind::STATE, HardState { commit: index, term: 2, vote: 1 }.encode_to_vec())
            }
            "forced" => {
                (kind::STATE, HardState { commit: index, term: 0, vote: 0 }.encode_to_vec())
            }
            "add" => {
                let context = Some(br#"{"id":1,"peerURLs":["http://m1"]}"#.to_vec());
                let change = ConfChange { id: 0, kind: ADD_VOTER, member: 1, context };
                let data = Some(change.encode_to_vec());
                (kind::ENTRY, Entry { kind: CONF_CHANGE, term, index, data }.encode_to_vec())
            }
            "snapshot" => {
                (kind::SNAPSHOT, LogSnapshot { index, term, conf_state: None }.encode_to_vec())
            }
            word => {
                let put = PutRequest { key: words[3].to_owned().into(), ..Default::default() };
                let mut data = Vec::new();
                prost::encoding::message::encode(
                    if word == "put" { 4 } else { 77 },
                    &put,
                    &mut data,
                );
                (kind::ENTRY, Entry { kind: 0, term, index, data: Some(data) }.encode_to_vec())
            }
        }
    });
    let mut file = Vec::new();
    for (kind, data) in
        [(kind::CRC, vec![]), (kind::METADATA, vec![8, 1])].into_iter().chain(records)
    {
        *crc = crc32c::crc32c_append(*crc, &data);
        let record = Record { kind, crc: *crc, data: Some(data) }.encode_to_vec();
        let length = record.len() as u64;
        file.extend((length | (0x80 | (length.wrapping_neg() % 8)) << 56).to_le_bytes());
        file.extend(record);
        file.resize(file.len().next_multiple_of(8), 0);
    }
    file
}

/// Makes a member's directory with these files of a log, and without a database.
fn directory(files: &[Vec<u8>]) -> (tempfile::TempDir, Rescue) {
    let dir = tempfile::tempdir().unwrap();
    for (number, bytes) in files.iter().enumerate().filter(|(_, bytes)| !bytes.is_empty()) {
        fs::write(dir.path().join(format!("{number:016x}-0.wal")), bytes).unwrap();
    }
    let member_dir = dir.path().to_owned();
    (dir, Rescue { wal_dir: Some(member_dir.clone()), member_dir, ..Rescue::default() })
}

/// Returns the keys of the rescue and whether it may lack entries, or else its error.
fn rescue(files: &[Vec<u8>]) -> Result<(String, bool), String> {
    let (dir, settings) = directory(files);
    let meter = Meter::default();
    let file = dir.path().join("out");
    let mut rescued = settings.run(&meter).map_err(|refusal| Damage::join(&refusal.0))?;
    rescued.write(&mut fs::File::create(&file).unwrap()).unwrap();
    let keys =
        BackupMoment::of_file(Box::new(file), "", When::Newest, &meter).unwrap().keys(b"").unwrap();
    let keys = keys.iter().map(|pair| pair.unwrap().key.escape_ascii().to_string()).collect();
    Ok((keys, rescued.report.damage.iter().any(|damage| damage.may_lose_entries())))
}

/// Encodes the files of a log, which `|` separates.
fn files(log: &str) -> Vec<Vec<u8>> {
    log.split('|').scan(0, |crc, records| Some(encode(records, crc))).collect()
}

#[test]
fn a_later_record_replaces_an_entry_and_all_after_it() {
    for (log, keys) in [
        ("put 1 2 a, put 2 2 b, put 3 2 c | put 2 3 d", "ad"),
        // `--force-new-cluster` replaces entries with others of the same term.
        ("put 1 2 a, put 2 2 b, put 2 2 c | put 3 2 d", "acd"),
        ("put 1 2 a, commit 1, snapshot 1 2, put 2 2 b", "ab"),
        // The member has crashed before it used the leader's snapshot.
        ("put 1 2 a, commit 1, snapshot 9 3", "a"),
    ] {
        assert_eq!(rescue(&files(log)), Ok((keys.to_owned(), false)), "{log}");
    }
}

/// etcd 3.4 drops entries that it has applied. Without them, later transactions failed in silence.
#[test]
fn a_log_alone_is_doubted_if_a_force_has_dropped_entries() {
    for (last_index, expected) in [(3, Trust::Unproven), (4, Trust::Sound)] {
        let log = format!("add 1 1, put 2 2 a, commit 2, put 3 2 b, put {last_index} 3 c");
        let (_dir, settings) = directory(&files(&log));
        let report = settings.run(&Meter::default()).unwrap().report;
        assert_eq!(report.evidence.unwrap().trust, expected, "{log}");
    }
}

/// Its records with term 0 were taken for damage.
#[test]
fn the_log_of_a_member_that_was_emptied_and_then_forced_is_read() {
    assert_eq!(rescue(&files("add 1 0, forced 1, put 2 1 a")), Ok(("a".to_owned(), false)));
}

#[test]
fn entries_are_not_replayed_across_a_gap() {
    let refuses =
        |files: &[Vec<u8>], words| assert!(rescue(files).unwrap_err().contains(words), "{words}");
    refuses(&files("put 1 2 a, put 2 2 stale, snapshot 2 3, put 3 3 c"), "snap/db");
    refuses(&files("put 1 2 a, commit 2"), "missing entries");
    refuses(&files("unknown 1 2 a"), "no request of the kind 77");
    let mut log = files("put 1 2 a | put 2 2 b | put 3 2 c");
    log[1].clear();
    refuses(&log, "missing log file");
}

/// The plan promised every write, although a file showed that the log had lost its end.
#[test]
fn the_name_of_a_snap_file_is_evidence_against_the_log() {
    let snap = |term: u64, index: u64, suffix| format!("{term:016x}-{index:016x}.snap{suffix}");
    for (names, is_lost) in [
        (vec![snap(2, 2, "")], false),
        (vec![snap(2, 3, "")], true),
        (vec![snap(2, 3, ".broken")], true),
        (vec![snap(3, 2, "")], true),
        // The member has crashed while it received a leader's snapshot.
        (vec![snap(3, 9, ""), format!("{:016x}.snap.db", 9)], false),
    ] {
        let (dir, settings) = directory(&files("put 1 2 a, commit 1, put 2 2 b"));
        fs::create_dir(dir.path().join("snap")).unwrap();
        names.iter().for_each(|name| fs::write(dir.path().join("snap").join(name), "").unwrap());
        let damage = settings.run(&Meter::default()).unwrap().report.damage;
        assert_eq!(damage.iter().any(Damage::may_lose_entries), is_lost, "{names:?}");
    }
}

#[test]
fn a_torn_write_is_harmless_only_on_a_disk_that_has_kept_its_other_files() {
    for (database, is_lost) in [(None, false), (Some([7; 8192]), true)] {
        let mut log = files("put 1 2 a, commit 1");
        log[0].extend(2000_u64.to_le_bytes());
        log[0].resize(4096, 0);
        let (dir, settings) = directory(&log);
        fs::create_dir(dir.path().join("snap")).unwrap();
        database.iter().for_each(|bytes| fs::write(dir.path().join("snap/db"), bytes).unwrap());
        let damage = settings.run(&Meter::default()).unwrap().report.damage;
        assert_eq!(damage.iter().any(Damage::may_lose_entries), is_lost, "{damage:?}");
    }
}

/// Returns the number of keys of the search's result, if that is a salvage.
fn salvaged_keys(settings: &Rescue) -> Option<u64> {
    match settings.search(&Meter::default()).unwrap() {
        Found::Replayed(_) | Found::Exported(..) => None,
        Found::Salvaged(salvaged) => Some(salvaged.key_count()),
    }
}

#[test]
fn a_salvage_leaves_out_the_entries_that_a_hole_can_have_replaced() {
    for (after_hole, keys) in [("put 4 2 d", 3), ("put 4 3 d", 2)] {
        let mut log = files(&format!("put 1 2 a, commit 1, put 2 2 b | put 3 2 c | {after_hole}"));
        log[1].clear();
        assert_eq!(salvaged_keys(&directory(&log).1), Some(keys), "{after_hole}");
    }
}

#[test]
fn a_file_that_cannot_be_read_is_a_hole() {
    let mut log = files("put 1 2 a | put 2 2 b | put 3 2 c");
    log[1].clear();
    let (dir, settings) = directory(&log);
    fs::create_dir(dir.path().join("0000000000000001-0.wal")).unwrap();
    assert_eq!(salvaged_keys(&settings), Some(2));
}

#[test]
fn entries_that_are_left_out_on_request_need_no_salvage() {
    let (_dir, settings) = directory(&files("put 1 2 a, commit 1, put 2 2 b"));
    assert_eq!(salvaged_keys(&Rescue { committed_only: true, ..settings }), None);
}

#[test]
fn no_flipped_bit_loses_an_entry_unnoticed() {
    let log = files("put 1 2 a, commit 1, put 2 2 b, commit 2, put 3 2 c");
    for bit in 0..log[0].len() * 8 {
        let mut damaged = log.clone();
        damaged[0][bit / 8] ^= 1 << (bit % 8);
        if let Ok((keys, may_lack)) = rescue(&damaged) {
            assert!(keys == "abc" || may_lack && "abc".starts_with(&keys), "bit {bit}: {keys}");
        }
    }
}
