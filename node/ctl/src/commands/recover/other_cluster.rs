//! Notices that a running cluster is not the one of a backup.
//!
//! The cluster id cannot show this, because a restore changes it. But no write, compaction or restore
//! changes the revision at which a key was created. So a backup has each key that its cluster created
//! up to the backup's revision, and still has.

use std::collections::{BTreeMap, BTreeSet};

use etcd_api::mvccpb::KeyValue;
use futures_util::{StreamExt as _, TryStreamExt as _};
use node_recover::archive::BackupMoment;

use crate::client::Client;
use crate::commands::compare;
use crate::failure::Failure;

/// Number of the cluster's keys that are read, the first ones by name.
const SAMPLE_KEYS: usize = 100;

/// Whether the cluster has keys from the revisions of `moment`, and shares none of them with it.
///
/// One shared key is enough, because a cluster that was restored from an older backup can have used
/// these revisions again. `prefix` is the range that the user can surely read.
pub(super) async fn is_other_cluster(
    client: &Client,
    moment: &mut BackupMoment,
    prefix: &[u8],
) -> Result<bool, Failure> {
    let sample = match read_sample(client, &[]).await {
        Ok(sample) => sample,
        // The user may lack the right to read all keys. Any other error comes again.
        Err(_) => read_sample(client, prefix).await?,
    };
    let old = sample.iter().filter(|pair| pair.create_revision <= moment.revision);
    let old = BTreeMap::from_iter(old.map(|pair| (&pair.key[..], pair)));
    if old.is_empty() {
        return Ok(false);
    }
    let mut same_creation = BTreeSet::new();
    // Clusters that one program has set up can create a key at the same revision, with other values.
    let mut other_value = BTreeSet::new();
    moment.changes(&mut |change| {
        let Some(pair) = old.get(&change.key[..]) else { return Ok(()) };
        if change.create_revision == pair.create_revision {
            same_creation.insert(&pair.key[..]);
        }
        if change.mod_revision == pair.mod_revision && change.value != pair.value {
            other_value.insert(&pair.key[..]);
        }
        Ok(())
    })?;
    Ok(same_creation.is_subset(&other_value))
}

async fn read_sample(client: &Client, prefix: &[u8]) -> Result<Vec<KeyValue>, Failure> {
    compare::of_cluster(client, prefix, 0).take(SAMPLE_KEYS).try_collect().await
}
