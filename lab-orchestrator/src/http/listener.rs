//! A bound port: accepts connections up to a limit, and checks the access of their requests.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::http::Request;
use axum::middleware;
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto;
use tokio::net::TcpListener;
use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_rustls::TlsAcceptor;
use tokio_util::either::Either;
use tokio_util::sync::CancellationToken;
use tower::{Layer, ServiceExt};

use super::access::{Access, check_access};

/// Maximum number of open connections, without websockets; more wait to be accepted.
const MAX_CONNECTIONS: usize = 256;

/// A connection that does not send the head of a request within this time is closed. The TLS
/// handshake has the same time.
const HEADER_DEADLINE: Duration = Duration::from_secs(10);

/// Why the page cannot be served.
#[derive(Debug, thiserror::Error)]
pub enum ListenError {
    /// The lab does not listen at this host.
    #[error("{0}")]
    Host(String),
    /// Another process listens at the port.
    #[error("port {port} is in use; end the process that listens there or give another --port")]
    InUse {
        /// The port.
        port: u16,
    },
    /// Any other error of the system.
    #[error("cannot listen at {address}")]
    Io {
        /// The address.
        address: SocketAddr,
        /// The error.
        source: io::Error,
    },
}

/// A bound port with its own limit of connections.
pub(super) struct Listener {
    listener: TcpListener,
    address: SocketAddr,
    /// With it, every connection must begin with a TLS handshake.
    tls: Option<TlsAcceptor>,
}

impl std::fmt::Debug for Listener {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Listener({})", self.address)
    }
}

impl Listener {
    pub(super) async fn bind(
        address: SocketAddr,
        tls: Option<TlsAcceptor>,
    ) -> Result<Self, ListenError> {
        let failed = |source: io::Error| match source.kind() {
            io::ErrorKind::AddrInUse => ListenError::InUse { port: address.port() },
            _ => ListenError::Io { address, source },
        };
        let listener = TcpListener::bind(address).await.map_err(failed)?;
        let address = listener.local_addr().map_err(failed)?;
        Ok(Self { listener, address, tls })
    }

    pub(super) fn address(&self) -> SocketAddr {
        self.address
    }

    /// Serves until `ended` is cancelled, then closes all connections.
    pub(super) async fn serve(self, routes: Router, access: Access, ended: &CancellationToken) {
        // The check is around the router, not inside it, so a request is checked before it is
        // routed.
        let router = middleware::from_fn_with_state(Arc::new(access), check_access).layer(routes);
        // Browsers speak HTTP/2 only if the TLS handshake offers it.
        let mut builder = auto::Builder::new(TokioExecutor::new()).http1_only();
        builder.http1().timer(TokioTimer::new()).header_read_timeout(HEADER_DEADLINE);
        let permits = Arc::new(Semaphore::new(MAX_CONNECTIONS));
        let mut connections = JoinSet::new();
        loop {
            let accepted = tokio::select! {
                () = ended.cancelled() => break,
                accepted = accept(&self.listener, &permits) => accepted,
                Some(_) = connections.join_next() => continue,
            };
            let (stream, permit) = match accepted {
                Ok(accepted) => accepted,
                Err(error) => {
                    tracing::warn!(%error, "cannot accept a connection");
                    // Most likely, no file descriptor is free. Give other connections time to end.
                    tokio::time::sleep(Duration::from_millis(100)).await;
                    continue;
                }
            };
            let router = router.clone();
            let service = service_fn(move |request: Request<Incoming>| {
                router.clone().oneshot(request.map(Body::new))
            });
            let (builder, tls) = (builder.clone(), self.tls.clone());
            connections.spawn(async move {
                let _permit = permit;
                let io = TokioIo::new(match tls {
                    None => Either::Left(stream),
                    Some(tls) => match timeout(HEADER_DEADLINE, tls.accept(stream)).await {
                        Ok(Ok(stream)) => Either::Right(Box::new(stream)),
                        Ok(Err(_)) | Err(_) => return,
                    },
                });
                // A browser's protocol error ends its own connection only.
                builder.serve_connection_with_upgrades(io, service).await.ok();
            });
        }
        // Give requests in progress a moment. Websockets close themselves when `ended` is
        // cancelled.
        let all_closed = async { while connections.join_next().await.is_some() {} };
        timeout(Duration::from_millis(200), all_closed).await.ok();
        connections.shutdown().await;
    }
}

async fn accept(
    listener: &TcpListener,
    permits: &Arc<Semaphore>,
) -> io::Result<(tokio::net::TcpStream, tokio::sync::OwnedSemaphorePermit)> {
    let permit = permits.clone().acquire_owned().await.expect("it is never closed");
    let (stream, _) = listener.accept().await?;
    stream.set_nodelay(true)?;
    Ok((stream, permit))
}
