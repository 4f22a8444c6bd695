//! The server's locks: taken, awaited, released, and lost with a lease.

use anyhow::{Context as _, Result};
use etcd_client::{Client, GetOptions, LeaseGrantOptions, LockOptions};

use crate::cluster::Cluster;
use crate::recording::{record, record_response, replace_id, wait_until};

pub(crate) async fn run(cluster: &Cluster) -> Result<()> {
    let mut m1 = cluster.client(1).await?;
    let mut m2 = cluster.client(2).await?;
    grant_leases(&mut m1, [0x51, 0x52, 0x53]).await?;
    let lease = |id| Some(LockOptions::new().with_lease(id));
    record!(m1.lock("door", lease(0x51)));
    record!(m1.lock("door", lease(0x51)));
    record!(m1.get("door/51", None));
    record!(m1.lock("gate", lease(0x99)));

    let release = async {
        await_keys(&mut m1, "door/", 2).await?;
        record!(m1.unlock("door/51"));
        anyhow::Ok(())
    };
    let (locked, released) = tokio::join!(m2.lock("door", lease(0x52)), release);
    released.with_context(|| format!("the lock has answered {locked:?}"))?;
    record_response("a lock after its release", locked)?;

    let revoke = async {
        await_keys(&mut m2, "door/", 2).await?;
        record!(m2.lease_revoke(0x52));
        anyhow::Ok(())
    };
    let (locked, revoked) = tokio::join!(m1.lock("door", lease(0x53)), revoke);
    revoked?;
    record_response("a lock after the end of the owner's lease", locked)?;
    record!(m1.unlock("door/53"));
    record!(m1.unlock("door/53"));
    record!(m1.unlock(""));

    // Without a lease, the server grants one. The key contains its random id.
    let key = m1.lock("own", None).await?.key().to_vec();
    let stored = m1.get(key.clone(), None).await?;
    let id = stored.kvs().first().context("the lock has a key")?.lease();
    anyhow::ensure!(key == format!("own/{id:x}").as_bytes(), "the key names the lease");
    replace_id(id.cast_unsigned(), "lease")?;
    record!(m1.lease_time_to_live(id, None));
    for id in [id, 0x51, 0x53] {
        record!(m1.lease_revoke(id));
    }
    Ok(())
}

/// Grants leases with these ids.
pub(crate) async fn grant_leases<const N: usize>(client: &mut Client, ids: [i64; N]) -> Result<()> {
    for id in ids {
        client.lease_grant(600, Some(LeaseGrantOptions::new().with_id(id))).await?;
    }
    Ok(())
}

/// Waits until there are `count` keys with this prefix.
pub(crate) async fn await_keys(client: &mut Client, prefix: &str, count: i64) -> Result<()> {
    wait_until("the waiting client has its key", async || {
        let keys = client.get(prefix, Some(GetOptions::new().with_prefix())).await.ok()?;
        (keys.count() == count).then_some(())
    })
    .await
}
