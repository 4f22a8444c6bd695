//! The kinds of trouble, and the alerts that each must fire.

use std::time::Duration;

use etcd_api::etcdserverpb::{CompactionRequest, DeleteRangeRequest};

use super::cluster::{Cluster, put};

/// One recording.
pub(crate) struct Scene {
    pub(crate) name: &'static str,
    pub(crate) trouble: Trouble,
    pub(crate) members: usize,
    /// Additional flags of the members.
    pub(crate) flags: &'static [&'static str],
    /// Length on the time axis of Prometheus.
    pub(crate) minutes: u32,
    /// Factor by which the scene is faster. A rate's window must still contain some events.
    pub(crate) stretch: u32,
    /// Alerts that must fire with each severity, in the versions that have them. If the list is
    /// empty, no alert may fire.
    pub(crate) fires: &'static [&'static str],
    /// More queries that must have a value at the end.
    pub(crate) queries: &'static [&'static str],
    /// Whether each query of the dashboards must have a value at the end.
    pub(crate) fills_dashboards: bool,
}

const HEALTHY: Scene = Scene {
    name: "healthy",
    trouble: Trouble::None,
    members: 3,
    flags: &[],
    minutes: 25,
    stretch: 20,
    fires: &[],
    queries: &[],
    fills_dashboards: true,
};

pub(crate) const SCENES: [Scene; 9] = [
    HEALTHY,
    Scene {
        name: "member-down",
        trouble: Trouble::MemberDown,
        stretch: 40,
        fires: &["etcdMembersDown"],
        ..HEALTHY
    },
    Scene {
        name: "member-unreachable",
        trouble: Trouble::MemberUnreachable,
        stretch: 40,
        fires: &["etcdNoLeader"],
        // `etcdMembersDown` also counts failed sends. But its `or` drops that count when `up` has the
        // same labels, as in one scrape job. So the count is tested alone.
        queries: &["sum by (To) (rate(etcd_network_peer_sent_failures_total[2m])) > 0.01"],
        ..HEALTHY
    },
    Scene {
        name: "no-quorum",
        trouble: Trouble::NoQuorum,
        minutes: 30,
        stretch: 30,
        fires: &[
            "etcdInsufficientMembers",
            "etcdNoLeader",
            "etcdHighNumberOfFailedGRPCRequests",
            "etcdHighNumberOfFailedProposals",
        ],
        fills_dashboards: false,
        ..HEALTHY
    },
    Scene {
        name: "leader-changes",
        trouble: Trouble::LeaderChanges,
        minutes: 20,
        stretch: 40,
        fires: &["etcdHighNumberOfLeaderChanges"],
        ..HEALTHY
    },
    Scene {
        name: "slow-disk",
        trouble: Trouble::SlowDisk,
        minutes: 16,
        fires: &["etcdHighFsyncDurations", "etcdHighCommitDurations"],
        ..HEALTHY
    },
    Scene {
        name: "slow-peer",
        trouble: Trouble::SlowPeer,
        minutes: 16,
        fires: &["etcdMemberCommunicationSlow", "etcdGRPCRequestsSlow"],
        ..HEALTHY
    },
    Scene {
        name: "quota",
        trouble: Trouble::Growth,
        members: 1,
        flags: &["--quota-backend-bytes=33554432"],
        stretch: 60,
        fires: &[
            "etcdBackendQuotaLowSpace",
            "etcdDatabaseQuotaLowSpace",
            "etcdExcessiveDatabaseGrowth",
        ],
        fills_dashboards: false,
        ..HEALTHY
    },
    Scene {
        name: "fragmentation",
        trouble: Trouble::Fragmentation,
        members: 1,
        minutes: 15,
        stretch: 60,
        fires: &["etcdDatabaseHighFragmentationRatio"],
        fills_dashboards: false,
        ..HEALTHY
    },
];

/// The cause of the alerts.
#[derive(Clone, Copy)]
pub(crate) enum Trouble {
    None,
    /// One member is killed.
    MemberDown,
    /// One member runs and is scraped, but its peers cannot connect to it.
    MemberUnreachable,
    /// Two members are killed, and many clients write to the third.
    NoQuorum,
    /// Leadership moves every two minutes.
    LeaderChanges,
    /// Each sync of a follower takes 1.1 s.
    SlowDisk,
    /// All bytes to and from the peer port of a follower are delayed by 200 ms.
    SlowPeer,
    /// Clients write until the quota is reached.
    Growth,
    /// Two thirds of 330 MB are deleted and compacted.
    Fragmentation,
}

impl Trouble {
    /// Does the work before the first scrape.
    pub(crate) async fn prepare(self, cluster: &Cluster) {
        let Self::Fragmentation = self else { return };
        let mut kv = cluster.kv(0);
        for number in 0..330 {
            let key = format!("{}/{number}", if number % 3 == 2 { "kept" } else { "deleted" });
            kv.put(put(&key, 1_000_000)).await.expect("the quota is not reached");
        }
        let (key, range_end) = ("deleted/".into(), "deleted0".into());
        let deleted = kv.delete_range(DeleteRangeRequest { key, range_end, prev_kv: false }).await;
        let revision = deleted.expect("a delete").into_inner().header.expect("a header").revision;
        kv.compact(CompactionRequest { revision, physical: true }).await.expect("a compaction");
    }

    /// Does the work after a scrape. The first one has the number 0.
    pub(crate) async fn cause(self, cluster: &mut Cluster, step: u32) {
        match (self, step) {
            (Self::MemberDown, 0) => cluster.kill(cluster.follower()),
            (Self::MemberUnreachable, 0) => cluster.proxies[cluster.follower()].close(),
            (Self::NoQuorum, 0) => {
                (1..3).for_each(|member| cluster.kill(member));
                (0..200).for_each(|_| cluster.add_client(0, Duration::from_millis(500)));
            }
            (Self::LeaderChanges, _) if step.is_multiple_of(4) => cluster.move_leader().await,
            (Self::SlowDisk, 0) => cluster.control(cluster.follower(), "slow-syncs 1100"),
            (Self::SlowPeer, 0) => {
                cluster.proxies[cluster.follower()].delay(Duration::from_millis(200));
            }
            (Self::Growth, _) => {
                for number in 0..4 {
                    // The last writes are refused.
                    cluster.kv(0).put(put(&format!("{step}/{number}"), 500_000)).await.ok();
                }
            }
            _ => {}
        }
    }
}
