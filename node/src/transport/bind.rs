//! Binds the address of a listen URL, and waits for an address that the machine does not have yet.
//!
//! As in Go, a wildcard (`0.0.0.0`, `[::]` or no host) means all addresses of IPv4 and of IPv6.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs};
use std::os::fd::AsFd;
use std::os::unix::fs::FileTypeExt;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use rustix::net::sockopt;
use tokio::net::{TcpSocket, UnixSocket};

use crate::tls::Listening;
use node_core::warning;
use node_protocol::identity::urls::Url;
use node_service::config::Config;

/// Maximum number of connections that wait to be accepted. The system can have a lower limit.
const BACKLOG: u16 = 4096;

/// Time between two checks for a missing address.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// Time between two warnings about a missing address.
const WARNING_INTERVAL: Duration = Duration::from_secs(30);

/// An address cannot be bound.
#[derive(Debug, thiserror::Error)]
#[error("cannot listen on {url} (--{flag}): {}", advice(source))]
pub struct ListenError {
    url: Url,
    flag: &'static str,
    source: io::Error,
}

fn advice(error: &io::Error) -> &'static str {
    match error.kind() {
        io::ErrorKind::AddrInUse => "another program has this port",
        io::ErrorKind::AddrNotAvailable => {
            "this machine does not have the address: choose one of its own, or 0.0.0.0"
        }
        io::ErrorKind::PermissionDenied => {
            "not permitted: ports below 1024 need privileges, choose a higher one"
        }
        io::ErrorKind::AlreadyExists => "a file has this path: move it, or choose another path",
        io::ErrorKind::NotFound => "the directory of the socket does not exist: create it",
        _ => "the address cannot be used",
    }
}

/// A socket that has its address. It refuses connections until it listens.
#[derive(Debug)]
pub struct BoundSocket {
    socket: Socket,
    url: Url,
    flag: &'static str,
}

#[derive(Debug)]
enum Socket {
    Tcp(TcpSocket),
    Unix(UnixSocket, PathBuf),
}

impl BoundSocket {
    /// Binds the host and port of `url`, which is a value of `flag`. `all_urls` are all listen URLs
    /// of the member: a wildcard leaves IPv6 to another URL that has the same port.
    pub fn new(url: &Url, flag: &'static str, all_urls: &[&Url]) -> Result<Self, ListenError> {
        let has_own_ipv6_socket = |other: &&Url| {
            other.port() == url.port() && other.host().contains(':') && !other.is_wildcard()
        };
        let socket = if let Some(path) = url.socket_path() {
            bind_unix(Path::new(path))
        } else if !url.is_wildcard() {
            host_address(url).and_then(|host| bind(host, url.port()))
        } else if url.host().contains(':') {
            bind(Ipv6Addr::UNSPECIFIED.into(), url.port())
        } else if all_urls.iter().any(has_own_ipv6_socket) {
            bind(Ipv4Addr::UNSPECIFIED.into(), url.port())
        } else {
            // The machine may have no IPv6.
            bind(Ipv6Addr::UNSPECIFIED.into(), url.port())
                .or_else(|_| bind(Ipv4Addr::UNSPECIFIED.into(), url.port()))
        };
        match socket {
            Ok(socket) => Ok(Self { socket, url: url.clone(), flag }),
            Err(source) => Err(ListenError { url: url.clone(), flag, source }),
        }
    }

    /// Lets callers connect and wait, although their connections are not accepted yet.
    pub fn queue_connections(&self) {
        // If this fails, `listen` fails too, and reports it.
        let socket = match &self.socket {
            Socket::Tcp(socket) => socket.as_fd(),
            Socket::Unix(socket, _) => socket.as_fd(),
        };
        rustix::net::listen(socket, BACKLOG.into()).ok();
    }

    /// Returns the listening socket.
    pub fn listen(self) -> Result<Listening, ListenError> {
        let Self { socket, url, flag } = self;
        let listening = match socket {
            Socket::Tcp(socket) => socket.listen(BACKLOG.into()).map(Listening::Tcp),
            Socket::Unix(socket, path) => {
                socket.listen(BACKLOG.into()).map(|socket| Listening::Unix(socket, path))
            }
        };
        listening.map_err(|source| ListenError { url, flag, source })
    }
}

fn bind(host: IpAddr, port: u16) -> io::Result<Socket> {
    let socket = if host.is_ipv4() { TcpSocket::new_v4()? } else { TcpSocket::new_v6()? };
    if host.is_ipv6() {
        // The default depends on the system.
        sockopt::set_ipv6_v6only(&socket, false)?;
    }
    socket.set_reuseaddr(true)?;
    socket.bind(SocketAddr::new(host, port))?;
    Ok(Socket::Tcp(socket))
}

/// Binds a file. It replaces only a socket on which no program listens.
fn bind_unix(path: &Path) -> io::Result<Socket> {
    let is_refused = |error: io::Error| error.kind() == io::ErrorKind::ConnectionRefused;
    match path.symlink_metadata() {
        Ok(file) if !file.file_type().is_socket() => {
            return Err(io::ErrorKind::AlreadyExists.into());
        }
        Ok(_) if UnixStream::connect(path).is_err_and(is_refused) => std::fs::remove_file(path)?,
        Ok(_) | Err(_) => {}
    }
    let socket = UnixSocket::new_stream()?;
    socket.bind(path)?;
    Ok(Socket::Unix(socket, path.to_owned()))
}

/// Resolves the host of a listen URL. IPv4 is preferred, as in Go.
fn host_address(url: &Url) -> io::Result<IpAddr> {
    let addresses = (url.host(), url.port()).to_socket_addrs()?.map(|address| address.ip());
    addresses.min_by_key(IpAddr::is_ipv6).ok_or(io::ErrorKind::AddrNotAvailable.into())
}

/// Returns all URLs on which the member listens.
pub fn listen_urls(config: &Config) -> Vec<&Url> {
    let lists = [
        &config.listen_peer_urls,
        &config.listen_client_urls,
        &config.listen_client_http_urls,
        &config.listen_metrics_urls,
        &config.listen_telemetry_urls,
    ];
    lists.into_iter().flatten().collect()
}

/// Waits until the machine has the addresses of all listen URLs. After a power cut, a member can
/// start before its network. Cancel safe.
pub async fn wait_for_addresses(config: &Config) {
    let has_address = |url: &&Url| !url.is_wildcard() && url.socket_path().is_none();
    for url in listen_urls(config).into_iter().filter(has_address) {
        let is_missing = || {
            let bound = host_address(url).and_then(|host| bind(host, 0));
            bound.is_err_and(|error| error.kind() == io::ErrorKind::AddrNotAvailable)
        };
        let mut warned_at: Option<Instant> = None;
        while is_missing() {
            if warned_at.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL) {
                warned_at = Some(Instant::now());
                warning!(AddressMissing, %url);
            }
            tokio::time::sleep(CHECK_INTERVAL).await;
        }
    }
}
