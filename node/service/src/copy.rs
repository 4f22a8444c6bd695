//! `member/snap/db`, the copy of a member's keys in the format of etcd's database: the parts that
//! `raft-node` and the simulated lab share.

use std::io::BufReader;
use std::path::Path;
use std::time::Duration;

use node_restore::bolt::Reader;
use node_restore::bolt::schema::{self, MetaRows};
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
