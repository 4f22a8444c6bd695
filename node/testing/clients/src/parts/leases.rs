//! Recorded calls for leases: LeaseGrant, LeaseRevoke, LeaseKeepAlive, LeaseTimeToLive and
//! LeaseLeases.

use anyhow::{Context as _, Result};
use etcd_client::{
    GetOptions, LeaseGrantOptions, LeaseTimeToLiveOptions, PutOptions, WatchOptions,
};

use crate::cluster::Cluster;
use crate::recording::{self, record};

pub(crate) async fn run(cluster: &Cluster) -> Result<()> {
    record_grants(cluster).await?;
    record_attached_keys(cluster).await?;
    record_keep_alives(cluster).await?;
    record_revokes_and_expiry(cluster).await
}

fn with_id(id: i64) -> Option<LeaseGrantOptions> {
    Some(LeaseGrantOptions::new().with_id(id))
}

fn with_lease(id: i64) -> Option<PutOptions> {
    Some(PutOptions::new().with_lease(id))
}

fn with_keys() -> Option<LeaseTimeToLiveOptions> {
    Some(LeaseTimeToLiveOptions::new().with_keys())
}

async fn record_grants(cluster: &Cluster) -> Result<()> {
    let mut m1 = cluster.client(1).await?;
    let mut m2 = cluster.client(2).await?;
    record!(m1.leases());
    record!(m1.lease_grant(600, with_id(1_001)));
    record!(m1.lease_grant(600, with_id(1_001)));
    record!(m2.lease_grant(700, with_id(1_002)));
    record!(m1.lease_grant(9_000_000_000, with_id(1_003)));
    record!(m1.lease_grant(9_000_000_001, with_id(1_004)));
    record!(m1.lease_grant(i64::MAX, with_id(1_004)));
    record!(m1.lease_grant(800, with_id(-5)));
    // Without an id in the request, the member chooses a random one. The recording shows the name
    // `lease` instead.
    let granted = m1.lease_grant(900, None).await?;
    recording::replace_id(granted.id().cast_unsigned(), "lease")?;
    recording::record_response("m1.lease_grant(900, None)", Ok(granted))?;
    cluster.wait_applied().await?;
    record!(m1.leases());
    record!(m2.leases());
    record!(m1.lease_time_to_live(1_001, None));
    record!(m1.lease_time_to_live(1_003, None));
    record!(m1.lease_time_to_live(-5, None));
    record!(m1.lease_time_to_live(1_234, None));
    record!(m1.lease_time_to_live(1_234, with_keys()));
    record!(m1.lease_time_to_live(0, None));
    Ok(())
}

async fn record_attached_keys(cluster: &Cluster) -> Result<()> {
    let mut m1 = cluster.client(1).await?;
    let mut m3 = cluster.client(3).await?;
    record!(m1.lease_time_to_live(1_001, with_keys()));
    record!(m1.put("lease/2", "x", with_lease(1_001)));
    record!(m1.put("lease/1", "y", with_lease(1_001)));
    record!(m3.put("lease/3", "z", with_lease(1_001)));
    record!(m1.get("lease/", Some(GetOptions::new().with_prefix())));
    cluster.wait_applied().await?;
    record!(m1.lease_time_to_live(1_001, with_keys()));
    record!(m3.lease_time_to_live(1_001, with_keys()));
    record!(m1.put("lease/1", "of another", with_lease(1_002)));
    record!(m1.put("lease/2", "of none", None));
    let kept = PutOptions::new().with_ignore_lease().with_prev_key();
    record!(m1.put("lease/3", "still", Some(kept)));
    record!(m1.lease_time_to_live(1_001, with_keys()));
    record!(m1.lease_time_to_live(1_002, with_keys()));
    record!(m1.delete("lease/3", None));
    record!(m1.lease_time_to_live(1_001, with_keys()));
    record!(m1.put("lease/4", "x", with_lease(-5)));
    record!(m1.put("lease/4", "x", with_lease(1_234)));
    Ok(())
}

async fn record_keep_alives(cluster: &Cluster) -> Result<()> {
    cluster.wait_applied().await?;
    for member in 1..=3 {
        let mut client = cluster.client(member).await?;
        recording::describe_calls(&format!("m{member}"))?;
        // This call sends the first request and reads its response. That response is not recorded.
        let (mut keeper, mut stream) = client.lease_keep_alive(1_001).await?;
        for _ in 0..2 {
            keeper.keep_alive().await?;
            let response = stream.message().await?.context("the stream is still open")?;
            recording::record_response("keeper.keep_alive()", Ok(response))?;
        }
        // A stream cannot be recorded as JSON. Record only `true` or the error.
        let unknown = client.lease_keep_alive(1_234).await.map(|_| true);
        recording::record_response("client.lease_keep_alive(1_234)", unknown)?;
    }
    Ok(())
}

async fn record_revokes_and_expiry(cluster: &Cluster) -> Result<()> {
    let mut m1 = cluster.client(1).await?;
    let mut m2 = cluster.client(2).await?;
    record!(m1.put("lease/5", "x", with_lease(1_001)));
    record!(m1.put("lease/0", "x", with_lease(1_001)));
    let everything = WatchOptions::new().with_prefix().with_prev_key();
    let mut stream = m1.watch("lease/", Some(everything)).await?;
    let created = stream.message().await?.context("the watch is there")?;
    recording::record_response("a watch of the keys with leases", Ok(created))?;
    record!(m2.lease_revoke(1_001));
    let revoked = stream.message().await?.context("the stream is still open")?;
    recording::record_response("the keys of a revoked lease", Ok(revoked))?;
    cluster.wait_applied().await?;
    record!(m1.lease_revoke(1_001));
    record!(m1.lease_time_to_live(1_001, with_keys()));
    record!(m1.lease_revoke(0));
    // The server raises the time to live if it is too short.
    record!(m1.lease_grant(1, with_id(2_001)));
    record!(m1.lease_grant(0, with_id(2_002)));
    record!(m1.lease_grant(-7, with_id(2_003)));
    for id in 2_001..=2_003 {
        record!(m1.lease_revoke(id));
    }
    record!(m1.lease_grant(2, with_id(2_004)));
    record!(m1.put("lease/6", "x", with_lease(2_004)));
    let put = stream.message().await?.context("the stream is still open")?;
    recording::record_response("a key of a short lease", Ok(put))?;
    let expired = stream.message().await?.context("the stream is still open")?;
    recording::record_response("the key is deleted when the lease expires", Ok(expired))?;
    record!(m1.lease_revoke(2_004));
    record!(m1.get("lease/", Some(GetOptions::new().with_prefix())));
    for id in [1_002, 1_003, -5] {
        record!(m1.lease_revoke(id));
    }
    cluster.wait_applied().await?;
    record!(m2.leases());
    Ok(())
}
