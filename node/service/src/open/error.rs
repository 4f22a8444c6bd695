//! Errors that prevent a member from opening its data directory.

use std::path::PathBuf;

use node_protocol::{ClusterId, MemberId};

use crate::force_new_cluster::ForceNewClusterError;
use crate::import::ImportError;
use crate::stay_down::StayDownError;
use node_core::cluster::{InitialClusterError, Member};
use node_core::recover::RecoverError;

/// Why a member cannot open or fill its data directory.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// The data directory cannot be used.
    #[error(transparent)]
    Recover(#[from] RecoverError),
    /// The result of `snapshot restore` cannot be imported.
    #[error(transparent)]
    Import(#[from] ImportError),
    /// `--force-new-cluster` failed.
    #[error(transparent)]
    ForceNewCluster(#[from] ForceNewClusterError),
    /// `--force-new-cluster` was refused, because another member is running.
    #[error(
        "--force-new-cluster is refused: member {} {} of this cluster answers at {url}",
        member.id, member.name
    )]
    OtherMemberRuns {
        /// The member that answered.
        member: Box<Member>,
        /// Its URL.
        url: String,
    },
    /// The member has ended because its data cannot be trusted.
    #[error(transparent)]
    StayDown(#[from] StayDownError),
    /// `--force-new-cluster` is given to a member that went back in time.
    #[error(transparent)]
    ForcedWhileHealing(StayDownError),
    /// A backup was put in the place of the member's copy of the keys.
    #[error("{} is a backup, but this member has its own data", .0.display())]
    BackupInPlaceOfCopy(PathBuf),
    /// The list of initial members is invalid.
    #[error(transparent)]
    InitialCluster(#[from] InitialClusterError),
    /// No member of the running cluster answered. Up to the parenthesis, the text is etcd's.
    #[error(
        "cannot fetch cluster info from peer urls: could not retrieve cluster information from the \
         given URLs ({why})"
    )]
    NoCluster {
        /// The last error.
        why: String,
    },
    /// The running cluster does not know this member.
    #[error(
        "unmatched member while checking PeerURLs: no member of the running cluster has the peer \
         URLs {urls:?}"
    )]
    NotAdded {
        /// This member's peer URLs.
        urls: Vec<String>,
    },
    /// The member has run before, but its data directory is empty.
    #[error(
        "member {id} has already been bootstrapped: {} of this cluster knows it, and the data \
         directory is empty",
        peer.name
    )]
    AlreadyBootstrapped {
        /// The member.
        id: MemberId,
        /// A peer that knows it.
        peer: Box<Member>,
    },
    /// The member would begin a cluster of its own, but belongs to another one.
    #[error(
        "the data directory is empty, but member {member} of cluster {cluster} calls this member as \
         its peer"
    )]
    Called {
        /// The caller's cluster.
        cluster: ClusterId,
        /// The caller.
        member: MemberId,
    },
    /// `--initial-cluster` names more or fewer members than the running cluster has.
    #[error(
        "member count is unequal: --initial-cluster names {named} members, the running cluster has \
         {running}"
    )]
    UnequalCount {
        /// Number of members in `--initial-cluster`.
        named: usize,
        /// Number of members of the running cluster.
        running: usize,
    },
}
