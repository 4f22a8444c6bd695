//! Follows the leases of the cluster. A watch shows only the id of a key's lease.

use std::collections::{BTreeMap, BTreeSet};

use etcd_api::etcdserverpb as pb;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use node_recover::archive::LeaseNote;
use tonic::Status;

use crate::client::{Client, Timeout};

const CONCURRENT_CALLS: usize = 32;

#[derive(Debug, Default)]
pub(super) struct KnownLeases {
    /// For each lease, whether its time to live is in a piece or in the chain's first snapshot.
    is_recorded: BTreeMap<i64, bool>,
    /// The notes for the next piece.
    pub(super) notes: Vec<LeaseNote>,
}

impl KnownLeases {
    /// Adds the leases of a snapshot, so that their end is recorded.
    pub(super) fn add_snapshot(&mut self, leases: &[i64], is_first: bool) {
        for id in leases {
            self.is_recorded.entry(*id).or_insert(is_first);
        }
    }

    /// Adds notes about the leases that have begun or ended. Cancel safe: the next call goes on.
    pub(super) async fn update(&mut self, client: &Client, cluster: u64) -> Result<(), Status> {
        let list = client.leases(Timeout::Command, pb::LeaseLeasesRequest {}).await?;
        let Some(header) = list.header.filter(|it| it.cluster_id == cluster) else { return Ok(()) };
        let note = |id, ttl_seconds| LeaseNote { id, ttl_seconds, revision: header.revision };
        let mut ids: BTreeSet<_> = list.leases.iter().map(|lease| lease.id).collect();
        let ended = self.is_recorded.extract_if(.., |id, _| !ids.contains(id));
        self.notes.extend(ended.map(|(id, _)| note(id, 0)));
        ids.retain(|id| self.is_recorded.get(id) != Some(&true));
        let ask = |id| {
            client.time_to_live(Timeout::Command, pb::LeaseTimeToLiveRequest { id, keys: false })
        };
        let mut answers = stream::iter(ids).map(ask).buffer_unordered(CONCURRENT_CALLS);
        while let Some(lease) = answers.try_next().await? {
            if lease.granted_ttl > 0 {
                self.is_recorded.insert(lease.id, true);
                self.notes.push(note(lease.id, lease.granted_ttl));
            }
        }
        Ok(())
    }
}
