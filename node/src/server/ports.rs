//! Opens the ports of a member, and reads their certificates. The ports are bound before anything is
//! written to the disk, so a port that is in use leaves no data behind.

use std::sync::Arc;

use node_identity::urls::Url;
use tokio::net::TcpListener;

use super::error::{ServerError, system_error};
use crate::api;
use crate::tls::{Acceptor, Callers, Port, TlsContext};
use node_service::config::Config;

/// The listening sockets, and their certificates.
pub(super) struct Ports {
    pub(super) clients: ClientPorts,
    pub(super) peers: Vec<Port>,
    pub(super) client_tls: Arc<TlsContext>,
    pub(super) peer_tls: Arc<TlsContext>,
}

/// The sockets that are not for peers, by purpose.
pub(super) struct ClientPorts {
    /// The ports of `--listen-client-urls`.
    pub(super) api: Vec<Port>,
    /// The ports of `--listen-client-http-urls`.
    pub(super) http: Vec<Port>,
    pub(super) metrics: Vec<Port>,
    /// Each port with the values that requests can have in the header `Host`.
    pub(super) telemetry: Vec<(Port, [String; 3])>,
}

/// A socket for all URLs of a flag that have the same address.
struct BoundAddress<'a> {
    socket: TcpListener,
    urls: Vec<&'a Url>,
}

impl Ports {
    /// Binds all configured ports.
    pub(super) fn bind(config: &Config) -> Result<Self, ServerError> {
        let telemetry = bind_all(&config.listen_telemetry_urls, "listen-telemetry-urls")?;
        let clients = bind_all(&config.listen_client_urls, "listen-client-urls")?;
        let http_clients = bind_all(&config.listen_client_http_urls, "listen-client-http-urls")?;
        let peers = bind_all(&config.listen_peer_urls, "listen-peer-urls")?;
        let metrics = bind_all(&config.listen_metrics_urls, "listen-metrics-urls")?;

        let context = |security, name, urls: &[&Vec<Url>]| {
            let urls: Vec<&Url> = urls.iter().copied().flatten().collect();
            // The same place as in etcd.
            let directory = config.data_dir.join("fixtures").join(name);
            TlsContext::new(security, &config.tls.protocol, &directory, &urls).map(Arc::new)
        };
        let client_urls = [
            &config.listen_client_urls,
            &config.listen_client_http_urls,
            &config.advertise_client_urls,
        ];
        let client_tls = context(&config.tls.clients, "client", &client_urls)?;
        let peer_tls = context(&config.tls.peers, "peer", &[&config.listen_peer_urls])?;
        let clients = ClientPorts {
            api: into_ports(clients, Callers::Clients, &client_tls),
            http: into_ports(http_clients, Callers::Clients, &client_tls),
            metrics: into_ports(metrics, Callers::Clients, &client_tls),
            telemetry: telemetry.into_iter().map(with_hosts).collect::<Result<_, _>>()?,
        };
        let peers = into_ports(peers, Callers::Peers, &peer_tls);
        Ok(Self { clients, peers, client_tls, peer_tls })
    }
}

/// Returns a telemetry port with its accepted values of `Host`.
fn with_hosts(bound: BoundAddress<'_>) -> Result<(Port, [String; 3]), ServerError> {
    let BoundAddress { socket, urls } = bound;
    let port = socket.local_addr().map_err(system_error("listen for telemetry"))?.port();
    let own = format!("{}:{}", urls[0].host(), urls[0].port());
    Ok((socket.into(), [own, format!("127.0.0.1:{port}"), format!("localhost:{port}")]))
}

/// Binds each address once. An http URL and an https URL with the same address share the socket.
fn bind_all<'a>(urls: &'a [Url], flag: &'static str) -> Result<Vec<BoundAddress<'a>>, ServerError> {
    let mut bound: Vec<BoundAddress<'_>> = Vec::new();
    for url in urls {
        if let Some(same) = bound.iter_mut().find(|other| other.urls[0].has_address_of(url)) {
            same.urls.push(url);
            continue;
        }
        let socket = api::bind(url, flag)?;
        let socket = TcpListener::from_std(socket).map_err(system_error("listen on a port"))?;
        bound.push(BoundAddress { socket, urls: vec![url] });
    }
    Ok(bound)
}

fn into_ports(bound: Vec<BoundAddress<'_>>, callers: Callers, tls: &Arc<TlsContext>) -> Vec<Port> {
    let into_port = |BoundAddress { socket, urls }: BoundAddress<'_>| {
        let has_http = urls.iter().any(|url| !url.is_https());
        let tls = urls.iter().any(|url| url.is_https()).then(|| tls.clone());
        Port { socket, acceptor: Arc::new(Acceptor::new(callers, has_http, tls)) }
    };
    bound.into_iter().map(into_port).collect()
}
