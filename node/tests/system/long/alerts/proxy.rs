//! A TCP proxy on loopback that can delay or refuse its connections.

use std::io;
use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinSet;

/// A running proxy.
pub(crate) struct Proxy {
    pub(crate) url: String,
    /// `None` when the proxy is closed.
    delay: watch::Sender<Option<Duration>>,
    _task: JoinSet<()>,
}

impl Proxy {
    /// Starts a proxy for a port.
    pub(crate) fn start(to: u16) -> Self {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a free port");
        listener.set_nonblocking(true).expect("a socket");
        let url = format!("http://{}", listener.local_addr().expect("it is bound"));
        let listener = TcpListener::from_std(listener).expect("a runtime");
        let (delay, current) = watch::channel(Some(Duration::ZERO));
        let mut task = JoinSet::new();
        task.spawn(async move {
            let (mut connections, mut closed) = (JoinSet::new(), current.clone());
            loop {
                tokio::select! {
                    _ = closed.wait_for(Option::is_none) => return,
                    Ok((caller, _)) = listener.accept() => {
                        connections.spawn(forward(caller, to, current.clone()));
                    }
                }
            }
        });
        Self { url, delay, _task: task }
    }

    /// Delays all bytes in each direction by at least this time.
    pub(crate) fn delay(&self, delay: Duration) {
        self.delay.send_replace(Some(delay));
    }

    /// Ends all connections and closes the port.
    pub(crate) fn close(&self) {
        self.delay.send_replace(None);
    }
}

async fn forward(
    mut caller: TcpStream,
    to: u16,
    delay: watch::Receiver<Option<Duration>>,
) -> io::Result<()> {
    let mut member = TcpStream::connect(("127.0.0.1", to)).await?;
    caller.set_nodelay(true)?;
    member.set_nodelay(true)?;
    let ((from_caller, to_caller), (from_member, to_member)) = (caller.split(), member.split());
    tokio::select! {
        ended = copy(from_caller, to_member, &delay) => ended,
        ended = copy(from_member, to_caller, &delay) => ended,
    }
}

async fn copy(
    mut from: ReadHalf<'_>,
    mut to: WriteHalf<'_>,
    delay: &watch::Receiver<Option<Duration>>,
) -> io::Result<()> {
    let mut bytes = Vec::with_capacity(64 * 1024);
    while from.read_buf(&mut bytes).await? > 0 {
        let delay = delay.borrow().unwrap_or_default();
        if !delay.is_zero() {
            tokio::time::sleep(delay).await;
        }
        to.write_all(&bytes).await?;
        bytes.clear();
    }
    Ok(())
}
