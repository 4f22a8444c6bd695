//! Opens the ports of a member, and reads their certificates. The ports are bound before anything is
//! written to the disk, so a port that is in use leaves no data behind.
//!
//! The peer ports refuse connections while this member waits for the answers of its peers.
//! Otherwise members that start at the same time would wait for each other until a timeout.

use std::sync::{Arc, OnceLock};

use node_protocol::identity::urls::Url;
use parking_lot::Mutex;
use tokio::sync::Semaphore;

use super::error::{ServerError, system_error};
use crate::open_files::ConnectionSlots;
use crate::tls::{Acceptor, Callers, Listening, Port, TlsContext};
use crate::transport::bind::{self, BoundSocket};
use node_service::config::Config;

/// The sockets, and their certificates.
pub(super) struct Ports {
    pub(super) clients: ClientPorts,
    pub(super) peers: PeerSockets,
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

/// The sockets for peers, before they listen.
pub(super) struct PeerSockets {
    sockets: Mutex<Vec<(BoundSocket, Arc<Acceptor>)>>,
    /// The result of [`Self::listen_early`].
    ports: OnceLock<Result<Vec<Port>, ServerError>>,
    slots: Arc<Semaphore>,
    /// Whether the member asks its peers for their hashes after it has opened its data.
    compares_keys: bool,
}

/// A socket for all URLs of a flag that have the same address.
struct BoundAddress<'a> {
    socket: BoundSocket,
    urls: Vec<&'a Url>,
}

impl Ports {
    /// Binds all configured ports.
    pub(super) fn bind(config: &Config) -> Result<Self, ServerError> {
        let bind = |urls, flag| bind_all(urls, flag, config);
        let telemetry = bind(&config.listen_telemetry_urls, "listen-telemetry-urls")?;
        let clients = bind(&config.listen_client_urls, "listen-client-urls")?;
        let http_clients = bind(&config.listen_client_http_urls, "listen-client-http-urls")?;
        let metrics = bind(&config.listen_metrics_urls, "listen-metrics-urls")?;
        // Binding fails only beside a socket that listens, so the peer ports come last.
        for address in [&telemetry, &clients, &http_clients, &metrics].into_iter().flatten() {
            address.socket.queue_connections();
        }
        let peers = bind(&config.listen_peer_urls, "listen-peer-urls")?;

        let context = |security, name, urls: &[&Vec<Url>]| {
            let urls: Vec<&Url> = urls.iter().copied().flatten().collect();
            // The same place as in etcd.
            let directory = config.data_dir.join("fixtures").join(name);
            TlsContext::new(security, &config.tls.protocol, &directory, &urls)
        };
        let client_urls = [
            &config.listen_client_urls,
            &config.listen_client_http_urls,
            &config.advertise_client_urls,
        ];
        let client_tls = Arc::new(context(&config.tls.clients, "client", &client_urls)?);
        let peer_tls = context(&config.tls.peers, "peer", &[&config.listen_peer_urls])?;
        let peer_tls = Arc::new(peer_tls.refusing_clients_of(&client_tls));
        let slots = ConnectionSlots::of_this_process();
        let for_clients =
            |bound| listen(with_acceptors(bound, Callers::Clients, &client_tls), &slots.clients);
        let telemetry = telemetry.into_iter().map(|bound| with_hosts(bound, &slots.clients));
        let clients = ClientPorts {
            api: for_clients(clients)?,
            http: for_clients(http_clients)?,
            metrics: for_clients(metrics)?,
            telemetry: telemetry.collect::<Result<_, _>>()?,
        };
        let peers = PeerSockets {
            sockets: Mutex::new(with_acceptors(peers, Callers::Peers, &peer_tls)),
            ports: OnceLock::new(),
            slots: slots.peers,
            compares_keys: config.initial_corrupt_check,
        };
        Ok(Self { clients, peers, client_tls, peer_tls })
    }
}

impl PeerSockets {
    /// Lets peers connect and wait while this member opens its data, unless it asks them afterwards.
    pub(super) fn queue_connections(&self) {
        if !self.compares_keys {
            self.sockets.lock().iter().for_each(|(socket, _)| socket.queue_connections());
        }
    }

    /// Listens before the member has any data. If that fails, [`Self::listen`] reports it.
    pub(super) fn listen_early(&self) -> &[Port] {
        let ports = || listen(std::mem::take(&mut self.sockets.lock()), &self.slots);
        self.ports.get_or_init(ports).as_deref().unwrap_or_default()
    }

    /// Returns the listening ports.
    pub(super) fn listen(self) -> Result<Vec<Port>, ServerError> {
        match self.ports.into_inner() {
            Some(ports) => ports,
            None => listen(self.sockets.into_inner(), &self.slots),
        }
    }
}

/// Returns a telemetry port with its accepted values of `Host`.
fn with_hosts(
    bound: BoundAddress<'_>,
    slots: &Arc<Semaphore>,
) -> Result<(Port, [String; 3]), ServerError> {
    let BoundAddress { socket, urls } = bound;
    let socket = socket.listen()?;
    let port = match &socket {
        Listening::Tcp(socket) => {
            socket.local_addr().map_err(system_error("listen for telemetry"))?.port()
        }
        Listening::Unix(..) => 0,
    };
    let acceptor = Arc::new(Acceptor::new(Callers::Clients, true, None));
    let own = format!("{}:{}", urls[0].host(), urls[0].port());
    Ok((
        Port { socket, acceptor, slots: slots.clone() },
        [own, format!("127.0.0.1:{port}"), format!("localhost:{port}")],
    ))
}

/// Binds each address once. An http URL and an https URL with the same address share the socket.
fn bind_all<'a>(
    urls: &'a [Url],
    flag: &'static str,
    config: &Config,
) -> Result<Vec<BoundAddress<'a>>, ServerError> {
    let mut bound: Vec<BoundAddress<'_>> = Vec::new();
    for url in urls {
        if let Some(same) = bound.iter_mut().find(|other| other.urls[0].has_address_of(url)) {
            same.urls.push(url);
            continue;
        }
        let socket = BoundSocket::new(url, flag, &bind::listen_urls(config))?;
        bound.push(BoundAddress { socket, urls: vec![url] });
    }
    Ok(bound)
}

fn with_acceptors(
    bound: Vec<BoundAddress<'_>>,
    callers: Callers,
    tls: &Arc<TlsContext>,
) -> Vec<(BoundSocket, Arc<Acceptor>)> {
    let with_acceptor = |BoundAddress { socket, urls }: BoundAddress<'_>| {
        let has_http = urls.iter().any(|url| !url.is_https());
        let tls = urls.iter().any(|url| url.is_https()).then(|| tls.clone());
        (socket, Arc::new(Acceptor::new(callers, has_http, tls)))
    };
    bound.into_iter().map(with_acceptor).collect()
}

fn listen(
    sockets: Vec<(BoundSocket, Arc<Acceptor>)>,
    slots: &Arc<Semaphore>,
) -> Result<Vec<Port>, ServerError> {
    let into_port = |(socket, acceptor): (BoundSocket, Arc<Acceptor>)| {
        Ok(Port { socket: socket.listen()?, acceptor, slots: slots.clone() })
    };
    sockets.into_iter().map(into_port).collect()
}
