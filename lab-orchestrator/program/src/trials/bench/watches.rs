//! Measures watches: events for many watchers, and the time from a put to its event.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use etcd_api::etcdserverpb::{
    WatchCreateRequest, WatchRequest, WatchResponse, watch_request::RequestUnion,
};
use futures_util::{StreamExt as _, future::try_join_all, stream};
use tonic::Streaming;

use super::client::{Client, Kind};
use super::limits::Cores;
use super::load::Load;
use super::prefix::{KEYS, KeyRange};
use super::samples::{Figures, Samples};
use super::target::Target;

/// Longest time without a response on a stream that expects one.
const SILENCE: Duration = Duration::from_secs(60);

/// A stream with watches of one range.
pub(super) struct Watchers(Streaming<WatchResponse>);

impl Watchers {
    /// Creates `count` watches on the new connection with this number.
    pub(super) async fn open(
        target: &Target,
        connection: usize,
        (key, end): &KeyRange,
        count: usize,
    ) -> Result<Self> {
        let connection = target.connect(connection).await?;
        // After a linearizable read the member has all earlier writes, so they cause no events.
        Client::new(connection.clone(), 0, 1, "".into()).call(Kind::Range, 0).await?;
        let create = WatchCreateRequest {
            key: key.clone().into(),
            range_end: end.clone().into(),
            ..Default::default()
        };
        let request = WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
        let requests = stream::repeat(request).take(count).chain(stream::pending());
        let mut watchers = Self(connection.watches().watch(requests).await?.into_inner());
        for _ in 0..count {
            ensure!(watchers.next().await?.created, "create watches beside another writer");
        }
        Ok(watchers)
    }

    async fn next(&mut self) -> Result<WatchResponse> {
        let response = tokio::time::timeout(SILENCE, self.0.message()).await;
        let response = response.context("receive an event")??.context("keep a watch open")?;
        ensure!(!response.canceled, "keep a watch open: {}", response.cancel_reason);
        Ok(response)
    }

    /// Waits for this number of events.
    pub(super) async fn receive(&mut self, mut events: usize) -> Result<()> {
        while events > 0 {
            events = events.saturating_sub(self.next().await?.events.len());
        }
        Ok(())
    }
}

/// Sends each put of ten clients to all `watchers`, until these have about `events` in all. The
/// rate of the result counts events; its latencies are those of the puts.
pub(super) async fn fan_out(
    target: &Target,
    load: Load,
    watchers: usize,
    events: usize,
) -> Result<Figures> {
    let connections = watchers.min(10);
    let (per_stream, puts) = (watchers / connections, events.div_ceil(watchers).min(10_000));
    let open = |number| Watchers::open(target, number, &KEYS, per_stream);
    let mut streams = try_join_all((0..connections).map(open)).await?;
    let (began, cores) = (Instant::now(), Cores::start(&target.pids));
    let writers = Load { clients: 10, ..load.calls(Kind::Put, puts as u64) };
    let received = try_join_all(streams.iter_mut().map(|it| it.receive(per_stream * puts)));
    let (figures, _) = tokio::try_join!(writers.measure(target), received)?;
    let answers = connections * per_stream * puts;
    let per_second = answers as f64 / began.elapsed().as_secs_f64();
    Ok(cores.finish(Figures { answers, per_second, ..figures }))
}

/// Measures the time from sending a put to the leader until a watcher on a follower has its event.
pub(super) async fn latency(target: &Target, load: Load, time: Duration) -> Result<Figures> {
    let mut watcher = Watchers::open(target, 1, &KEYS, 1).await?;
    let value = vec![b'x'; load.value_bytes].into();
    let mut writer = Client::new(target.connect(0).await?, 0, load.keys, value);
    let (began, mut samples) = (Instant::now(), Samples::default());
    for number in (0..).take_while(|_| began.elapsed() < time) {
        let sent = Instant::now();
        let event = async { watcher.receive(1).await.map(|()| sent.elapsed()) };
        samples.add(tokio::try_join!(event, writer.call(Kind::Put, number))?.0);
    }
    Ok(samples.figures(began.elapsed().as_secs_f64()))
}
