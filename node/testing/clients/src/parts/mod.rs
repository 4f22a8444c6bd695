//! The recorded calls by subject. All run on the same cluster, in the order of `main`.

pub(crate) mod compaction;
pub(crate) mod elections;
pub(crate) mod keys;
pub(crate) mod leases;
pub(crate) mod locks;
pub(crate) mod maintenance;
pub(crate) mod members;
pub(crate) mod transactions;
pub(crate) mod users;
pub(crate) mod watches;
