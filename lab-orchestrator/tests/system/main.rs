//! Tests of the lab with real processes and sockets. `cargo lab-test` runs them, and
//! `cargo lab-test long` those in the module `long`.
//!
//! A test that needs etcd or `etcdctl` has `etcd` in its name.

mod action;
mod backups;
mod bench_endpoints;
mod by_hand;
#[path = "../quick/command.rs"]
mod command;
mod debriefs;
mod engine_etcd;
mod failed_start;
mod faults;
mod guides;
mod kine;
mod labs;
mod language;
mod long;
mod named_clients;
mod namespaces;
mod observer;
mod other_clients;
mod own_tests;
mod processes;
mod programs;
mod prove_endpoints;
mod pytest_plugin;
mod reference;
mod released;
mod runbooks;
mod second_client;
mod secured;
mod sequences;
mod situations;
mod strace;
mod supervision;
mod test_cluster;
mod test_command;
mod typed;
mod up;
mod web;
