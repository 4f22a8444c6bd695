//! Versions that a member reports.

/// Version of etcd reported to clients.
///
/// Clients use it to decide which features exist: clientv3 and Kubernetes parse it, and from 3.5.13
/// on they rely on watch progress requests. `kubeadm` refuses an old patch release. This is the
/// release with which the tests compare all responses.
///
/// Raftlab's own version is shown by `--version` and the
/// metric `raftlab_build_info`.
pub const ETCD_VERSION: &str = "3.5.30";

/// Cluster version that belongs to [`ETCD_VERSION`].
pub const ETCD_CLUSTER_VERSION: &str = "3.5.0";

/// Version of Raftlab.
pub const OWN_VERSION: &str = env!("CARGO_PKG_VERSION");
