//! Status, Alarm, Defragment, Hash, HashKV, Snapshot and MoveLeader.

use anyhow::Result;
use etcd_client::{
    AlarmAction, AlarmOptions, AlarmType, Client, CompactionOptions, SnapshotStreaming, Txn, TxnOp,
};
use serde_json::json;
use sha2::{Digest as _, Sha256};

use crate::cluster::Cluster;
use crate::recording::{self, record};

pub(crate) async fn run(cluster: &Cluster) -> Result<()> {
    record_status(cluster).await?;
    record_hashes(cluster).await?;
    record_alarms(cluster).await?;
    record_leader_changes(cluster).await
}

async fn record_status(cluster: &Cluster) -> Result<()> {
    cluster.make_leader(1).await?;
    cluster.wait_applied().await?;
    for member in 1..=3 {
        let mut client = cluster.client(member).await?;
        recording::describe_calls(&format!("m{member}"))?;
        record!(client.status());
        record!(client.defragment());
        let snapshot = client.snapshot().await?;
        recording::record_value("client.snapshot()", &snapshot_properties(snapshot).await?)?;
    }
    Ok(())
}

/// Returns the properties of a snapshot that do not depend on its content, which has another layout
/// in etcd.
async fn snapshot_properties(mut stream: SnapshotStreaming) -> Result<serde_json::Value> {
    let mut image = Vec::new();
    let mut remaining = Vec::new();
    let mut headers = 0;
    while let Some(part) = stream.message().await? {
        headers += usize::from(part.header().is_some());
        remaining.push((image.len() + part.blob().len(), part.remaining_bytes()));
        image.extend_from_slice(part.blob());
    }
    // The last 32 bytes are the SHA-256 of the rest.
    let database = image.len().saturating_sub(32);
    let is_right = |(sent, remaining): &(usize, u64)| {
        *remaining == u64::try_from(database.saturating_sub(*sent)).unwrap_or(u64::MAX)
    };
    Ok(json!({
        "headers": headers,
        "remaining_is_counted": remaining.iter().all(is_right),
        "whole_pages": database > 0 && database % 4_096 == 0,
        "sum_at_the_end": Sha256::digest(&image[..database])[..] == image[database..],
    }))
}

/// Records hashes. The hash of the key space must be the same on both clusters. The hash of the
/// whole file differs.
async fn record_hashes(cluster: &Cluster) -> Result<()> {
    let mut m1 = cluster.client(1).await?;
    let Some(put) = record!(m1.put("hash", "1", None)) else { return Ok(()) };
    let revision = put.header().map_or(0, etcd_client::ResponseHeader::revision);
    record!(m1.put("hash", "2", None));
    record!(m1.delete("hash", None));
    record!(m1.hash_kv(0));
    record!(m1.hash_kv(revision));
    record!(m1.hash_kv(revision + 1));
    record!(m1.hash_kv(revision + 1_000));
    record!(m1.hash_kv(1));
    record!(m1.hash_kv(-1));
    record!(m1.compact(revision + 1, Some(CompactionOptions::new().with_physical())));
    // Do not request the hash at the compacted revision itself: etcd 3.4 rejects this request, and
    // etcd 3.5 returns the hash from before the compaction.
    record!(m1.hash_kv(0));
    record!(m1.hash_kv(revision));
    record!(m1.hash_kv(revision + 2));
    record!(m1.hash());
    Ok(())
}

async fn record_alarm(
    client: &mut Client,
    action: AlarmAction,
    alarm: AlarmType,
    member_id: u64,
) -> Result<()> {
    let mut options = AlarmOptions::new();
    options.with_member(member_id);
    let call = format!("alarm({}, {}, member)", action.as_str_name(), alarm.as_str_name());
    recording::record_response(&call, client.alarm(action, alarm, Some(options)).await)?;
    Ok(())
}

async fn record_alarms(cluster: &Cluster) -> Result<()> {
    let mut m1 = cluster.client(1).await?;
    let [m1_id, m2_id] = [cluster.make_leader(1).await?, cluster.id(2).await?];
    let (get, activate, deactivate) =
        (AlarmAction::Get, AlarmAction::Activate, AlarmAction::Deactivate);
    let full = AlarmType::Nospace;
    record_alarm(&mut m1, get, AlarmType::None, 0).await?;
    record_alarm(&mut m1, deactivate, full, m1_id).await?;
    record_alarm(&mut m1, activate, full, m1_id).await?;
    record_alarm(&mut m1, activate, full, m1_id).await?;
    record_alarm(&mut m1, get, AlarmType::None, 0).await?;
    record_alarm(&mut m1, get, full, 0).await?;
    record_alarm(&mut m1, get, full, m2_id).await?;
    record_alarm(&mut m1, get, AlarmType::Corrupt, 0).await?;
    record!(m1.put("alarm", "refused", None));
    record!(m1.txn(Txn::new().and_then([TxnOp::put("alarm", "refused", None)])));
    record!(m1.txn(Txn::new().and_then([TxnOp::get("alarm", None)])));
    record!(m1.txn(Txn::new().and_then([TxnOp::delete("alarm", None)])));
    record!(m1.lease_grant(60, None));
    record!(m1.delete("alarm", None));
    record!(m1.get("alarm", None));
    record!(m1.status());
    record_alarm(&mut m1, activate, full, m2_id).await?;
    record_alarm(&mut m1, get, AlarmType::None, 0).await?;
    record_alarm(&mut m1, deactivate, full, m1_id).await?;
    record!(m1.put("alarm", "still refused", None));
    record_alarm(&mut m1, deactivate, full, m2_id).await?;
    record_alarm(&mut m1, get, AlarmType::None, 0).await?;
    record!(m1.put("alarm", "taken", None));
    record_alarm(&mut m1, activate, AlarmType::Corrupt, m1_id).await?;
    record!(m1.status());
    record!(m1.put("alarm", "refused", None));
    record!(m1.get("alarm", None));
    record!(m1.delete("alarm", None));
    record!(m1.compact(5, None));
    record!(m1.lease_grant(60, None));
    record_alarm(&mut m1, get, AlarmType::None, 0).await?;
    record_alarm(&mut m1, deactivate, AlarmType::Corrupt, m1_id).await?;
    record_alarm(&mut m1, get, AlarmType::None, 0).await?;
    record!(m1.put("alarm", "taken again", None));
    Ok(())
}

async fn record_leader_changes(cluster: &Cluster) -> Result<()> {
    let mut m1 = cluster.client(1).await?;
    let mut m2 = cluster.client(2).await?;
    let [m1_id, m2_id] = [cluster.make_leader(1).await?, cluster.id(2).await?];
    record!(m2.move_leader(m1_id));
    record!(m1.move_leader(1_234));
    record!(m1.move_leader(0));
    record!(m1.move_leader(m1_id));
    record!(m1.move_leader(m2_id));
    cluster.make_leader(2).await?;
    cluster.wait_applied().await?;
    record!(m1.status());
    record!(m2.status());
    record!(m1.move_leader(m2_id));
    record!(m1.put("moved", "1", None));
    record!(m2.get("moved", None));
    cluster.make_leader(1).await?;
    Ok(())
}
