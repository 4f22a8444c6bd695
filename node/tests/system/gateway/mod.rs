//! Tests of the JSON gateway, of locks and elections, and of `RangeStream`, on real processes.

mod access;
mod http;
mod limits;
mod locks;
pub(crate) mod member;
mod range_stream;
mod rights;
mod same_as_etcd;
mod streams;
