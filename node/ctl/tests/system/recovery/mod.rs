//! `recover`, `snapshot save --data-dir` and `backup --continuous`, with `raft-node` and with etcd.

pub(crate) mod continuous;
pub(crate) mod group;
mod offsite;
mod random_writes;
pub(crate) mod rescue_of_etcd;
pub(crate) mod survivors;
mod undo;
