//! The connections between the members of a simulated lab.
//!
//! As in `raft-node`, a member connects to the URLs of each peer, and tries again after a failure.
//! The process at such a URL refuses the connection if it has another id or another cluster.
//! Messages for a peer without a connection are dropped.

use lab_protocol::{LinkCondition, LossReason};
use node_core::cluster::Member as ClusterMember;
use node_core::inbox::Input;
use node_core::links::LinkStatus;
use node_protocol::MemberId;
use node_service::greeting::Greeting;
use node_service::open::{PeerAnswer, Peers};
use node_service::rejection::{PeerCall, Rejection};

use super::{Running, ScheduledEvent, World};
use crate::addresses::index_at_peer_url;
use crate::machine::REFUSED;

/// Delay before the second attempt to connect. It doubles after each failure.
const FIRST_RETRY_MICROS: u64 = 10_000;

/// Maximum delay between two attempts.
const MAX_RETRY_MICROS: u64 = 500_000;

/// A member's connection to one peer.
#[derive(Default)]
pub(super) struct Connection {
    urls: Vec<String>,
    /// Index of the member at the other end, while the connection is open.
    to: Option<usize>,
    /// Time of the next attempt. A `Connect` event at any other time is outdated, and is ignored.
    attempt_at: u64,
    /// Delay before that attempt.
    delay_micros: u64,
    last_error: String,
}

/// Why no process answers at a URL.
enum DialError {
    Refused,
    /// A link is cut, or the process is paused.
    Silent,
}

impl World {
    /// Returns the index of the member that receives the messages that `from` sends to `peer`.
    pub(super) fn receiver(&self, from: usize, peer: MemberId) -> Option<usize> {
        match self.is_lab {
            true => self.members[from].connections.get(&peer)?.to,
            false => self.members.iter().position(|member| member.id == peer),
        }
    }

    /// Opens and closes connections if a member's peers or their URLs have changed.
    pub(super) fn update_connections(&mut self, from: usize) {
        let member = &mut self.members[from];
        let new_peers = member.running.as_ref().and_then(|running| running.new_peers.lock().take());
        let Some(mut peers) = new_peers else { return };
        peers.remove(&member.id);
        for (peer, connection) in std::mem::take(&mut member.connections) {
            if peers.get(&peer) == Some(&connection.urls) {
                peers.remove(&peer);
                self.members[from].connections.insert(peer, connection);
            } else {
                self.report_incoming(from, connection.to, false);
            }
        }
        for (peer, urls) in peers {
            self.members[from]
                .connections
                .insert(peer, Connection { urls, ..Connection::default() });
            self.connect_later(from, peer, 0);
        }
    }

    /// Makes the next attempt of each missing connection now.
    pub(crate) fn connect_now(&mut self) {
        for from in 0..self.members.len() {
            let missing = self.members[from].connections.iter().filter(|(_, it)| it.to.is_none());
            for peer in missing.map(|(peer, _)| *peer).collect::<Vec<_>>() {
                self.connect_later(from, peer, 0);
            }
        }
    }

    fn connect_later(&mut self, from: usize, peer: MemberId, delay_micros: u64) {
        let at = self.arrival_time(delay_micros);
        if let Some(connection) = self.members[from].connections.get_mut(&peer) {
            (connection.attempt_at, connection.delay_micros) = (at, delay_micros);
            self.schedule(at, ScheduledEvent::Connect { from, peer });
        }
    }

    /// Makes one attempt to connect.
    pub(super) fn connect(&mut self, from: usize, peer: MemberId) {
        let member = &self.members[from];
        let (Some(caller), Some(connection)) = (&member.running, member.connections.get(&peer))
        else {
            return;
        };
        if connection.to.is_some() || connection.attempt_at != self.now() {
            return;
        }
        let (to, called) = match self.dial_urls(from, &connection.urls) {
            Ok(found) if !member.is_stopped() => found,
            Ok(_) | Err(DialError::Silent) => {
                return self.connect_later(from, peer, FIRST_RETRY_MICROS);
            }
            Err(DialError::Refused) => return self.fail_connection(from, peer, REFUSED, false),
        };
        let call = PeerCall { cluster: caller.shared().cluster, from: member.id, to: peer };
        let shared = called.shared();
        if call.cluster == shared.cluster
            && let Some(service) = &called.service
            && let Some(why) = service.force_removed.reason_to_stop(call.from)
        {
            shared.fail(why);
            self.wake(to);
            return self.fail_connection(from, peer, "closed by the peer", false);
        }
        let checked = call.check(shared.cluster, shared.member, &shared.membership.read());
        if let Err(rejection) = checked {
            let why = format!("refused: {rejection}");
            return self.fail_connection(from, peer, &why, rejection == Rejection::Removed);
        }
        let (own, theirs) = (Greeting::of(caller.shared(), peer), Greeting::of(shared, call.from));
        if let Err(mismatch) = own.check(caller.shared(), peer, theirs) {
            self.wake(from);
            return self.fail_connection(from, peer, &mismatch.to_string(), false);
        }
        if let Some(connection) = self.members[from].connections.get_mut(&peer) {
            (connection.to, connection.delay_micros) = (Some(to), 0);
            connection.last_error.clear();
        }
        let status = LinkStatus { peer, connected: true, removed: false, why: String::new() };
        self.send_input(from, Input::Link(status));
        self.report_incoming(from, Some(to), true);
    }

    /// Returns the first process that answers at one of these URLs.
    fn dial_urls(&self, from: usize, urls: &[String]) -> Result<(usize, &Running), DialError> {
        for to in urls.iter().filter_map(|url| index_at_peer_url(url)) {
            let links = [(from, to), (to, from)];
            if links.iter().any(|link| self.cut_links.contains(link)) {
                return Err(DialError::Silent);
            }
            let refuses = |link| self.link_conditions.get(link) == Some(&LinkCondition::Refused);
            match self.members[to].running.as_ref().filter(|_| !links.iter().any(refuses)) {
                Some(_) if self.members[to].paused => return Err(DialError::Silent),
                Some(running) => return Ok((to, running)),
                None => {}
            }
        }
        Err(DialError::Refused)
    }

    /// Ends a connection or an attempt, and schedules the next attempt.
    fn fail_connection(&mut self, from: usize, peer: MemberId, why: &str, removed: bool) {
        let Some(connection) = self.members[from].connections.get_mut(&peer) else { return };
        let delay = (connection.delay_micros * 2).clamp(FIRST_RETRY_MICROS, MAX_RETRY_MICROS);
        let to = connection.to.take();
        if removed || connection.last_error != why {
            why.clone_into(&mut connection.last_error);
            let status = LinkStatus { peer, connected: false, removed, why: why.to_owned() };
            self.send_input(from, Input::Link(status));
        }
        self.report_incoming(from, to, false);
        self.connect_later(from, peer, delay);
    }

    fn report_incoming(&mut self, from: usize, to: Option<usize>, connected: bool) {
        if let Some(to) = to {
            let from = self.members[from].id;
            self.send_input(to, Input::IncomingConnection { from, connected });
        }
    }

    /// Breaks the connection that `from` has opened to `to`. Returns whether there was one.
    fn break_connection(&mut self, from: usize, to: usize) -> bool {
        let peer = self.members[to].id;
        let is_open = self.receiver(from, peer) == Some(to);
        if is_open {
            self.fail_connection(from, peer, "connection lost: closed by the peer", false);
        }
        is_open
    }

    /// Breaks the connections that use a link, and returns their number.
    pub(crate) fn reset_peer_link(&mut self, (from, to): (usize, usize)) -> u32 {
        self.lose_held(|link| link == (from, to) || link == (to, from), LossReason::Refused);
        u32::from(self.break_connection(from, to)) + u32::from(self.break_connection(to, from))
    }

    /// Closes the connections from and to a member whose process has ended.
    pub(super) fn close_connections_of(&mut self, ended: usize) {
        for (_, connection) in std::mem::take(&mut self.members[ended].connections) {
            self.report_incoming(ended, connection.to, false);
        }
        for other in 0..self.members.len() {
            self.break_connection(other, ended);
        }
    }
}

/// The peers of a member that is starting. They answer at once, or not at all.
pub(super) struct SimulatedPeers<'a> {
    pub(super) world: &'a World,
    pub(super) from: usize,
}

impl Peers for SimulatedPeers<'_> {
    async fn fetch_members(
        &self,
        peers: Vec<ClusterMember>,
        _: Option<std::time::Duration>,
    ) -> Vec<PeerAnswer> {
        let ask = |peer: ClusterMember| {
            let answer = match self.world.dial_urls(self.from, &peer.peer_urls) {
                Ok((_, running)) => {
                    Ok((running.shared().cluster, running.shared().membership.read().clone()))
                }
                Err(DialError::Refused) => Err(REFUSED.to_owned()),
                Err(DialError::Silent) => Err("no answer".to_owned()),
            };
            (peer, answer)
        };
        peers.into_iter().map(ask).collect()
    }
}
