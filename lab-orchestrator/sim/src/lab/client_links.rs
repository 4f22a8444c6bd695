//! The links between the lab's clients and the members. If a link is cut or holds its data,
//! requests and answers wait until the link is open again, as the data of a TCP connection does.

use lab_protocol::{Event, Link, LinkCondition, MemberNo, OpId};

use super::{SimulatedLab, SimulationError, Timer, index_of, not_simulated};
use crate::world::{RequestId, RequestResult};

/// A request or an answer on its way between a client and a member.
pub(super) struct Parcel {
    link: Link,
    op: OpId,
    request: RequestId,
    /// `None` for a request.
    answer: Option<RequestResult>,
}

impl SimulatedLab {
    /// Sets the condition of a link between the clients and a member.
    ///
    /// # Errors
    /// The condition is not simulated.
    pub(super) fn set_client_link(
        &mut self,
        link: Link,
        condition: LinkCondition,
    ) -> Result<(), SimulationError> {
        match condition {
            LinkCondition::Open
            | LinkCondition::Cut
            | LinkCondition::Held
            | LinkCondition::Delayed { .. } => {}
            LinkCondition::Refused => drop(self.reset_connections(member_of(link))),
            LinkCondition::Throttled { .. }
            | LinkCondition::HalfOpen
            | LinkCondition::Mangled { .. } => {
                return Err(not_simulated("slow and half-open connections of clients"));
            }
        }
        self.world.set_client_link(link, condition);
        if !condition.blocks() {
            let waiting = std::mem::take(&mut self.waiting);
            waiting.into_iter().for_each(|parcel| self.parcel_arrives(parcel));
        }
        Ok(())
    }

    /// Resets the connections of a link.
    pub(super) fn reset_link(&mut self, link: Link) {
        let connections = match [link.from, link.to].contains(&MemberNo::CLIENTS) {
            true => self.reset_connections(member_of(link)),
            false => self.world.reset_peer_link((index_of(link.from), index_of(link.to))),
        };
        self.append(Event::LinkReset { link, connections });
    }

    /// Drops the request or answer of an operation that has ended, if it waits for its link.
    pub(super) fn drop_parcels(&mut self, op: OpId) {
        self.waiting.retain(|parcel| parcel.op != op);
    }

    /// Breaks all connections of clients to a member, and returns their number.
    fn reset_connections(&mut self, member: MemberNo) -> u32 {
        let streams = self.world.reset_streams(index_of(member));
        let clients = self.lose_connections(index_of(member));
        streams.saturating_add(clients)
    }

    /// Sends an operation's request over its link.
    pub(super) fn send_request(&mut self, op: OpId, request: RequestId, member: MemberNo) {
        let link = Link { from: MemberNo::CLIENTS, to: member };
        self.send_parcel(Parcel { link, op, request, answer: None });
    }

    /// Sends a member's answer to a client. If the connection is broken, the client notices this at
    /// once.
    pub(super) fn send_answer(&mut self, op: OpId, request: RequestId, result: RequestResult) {
        if let RequestResult::NotSent | RequestResult::Lost = result {
            return self.operation_result(op, request, result);
        }
        let Some(member) = self.member_of_operation(op) else { return };
        let link = Link { from: member, to: MemberNo::CLIENTS };
        self.send_parcel(Parcel { link, op, request, answer: Some(result) });
    }

    fn send_parcel(&mut self, parcel: Parcel) {
        match self.world.draw_client_delay(parcel.link) {
            0 => self.parcel_arrives(parcel),
            delay => {
                self.start_timer(self.now_micros() + delay, Timer::Arrival(parcel));
            }
        }
    }

    /// Hands a request to its member or an answer to its client, unless the link lets nothing pass.
    pub(super) fn parcel_arrives(&mut self, parcel: Parcel) {
        if self.world.client_link(parcel.link).blocks() {
            return self.waiting.push(parcel);
        }
        let Parcel { op, request, answer, .. } = parcel;
        match answer {
            Some(result) => self.operation_result(op, request, result),
            None => self.request_arrives(op, request),
        }
    }
}

/// Returns the member at one end of a link of clients.
fn member_of(link: Link) -> MemberNo {
    if link.from == MemberNo::CLIENTS { link.to } else { link.from }
}
