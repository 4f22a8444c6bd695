//! Reaches the other members during the start.

use std::sync::Arc;
use std::time::Duration;

use node_protocol::identity::urls::Url;
use node_tls::resolve;
use tokio::task::JoinSet;

use super::ports::PeerSockets;
use crate::tls::TlsContext;
use crate::transport::contacts::Contacts;
use crate::transport::handshake::Dialer;
use crate::transport::timeouts::PeerTimeouts;
use crate::transport::{bulk, first_caller};
use node_core::cluster::Member;
use node_core::warning;
use node_service::config::Config;
use node_service::open::{Caller, PeerAnswer, Peers};

/// The peers of this member, over TCP.
pub(super) struct TcpPeers<'a> {
    pub(super) dialer: &'a Dialer,
    pub(super) sockets: &'a PeerSockets,
}

impl Peers for TcpPeers<'_> {
    async fn fetch_members(&self, peers: Vec<Member>, limit: Option<Duration>) -> Vec<PeerAnswer> {
        let mut requests = JoinSet::new();
        for peer in peers {
            let address = self.dialer.address(&peer.peer_urls);
            let limit = limit.unwrap_or(Duration::MAX);
            requests.spawn(async move {
                match tokio::time::timeout(limit, bulk::fetch_members(&address)).await {
                    Ok(answer) => (peer, answer.map_err(|error| error.to_string())),
                    Err(too_late) => (peer, Err(too_late.to_string())),
                }
            });
        }
        requests.join_all().await
    }

    async fn find_same_urls(&self, urls: &[Url], lists: Vec<Vec<Url>>) -> Option<usize> {
        // Only the proxy can resolve the names of peers.
        if self.dialer.proxy.is_some() {
            return lists.iter().position(|list| list == urls);
        }
        let urls = urls.to_vec();
        let finding = tokio::task::spawn_blocking(move || {
            resolve::find_same_urls(&urls, &lists, |host, error| {
                warning!(NameUnknown, host, %error);
            })
        });
        finding.await.ok().flatten()
    }

    async fn listen_for_caller(&self) -> Option<Caller> {
        first_caller::listen(self.sockets.listen_early()).await
    }

    fn report_data(&self) {
        self.sockets.queue_connections();
    }
}

/// Returns the way to connect to peers that the configuration describes.
pub(super) fn dialer(config: &Config, tls: Arc<TlsContext>) -> Dialer {
    let proxy = config.peer_proxy.as_ref().map(|proxy| format!("{}:{}", proxy.host, proxy.port));
    let timeouts = PeerTimeouts::new(config.election_timeout);
    let advertised_urls = config.initial_advertise_peer_urls.as_slice().into();
    Dialer { proxy, tls, contacts: Contacts::default(), timeouts, advertised_urls }
}
