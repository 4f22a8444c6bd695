//! Loads. In a closed loop each client sends its next call when the last one is answered. In an open
//! loop calls begin at a fixed rate, so a stall delays every call that was due meanwhile.

use std::ops::Range;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until, timeout};

use super::client::{Client, Counted, Kind};
use super::limits::Cores;
use super::samples::{Figures, Samples};
use super::target::Target;

/// Duration of the load before a measurement of a fixed time. Its calls are not counted.
const WARM_UP: Duration = Duration::from_millis(500);

/// Time after which a call without an answer counts as an error.
const CALL_DEADLINE: Duration = Duration::from_secs(60);

/// Number of clients that have begun a load of a fixed time.
static TIMED_CLIENTS: AtomicU64 = AtomicU64::new(1);

/// The end of a closed loop.
#[derive(Clone, Copy, Debug)]
pub(super) enum Length {
    Time(Duration),
    /// A number of calls, of which none may fail.
    Calls(u64),
}

/// Settings of a load.
#[derive(Clone, Copy, Debug)]
pub(super) struct Load {
    pub(super) kind: Kind,
    pub(super) clients: usize,
    /// Maximum number of connections. They are distributed evenly over the members.
    pub(super) connections: usize,
    /// Number of keys or leases to choose from.
    pub(super) keys: u64,
    pub(super) value_bytes: usize,
    pub(super) length: Length,
}

impl Load {
    /// Returns the load that writes the keys with these numbers quickly, in transactions.
    pub(super) fn filling(keys: Range<u64>, value_bytes: usize) -> Self {
        // By default a member accepts 128 operations and 1.5 MiB in one request.
        let per_call = (500_000 / value_bytes.max(1) as u64).clamp(1, 100);
        let length = Length::Calls((keys.end - keys.start).div_ceil(per_call));
        let kind = Kind::Fill { first: keys.start, per_call };
        Self { kind, clients: 4, connections: 1, keys: keys.end, value_bytes, length }
    }

    /// Returns the same clients with a number of other calls.
    pub(super) fn calls(self, kind: Kind, count: u64) -> Self {
        Self { kind, length: Length::Calls(count), ..self }
    }

    /// Measures the load in a closed loop.
    ///
    /// Errors: a member cannot be reached, or no call was answered.
    pub(super) async fn measure(self, target: &Target) -> Result<Figures> {
        let figures = self.observe(target).await?;
        let errors = figures.errors;
        ensure!(figures.answers > 0, "get any answer from the cluster: all {errors} calls failed");
        Ok(figures)
    }

    /// Like [`Self::measure`], but if no call was answered, the latencies are NaN.
    pub(super) async fn observe(self, target: &Target) -> Result<Figures> {
        let mut connections = Vec::new();
        for number in 0..self.connections.min(self.clients) {
            connections.push(target.connect(number).await?);
        }
        let began = match self.length {
            Length::Time(_) => Instant::now() + WARM_UP,
            Length::Calls(_) => Instant::now(),
        };
        let (value, calls) = (Bytes::from(vec![b'x'; self.value_bytes]), Arc::default());
        let mut clients = JoinSet::new();
        for (number, connection) in (0..self.clients).zip(connections.iter().cycle()) {
            let client = Client::new(connection.clone(), number, self.keys, value.clone());
            clients.spawn(self.run_client(client, Arc::clone(&calls), began));
        }
        sleep_until(began).await;
        let cores = Cores::start(&target.pids);
        let mut all = Samples::default();
        while let Some(samples) = clients.join_next().await {
            all.merge(samples.context("run a client")??);
        }
        let took = if let Length::Time(time) = self.length { time } else { began.elapsed() };
        Ok(cores.finish(all.figures(took.as_secs_f64())))
    }

    async fn run_client(
        self,
        mut client: Client,
        calls: Arc<AtomicU64>,
        began: Instant,
    ) -> Result<Samples> {
        let mut samples = Samples::default();
        // A timed load must not repeat the keys of the last one, which are in the caches.
        let offset = match self.length {
            Length::Calls(_) => 0,
            Length::Time(_) => TIMED_CLIENTS.fetch_add(1, Ordering::Relaxed) << 32,
        };
        loop {
            let (sent, number) = (Instant::now(), calls.fetch_add(1, Ordering::Relaxed));
            if matches!(self.length, Length::Calls(count) if number >= count) {
                return Ok(samples);
            }
            let answer = timeout(CALL_DEADLINE, client.call(self.kind, offset + number)).await;
            let now = Instant::now();
            match (answer.context("get an answer").flatten(), self.length) {
                (_, Length::Time(time)) if now > began + time => return Ok(samples),
                (Ok(Counted::Yes), _) if now >= began => samples.add(now - sent),
                (Ok(Counted::As(kind)), _) if now >= began => samples.add_of_kind(kind, now - sent),
                (Ok(_), _) => {}
                (Err(error), Length::Calls(_)) => return Err(error),
                (Err(_), Length::Time(_)) => {
                    samples.errors += 1;
                    // A member can refuse calls at once. Without a pause, this loop takes a core.
                    tokio::time::sleep(Duration::from_millis(10)).await;
                }
            }
        }
    }

    /// Makes calls to the leader in an open loop while `work` runs. Returns their figures, and the
    /// duration of the work. A failed call counts with the time until its error.
    pub(super) async fn beside(
        self,
        target: &Target,
        per_second: u32,
        work: impl Future<Output = Result<()>>,
    ) -> Result<(Figures, Duration)> {
        let connection = target.connect(0).await?;
        let value = Bytes::from(vec![b'x'; self.value_bytes]);
        let (mut work, mut calls) = (pin!(work), JoinSet::new());
        let (began, cores) = (Instant::now(), Cores::start(&target.pids));
        for number in 0.. {
            let mut client = Client::new(connection.clone(), 0, self.keys, value.clone());
            let sent = Instant::now();
            calls.spawn(async move {
                let answer = timeout(CALL_DEADLINE, client.call(self.kind, number)).await;
                (sent.elapsed(), matches!(answer, Ok(Ok(_))))
            });
            let next = began + Duration::from_secs(number + 1) / per_second;
            if let Ok(done) = tokio::time::timeout_at(next, &mut work).await {
                done?;
                break;
            }
        }
        let (took, mut samples) = (began.elapsed(), Samples::default());
        for (latency, is_answered) in calls.join_all().await {
            samples.add(latency);
            samples.errors += u64::from(!is_answered);
        }
        Ok((cores.finish(samples.figures(took.as_secs_f64())), took))
    }
}
