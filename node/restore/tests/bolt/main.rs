//! Tests the writing and reading of database files. Tests with real etcd are in `node/ctl/tests`.

mod damage;
mod growing;
mod round_trip;
