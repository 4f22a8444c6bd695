//! Finds free ports for members.

use std::net::TcpListener;
use std::sync::atomic::{AtomicU32, Ordering};

const FIRST: u16 = 14_000;
const COUNT: u16 = 18_000;

/// Distance between the first ports of two processes with consecutive ids.
const SPACING: u32 = 6_877;

/// Returns free ports. A process gets each port only once. The ports are outside the ephemeral port
/// range, from which outgoing connections get their ports. So a port stays free while its member is
/// down.
///
/// # Panics
/// If this process has tried all ports.
pub fn free_ports(count: usize) -> Vec<u16> {
    static NEXT: AtomicU32 = AtomicU32::new(0);
    let candidates = std::iter::repeat_with(|| {
        let step = NEXT.fetch_add(1, Ordering::Relaxed);
        candidate(std::process::id(), step).expect("there are ports left")
    });
    let is_free = |port: &u16| TcpListener::bind(("127.0.0.1", *port)).is_ok();
    candidates.filter(is_free).take(count).collect()
}

/// Returns the port that a process tries after `step` others; `None` after all ports. Processes
/// that run at the same time begin at ports that are far apart, even if their ids are close.
fn candidate(process: u32, step: u32) -> Option<u16> {
    let count = u32::from(COUNT);
    let offset = (process % count * SPACING + step) % count;
    (step < count).then(|| FIRST + u16::try_from(offset).expect("it is below `COUNT`"))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn a_process_tries_each_port_once() {
        for process in [1, 17_999, u32::MAX] {
            let tried: BTreeSet<_> = (0..u32::from(COUNT)).map(|n| candidate(process, n)).collect();
            assert_eq!(tried, (FIRST..FIRST + COUNT).map(Some).collect());
            assert_eq!(candidate(process, u32::from(COUNT)), None);
        }
    }
}
