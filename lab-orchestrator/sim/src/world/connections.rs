//! The connections between the members.
//!
//! As in `raft-node`, a member connects to the URLs of each peer, and tries again after a failure.
//! The process at such a URL refuses the connection if it has another id or another cluster.
//! If the URLs fail and the peer has called this member for an election timeout, the connection is
//! a way back. Messages for a peer without a connection are dropped.

use std::collections::BTreeMap;

use lab_protocol::{LinkCondition, LossReason};
use node_core::cluster::Member as ClusterMember;
use node_core::inbox::Input;
use node_core::links::{LinkStatus, Opener};
use node_protocol::MemberId;
use node_service::greeting::Greeting;
use node_service::open::{Caller, PeerAnswer, Peers};
use node_service::rejection::{PeerCall, Rejection};
use node_service::{old_cluster, planted};

use super::{Member, Running, ScheduledEvent, World};
use crate::machine::REFUSED;

/// Delay before the second attempt to connect. It doubles after each failure.
const FIRST_RETRY_MICROS: u64 = 10_000;

/// Maximum delay between two attempts.
const MAX_RETRY_MICROS: u64 = 500_000;

/// A member's connection to one peer.
#[derive(Default)]
pub(super) struct Connection {
    urls: Vec<String>,
    /// `None` while there is no open connection.
    open: Option<OpenConnection>,
    /// Time at which the connection was last opened or lost.
    changed_at: u64,
    /// Time of the next attempt. A `Connect` event at any other time is outdated, and is ignored.
    attempt_at: u64,
    /// Delay before that attempt.
    delay_micros: u64,
    last_error: String,
}

/// An open connection.
#[derive(Clone, Copy)]
struct OpenConnection {
    /// Index of the member that receives on it.
    to: usize,
    opener: Opener,
}

impl Member {
    /// The peers to which it connects, with their URLs.
    pub(super) fn peers(&self) -> BTreeMap<MemberId, Vec<String>> {
        self.connections.iter().map(|(peer, connection)| (*peer, connection.urls.clone())).collect()
    }
}

/// Why no process answers at a URL.
pub(super) enum DialError {
    Refused,
    /// A link is cut, or the process is paused.
    Silent,
}

impl World {
    /// Returns the index of the member that receives the messages that `from` sends to `peer`.
    pub(super) fn receiver(&self, from: usize, peer: MemberId) -> Option<usize> {
        Some(self.members[from].connections.get(&peer)?.open?.to)
    }

    /// Opens and closes connections if a member's peers or their URLs have changed.
    pub(super) fn update_connections(&mut self, from: usize) {
        let Some(running) = &self.members[from].running else { return };
        let new_peers = std::mem::take(&mut *running.new_peers.lock());
        for peers in new_peers {
            self.set_peers(from, peers);
        }
    }

    fn set_peers(&mut self, from: usize, mut peers: BTreeMap<MemberId, Vec<String>>) {
        let member = &mut self.members[from];
        peers.remove(&member.id);
        for (peer, connection) in std::mem::take(&mut member.connections) {
            let stays =
                |urls: &&Vec<String>| connection.open.is_some() || **urls == connection.urls;
            if let Some(urls) = peers.get(&peer).filter(stays).cloned() {
                peers.remove(&peer);
                self.members[from].connections.insert(peer, Connection { urls, ..connection });
            } else {
                self.report_incoming(from, connection.open, false);
            }
        }
        for (peer, urls) in peers {
            let connection = Connection { urls, changed_at: self.now(), ..Connection::default() };
            self.members[from].connections.insert(peer, connection);
            self.connect_later(from, peer, 0);
        }
    }

    /// Makes the next attempt of each missing connection now.
    pub(crate) fn connect_now(&mut self) {
        for from in 0..self.members.len() {
            let missing = self.members[from].connections.iter().filter(|(_, it)| it.open.is_none());
            for peer in missing.map(|(peer, _)| *peer).collect::<Vec<_>>() {
                self.connect_later(from, peer, 0);
            }
        }
    }

    fn connect_later(&mut self, from: usize, peer: MemberId, delay_micros: u64) {
        let at = self.arrival_time(delay_micros + 2 * self.round_trip_micros);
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
        if connection.open.is_some() || connection.attempt_at != self.now() {
            return;
        }
        let by_url = self.dial_urls(from, &connection.urls).map(|found| (found, Opener::Sender));
        let way_back = |error| Ok((self.way_back(from, peer).ok_or(error)?, Opener::Receiver));
        let ((to, called), opener) = match by_url.or_else(way_back) {
            Ok(found) if !member.is_stopped() => found,
            Err(DialError::Refused) if !connection.urls.is_empty() => {
                return self.fail_connection(from, peer, REFUSED, false);
            }
            Ok(_) | Err(_) => return self.connect_later(from, peer, FIRST_RETRY_MICROS),
        };
        let shared = called.shared();
        let checked = called.callers.check(shared, PeerCall::of(caller.shared(), peer));
        if let Err(rejection) = checked {
            old_cluster::note_refusal(caller.shared(), peer, &rejection.to_string());
            // The check may have stopped the called member.
            self.wake(to);
            let why = format!("refused: {rejection}");
            return self.fail_connection(from, peer, &why, rejection == Rejection::Removed);
        }
        let (own, theirs) = (Greeting::of(caller.shared(), peer), Greeting::of(shared, member.id));
        if let Err(mismatch) = own.check(caller.shared(), peer, theirs) {
            self.wake(from);
            return self.fail_connection(from, peer, &mismatch.to_string(), false);
        }
        let open = Some(OpenConnection { to, opener });
        let now = self.now();
        if let Some(connection) = self.members[from].connections.get_mut(&peer) {
            connection.open = open;
            connection.changed_at = now;
            connection.delay_micros = 0;
            connection.last_error.clear();
        }
        let status = LinkStatus { peer, connected: true, removed: false, why: String::new() };
        self.send_input(from, Input::Link(status));
        self.report_incoming(from, open, true);
    }

    /// Returns the first process that answers at one of these URLs.
    fn dial_urls(&self, from: usize, urls: &[String]) -> Result<(usize, &Running), DialError> {
        for to in urls.iter().filter_map(|url| self.member_at(url)) {
            match self.reach(from, to) {
                Err(DialError::Refused) => {}
                answer => return answer.map(|running| (to, running)),
            }
        }
        Err(DialError::Refused)
    }

    /// Returns the process of `to`, if a handshake between the two members is possible.
    pub(super) fn reach(&self, from: usize, to: usize) -> Result<&Running, DialError> {
        let links = [(from, to), (to, from)];
        if links.iter().any(|link| self.cut_links.contains(link)) {
            return Err(DialError::Silent);
        }
        let refuses = |link| self.link_conditions.get(link) == Some(&LinkCondition::Refused);
        match self.members[to].running.as_ref().filter(|_| !links.iter().any(refuses)) {
            Some(_) if self.members[to].paused => Err(DialError::Silent),
            Some(running) => Ok(running),
            None => Err(DialError::Refused),
        }
    }

    /// Returns the process of `peer`, if it has offered a way back to `from`.
    fn way_back(&self, from: usize, peer: MemberId) -> Option<(usize, &Running)> {
        let to = self.members.iter().position(|member| member.id == peer)?;
        let running = self.reach(from, to).ok()?;
        let missing = self.members[from].connections.get(&peer)?;
        let call = self.members[to].connections.get(&self.members[from].id)?;
        let calls = call.open.is_some_and(|open| open.to == from && open.opener == Opener::Sender);
        let delay_micros = self.common.settings.election_timeout().as_micros() as u64;
        let has_waited = self.now() >= missing.changed_at.max(call.changed_at) + delay_micros;
        (calls && has_waited && !planted::has_no_way_back(running.shared()))
            .then_some((to, running))
    }

    /// Ends a connection or an attempt, and schedules the next attempt.
    fn fail_connection(&mut self, from: usize, peer: MemberId, why: &str, removed: bool) {
        let now = self.now();
        let Some(connection) = self.members[from].connections.get_mut(&peer) else { return };
        let delay = (connection.delay_micros * 2).clamp(FIRST_RETRY_MICROS, MAX_RETRY_MICROS);
        let open = connection.open.take();
        if open.is_some() {
            connection.changed_at = now;
        }
        if removed || connection.last_error != why {
            why.clone_into(&mut connection.last_error);
            let status = LinkStatus { peer, connected: false, removed, why: why.to_owned() };
            self.send_input(from, Input::Link(status));
        }
        self.report_incoming(from, open, false);
        self.connect_later(from, peer, delay);
    }

    fn report_incoming(&mut self, from: usize, open: Option<OpenConnection>, connected: bool) {
        if let Some(OpenConnection { to, opener }) = open {
            let from = self.members[from].id;
            self.send_input(to, Input::IncomingConnection { from, opener, connected });
        }
    }

    /// Breaks the connection on which `from` sends to `to`. Returns whether there was one.
    pub(super) fn break_connection(&mut self, from: usize, to: usize) -> bool {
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
            self.report_incoming(ended, connection.open, false);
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

    async fn listen_for_caller(&self) -> Option<Caller> {
        let Self { world, from } = *self;
        let calls_here = |connection: &Connection| {
            connection.urls.iter().any(|url| world.member_at(url) == Some(from))
        };
        (0..world.members.len()).find_map(|other| {
            let shared = world.reach(from, other).ok()?.shared();
            let calls = world.members[other].connections.values().any(calls_here);
            calls.then_some(Caller { cluster: shared.cluster, member: shared.member })
        })
    }
}
