//! Membership: the members of the cluster, their ids, and possible changes.
//!
//! [`Membership`] is part of the replicated state, so it is the same on every member after the same
//! entry. A removed id can never be used again: a member that returned with an old disk could have
//! lost entries that its quorum relied on.
//!
//! This module does not check which members are reachable. The leader does this before it proposes
//! a change.
//!
//! A change takes effect on a member only after it is durable there, together with the list of
//! members. A leader transfers leadership before it is removed. A removed member continues without
//! a vote until another member rejects it, and then exits.
//!
//! Source: etcd-io/etcd `server/etcdserver/api/membership/{member,cluster}.go`.

mod membership;

pub use node_protocol::identity::{InitialCluster, InitialClusterError, cluster_id, member_id};

pub use membership::{ChangeError, Member, MemberChange, Membership, RecordError};
