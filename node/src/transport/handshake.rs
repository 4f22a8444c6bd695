//! Handshake: the first frame of a connection identifies the caller, the called member, the cluster
//! and the purpose.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use node_protocol::frame::{FrameError, HEADER_BYTES};
use node_protocol::{ClusterId, FrameHeader, FrameKind, Index, MemberId, Revision};
use parking_lot::RwLock;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpStream, lookup_host};
use tokio::time::{sleep, timeout};

use super::contacts::Contacts;
use super::offer::Offer;
use super::timeouts::PeerTimeouts;
use super::{keepalive, probe};
use crate::tls::{self, HandshakeError, Stream, TlsContext};
use node_core::cluster::Membership;
use node_core::packet::{self, CodecError};
use node_core::problem::Problem;
use node_core::shared::Shared;
use node_protocol::identity::urls::Url;
use node_service::greeting::Mismatch;
use node_service::rejection::{CLUSTER_MISMATCH, PeerCall, Rejection};

/// Time limit for resolving a name. The system's resolver waits 5 s for a silent name server before
/// it asks the next one.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(20);

/// Time after which the next address of a peer is tried, while the earlier attempts continue
/// (RFC 8305 §5).
const NEXT_ATTEMPT_DELAY: Duration = Duration::from_millis(200);

/// Time without a response after which the caller checks whether it has called an etcd. An etcd
/// waits 5 s for the end of a line before it refuses a hello frame.
const ETCD_CHECK_DELAY: Duration = Duration::from_secs(2);

/// The first four bytes of an HTTP response, read as the length of a frame.
const HTTP_AS_LENGTH: usize = u32::from_le_bytes(*b"HTTP") as usize;

/// Sequence number of the first frame on a connection.
pub const FIRST_SEQ: u64 = 1;

/// Purpose of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// Raft messages and client requests that are forwarded to the leader, for as long as both
    /// processes run.
    Messages,
    /// One snapshot.
    Snapshot,
    /// One request for the member list, from a member that is about to join.
    Members,
    /// One request for the hash of the keys at this revision, for a consistency check.
    Hash(Revision),
    /// An offer: the called member may use this connection for one call to the caller.
    WayBack(Offer),
    /// The messages that must not wait behind large entries, beside [`Self::Messages`].
    UrgentMessages,
}

/// Payload of a hello frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Hello {
    /// Cluster of the caller; 0 if it does not know its cluster yet ([`Purpose::Members`]).
    pub cluster: ClusterId,
    /// Purpose of the connection.
    pub purpose: Purpose,
}

/// Why a connection could not be established.
#[derive(Debug, thiserror::Error)]
pub enum CallError {
    /// Connecting failed, or the connection broke.
    #[error("{0}")]
    Io(io::Error),
    /// TLS failed: a certificate was refused, or only one side speaks TLS.
    #[error("TLS: {0}")]
    Tls(String),
    /// The proxy refused the connection.
    #[error("{0}")]
    Proxy(#[from] tokio_socks::Error),
    /// No response in time.
    #[error("no answer within {0:?}")]
    TimedOut(Duration),
    /// The peer reports that this member was removed from the cluster.
    #[error("refused: {}", Rejection::Removed)]
    Removed,
    /// The peer belongs to another cluster; the text is the peer's.
    #[error("refused: {0}")]
    OtherCluster(String),
    /// The peer rejected the connection; the text is the peer's.
    #[error("refused: {0}")]
    Rejected(String),
    /// The peer has answered, but its data does not fit that of this member.
    #[error(transparent)]
    Mismatch(#[from] Mismatch),
    /// The peer is an etcd.
    #[error("this peer is an etcd. {}", Problem::MixedCluster.advice())]
    Etcd,
    /// Another HTTP server has answered.
    #[error(
        "an HTTP server answers, not the peer port of a raft-node. {}",
        Problem::NotAPeerPort.advice()
    )]
    Http,
    /// The response is not valid in this protocol.
    #[error(transparent)]
    Codec(#[from] CodecError),
}

impl CallError {
    /// Whether the error lasts until an operator changes something.
    pub(super) fn needs_operator(&self) -> bool {
        match self {
            Self::Tls(_)
            | Self::OtherCluster(_)
            | Self::Rejected(_)
            | Self::Mismatch(_)
            | Self::Etcd
            | Self::Http => true,
            Self::Io(_) | Self::Proxy(_) | Self::TimedOut(_) | Self::Removed | Self::Codec(_) => {
                false
            }
        }
    }
}

impl From<io::Error> for CallError {
    fn from(error: io::Error) -> Self {
        tls::explain(&error).map_or(Self::Io(error), Self::Tls)
    }
}

impl From<HandshakeError> for CallError {
    fn from(error: HandshakeError) -> Self {
        Self::Tls(error.to_string())
    }
}

/// Identity of this member, for both sides of a handshake.
#[derive(Clone)]
pub struct Identity {
    /// Member id.
    pub member: MemberId,
    /// Cluster id.
    pub cluster: ClusterId,
    /// Current and removed members.
    pub membership: Arc<RwLock<Membership>>,
    /// The rest of the member, for its greeting.
    pub shared: Arc<Shared>,
}

impl Identity {
    /// Returns the hello frame of a call to `peer`, with the present facts of this member.
    pub(super) fn hello(&self, peer: MemberId, purpose: Purpose) -> (FrameHeader, Hello) {
        (PeerCall::of(&self.shared, peer).header(), Hello { cluster: self.cluster, purpose })
    }
}

/// Encodes a hello payload: cluster, purpose, and the data of that purpose.
pub fn encode_hello(hello: Hello, out: &mut Vec<u8>) {
    out.put_u64_le(hello.cluster.0);
    match hello.purpose {
        Purpose::Messages => out.put_u8(0),
        Purpose::Snapshot => out.put_u8(1),
        Purpose::Members => out.put_u8(2),
        Purpose::Hash(revision) => {
            out.put_u8(3);
            out.put_i64_le(revision.0);
        }
        Purpose::WayBack(Offer { applied, listed, advertised }) => {
            out.put_u8(4);
            out.put_u64_le(applied.0);
            out.put_u32_le(listed);
            out.put_u32_le(advertised);
        }
        Purpose::UrgentMessages => out.put_u8(5),
    }
}

/// Decodes a hello payload.
pub fn decode_hello(mut payload: Bytes) -> Result<Hello, CodecError> {
    let malformed = CodecError::Malformed(FrameKind::Hello);
    let (Ok(cluster), Ok(purpose)) = (payload.try_get_u64_le(), payload.try_get_u8()) else {
        return Err(malformed);
    };
    let purpose = match (purpose, payload.len()) {
        (0, 0) => Purpose::Messages,
        (1, 0) => Purpose::Snapshot,
        (2, 0) => Purpose::Members,
        (3, 8) => Purpose::Hash(Revision(payload.get_i64_le())),
        (4, 16) => Purpose::WayBack(Offer {
            applied: Index(payload.get_u64_le()),
            listed: payload.get_u32_le(),
            advertised: payload.get_u32_le(),
        }),
        (5, 0) => Purpose::UrgentMessages,
        _ => return Err(malformed),
    };
    Ok(Hello { cluster: ClusterId(cluster), purpose })
}

/// The way in which this member connects to its peers.
#[derive(Clone)]
pub struct Dialer {
    /// `host:port` of a SOCKS5 proxy for all connections, if any.
    pub proxy: Option<String>,
    /// Certificates for https URLs.
    pub tls: Arc<TlsContext>,
    /// News about the peers.
    pub contacts: Contacts,
    /// Time limits of the connections.
    pub timeouts: PeerTimeouts,
    /// This member's own peer URLs, as its flags name them.
    pub advertised_urls: Arc<[Url]>,
}

impl Dialer {
    /// Returns the address of the peer with these URLs. Invalid URLs are left out.
    pub fn address(&self, urls: &[String]) -> PeerAddress {
        PeerAddress { urls: Url::parse_valid(urls), dialer: self.clone() }
    }
}

/// One way to a peer.
#[derive(Clone, Copy)]
pub(super) struct Route<'a> {
    pub(super) url: &'a Url,
    dialer: &'a Dialer,
    next_hop: NextHop<'a>,
}

/// The other end of a route's TCP connection.
#[derive(Clone, Copy)]
enum NextHop<'a> {
    /// One of the addresses of the URL's host.
    Peer(SocketAddr),
    /// The path of a Unix socket.
    Unix(&'a str),
    /// `host:port` of a proxy.
    Proxy(&'a str),
}

/// A connection after its handshake.
pub(super) struct Answered<'a> {
    pub(super) stream: Stream,
    /// Payload of the welcome frame.
    pub(super) welcome: Bytes,
    pub(super) way: Way<'a>,
}

/// How a connection to a peer came about.
pub(super) enum Way<'a> {
    /// This member has called a URL.
    Url(Route<'a>),
    /// The peer has offered it. The error says why the URLs have failed.
    Back(CallError),
}

impl<'a> Route<'a> {
    /// Whether the route has no proxy. The lab's proxy counts connections and holds them for any
    /// time, so a route through a proxy gets no probes and no limit for unacknowledged data.
    pub(super) fn is_direct(&self) -> bool {
        matches!(self.next_hop, NextHop::Peer(_) | NextHop::Unix(_))
    }

    /// Opens a connection for HTTP requests.
    pub(super) async fn connect_for_http(&self) -> Option<Stream> {
        timeout(self.dialer.timeouts.handshake, self.connect(None)).await.ok()?.ok()
    }

    async fn connect(&self, purpose: Option<Purpose>) -> Result<Stream, CallError> {
        let socket = match self.next_hop {
            NextHop::Peer(address) => TcpStream::connect(address).await?,
            NextHop::Unix(path) => tls::connect_unix(path.as_ref()).await?,
            NextHop::Proxy(proxy) => {
                let to = (self.url.host().to_owned(), self.url.port());
                tokio_socks::tcp::Socks5Stream::connect(proxy, to).await?.into_inner()
            }
        };
        if !matches!(self.next_hop, NextHop::Unix(_)) {
            socket.set_nodelay(true)?;
            keepalive::probe_when_quiet(&socket, self.dialer.timeouts)?;
        }
        // A slow disk at the receiver must not end a snapshot: see `PeerAddress::while_linked`.
        if matches!(self.next_hop, NextHop::Peer(_)) && purpose != Some(Purpose::Snapshot) {
            keepalive::limit_unacknowledged_time(&socket, self.dialer.timeouts)?;
        }
        if !self.url.is_https() {
            return Ok(Stream::Plain(socket));
        }
        // Boxed, because the state of a handshake is large.
        Ok(Box::pin(self.dialer.tls.connect(socket, self.url.host())).await?)
    }

    /// Connects and performs the handshake.
    pub(super) async fn call(
        self,
        header: FrameHeader,
        hello: Hello,
    ) -> Result<Answered<'a>, CallError> {
        let call = async {
            let mut stream = self.connect(Some(hello.purpose)).await?;
            write_hello(&mut stream, header, hello).await?;
            let welcome = self.read_welcome(&mut stream).await?;
            Ok::<_, CallError>((stream, welcome))
        };
        let limit = self.dialer.timeouts.handshake;
        let (stream, welcome) =
            timeout(limit, call).await.map_err(|_| CallError::TimedOut(limit))??;
        Ok(Answered { stream, welcome, way: Way::Url(self) })
    }

    /// Reads the response to a hello frame, and recognizes peers that speak another protocol.
    async fn read_welcome(&self, stream: &mut Stream) -> Result<Bytes, CallError> {
        let is_silent_etcd = async {
            sleep(ETCD_CHECK_DELAY).await;
            self.is_direct() && self.leads_to_etcd().await
        };
        let answer = tokio::select! {
            answer = read_answer(stream) => answer,
            true = is_silent_etcd => Err(CallError::Etcd),
        };
        match answer {
            Err(CallError::Codec(CodecError::Frame(FrameError::Length(HTTP_AS_LENGTH)))) => {
                Err(if self.leads_to_etcd().await { CallError::Etcd } else { CallError::Http })
            }
            answer => answer,
        }
    }

    async fn leads_to_etcd(&self) -> bool {
        let Some(stream) = self.connect_for_http().await else { return false };
        // Boxed, because the state of an HTTP connection is large.
        Box::pin(probe::is_etcd(stream, self.url)).await
    }
}

/// The URLs of a peer, and the way to reach them.
#[derive(Clone)]
pub struct PeerAddress {
    urls: Vec<Url>,
    pub(super) dialer: Dialer,
}

impl PeerAddress {
    /// Connects and performs the handshake. Returns the connection and the payload of the welcome
    /// frame. The connection fails within seconds if the peer's machine vanishes; for a snapshot,
    /// this needs [`Self::while_linked`].
    pub async fn call(
        &self,
        header: FrameHeader,
        hello: Hello,
    ) -> Result<(Stream, Bytes), CallError> {
        // Boxed, because the type of this future is too deep for the compiler.
        let Answered { stream, welcome, .. } = self.call_any_way(header, hello).boxed().await?;
        Ok((stream, welcome))
    }

    /// Runs a long transfer to `peer`, and gives it up when the connection for messages to this peer
    /// ends. That connection detects a vanished machine, even while the transfer's buffers are full.
    pub async fn while_linked<T, E: From<CallError>>(
        &self,
        peer: MemberId,
        transfer: impl Future<Output = Result<T, E>>,
    ) -> Result<T, E> {
        let contact = self.dialer.contacts.of(peer);
        let mut losses = contact.losses.subscribe();
        tokio::select! {
            result = transfer => result,
            Ok(()) = losses.changed() => {
                let lost = io::Error::other("the connection for messages to this peer has ended");
                Err(CallError::Io(lost).into())
            }
        }
    }

    /// Waits until `peer` opens a new connection for messages to this member, or offers a way back.
    pub async fn wait_for_a_call(&self, peer: MemberId) {
        let contact = self.dialer.contacts.of(peer);
        // This cannot fail: the sender lives as long as `contact`.
        contact.calls.subscribe().changed().await.ok();
    }

    /// Returns the first connection on which the peer answers, at any of its URLs.
    pub(super) async fn call_any_url(
        &self,
        header: FrameHeader,
        hello: Hello,
    ) -> Result<Answered<'_>, CallError> {
        let calls: Vec<_> = self.urls.iter().map(|url| self.call_url(url, header, hello)).collect();
        first_success(calls).await
    }

    /// Resolves the host of `url`, and calls all its addresses.
    async fn call_url<'a>(
        &'a self,
        url: &'a Url,
        header: FrameHeader,
        hello: Hello,
    ) -> Result<Answered<'a>, CallError> {
        let next_hops: Vec<NextHop<'a>> = match (url.socket_path(), &self.dialer.proxy) {
            (Some(path), _) => vec![NextHop::Unix(path)],
            (None, Some(proxy)) => vec![NextHop::Proxy(proxy)],
            (None, None) => {
                let lookup = timeout(LOOKUP_TIMEOUT, lookup_host((url.host(), url.port())));
                lookup.await.map_err(io::Error::from)??.map(NextHop::Peer).collect()
            }
        };
        let dialer = &self.dialer;
        let routes = next_hops.into_iter().map(|next_hop| Route { url, dialer, next_hop });
        let calls: Vec<_> = routes.map(|route| route.call(header, hello)).collect();
        first_success(calls).await
    }
}

/// Starts the attempts in order, each after a failure or after [`NEXT_ATTEMPT_DELAY`]. Returns the
/// first success. If all fail, prefers an error that tells the operator what to change.
async fn first_success<T>(
    attempts: Vec<impl Future<Output = Result<T, CallError>>>,
) -> Result<T, CallError> {
    let mut waiting = attempts.into_iter();
    let mut running = FuturesUnordered::new();
    let mut failure = CallError::Io(io::Error::new(io::ErrorKind::AddrNotAvailable, "no peer URL"));
    loop {
        running.extend(waiting.next());
        tokio::select! {
            ended = running.next() => match ended {
                None => return Err(failure),
                Some(result @ (Ok(_) | Err(CallError::Removed))) => return result,
                Some(Err(_)) if failure.needs_operator() => {}
                Some(Err(error)) => failure = error,
            },
            () = sleep(NEXT_ATTEMPT_DELAY), if waiting.len() > 0 => {}
        }
    }
}

/// Writes the first frame of a call.
pub(super) async fn write_hello(
    stream: &mut Stream,
    header: FrameHeader,
    hello: Hello,
) -> io::Result<()> {
    // The longest hello payload has 17 bytes.
    let mut out = Vec::with_capacity(HEADER_BYTES + 17);
    packet::append_frame(header, FIRST_SEQ, |out| encode_hello(hello, out), &mut out);
    write_flushed(stream, &out).await
}

/// Reads the response to a handshake: the payload of a welcome frame, or the reason of the
/// rejection.
pub async fn read_answer(stream: &mut Stream) -> Result<Bytes, CallError> {
    let (header, payload) = read_frame(stream).await?;
    match header.kind {
        FrameKind::Welcome => Ok(payload),
        FrameKind::Reject => {
            let text = String::from_utf8_lossy(&payload);
            Err(if text == Rejection::Removed.to_string() {
                CallError::Removed
            } else if text.starts_with(CLUSTER_MISMATCH) {
                CallError::OtherCluster(text.into())
            } else {
                CallError::Rejected(text.into())
            })
        }
        kind => Err(CodecError::Unexpected(kind).into()),
    }
}

/// Reads one complete frame. Not cancel safe: bytes read so far are lost.
pub async fn read_frame(stream: &mut Stream) -> Result<(FrameHeader, Bytes), CallError> {
    let mut frame = BytesMut::zeroed(HEADER_BYTES);
    stream.read_exact(&mut frame).await?;
    let length = FrameHeader::frame_length(&frame).map_err(CodecError::from)?;
    let length = length.expect("a header holds a length");
    frame.resize(length, 0);
    stream.read_exact(&mut frame[HEADER_BYTES..]).await?;
    Ok(packet::open_frame(frame.freeze())?)
}

/// Writes one frame as a response. Responses are not counted: see [`FrameHeader::seq`].
pub async fn write_frame(
    stream: &mut Stream,
    header: FrameHeader,
    payload: &[u8],
) -> io::Result<()> {
    let mut out = Vec::with_capacity(HEADER_BYTES + payload.len());
    packet::append_frame(header, FIRST_SEQ, |out| out.extend_from_slice(payload), &mut out);
    write_flushed(stream, &out).await
}

/// Writes all bytes to the socket. Without the flush, TLS could keep the last of them in its buffer.
pub async fn write_flushed(stream: &mut Stream, bytes: &[u8]) -> io::Result<()> {
    stream.write_all(bytes).await?;
    stream.flush().await
}
