//! Decides to which peers this member connects, and knows which of them it reaches.
//!
//! A member sends to a peer over a connection that it opens to the peer's URLs. These URLs can be
//! out of date, or unknown. A peer that calls and is not called back therefore offers a *way back*:
//! a connection that the peer opens, and that this member uses as if it had opened it.
//!
//! Two rules follow:
//!
//! - A caller is a peer even if this member's list does not have it yet. It can be a leader that was
//!   added while this member was down.
//! - Two members that cannot be called do not reach each other. So such a member does not stay the
//!   leader while it lacks a peer.

use std::collections::BTreeMap;

use node_protocol::{MemberId, TraceEvent};

use super::{Fatal, Replica, planted};
use crate::links::{LinkStatus, Opener};
use crate::warning;

/// Election timeouts between two attempts of a leader to hand over to a member that can be called.
/// Writes wait during an attempt.
const HANDOVER_PAUSE_TIMEOUTS: u64 = 5;

/// The connections from peers, and what has arrived on them.
#[derive(Debug, Default)]
pub(super) struct Routing {
    /// Number of open connections on which a peer sends; never 0.
    incoming: BTreeMap<(MemberId, Opener), usize>,
    /// Tick of the last sign of life of each connected peer.
    heard_at_tick: BTreeMap<MemberId, u64>,
    /// Tick at which this member has last learned of a new leader.
    pub(super) elected_at_tick: u64,
    /// Why each peer is not connected, for the log.
    errors: BTreeMap<MemberId, String>,
}

impl Routing {
    /// Whether a peer has a connection on which it sends to this member.
    fn receives_from(&self, peer: MemberId) -> bool {
        [Opener::Sender, Opener::Receiver].iter().any(|by| self.incoming.contains_key(&(peer, *by)))
    }

    /// Records a packet of a peer.
    pub(super) fn hear(&mut self, peer: MemberId, tick: u64) {
        if let Some(heard_at) = self.heard_at_tick.get_mut(&peer) {
            *heard_at = tick;
        }
    }
}

impl Replica {
    /// Gives the links the present peers: the members, and other callers without URLs.
    pub(super) fn update_peers(&mut self) {
        let membership = self.shared.membership.read();
        let callers = self.routing.incoming.keys().map(|(caller, _)| *caller);
        let callers = callers.filter(|caller| !membership.is_removed(*caller));
        let callers = callers.filter(|_| !planted::ignores_unknown_callers(self));
        let mut peers: BTreeMap<_, _> = callers.map(|caller| (caller, Vec::new())).collect();
        peers.extend(membership.members().map(|member| (member.id, member.peer_urls.clone())));
        drop(membership);
        self.routing.errors.retain(|peer, _| peers.contains_key(peer));
        self.links.set_peers(&peers);
    }

    /// Closes all connections to peers and opens them again.
    pub(super) fn reconnect_to_peers(&mut self) {
        self.links.set_peers(&BTreeMap::new());
        self.update_peers();
    }

    /// Records that a connection on which `from` sends was opened or closed.
    pub(super) fn handle_incoming(&mut self, from: MemberId, opener: Opener, connected: bool) {
        let count = self.routing.incoming.remove(&(from, opener)).unwrap_or(0);
        let count = if connected { count + 1 } else { count.saturating_sub(1) };
        if count > 0 {
            self.routing.incoming.insert((from, opener), count);
        }
        if self.shared.membership.read().get(from).is_none() {
            if !self.routing.receives_from(from) {
                self.connected.remove(&from);
                self.routing.heard_at_tick.remove(&from);
            }
            self.update_peers();
        }
    }

    /// Records that this member's connection to a peer was opened, was closed, or has failed.
    pub(super) fn handle_link_status(&mut self, status: LinkStatus) -> Result<(), Fatal> {
        let LinkStatus { peer, connected, removed, why } = status;
        if removed {
            return Err(Fatal::Removed);
        }
        if connected {
            self.connected.insert(peer);
            self.routing.heard_at_tick.insert(peer, self.ticks);
            self.routing.errors.remove(&peer);
            if self.leader() == Some(peer) {
                self.resend_all();
            }
        } else {
            self.connected.remove(&peer);
            self.routing.heard_at_tick.remove(&peer);
            self.routing.errors.insert(peer, why.clone());
            self.driver.report_unreachable(peer);
            planted::on_peer_lost(self);
        }
        self.trace(TraceEvent::Peer { peer, connected, why });
        Ok(())
    }

    /// Whether this member is connected to `member`, or is that member.
    pub(super) fn is_reachable(&self, member: MemberId) -> bool {
        member == self.shared.member || self.connected.contains(&member)
    }

    /// Whether a call of this member to `member` has succeeded or failed.
    pub(super) fn has_called(&self, member: MemberId) -> bool {
        self.is_reachable(member) || self.routing.errors.contains_key(&member)
    }

    /// Whether `member` is this member, or connected to it in both directions.
    pub(super) fn is_fully_connected(&self, member: MemberId) -> bool {
        member == self.shared.member
            || self.connected.contains(&member) && self.routing.receives_from(member)
    }

    /// Whether `member` is this leader, or has answered it within an election timeout. A frozen
    /// process stays connected, but does not answer. The answers of a healing member do not count.
    pub(super) fn is_responsive(&self, member: MemberId) -> bool {
        let is_recent = |heard_at: &u64| {
            let since = self.routing.elected_at_tick.max(*heard_at);
            self.ticks - since < u64::from(self.settings.election_ticks)
        };
        member == self.shared.member
            || self.routing.heard_at_tick.get(&member).is_some_and(is_recent)
                && !self.driver.is_healer(member)
    }

    /// Describes the members to which this member lacks a connection, each with the reason.
    pub(super) fn describe_unreachable(&self) -> String {
        let membership = self.shared.membership.read();
        let missing = membership.members().filter(|member| !self.is_fully_connected(member.id));
        let missing = missing.map(|member| {
            let why = match self.routing.errors.get(&member.id) {
                Some(error) => error,
                None if self.is_reachable(member.id) => "it does not call this member",
                None => "no answer",
            };
            format!("{} at {} ({why})", member.id, member.peer_urls.join(","))
        });
        missing.collect::<Vec<_>>().join("; ")
    }

    /// Transfers leadership if no peer can call this leader, and a member is not connected. This
    /// leader has called all the peers that it reaches, so the missing member may reach them too.
    pub(super) fn hand_over_if_not_callable(&mut self) {
        let pause = HANDOVER_PAUSE_TIMEOUTS * u64::from(self.settings.election_ticks);
        if (self.ticks - self.routing.elected_at_tick) % pause != 1 {
            return;
        }
        let is_called = self.routing.incoming.keys().any(|(_, by)| *by == Opener::Sender);
        let reaches_all = self
            .shared
            .membership
            .read()
            .members()
            .all(|member| self.is_fully_connected(member.id));
        if is_called || reaches_all || self.routing.incoming.is_empty() {
            return;
        }
        if let Some(to) = self.successor() {
            warning!(NotCallable, %to, unreachable = self.describe_unreachable());
            self.driver.transfer_leader(to);
        }
    }
}
