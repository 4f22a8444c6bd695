//! `member/snap/db`, the copy of a member's keys in the format of etcd's database: the parts that
//! `raft-node` and the simulated lab share.

use std::io::BufReader;
use std::path::Path;
use std::time::Duration;

use node_protocol::MemberId;
use node_restore::OtherFile;
use node_restore::bolt::schema::{self, MetaRows};
use node_restore::bolt::{Reader, has_hash};
use node_restore::files::Files;

/// Time between a change of the state and the update of the copy. The copy may lag by 5 s; the
/// other 2 s are for flushing the state and for writing the copy.
pub const COPY_DELAY: Duration = Duration::from_secs(3);

/// Returns the index of the last entry in a database file; `None` if there is no valid file.
pub fn last_entry_index(files: &dyn Files, path: &Path) -> Option<u64> {
    let mut image = Reader::open(BufReader::new(files.open(path).ok()?)).ok()?;
    let mut meta = MetaRows::default();
    for pair in image.bucket(schema::META).ok()?? {
        let pair = pair.ok()?;
        meta.read_row(&pair.key, &pair.value).ok()?;
    }
    meta.consistent_index
}

/// Whether a file is a saved snapshot, also a packed one. A member's copy has no hash at its end.
pub fn is_backup(files: &dyn Files, path: &Path) -> bool {
    match OtherFile::recognize(files, path) {
        Ok(None) => files.describe(path).is_ok_and(|file| has_hash(file.bytes)),
        Ok(Some(other)) => matches!(other, OtherFile::Archive { .. }),
        Err(_) => false,
    }
}

/// Whether a file can be a copy that `member` has written, at the entry `applied` or before.
pub fn is_copy_of(files: &dyn Files, path: &Path, member: MemberId, applied: u64) -> bool {
    let lists_member = || {
        let mut image = Reader::open(BufReader::new(files.open(path).ok()?)).ok()?;
        let key = schema::member_key(member.0);
        image.bucket(schema::MEMBERS).ok()??.map_while(Result::ok).find(|pair| pair.key == key)
    };
    !is_backup(files, path)
        && last_entry_index(files, path).is_some_and(|index| index <= applied)
        && lists_member().is_some()
}
