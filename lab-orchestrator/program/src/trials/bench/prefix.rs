//! The prefix of the measured keys.
//!
//! In a cluster that runs already, each run has its own prefix and deletes it at the end. So it changes
//! no key of the user, and leaves none.

use std::sync::{LazyLock, OnceLock};
use std::time::Duration;

use anyhow::{Context, Result};
use etcd_api::etcdserverpb::DeleteRangeRequest;
use futures_util::future::select_ok;
use lab_orchestrator::clock::wall_millis;

use super::target::Target;

/// Time limit for deleting the keys.
const DELETE_DEADLINE: Duration = Duration::from_secs(30);

/// The prefix without its final `/`. It is the same for the whole process.
static PREFIX: OnceLock<String> = OnceLock::new();

/// Start and end of the range with the keys of puts and reads.
pub(super) static KEYS: LazyLock<KeyRange> = LazyLock::new(|| range("/key"));

/// Start and end of the range with the objects of Kubernetes' load.
pub(super) static OBJECTS: LazyLock<KeyRange> = LazyLock::new(|| range("/registry"));

/// The first key of a range, and the one after its last.
pub(super) type KeyRange = (String, String);

fn range(folder: &str) -> KeyRange {
    let prefix = PREFIX.get_or_init(|| "bench".to_owned());
    (format!("{prefix}{folder}/"), format!("{prefix}{folder}0"))
}

/// A prefix that no other run has.
pub(super) struct OwnPrefix(KeyRange);

impl OwnPrefix {
    /// Panics if a key was made before.
    pub(super) fn choose() -> Self {
        let prefix = format!("bench/{:x}-{:x}", wall_millis(), std::process::id());
        PREFIX.set(prefix).expect("a process runs one benchmark");
        Self(range(""))
    }

    /// Deletes all its keys, through any member that answers.
    pub(super) async fn delete(self, target: &Target) -> Result<()> {
        let (start, end) = &self.0;
        let delete_at = async |number| {
            let mut kv = target.connect(number).await?.kv();
            let (key, range_end) = (start.clone().into(), end.clone().into());
            let all = DeleteRangeRequest { key, range_end, prev_kv: false };
            // Puts of an interrupted load can still arrive.
            while kv.delete_range(all.clone()).await?.into_inner().deleted > 0 {}
            anyhow::Ok(())
        };
        let attempts = (0..target.endpoints.len()).map(|number| Box::pin(delete_at(number)));
        let deleted = tokio::time::timeout(DELETE_DEADLINE, select_ok(attempts)).await;
        deleted.map_err(Into::into).flatten().map(drop).with_context(|| {
            format!("delete the measured keys; run `raft-ctl del --prefix {start}`")
        })
    }
}
