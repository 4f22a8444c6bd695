//! Decides whether a member accepts the connection of another member.

use node_core::cluster::Membership;
use node_protocol::{ClusterId, MemberId};

/// Why a connection is rejected. The text is sent to the caller.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Rejection {
    /// The caller belongs to another cluster: its initial members or its token are different.
    #[error(
        "request cluster ID mismatch: the caller is of cluster {theirs}, this member of cluster \
         {ours}; a member can join only with the cluster's own --initial-cluster and \
         --initial-cluster-token: start it again with these, on an empty data directory"
    )]
    Cluster {
        /// Cluster of the caller.
        theirs: ClusterId,
        /// Cluster of this member.
        ours: ClusterId,
    },
    /// The caller was removed from the cluster. The caller recognizes this text, so it must never
    /// change.
    #[error("the member has been permanently removed from the cluster")]
    Removed,
    /// The caller expected another member at this address.
    #[error("the call is for member {wanted}, this is member {this}")]
    WrongMember {
        /// Expected member.
        wanted: MemberId,
        /// This member.
        this: MemberId,
    },
}

/// The ids that a member sends when it connects to another.
#[derive(Clone, Copy, Debug)]
pub struct PeerCall {
    /// Cluster of the caller.
    pub cluster: ClusterId,
    /// The caller.
    pub from: MemberId,
    /// The member that the caller expects at this address.
    pub to: MemberId,
}

impl PeerCall {
    /// Checks the call at the member `this` of the cluster `ours`.
    pub fn check(
        self,
        ours: ClusterId,
        this: MemberId,
        members: &Membership,
    ) -> Result<(), Rejection> {
        if self.cluster != ours {
            return Err(Rejection::Cluster { theirs: self.cluster, ours });
        }
        if self.to != this {
            return Err(Rejection::WrongMember { wanted: self.to, this });
        }
        if members.is_removed(self.from) {
            return Err(Rejection::Removed);
        }
        Ok(())
    }
}
