//! etcd's v3 gRPC API: its messages, clients and servers.
//!
//! There is one module per protobuf package. It has the package's name, because the generated code
//! refers to other packages by their names. Only the module of `grpc.health.v1` has a shorter name,
//! because no other package refers to it:
//!
//! ```text
//!   v3lockpb   v3electionpb            health
//!        │        │     │         (stands alone)
//!        ▼        ▼     │
//!       etcdserverpb    │
//!        │        │     │
//!        ▼        ▼     ▼
//!      authpb     mvccpb
//! ```
//!
//! The source is `proto/`, written for this project and wire compatible with etcd 3.5, with the few
//! fields that 3.6 adds. The generated code is committed in `src/gen/`, so that a build needs no
//! protobuf compiler. The test `generated` checks that this code is up to date. With `UPDATE=1`,
//! the test generates the code again.
//!
//! Every `bytes` field is a [`bytes::Bytes`], which is cheap to clone. Fields are encoded in the
//! order of their numbers, and zero values are left out, so equal messages have equal bytes. The
//! RPC `HashKV` relies on this: members compare hashes of their encoded key-value pairs.
//!
//! Left out: gRPC reflection, lease checkpoints, and the messages between etcd's members.

#![expect(
    missing_docs,
    clippy::allow_attributes,
    reason = "all code here is generated, and `proto/` has comments only where a name is not clear"
)]

#[cfg(feature = "json")]
pub mod json;

/// All messages and services as an encoded `FileDescriptorSet`, with the field names of etcd's JSON
/// gateway. It is a constant, so only the programs that use it contain it.
pub const DESCRIPTORS: &[u8] = include_bytes!("gen/descriptors.bin");

/// Key-value pairs as they are stored, and events.
pub mod mvccpb {
    include!("gen/mvccpb.rs");
}

/// Users, roles and permissions.
pub mod authpb {
    include!("gen/authpb.rs");
}

/// The main services: keys, watches, leases, members, maintenance and authentication.
pub mod etcdserverpb {
    include!("gen/etcdserverpb.rs");
}

/// Locks, implemented by the server with leases.
pub mod v3lockpb {
    include!("gen/v3lockpb.rs");
}

/// Elections among clients, implemented by the server with leases; not the Raft elections.
pub mod v3electionpb {
    include!("gen/v3electionpb.rs");
}

/// gRPC's health checking protocol, package `grpc.health.v1`.
pub mod health {
    include!("gen/grpc.health.v1.rs");
}
