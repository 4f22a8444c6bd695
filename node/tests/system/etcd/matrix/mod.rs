//! Compares the answers to every RPC for many users, ranges and states of a token.
//!
//! `callers` generates the columns of a matrix and `calls` its rows. An answer is `OK`, or the code
//! and the text of an error. Each answer of `raft-node` is checked twice:
//!
//! - It equals the answer of the tested etcd, unless `differences` has a reason.
//! - It equals the answer in a table in this folder. So the answers that an old etcd cannot confirm
//!   are checked, too. With etcd 3.5.30 or later, `UPDATE=1` writes the tables again.

mod callers;
mod calls;
mod differences;
mod run;
mod table;
mod tests;
