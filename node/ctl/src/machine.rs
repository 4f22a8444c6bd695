//! The things that a command needs from its machine: a clock, files, and connections to members.

use std::any::Any;
use std::fmt::Debug;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use etcd_api::etcdserverpb as pb;
use futures_util::future::BoxFuture;
use futures_util::stream::BoxStream;
use node_protocol::identity::urls::Url;
use node_restore::files::Files;
use tonic::Status;

use crate::failure::EndpointError;

/// The machine on which a command runs: a real one, or that of the simulated lab.
pub trait Machine: Debug + Send + Sync {
    /// The file system.
    fn files(&self) -> &dyn Files;

    /// Copies a pipe to a temporary file, which exists until the result is dropped. `-` is the
    /// standard input. The default is for a machine without pipes.
    fn spool(&self, _pipe: &Path) -> io::Result<Box<dyn AsRef<Path>>> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Monotonic time since an arbitrary fixed moment.
    fn now(&self) -> Duration;

    /// Waits until [`Self::now`] has reached `at`.
    fn sleep_until(&self, at: Duration) -> BoxFuture<'_, ()>;

    /// Connects to a member.
    fn connect<'a>(
        &'a self,
        endpoint: &'a str,
    ) -> BoxFuture<'a, Result<Arc<dyn MemberConnection>, EndpointError>>;

    /// Whether both lists mean the same addresses. Blocks while it resolves their names. The default
    /// is for a network in which each address has only one spelling.
    fn are_same_urls(&self, urls: &[Url], others: &[Url]) -> bool {
        urls == others
    }

    /// Logs in as the user of `--user`, and returns a connection that makes its calls as this user.
    /// Without a user, returns `connection` unchanged.
    fn log_in(
        &self,
        connection: Arc<dyn MemberConnection>,
    ) -> BoxFuture<'_, Result<Arc<dyn MemberConnection>, Status>> {
        Box::pin(async { Ok(connection) })
    }
}

/// A connection to one member.
pub trait MemberConnection: Any + Debug + Send + Sync {
    /// Makes a call. The variant of the answer has the same name as that of the call.
    fn call(&self, rpc: Rpc) -> BoxFuture<'static, Result<RpcAnswer, Status>>;

    /// Requests a snapshot of the member's state.
    fn snapshot(&self) -> BoxFuture<'static, Result<SnapshotPieces, Status>>;
}

/// The bytes of a snapshot, in order.
pub type SnapshotPieces = BoxStream<'static, Result<Bytes, Status>>;

/// Passes the table of calls to the macro `$define`. A row has `Read` or `Write`, the name of the
/// method of `Client`, and the name of the variant of `Rpc`. After `=` come the gRPC client, its
/// method, the request and the response.
macro_rules! with_calls {
    ($define:ident) => {
        $define! {
            Read range Range =
                KvClient::range(RangeRequest) -> RangeResponse;
            Write put Put =
                KvClient::put(PutRequest) -> PutResponse;
            Write delete Delete =
                KvClient::delete_range(DeleteRangeRequest) -> DeleteRangeResponse;
            Write txn Txn =
                KvClient::txn(TxnRequest) -> TxnResponse;
            Write compact Compact =
                KvClient::compact(CompactionRequest) -> CompactionResponse;
            Write grant Grant =
                LeaseClient::lease_grant(LeaseGrantRequest) -> LeaseGrantResponse;
            Write revoke Revoke =
                LeaseClient::lease_revoke(LeaseRevokeRequest) -> LeaseRevokeResponse;
            Read time_to_live TimeToLive =
                LeaseClient::lease_time_to_live(LeaseTimeToLiveRequest) -> LeaseTimeToLiveResponse;
            Read leases Leases =
                LeaseClient::lease_leases(LeaseLeasesRequest) -> LeaseLeasesResponse;
            Read member_list MemberList =
                ClusterClient::member_list(MemberListRequest) -> MemberListResponse;
            Write member_add MemberAdd =
                ClusterClient::member_add(MemberAddRequest) -> MemberAddResponse;
            Write member_remove MemberRemove =
                ClusterClient::member_remove(MemberRemoveRequest) -> MemberRemoveResponse;
            Write member_update MemberUpdate =
                ClusterClient::member_update(MemberUpdateRequest) -> MemberUpdateResponse;
            Write member_promote MemberPromote =
                ClusterClient::member_promote(MemberPromoteRequest) -> MemberPromoteResponse;
            // The gRPC method `alarm` both lists and disarms alarms. Only listing is a read.
            Read alarms Alarms =
                MaintenanceClient::alarm(AlarmRequest) -> AlarmResponse;
            Write disarm Disarm =
                MaintenanceClient::alarm(AlarmRequest) -> AlarmResponse;
            Read status Status =
                MaintenanceClient::status(StatusRequest) -> StatusResponse;
            Read hash_kv HashKv =
                MaintenanceClient::hash_kv(HashKvRequest) -> HashKvResponse;
            Write defragment Defragment =
                MaintenanceClient::defragment(DefragmentRequest) -> DefragmentResponse;
            Write move_leader MoveLeader =
                MaintenanceClient::move_leader(MoveLeaderRequest) -> MoveLeaderResponse;
        }
    };
}
pub(crate) use with_calls;

/// Defines [`Rpc`] and [`RpcAnswer`].
macro_rules! define_enums {
    ($($kind:ident $name:ident $variant:ident = $service:ident :: $method:ident ($request:ident) -> $response:ident;)*) => {
        /// A call of etcd's API that has one response.
        #[derive(Clone)]
        pub enum Rpc {
            $(
                #[doc = concat!("The request of `", stringify!($method), "`.")]
                $variant(pb::$request),
            )*
        }

        /// The response to an [`Rpc`].
        pub enum RpcAnswer {
            $(
                #[doc = concat!("The response of `", stringify!($method), "`.")]
                $variant(pb::$response),
            )*
        }
    };
}

with_calls!(define_enums);
