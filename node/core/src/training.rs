//! Planted bugs: deliberate bugs for tests. A test activates a bug and expects that a check detects
//! it.
//!
//! Most bugs need the feature `training`, which `raft-node-training` has. Without it
//! [`ActiveBug::has`] returns `false` at compile time. The bugs of [`BROKEN_RULES`] are also in every
//! simulated lab, for its puzzles. `raft-node` contains neither the names nor the code of any bug.
//!
//! The code of each bug is in a module `planted` beside the module that it breaks. The module
//! itself only calls `planted::…` at the place where the bug takes effect.
//!
//! Most bugs only skip a check, so a switch at run time would leave them in `raft-node`. That is
//! why an installation compiles the member twice.

/// A bug that can be planted. Each breaks one guarantee, and one check must detect it.
#[derive(Clone, Copy, PartialEq, Eq)]
#[cfg_attr(feature = "training", derive(Debug, clap::ValueEnum))]
pub enum PlantedBug {
    /// The leader acknowledges a write before any other member has it.
    AcknowledgeBeforeCommit,
    /// Every member acknowledges a write at once, also without being the leader.
    AcknowledgeAtOnce,
    /// Neither log nor vote is written to disk; a restart begins with the last flushed state.
    NothingPersisted,
    /// Term and vote are not written to disk.
    VoteNotPersisted,
    /// A leader without a quorum does not step down.
    CheckQuorumOff,
    /// A pre-candidate counts missing responses as votes.
    WinWithoutMajority,
    /// A leader steps down as soon as it cannot reach one member.
    NervousLeader,
    /// A new leader treats the leases of its predecessor as expired.
    LeaseNotExtended,
    /// A leader expires each lease six seconds too early.
    LeaseEarly,
    /// Reads are served without confirming that the leader still leads.
    ReadsUnchecked,
    /// Reads wait until every member can be reached.
    ReadsNeedAll,
    /// Serializable reads need a leader.
    SerializableNeedsLeader,
    /// Each member skips one of a hundred puts that it should apply.
    ApplySkips,
    /// The member with the highest id stops applying after some time.
    ApplyStalls,
    /// Commands are refused while there is no leader. They should wait.
    NoQueue,
    /// After a restart the applied index begins with 0 instead of the recovered one.
    AppliedForgotten,
    /// A command that is proposed again is applied again.
    ResendAppliedTwice,
    /// Votes and acknowledgements are sent before they are durable.
    PromiseBeforeFsync,
    /// A leader commits entries of earlier terms by counting their replicas (Raft paper §5.4.2).
    OldTermCommitted,
    /// The applied index is written to disk in an earlier transaction than its rows.
    AppliedIndexApart,
    /// A leader's revoke of an expired lease is still proposed after its term has ended.
    OldLeaderRevokes,
    /// All rounds of reads share one context, so an old response confirms a new read.
    ReadContextReused,
    /// The log on disk continues as if no snapshot had been installed.
    SnapshotKeepsLog,
    /// A leader serves reads for as long as its lease lasts by its own clock.
    LeaseBasedReads,
    /// A new leader overwrites the uncommitted entries of its predecessors.
    LeaderForgetsTail,
    /// The member list is written to disk before its Raft configuration.
    MembersBeforeVotes,
    /// A configuration change can start while another is in progress.
    NaiveConfigurationSwap,
    /// A watch that starts before the compact revision continues after it without an error.
    WatchSkipsCompacted,
    /// A progress response can name a revision below an event that the watch has received.
    ProgressGoesBack,
    /// A compaction cancels watches whose events are still in RAM.
    CompactionCancelsWatches,
    /// The cluster token is ignored, so a member with another token can join.
    TokenIgnored,
    /// The tokens of a user stay valid after a new password.
    TokensKept,
    /// A joining member checks the caller of a snapshot only while it has no users yet.
    SnapshotCheckedEarly,
    /// A restarted member checks a new watch with the users on its disk.
    OldUsersTrusted,
    /// A leader that was removed from the cluster still answers linearizable reads.
    RemovedLeaderReads,
    /// A restore takes the revision from the newest row, also if the compact revision is higher.
    RestoreLowersRevision,
    /// A member that has lost its disk returns under its old id.
    WipedMemberJoins,
    /// A candidate leads with its own vote alone.
    OwnVoteWins,
    /// A member votes for several candidates in one term.
    VoteTwice,
    /// The term is written to disk, but not the vote.
    VoteForgotten,
    /// A member votes for a candidate whose log is older than its own.
    AnyLogWins,
    /// A follower appends entries without comparing the term of the entry before them.
    PreviousEntryUnchecked,
    /// A leader takes a command that was sent again for a new one.
    ResendTakenAsNew,
    /// The confirmation of a read counts only if it arrives within half a second.
    LateReadIgnored,
    /// A member does not answer a leader that is not in its member list.
    UnknownLeaderUnanswered,
    /// A member offers no way back to a peer that does not call it.
    NoWayBack,
    /// The revoke of an expired lease is repeated while the first one is in the log.
    RevokeRepeated,
    /// A member does not notice that its machine was rolled back.
    RollbackOverlooked,
    /// Members of two bootstraps with the same flags form one cluster. It needs no code of its own:
    /// like most planted bugs, it switches the safeguards off.
    BootstrapsMix,
    /// After `--force-new-cluster`, every call of a removed member pauses the survivor.
    AnyCallerEndsSurvivor,
    /// A member that went back in time has forgotten that after a restart.
    HealingForgotten,
    /// A healing member votes.
    HealerVotes,
    /// The acknowledgements of a healing member count for a commit.
    HealerCommits,
    /// The heartbeat responses of a healing member confirm reads.
    HealerConfirmsReads,
    /// A leader releases a healing member without asking the other voters.
    ReleaseUnconfirmed,
    /// A leader releases a healing member without the answer of every voter.
    ReleaseByMajority,
    /// A leader releases a healing member that has not caught up.
    ReleaseBehind,
    /// A member that has healed can vote in its leader's term.
    HealedVotesAgain,
    /// A healing member keeps its leader in office.
    HealerKeepsLeader,
    /// A leader still believes the earlier acknowledgements of a healing member.
    HealerKeepsProgress,
    /// A member does not heal although its state is ahead of its log.
    LostLogEndOverlooked,
    /// Half of the voters are enough for a release right after a change of the voters.
    ReleaseAfterChange,
    /// A member does not notice that its data directory is a copy.
    CopyOverlooked,
    /// The vote of a copy counts without the votes of all other voters.
    CopyElectsByMajority,
    /// A member does not heal although a peer remembers more of it.
    PeerMemoryIgnored,
    /// A majority of members with empty disks begins a cluster without the others.
    MajorityBootstraps,
    /// A member that lists only itself begins an empty cluster although its old peers call it.
    CallersUnheard,
    /// `--force-new-cluster` acts at every start.
    ForceRepeated,
    /// `--force-new-cluster` does not raise the revision.
    ForceKeepsRevision,
    /// The old cluster goes on although the survivor of a force has writes that it lacks.
    OldClusterGoesOn,
}

impl PlantedBug {
    /// Whether the bug breaks a rule for members that went back in time.
    fn is_in_healing(self) -> bool {
        matches!(
            self,
            Self::RollbackOverlooked
                | Self::HealingForgotten
                | Self::HealerVotes
                | Self::HealerCommits
                | Self::HealerConfirmsReads
                | Self::ReleaseUnconfirmed
                | Self::ReleaseByMajority
                | Self::ReleaseBehind
                | Self::HealedVotesAgain
                | Self::HealerKeepsLeader
                | Self::HealerKeepsProgress
                | Self::LostLogEndOverlooked
                | Self::ReleaseAfterChange
                | Self::CopyOverlooked
                | Self::CopyElectsByMajority
                | Self::PeerMemoryIgnored
        )
    }
}

/// The bugs that switch one rule of Raft off, with their names. They need no feature, but a call of
/// `Replica::allow_broken_rules`.
pub const BROKEN_RULES: [(&str, PlantedBug); 12] = [
    ("own-vote-wins", PlantedBug::OwnVoteWins),
    ("vote-twice", PlantedBug::VoteTwice),
    ("vote-forgotten", PlantedBug::VoteForgotten),
    ("any-log-wins", PlantedBug::AnyLogWins),
    ("previous-entry-unchecked", PlantedBug::PreviousEntryUnchecked),
    ("promise-before-fsync", PlantedBug::PromiseBeforeFsync),
    ("old-term-committed", PlantedBug::OldTermCommitted),
    ("reads-unchecked", PlantedBug::ReadsUnchecked),
    ("lease-based-reads", PlantedBug::LeaseBasedReads),
    ("naive-configuration-swap", PlantedBug::NaiveConfigurationSwap),
    ("lease-not-extended", PlantedBug::LeaseNotExtended),
    ("resend-taken-as-new", PlantedBug::ResendTakenAsNew),
];

/// The planted bug of this process, if any.
#[derive(Clone, Copy, Default)]
pub struct ActiveBug(Option<PlantedBug>);

impl std::fmt::Debug for ActiveBug {
    // Does not print the name of the bug, because `raft-node` must not contain the names.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(if self.0.is_some() { "Planted" } else { "None" })
    }
}

impl ActiveBug {
    /// Plants a bug. This has no effect in `raft-node`.
    pub const fn new(bug: Option<PlantedBug>) -> Self {
        Self(bug)
    }

    /// The bug, with or without the feature `training`.
    pub fn chosen(self) -> Option<PlantedBug> {
        self.0
    }

    /// Whether the member runs without its safeguards and assertions. They would stop the harm of
    /// many bugs before a check sees it. The bugs of the healing need them.
    pub fn switches_safeguards_off(self) -> bool {
        self.0.is_some_and(|bug| !bug.is_in_healing())
    }

    /// Whether this bug is planted.
    #[inline(always)]
    pub fn has(self, bug: PlantedBug) -> bool {
        cfg!(feature = "training") && self.0 == Some(bug)
    }
}
