//! Handshake: the first frame of a connection identifies the caller, the called member, the cluster
//! and the purpose.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use node_protocol::frame::HEADER_BYTES;
use node_protocol::{ClusterId, FrameHeader, FrameKind, MemberId, Revision};
use parking_lot::RwLock;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::tls::{self, HandshakeError, Stream, TlsContext};
use node_core::cluster::Membership;
use node_core::packet::{self, CodecError};
use node_identity::urls::Url;
use node_service::rejection::{PeerCall, Rejection};

/// Time limit for a handshake, from connecting to the response.
pub const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);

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
    #[error("no answer within {HANDSHAKE_TIMEOUT:?}")]
    TimedOut,
    /// The peer reports that this member was removed from the cluster.
    #[error("refused: {}", Rejection::Removed)]
    Removed,
    /// The peer rejected the connection; the text is the peer's.
    #[error("refused: {0}")]
    Rejected(String),
    /// The response is not valid in this protocol.
    #[error(transparent)]
    Codec(#[from] CodecError),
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
}

impl Identity {
    /// Checks the hello frame of a caller.
    pub fn check_caller(&self, header: &FrameHeader, hello: Hello) -> Result<(), Rejection> {
        if hello.purpose == Purpose::Members {
            return Ok(());
        }
        let call = PeerCall { cluster: hello.cluster, from: header.from, to: header.to };
        call.check(self.cluster, self.member, &self.membership.read())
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
}

impl Dialer {
    /// Returns the address of the peer with these URLs. Invalid URLs are left out.
    pub fn address(&self, urls: &[String]) -> PeerAddress {
        let urls = urls.iter().filter_map(|url| Url::parse(url).ok()).collect();
        PeerAddress { urls, dialer: self.clone() }
    }

    async fn connect(&self, url: &Url) -> Result<Stream, CallError> {
        let socket = match &self.proxy {
            None => TcpStream::connect((url.host(), url.port())).await?,
            Some(proxy) => {
                let to = (url.host().to_owned(), url.port());
                tokio_socks::tcp::Socks5Stream::connect(proxy.as_str(), to).await?.into_inner()
            }
        };
        socket.set_nodelay(true)?;
        if !url.is_https() {
            return Ok(Stream::Plain(socket));
        }
        // Boxed, because the state of a handshake is large.
        Ok(Box::pin(self.tls.connect(socket, url.host())).await?)
    }
}

/// The URLs of a peer, and the way to reach them.
#[derive(Clone)]
pub struct PeerAddress {
    /// URLs of the peer, tried in order.
    urls: Vec<Url>,
    dialer: Dialer,
}

impl PeerAddress {
    /// Connects to the first URL that accepts the connection. Otherwise returns the last error.
    async fn connect(&self) -> Result<Stream, CallError> {
        let mut last = io::Error::new(io::ErrorKind::AddrNotAvailable, "no peer URL").into();
        for url in &self.urls {
            match self.dialer.connect(url).await {
                Ok(stream) => return Ok(stream),
                Err(error) => last = error,
            }
        }
        Err(last)
    }

    /// Connects and performs the handshake. Returns the connection and the payload of the welcome
    /// frame.
    pub async fn call(
        &self,
        header: FrameHeader,
        hello: Hello,
    ) -> Result<(Stream, Bytes), CallError> {
        let call = async {
            let mut stream = self.connect().await?;
            // The longest hello payload has 17 bytes.
            let mut out = Vec::with_capacity(HEADER_BYTES + 17);
            packet::append_frame(header, FIRST_SEQ, |out| encode_hello(hello, out), &mut out);
            write_flushed(&mut stream, &out).await?;
            let welcome = read_answer(&mut stream).await?;
            Ok((stream, welcome))
        };
        tokio::time::timeout(HANDSHAKE_TIMEOUT, call).await.map_err(|_| CallError::TimedOut)?
    }
}

/// Reads the response to a handshake: the payload of a welcome frame, or the reason of the
/// rejection.
pub async fn read_answer(stream: &mut Stream) -> Result<Bytes, CallError> {
    let (header, payload) = read_frame(stream).await?;
    match header.kind {
        FrameKind::Welcome => Ok(payload),
        FrameKind::Reject => {
            let text = String::from_utf8_lossy(&payload);
            let removed = text == Rejection::Removed.to_string();
            Err(if removed { CallError::Removed } else { CallError::Rejected(text.into()) })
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
