//! Leases in the replica: extends them after an election, answers requests about them, and revokes
//! expired ones.

use std::collections::BTreeMap;

use node_protocol::{MemberId, TraceEvent};
use tokio::sync::oneshot;

use super::{LEASE_CHECK_INTERVAL_MICROS, Replica, planted};
use crate::inbox::Refusal;
use crate::kv::Op;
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
        self.lease_requests.last_number += 1;
        let number = self.lease_requests.last_number;
        let id = LeaseRequestId { boot: self.shared.pending.boot(), number };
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
        let (answer, confirmed) = oneshot::channel();
        self.reads.add(answer);
        self.lease_requests.unconfirmed.push(UnconfirmedRequest { request, requester, confirmed });
    }

    /// Answers the confirmed requests.
    pub(super) fn answer_lease_requests(&mut self) {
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
            let response = (leads && confirmed).then(|| self.lease_response(request));
            match (requester, response) {
                // The client may have disconnected.
                (Requester::Client(answer), Some(response)) => drop(answer.send(Ok(response))),
                // Leadership was not confirmed: handle the request again from the beginning.
                (Requester::Client(answer), None) => self.handle_lease_request(request, answer),
                (Requester::Peer { member, id }, response) => {
                    self.outgoing.push((member, Packet::LeaseResponse { id, response }));
                }
            }
        }
    }

    fn lease_response(&self, request: LeaseRequest) -> LeaseResponse {
        let now = self.shared.clock.now_micros();
        let mut lessor = self.shared.lessor.lock();
        match request {
            LeaseRequest::KeepAlive { lease } => lessor.renew(lease, now),
            LeaseRequest::TimeToLive { lease } => lessor.time_to_live(lease, now),
        }
    }

    /// Sends the unanswered requests to the current leader. Drops those whose client has
    /// disconnected.
    pub(super) fn resend_lease_requests(&mut self) {
        for (_, (request, answer)) in std::mem::take(&mut self.lease_requests.open) {
            if !answer.is_closed() {
                self.handle_lease_request(request, answer);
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
        if !self.shared.lessor.lock().any_expired(now) {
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
    pub(super) fn revoke(&mut self, now: u64) {
        let expired = self.shared.lessor.lock().expired(now);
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
