//! Socket options with which the kernel closes a connection to a machine that has vanished.
//!
//! A machine that loses power or its cable does not close its connections. Without these options a
//! quiet connection to it stays open for ever, and a busy one for about 15 minutes. The kernel of a
//! paused or busy process still answers, so a slow peer is not taken for a vanished one.

use std::io;
use std::time::Duration;

use rustix::net::sockopt;
use tokio::net::TcpStream;

/// Time without traffic before the first keepalive probe, and the time between two probes.
const PROBE_INTERVAL: Duration = Duration::from_secs(1);

/// Number of probes without an answer after which a quiet connection is closed.
const PROBES: u32 = 3;

/// Time after which a connection with unacknowledged data is closed. The first data can be written
/// just before the last probe fails, so a vanished peer is detected after at most twice this time.
#[cfg(target_os = "linux")]
const UNACKNOWLEDGED_MILLIS: u32 = 4_000;

/// Closes the connection if it is quiet and the other machine does not answer.
pub(super) fn probe_when_quiet(socket: &TcpStream) -> io::Result<()> {
    sockopt::set_socket_keepalive(socket, true)?;
    sockopt::set_tcp_keepidle(socket, PROBE_INTERVAL)?;
    sockopt::set_tcp_keepintvl(socket, PROBE_INTERVAL)?;
    Ok(sockopt::set_tcp_keepcnt(socket, PROBES)?)
}

/// Closes the connection if sent data is not acknowledged. Linux then also closes it if the
/// receiver's buffer stays full for this time. Other systems do not have the option.
pub(super) fn limit_unacknowledged_time(socket: &TcpStream) -> io::Result<()> {
    #[cfg(target_os = "linux")]
    sockopt::set_tcp_user_timeout(socket, UNACKNOWLEDGED_MILLIS)?;
    #[cfg(not(target_os = "linux"))]
    let _ = socket;
    Ok(())
}
