//! The group `growth`: the time for one key, waiter or permission, when there are ten times as many.
//!
//! It measures only our member. etcd would need many minutes for the pages of a million keys.

use std::path::Path;
use std::time::Duration;

use anyhow::Result;
use futures_util::future::try_join_all;

use super::calls::{add_role, grant, pages, permit, turn};
use super::interface::{Caller, Interface};
use super::timing::once;
use crate::trials::bench::cluster::{Program, Side};
use crate::trials::bench::groups::{revision_of, wait_for_files};
use crate::trials::bench::load::Load;
use crate::trials::bench::results::Results;
use crate::trials::bench::setup::Setup;
use crate::trials::bench::target::Target;

/// A job of many equal parts.
#[derive(Clone, Copy, Debug)]
enum Job {
    Pages,
    Waiters,
    Permissions,
}

/// Measures one round. `keys` and `clients` set the smaller size of each job.
pub(in crate::trials::bench) async fn measure_growth(
    setup: &Setup,
    (keys, clients): (u64, u64),
    root: &Path,
    results: &mut Results,
) -> Result<()> {
    let jobs = [
        (Job::Pages, keys, "keys, read in pages of 500"),
        (Job::Waiters, 2 * clients, "waiters for one lock"),
        (Job::Permissions, 3 * clients, "permissions of one role"),
    ];
    for program in setup.programs.iter().filter(|program| program.side == Side::Ours) {
        let program = Program { members: 1, ..program.clone() };
        for (job, smaller, what) in jobs {
            for count in [smaller, 10 * smaller] {
                let target = Target::start(&program, &setup.dialler, root).await?;
                let took = Box::pin(job.measure(&target, count)).await;
                target.end().await;
                let micros = took?.as_secs_f64() * 1e6 / count as f64;
                results.add(Side::Ours, &format!("{count} {what}"), "µs for each", micros);
            }
        }
    }
    Ok(())
}

impl Job {
    async fn measure(self, target: &Target, count: u64) -> Result<Duration> {
        let caller = Caller::connect(target).await?;
        let send = async |calls: &[_]| caller.send(Interface::Grpc, calls).await;
        match self {
            Self::Pages => {
                Load::filling(0..count, 300).measure(target).await?;
                wait_for_files(count).await;
                once(send(&pages(count, revision_of(&caller.connection).await?))).await
            }
            Self::Waiters => {
                let leases = 1..=count.cast_signed();
                send(&Vec::from_iter(leases.clone().map(grant))).await?;
                let turns = Vec::from_iter(leases.map(|lease| turn("lock/lock", lease)));
                let all = try_join_all(turns.iter().map(|turn| send(turn)));
                once(async { all.await.map(drop) }).await
            }
            Self::Permissions => {
                send(&[add_role()]).await?;
                let grants = (0..count).map(|number| permit(&format!("bench/{number}")));
                once(send(&Vec::from_iter(grants))).await
            }
        }
    }
}
