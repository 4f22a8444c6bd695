//! The names and addresses under which a listener can be reached, each in only one spelling. The
//! owner's listener has only those of loopback.

use std::net::IpAddr;

use axum::http::{HeaderMap, HeaderValue, Uri, header};

/// The names under which a listener answers.
#[derive(Clone, Debug)]
pub struct AllowedHosts {
    hosts: Vec<String>,
    origins: Vec<String>,
}

impl AllowedHosts {
    /// Returns the names of loopback with this port.
    pub fn loopback(port: u16) -> Self {
        let names = ["localhost", "127.0.0.1", "[::1]"];
        Self::of_origins(names.map(|name| format!("http://{name}:{port}")).into())
    }

    /// Returns the names of these origins, such as `https://class.example.org`.
    pub(super) fn of_origins(origins: Vec<String>) -> Self {
        let hosts =
            origins.iter().filter_map(|origin| Some(origin.split_once("://")?.1.to_owned()));
        let hosts = hosts.collect();
        Self { hosts, origins }
    }

    /// Whether a request names this lab and no other host. A request can name a host in its `Host`
    /// header and in its URI (in an absolute target, or with HTTP/2). At least one of them must be
    /// present, and each that is present must be ours.
    pub fn names_us(&self, headers: &HeaderMap, uri: &Uri) -> bool {
        let mut hosts = headers.get_all(header::HOST).iter();
        let host = hosts.next();
        if hosts.next().is_some() {
            return false;
        }
        let authority = uri.authority().map(|authority| authority.as_str().as_bytes());
        let ours = |name: &[u8]| self.hosts.iter().any(|own| own.as_bytes() == name);
        match (host.map(HeaderValue::as_bytes), authority) {
            (Some(host), Some(authority)) => ours(host) && ours(authority),
            (Some(name), None) | (None, Some(name)) => ours(name),
            (None, None) => false,
        }
    }

    /// Classifies a request by its `Origin` header.
    pub(super) fn origin(&self, headers: &HeaderMap) -> Origin {
        let mut origins = headers.get_all(header::ORIGIN).iter();
        match (origins.next(), origins.next()) {
            (None, _) => Origin::Absent,
            (Some(origin), None) => {
                let ours = self.origins.iter().any(|own| own.as_bytes() == origin.as_bytes());
                if ours { Origin::Ours } else { Origin::Foreign }
            }
            (Some(_), Some(_)) => Origin::Foreign,
        }
    }
}

/// The origin that a request declares.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Origin {
    /// A page of this lab.
    Ours,
    /// Another page, or one without an origin (`null`).
    Foreign,
    /// No header: a program, or a browser's plain GET.
    Absent,
}

/// Reads an address to listen at.
///
/// # Errors
/// The text is not `localhost`, 127.0.0.1 or ::1. The message says why it is refused.
pub(super) fn loopback_only(host: &str) -> Result<IpAddr, String> {
    let address = match host {
        "localhost" => IpAddr::from([127, 0, 0, 1]),
        text => text
            .trim_start_matches('[')
            .trim_end_matches(']')
            .parse()
            .map_err(|_| format!("`{host}` is not an address; omit --host"))?,
    };
    let known = [IpAddr::from([127, 0, 0, 1]), IpAddr::from([0, 0, 0, 0, 0, 0, 0, 1])];
    if known.contains(&address) {
        Ok(address)
    } else {
        Err(format!(
            "`{host}` can be reached from other machines, and every client of the lab can run and \
             end processes here; use 127.0.0.1 or ::1, and an SSH tunnel from elsewhere; \
             `raft-lab up --class` lets others watch"
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_exact_names_are_ours() {
        let hosts = AllowedHosts::loopback(7070);
        for (host, ours) in [
            ("localhost:7070", true),
            ("127.0.0.1:7070", true),
            ("[::1]:7070", true),
            ("localhost", false),
            ("localhost:", false),
            ("localhost:7071", false),
            ("localhost:70700", false),
            ("localhost:07070", false),
            ("LOCALHOST:7070", false),
            ("localhost.:7070", false),
            ("localhost.evil.example:7070", false),
            ("evil.example", false),
            ("evil.example:7070", false),
            ("127.0.0.1", false),
            ("127.0.0.1.:7070", false),
            ("127.0.0.2:7070", false),
            ("127.1:7070", false),
            ("2130706433:7070", false),
            ("0x7f.0.0.1:7070", false),
            ("0.0.0.0:7070", false),
            ("[::]:7070", false),
            ("::1:7070", false),
            ("[::ffff:127.0.0.1]:7070", false),
            ("[0:0:0:0:0:0:0:1]:7070", false),
            ("user@localhost:7070", false),
            ("localhost:7070, evil.example", false),
            ("", false),
        ] {
            let mut headers = HeaderMap::new();
            headers.insert(header::HOST, host.parse().expect("a value"));
            assert_eq!(hosts.names_us(&headers, &Uri::from_static("/")), ours, "{host}");
            headers.append(header::HOST, "localhost:7070".parse().expect("a value"));
            assert!(!hosts.names_us(&headers, &Uri::from_static("/")), "two hosts");
        }
        let none = HeaderMap::new();
        assert!(!hosts.names_us(&none, &Uri::from_static("/")), "no host at all");
        assert!(hosts.names_us(&none, &Uri::from_static("http://localhost:7070/")));
        assert!(!hosts.names_us(&none, &Uri::from_static("http://evil.example/")));
    }

    #[test]
    fn only_exact_origins_are_ours() {
        let hosts = AllowedHosts::loopback(7070);
        assert_eq!(hosts.origin(&HeaderMap::new()), Origin::Absent);
        for (origin, expected) in [
            ("http://localhost:7070", Origin::Ours),
            ("http://127.0.0.1:7070", Origin::Ours),
            ("http://[::1]:7070", Origin::Ours),
            ("https://localhost:7070", Origin::Foreign),
            ("http://localhost", Origin::Foreign),
            ("http://localhost:7071", Origin::Foreign),
            ("http://localhost:7070/", Origin::Foreign),
            ("http://localhost:7070.evil.example", Origin::Foreign),
            ("http://user@localhost:7070", Origin::Foreign),
            ("http://192.168.1.5:7070", Origin::Foreign),
            ("http://10.0.0.1", Origin::Foreign),
            ("http://127.0.0.2:7070", Origin::Foreign),
            ("null", Origin::Foreign),
            ("", Origin::Foreign),
            ("file://", Origin::Foreign),
            ("HTTP://LOCALHOST:7070", Origin::Foreign),
        ] {
            let mut headers = HeaderMap::new();
            headers.insert(header::ORIGIN, origin.parse().expect("a value"));
            assert_eq!(hosts.origin(&headers), expected, "{origin}");
            headers.append(header::ORIGIN, "http://localhost:7070".parse().expect("a value"));
            assert_eq!(hosts.origin(&headers), Origin::Foreign, "two origins");
        }
    }

    #[test]
    fn only_loopback_is_listened_at() {
        for host in ["127.0.0.1", "localhost", "::1", "[::1]"] {
            assert!(loopback_only(host).is_ok(), "{host}");
        }
        for host in ["0.0.0.0", "::", "192.168.1.5", "127.0.0.2", "example.org", ""] {
            assert!(loopback_only(host).is_err(), "{host}");
        }
    }
}
