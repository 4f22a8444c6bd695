//! Watches: past and future events, several watches on one stream, filters, progress, fragments and
//! cancellation.

use anyhow::{Context as _, Result, bail};
use etcd_client::{Client, PutOptions, Txn, TxnOp, WatchFilterType, WatchOptions, WatchStream};

use crate::cluster::Cluster;
use crate::recording::{self, TIMEOUT, record};

pub(crate) async fn run(cluster: &Cluster) -> Result<()> {
    record_past_events(cluster).await?;
    record_new_events(cluster).await?;
    record_watches_on_one_stream(cluster).await?;
    record_watches_after_compaction(cluster).await?;
    record_fragments(cluster).await
}

/// Opens a stream with its first watch, and records the next `$responses` responses.
macro_rules! watch {
    ($responses:expr, $call:expr) => {{
        let mut stream = $call.await?;
        record_next(&mut stream, stringify!($call), $responses).await?;
        stream
    }};
}

/// Records the next `responses` responses of a stream.
async fn record_next(stream: &mut WatchStream, what: &str, responses: usize) -> Result<()> {
    for _ in 0..responses {
        let Ok(message) = tokio::time::timeout(TIMEOUT, stream.message()).await else {
            bail!("{what}: no answer in {TIMEOUT:?}");
        };
        let response = message.map(|response| response.context("the stream is still open"));
        match response {
            Ok(response) => recording::record_response(what, Ok(response?))?,
            Err(error) => recording::record_response(what, Err(error))?,
        };
    }
    Ok(())
}

/// Returns the current revision, so that a watch can begin after it.
async fn revision(client: &mut Client) -> Result<i64> {
    let response = client.get("missing", None).await?;
    Ok(response.header().context("a response has a header")?.revision())
}

fn options() -> WatchOptions {
    WatchOptions::new()
}

async fn record_past_events(cluster: &Cluster) -> Result<()> {
    let mut m1 = cluster.client(1).await?;
    let mut m2 = cluster.client(2).await?;
    // Revision of the next write.
    let start = 1 + revision(&mut m1).await?;
    record!(m1.put("w", "1", None));
    record!(m1.put("w/1", "2", None));
    record!(m1.put("w", "3", None));
    record!(m1.delete("w", None));
    let both = [TxnOp::put("w", "4", None), TxnOp::put("w/2", "5", None)];
    record!(m1.txn(Txn::new().and_then(both)));
    record!(m1.put("x", "6", None));
    cluster.wait_applied().await?;
    watch!(2, m1.watch("w", Some(options().with_start_revision(start))));
    watch!(2, m2.watch("w", Some(options().with_start_revision(start))));
    watch!(2, m1.watch("w", Some(options().with_start_revision(start).with_prev_key())));
    watch!(2, m1.watch("w", Some(options().with_start_revision(start + 1).with_prev_key())));
    watch!(2, m1.watch("w", Some(options().with_start_revision(start).with_prefix())));
    watch!(2, m1.watch("w/", Some(options().with_start_revision(start).with_prefix())));
    watch!(2, m1.watch("w/1", Some(options().with_start_revision(start).with_range("w/3"))));
    watch!(2, m1.watch("w/2", Some(options().with_start_revision(start).with_from_key())));
    watch!(2, m1.watch("", Some(options().with_start_revision(start).with_all_keys())));
    let no_put = options().with_filters([WatchFilterType::NoPut]);
    watch!(2, m1.watch("w", Some(no_put.with_start_revision(start).with_prev_key())));
    let no_delete = options().with_filters([WatchFilterType::NoDelete]);
    watch!(2, m1.watch("w", Some(no_delete.with_start_revision(start))));
    watch!(2, m1.watch("x", Some(options().with_start_revision(start + 3))));
    Ok(())
}

async fn record_new_events(cluster: &Cluster) -> Result<()> {
    let mut m1 = cluster.client(1).await?;
    let mut strict = cluster.client_requiring_leader(3).await?;
    cluster.wait_applied().await?;
    let mut stream = watch!(1, m1.watch("l", Some(options().with_prefix().with_prev_key())));
    let mut other = watch!(1, strict.watch("l", Some(options().with_prefix())));
    record!(m1.put("l", "1", None));
    record_next(&mut stream, "m1 receives a put", 1).await?;
    record_next(&mut other, "m3 receives a put", 1).await?;
    record!(m1.put("l", "2", None));
    record_next(&mut stream, "m1 receives another", 1).await?;
    record_next(&mut other, "m3 receives another", 1).await?;
    let all = [TxnOp::put("l/1", "3", None), TxnOp::delete("l", None), TxnOp::put("y", "4", None)];
    record!(m1.txn(Txn::new().and_then(all)));
    record_next(&mut stream, "m1 receives a transaction", 1).await?;
    record_next(&mut other, "m3 receives a transaction", 1).await?;
    record!(m1.delete("l/1", None));
    record_next(&mut stream, "m1 receives a delete", 1).await?;
    record_next(&mut other, "m3 receives a delete", 1).await?;
    stream.request_progress().await?;
    record_next(&mut stream, "a progress response", 1).await?;
    // A watch from a future revision gets no event until this revision is reached.
    let future = 2 + revision(&mut m1).await?;
    let mut stream = watch!(1, m1.watch("l", Some(options().with_start_revision(future))));
    record!(m1.put("l", "too early", None));
    record!(m1.put("l", "in time", None));
    record_next(&mut stream, "a future revision", 1).await
}

async fn record_watches_on_one_stream(cluster: &Cluster) -> Result<()> {
    let mut m1 = cluster.client(1).await?;
    let mut stream = watch!(1, m1.watch("t1", None));
    stream.watch("t2", None).await?;
    record_next(&mut stream, "a second watch", 1).await?;
    stream.watch("t3", Some(options().with_watch_id(77))).await?;
    record_next(&mut stream, "a watch with an id chosen by the client", 1).await?;
    stream.watch("t4", Some(options().with_watch_id(77))).await?;
    record_next(&mut stream, "a watch with an id in use", 1).await?;
    stream.watch("t5", None).await?;
    record_next(&mut stream, "the next watch without an id", 1).await?;
    stream.watch("t9", Some(options().with_range("t6"))).await?;
    record_next(&mut stream, "a watch of an empty range", 1).await?;
    stream.watch("t9", Some(options().with_range("t9"))).await?;
    record_next(&mut stream, "another watch of an empty range", 1).await?;
    stream.watch("", None).await?;
    record_next(&mut stream, "a watch without a key", 1).await?;
    for key in ["t1", "t2", "t3", "t5"] {
        record!(m1.put(key, "x", None));
        record_next(&mut stream, "one of the watches receives it", 1).await?;
    }
    stream.cancel(1).await?;
    record_next(&mut stream, "the second is cancelled", 1).await?;
    // These two cancellations get no response, so the next response is for the third watch.
    stream.cancel(1).await?;
    stream.cancel(1_234).await?;
    record!(m1.put("t2", "not received", None));
    record!(m1.put("t3", "received", None));
    record_next(&mut stream, "the third receives it", 1).await?;
    stream.cancel(77).await?;
    record_next(&mut stream, "the third is cancelled", 1).await?;
    stream.request_progress().await?;
    record_next(&mut stream, "progress", 1).await?;
    stream.watch("t3", Some(options().with_watch_id(77))).await?;
    record_next(&mut stream, "its id is free again", 1).await?;
    stream.watch("idle", Some(options().with_progress_notify())).await?;
    record_next(&mut stream, "a watch with progress notifications", 2).await
}

async fn record_watches_after_compaction(cluster: &Cluster) -> Result<()> {
    let mut m1 = cluster.client(1).await?;
    // Revision of the next write.
    let start = 1 + revision(&mut m1).await?;
    for value in ["1", "2", "3", "4"] {
        record!(m1.put("c", value, None));
    }
    record!(m1.compact(start + 2, None));
    let mut stream = watch!(2, m1.watch("c", Some(options().with_start_revision(start + 1))));
    stream.watch("c", Some(options().with_start_revision(start + 2).with_prev_key())).await?;
    record_next(&mut stream, "from the compacted revision on", 2).await?;
    stream.watch("c", Some(options().with_start_revision(1))).await?;
    record_next(&mut stream, "from the beginning", 2).await?;
    record!(m1.put("c", "5", None));
    record_next(&mut stream, "the remaining watch receives it", 1).await
}

/// Records a response that is too large for one message. The member splits it only for a watch that
/// allows fragments.
async fn record_fragments(cluster: &Cluster) -> Result<()> {
    let mut m1 = cluster.client(1).await?;
    let large =
        |letter: &str, part: usize| TxnOp::put(format!("f/{part}"), letter.repeat(400_000), None);
    let three = |letter: &str| (1..=3).map(|part| large(letter, part)).collect::<Vec<_>>();
    record!(m1.txn(Txn::new().and_then(three("x"))));
    let fragment = options().with_prefix().with_prev_key().with_fragment();
    let mut parts = watch!(1, m1.watch("f/", Some(fragment)));
    let mut whole = watch!(1, m1.watch("f/", Some(options().with_prefix().with_prev_key())));
    record!(m1.txn(Txn::new().and_then(three("y"))));
    record_next(&mut parts, "in parts", 2).await?;
    record_next(&mut whole, "as a whole", 1).await?;
    record!(m1.put("f/1", "z", Some(PutOptions::new().with_prev_key())));
    record_next(&mut parts, "small again", 1).await?;
    record_next(&mut whole, "small again", 1).await
}
