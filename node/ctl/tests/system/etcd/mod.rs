//! Compares `raft-ctl` with `etcdctl`, and moves snapshots between `raft-node` and real etcd.

mod both_ways;
mod carried;
mod disaster_recovery;
mod same_as_etcdctl;
mod written_images;
