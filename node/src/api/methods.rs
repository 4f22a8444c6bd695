//! The table of all served gRPC methods.

/// All served gRPC methods, as path and kind, sorted by path.
pub(super) const METHODS: [(&str, MethodKind); 51] = {
    use MethodKind::{BidiStream, ServerStream, Unary};
    [
        ("/etcdserverpb.Auth/AuthDisable", Unary),
        ("/etcdserverpb.Auth/AuthEnable", Unary),
        ("/etcdserverpb.Auth/AuthStatus", Unary),
        ("/etcdserverpb.Auth/Authenticate", Unary),
        ("/etcdserverpb.Auth/RoleAdd", Unary),
        ("/etcdserverpb.Auth/RoleDelete", Unary),
        ("/etcdserverpb.Auth/RoleGet", Unary),
        ("/etcdserverpb.Auth/RoleGrantPermission", Unary),
        ("/etcdserverpb.Auth/RoleList", Unary),
        ("/etcdserverpb.Auth/RoleRevokePermission", Unary),
        ("/etcdserverpb.Auth/UserAdd", Unary),
        ("/etcdserverpb.Auth/UserChangePassword", Unary),
        ("/etcdserverpb.Auth/UserDelete", Unary),
        ("/etcdserverpb.Auth/UserGet", Unary),
        ("/etcdserverpb.Auth/UserGrantRole", Unary),
        ("/etcdserverpb.Auth/UserList", Unary),
        ("/etcdserverpb.Auth/UserRevokeRole", Unary),
        ("/etcdserverpb.Cluster/MemberAdd", Unary),
        ("/etcdserverpb.Cluster/MemberList", Unary),
        ("/etcdserverpb.Cluster/MemberPromote", Unary),
        ("/etcdserverpb.Cluster/MemberRemove", Unary),
        ("/etcdserverpb.Cluster/MemberUpdate", Unary),
        ("/etcdserverpb.KV/Compact", Unary),
        ("/etcdserverpb.KV/DeleteRange", Unary),
        ("/etcdserverpb.KV/Put", Unary),
        ("/etcdserverpb.KV/Range", Unary),
        ("/etcdserverpb.KV/RangeStream", ServerStream),
        ("/etcdserverpb.KV/Txn", Unary),
        ("/etcdserverpb.Lease/LeaseGrant", Unary),
        ("/etcdserverpb.Lease/LeaseKeepAlive", BidiStream),
        ("/etcdserverpb.Lease/LeaseLeases", Unary),
        ("/etcdserverpb.Lease/LeaseRevoke", Unary),
        ("/etcdserverpb.Lease/LeaseTimeToLive", Unary),
        ("/etcdserverpb.Maintenance/Alarm", Unary),
        ("/etcdserverpb.Maintenance/Defragment", Unary),
        ("/etcdserverpb.Maintenance/Downgrade", Unary),
        ("/etcdserverpb.Maintenance/Hash", Unary),
        ("/etcdserverpb.Maintenance/HashKV", Unary),
        ("/etcdserverpb.Maintenance/MoveLeader", Unary),
        ("/etcdserverpb.Maintenance/Snapshot", ServerStream),
        ("/etcdserverpb.Maintenance/Status", Unary),
        ("/etcdserverpb.Watch/Watch", BidiStream),
        ("/grpc.health.v1.Health/Check", Unary),
        ("/grpc.health.v1.Health/Watch", ServerStream),
        ("/v3electionpb.Election/Campaign", Unary),
        ("/v3electionpb.Election/Leader", Unary),
        ("/v3electionpb.Election/Observe", ServerStream),
        ("/v3electionpb.Election/Proclaim", Unary),
        ("/v3electionpb.Election/Resign", Unary),
        ("/v3lockpb.Lock/Lock", Unary),
        ("/v3lockpb.Lock/Unlock", Unary),
    ]
};

/// Kind of a gRPC method.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum MethodKind {
    /// One request, one response.
    Unary,
    /// One request, a stream of responses.
    ServerStream,
    /// Streams of requests and responses.
    BidiStream,
}

impl MethodKind {
    fn label(self) -> &'static str {
        match self {
            Self::Unary => "unary",
            Self::ServerStream => "server_stream",
            Self::BidiStream => "bidi_stream",
        }
    }
}

/// Position of a method in [`METHODS`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Method(usize);

impl Method {
    /// Returns the method with this path.
    pub(super) fn of(path: &str) -> Option<Self> {
        METHODS.binary_search_by(|(known, _)| (*known).cmp(path)).ok().map(Self)
    }

    /// Returns all methods, by position.
    pub(super) fn all() -> impl Iterator<Item = Self> {
        (0..METHODS.len()).map(Self)
    }

    /// Position in [`METHODS`].
    pub(super) fn position(self) -> usize {
        self.0
    }

    /// Kind of the method.
    pub(super) fn kind(self) -> MethodKind {
        METHODS[self.0].1
    }

    /// Name of its service.
    pub(super) fn service(self) -> &'static str {
        self.labels()[1]
    }

    /// Whether a service with this name exists.
    pub(super) fn has_service(name: &str) -> bool {
        Self::all().any(|method| method.service() == name)
    }

    /// Whether a learner answers this method. For `Range` this applies only to serializable reads.
    pub(super) fn learner_answers(self) -> bool {
        matches!(
            METHODS[self.0].0,
            "/etcdserverpb.KV/Range"
                | "/etcdserverpb.Maintenance/Status"
                | "/etcdserverpb.Maintenance/Snapshot"
        ) || self.service() == "grpc.health.v1.Health"
    }

    /// Values of the metrics' labels: kind, service and name.
    pub(super) fn labels(self) -> [&'static str; 3] {
        let (path, kind) = METHODS[self.0];
        let (service, method) =
            path[1..].split_once('/').expect("every path has a service and a method");
        [kind.label(), service, method]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_method_is_found_by_its_path() {
        assert!(METHODS.is_sorted_by_key(|(path, _)| path));
        for (number, (path, kind)) in METHODS.into_iter().enumerate() {
            assert_eq!(Method::of(path), Some(Method(number)));
            assert_eq!(Method(number).kind(), kind);
        }
        assert_eq!(Method::of("/etcdserverpb.KV/Nope"), None);
    }
}
