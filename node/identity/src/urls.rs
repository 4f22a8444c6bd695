//! URLs in the form that etcd accepts: scheme, host and port, without a path.
//!
//! Ids are hashes of the URLs' text, so a URL is kept as typed and never normalised.
//!
//! Source: etcd-io/etcd `client/pkg/types/urls.go`.

use std::fmt;

/// `http://host:port` or `https://host:port`, as typed.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Url {
    text: String,
    /// Offset of the host in `text`.
    host_at: usize,
    /// Offset of the colon before the port in `text`.
    colon_at: usize,
    port: u16,
}

/// Why a text is not a valid URL.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum UrlError {
    /// Unknown scheme.
    #[error("URL scheme must be http, https, unix, or unixs: {0}")]
    Scheme(String),
    /// A scheme that etcd supports and this version does not.
    #[error("URL scheme is not served by this version, use http or https: {0}")]
    NotServed(String),
    /// Missing host or port.
    #[error("URL address does not have the form \"host:port\": {0}")]
    Address(String),
    /// The port is not a number below 65536.
    #[error("URL port must be a number from 0 to 65535: {0}")]
    Port(String),
    /// There is a path or a query after the port.
    #[error("URL must not contain a path: {0}")]
    Path(String),
}

impl Url {
    /// Parses one URL; ignores surrounding spaces.
    pub fn parse(text: &str) -> Result<Self, UrlError> {
        let text = text.trim();
        let owned = || text.to_owned();
        let (scheme, rest) = text.split_once("://").ok_or_else(|| UrlError::Scheme(owned()))?;
        match scheme {
            "http" | "https" => {}
            "unix" | "unixs" => return Err(UrlError::NotServed(owned())),
            _ => return Err(UrlError::Scheme(owned())),
        }
        let address = rest.split(['/', '?', '#']).next().unwrap_or_default();
        let (host, port) = address.rsplit_once(':').ok_or_else(|| UrlError::Address(owned()))?;
        let bracketed = host.starts_with('[') && host.ends_with(']') && host.len() > 2;
        let plain = !host.contains([':', '[', ']', '@', ' ']);
        if port.is_empty() || !(bracketed || plain) {
            return Err(UrlError::Address(owned()));
        }
        if address.len() != rest.len() {
            return Err(UrlError::Path(owned()));
        }
        // `parse` alone would also accept a plus sign.
        let has_only_digits = port.bytes().all(|byte| byte.is_ascii_digit());
        let port: u16 =
            port.parse().ok().filter(|_| has_only_digits).ok_or_else(|| UrlError::Port(owned()))?;
        let host_at = scheme.len() + 3;
        Ok(Self { text: text.to_owned(), host_at, colon_at: host_at + host.len(), port })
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
        self.text[self.host_at..self.colon_at].trim_start_matches('[').trim_end_matches(']')
    }

    /// Returns `host:port`, as typed.
    pub fn authority(&self) -> &str {
        &self.text[self.host_at..]
    }

    /// Returns the port.
    pub fn port(&self) -> u16 {
        self.port
    }

    /// Whether the scheme is `https`.
    pub fn is_https(&self) -> bool {
        self.text.starts_with("https:")
    }

    /// Whether both URLs have the same host and port. Their schemes can differ, and all wildcards
    /// are the same host.
    pub fn has_address_of(&self, other: &Self) -> bool {
        let are_wildcards = self.is_wildcard() && other.is_wildcard();
        (are_wildcards || self.host() == other.host()) && self.port == other.port
    }

    /// Whether the host means all addresses of the machine: `0.0.0.0`, `[::]`, or no host.
    pub fn is_wildcard(&self) -> bool {
        self.host().is_empty()
            || self.host().parse::<std::net::IpAddr>().is_ok_and(|address| address.is_unspecified())
    }

    /// Whether the host is a loopback address, which only this machine can reach.
    pub fn is_loopback(&self) -> bool {
        self.host() == "localhost"
            || self.host().parse::<std::net::IpAddr>().is_ok_and(|address| address.is_loopback())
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
        ] {
            let url = Url::parse(text).expect(text);
            let seen = (url.as_str(), url.host(), url.port(), url.is_loopback());
            assert_eq!(seen, (text, host, port, loopback));
        }
    }

    #[test]
    fn invalid_urls_are_errors() {
        type Why = fn(String) -> UrlError;
        let cases: [(&str, Why); 10] = [
            ("", UrlError::Scheme),
            ("localhost:2379", UrlError::Scheme),
            ("ftp://h:1", UrlError::Scheme),
            ("unix://h:1", UrlError::NotServed),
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
