//! The server's elections among clients: won, observed, passed on, and lost.

use anyhow::{Context as _, Result};
use etcd_client::{ObserveStream, ProclaimOptions, ResignOptions};

use super::locks::{await_keys, grant_leases};
use crate::cluster::Cluster;
use crate::recording::{TIMEOUT, record, record_response, record_value};
use crate::to_json::ToJson as _;

pub(crate) async fn run(cluster: &Cluster) -> Result<()> {
    let mut m1 = cluster.client(1).await?;
    let mut m2 = cluster.client(2).await?;
    let mut m3 = cluster.client(3).await?;
    grant_leases(&mut m1, [0x61, 0x62]).await?;
    record!(m1.leader("chair"));
    record!(m1.campaign("chair", "one", 0x99));
    let first = record!(m1.campaign("chair", "one", 0x61)).and_then(|mut won| won.take_leader());
    let first = first.context("the first campaign wins")?;
    record!(m2.leader("chair"));
    let mut observed = m3.observe("chair").await?;
    record_next(&mut observed).await?;

    let as_first = || Some(ProclaimOptions::new().with_leader(first.clone()));
    record!(m1.proclaim("one again", as_first()));
    record_next(&mut observed).await?;
    record!(m1.proclaim("without a key", None));
    record!(m1.resign(None));

    let resign = async {
        await_keys(&mut m1, "chair/", 2).await?;
        record!(m1.leader("chair"));
        record!(m1.resign(Some(ResignOptions::new().with_leader(first.clone()))));
        anyhow::Ok(())
    };
    let (won, resigned) = tokio::join!(m2.campaign("chair", "two", 0x62), resign);
    resigned?;
    record_response("a campaign after the leader resigned", won)?;
    record_next(&mut observed).await?;
    record!(m1.proclaim("too late", as_first()));
    record!(m1.resign(Some(ResignOptions::new().with_leader(first.clone()))));

    // A second campaign with the same lease changes the value.
    record!(m2.campaign("chair", "two again", 0x62));
    record_next(&mut observed).await?;
    record!(m2.lease_revoke(0x62));
    record!(m1.leader("chair"));
    record!(m1.campaign("chair", "one", 0x61));
    record_next(&mut observed).await?;
    record!(m1.lease_revoke(0x61));
    Ok(())
}

/// Records the key of the next observed leader. The header's revision depends on timing.
async fn record_next(observed: &mut ObserveStream) -> Result<()> {
    let next = tokio::time::timeout(TIMEOUT, observed.message()).await??;
    record_value("observed", &next.context("the stream goes on")?.kv().json())
}
