//! Settings of one member, independent of flags, files and sockets.

use std::time::Duration;

use crate::consensus::driver::MESSAGE_BYTES;
use crate::training::ActiveBug;

/// Settings of one member.
#[derive(Clone, Debug)]
pub struct MemberSettings {
    /// Name that the member publishes.
    pub name: String,
    /// Length of a tick in microseconds.
    pub tick_micros: u32,
    /// Minimum election timeout, in ticks. A random timeout is at least this long, and less than
    /// twice as long.
    pub election_ticks: u32,
    /// Ticks between two heartbeats of a leader.
    pub heartbeat_ticks: u32,
    /// Whether a candidate first asks if it could win (Raft thesis §9.6).
    pub pre_vote: bool,
    /// Whether a restarted member may campaign before its election timeout
    /// (`--initial-election-tick-advance`).
    pub campaign_after_restart: bool,
    /// Whether a leader steps down when it does not hear from a quorum (Raft thesis §6.2). Always
    /// on in `raft-node`, as in etcd.
    pub check_quorum: bool,
    /// Maximum size of the entries in one message to a peer, in bytes.
    pub message_bytes: u64,
    /// Entries applied before the log is compacted (`--snapshot-count`).
    pub snapshot_count: u64,
    /// Entries that a compaction keeps, for followers that were briefly disconnected.
    pub catchup_entries: u64,
    /// Whether to refuse membership changes after which the cluster could lose its quorum.
    pub strict_reconfig_check: bool,
    /// Number of learners at which this member, as the leader, refuses another one.
    pub max_learners: usize,
    /// Whether a member without data takes part in an election only while it reaches all voters.
    pub strict_bootstrap: bool,
    /// How long a request may wait for its answer.
    pub request_timeout: Duration,
    /// Number of committed but unapplied entries above which requests are refused (etcd: 5,000).
    pub max_unapplied: u64,
    /// Seed of the random election timeouts. It is combined with the boot number, so that the
    /// timeouts are different after each start.
    pub seed: u64,
    /// Duration of an fsync below which the replica may do the next one itself; zero for never.
    pub inline_sync: Duration,
    /// Longest time for which a leader delays an fsync, so that more puts share it.
    pub max_gathering: Duration,
    /// Capacities of the queues between the member's parts.
    pub queues: Queues,
    /// Deliberate bug for tests; never active in `raft-node`.
    pub planted: ActiveBug,
}

impl MemberSettings {
    /// Minimum election timeout.
    pub fn election_timeout(&self) -> Duration {
        Duration::from_micros(self.tick_micros.into()) * self.election_ticks
    }

    /// Longest time that a stopping leader waits for its successor: enough for two attempts, and
    /// well below the time after which a supervisor kills the process.
    pub fn handover_timeout(&self) -> Duration {
        (2 * self.election_timeout()).min(Duration::from_secs(5))
    }
}

/// Capacities of the queues between the member's parts.
///
/// If each part has a thread, a full queue makes its sender wait. If one thread steps all parts, no
/// queue may ever be full, because that thread would wait for itself.
#[derive(Clone, Copy, Debug)]
pub struct Queues {
    /// Inputs of the replica. When full, clients get "too many requests" and peers wait.
    pub inputs: usize,
    /// Items for the apply thread. When full, the replica waits and does not write to its log.
    pub apply: usize,
    /// Items for the flush thread. When full, the apply thread waits.
    pub flush: usize,
}

impl Default for Queues {
    fn default() -> Self {
        Self { inputs: 16 * 1024, apply: 1024, flush: 4096 }
    }
}

impl Default for MemberSettings {
    /// The defaults of `raft-node`.
    fn default() -> Self {
        Self {
            name: "default".into(),
            tick_micros: 10_000,
            election_ticks: 100,
            heartbeat_ticks: 10,
            pre_vote: true,
            campaign_after_restart: true,
            check_quorum: true,
            message_bytes: MESSAGE_BYTES,
            snapshot_count: 100_000,
            catchup_entries: 5_000,
            strict_reconfig_check: true,
            max_learners: 1,
            strict_bootstrap: false,
            request_timeout: Duration::from_secs(7),
            max_unapplied: 5_000,
            seed: 0,
            inline_sync: Duration::ZERO,
            max_gathering: Duration::ZERO,
            queues: Queues::default(),
            planted: ActiveBug::default(),
        }
    }
}
