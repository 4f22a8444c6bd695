//! Orders for a member, through its control socket or in a file for its next start. They change its
//! disk, clocks and timers. The training program can also be ordered to exit at a failpoint, or to
//! lose its disk's power.

use std::fmt;
use std::io::{self, Write as _};
use std::os::fd::AsRawFd as _;
use std::os::unix::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use lab_protocol::{Fault, node_protocol::ControlAnswer};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::UnixStream;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

/// Maximum time until a started process listens at its control socket.
const START_DEADLINE: Duration = Duration::from_secs(10);

/// Time between two attempts to connect to a process that is starting.
const RETRY: Duration = Duration::from_millis(10);

/// One order, as the member reads it.
#[expect(missing_docs, reason = "the fields are explained with their variant")]
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Order {
    /// Delay every disk sync by this time; 0 ends the fault.
    SlowSyncs { millis: u32 },
    /// While this is on, no disk sync returns.
    StickSyncs(bool),
    /// While this is on, every disk sync fails with an I/O error.
    FailSyncs(bool),
    /// While this is on, no file can grow, as on a full disk.
    FillDisk(bool),
    /// While this is on, nothing can be written, as on a read-only disk.
    LockDisk(bool),
    /// Speed of the clocks, in thousandths of real time.
    ClockRate { permille: u32 },
    /// Stop the clocks.
    ClockFreeze,
    /// Run the clocks at normal speed.
    ClockRun,
    /// Move the wall clock forwards, or backwards if negative.
    ClockJump { millis: i64 },
    /// Advance stopped clocks by this number of ticks.
    Tick { count: u32 },
    /// Set a fixed election timeout in ticks; 0 makes it random again.
    Timers { ticks: u32 },
    /// Start an election now.
    Campaign,
    /// Exit when this failpoint is reached for the `hits`-th time.
    CrashAt { point: String, hits: u64 },
    /// Lose the disk's power when this failpoint is reached for the `hits`-th time.
    LosePowerAt { point: String, hits: u64, seed: u64 },
    /// Lose the disk's power now. The seed determines which writes are lost.
    LosePower { seed: u64 },
    /// Cancel `CrashAt` and `LosePowerAt`.
    Disarm,
}

impl fmt::Display for Order {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let switch = |on: &bool| if *on { "on" } else { "off" };
        match self {
            Self::SlowSyncs { millis } => write!(f, "slow-syncs {millis}"),
            Self::StickSyncs(on) => write!(f, "stick-syncs {}", switch(on)),
            Self::FailSyncs(on) => write!(f, "fail-syncs {}", switch(on)),
            Self::FillDisk(on) => write!(f, "fill-disk {}", switch(on)),
            Self::LockDisk(on) => write!(f, "lock-disk {}", switch(on)),
            Self::ClockRate { permille } => write!(f, "clock-rate {permille}"),
            Self::ClockFreeze => f.write_str("clock-freeze"),
            Self::ClockRun => f.write_str("clock-run"),
            Self::ClockJump { millis } => write!(f, "clock-jump {millis}"),
            Self::Tick { count } => write!(f, "tick {count}"),
            Self::Timers { ticks } => write!(f, "timers {ticks}"),
            Self::Campaign => f.write_str("campaign"),
            Self::CrashAt { point, hits } => write!(f, "crash-at {point} {hits}"),
            Self::LosePowerAt { point, hits, seed } => {
                write!(f, "lose-power-at {point} {hits} {seed}")
            }
            Self::LosePower { seed } => write!(f, "lose-power {seed}"),
            Self::Disarm => f.write_str("disarm"),
        }
    }
}

/// Returns the order that begins a fault of a disk or clock; `None` for other faults.
pub fn order_to_begin(fault: Fault) -> Option<Order> {
    match fault {
        Fault::SlowSync { millis, .. } => Some(Order::SlowSyncs { millis }),
        Fault::StuckSync { .. } => Some(Order::StickSyncs(true)),
        Fault::FailingSync { .. } => Some(Order::FailSyncs(true)),
        Fault::FullDisk { .. } => Some(Order::FillDisk(true)),
        Fault::ReadOnlyDisk { .. } => Some(Order::LockDisk(true)),
        Fault::DriftingClock { permille, .. } => Some(Order::ClockRate { permille }),
        Fault::FrozenClock { .. } => Some(Order::ClockFreeze),
        // Faults of processes and links act from outside.
        _ => None,
    }
}

/// Returns the order that ends a fault of a disk or clock; `None` for other faults.
pub fn order_to_end(fault: Fault) -> Option<Order> {
    match fault {
        Fault::SlowSync { .. } => Some(Order::SlowSyncs { millis: 0 }),
        Fault::StuckSync { .. } => Some(Order::StickSyncs(false)),
        Fault::FailingSync { .. } => Some(Order::FailSyncs(false)),
        Fault::FullDisk { .. } => Some(Order::FillDisk(false)),
        Fault::ReadOnlyDisk { .. } => Some(Order::LockDisk(false)),
        Fault::DriftingClock { .. } | Fault::FrozenClock { .. } => Some(Order::ClockRun),
        // Faults of processes and links act from outside.
        _ => None,
    }
}

/// Gives an order to a running member. If the member ends without a reply, the order counts as
/// carried out.
///
/// # Errors
/// No process listens, the member refuses, or it does not reply within `reply_timeout`
/// (`TimedOut`). After a timeout the order stays in the socket and is carried out when the member
/// runs again.
pub async fn send_order(socket: &Path, order: &Order, reply_timeout: Duration) -> io::Result<()> {
    let member = connect(socket).await?;
    let reply = timeout(reply_timeout, send(member, order)).await;
    reply.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))
}

/// Like [`send_order`], for a member that may still be starting: waits until it listens, or until
/// `process_end` is cancelled. The order is not meant for the next process.
///
/// # Errors
/// Those of [`send_order`].
pub async fn send_order_when_ready(
    socket: &Path,
    order: &Order,
    reply_timeout: Duration,
    process_end: &CancellationToken,
) -> io::Result<()> {
    use io::ErrorKind::{BrokenPipe, ConnectionRefused, ConnectionReset, NotFound, ResourceBusy};
    let deadline = Instant::now() + START_DEADLINE;
    loop {
        match send_order(socket, order, reply_timeout).await {
            // The socket does not exist yet or belongs to the previous process, which can end
            // before it has read the order. Or the member is still reading its disk.
            Err(error)
                if matches!(
                    error.kind(),
                    NotFound | ConnectionRefused | ConnectionReset | BrokenPipe | ResourceBusy
                ) && Instant::now() < deadline =>
            {
                if process_end.run_until_cancelled(sleep(RETRY)).await.is_none() {
                    return Err(error);
                }
            }
            result => return result,
        }
    }
}

pub(crate) async fn connect(socket: &Path) -> io::Result<UnixStream> {
    let (path, _directory) = short_path(socket)?;
    UnixStream::connect(path).await
}

/// The path in a socket's address has at most about 100 bytes. On Linux, the directory in a longer
/// path is replaced by the number of the returned descriptor. A member binds its socket in the same
/// way.
pub(crate) fn short_path(socket: &Path) -> io::Result<(std::path::PathBuf, Option<std::fs::File>)> {
    let is_long = cfg!(target_os = "linux") && SocketAddr::from_pathname(socket).is_err();
    let (true, Some(directory), Some(name)) = (is_long, socket.parent(), socket.file_name()) else {
        return Ok((socket.to_owned(), None));
    };
    let directory = std::fs::File::open(directory)?;
    let short = format!("/proc/self/fd/{}/{}", directory.as_raw_fd(), name.display());
    Ok((short.into(), Some(directory)))
}

async fn send(mut member: UnixStream, order: &Order) -> io::Result<()> {
    member.write_all(format!("{order}\n").as_bytes()).await?;
    let mut answer = String::new();
    match BufReader::new(member).read_line(&mut answer).await {
        Ok(_) => {
            let kind = match ControlAnswer::parse(&answer) {
                ControlAnswer::Done => return Ok(()),
                ControlAnswer::NotBegun => io::ErrorKind::ResourceBusy,
                ControlAnswer::Refused => io::ErrorKind::Other,
            };
            Err(io::Error::new(kind, format!("`{order}` was refused: {}", answer.trim())))
        }
        Err(error) if error.kind() == io::ErrorKind::ConnectionReset => Ok(()),
        Err(error) => Err(error),
    }
}

/// Appends an order to those that a member carries out at its next start.
///
/// # Errors
/// The file cannot be written.
pub fn add_start_order(socket: &Path, order: &Order) -> io::Result<()> {
    let mut path = socket.as_os_str().to_owned();
    path.push(".start");
    // A member that never ran has no directory yet.
    std::fs::create_dir_all(socket.parent().unwrap_or(socket))?;
    let mut file = std::fs::OpenOptions::new().create(true).append(true).open(path)?;
    writeln!(file, "{order}")
}

#[cfg(test)]
mod tests {
    use super::*;

    const REPLY: Duration = Duration::from_secs(5);

    #[test]
    fn each_fault_of_a_disk_or_a_clock_has_its_orders() {
        use lab_protocol::{FAULT_KINDS, FaultPlace, MakeFault, MemberNo};
        for kind in FAULT_KINDS {
            let MakeFault::Member(make) = kind.make else { continue };
            let fault = make(MemberNo(1), [1, 1]);
            let is_inside = matches!(fault.place(), FaultPlace::Disk(_) | FaultPlace::Clock(_));
            assert_eq!(order_to_begin(fault).is_some(), is_inside, "order_to_begin({fault:?})");
            assert_eq!(order_to_end(fault).is_some(), is_inside, "order_to_end({fault:?})");
        }
    }

    #[test]
    fn orders_are_written_as_the_member_reads_them() {
        let point = "log-written".to_owned();
        let at = Order::LosePowerAt { point: point.clone(), hits: 2, seed: 3 };
        assert_eq!(at.to_string(), "lose-power-at log-written 2 3");
        assert_eq!(Order::CrashAt { point, hits: 1 }.to_string(), "crash-at log-written 1");
        assert_eq!(Order::StickSyncs(true).to_string(), "stick-syncs on");
        assert_eq!(Order::ClockJump { millis: -5 }.to_string(), "clock-jump -5");
    }

    #[test]
    fn orders_for_the_next_start_are_appended() {
        let dir = tempfile::tempdir().expect("a directory");
        let socket = dir.path().join("m1").join("control");
        add_start_order(&socket, &Order::SlowSyncs { millis: 5 }).expect("written");
        add_start_order(&socket, &Order::Disarm).expect("written");
        let orders = std::fs::read_to_string(dir.path().join("m1/control.start")).expect("there");
        assert_eq!(orders, "slow-syncs 5\ndisarm\n");
    }

    #[tokio::test]
    async fn a_refusal_is_an_error_but_an_exit_without_a_reply_is_not() {
        let dir = tempfile::tempdir().expect("a directory");
        // The lab's directory may have a longer path than a socket's address.
        let deep = dir.path().join("d".repeat(if cfg!(target_os = "linux") { 120 } else { 1 }));
        std::fs::create_dir(&deep).expect("made");
        let short = dir.path().join("short");
        std::os::unix::fs::symlink(&deep, &short).expect("linked");
        let listener = tokio::net::UnixListener::bind(short.join("control")).expect("bound");
        let socket = deep.join("control");
        let mut serving = tokio::task::JoinSet::new();
        serving.spawn(async move {
            for answer in ["ok\n", "error: no\n", ""] {
                let (mut stream, _) = listener.accept().await.expect("a connection");
                let mut line = String::new();
                BufReader::new(&mut stream).read_line(&mut line).await.expect("an order");
                assert_eq!(line, "disarm\n");
                stream.write_all(answer.as_bytes()).await.expect("answered");
            }
        });
        send_order(&socket, &Order::Disarm, REPLY).await.expect("taken");
        let error = send_order(&socket, &Order::Disarm, REPLY).await.expect_err("refused");
        assert!(error.to_string().contains("error: no"), "{error}");
        send_order(&socket, &Order::Disarm, REPLY).await.expect("an exit counts as a reply");
        serving.join_next().await.expect("served").expect("no panic");
        send_order(&socket, &Order::Disarm, REPLY).await.expect_err("no process listens");
    }
}
