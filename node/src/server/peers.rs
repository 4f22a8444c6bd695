//! Reaches the other members during the start, and detects those that `--force-new-cluster` has
//! removed.

use std::sync::Arc;
use std::time::Duration;

use node_identity::urls::Url;
use node_protocol::MemberId;
use tokio::task::JoinSet;

use crate::transport::bulk;
use crate::transport::handshake::PeerAddress;
use crate::transport::listener::ForceRemovedPeers;
use node_core::cluster::Member;
use node_core::shared::Shared;
use node_service::config::Config;
use node_service::force_new_cluster::ForceRemovedMembers;
use node_service::open::{PeerAnswer, Peers};

/// The peers of the member with this configuration, over TCP.
pub(super) struct TcpPeers<'a>(pub(super) &'a Config);

impl Peers for TcpPeers<'_> {
    async fn fetch_members(&self, peers: Vec<Member>, limit: Option<Duration>) -> Vec<PeerAnswer> {
        let mut requests = JoinSet::new();
        for peer in peers {
            let address = peer_address(self.0, &peer.peer_urls);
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
}

/// Stops this member if a removed member connects to it.
pub(super) struct StopOnContact {
    pub(super) removed_members: ForceRemovedMembers,
    pub(super) shared: Arc<Shared>,
}

impl ForceRemovedPeers for StopOnContact {
    fn stop_if_removed(&self, caller: MemberId) -> bool {
        let Some(why) = self.removed_members.reason_to_stop(caller) else { return false };
        self.shared.fail(why);
        true
    }
}

pub(super) fn peer_address(config: &Config, urls: &[String]) -> PeerAddress {
    PeerAddress {
        urls: urls.iter().filter_map(|url| Url::parse(url).ok()).collect(),
        proxy: proxy(config),
    }
}

pub(super) fn proxy(config: &Config) -> Option<String> {
    config.peer_proxy.as_ref().map(|proxy| format!("{}:{}", proxy.host, proxy.port))
}
