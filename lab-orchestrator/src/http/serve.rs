//! The server: binds a loopback port, accepts connections up to a limit, and routes requests.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::extract::DefaultBodyLimit;
use axum::http::Request;
use axum::middleware;
use axum::routing::{get, post};
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto;
use tokio::net::TcpListener;
use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;
use tower::{Layer, ServiceExt};

use super::guard::{Access, guard};
use super::hosts::{AllowedHosts, loopback_only};
use super::session::{Session, Token};
use super::stall::StallWatch;
use super::state::{AppState, Site};
use super::{api, assets, course, socket};

/// Maximum size of a request's body, in bytes.
const MAX_BODY_BYTES: usize = 64 * 1024;

/// Maximum number of open connections, without websockets; more wait to be accepted.
const MAX_CONNECTIONS: usize = 256;

/// A connection that does not send the head of a request within this time is closed.
const HEADER_DEADLINE: Duration = Duration::from_secs(10);

/// A bound port that is not served yet.
#[derive(Debug)]
pub struct Listening {
    listener: TcpListener,
    address: SocketAddr,
}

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

/// Binds a loopback port.
pub async fn listen(host: &str, port: u16) -> Result<Listening, ListenError> {
    let ip = loopback_only(host).map_err(ListenError::Host)?;
    let address = SocketAddr::from((ip, port));
    let failed = |source: io::Error| match source.kind() {
        io::ErrorKind::AddrInUse => ListenError::InUse { port },
        _ => ListenError::Io { address, source },
    };
    let listener = TcpListener::bind(address).await.map_err(failed)?;
    let address = listener.local_addr().map_err(failed)?;
    Ok(Listening { listener, address })
}

impl Listening {
    /// The bound address.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Serves until `ended` is cancelled, then closes all connections.
    pub async fn serve(self, site: Site, token: Token, ended: CancellationToken) {
        let port = self.address.port();
        let session = Arc::new(Session::new(token, port));
        let access = Access { hosts: AllowedHosts::loopback(port), session: session.clone() };
        let app =
            Arc::new(AppState { session, site, stalls: StallWatch::new(), ended: ended.clone() });
        tokio::select! {
            () = self.serve_routes(routes(app.clone()), access, &ended) => {}
            never = app.stalls.run() => match never {},
        }
    }

    async fn serve_routes(self, routes: Router, access: Access, ended: &CancellationToken) {
        // The guard is around the router, not inside it, so a request is checked before it is
        // routed.
        let router = middleware::from_fn_with_state(Arc::new(access), guard).layer(routes);
        // Without TLS browsers speak HTTP/1 only.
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
            let builder = builder.clone();
            connections.spawn(async move {
                let _permit = permit;
                let io = TokioIo::new(stream);
                // A browser's protocol error ends its own connection only.
                builder.serve_connection_with_upgrades(io, service).await.ok();
            });
        }
        // Give requests in progress a moment. Websockets close themselves when `ended` is
        // cancelled.
        let all_closed = async { while connections.join_next().await.is_some() {} };
        tokio::time::timeout(Duration::from_millis(200), all_closed).await.ok();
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

fn routes(app: Arc<AppState>) -> Router {
    Router::new()
        .route("/healthz", get(async || "ok\n"))
        .route("/api/session", get(api::session).post(api::sign_in))
        .route("/api/run", get(course::run).post(course::change_run))
        .route("/api/progress", get(course::progress).post(course::save_progress))
        .route("/api/state", get(api::state))
        .route("/api/events", get(api::events))
        .route("/api/recording", get(api::recording))
        .route("/api/command", post(api::command))
        .route("/api/members/{member}/output", get(api::output))
        .route("/api/socket", get(socket::upgrade))
        .route("/api/{*rest}", get(api::unknown).post(api::unknown))
        .fallback(get(assets::asset))
        .layer(DefaultBodyLimit::max(MAX_BODY_BYTES))
        .with_state(app)
}
