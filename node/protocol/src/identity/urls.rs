//! URLs in the form that etcd accepts: scheme, host and port, or the path of a Unix socket.
//!
//! Ids are hashes of the URLs' text, so a URL is kept as typed. As in Go, only the scheme is
//! changed to lower case.
//!
//! Source: etcd-io/etcd `client/pkg/types/urls.go`.

use std::fmt;
use std::net::IpAddr;

/// `http://host:port`, `https://host:port`, `unix://path` or `unixs://path`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Url {
    text: String,
    /// Offsets of the start and the end of the host in `text`.
    host: (usize, usize),
    /// Offset of the end of the port or path in `text`.
    end: usize,
    port: u16,
}

/// Why a text is not a valid URL.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum UrlError {
    /// Unknown scheme.
    #[error("URL scheme must be http, https, unix, or unixs: {0}")]
    Scheme(String),
    /// Missing host or port.
    #[error("URL address does not have the form \"host:port\": {0}")]
    Address(String),
    /// The port is not a number below 65536.
    #[error("URL port must be a number from 0 to 65535: {0}")]
    Port(String),
    /// There is a path after the port.
    #[error("URL must not contain a path: {0}")]
    Path(String),
}

impl Url {
    /// Parses one URL; ignores surrounding spaces.
    pub fn parse(text: &str) -> Result<Self, UrlError> {
        let text = text.trim();
        let owned = || text.to_owned();
        let (scheme, rest) = text.split_once("://").ok_or_else(|| UrlError::Scheme(owned()))?;
        let (scheme, host_at) = (scheme.to_ascii_lowercase(), scheme.len() + 3);
        // Go accepts a query, a fragment and a user, and etcd ignores them.
        let place = rest.split(['?', '#']).next().unwrap_or_default();
        let url = |host, port| Self {
            text: format!("{scheme}://{rest}"),
            host,
            end: host_at + place.len(),
            port,
        };
        match &*scheme {
            "http" | "https" => {}
            "unix" | "unixs" if place.is_empty() => return Err(UrlError::Address(owned())),
            "unix" | "unixs" => {
                // The name of the file, up to a colon, is the host of a certificate.
                let name_at = place.rfind('/').map_or(0, |slash| slash + 1);
                let name_end = place[name_at..].find(':').map_or(place.len(), |at| name_at + at);
                return Ok(url((host_at + name_at, host_at + name_end), 0));
            }
            _ => return Err(UrlError::Scheme(owned())),
        }
        let address = place.split('/').next().unwrap_or_default();
        let user_bytes = address.rfind('@').map_or(0, |at| at + 1);
        let host_and_port = address[user_bytes..].rsplit_once(':');
        let (host, port) = host_and_port.ok_or_else(|| UrlError::Address(owned()))?;
        let bracketed = host.starts_with('[') && host.ends_with(']') && host.len() > 2;
        let plain = !host.contains([':', '[', ']', ' ']);
        if port.is_empty() || !(bracketed || plain) {
            return Err(UrlError::Address(owned()));
        }
        if address.len() != place.len() {
            return Err(UrlError::Path(owned()));
        }
        // `parse` alone would also accept a plus sign.
        let has_only_digits = port.bytes().all(|byte| byte.is_ascii_digit());
        let port: u16 =
            port.parse().ok().filter(|_| has_only_digits).ok_or_else(|| UrlError::Port(owned()))?;
        Ok(url((host_at + user_bytes, host_at + user_bytes + host.len()), port))
    }

    /// Parses a comma-separated list and keeps its order.
    pub fn parse_list(text: &str) -> Result<Vec<Self>, UrlError> {
        text.split(',').map(Self::parse).collect()
    }

    /// Parses the valid ones of `texts`, and leaves out the others.
    pub fn parse_valid(texts: &[String]) -> Vec<Self> {
        texts.iter().filter_map(|text| Self::parse(text).ok()).collect()
    }

    /// Returns the URL as typed.
    pub fn as_str(&self) -> &str {
        &self.text
    }

    /// Returns the host without brackets; an empty host means all addresses.
    pub fn host(&self) -> &str {
        self.text[self.host.0..self.host.1].trim_start_matches('[').trim_end_matches(']')
    }

    /// Returns `host:port`, as typed.
    pub fn authority(&self) -> &str {
        &self.text[self.host.0..self.end]
    }

    /// Returns the path of the file, if this is the URL of a Unix socket.
    pub fn socket_path(&self) -> Option<&str> {
        let (scheme, path) = self.text[..self.end].split_once("://")?;
        scheme.starts_with("unix").then_some(path)
    }

    /// Returns the port.
    pub fn port(&self) -> u16 {
        self.port
    }

    /// Whether the scheme is `https` or `unixs`.
    pub fn is_https(&self) -> bool {
        self.text.starts_with("https:") || self.text.starts_with("unixs:")
    }

    /// Whether both URLs have the same host and port. Their schemes can differ, and all wildcards
    /// are the same host.
    pub fn has_address_of(&self, other: &Self) -> bool {
        if self.socket_path().is_some() || other.socket_path().is_some() {
            return self.socket_path() == other.socket_path();
        }
        let are_wildcards = self.is_wildcard() && other.is_wildcard();
        (are_wildcards || self.host() == other.host()) && self.port == other.port
    }

    /// Whether the host means all addresses of the machine: `0.0.0.0`, `[::]`, or no host.
    pub fn is_wildcard(&self) -> bool {
        let is_unspecified = self.host().parse().is_ok_and(|it: IpAddr| it.is_unspecified());
        self.socket_path().is_none() && (self.host().is_empty() || is_unspecified)
    }

    /// Whether only this machine can reach it: a loopback address, or a Unix socket.
    pub fn is_loopback(&self) -> bool {
        self.host() == "localhost"
            || self.socket_path().is_some()
            || self.host().parse::<IpAddr>().is_ok_and(|address| address.is_loopback())
    }
}

impl fmt::Display for Url {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

/// Returns the URLs as a comma-separated list.
pub fn join(urls: &[Url]) -> String {
    urls.iter().map(Url::as_str).collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_is_split_into_its_parts() {
        for (text, host, port, loopback) in [
            ("http://localhost:2379", "localhost", 2379, true),
            ("http://127.0.0.1:1", "127.0.0.1", 1, true),
            ("http://[::1]:2380", "::1", 2380, true),
            ("http://10.0.0.5:2380", "10.0.0.5", 2380, false),
            ("https://m1.test:2380", "m1.test", 2380, false),
            ("http://:2379", "", 2379, false),
            ("http://me:pw@m1.test:2380?a=/b#c", "m1.test", 2380, false),
            ("unix://member.sock:0", "member.sock", 0, true),
            ("unixs:///run/m1", "m1", 0, true),
        ] {
            let url = Url::parse(text).expect(text);
            let seen = (url.as_str(), url.host(), url.port(), url.is_loopback());
            assert_eq!(seen, (text, host, port, loopback));
        }
    }

    #[test]
    fn the_scheme_is_read_as_in_go() {
        let parse = |text| Url::parse(text).expect(text);
        assert_eq!(parse("HTTPS://M1:2380"), parse("https://M1:2380"));
        assert_eq!(parse("UNIX://member.sock:0").socket_path(), Some("member.sock:0"));
        assert_eq!(parse("unixs:///run/m1").socket_path(), Some("/run/m1"));
        assert_eq!(parse("http://unix:1").socket_path(), None);
    }

    #[test]
    fn invalid_urls_are_errors() {
        type Why = fn(String) -> UrlError;
        let cases: [(&str, Why); 10] = [
            ("", UrlError::Scheme),
            ("localhost:2379", UrlError::Scheme),
            ("ftp://h:1", UrlError::Scheme),
            ("unix://", UrlError::Address),
            ("http://h", UrlError::Address),
            ("http://h:", UrlError::Address),
            ("http://::1:80", UrlError::Address),
            ("http://h:80/", UrlError::Path),
            ("http://h:99999", UrlError::Port),
            ("http://h:+80", UrlError::Port),
        ];
        for (text, expected) in cases {
            assert_eq!(Url::parse(text), Err(expected(text.to_owned())), "{text}");
        }
        assert!(Url::parse_list("http://a:1,http://b:2").is_ok());
        assert!(Url::parse_list("http://a:1,").is_err());
    }
}
