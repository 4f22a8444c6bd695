//! Tests of the program `raft-ctl`, with real members of `raft-node` and of etcd.

mod backup;
mod full_disk;
mod make_mirror;
mod same_as_etcdctl;
mod secured;
