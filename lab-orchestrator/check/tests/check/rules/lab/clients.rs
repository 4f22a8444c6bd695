//! The clients of the model: a workload, and single calls.

use lab_protocol::node_protocol::Role;
use lab_protocol::{Call, ClientNo, Command, Event, MemberNo, OpId, Outcome};

use super::Lab;

/// Deadline of the workload's operations, microseconds.
const DEADLINE: u64 = 4_000_000;

/// An operation that has not returned.
pub(super) struct Operation {
    op: u64,
    client: u32,
    /// The member that it was sent to last.
    member: u8,
    call: Call,
    /// Time at which the client gives up, microseconds.
    deadline: u64,
    /// Whether the operation was added to the log of a leader.
    is_sent: bool,
}

impl Lab {
    /// Clients of the workload send operations.
    pub(super) fn start_operations(&mut self) {
        for (client, member) in self.clients.clone() {
            if self.client_pause == 0 || self.random.below(self.client_pause) > 0 {
                continue;
            }
            let key = format!("w/{}", self.random.below(12));
            let call = match self.random.below(5) {
                0 | 1 => Call::Put { key, value: format!("v{}", self.last_op) },
                2 => Call::Get { key, serializable: true },
                _ => Call::Get { key, serializable: false },
            };
            self.send(client, member, call, DEADLINE);
        }
    }

    fn send(&mut self, client: u32, member: u8, call: Call, deadline: u64) -> u64 {
        self.last_op += 1;
        let op = self.last_op;
        self.calls.insert(op, call.clone());
        let (client_no, to) = (ClientNo(client), MemberNo(member));
        self.record(Event::Invoked {
            op: OpId(op),
            client: client_no,
            member: to,
            call: call.clone(),
        });
        let deadline = self.now + deadline;
        self.open.push(Operation { op, client, member, call, deadline, is_sent: false });
        op
    }

    /// A single call through one member, as a step of a scenario makes it.
    pub(crate) fn invoke(&mut self, member: u8, call: Call, deadline: u64) -> u64 {
        let deadline_millis = u32::try_from(deadline / 1000).expect("small");
        let to = MemberNo(member);
        self.command(Command::Invoke { member: to, call: call.clone(), deadline_millis });
        self.send(ClientNo::FIRST_PINNED + u32::from(member), member, call, deadline)
    }

    /// Answers the open operations as far as their members can.
    pub(super) fn answer_operations(&mut self) {
        for mut operation in std::mem::take(&mut self.open) {
            match self.answer(&mut operation) {
                None => self.open.push(operation),
                Some(outcome) => {
                    if outcome.is_ok() {
                        self.answered(operation.op);
                    }
                    self.record(Event::Returned { op: OpId(operation.op), outcome });
                }
            }
        }
    }

    fn answer(&mut self, operation: &mut Operation) -> Option<Outcome> {
        let Operation { op, client, call, deadline, .. } = &*operation;
        let (is_write, is_pinned) = (call.is_write(), *client >= ClientNo::FIRST_PINNED);
        let gives_up = |why: &str| match is_write {
            true => Outcome::Info { error: why.into() },
            false => Outcome::Fail { error: why.into() },
        };
        let at = operation.member;
        let Some(member) = self.members.get(&at).filter(|member| member.is_up) else {
            if operation.is_sent || is_pinned {
                let why = "connection lost".to_owned();
                return Some(match operation.is_sent && is_write {
                    true => Outcome::Info { error: why },
                    false => Outcome::Fail { error: why },
                });
            }
            let next = self.members.keys().copied().find(|other| self.members[other].is_up);
            if let Some(next) = next {
                operation.member = next;
                if self.clients.insert(operation.client, next) == Some(at) {
                    let (client, from, to) =
                        (ClientNo(operation.client), MemberNo(at), MemberNo(next));
                    self.record(Event::Reconnected { client, from, to });
                }
            }
            return (self.now >= operation.deadline).then(|| gives_up("no member was reached"));
        };
        let leader = member.leader.filter(|leader| {
            *leader == at && member.role == Role::Leader || self.reachable(at).contains(leader)
        });
        if !member.is_paused {
            match call {
                Call::Get { serializable: true, .. } => {
                    return Some(self.stores[member.applied].clone().apply(call));
                }
                Call::Get { .. } => {
                    if leader.is_some() && leader == self.leader() {
                        return Some(
                            self.stores.last().expect("one for each entry").clone().apply(call),
                        );
                    }
                }
                _ if operation.is_sent => {
                    let is_applied =
                        self.committed[..member.applied].iter().any(|one| one.1 == Some(*op));
                    if let Some(outcome) = self.answers.get(op).filter(|_| is_applied) {
                        return Some(outcome.clone());
                    }
                }
                _ => {
                    if let Some(leader) = leader
                        && self.members[&leader].role == Role::Leader
                    {
                        let leading = self.members.get_mut(&leader).expect("it runs");
                        leading.log.push((leading.term, Some(*op)));
                        let last = leading.log.len() - 1;
                        self.trace_appended(leader, last);
                        operation.is_sent = true;
                        return None;
                    }
                }
            }
        }
        (self.now >= *deadline).then(|| gives_up("no answer before the deadline"))
    }
}
