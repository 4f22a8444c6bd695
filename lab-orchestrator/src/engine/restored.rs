//! Recognises a data directory of etcd that is empty, or that `snapshot restore` has made and no
//! member has used yet.
//!
//! Our own node reports this itself. etcd does not, so the lab reads the files before it starts the
//! member. The checks need it to judge which writes were lost.

use std::path::Path;

use lab_protocol::node_protocol::ClusterId;
use node_restore::files::RealFiles;
use node_restore::{RestoredDir, RestoredDirError};

/// The beginning of a restored cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Restored {
    /// Id of the new cluster.
    pub cluster: ClusterId,
    /// Newest revision of the snapshot.
    pub snapshot: i64,
    /// First revision of the new cluster; higher than `snapshot` if revisions were bumped.
    pub began_at: i64,
}

/// Returns whether a data directory has a log or a database.
pub fn has_data(data_dir: &Path) -> bool {
    ["member/wal", "member/snap/db"].iter().any(|name| data_dir.join(name).exists())
}

/// Reads the beginning of a restored cluster; `None` if the directory is empty or a member has
/// already used it. This reads the whole database and blocks the thread.
pub fn read_restored(data_dir: &Path) -> Option<Restored> {
    let mut restored_dir =
        RestoredDir::read(&RealFiles, data_dir, &data_dir.join("member/wal")).ok()??;
    let (mut snapshot, mut began_at) = (0, 0);
    let rows = restored_dir.database.rows(|revision, pair| {
        began_at = revision.main;
        // A row without a value only bumps the revision.
        if !pair.value.is_empty() {
            snapshot = revision.main;
        }
        Ok::<_, RestoredDirError>(())
    });
    rows.ok()?;
    let cluster = ClusterId(restored_dir.initial_log.cluster.0);
    // A new cluster that was not restored has no key yet.
    (snapshot > 0).then_some(Restored { cluster, snapshot, began_at })
}
