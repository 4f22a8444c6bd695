//! Notices that writes wait although there is a leader.
//!
//! Heartbeats can arrive while entries do not, for example over a link that drops large packets.
//! The leader then stays in office and answers reads, so only this check shows the trouble.

use node_protocol::Index;

use super::Replica;

/// Shortest time without a commit that counts as a stall, in microseconds.
const STALL_MICROS: u64 = 5_000_000;

/// How long writes have waited for the same commit index.
#[derive(Debug, Default)]
pub(super) struct Stall {
    commit: Index,
    /// Counted in ticks, so that a pause of this process is no stall.
    ticks: u64,
}

impl Replica {
    /// Records one tick, and logs the beginning of a stall.
    pub(super) fn check_stall(&mut self) {
        let (commit, last) = (self.driver.commit(), self.driver.last());
        let has_writes = last > commit || !self.shared.pending.is_empty();
        let Some(leader) = self.leader().filter(|_| has_writes && commit == self.stall.commit)
        else {
            self.stall = Stall { commit, ticks: 0 };
            return self.shared.status.set_stalled(false);
        };
        self.stall.ticks += 1;
        let limit = STALL_MICROS / u64::from(self.settings.tick_micros.max(1));
        if self.stall.ticks != limit.max(3 * u64::from(self.settings.election_ticks)) {
            return;
        }
        self.shared.status.set_stalled(true);
        if leader != self.shared.member {
            return tracing::warn!(%commit, %last, %leader,
                "writes are not committed: the leader does not receive them, or has no quorum for \
                 them; its log says more");
        }
        let mut behind = self.shared.membership.read().voters();
        behind.retain(|voter| self.driver.match_index(*voter).is_none_or(|has| has <= commit));
        let behind: Vec<String> = behind.iter().map(ToString::to_string).collect();
        tracing::warn!(%commit, %last, members = behind.join(","),
            "writes are not committed: these members do not acknowledge entries; check their logs \
             and disks, and whether the network passes large packets");
    }
}
