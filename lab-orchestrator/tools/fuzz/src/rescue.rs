//! Fuzzes the readers of etcd's log and database. A rescue or a salvage must fail, or write a valid
//! snapshot.
//!
//! The first byte chooses what the rest is: the database, the log, or records that get correct
//! lengths and checksums, so that the replay behind these checks is reached.

use std::fs;

use node_recover::etcd::{Disputed, Found, Rescue};
use node_recover::{Meter, SnapshotFacts};
use node_restore::bolt::format::PageSize;
use node_restore::bolt::schema::{BUCKETS, KEY, RevisionKey};
use node_restore::bolt::{Image, Plan};
use node_restore::directory::wire::{Entry, Record, kind};
use node_restore::directory::{self, wal};
use prost::Message as _;

/// A grant, a put with that lease, a transaction, a delete, a compaction, a revoke, a new role.
const REQUESTS: [&[u8]; 7] = [
    b"\x42\x04\x08\x09\x10\x01",
    b"\x22\x05\x0a\x01a\x18\x01",
    b"\x32\x0c\x0a\x03\x1a\x01b\x12\x05\x12\x03\x0a\x01b",
    b"\x2a\x06\x0a\x01b\x12\x01z",
    b"\x3a\x02\x08\x02",
    b"\x4a\x02\x08\x01",
    b"\x82\x4b\x03\x0a\x01r",
];

/// Returns valid inputs.
pub fn seeds() -> Vec<Vec<u8>> {
    let seeds = [[vec![0], database()], [vec![1], log(&records())], [vec![2], records()]];
    let seeds = seeds.map(|parts| parts.concat());
    assert!(seeds.iter().all(|seed| rescue(seed).is_some()), "each seed gives a snapshot");
    seeds.into()
}

fn database() -> Vec<u8> {
    let fill = |image: &mut Image<'_>| {
        BUCKETS.iter().filter(|name| **name != KEY).try_for_each(|name| image.bucket(name))?;
        image.bucket(KEY)?;
        (2..40).try_for_each(|main| {
            let row = RevisionKey { main: main.into(), sub: 0, tombstone: false };
            image.pair(&row.to_bytes(), &[0x0a, 1, b'a' + main, 0x18, main, 0x20, 1])
        })
    };
    let mut file = Vec::new();
    Plan::measure(PageSize::MIN, fill).and_then(|plan| plan.write(&mut file, fill)).unwrap();
    file
}

/// Each record is its kind and its data, and ends with the byte 0xff.
fn records() -> Vec<u8> {
    let entries = REQUESTS.iter().zip(1..).flat_map(|(request, index)| {
        let entry = Entry { kind: 0, term: 2, index, data: Some(request.to_vec()) };
        [vec![kind::ENTRY as u8], entry.encode_to_vec(), vec![0xff]].concat()
    });
    b"\x04\xff\x01\x08\x01\xff".iter().copied().chain(entries).collect()
}

fn log(records: &[u8]) -> Vec<u8> {
    let (mut file, mut crc) = (Vec::new(), 0);
    for (kind, data) in records.split(|byte| *byte == 0xff).filter_map(<[u8]>::split_first) {
        crc = crc32c::crc32c_append(crc, data);
        let record = Record { kind: (*kind).into(), crc, data: Some(data.to_vec()) };
        let length = record.encoded_len() as u64;
        file.extend((length | (0x80 | (length.wrapping_neg() % 8)) << 56).to_le_bytes());
        file.extend(record.encode_to_vec());
        file.resize(file.len().next_multiple_of(8), 0);
    }
    file
}

/// Panics if the input breaks a rule.
pub fn check(input: &[u8]) {
    rescue(input);
}

/// Returns `None` if the rescue is refused.
fn rescue(input: &[u8]) -> Option<()> {
    let (database, log) = match input.split_first()? {
        (0, rest) => (rest.to_vec(), log(&records())),
        (1, rest) => (Vec::new(), rest.to_vec()),
        (_, rest) => (Vec::new(), log(rest)),
    };
    let (folder, meter) = (tempfile::tempdir().unwrap(), Meter::default());
    let (data_dir, out) = (folder.path().to_owned(), folder.path().join("out"));
    fs::create_dir_all(directory::snap_dir(&data_dir)).unwrap();
    fs::write(directory::database(&data_dir), database).unwrap();
    fs::write(data_dir.join(wal::FIRST_FILE), log).unwrap();
    let wal_dir = Some(data_dir.clone());
    let disputed = Some(Disputed::Apply);
    let member_dir = data_dir.join("member");
    let rescue = Rescue { member_dir, wal_dir, disputed, ..Rescue::default() };
    let salvage = Rescue { prefers_salvage: true, ..rescue.clone() };
    if let Ok(Found::Salvaged(mut salvaged)) = salvage.search(&meter)
        && salvaged.write("password", &mut fs::File::create(&out).unwrap()).is_ok()
    {
        assert_eq!(SnapshotFacts::read(&out, &meter).unwrap().revision, salvaged.revision);
    }
    // The database also stands for a backup, which is then tried first.
    let backups = vec![directory::database(&data_dir)];
    Rescue { backups, keep_history: true, ..rescue.clone() }.run(&meter).ok();
    let mut rescued = rescue.run(&meter).ok()?;
    rescued.write(&mut fs::File::create(&out).unwrap()).ok()?;
    assert_eq!(SnapshotFacts::read(&out, &meter).unwrap().revision, rescued.report.revision);
    Some(())
}
