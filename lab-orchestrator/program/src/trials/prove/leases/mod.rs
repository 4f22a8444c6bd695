//! Leases during forced changes of leader: no lease ends early, and all leases end after the
//! cluster has become quiet.
//!
//! The cluster is *quiet* when its leader no longer changes and no lease is renewed any more.
//!
//! All times are those of the client's clock:
//! - A lease must not end before its time to live has passed since the client *sent* the last
//!   renewal that was answered, because the leader cannot have begun to count earlier.
//! - A lease must have ended when its time to live and an allowance have passed since the cluster
//!   became quiet. The allowance is needed because a new leader gives each lease its full time
//!   again and adds an election timeout.

mod observations;
mod run;

pub(super) use run::{LeasesArgs, perform};
