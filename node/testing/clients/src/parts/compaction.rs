//! Compaction, and reads of old revisions before and after it.

use anyhow::Result;
use etcd_client::{CompactionOptions, GetOptions, Txn, TxnOp};

use crate::cluster::Cluster;
use crate::recording::record;

pub(crate) async fn run(cluster: &Cluster) -> Result<()> {
    let mut m1 = cluster.client(1).await?;
    let mut m2 = cluster.client(2).await?;
    let mut m3 = cluster.client(3).await?;
    let Some(response) = record!(m1.put("k", "1", None)) else { return Ok(()) };
    let first = response.header().map_or(0, etcd_client::ResponseHeader::revision);
    // `first` is the revision of the first put.
    record!(m1.put("k", "2", None));
    record!(m1.delete("k", None));
    record!(m1.put("k", "3", None));
    record!(m1.put("k", "4", None));
    let at = |revision| Some(GetOptions::new().with_revision(revision));
    record!(m1.get("k", at(first)));
    record!(m1.compact(first + 1, None));
    record!(m1.compact(first + 1, None));
    record!(m1.compact(first, None));
    record!(m1.compact(0, None));
    record!(m1.compact(-1, None));
    record!(m1.compact(first + 1_000, None));
    record!(m1.get("k", at(first)));
    record!(m2.get("k", at(first)));
    record!(m1.get("k", at(first + 1)));
    record!(m1.get("k", at(first + 2)));
    record!(m1.get("k", at(1)));
    let old = GetOptions::new().with_revision(first);
    record!(m1.txn(Txn::new().and_then([TxnOp::get("k", Some(old))])));
    record!(m3.compact(first + 2, Some(CompactionOptions::new().with_physical())));
    record!(m1.get("k", at(first + 2)));
    record!(m1.get("k", at(first + 3)));
    record!(m2.compact(first + 4, None));
    record!(m1.get("k", None));
    Ok(())
}
