//! The errors of etcd's API by which the lab decides.
//!
//! Many errors share one gRPC code, so only their texts tell them apart. These texts are part of
//! the API, and `raft-node` sends the same. Source: etcd-io/etcd `api/v3rpc/rpctypes/error.go`.

/// An error that a member reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EtcdError {
    /// The user, role or lease exists already.
    AlreadyExists,
    /// The requested revision was compacted.
    Compacted,
    /// The member is a learner, which answers only serializable reads.
    Learner,
    /// The lease has ended, or was never granted.
    LeaseNotFound,
    /// The member knows no leader.
    NoLeader,
    /// The cluster's quota is reached.
    NoSpace,
    /// The request needs another user or a correct password.
    NeedsUser,
    /// The request got no answer in time, so it may still take effect.
    TimedOut,
    /// A change of members is refused until all voters have been connected for five seconds.
    Unhealthy,
}

impl EtcdError {
    /// Reads the message of a member; `None` for any other error.
    pub fn of(message: &str) -> Option<Self> {
        const TEXTS: [(&str, EtcdError); 11] = [
            ("already exists", EtcdError::AlreadyExists),
            ("has been compacted", EtcdError::Compacted),
            ("not supported for learner", EtcdError::Learner),
            ("lease not found", EtcdError::LeaseNotFound),
            ("no leader", EtcdError::NoLeader),
            ("space exceeded", EtcdError::NoSpace),
            ("user name is empty", EtcdError::NeedsUser),
            ("authentication failed", EtcdError::NeedsUser),
            ("permission denied", EtcdError::NeedsUser),
            ("timed out", EtcdError::TimedOut),
            ("unhealthy cluster", EtcdError::Unhealthy),
        ];
        TEXTS.iter().find(|(text, _)| message.contains(text)).map(|(_, error)| *error)
    }
}

#[cfg(test)]
mod tests {
    use super::EtcdError::{self, *};

    #[test]
    fn the_messages_of_etcd_are_recognised() {
        for (message, expected) in [
            ("lease already exists", Some(AlreadyExists)),
            ("role name already exists", Some(AlreadyExists)),
            ("mvcc: required revision has been compacted", Some(Compacted)),
            ("mvcc: required revision is a future revision", None),
            ("requested lease not found", Some(LeaseNotFound)),
            ("member not found", None),
            ("no leader", Some(NoLeader)),
            ("mvcc: database space exceeded", Some(NoSpace)),
            ("authentication failed, invalid user ID or password", Some(NeedsUser)),
            ("request timed out, possibly due to previous leader failure", Some(TimedOut)),
            ("unhealthy cluster", Some(Unhealthy)),
        ] {
            assert_eq!(EtcdError::of(&format!("etcdserver: {message}")), expected, "{message}");
        }
    }
}
