//! Listens for the peers of a member that has no data, before it begins a cluster of its own.
//!
//! The calls get no answer. Their members try again.

use std::net::SocketAddr;
use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use node_protocol::FrameKind;
use tokio::net::TcpStream;

use super::handshake::{Purpose, decode_hello, read_frame};
use super::links::LONGEST_DIAL_PAUSE;
use crate::tls::Port;
use node_service::open::Caller;

/// Time for the handshake of a call that begins at the end of the longest pause.
const HANDSHAKE_TIME: Duration = Duration::from_millis(250);

/// Maximum number of connections that are examined at a time.
const MAX_HANDSHAKES: usize = 64;

/// Returns the first member that calls at one of these ports; `None` if a member that runs would
/// have called by now.
pub async fn listen(ports: &[Port]) -> Option<Caller> {
    let connections = ports.iter().map(|port| {
        Box::pin(stream::repeat(()).then(move |()| async move { (port, port.accept().await) }))
    });
    let mut callers = stream::select_all(connections)
        .map(|(port, (socket, from, _slot))| Box::pin(identify(port, socket, from)))
        .buffer_unordered(MAX_HANDSHAKES)
        .filter_map(std::future::ready);
    tokio::time::timeout(LONGEST_DIAL_PAUSE + HANDSHAKE_TIME, callers.next()).await.ok()?
}

/// Returns the caller of a connection, if it is a member.
async fn identify(port: &Port, socket: TcpStream, from: SocketAddr) -> Option<Caller> {
    let mut stream = port.acceptor.accept(socket, from).await.ok()?;
    let (header, payload) = read_frame(&mut stream).await.ok()?;
    let hello = decode_hello(payload).ok().filter(|_| header.kind == FrameKind::Hello)?;
    // A member that asks for the list has no cluster yet.
    (hello.purpose != Purpose::Members)
        .then_some(Caller { cluster: hello.cluster, member: header.from })
}
