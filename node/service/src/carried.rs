//! Rows of a restored etcd snapshot that this server does not use: etcd's users and roles.
//!
//! They are stored in [`Table::Meta`](node_core::kv::Table) and are part of every snapshot.
//! [`import`](crate::import) writes them, and [`image`](crate::image) returns them to etcd tools.

use node_bolt::schema;

/// The etcd buckets that are preserved.
pub const PRESERVED_BUCKETS: [&[u8]; 3] = [schema::AUTH, schema::AUTH_ROLES, schema::AUTH_USERS];

/// Returns the key of a preserved row in [`Table::Meta`](node_core::kv::Table): `etcd/`, the
/// bucket, `/`, and its key in the bucket.
pub fn preserved_key(bucket: &[u8], key: &[u8]) -> Vec<u8> {
    [b"etcd/", bucket, b"/", key].concat()
}
