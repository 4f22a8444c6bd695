//! Listening sockets of both kinds: TCP and Unix.
//!
//! A connection of a Unix socket is kept in a `TcpStream` too. Reads, writes and readiness are the
//! same system calls for both. Only the options of TCP fail, and callers must ignore that.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};

use tokio::net::{TcpListener, TcpStream, UnixListener, UnixStream};

/// A listening socket.
#[derive(Debug)]
pub enum Listening {
    /// An address and a port.
    Tcp(TcpListener),
    /// A file, which is removed when this is dropped.
    Unix(UnixListener, PathBuf),
}

impl Listening {
    /// Returns the next connection and the caller's address. Cancel safe.
    pub(super) async fn accept(&self) -> io::Result<(TcpStream, SocketAddr)> {
        match self {
            Self::Tcp(socket) => socket.accept().await,
            Self::Unix(socket, _) => {
                Ok((convert(socket.accept().await?.0)?, (Ipv4Addr::LOCALHOST, 0).into()))
            }
        }
    }
}

impl Drop for Listening {
    fn drop(&mut self) {
        if let Self::Unix(_, path) = self {
            // The next start removes a file that is left.
            std::fs::remove_file(path).ok();
        }
    }
}

/// Connects to a Unix socket.
pub async fn connect_unix(path: &Path) -> io::Result<TcpStream> {
    convert(UnixStream::connect(path).await?)
}

fn convert(stream: UnixStream) -> io::Result<TcpStream> {
    TcpStream::from_std(OwnedFd::from(stream.into_std()?).into())
}
