//! An HTTP/2 connection to a member. When a request fails, it reports whether the request may have
//! been sent.
//!
//! tonic's own channel reconnects by itself and does not report it. The lab's clients report their
//! reconnections, and the benchmark needs as little overhead as possible, so both use hyper's
//! connection directly. Only a [plain](Dialler::plain) dialler opens tonic's channels.
//!
//! An `https://` address is dialled with TLS. With a user, each connection logs in at its first call
//! and renews its token when a member refuses it.

use std::error::Error;
use std::fmt;
use std::future::Future;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use etcd_api::etcdserverpb::{
    CompactionRequest, DeleteRangeRequest, LeaseGrantRequest, LeaseKeepAliveRequest,
    LeaseRevokeRequest, LeaseTimeToLiveRequest, PutRequest, RangeRequest, ResponseHeader,
    auth_client::AuthClient, cluster_client::ClusterClient, kv_client::KvClient,
    lease_client::LeaseClient, maintenance_client::MaintenanceClient, watch_client::WatchClient,
};
use futures_util::future::BoxFuture;
use futures_util::stream;
use http::Uri;
use hyper::client::conn::http2;
use hyper::rt::Executor;
use hyper_util::rt::TokioIo;
use lab_protocol::node_protocol::ClusterId;
use lab_protocol::{Answer, Call, Outcome};
use node_tls::{BatchingStream, ConnectError, Credentials, UserConnection};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tonic::body::Body;
use tonic::{Code, Status};

use super::EtcdError;

/// Timeout of a TCP connection attempt. The handshakes have none, because a fault can delay them.
const DIAL_TIMEOUT: Duration = Duration::from_secs(1);

/// Dials members and owns the tasks that drive their connections.
#[derive(Clone, Debug, Default)]
pub struct Dialler {
    tasks: TaskTracker,
    ending: CancellationToken,
    credentials: Arc<Credentials>,
    /// Whether it opens tonic's own channels.
    is_plain: bool,
}

/// A connection to a member. Cheap to clone; requests of all clones share it.
#[derive(Clone)]
pub struct Connection {
    /// `None` for a channel of tonic.
    sender: Option<http2::SendRequest<Body>>,
    /// Sends the requests, and adds the user's token.
    calls: UserConnection,
    origin: Uri,
    /// Id of the cluster that answered last, from the header of its answer; 0 before the first
    /// answer.
    cluster: Arc<AtomicU64>,
}

/// A member could not be dialled; nothing was sent.
#[derive(Debug, thiserror::Error)]
pub enum DialError {
    /// The address is invalid.
    #[error("`{0}` is not an address of the form http://host:port")]
    Address(String),
    /// The connection was refused or broke at once.
    #[error("cannot connect to {at}")]
    Connect {
        /// Where.
        at: String,
        /// Why.
        source: io::Error,
    },
    /// The TLS handshake failed, or a certificate file cannot be used.
    #[error("cannot connect to {at} with TLS")]
    Tls {
        /// Where.
        at: String,
        /// Why.
        source: ConnectError,
    },
    /// The other side does not speak HTTP/2.
    #[error("{at} does not speak HTTP/2")]
    Handshake {
        /// Where.
        at: String,
        /// Why.
        source: hyper::Error,
    },
}

/// Why a call did not succeed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CallError {
    /// The connection was closed before the request was sent.
    NotSent(String),
    /// The connection broke, and the request may have been sent.
    Lost(String),
    /// The member answered with an error.
    Refused {
        /// gRPC's code.
        code: Code,
        /// The member's message.
        message: String,
    },
}

/// Errors that a member sends with the code `Unknown`, although it has not proposed the request.
const REFUSALS_WITHOUT_CODE: [&str; 2] = [
    "etcdserver: too many requests",
    "etcdserver: re-configuration failed due to not enough started members",
];

impl CallError {
    /// Distinguishes a member's answer from a broken connection.
    pub fn of(status: &Status) -> Self {
        classify(status)
    }

    /// Whether the member requires another user or a correct password.
    pub fn needs_user(&self) -> bool {
        matches!(self, Self::Refused { code: Code::Unauthenticated | Code::PermissionDenied, .. })
            || self.is(EtcdError::NeedsUser)
    }

    /// Whether the member answered with this error.
    pub fn is(&self, error: EtcdError) -> bool {
        matches!(self, Self::Refused { message, .. } if EtcdError::of(message) == Some(error))
    }

    /// Returns the error's text with advice, for the first call to a cluster of the user.
    pub fn with_advice(&self) -> String {
        match self {
            _ if self.needs_user() => format!(
                "{self}; give a user with the role root and its password with --user, or its \
                 certificate with --cert and --key"
            ),
            Self::NotSent(_) | Self::Lost(_) => format!(
                "{self}; the port must be for clients, and with TLS it needs https:// and --cacert"
            ),
            Self::Refused { .. } => self.to_string(),
        }
    }

    /// Whether it is certain that the call has no effect, now or later.
    ///
    /// After the errors unavailable, deadline exceeded, unknown, cancelled and internal this is not
    /// certain: the command may still be in a member's log. One error is counted as certain here
    /// although it is not: etcd can apply a write that it refuses because of its quota. `lab-check`
    /// takes the outcome of such a write as unknown.
    pub fn is_certain_failure(&self) -> bool {
        match self {
            Self::NotSent(_) => true,
            Self::Lost(_) => false,
            Self::Refused { code: Code::Unknown, message } => {
                REFUSALS_WITHOUT_CODE.contains(&message.as_str())
            }
            Self::Refused { code, .. } => matches!(
                code,
                Code::InvalidArgument
                    | Code::NotFound
                    | Code::AlreadyExists
                    | Code::PermissionDenied
                    | Code::ResourceExhausted
                    | Code::FailedPrecondition
                    | Code::OutOfRange
                    | Code::Unimplemented
                    | Code::Unauthenticated
            ),
        }
    }
}

impl fmt::Display for CallError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotSent(why) => write!(f, "not sent: {why}"),
            Self::Lost(why) => write!(f, "connection lost: {why}"),
            Self::Refused { code, message } => write!(f, "{code:?}: {message}"),
        }
    }
}

impl Error for CallError {}

impl<F> Executor<F> for Dialler
where
    F: Future<Output = ()> + Send + 'static,
{
    fn execute(&self, task: F) {
        let ending = self.ending.clone();
        self.tasks.spawn(async move { ending.run_until_cancelled(task).await });
    }
}

impl Dialler {
    /// Returns a dialler whose connections use these credentials. The default has none.
    pub fn new(credentials: Credentials) -> Self {
        Self { credentials: Arc::new(credentials), ..Self::default() }
    }

    /// Returns a dialler that opens tonic's own channels with their default settings, as an ordinary
    /// program does. They do not batch their writes, and reconnect by themselves.
    pub fn plain(credentials: Credentials) -> Self {
        Self { is_plain: true, ..Self::new(credentials) }
    }

    /// Returns a dialler with the same settings, and with its own connections.
    pub fn sibling(&self) -> Self {
        Self { credentials: self.credentials.clone(), is_plain: self.is_plain, ..Self::default() }
    }

    /// The credentials of its connections.
    pub fn credentials(&self) -> &Credentials {
        &self.credentials
    }

    /// Connects to `http://host:port` or `https://host:port`.
    ///
    /// Cancel safe: an unused connection is closed.
    pub async fn dial(&self, origin: &Uri) -> Result<Connection, DialError> {
        let (Some(host), Some(port)) = (origin.host(), origin.port_u16()) else {
            return Err(DialError::Address(origin.to_string()));
        };
        let at = format!("{host}:{port}");
        if self.is_plain {
            return Box::pin(self.open_channel(origin, at)).await;
        }
        let connect_error = |source| DialError::Connect { at: at.clone(), source };
        let stream = match tokio::time::timeout(DIAL_TIMEOUT, TcpStream::connect(&at)).await {
            Ok(stream) => stream.map_err(connect_error)?,
            Err(_) => return Err(connect_error(io::ErrorKind::TimedOut.into())),
        };
        stream.set_nodelay(true).map_err(connect_error)?;
        self.dial_over(origin, stream).await
    }

    async fn open_channel(&self, origin: &Uri, at: String) -> Result<Connection, DialError> {
        let channel = match node_tls::channel(&origin.to_string(), &self.credentials.tls).await {
            Ok(channel) => channel,
            Err(ConnectError::Unreachable(why)) => {
                return Err(DialError::Connect { at, source: io::Error::other(why) });
            }
            Err(source) => return Err(DialError::Tls { at, source }),
        };
        let calls = UserConnection::over_channel(channel, self.credentials.user.clone());
        Ok(Connection { sender: None, calls, origin: origin.clone(), cluster: Arc::default() })
    }

    /// Opens a connection to `origin` over an existing byte stream.
    ///
    /// Cancel safe, as [`dial`](Self::dial).
    pub async fn dial_over<IO>(&self, origin: &Uri, carrier: IO) -> Result<Connection, DialError>
    where
        IO: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    {
        if origin.scheme_str() != Some("https") {
            return self.start_http2(origin, carrier).await;
        }
        let tls_error = |source| {
            let at = origin.authority().map(ToString::to_string).unwrap_or_default();
            DialError::Tls { at, source }
        };
        let handshake = Box::pin(node_tls::start_tls(carrier, origin, &self.credentials.tls));
        let (stream, first_bytes) = handshake.await.map_err(tls_error)?;
        let connection = self.start_http2(origin, stream).await;
        first_bytes.wait().await.map_err(tls_error)?;
        connection
    }

    async fn start_http2<IO>(&self, origin: &Uri, carrier: IO) -> Result<Connection, DialError>
    where
        IO: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    {
        let (sender, connection) = http2::Builder::new(self.clone())
            .handshake(TokioIo::new(BatchingStream::new(carrier)))
            .await
            .map_err(|source| DialError::Handshake { at: origin.to_string(), source })?;
        // An error of the connection is not needed here: each request on it gets this error too.
        self.execute(async move { connection.await.ok().unwrap_or(()) });
        let calls = UserConnection::new(origin.clone(), self.credentials.user.clone(), {
            let sender = sender.clone();
            move |request| Box::pin(send(sender.clone(), request))
        });
        let sender = Some(sender);
        Ok(Connection { sender, calls, origin: origin.clone(), cluster: Arc::default() })
    }

    /// Closes every connection and waits until their tasks have ended.
    pub async fn shutdown(&self) {
        self.ending.cancel();
        self.tasks.close();
        self.tasks.wait().await;
    }
}

impl fmt::Debug for Connection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Connection").field("origin", &self.origin).finish_non_exhaustive()
    }
}

impl Connection {
    /// Whether the connection is known to be gone.
    pub fn is_closed(&self) -> bool {
        self.sender.as_ref().is_some_and(http2::SendRequest::is_closed)
    }

    /// A client of the key-value service on this connection.
    pub fn kv(&self) -> KvClient<Self> {
        let client = KvClient::with_origin(self.clone(), self.origin.clone());
        // The answer to a range request has no maximum size, and etcd's Go client accepts any size.
        client.max_decoding_message_size(usize::MAX)
    }

    /// A client of the lease service on this connection.
    pub fn leases(&self) -> LeaseClient<Self> {
        LeaseClient::with_origin(self.clone(), self.origin.clone())
    }

    /// A client of the watch service on this connection.
    pub fn watches(&self) -> WatchClient<Self> {
        let client = WatchClient::with_origin(self.clone(), self.origin.clone());
        client.max_decoding_message_size(usize::MAX)
    }

    /// A client of the maintenance service on this connection.
    pub fn maintenance(&self) -> MaintenanceClient<Self> {
        MaintenanceClient::with_origin(self.clone(), self.origin.clone())
    }

    /// A client of the membership service on this connection.
    pub fn cluster(&self) -> ClusterClient<Self> {
        ClusterClient::with_origin(self.clone(), self.origin.clone())
    }

    /// A client of the service for users and roles on this connection.
    pub fn auth(&self) -> AuthClient<Self> {
        AuthClient::with_origin(self.clone(), self.origin.clone())
    }

    /// Logs in now instead of at the first call. Does nothing without a user.
    pub async fn log_in(&self) -> Result<(), CallError> {
        self.calls.log_in().await.map_err(|status| classify(&status))
    }

    /// The cluster that answered the last call; `None` before the first answer.
    pub fn answered_by(&self) -> Option<ClusterId> {
        match self.cluster.load(Ordering::Relaxed) {
            0 => None,
            cluster => Some(ClusterId(cluster)),
        }
    }

    /// Makes one call and waits for its answer, without a deadline of its own. An answer means that
    /// the operation has happened.
    ///
    /// If the future is dropped, the outcome of a write is unknown.
    pub async fn call(&self, call: &Call) -> Result<Outcome, CallError> {
        self.try_call(call).await.map_err(|status| classify(&status))
    }

    async fn try_call(&self, call: &Call) -> Result<Outcome, Status> {
        let answer = match call {
            Call::Put { key, value } => {
                let request = PutRequest {
                    key: Bytes::from(key.clone()),
                    value: Bytes::from(value.clone()),
                    ..PutRequest::default()
                };
                let answer = self.kv().put(request).await?.into_inner();
                self.answer_of(answer.header, None, 0)
            }
            Call::Get { key, serializable } => {
                let request = RangeRequest {
                    key: Bytes::from(key.clone()),
                    serializable: *serializable,
                    ..RangeRequest::default()
                };
                let answer = self.kv().range(request).await?.into_inner();
                let value = answer
                    .kvs
                    .into_iter()
                    .next()
                    .map(|row| (lab_core::wire::text(&row.value), row.mod_revision));
                self.answer_of(answer.header, value, answer.count)
            }
            Call::Delete { key } => {
                let request = DeleteRangeRequest {
                    key: Bytes::from(key.clone()),
                    ..DeleteRangeRequest::default()
                };
                let answer = self.kv().delete_range(request).await?.into_inner();
                self.answer_of(answer.header, None, answer.deleted)
            }
            Call::LeaseGrant { ttl_seconds } => {
                let request = LeaseGrantRequest { ttl: i64::from(*ttl_seconds), id: 0 };
                let answer = self.leases().lease_grant(request).await?.into_inner();
                self.answer_of(answer.header, None, answer.id)
            }
            Call::LeaseTimeToLive { lease } => {
                let request = LeaseTimeToLiveRequest { id: *lease, keys: false };
                let answer = self.leases().lease_time_to_live(request).await?.into_inner();
                self.answer_of(answer.header, None, answer.ttl)
            }
            Call::LeaseKeepAlive { lease } => {
                let request = stream::iter([LeaseKeepAliveRequest { id: *lease }]);
                let mut answers = self.leases().lease_keep_alive(request).await?.into_inner();
                let answer = answers.message().await?;
                let answer = answer.ok_or_else(|| Status::unavailable("the stream ended"))?;
                self.answer_of(answer.header, None, answer.ttl)
            }
            Call::LeaseRevoke { lease } => {
                let request = LeaseRevokeRequest { id: *lease };
                let answer = self.leases().lease_revoke(request).await?.into_inner();
                self.answer_of(answer.header, None, 0)
            }
            Call::Txn { compare, then, otherwise } => {
                let request = lab_core::wire::txn_request(compare, then, otherwise);
                let answer = self.kv().txn(request).await?.into_inner();
                self.remember_cluster(answer.header.as_ref());
                return Ok(Outcome::Txn(Box::new(lab_core::wire::txn_answer(answer))));
            }
            Call::Compact { revision } => {
                let request = CompactionRequest { revision: *revision, physical: false };
                let answer = self.kv().compact(request).await?.into_inner();
                self.answer_of(answer.header, None, 0)
            }
        };
        Ok(Outcome::Ok(answer))
    }

    /// Returns the answer of a call. The meaning of `number` depends on the call: see [`Answer`].
    fn answer_of(
        &self,
        header: Option<ResponseHeader>,
        value: Option<(String, i64)>,
        number: i64,
    ) -> Answer {
        self.remember_cluster(header.as_ref());
        let header = header.unwrap_or_default();
        Answer { revision: header.revision, term: header.raft_term, value, number }
    }

    fn remember_cluster(&self, header: Option<&ResponseHeader>) {
        let cluster = header.map_or(0, |header| header.cluster_id);
        self.cluster.store(cluster, Ordering::Relaxed);
    }
}

/// Distinguishes a member's answer from a broken connection.
pub(crate) fn classify(status: &Status) -> CallError {
    let mut cause = status.source();
    while let Some(error) = cause {
        if let Some(failure) = error.downcast_ref::<SendFailure>() {
            let why = innermost(&failure.source);
            return if failure.sent { CallError::Lost(why) } else { CallError::NotSent(why) };
        }
        if error.is::<hyper::Error>() {
            return CallError::Lost(innermost(error));
        }
        cause = error.source();
    }
    CallError::Refused { code: status.code(), message: status.message().to_owned() }
}

/// Returns the message of the original cause of an error.
fn innermost(error: &dyn Error) -> String {
    let mut error = error;
    while let Some(source) = error.source() {
        error = source;
    }
    error.to_string()
}

/// A request that got no answer.
#[derive(Debug, thiserror::Error)]
#[error("the request failed")]
struct SendFailure {
    /// Whether it may have been sent.
    sent: bool,
    source: hyper::Error,
}

async fn send(
    mut sender: http2::SendRequest<Body>,
    request: http::Request<Body>,
) -> Result<http::Response<Body>, Status> {
    match sender.try_send_request(request).await {
        Ok(response) => Ok(response.map(Body::new)),
        Err(mut failure) => {
            let sent = failure.take_message().is_none();
            Err(Status::from_error(Box::new(SendFailure { sent, source: failure.into_error() })))
        }
    }
}

impl tower::Service<http::Request<Body>> for Connection {
    type Response = http::Response<Body>;
    type Error = Status;
    type Future = BoxFuture<'static, Result<Self::Response, Status>>;

    /// Always ready: the call reports a broken connection, as it knows whether the request was
    /// sent.
    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        tower::Service::call(&mut self.calls, request)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_final_refusals_are_certain_failures() {
        let refused = |code| CallError::Refused { code, message: String::new() };
        let unknown = |text: &str| CallError::Refused { code: Code::Unknown, message: text.into() };
        for (error, certain) in [
            (CallError::NotSent(String::new()), true),
            (CallError::Lost(String::new()), false),
            (refused(Code::InvalidArgument), true),
            (refused(Code::FailedPrecondition), true),
            (refused(Code::Unavailable), false),
            (refused(Code::DeadlineExceeded), false),
            (refused(Code::Unknown), false),
            (unknown("etcdserver: too many requests"), true),
            (
                unknown("etcdserver: re-configuration failed due to not enough started members"),
                true,
            ),
            (unknown("context deadline exceeded"), false),
        ] {
            assert_eq!(error.is_certain_failure(), certain, "{error}");
        }
    }

    #[tokio::test]
    async fn a_member_that_is_down_differs_from_a_broken_call() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = listener.local_addr().expect("an address");
        let origin: Uri = format!("http://{address}").parse().expect("an address");
        let dialler = Dialler::default();
        let mut dialling = tokio::task::JoinSet::new();
        dialling.spawn({
            let dialler = dialler.clone();
            let origin = origin.clone();
            async move { dialler.dial(&origin).await }
        });
        let (accepted, _) = listener.accept().await.expect("a connection");
        let dialled = dialling.join_next().await.expect("one task").expect("no panic");
        let connection = dialled.expect("dials");
        // The request is sent, then the other side closes.
        let call = Call::Put { key: "k".into(), value: "v".into() };
        let answer = connection.call(&call);
        let close = async {
            accepted.readable().await.expect("something was sent");
            drop(accepted);
        };
        let (outcome, ()) = tokio::join!(answer, close);
        assert!(!outcome.expect_err("no answer").is_certain_failure());
        // Now the connection is known to be closed: the next request is not sent.
        while !connection.is_closed() {
            tokio::task::yield_now().await;
        }
        let outcome = connection.call(&call).await;
        assert!(matches!(outcome, Err(CallError::NotSent(_))), "{outcome:?}");
        drop(listener);
        assert!(matches!(dialler.dial(&origin).await, Err(DialError::Connect { .. })));
        dialler.shutdown().await;
    }
}
