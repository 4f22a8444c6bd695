//! The machine of a real process: gRPC over sockets, the real clock and the real files.

use std::any::Any;
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use etcd_api::etcdserverpb as pb;
use futures_util::future::BoxFuture;
use futures_util::{StreamExt as _, TryStreamExt as _};
use node_protocol::identity::urls::Url;
use node_restore::files::{Files, RealFiles};
use node_tls::resolve;
use node_tls::{ConnectError, TlsOptions, UserConnection, UserPassword};
use pb::auth_client::AuthClient;
use pb::cluster_client::ClusterClient;
use pb::kv_client::KvClient;
use pb::lease_client::LeaseClient;
use pb::maintenance_client::MaintenanceClient;
use pb::watch_client::WatchClient;
use tokio::time::Instant;
use tonic::client::Grpc;
use tonic::codegen::http::uri::PathAndQuery;
use tonic::transport::Endpoint;
use tonic::{Code, Request, Status, Streaming};
use tonic_prost::ProstCodec;

use crate::args::Global;
use crate::client::{CallKind, Client, Timeout};
use crate::failure::{EndpointError, print_error};
use crate::machine::{Machine, MemberConnection, Rpc, RpcAnswer, SnapshotPieces, with_calls};

/// Shortest time between two pings. etcd closes a connection on which three pings come less than 5 s
/// after the one before (`--grpc-keepalive-min-time`). etcdctl also has the default of 2 s, but
/// grpc-go raises it to this time (`WithKeepaliveParams` in grpc/grpc-go `dialoptions.go`).
const MIN_PING_INTERVAL: Duration = Duration::from_secs(10);

/// The machine of this process.
#[derive(Debug)]
pub(crate) struct RealMachine {
    global: Global,
    /// Name and password of `--user`.
    user: Option<UserPassword>,
    began: Instant,
    /// The last printed reason why a handshake failed, by endpoint; removed after a success.
    warnings: Mutex<BTreeMap<String, String>>,
}

impl RealMachine {
    pub(crate) fn shared(global: &Global, user: Option<UserPassword>) -> Arc<dyn Machine> {
        let (began, warnings) = (Instant::now(), Mutex::default());
        Arc::new(Self { global: global.clone(), user, began, warnings })
    }

    /// Prints why a handshake failed, once. The command retries, as etcdctl does, and its own error
    /// says only that the time is over.
    fn warn(&self, endpoint: &str, reason: &str) {
        let mut warnings = self.warnings.lock().expect("no code panics with this lock");
        if warnings.insert(endpoint.to_owned(), reason.to_owned()).as_deref() != Some(reason) {
            print_error(&format!("Warning: {endpoint}: {reason}"));
        }
    }
}

/// Returns the certificate options among the global options.
pub(crate) fn tls_options(global: &Global) -> TlsOptions {
    let path = |text: &OsString| (!text.is_empty()).then(|| text.into());
    TlsOptions {
        cacert: path(&global.cacert),
        cert: path(&global.cert),
        key: path(&global.key),
        insecure_skip_tls_verify: global.insecure_skip_tls_verify,
        secure_transport: !global.insecure_transport,
    }
}

/// Refuses a URL at which no member can ever answer.
fn check_url(url: &str) -> Result<(), EndpointError> {
    let refuse = |why: &str| Err(EndpointError::Refused(why.to_owned()));
    match url.split_once("://") {
        Some(("unix" | "unixs", _)) => return Ok(()),
        Some(("http" | "https", _)) => {}
        _ => return refuse("the scheme must be http, https, unix or unixs"),
    }
    let Some(authority) = url.parse::<http::Uri>().ok().and_then(|url| url.authority().cloned())
    else {
        return refuse("the address must be HOST:PORT");
    };
    let has_port = !authority.as_str().ends_with(authority.host());
    match authority.port_u16() {
        Some(1..) => Ok(()),
        None if !has_port => Ok(()),
        Some(0) | None => refuse("the port must be a number from 1 to 65535"),
    }
}

/// Whether a member answers with TLS at a URL without it, or the reverse. This tells a wrong scheme
/// from a proxy whose member is down. No call and no certificate is sent.
async fn answers_other_scheme(url: &str) -> bool {
    let Some((scheme, address)) = url.split_once("://") else { return false };
    let other = scheme.strip_suffix('s').map_or(format!("{scheme}s"), str::to_owned);
    let options = TlsOptions { insecure_skip_tls_verify: true, ..TlsOptions::default() };
    let opened = Box::pin(node_tls::channel(&format!("{other}://{address}"), &options)).await;
    matches!(opened, Ok(_) | Err(ConnectError::Handshake(_)))
}

impl Machine for RealMachine {
    fn files(&self) -> &dyn Files {
        &RealFiles
    }

    fn spool(&self, pipe: &Path) -> io::Result<Box<dyn AsRef<Path>>> {
        let mut copy = tempfile::NamedTempFile::new()?;
        match pipe == "-" {
            true => io::copy(&mut io::stdin().lock(), &mut copy)?,
            false => io::copy(&mut std::fs::File::open(pipe)?, &mut copy)?,
        };
        Ok(Box::new(copy))
    }

    fn now(&self) -> Duration {
        self.began.elapsed()
    }

    fn sleep_until(&self, at: Duration) -> BoxFuture<'_, ()> {
        Box::pin(tokio::time::sleep_until(self.began + at))
    }

    fn are_same_urls(&self, urls: &[Url], others: &[Url]) -> bool {
        let found = resolve::find_same_urls(urls, &[others.to_vec()], |host, error| {
            print_error(&format!("Warning: cannot resolve {host} yet; tries again: {error}"));
        });
        found.is_some()
    }

    fn connect<'a>(
        &'a self,
        endpoint: &'a str,
    ) -> BoxFuture<'a, Result<Arc<dyn MemberConnection>, EndpointError>> {
        Box::pin(async {
            check_url(&tls_options(&self.global).url(endpoint))?;
            let keep_alive = |settings: Endpoint| {
                settings
                    .http2_keep_alive_interval(self.global.keepalive_time.max(MIN_PING_INTERVAL))
                    .keep_alive_timeout(self.global.keepalive_timeout)
            };
            match node_tls::channel_with(endpoint, &tls_options(&self.global), keep_alive).await {
                Ok(channel) => {
                    self.warnings.lock().expect("no code panics with this lock").remove(endpoint);
                    let connection = UserConnection::over_channel(channel, self.user.clone());
                    Ok(Arc::new(GrpcConnection(connection)) as _)
                }
                Err(ConnectError::Unreachable(reason)) => Err(EndpointError::NoAnswer(reason)),
                Err(error) => {
                    let reason = error.to_string();
                    self.warn(endpoint, &reason);
                    let is_refused = !matches!(error, ConnectError::Closed(_))
                        || answers_other_scheme(&tls_options(&self.global).url(endpoint)).await;
                    Err(match is_refused {
                        true => EndpointError::Refused(reason),
                        false => EndpointError::NoAnswer(reason),
                    })
                }
            }
        })
    }

    fn log_in(
        &self,
        connection: Arc<dyn MemberConnection>,
    ) -> BoxFuture<'_, Result<Arc<dyn MemberConnection>, Status>> {
        Box::pin(async move {
            grpc(&*connection).log_in().await?;
            Ok(connection)
        })
    }
}

/// A connection of a [`RealMachine`].
#[derive(Debug)]
struct GrpcConnection(UserConnection);

impl MemberConnection for GrpcConnection {
    fn call(&self, rpc: Rpc) -> BoxFuture<'static, Result<RpcAnswer, Status>> {
        Box::pin(send(self.0.clone(), rpc))
    }

    fn snapshot(&self) -> BoxFuture<'static, Result<SnapshotPieces, Status>> {
        let mut client =
            MaintenanceClient::new(self.0.clone()).max_decoding_message_size(usize::MAX);
        Box::pin(async move {
            let responses = client.snapshot(pb::SnapshotRequest {}).await?.into_inner();
            Ok(responses.map_ok(|response| response.blob).boxed())
        })
    }
}

/// Returns the gRPC connection, for streams and for the calls about users and roles.
fn grpc(connection: &dyn MemberConnection) -> UserConnection {
    let connection: &dyn Any = connection;
    let GrpcConnection(connection) =
        connection.downcast_ref().expect("only a real process runs the commands that need gRPC");
    connection.clone()
}

/// Defines the function `send`, which makes a call by gRPC.
macro_rules! define_send {
    ($($kind:ident $name:ident $variant:ident = $service:ident :: $method:ident ($request:ident) -> $response:ident;)*) => {
        async fn send(connection: UserConnection, rpc: Rpc) -> Result<RpcAnswer, Status> {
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
                        let client = $service::new(grpc(connection));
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

impl Client {
    /// Reads a range by `RangeStream` and joins the pieces. Uses `Range` if the member does not
    /// have that call (etcd before 3.7), or does not support it for this request.
    pub(crate) async fn range_in_pieces(
        &self,
        request: pb::RangeRequest,
    ) -> Result<pb::RangeResponse, Status> {
        let joined = self.call(CallKind::Read, Timeout::Command, |connection| {
            Box::pin(range_stream(grpc(connection), request.clone()))
        });
        match joined.await {
            Err(status) if status.code() == Code::Unimplemented => {
                self.range(Timeout::Command, request).await
            }
            joined => joined,
        }
    }
}

async fn range_stream(
    connection: UserConnection,
    request: pb::RangeRequest,
) -> Result<pb::RangeResponse, Status> {
    let path = PathAndQuery::from_static("/etcdserverpb.KV/RangeStream");
    let mut client = Grpc::new(connection).max_decoding_message_size(usize::MAX);
    let response = client.server_streaming(Request::new(request), path, ProstCodec::default());
    let mut pieces: Streaming<pb::RangeStreamResponse> = response.await?.into_inner();
    let mut joined = pb::RangeResponse::default();
    while let Some(piece) = pieces.message().await? {
        // Only the last piece has the fields other than the keys.
        let piece = piece.range_response.unwrap_or_default();
        joined.kvs.extend(piece.kvs);
        joined = pb::RangeResponse { kvs: joined.kvs, ..piece };
    }
    Ok(joined)
}

/// Returns a client for watch streams.
pub(crate) fn watch_client(connection: &dyn MemberConnection) -> WatchClient<UserConnection> {
    WatchClient::new(grpc(connection)).max_decoding_message_size(usize::MAX)
}

/// Returns a client for lease keep-alive streams.
pub(crate) fn lease_client(connection: &dyn MemberConnection) -> LeaseClient<UserConnection> {
    LeaseClient::new(grpc(connection))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_url_that_can_exist_is_tried() {
        for url in
            ["http://a", "https://a:2379/", "http://[::1]", "http://[::1]:1", "unix://a:99999"]
        {
            assert!(check_url(url).is_ok(), "{url}");
        }
        for url in ["htp://a:1", "http://a:65536", "http://a:0", "http://a:x", "http://a b:1"] {
            assert!(check_url(url).is_err(), "{url}");
        }
    }
}
