//! Disks of real processes. The traits, and a disk in memory, are in [`node_core::storage`].
//!
//! - [`real`]: the operating system's file system.
//! - [`fault`]: a wrapper with faults that the lab can switch.
//! - `power`: a real disk with a simulated power loss, in the training program.
//! - [`wal_dir`]: a log outside the data directory.

pub mod fault;
mod overlay;
#[cfg(feature = "training")]
pub mod power;
pub mod real;
#[cfg(test)]
mod tests;
pub mod wal_dir;

pub use fault::{DiskFaults, FaultDisk};
pub use overlay::OverlayDisk;
pub use real::RealDisk;
