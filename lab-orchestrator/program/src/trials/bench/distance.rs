//! Puts a distance between members: a relay in front of a peer port delays all bytes.
//!
//! The delay is the same in both directions, and does not limit the rate. The relay does not read
//! the bytes, so it treats all programs equally.

use std::io;
use std::net::Ipv4Addr;
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

/// Size of one read, in bytes.
const CHUNK_BYTES: usize = 64 << 10;

/// Number of reads that can be on their way in one direction. With more, the sender waits.
const CHUNKS_UNDER_WAY: usize = 4_096;

/// A port on loopback that leads to another one. Dropping it closes all its connections.
#[derive(Debug)]
pub(super) struct Relay {
    pub(super) port: u16,
    /// Delay in each direction.
    one_way: watch::Sender<Duration>,
    _task: JoinSet<()>,
}

impl Relay {
    /// Starts a relay to `target_port`, which adds `round_trip` to each exchange.
    pub(super) async fn start(target_port: u16, round_trip: Duration) -> io::Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let port = listener.local_addr()?.port();
        let (one_way, delay) = watch::channel(round_trip / 2);
        let mut task = JoinSet::new();
        task.spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((caller, _)) = listener.accept().await {
                // An error ends one connection, and its member sees that.
                while connections.try_join_next().is_some() {}
                connections.spawn(connect(caller, target_port, delay.clone()));
            }
        });
        Ok(Self { port, one_way, _task: task })
    }

    /// Changes the added time, also for open connections.
    pub(super) fn set_round_trip(&self, round_trip: Duration) {
        self.one_way.send_replace(round_trip / 2);
    }
}

async fn connect(
    mut caller: TcpStream,
    target_port: u16,
    one_way: watch::Receiver<Duration>,
) -> io::Result<()> {
    let mut target = TcpStream::connect((Ipv4Addr::LOCALHOST, target_port)).await?;
    caller.set_nodelay(true)?;
    target.set_nodelay(true)?;
    let (from_caller, to_caller) = caller.split();
    let (from_target, to_target) = target.split();
    tokio::try_join!(
        copy_late(from_caller, to_target, &one_way),
        copy_late(from_target, to_caller, &one_way)
    )?;
    Ok(())
}

/// Writes each byte `delay` after it was read, and then the end of the stream.
async fn copy_late(
    mut from: impl AsyncRead + Unpin,
    mut to: impl AsyncWrite + Unpin,
    delay: &watch::Receiver<Duration>,
) -> io::Result<()> {
    let (sender, mut under_way) = mpsc::channel(CHUNKS_UNDER_WAY);
    let read = async move {
        let mut buffer = vec![0; CHUNK_BYTES];
        loop {
            let count = from.read(&mut buffer).await?;
            let chunk = (Instant::now() + *delay.borrow(), buffer[..count].to_vec());
            if count == 0 || sender.send(chunk).await.is_err() {
                return Ok(());
            }
        }
    };
    let write = async move {
        while let Some((due, bytes)) = under_way.recv().await {
            sleep_until(due).await;
            to.write_all(&bytes).await?;
        }
        to.shutdown().await
    };
    tokio::try_join!(read, write).map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn each_byte_is_late_by_the_delay_and_waits_for_no_earlier_one() {
        let millis = Duration::from_millis;
        let (mut sender, from) = tokio::io::duplex(64);
        let (to, mut receiver) = tokio::io::duplex(64);
        let began = Instant::now();
        let (set_delay, delay) = watch::channel(millis(75));
        let send = async move {
            for byte in 0..3 {
                sender.write_u8(byte).await?;
                tokio::time::sleep(millis(10)).await;
            }
            set_delay.send_replace(millis(100));
            sender.write_u8(3).await?;
            Ok(())
        };
        let receive = async {
            let mut arrivals = Vec::new();
            while let Ok(byte) = receiver.read_u8().await {
                arrivals.push((byte, began.elapsed()));
            }
            Ok(arrivals)
        };
        let ((), (), arrivals) =
            tokio::try_join!(send, copy_late(from, to, &delay), receive).expect("no error");
        assert_eq!(arrivals, [(0, millis(75)), (1, millis(85)), (2, millis(95)), (3, millis(130))]);
    }
}
