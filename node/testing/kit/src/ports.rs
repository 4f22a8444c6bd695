//! Reserves ports for the processes of a test.
//!
//! Tests run in many processes at once. A process reserves a TCP port by binding the UDP port with
//! the same number, and keeps that socket until it ends. So the port stays reserved while its member
//! is down, and connections to it are refused.

use std::net::{Ipv4Addr, UdpSocket};
use std::ops::Range;

/// Below the ports of labs, and below the range from which outgoing connections get theirs.
const PORTS: Range<u16> = 14_000..21_000;

/// Distance between the first ports of two processes with consecutive ids.
const SPACING: usize = 617;

/// Returns ports of 127.0.0.1 that no other test gets while this process runs.
///
/// # Panics
/// If there are not enough free ports.
pub fn free_ports(count: usize) -> Vec<u16> {
    // Each process begins at another port, so that it seldom gets the port of a test that has just
    // ended, to which a last client may still connect.
    let first = std::process::id() as usize % PORTS.len() * SPACING % PORTS.len();
    let candidates = PORTS.cycle().skip(first).take(PORTS.len());
    let ports: Vec<_> = candidates.filter(|port| reserve(*port)).take(count).collect();
    assert_eq!(ports.len(), count, "not enough free ports in {PORTS:?}");
    ports
}

fn reserve(port: u16) -> bool {
    let Ok(reservation) = UdpSocket::bind((Ipv4Addr::LOCALHOST, port)) else { return false };
    // A bound socket that is not listening: a child that another thread starts at this moment has
    // a copy of it for a short time, and a listening copy would keep the member from binding.
    let is_free = tokio::net::TcpSocket::new_v4().is_ok_and(|probe| {
        probe.set_reuseaddr(true).is_ok() && probe.bind((Ipv4Addr::LOCALHOST, port).into()).is_ok()
    });
    if is_free {
        std::mem::forget(reservation);
    }
    is_free
}
