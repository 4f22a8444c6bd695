//! The URLs on which a member listens, the URLs that it advertises, and `--initial-cluster`.
//!
//! Source: etcd-io/etcd `server/embed/config.go`, `pkg/flags/unique_urls.go`.

use node_protocol::identity::urls::{Url, join};

use super::{ConfigError, flags::Flags};

const DEFAULT_CLIENT_URL: &str = "http://localhost:2379";
pub(super) const DEFAULT_PEER_URL: &str = "http://localhost:2380";

/// The validated addresses. [`Config`](super::Config) has the same fields, and describes them.
pub(super) struct Addresses {
    pub(super) listen_client_urls: Vec<Url>,
    pub(super) listen_client_http_urls: Vec<Url>,
    pub(super) advertise_client_urls: Vec<Url>,
    pub(super) listen_peer_urls: Vec<Url>,
    pub(super) initial_advertise_peer_urls: Vec<Url>,
    pub(super) listen_telemetry_urls: Vec<Url>,
    pub(super) listen_metrics_urls: Vec<Url>,
    pub(super) initial_cluster: String,
}

impl Addresses {
    /// Validates the flags that contain URLs.
    pub(super) fn from_flags(flags: &Flags) -> Result<Self, ConfigError> {
        let listen_client_urls = listen_urls(
            "listen-client-urls",
            flags.listen_client_urls.as_deref(),
            DEFAULT_CLIENT_URL,
        )?;
        let advertise_client_urls = advertised_urls(
            "advertise-client-urls",
            flags.advertise_client_urls.as_deref(),
            DEFAULT_CLIENT_URL,
        )?;
        let listen_peer_urls =
            listen_urls("listen-peer-urls", flags.listen_peer_urls.as_deref(), DEFAULT_PEER_URL)?;
        let initial_advertise_peer_urls = advertised_urls(
            "initial-advertise-peer-urls",
            flags.initial_advertise_peer_urls.as_deref(),
            DEFAULT_PEER_URL,
        )?;
        let initial_cluster = flags.initial_cluster.clone().unwrap_or_else(|| {
            let urls = initial_advertise_peer_urls.iter();
            urls.map(|url| format!("{}={url}", flags.name)).collect::<Vec<_>>().join(",")
        });
        Ok(Self {
            listen_metrics_urls: listen_urls(
                "listen-metrics-urls",
                flags.listen_metrics_urls.as_deref(),
                "",
            )?,
            listen_telemetry_urls: telemetry_urls(flags.listen_telemetry_urls.as_deref())?,
            listen_client_http_urls: client_http_urls(
                flags.listen_client_http_urls.as_deref(),
                &listen_client_urls,
            )?,
            listen_client_urls,
            advertise_client_urls,
            listen_peer_urls,
            initial_advertise_peer_urls,
            initial_cluster,
        })
    }

    /// Returns the URLs on which the member listens for clients.
    pub(super) fn for_clients(&self) -> Vec<&Url> {
        self.listen_client_urls.iter().chain(&self.listen_client_http_urls).collect()
    }
}

/// Parses `--listen-client-http-urls`. They must not have the address of one of `grpc_urls`.
fn client_http_urls(given: Option<&str>, grpc_urls: &[Url]) -> Result<Vec<Url>, ConfigError> {
    let urls = listen_urls("listen-client-http-urls", given, "")?;
    match urls.iter().find(|url| grpc_urls.iter().any(|other| other.has_address_of(url))) {
        Some(url) => Err(ConfigError::invalid(format_args!(
            "cannot bind both --listen-client-urls and --listen-client-http-urls on the same url \
             {url}"
        ))),
        None => Ok(urls),
    }
}

/// Parses a list of URLs. As in etcd, an empty text means the default, the result is sorted, and a
/// repeated URL counts once.
fn parse_urls(flag: &str, given: Option<&str>, default: &str) -> Result<Vec<Url>, ConfigError> {
    let text = given.filter(|text| !text.is_empty()).unwrap_or(default);
    if text.is_empty() {
        return Ok(Vec::new());
    }
    let mut urls = Url::parse_list(text).map_err(|why| {
        let expected = "expected http://host:port or https://host:port";
        let why = format!("{why}\n{expected}, several separated by commas");
        ConfigError::value(flag, text, why)
    })?;
    urls.sort();
    urls.dedup();
    Ok(urls)
}

/// Parses URLs to listen on. Their host must be an IP address of this machine, `localhost`, or
/// empty for all addresses.
fn listen_urls(flag: &str, given: Option<&str>, default: &str) -> Result<Vec<Url>, ConfigError> {
    let urls = parse_urls(flag, given, default)?;
    for url in urls.iter().filter(|url| url.socket_path().is_none()) {
        let host = url.host();
        if !host.is_empty() && host != "localhost" && host.parse::<std::net::IpAddr>().is_err() {
            return Err(ConfigError::invalid(format_args!(
                "--{flag}: expected IP in URL for binding ({url})"
            )));
        }
    }
    Ok(urls)
}

/// Parses URLs that are published to others. An empty host is invalid, because no client or peer
/// could connect to it.
fn advertised_urls(
    flag: &str,
    given: Option<&str>,
    default: &str,
) -> Result<Vec<Url>, ConfigError> {
    let urls = parse_urls(flag, given, default)?;
    match urls.iter().find(|url| url.host().is_empty()) {
        Some(url) => {
            Err(ConfigError::invalid(format_args!("--{flag}: unexpected empty host ({url})")))
        }
        None => Ok(urls),
    }
}

/// Parses `--listen-telemetry-urls`. Only loopback addresses are allowed.
fn telemetry_urls(given: Option<&str>) -> Result<Vec<Url>, ConfigError> {
    let urls = listen_urls("listen-telemetry-urls", given, "")?;
    if urls.iter().all(|url| url.is_loopback() && url.as_str().starts_with("http:")) {
        return Ok(urls);
    }
    Err(ConfigError::invalid(format_args!(
        "--listen-telemetry-urls={} is refused: telemetry has no \
         authentication, so it is served on loopback only, without TLS; use http://127.0.0.1:port",
        join(&urls)
    )))
}
