//! Serves all connections of a listening socket until the member stops.
//!
//! Each request of a TLS connection gets the extension [`Encrypted`], and with `--client-cert-auth`
//! also [`CertificateName`].

use std::{pin::pin, sync::Arc, time::Duration};

use bytes::Bytes;
use futures_util::TryFutureExt as _;
use http::{Request, Response};
use hyper::body::{Body, Incoming};
use hyper::service::{Service, service_fn};
use hyper_util::{
    rt::{TokioExecutor, TokioIo, TokioTimer},
    server::conn::auto::Builder,
};
use node_tls::BatchingStream;
use rustix::net::sockopt;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{sleep, timeout};
use tokio::{net::TcpStream, task::JoinSet};
use tokio_util::io::InspectReader;
use tokio_util::sync::CancellationToken;
use tracing::debug;

use super::authority::ValidAuthorityStream;
use super::connection_limits::{ConnectionLimits, MAX_FRAME_BYTES};
use super::stalls::{HeldBody, kind_of_responses, stalled};
use crate::tls::{Acceptor, Encrypted, Port, Stream};
use node_core::warning;
use node_service::api::{Budget, CertificateName, ClientConnection};

/// Flow-control window of a stream, in bytes. The default of 64 KiB would cost a round trip within
/// every large value.
const STREAM_WINDOW_BYTES: u32 = 4 * 1024 * 1024;

/// Flow-control window of a connection, in bytes.
const CONNECTION_WINDOW_BYTES: u32 = 16 * 1024 * 1024;

/// Maximum number of cancelled calls that wait to be accepted. More are a flood, and end the
/// connection. After a pause, a member finds all calls that timed out meanwhile in its socket. The
/// socket buffers of Linux hold 10 MiB by default, and a cancelled call needs at least 45 bytes.
const MAX_WAITING_CANCELLED_CALLS: usize = 250_000;

/// Maximum number of streams that the server resets in the whole life of a connection, because a
/// frame has arrived for a closed stream or is invalid. This also happens to correct clients, when
/// a call is refused before its request has arrived.
const MAX_RESET_STREAMS: usize = 1_000_000;

/// Time limit for the headers of an HTTP/1.1 request.
const HEAD_TIMEOUT: Duration = Duration::from_secs(30);

/// Number of connections that a port accepts while all slots are taken, so that `/health` answers.
const SPARE_SLOTS: usize = 8;

/// Time in which such a connection must begin, with its TLS handshake. It is short, because the next
/// health check can wait behind many idle callers.
const SPARE_BEGIN_TIMEOUT: Duration = Duration::from_millis(100);

/// Time for which such a connection is served.
const SPARE_LIFETIME: Duration = Duration::from_secs(1);

/// Serves all connections until `stop` is cancelled. Open requests then have the time `drain` to
/// finish. Returns when no connection is left.
pub async fn serve<S, B>(
    port: impl Into<Port>,
    service: S,
    limits: ConnectionLimits,
    budget: Arc<Budget>,
    stop: CancellationToken,
    drain: Duration,
) where
    S: Service<Request<Incoming>, Response = Response<B>> + Clone + Send + 'static,
    S::Future: Send + 'static,
    S::Error: Into<Box<dyn std::error::Error + Send + Sync>>,
    B: Body<Data = Bytes> + Unpin + Send + 'static,
    B::Error: Into<Box<dyn std::error::Error + Send + Sync>>,
{
    let port = port.into();
    let spare_slots = Arc::new(Semaphore::new(SPARE_SLOTS));
    let mut connections = JoinSet::new();
    loop {
        let (socket, from, slot) = tokio::select! {
            () = stop.cancelled() => break,
            accepted = port.accept_with_spare(&spare_slots) => accepted,
            // Removes finished connections from the set.
            Some(_) = connections.join_next() => continue,
        };
        set_options(&socket);
        let is_spare = Arc::ptr_eq(slot.semaphore(), &spare_slots);
        let (acceptor, service, stop) = (port.acceptor.clone(), service.clone(), stop.clone());
        let client = ClientConnection::new(from, budget.clone());
        connections.spawn(async move {
            let accepted = tokio::select! {
                biased;
                () = stop.cancelled() => return,
                accepted = acceptor.accept(socket, from) => accepted,
                () = sleep(SPARE_BEGIN_TIMEOUT), if is_spare => return,
            };
            let Ok(stream) = accepted else { return };
            let service = WithTlsExtensions::new(service, &stream, &acceptor);
            let end = async {
                match is_spare {
                    true => _ = timeout(SPARE_LIFETIME, stop.cancelled()).await,
                    false => stop.cancelled().await,
                }
            };
            let socket = Socket { stream, slot, client: client.clone() };
            tokio::select! {
                biased;
                served = serve_connection(socket, service, limits, end, drain) => {
                    if let Err(error) = served {
                        debug!(%from, %error, "client connection ended");
                    }
                }
                why = stalled(&client) => warning!(StalledClient, from = %client.address(), why),
            }
        });
    }
    drop(port);
    while connections.join_next().await.is_some() {}
}

/// An accepted connection.
struct Socket {
    stream: Stream,
    slot: OwnedSemaphorePermit,
    client: Arc<ClientConnection>,
}

/// Serves one connection until the client closes it. When `end` is ready, open requests have the
/// time `drain` to finish.
async fn serve_connection<S, B>(
    socket: Socket,
    service: S,
    limits: ConnectionLimits,
    end: impl Future<Output = ()>,
    drain: Duration,
) -> Result<(), Box<dyn std::error::Error + Send + Sync>>
where
    S: Service<Request<Incoming>, Response = Response<B>> + Send + 'static,
    S::Future: Send + 'static,
    S::Error: Into<Box<dyn std::error::Error + Send + Sync>>,
    B: Body<Data = Bytes> + Unpin + Send + 'static,
    B::Error: Into<Box<dyn std::error::Error + Send + Sync>>,
{
    let client = socket.client.clone();
    let service = service_fn(move |request: Request<Incoming>| {
        let kind = kind_of_responses(request.uri().path());
        let answer = client.clone().scope(client.clone().enter(|| service.call(request)));
        let client = client.clone();
        answer.map_ok(move |response| response.map(|body| HeldBody::new(body, client, kind)))
    });
    let mut builder = Builder::new(TokioExecutor::new());
    builder.http1().timer(TokioTimer::new()).header_read_timeout(HEAD_TIMEOUT);
    builder
        .http2()
        .timer(TokioTimer::new())
        .auto_date_header(false)
        .initial_stream_window_size(STREAM_WINDOW_BYTES)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
        .max_frame_size(MAX_FRAME_BYTES)
        .max_concurrent_streams(limits.max_streams)
        .max_pending_accept_reset_streams(MAX_WAITING_CANCELLED_CALLS)
        .max_local_error_reset_streams(MAX_RESET_STREAMS)
        .keep_alive_interval(limits.ping_interval)
        .keep_alive_timeout(limits.ping_timeout);
    let stream = BatchingStream::new(socket.into_stream());
    let stream = TokioIo::new(ValidAuthorityStream::new(stream));
    let mut connection = pin!(builder.serve_connection_with_upgrades(stream, service));
    tokio::select! {
        ended = connection.as_mut() => return ended,
        () = end => connection.as_mut().graceful_shutdown(),
    }
    // After the deadline the remaining requests are aborted by dropping the connection.
    timeout(drain, connection).await.unwrap_or(Ok(()))
}

impl Socket {
    /// Ties the slot to the stream, because a websocket takes the stream along to another task.
    fn into_stream(self) -> InspectReader<Stream, impl FnMut(&[u8])> {
        let Self { stream, slot, client } = self;
        InspectReader::new(stream, move |bytes: &[u8]| {
            _ = slot.num_permits();
            client.count_received(bytes.len());
        })
    }
}

/// Disables Nagle's algorithm and enables keep-alive, to detect clients that are gone. Errors are
/// ignored, because the connection works without these options.
fn set_options(stream: &TcpStream) {
    stream.set_nodelay(true).ok();
    sockopt::set_socket_keepalive(stream, true).ok();
    sockopt::set_tcp_keepidle(stream, Duration::from_secs(15)).ok();
}

/// A service that adds the facts about its TLS connection to each request.
struct WithTlsExtensions<S> {
    service: S,
    is_encrypted: bool,
    name: Option<CertificateName>,
}

impl<S> WithTlsExtensions<S> {
    fn new(service: S, stream: &Stream, acceptor: &Acceptor) -> Self {
        let names_user = acceptor.tls().is_some_and(|tls| tls.security().client_cert_auth);
        let certificate = stream.certificate().filter(|_| names_user);
        let name = certificate.map(|it| CertificateName(it.common_name.as_str().into()));
        Self { service, is_encrypted: matches!(stream, Stream::Tls(_)), name }
    }
}

impl<S: Service<Request<Incoming>>> Service<Request<Incoming>> for WithTlsExtensions<S> {
    type Response = S::Response;
    type Error = S::Error;
    type Future = S::Future;

    fn call(&self, mut request: Request<Incoming>) -> S::Future {
        if self.is_encrypted {
            request.extensions_mut().insert(Encrypted);
        }
        if let Some(name) = &self.name {
            request.extensions_mut().insert(name.clone());
        }
        self.service.call(request)
    }
}
