//! The identity of a member before its first start: URLs, the first members of a cluster, and ids.
//!
//! Ids are computed, not random. A member's id depends on its peer URLs and the cluster token. The
//! cluster's id depends on the ids of its first members. So all members with the same flags compute
//! the same ids, and a new token gives a new cluster. A first start and a restore from a snapshot
//! both use this module.
//!
//! ```text
//!  member id  = first 8 bytes of SHA-1(sorted peer URLs · token [· unix seconds if added later])
//!  cluster id = first 8 bytes of SHA-1(member ids, ascending, 8 bytes each)
//! ```

mod ids;
mod initial;
pub mod urls;

pub use ids::{cluster_id, member_id};
pub use initial::{FirstMember, InitialCluster, InitialClusterError};
