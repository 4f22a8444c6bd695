//! The load of a curve: puts through all members, and the number of elections meanwhile.

use std::time::Duration;

use anyhow::{Context, Result};
use etcd_api::etcdserverpb::StatusRequest;
use tokio::time::{Instant, timeout};

use crate::trials::bench::client::Kind;
use crate::trials::bench::load::{Length, Load};
use crate::trials::bench::samples::Figures;
use crate::trials::bench::target::Target;

/// Number of clients. Each sends its next put as soon as the last one is answered. With this number
/// the members write batches of entries, but the cores are not the limit yet.
const CLIENTS: usize = 16;

/// Size of a value, bytes.
pub(super) const VALUE_BYTES: usize = 256;

/// Time limit for the status of a member.
const STATUS_TIMEOUT: Duration = Duration::from_secs(30);

/// The measured values under load.
pub(super) struct LoadResults {
    pub(super) figures: Figures,
    /// Number of elections per minute, counted by the increase of the term.
    pub(super) elections_per_minute: f64,
}

/// Puts keys through all members for this time, and measures the load.
pub(super) async fn measure(target: &Target, duration: Duration) -> Result<LoadResults> {
    let first_term = highest_term(target).await?;
    let began = Instant::now();
    let load = Load {
        kind: Kind::Put,
        clients: CLIENTS,
        connections: target.endpoints.len(),
        value_bytes: VALUE_BYTES,
        keys: 100 * CLIENTS as u64,
        length: Length::Time(duration),
    };
    let figures = load.observe(target).await?;
    let minutes = began.elapsed().as_secs_f64() / 60.0;
    let elections = highest_term(target).await?.saturating_sub(first_term);
    Ok(LoadResults { figures, elections_per_minute: elections as f64 / minutes })
}

async fn highest_term(target: &Target) -> Result<u64> {
    let mut highest = 0;
    for number in 0..target.endpoints.len() {
        let connection = target.connect(number).await?;
        let mut maintenance = connection.maintenance();
        let status = timeout(STATUS_TIMEOUT, maintenance.status(StatusRequest {})).await;
        let status = status.context("get a member's status in time")?;
        highest = highest.max(status.context("get a member's status")?.into_inner().raft_term);
    }
    Ok(highest)
}
