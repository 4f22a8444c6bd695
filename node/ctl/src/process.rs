//! The machine of a real process: gRPC over sockets, the real clock and the real files.

use std::any::Any;
use std::sync::Arc;
use std::time::Duration;

use etcd_api::etcdserverpb as pb;
use futures_util::future::BoxFuture;
use futures_util::{StreamExt as _, TryStreamExt as _};
use node_files::{Files, RealFiles};
use pb::auth_client::AuthClient;
use pb::cluster_client::ClusterClient;
use pb::kv_client::KvClient;
use pb::lease_client::LeaseClient;
use pb::maintenance_client::MaintenanceClient;
use pb::watch_client::WatchClient;
use tokio::time::Instant;
use tonic::codegen::InterceptedService;
use tonic::metadata::{Ascii, MetadataValue};
use tonic::service::Interceptor;
use tonic::transport::{Channel, Endpoint};
use tonic::{Request, Status};

use crate::args::Global;
use crate::client::{CallKind, Client, Timeout};
use crate::machine::{Machine, MemberConnection, Rpc, RpcAnswer, SnapshotPieces, with_calls};

/// The machine of this process.
#[derive(Debug)]
pub(crate) struct RealMachine {
    global: Global,
    /// Name and password of `--user`.
    user: Option<(String, String)>,
    began: Instant,
}

impl RealMachine {
    pub(crate) fn shared(global: &Global, user: Option<(String, String)>) -> Arc<dyn Machine> {
        Arc::new(Self { global: global.clone(), user, began: Instant::now() })
    }
}

impl Machine for RealMachine {
    fn files(&self) -> &dyn Files {
        &RealFiles
    }

    fn now(&self) -> Duration {
        self.began.elapsed()
    }

    fn sleep_until(&self, at: Duration) -> BoxFuture<'_, ()> {
        Box::pin(tokio::time::sleep_until(self.began + at))
    }

    fn connect<'a>(
        &'a self,
        endpoint: &'a str,
    ) -> BoxFuture<'a, Result<Arc<dyn MemberConnection>, String>> {
        Box::pin(async {
            let channel = open_channel(endpoint, &self.global).await?;
            Ok(Arc::new(GrpcConnection { channel, token: Token::default() }) as _)
        })
    }

    fn log_in(
        &self,
        connection: Arc<dyn MemberConnection>,
    ) -> BoxFuture<'_, Result<Arc<dyn MemberConnection>, Status>> {
        Box::pin(async move {
            let Some((name, password)) = &self.user else { return Ok(connection) };
            let channel = grpc(&*connection).channel.clone();
            let token = log_in(channel.clone(), name, password).await?;
            Ok(Arc::new(GrpcConnection { channel, token }) as _)
        })
    }
}

/// A connection of a [`RealMachine`].
#[derive(Debug)]
struct GrpcConnection {
    channel: Channel,
    token: Token,
}

impl GrpcConnection {
    fn with_token(&self) -> Connection {
        InterceptedService::new(self.channel.clone(), self.token.clone())
    }
}

impl MemberConnection for GrpcConnection {
    fn call(&self, rpc: Rpc) -> BoxFuture<'static, Result<RpcAnswer, Status>> {
        Box::pin(send(self.with_token(), rpc))
    }

    fn snapshot(&self) -> BoxFuture<'static, Result<SnapshotPieces, Status>> {
        let mut client =
            MaintenanceClient::new(self.with_token()).max_decoding_message_size(usize::MAX);
        Box::pin(async move {
            let responses = client.snapshot(pb::SnapshotRequest {}).await?.into_inner();
            Ok(responses.map_ok(|response| response.blob).boxed())
        })
    }
}

/// Returns the gRPC connection, for streams and for the calls about users and roles.
fn grpc(connection: &dyn MemberConnection) -> &GrpcConnection {
    let connection: &dyn Any = connection;
    connection.downcast_ref().expect("only a real process runs the commands that need gRPC")
}

/// A connection that adds the user's token, if there is one, to every call.
pub(crate) type Connection = InterceptedService<Channel, Token>;

/// The token that a member issued for the user at login; none without `--user`.
#[derive(Debug, Clone, Default)]
pub(crate) struct Token(Option<MetadataValue<Ascii>>);

impl Interceptor for Token {
    fn call(&mut self, mut request: Request<()>) -> Result<Request<()>, Status> {
        if let Some(token) = &self.0 {
            request.metadata_mut().insert("token", token.clone());
        }
        Ok(request)
    }
}

/// Defines the function `send`, which makes a call by gRPC.
macro_rules! define_send {
    ($($kind:ident $name:ident $variant:ident = $service:ident :: $method:ident ($request:ident) -> $response:ident;)*) => {
        async fn send(connection: Connection, rpc: Rpc) -> Result<RpcAnswer, Status> {
            match rpc {
                $(Rpc::$variant(request) => {
                    let client = $service::new(connection);
                    let mut client = client.max_decoding_message_size(usize::MAX);
                    Ok(RpcAnswer::$variant(client.$method(request).await?.into_inner()))
                })*
            }
        }
    };
}

with_calls!(define_send);

/// Defines one method for each call about users and roles. A line has `Read` or `Write`, the
/// method's name, and then the gRPC client, its method, the request and the response.
macro_rules! calls {
    ($($kind:ident $name:ident = $service:ident :: $method:ident ($request:ident) -> $response:ident;)*) => {
        impl Client {
            $(
                pub(crate) async fn $name(
                    &self,
                    timeout: Timeout,
                    request: pb::$request,
                ) -> Result<pb::$response, Status> {
                    self.call(CallKind::$kind, timeout, |connection| {
                        let request = request.clone();
                        let client = $service::new(grpc(connection).with_token());
                        let mut client = client.max_decoding_message_size(usize::MAX);
                        Box::pin(async move { Ok(client.$method(request).await?.into_inner()) })
                    })
                    .await
                }
            )*
        }
    };
}

calls! {
    Write auth_enable = AuthClient::auth_enable(AuthEnableRequest) -> AuthEnableResponse;
    Write auth_disable = AuthClient::auth_disable(AuthDisableRequest) -> AuthDisableResponse;
    Read auth_status = AuthClient::auth_status(AuthStatusRequest) -> AuthStatusResponse;
    Write user_add = AuthClient::user_add(AuthUserAddRequest) -> AuthUserAddResponse;
    Read user_get = AuthClient::user_get(AuthUserGetRequest) -> AuthUserGetResponse;
    Read user_list = AuthClient::user_list(AuthUserListRequest) -> AuthUserListResponse;
    Write user_delete = AuthClient::user_delete(AuthUserDeleteRequest) -> AuthUserDeleteResponse;
    Write user_password = AuthClient::user_change_password(AuthUserChangePasswordRequest)
        -> AuthUserChangePasswordResponse;
    Write user_grant =
        AuthClient::user_grant_role(AuthUserGrantRoleRequest) -> AuthUserGrantRoleResponse;
    Write user_revoke =
        AuthClient::user_revoke_role(AuthUserRevokeRoleRequest) -> AuthUserRevokeRoleResponse;
    Write role_add = AuthClient::role_add(AuthRoleAddRequest) -> AuthRoleAddResponse;
    Read role_get = AuthClient::role_get(AuthRoleGetRequest) -> AuthRoleGetResponse;
    Read role_list = AuthClient::role_list(AuthRoleListRequest) -> AuthRoleListResponse;
    Write role_delete = AuthClient::role_delete(AuthRoleDeleteRequest) -> AuthRoleDeleteResponse;
    Write role_grant = AuthClient::role_grant_permission(AuthRoleGrantPermissionRequest)
        -> AuthRoleGrantPermissionResponse;
    Write role_revoke = AuthClient::role_revoke_permission(AuthRoleRevokePermissionRequest)
        -> AuthRoleRevokePermissionResponse;
}

async fn open_channel(endpoint: &str, global: &Global) -> Result<Channel, String> {
    let url =
        if endpoint.contains("://") { endpoint.to_owned() } else { format!("http://{endpoint}") };
    Endpoint::from_shared(url)
        .map_err(|error| error.to_string())?
        .http2_keep_alive_interval(global.keepalive_time.max(Duration::from_secs(1)))
        .keep_alive_timeout(global.keepalive_timeout)
        .connect()
        .await
        .map_err(|error| {
            // Only the last cause says why, for example "Connection refused".
            let mut why: &dyn std::error::Error = &error;
            while let Some(cause) = why.source() {
                why = cause;
            }
            why.to_string()
        })
}

async fn log_in(channel: Channel, name: &str, password: &str) -> Result<Token, Status> {
    let request = pb::AuthenticateRequest { name: name.to_owned(), password: password.to_owned() };
    match AuthClient::new(channel).authenticate(request).await {
        Ok(response) => {
            let token = response.into_inner().token.parse();
            Ok(Token(Some(token.map_err(|_| Status::internal("the token is not text"))?)))
        }
        // With authentication off, `--user` is accepted and has no effect.
        Err(status) if status.message() == "etcdserver: authentication is not enabled" => {
            Ok(Token::default())
        }
        Err(status) => Err(status),
    }
}

/// Returns a client for watch streams.
pub(crate) fn watch_client(connection: &dyn MemberConnection) -> WatchClient<Connection> {
    WatchClient::new(grpc(connection).with_token()).max_decoding_message_size(usize::MAX)
}

/// Returns a client for lease keep-alive streams.
pub(crate) fn lease_client(connection: &dyn MemberConnection) -> LeaseClient<Connection> {
    LeaseClient::new(grpc(connection).with_token())
}
