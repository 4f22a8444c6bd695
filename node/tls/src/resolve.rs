//! Compares lists of URLs by the addresses that their hosts have. It asks the system's resolver, so
//! the simulation does not use it.
//!
//! Source: etcd-io/etcd `pkg/netutil/netutil.go`, `URLStringsEqual`.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{IpAddr, ToSocketAddrs};
use std::time::{Duration, Instant};

use node_protocol::identity::urls::Url;

/// Time for which a name that does not resolve is tried again. Same as in etcd.
const RESOLVE_TIMEOUT: Duration = Duration::from_secs(30);

/// Time between two attempts. Same as in etcd.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// The addresses of each host that has resolved.
type Addresses<'a> = BTreeMap<&'a str, BTreeSet<IpAddr>>;

/// Returns the position of the first of `lists` that means the same addresses as `urls`.
///
/// If there is none and a name does not resolve, blocks and tries again for up to 30 s: the name of
/// a new machine or pod can appear late. `report` receives such a name before each wait.
pub fn find_same_urls(
    urls: &[Url],
    lists: &[Vec<Url>],
    mut report: impl FnMut(&str, &io::Error),
) -> Option<usize> {
    let started = Instant::now();
    // If schemes or ports differ, no address can make a list equal.
    let can_be_same = |list: &&Vec<Url>| can_pair(urls, list, has_same_service);
    let candidates: Vec<&Url> = lists.iter().filter(can_be_same).flatten().collect();
    if candidates.is_empty() {
        return None;
    }
    let with_hosts = urls.iter().chain(candidates).filter(|url| url.socket_path().is_none());
    let hosts: BTreeSet<&str> = with_hosts.map(Url::host).collect();
    loop {
        let (mut addresses, mut failures) = (Addresses::new(), Vec::new());
        for &host in &hosts {
            match (host, 0).to_socket_addrs() {
                Ok(found) => {
                    addresses.insert(host, found.map(|it| it.ip().to_canonical()).collect());
                }
                Err(error) => failures.push((host, error)),
            }
        }
        let found = lists.iter().position(|list| are_same(urls, list, &addresses));
        if found.is_some() || failures.is_empty() || started.elapsed() >= RESOLVE_TIMEOUT {
            return found;
        }
        for (host, error) in &failures {
            report(host, error);
        }
        std::thread::sleep(RETRY_INTERVAL);
    }
}

fn are_same(left: &[Url], right: &[Url], addresses: &Addresses<'_>) -> bool {
    can_pair(left, right, |one, other| {
        let both = addresses.get(one.host()).zip(addresses.get(other.host()));
        let share_address = both.is_some_and(|(one, other)| !one.is_disjoint(other));
        has_same_service(one, other) && (one.host() == other.host() || share_address)
    })
}

/// Whether the lists have the same length, and each URL matches a URL of the other list.
fn can_pair(left: &[Url], right: &[Url], matches: impl Fn(&Url, &Url) -> bool) -> bool {
    let covers = |all: &[Url], by: &[Url]| all.iter().all(|a| by.iter().any(|b| matches(a, b)));
    left.len() == right.len() && covers(left, right) && covers(right, left)
}

fn has_same_service(one: &Url, other: &Url) -> bool {
    one.port() == other.port()
        && one.is_https() == other.is_https()
        && one.socket_path() == other.socket_path()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn urls_are_the_same_if_their_hosts_share_an_address() {
        let set = |list: &[&str]| list.iter().map(|text| text.parse().unwrap()).collect();
        let addresses = Addresses::from([
            ("a", set(&["10.0.0.1", "fd00::1"])),
            ("b", set(&["10.0.0.2"])),
            ("10.0.0.1", set(&["10.0.0.1"])),
            ("fd00::1", set(&["fd00::1"])),
        ]);
        for (left, right, expected) in [
            ("http://a:1", "http://10.0.0.1:1", true),
            ("http://a:1", "http://[fd00::1]:1", true),
            ("http://a:1,http://unknown:1", "http://unknown:1,http://10.0.0.1:1", true),
            ("http://a:1", "http://b:1", false),
            ("http://a:1", "http://unknown:1", false),
            ("http://a:1", "http://10.0.0.1:2", false),
            ("http://a:1", "https://10.0.0.1:1", false),
            ("http://a:1", "http://a:1,http://10.0.0.1:1", false),
            ("http://a:1,http://10.0.0.1:1", "http://a:1,http://b:1", false),
        ] {
            let [one, other] = [left, right].map(|text| Url::parse_list(text).unwrap());
            assert_eq!(are_same(&one, &other, &addresses), expected, "{left} and {right}");
        }
    }
}
