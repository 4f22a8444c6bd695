//! The schema of etcd's database: the names of its buckets and the format of their rows.
//!
//! | bucket | key | value |
//! |---|---|---|
//! | [`KEY`] | [`RevisionKey`] | the pair at that revision, `mvccpb.KeyValue` |
//! | [`META`] | a name, see [`MetaRows`] | a number or a revision |
//! | [`LEASE`] | the id | [`Lease`] |
//! | [`MEMBERS`] | the id in hex | [`Member`], as JSON |
//! | [`MEMBERS_REMOVED`] | the id in hex | [`REMOVED`] |
//! | [`CLUSTER`] | [`CLUSTER_VERSION`] | the version as text |
//! | [`ALARM`], [`AUTH`], [`AUTH_USERS`], [`AUTH_ROLES`] | | not decoded here |
//!
//! Source: `etcd-io/etcd server/storage/schema`, `server/storage/mvcc/revision.go`,
//! `server/lease/leasepb`; the buckets are those of 3.4 and later.

mod lease;
mod member;
mod meta;
mod revision;

pub use lease::{Lease, LeaseError};
pub use member::{Member, MemberError, member_id, member_key};
pub use meta::{MetaError, MetaRows};
pub use revision::{RevisionError, RevisionKey};

/// All revisions that are not compacted.
pub const KEY: &[u8] = b"key";
/// Applied index and compaction progress.
pub const META: &[u8] = b"meta";
/// The leases.
pub const LEASE: &[u8] = b"lease";
/// The members. `snapshot restore` replaces these rows with those of the new members.
///
/// etcd 3.4 never reads these rows. Its `snapshot restore` should delete them, but has a bug: it
/// deletes the clients' keys that have the same names as the rows, and keeps the rows.
pub const MEMBERS: &[u8] = b"members";
/// Ids of removed members. A removed member cannot join again.
pub const MEMBERS_REMOVED: &[u8] = b"members_removed";
/// Cluster-wide settings, such as the cluster version.
pub const CLUSTER: &[u8] = b"cluster";
/// Active alarms.
pub const ALARM: &[u8] = b"alarm";
/// Whether authentication is on.
pub const AUTH: &[u8] = b"auth";
/// The users.
pub const AUTH_USERS: &[u8] = b"authUsers";
/// The roles.
pub const AUTH_ROLES: &[u8] = b"authRoles";

/// The buckets of a member of etcd 3.4, ascending. etcd's own tools expect all of them, so an image
/// must have every bucket, even if it is empty.
pub const BUCKETS: [&[u8]; 10] =
    [ALARM, AUTH, AUTH_ROLES, AUTH_USERS, CLUSTER, KEY, LEASE, MEMBERS, MEMBERS_REMOVED, META];

/// The key in [`CLUSTER`] whose value is a version such as `3.5.0`.
pub const CLUSTER_VERSION: &[u8] = b"clusterVersion";
/// The value of each row of [`MEMBERS_REMOVED`].
pub const REMOVED: &[u8] = b"removed";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_buckets_are_sorted() {
        assert!(BUCKETS.is_sorted());
    }
}
