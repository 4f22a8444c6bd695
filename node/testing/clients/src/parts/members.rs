//! Changes of the membership, and the calls that a learner rejects.

use std::time::Duration;

use anyhow::{Context as _, Result};
use etcd_client::{
    AlarmAction, AlarmType, Client, GetOptions, LeaseTimeToLiveOptions, MemberAddOptions, Txn,
    TxnOp,
};

use crate::cluster::{Cluster, FIRST_MEMBERS};
use crate::recording::{self, record, retry_then_record};

/// Error while a member has been connected to the others for only a few seconds.
const UNHEALTHY: &str = "unhealthy cluster";

/// Makes and records a membership change, then writes a key. When the write has succeeded, the
/// change is applied too. Until then etcd's raft would ignore the next change, and the client would
/// never get a response to it.
///
/// Source: `etcd-io/raft raft.go`, `pendingConfIndex`.
macro_rules! record_change {
    ($client:ident, $call:expr) => {{
        retry_then_record!(UNHEALTHY, $call);
        write_after_change(&mut $client).await?
    }};
}

async fn write_after_change(client: &mut Client) -> Result<()> {
    client.put("after-change", "", None).await.context("write after a membership change")?;
    Ok(())
}

pub(crate) async fn run(cluster: &Cluster) -> Result<()> {
    let m1_id = cluster.make_leader(1).await?;
    record_invalid_changes(cluster, m1_id).await?;
    let m4_id = add_learner(cluster).await?;
    record_learner_responses(cluster, m4_id).await?;
    promote_learner(cluster, m4_id).await?;
    update_urls(cluster, m4_id).await?;
    remove_members(cluster, m4_id).await
}

fn learner_option() -> Option<MemberAddOptions> {
    Some(MemberAddOptions::new().with_is_learner())
}

async fn record_invalid_changes(cluster: &Cluster, m1_id: u64) -> Result<()> {
    let mut m1 = cluster.client(1).await?;
    let mut m2 = cluster.client(2).await?;
    record!(m1.member_list());
    record!(m2.member_list());
    record_change!(m1, m1.member_add(["nowhere"], None));
    record_change!(m1, m1.member_add(["http://127.0.0.1"], None));
    record_change!(m1, m1.member_add([""; 0], None));
    record_change!(m1, m1.member_add([cluster.peer(1)], None));
    record_change!(m1, m1.member_remove(1_234));
    record_change!(m1, m1.member_promote(1_234));
    record_change!(m1, m1.member_promote(m1_id));
    record_change!(m2, m2.member_promote(m1_id));
    record_change!(m1, m1.member_update(1_234, [cluster.peer(4)]));
    record_change!(m1, m1.member_update(m1_id, [cluster.peer(2)]));
    Ok(())
}

/// Adds a learner and starts it; returns its id.
async fn add_learner(cluster: &Cluster) -> Result<u64> {
    let mut m1 = cluster.client(1).await?;
    let response = m1.member_add([cluster.peer(4)], learner_option()).await?;
    let m4_id = response.member().context("the response has the new member")?.id();
    recording::replace_id(m4_id, "m4")?;
    recording::record_response("m1.member_add([cluster.peer(4)], learner_option())", Ok(response))?;
    write_after_change(&mut m1).await?;
    record!(m1.member_list());
    // A new member's id depends on its URLs and the current second. If the next request came in the
    // same second, its error would name the id and not the URLs.
    tokio::time::sleep(Duration::from_millis(1_100)).await;
    record_change!(m1, m1.member_add([cluster.peer(4)], learner_option()));
    record_change!(m1, m1.member_add([cluster.peer(5)], learner_option()));
    record_change!(m1, m1.member_promote(m4_id));
    record!(m1.put("learner", "1", None));
    recording::start_member(4)?;
    recording::wait_until("m4 has published its name", async || {
        let list = m1.member_list().await.ok()?;
        list.members().iter().any(|member| member.name() == "m4").then_some(())
    })
    .await?;
    record!(m1.member_list());
    Ok(m4_id)
}

/// Records how a learner responds to each call.
async fn record_learner_responses(cluster: &Cluster, m4_id: u64) -> Result<()> {
    let mut m1 = cluster.client(1).await?;
    let mut m4 = cluster.client(4).await?;
    let local = || Some(GetOptions::new().with_serializable());
    recording::wait_until("the learner has the key", async || {
        let response = m4.get("learner", local()).await.ok()?;
        (response.count() == 1).then_some(())
    })
    .await?;
    record!(m4.get("learner", local()));
    record!(m4.get("learner", None));
    record!(m4.put("learner", "2", None));
    record!(m4.delete("learner", None));
    record!(m4.txn(Txn::new().and_then([TxnOp::get("learner", local())])));
    record!(m4.compact(5, None));
    record!(m4.lease_grant(60, None));
    record!(m4.lease_revoke(1));
    record!(m4.lease_time_to_live(1, None::<LeaseTimeToLiveOptions>));
    record!(m4.leases());
    record!(m4.member_list());
    record!(m4.member_remove(m4_id));
    record!(m4.member_promote(m4_id));
    record!(m4.alarm(AlarmAction::Get, AlarmType::None, None));
    record!(m4.hash_kv(0));
    record!(m4.defragment());
    record!(m4.status());
    record_learner_streams(&mut m4).await?;
    record!(m1.move_leader(m4_id));
    Ok(())
}

/// Records one result for each stream: a boolean or the error. A stream can fail when it is opened
/// or when it is read.
async fn record_learner_streams(m4: &mut Client) -> Result<()> {
    let watch = async {
        let response = m4.watch("learner", None).await?.message().await?;
        Ok(response.is_some())
    };
    let watch = watch.await;
    recording::record_response("m4.watch(learner)", watch)?;
    let snapshot = async {
        let mut stream = m4.snapshot().await?;
        while stream.message().await?.is_some() {}
        Ok(true)
    };
    let snapshot = snapshot.await;
    recording::record_response("m4.snapshot()", snapshot)?;
    recording::record_response(
        "m4.lease_keep_alive(1)",
        m4.lease_keep_alive(1).await.map(|_| true),
    )?;
    Ok(())
}

async fn promote_learner(cluster: &Cluster, m4_id: u64) -> Result<()> {
    let mut m1 = cluster.client(1).await?;
    let mut m4 = cluster.client(4).await?;
    retry_then_record!("in sync", m1.member_promote(m4_id));
    write_after_change(&mut m1).await?;
    record_change!(m1, m1.member_promote(m4_id));
    record!(m1.member_list());
    record!(m1.put("voter", "1", None));
    recording::wait_until("m4 serves as a voter", async || m4.get("voter", None).await.ok())
        .await?;
    record!(m4.get("voter", None));
    record!(m4.put("voter", "2", None));
    record!(m4.member_list());
    record!(m4.status());
    Ok(())
}

async fn update_urls(cluster: &Cluster, m4_id: u64) -> Result<()> {
    let mut m1 = cluster.client(1).await?;
    let mut m3 = cluster.client(3).await?;
    record_change!(m1, m1.member_update(m4_id, [cluster.peer(4), cluster.peer(5)]));
    record!(m1.member_list());
    record_change!(m3, m3.member_update(m4_id, [cluster.peer(4)]));
    cluster.wait_applied().await?;
    record!(m3.member_list());
    Ok(())
}

async fn remove_members(cluster: &Cluster, m4_id: u64) -> Result<()> {
    let mut m1 = cluster.client(1).await?;
    let mut m2 = cluster.client(2).await?;
    record_change!(m1, m1.member_remove(m4_id));
    record_change!(m1, m1.member_remove(m4_id));
    record_change!(m1, m1.member_promote(m4_id));
    record_change!(m1, m1.member_update(m4_id, [cluster.peer(4)]));
    record!(m1.member_list());
    // Add a member that never starts, and remove it again.
    let mut response = None;
    let since = std::time::Instant::now();
    while response.is_none() && since.elapsed() < recording::TIMEOUT {
        match m1.member_add([cluster.peer(5)], None).await {
            Err(error) if error.to_string().contains(UNHEALTHY) => {}
            other => response = Some(other?),
        }
    }
    let response = response.context("the cluster is healthy")?;
    let m5_id = response.member().context("the response has the new member")?.id();
    recording::replace_id(m5_id, "m5")?;
    recording::record_response("m1.member_add([cluster.peer(5)], None)", Ok(response))?;
    write_after_change(&mut m1).await?;
    cluster.wait_applied().await?;
    record!(m2.member_list());
    record_change!(m2, m2.member_remove(m5_id));
    for member in 1..=FIRST_MEMBERS {
        let mut client = cluster.client(member).await?;
        recording::describe_calls(&format!("m{member}"))?;
        record!(client.put("last", "1", None));
        record!(client.member_list());
    }
    Ok(())
}
