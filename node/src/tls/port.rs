//! Begins each incoming connection: tells TLS from plaintext by the first byte, performs the
//! handshake, and logs why a caller is refused.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::context::{HandshakeError, TlsContext};
use super::socket::Listening;
use super::stream::Stream;
use node_core::backoff::Backoff;
use node_core::warning;

/// First byte of every TLS connection: the type of a handshake record (RFC 8446 §5.1).
const HANDSHAKE_RECORD: u8 = 0x16;

/// Time limit for the first byte on an https URL, and then for the handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);

/// Time during which the same refusal of the same address is not logged again.
const LOG_INTERVAL: Duration = Duration::from_secs(10);

/// Maximum number of refusals that a port logs within [`LOG_INTERVAL`].
const MAX_LOGGED_REFUSALS: usize = 32;

/// Pauses after a failed `accept`.
const ACCEPT_PAUSES: Backoff = Backoff::new(Duration::from_millis(50), Duration::from_millis(500));

/// A listening socket, and the way its connections begin.
pub struct Port {
    /// The socket.
    pub socket: Listening,
    /// Begins its connections.
    pub acceptor: Arc<Acceptor>,
    /// One permit for each connection that may be open, shared with other ports.
    pub slots: Arc<Semaphore>,
}

impl Port {
    /// Waits for a free slot and for a connection. The caller must keep the slot until the
    /// connection is closed. Cancel safe.
    pub async fn accept(&self) -> (TcpStream, SocketAddr, OwnedSemaphorePermit) {
        self.warn_if_full();
        let slot = self.slots.clone().acquire_owned().await.expect("it is never closed");
        let (socket, from) = self.next_connection().await;
        (socket, from, slot)
    }

    /// Like [`Self::accept`], but takes a slot of `spare` if no other one is free. Cancel safe.
    pub async fn accept_with_spare(
        &self,
        spare: &Arc<Semaphore>,
    ) -> (TcpStream, SocketAddr, OwnedSemaphorePermit) {
        self.warn_if_full();
        let slot = tokio::select! {
            biased;
            slot = self.slots.clone().acquire_owned() => slot,
            slot = spare.clone().acquire_owned() => slot,
        };
        let mut slot = slot.expect("it is never closed");
        let (socket, from) = self.next_connection().await;
        // Another connection may have ended meanwhile.
        if Arc::ptr_eq(slot.semaphore(), spare) {
            slot = self.slots.clone().try_acquire_owned().unwrap_or(slot);
        }
        (socket, from, slot)
    }

    fn warn_if_full(&self) {
        if self.slots.available_permits() == 0 && self.acceptor.is_news("no free slot") {
            warning!(TooManyConnections);
        }
    }

    async fn next_connection(&self) -> (TcpStream, SocketAddr) {
        let mut pauses = ACCEPT_PAUSES;
        loop {
            match self.socket.accept().await {
                Ok(accepted) => return accepted,
                Err(error) if self.acceptor.is_news(&error.to_string()) => {
                    warning!(CannotAccept, %error);
                }
                Err(_) => {}
            }
            tokio::time::sleep(pauses.next_pause()).await;
        }
    }
}

/// A socket alone is a port for HTTP without TLS.
impl From<TcpListener> for Port {
    fn from(socket: TcpListener) -> Self {
        let acceptor = Arc::new(Acceptor::new(Callers::Clients, true, None));
        Self {
            socket: Listening::Tcp(socket),
            acceptor,
            slots: Arc::new(Semaphore::new(Semaphore::MAX_PERMITS)),
        }
    }
}

/// The kind of programs that connect to a port.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Callers {
    /// Clients and monitoring.
    Clients,
    /// Other members.
    Peers,
}

/// Why an incoming connection is not served. The cause is already logged.
#[derive(Debug)]
pub enum AcceptError {
    /// The caller speaks TLS on an http URL, or plaintext on an https URL. Nothing was read.
    WrongScheme {
        /// The connection, on which the caller can get the reason.
        socket: TcpStream,
        /// The reason.
        why: &'static str,
    },
    /// The handshake has failed, or the caller has left.
    Closed,
}

/// Begins the connections of one port.
pub struct Acceptor {
    callers: Callers,
    accepts_plaintext: bool,
    tls: Option<Arc<TlsContext>>,
    /// Time of each recent log line, by the caller's address and the cause.
    logged: Mutex<BTreeMap<(IpAddr, String), Instant>>,
}

impl Acceptor {
    /// Creates the acceptor of a port that has an http URL, an https URL (`tls`), or both.
    pub fn new(callers: Callers, accepts_plaintext: bool, tls: Option<Arc<TlsContext>>) -> Self {
        Self { callers, accepts_plaintext, tls, logged: Mutex::default() }
    }

    /// Returns the TLS context, if the port has an https URL.
    pub fn tls(&self) -> Option<&TlsContext> {
        self.tls.as_deref()
    }

    /// Waits for the first byte of a connection, and performs the TLS handshake if it begins one.
    /// If the port accepts plaintext, the wait has no time limit: clients may connect long before
    /// their first request.
    pub async fn accept(&self, socket: TcpStream, from: SocketAddr) -> Result<Stream, AcceptError> {
        let limit = if self.accepts_plaintext { Duration::MAX } else { HANDSHAKE_TIMEOUT };
        let mut first = [0];
        // Load balancers connect and send nothing. That is not worth a log line.
        let Ok(Ok(1)) = tokio::time::timeout(limit, socket.peek(&mut first)).await else {
            return Err(AcceptError::Closed);
        };
        let why = match (first[0] == HANDSHAKE_RECORD, &self.tls) {
            (true, Some(tls)) => return self.handshake(tls, socket, from).await,
            (false, _) if self.accepts_plaintext => return Ok(Stream::Plain(socket)),
            (false, _) => {
                "tls: first record does not look like a TLS handshake: this port requires TLS, but \
                 the caller speaks plaintext: its URL for this member must begin with https://"
            }
            (true, None) => {
                "this port has no TLS, but the caller speaks TLS: its URL for this \
                             member must begin with http://, or this member must listen on an \
                             https URL"
            }
        };
        self.log_refusal(from, why);
        Err(AcceptError::WrongScheme { socket, why })
    }

    async fn handshake(
        &self,
        tls: &TlsContext,
        socket: TcpStream,
        from: SocketAddr,
    ) -> Result<Stream, AcceptError> {
        let protocols: &[&str] = match self.callers {
            Callers::Clients => &["h2", "http/1.1"],
            Callers::Peers => &["http/1.1"],
        };
        // Boxed, because the state of a handshake is large and the connection's task outlives it.
        let handshake = Box::pin(tls.accept(socket, protocols));
        let why = match tokio::time::timeout(HANDSHAKE_TIMEOUT, handshake).await {
            Ok(Ok(stream)) => return Ok(stream),
            // A peer gives up when this member is slow to start. A client often leaves in this way
            // when it does not trust the member's certificate.
            Ok(Err(HandshakeError::Abandoned(_))) if self.callers == Callers::Peers => {
                return Err(AcceptError::Closed);
            }
            Ok(Err(error)) => error.to_string(),
            Err(_) => format!("the TLS handshake has not ended within {HANDSHAKE_TIMEOUT:?}"),
        };
        self.log_refusal(from, &why);
        Err(AcceptError::Closed)
    }

    /// Logs that a caller is refused, unless the same was logged a short time ago.
    pub fn log_refusal(&self, from: SocketAddr, why: &str) {
        // A socket for both IP versions shows an IPv4 caller as `::ffff:a.b.c.d`.
        let from = SocketAddr::new(from.ip().to_canonical(), from.port());
        if self.is_worth_logging(from.ip(), why, Instant::now()) {
            match self.callers {
                Callers::Clients => {
                    warning!(RejectedClient, %from, why)
                }
                Callers::Peers => {
                    warning!(RejectedCaller, %from, why)
                }
            }
        }
    }

    /// Whether a problem of the port itself was not logged a short time ago.
    fn is_news(&self, problem: &str) -> bool {
        self.is_worth_logging(IpAddr::from([0; 4]), problem, Instant::now())
    }

    fn is_worth_logging(&self, from: IpAddr, why: &str, now: Instant) -> bool {
        let mut logged = self.logged.lock();
        logged.retain(|_, at| now.duration_since(*at) < LOG_INTERVAL);
        let key = (from, why.to_owned());
        let is_new = logged.len() < MAX_LOGGED_REFUSALS && !logged.contains_key(&key);
        if is_new {
            logged.insert(key, now);
        }
        is_new
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refusals_are_logged_once_in_an_interval_and_in_limited_number() {
        let acceptor = Acceptor::new(Callers::Clients, true, None);
        let (from, start) = (IpAddr::from([127, 0, 0, 1]), Instant::now());
        assert!(acceptor.is_worth_logging(from, "expired", start));
        assert!(!acceptor.is_worth_logging(from, "expired", start + LOG_INTERVAL / 2));
        let others = (0..100).filter(|n| acceptor.is_worth_logging(from, &n.to_string(), start));
        assert_eq!(others.count(), MAX_LOGGED_REFUSALS - 1);
        assert!(acceptor.is_worth_logging(from, "expired", start + LOG_INTERVAL));
    }
}
