//! Leases in the replica: extends them after an election, answers requests about them, and revokes
//! expired ones.
//!
//! The leader proposes such a revoke only after a quorum has confirmed that it still leads.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use node_protocol::{MemberId, TraceEvent};
use tokio::sync::oneshot;

use super::{LEASE_CHECK_INTERVAL_MICROS, Replica, planted};
use crate::inbox::Refusal;
use crate::kv::{Command, Op};
use crate::lease::{LeaseRequest, LeaseRequestId, LeaseResponse};
use crate::packet::Packet;

/// Lease requests that wait for the leader.
#[derive(Default)]
pub(super) struct LeaseRequests {
    /// Number of the last request that needed an answer from another member.
    last_number: u64,
    /// Requests of this member's clients that wait for an answer from another member.
    pub(super) open:
        BTreeMap<LeaseRequestId, (LeaseRequest, oneshot::Sender<Result<LeaseResponse, Refusal>>)>,
    /// Requests that this member will answer after a quorum has confirmed that this member is the
    /// leader.
    unconfirmed: Vec<UnconfirmedRequest>,
    /// Keep-alives of leases that have expired and are not revoked yet.
    late: Vec<LateKeepAlive>,
}

/// A keep-alive that waits until its lease is revoked, or until this member stops leading.
///
/// Source: `etcd-io/etcd server/lease/lessor.go`, `Renew`.
struct LateKeepAlive {
    lease: i64,
    requester: Requester,
    since_micros: u64,
}

/// A request that waits for the confirmation that this member still leads.
struct UnconfirmedRequest {
    request: LeaseRequest,
    requester: Requester,
    confirmed: oneshot::Receiver<Result<(), Refusal>>,
}

/// Client or member that sent a request.
enum Requester {
    Client(oneshot::Sender<Result<LeaseResponse, Refusal>>),
    Peer { member: MemberId, id: LeaseRequestId },
}

impl Replica {
    /// Extends every lease to its full TTL plus one election timeout, after this member became
    /// leader.
    pub(super) fn extend_leases(&mut self) {
        planted::on_elected(self);
        let now = self.shared.clock.now_micros();
        let extend = u64::from(self.settings.election_ticks) * u64::from(self.settings.tick_micros);
        let count = self.shared.lessor.lock().promote(now, extend);
        self.leases_checked_at_micros = now;
        if count > 0 {
            let count = u32::try_from(count).unwrap_or(u32::MAX);
            self.trace(TraceEvent::LeasesExtended { count });
        }
    }

    /// Processes a request of this member's clients.
    pub(super) fn handle_lease_request(
        &mut self,
        request: LeaseRequest,
        answer: oneshot::Sender<Result<LeaseResponse, Refusal>>,
    ) {
        if self.driver.is_leader() {
            return self.answer_after_confirmation(request, Requester::Client(answer));
        }
        // The number follows the clock, so a machine that is rolled back does not use it again.
        let number = self.shared.clock.now_micros().max(self.lease_requests.last_number + 1);
        self.lease_requests.last_number = number;
        let id = LeaseRequestId { boot: self.shared.pending.boot(), number };
        self.ask_leader(id, request, answer);
    }

    /// Sends a request to the leader, if there is one, and keeps it until its response arrives.
    fn ask_leader(
        &mut self,
        id: LeaseRequestId,
        request: LeaseRequest,
        answer: oneshot::Sender<Result<LeaseResponse, Refusal>>,
    ) {
        if let Some(leader) = self.leader() {
            self.outgoing.push((leader, Packet::LeaseRequest { id, request }));
        }
        self.lease_requests.open.insert(id, (request, answer));
    }

    /// Processes a request from a peer that believes that this member leads.
    pub(super) fn handle_peer_lease_request(
        &mut self,
        member: MemberId,
        id: LeaseRequestId,
        request: LeaseRequest,
    ) {
        if self.driver.is_leader() {
            self.answer_after_confirmation(request, Requester::Peer { member, id });
        } else {
            self.outgoing.push((member, Packet::LeaseResponse { id, response: None }));
        }
    }

    /// Makes a request wait until a quorum has confirmed that this member leads, and until this
    /// member has applied all earlier entries. Before that, an old or newly elected leader may not
    /// know the newest leases.
    fn answer_after_confirmation(&mut self, request: LeaseRequest, requester: Requester) {
        // The lease must not end during the wait. A longer life is safe without a confirmation.
        if let LeaseRequest::KeepAlive { lease } = request {
            self.shared.lessor.lock().renew(lease, self.shared.clock.now_micros());
        }
        let (answer, confirmed) = oneshot::channel();
        self.reads.add(answer);
        self.lease_requests.unconfirmed.push(UnconfirmedRequest { request, requester, confirmed });
    }

    /// Answers the confirmed requests.
    pub(super) fn answer_lease_requests(&mut self) {
        self.continue_late_keep_alives();
        if self.lease_requests.unconfirmed.is_empty() {
            return;
        }
        let leads = self.driver.is_leader();
        for mut waiting in std::mem::take(&mut self.lease_requests.unconfirmed) {
            let confirmed = match waiting.confirmed.try_recv() {
                Err(oneshot::error::TryRecvError::Empty) if leads => {
                    self.lease_requests.unconfirmed.push(waiting);
                    continue;
                }
                result => matches!(result, Ok(Ok(()))),
            };
            let UnconfirmedRequest { request, requester, .. } = waiting;
            if leads && confirmed {
                self.answer_confirmed(request, requester);
            } else {
                self.handle_again(request, requester);
            }
        }
    }

    fn answer_confirmed(&mut self, request: LeaseRequest, requester: Requester) {
        let now = self.shared.clock.now_micros();
        let mut lessor = self.shared.lessor.lock();
        let response = match request {
            LeaseRequest::KeepAlive { lease } => match lessor.renew(lease, now) {
                Some(response) => response,
                None => {
                    let late = LateKeepAlive { lease, requester, since_micros: now };
                    return self.lease_requests.late.push(late);
                }
            },
            LeaseRequest::TimeToLive { lease } => lessor.time_to_live(lease, now),
        };
        match requester {
            // The client may have disconnected.
            Requester::Client(answer) => drop(answer.send(Ok(response))),
            Requester::Peer { member, id } => {
                let response = Some(response);
                self.outgoing.push((member, Packet::LeaseResponse { id, response }));
            }
        }
    }

    /// Handles a request from the beginning. If this member still leads, that includes a new
    /// confirmation.
    fn handle_again(&mut self, request: LeaseRequest, requester: Requester) {
        match requester {
            Requester::Client(answer) => self.handle_lease_request(request, answer),
            Requester::Peer { member, id } => self.handle_peer_lease_request(member, id, request),
        }
    }

    /// Handles the late keep-alives again whose lease is revoked or no longer timed by this member.
    /// Drops those whose client has reached its timeout long ago.
    fn continue_late_keep_alives(&mut self) {
        for late in std::mem::take(&mut self.lease_requests.late) {
            let now = self.shared.clock.now_micros();
            let ends_at_micros = self.shared.lessor.lock().ends_at_micros(late.lease);
            let waited = Duration::from_micros(now.saturating_sub(late.since_micros));
            if ends_at_micros.is_none_or(|ends_at_micros| ends_at_micros > now) {
                self.handle_again(LeaseRequest::KeepAlive { lease: late.lease }, late.requester);
            } else if waited <= 2 * self.settings.request_timeout {
                self.lease_requests.late.push(late);
            }
        }
    }

    /// Sends the unanswered requests to the current leader. They keep their ids, so that a late
    /// response counts. Drops those whose client has disconnected.
    pub(super) fn resend_lease_requests(&mut self) {
        for (id, (request, answer)) in std::mem::take(&mut self.lease_requests.open) {
            if answer.is_closed() {
                continue;
            }
            match self.driver.is_leader() {
                true => self.handle_lease_request(request, answer),
                false => self.ask_leader(id, request, answer),
            }
        }
    }

    /// Revokes expired leases after a quorum has confirmed that this member still leads. A leader
    /// that was paused while another one was elected must not revoke leases that the new leader
    /// extended.
    pub(super) fn expire_leases(&mut self) {
        let now = self.shared.clock.now_micros() + planted::lease_early_micros(self);
        let term = self.driver.state().term;
        // An earlier call has found expired leases, and has requested the confirmation.
        if let Some((found_in_term, confirmed)) = &mut self.expiry_confirmation {
            match confirmed.try_recv() {
                Err(oneshot::error::TryRecvError::Empty) => return,
                Ok(Ok(())) if *found_in_term == term => self.revoke(now),
                Ok(_) | Err(oneshot::error::TryRecvError::Closed) => {}
            }
            self.expiry_confirmation = None;
            return;
        }
        if now < self.leases_checked_at_micros + LEASE_CHECK_INTERVAL_MICROS {
            return;
        }
        self.leases_checked_at_micros = now;
        if self.shared.status.is_cluster_paused() || !self.shared.lessor.lock().any_expired(now) {
            return;
        }
        if planted::revokes_unconfirmed(self, now) {
            return;
        }
        let (answer, confirmed) = oneshot::channel();
        self.reads.add(answer);
        self.expiry_confirmation = Some((term, confirmed));
    }

    /// Revokes leases that have expired at `now`. If there are very many, later checks revoke the
    /// rest.
    ///
    /// A revoke names only an id, and a client can grant this id again. So a lease is left out while
    /// the log has another revoke of it: a second one could come after such a grant.
    pub(super) fn revoke(&mut self, now: u64) {
        // The log is read first. The lessor then knows all revokes that are not found in it.
        let unapplied = self.driver.unapplied().filter(|_| !planted::repeats_revokes(self));
        let revoked: BTreeSet<i64> =
            unapplied.filter_map(|entry| Command::revoked_lease(&entry.data)).collect();
        let mut expired = self.shared.lessor.lock().expired(now);
        expired.retain(|id| !revoked.contains(id));
        self.propose_revokes(expired);
    }

    pub(super) fn propose_revokes(&mut self, leases: Vec<i64>) {
        let revokes: Vec<_> = leases
            .into_iter()
            .map(|id| self.shared.pending.encode_with_id(self.shared.own(Op::LeaseRevoke { id })))
            .collect();
        if !revokes.is_empty() {
            self.shared.metrics.leases_expired.inc_by(revokes.len() as u64);
            self.driver.propose(revokes);
        }
    }
}
