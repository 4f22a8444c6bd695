//! Tests of the program `raft-node`: single members and clusters, each member in its own process.

mod auto_compaction;
mod bad_bytes;
mod copies;
mod corruption;
mod ctl_bytes;
mod damaged_files;
mod defrag;
mod force_new_cluster;
mod last_disk;
mod member;
mod other_files;
mod released_data;
mod removed;
mod replaced;
mod restarted;
mod secured;
mod sizes;
mod supervised;
mod tls_access;
mod tls_certificates;
mod tls_guide;
mod tls_members;
mod tools;
mod wal_dir;
mod wiped;
mod wrong_url;
