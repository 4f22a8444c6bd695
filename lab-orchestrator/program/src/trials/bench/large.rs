//! Measures one member with a large state, and how its housekeeping delays a writer.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use etcd_api::etcdserverpb::{CompactionRequest, DefragmentRequest, RangeRequest};
use lab_orchestrator::supervisor::Order;

use super::client::Kind;
use super::limits::memory_bytes;
use super::load::Load;
use super::prefix::KEYS;
use super::results::Results;
use super::target::{Target, first_put};

/// Rate of the writer beside the housekeeping, per second.
const WRITER_RATE: u32 = 200;

/// Time limit for the start of a member with a large state.
const START_DEADLINE: Duration = Duration::from_secs(600);

/// Measures one round on an empty member. `load` has puts, and the number and size of the keys.
pub(super) async fn measure(target: &mut Target, load: Load, results: &mut Results) -> Result<()> {
    let (side, keys) = (target.side, load.keys);
    let filled = load.calls(Kind::Fill { first: 0, per_call: 1 }, keys).measure(target).await?;
    let name = format!("filling with {keys} keys of {} bytes", load.value_bytes);
    results.add_load(side, &name, false, filled);
    let memory = memory_bytes(target.pids[0], "RssAnon");
    results.add_size(side, "memory after filling, without mapped files", memory);
    load.calls(Kind::Put, keys.div_ceil(4)).measure(target).await?;
    let reads = Load { kind: Kind::Range, ..load }.measure(target).await?;
    results.add_load(side, "random linearizable ranges", false, reads);
    let disk = target.cluster.as_ref().and_then(|cluster| cluster.disk_bytes());
    results.add_size(side, "disk, after a quarter as many overwrites", disk);

    let connection = target.connect(0).await?;
    let (key, range_end, began) = (KEYS.0.clone().into(), KEYS.1.clone().into(), Instant::now());
    let request = RangeRequest { key, range_end, limit: 500, ..RangeRequest::default() };
    let page = connection.kv().range(request).await?.into_inner();
    results.add_time(side, "first page of 500 keys, with the count", began.elapsed());
    ensure!(page.count == keys.cast_signed(), "find all {keys} keys: there are {}", page.count);

    let revision = page.header.unwrap_or_default().revision;
    let compact = async {
        Ok(connection
            .kv()
            .compact(CompactionRequest { revision, physical: true })
            .await
            .map(drop)?)
    };
    let (writer, took) = load.beside(target, WRITER_RATE, compact).await.context("compact")?;
    results.add_load(side, "a writer beside a compaction", true, writer);
    results.add_time(side, "the compaction", took);
    let defragment =
        async { Ok(connection.maintenance().defragment(DefragmentRequest {}).await.map(drop)?) };
    let (writer, took) =
        load.beside(target, WRITER_RATE, defragment).await.context("defragment")?;
    results.add_load(side, "a writer beside a defragmentation", true, writer);
    results.add_time(side, "the defragmentation", took);
    results.add_time(side, "first put after a crash", crash_and_put(target).await?);
    Ok(())
}

/// Kills the only member. Returns the time from its restart to the first put.
pub(super) async fn crash_and_put(target: &mut Target) -> Result<Duration> {
    let cluster = target.cluster.as_mut().context("find the member's process")?;
    cluster.end_members(&[0], Order::Crash).await?;
    let began = Instant::now();
    cluster.start_ended_members().await;
    target.pids = cluster.pids().await?;
    first_put(&target.endpoints, target.credentials(), START_DEADLINE).await?;
    Ok(began.elapsed())
}
