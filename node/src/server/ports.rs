//! Opens the ports of a member. This happens before anything is written to the disk, so a port that
//! is in use leaves no data behind.

use std::net::TcpListener;

use node_identity::urls::Url;

use super::error::ServerError;
use crate::api;
use node_service::config::Config;

/// The listening sockets, by purpose.
pub(super) struct Ports {
    pub(super) clients: Vec<TcpListener>,
    pub(super) peers: Vec<TcpListener>,
    pub(super) metrics: Vec<TcpListener>,
    /// Each socket with the `host:port` of its URL. Requests can have this value in the header
    /// `Host`.
    pub(super) telemetry: Vec<(TcpListener, String)>,
}

impl Ports {
    /// Binds all configured ports.
    pub(super) fn bind(config: &Config) -> Result<Self, ServerError> {
        let all = |urls: &[Url], flag| {
            urls.iter().map(|url| api::bind(url, flag)).collect::<Result<Vec<_>, _>>()
        };
        let telemetry = all(&config.listen_telemetry_urls, "listen-telemetry-urls")?;
        let hosts = config.listen_telemetry_urls.iter().map(host_of);
        Ok(Self {
            clients: all(&config.listen_client_urls, "listen-client-urls")?,
            peers: all(&config.listen_peer_urls, "listen-peer-urls")?,
            metrics: all(&config.listen_metrics_urls, "listen-metrics-urls")?,
            telemetry: telemetry.into_iter().zip(hosts).collect(),
        })
    }
}

fn host_of(url: &Url) -> String {
    format!("{}:{}", url.host(), url.port())
}
