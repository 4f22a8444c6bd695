//! The addresses of simulated members. They are reserved for tests and documentation (RFC 2606 and
//! RFC 5737), so a line that is copied into a real shell reaches no server.

use lab_core::terminal::MemberAddresses;
use lab_protocol::MemberNo;

pub(crate) fn addresses(member: MemberNo) -> MemberAddresses {
    MemberAddresses {
        member,
        client_url: format!("http://192.0.2.{}:2379", member.0),
        peer_url: format!("http://{member}.test:2380"),
        listen_peer_url: format!("http://192.0.2.{}:2380", member.0),
    }
}

/// Returns the index of the member that has this endpoint for clients.
pub(crate) fn index_at_endpoint(endpoint: &str) -> Option<usize> {
    index_between(endpoint, "192.0.2.", ":2379")
}

/// Returns the index of the member that has this peer URL.
pub(crate) fn index_at_peer_url(url: &str) -> Option<usize> {
    index_between(url, "m", ".test:2380").or_else(|| index_between(url, "192.0.2.", ":2380"))
}

fn index_between(url: &str, before: &str, after: &str) -> Option<usize> {
    let address = url.strip_prefix("http://").unwrap_or(url);
    match address.strip_prefix(before)?.strip_suffix(after)?.as_bytes() {
        [digit @ b'1'..=b'9'] => Some(usize::from(digit - b'1')),
        _ => None,
    }
}
