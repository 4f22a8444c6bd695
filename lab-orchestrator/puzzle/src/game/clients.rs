//! The clients of a game. Each makes one request: it writes x, reads x, or asks for the lock.

use lab_protocol::state::puzzle::{Piece, PieceLook};
use lab_protocol::{
    Call, Command, Compare, CompareResult, CompareTarget, MemberNo, OpId, Outcome, TimeoutKind,
    TxnOp,
};

use super::{Game, Sign};

const KEY: &str = "x";
const LOCK: &str = "lock";
const LEASE_SECONDS: u32 = 600;
/// A client waits so long that only its member's own timeout ends the request.
const DEADLINE_MILLIS: u32 = 600_000;

pub(super) struct Client {
    member: MemberNo,
    /// Its newest call, and the number that the journal gave it.
    call: Call,
    op: Option<OpId>,
    lease: i64,
    /// Whether it has got the lock. Its lease can have expired since then.
    got_lock: bool,
    piece: Piece,
}

/// Returns the name of the client at this position. The one at 0 writes `x=0`, and is not shown.
fn name(position: usize) -> String {
    match u8::try_from(position) {
        Ok(number @ 1..=26) => char::from(b'A' + number - 1).into(),
        _ => position.to_string(),
    }
}

impl Game {
    pub(super) fn next_value(&self) -> usize {
        self.clients.iter().filter(|client| matches!(client.call, Call::Put { .. })).count()
    }

    pub(super) fn write(&mut self, member: MemberNo) {
        let (client, value) = (name(self.clients.len()), self.next_value().to_string());
        let text = format!("Client {client} writes x={value} through {member}");
        self.add_client(member, Call::Put { key: KEY.into(), value }, text);
    }

    pub(super) fn read(&mut self, member: MemberNo) {
        let text = format!("Client {} reads x through {member}", name(self.clients.len()));
        self.add_client(member, Call::Get { key: KEY.into(), serializable: false }, text);
    }

    pub(super) fn lock(&mut self, member: MemberNo) {
        let text = format!("Client {} asks {member} for the lock", name(self.clients.len()));
        self.add_client(member, Call::LeaseGrant { ttl_seconds: LEASE_SECONDS }, text);
    }

    pub(super) fn client_pieces(&self) -> Vec<Piece> {
        self.clients.iter().skip(1).map(|client| client.piece.clone()).collect()
    }

    fn add_client(&mut self, member: MemberNo, call: Call, text: String) {
        let piece = Piece {
            text,
            detail: "no answer yet".into(),
            look: PieceLook::Muted,
            ..Piece::default()
        };
        self.clients.push(Client {
            member,
            call: call.clone(),
            op: None,
            lease: 0,
            got_lock: false,
            piece,
        });
        self.invoke(member, call);
    }

    fn invoke(&mut self, member: MemberNo, call: Call) {
        self.submit(&Command::Invoke { member, call, deadline_millis: DEADLINE_MILLIS });
    }

    pub(super) fn record_invocation(&mut self, op: OpId, call: &Call) {
        if let Some(client) = self.clients.iter_mut().find(|it| it.op.is_none() && it.call == *call)
        {
            client.op = Some(op);
        }
    }

    /// Gives a client its answer. Returns a line for the story if its request has ended.
    pub(super) fn record_answer(&mut self, op: OpId, outcome: &Outcome) -> Option<String> {
        let position = self.clients.iter().position(|client| client.op == Some(op))?;
        let has_revisions = self.signs.contains(&Sign::Revisions);
        let (look, result) = match (&self.clients[position].call, outcome) {
            (Call::LeaseGrant { .. }, Outcome::Ok(granted)) => {
                self.take_lock(position, granted.number);
                return None;
            }
            (Call::Get { .. }, Outcome::Ok(answer)) => {
                let (value, revision) = answer.value.clone().unwrap_or_default();
                match has_revisions {
                    true => {
                        (PieceLook::Holds, format!("x = {value}, written at revision {revision}"))
                    }
                    false => (PieceLook::Holds, format!("x = {value}")),
                }
            }
            (_, Outcome::Ok(answer)) if has_revisions => {
                (PieceLook::Holds, format!("OK, at revision {}", answer.revision))
            }
            (_, Outcome::Ok(_)) => (PieceLook::Holds, "OK".into()),
            (_, Outcome::Txn(answer)) if answer.succeeded => {
                self.ask_for_other_leases(position);
                self.clients[position].got_lock = true;
                (PieceLook::Holds, "has the lock for 10 minutes".into())
            }
            (_, Outcome::Txn(_)) => (PieceLook::Fault, "refused, the lock is taken".into()),
            (_, Outcome::Info { error })
                if TimeoutKind::parse(error) == Some(TimeoutKind::Request) =>
            {
                (PieceLook::Unknown, "timed out".into())
            }
            (_, Outcome::Info { .. }) => (PieceLook::Unknown, "ended without an answer".into()),
            (_, Outcome::Fail { .. }) => (PieceLook::Fault, "the request failed".into()),
        };
        let line = format!("Client {}: {result}.", name(position));
        let piece = &mut self.clients[position].piece;
        piece.look = look;
        piece.detail = result;
        Some(line)
    }

    /// Creates the key of the lock with a lease, unless it exists.
    fn take_lock(&mut self, position: usize, lease: i64) {
        let is_free = Compare {
            key: LOCK.into(),
            result: CompareResult::Equal,
            target: CompareTarget::CreateRevision(0),
        };
        let put = TxnOp::Put { key: LOCK.into(), value: name(position), lease };
        let call = Call::Txn { compare: vec![is_free], then: vec![put], otherwise: Vec::new() };
        let client = &mut self.clients[position];
        (client.call, client.op, client.lease) = (call.clone(), None, lease);
        self.invoke(self.clients[position].member, call);
    }

    /// Shows the checks whether an earlier holder of the lock has lost its lease too early.
    fn ask_for_other_leases(&mut self, position: usize) {
        let holders = self.clients.iter().filter(|client| client.got_lock);
        for lease in holders.map(|holder| holder.lease).collect::<Vec<_>>() {
            self.invoke(self.clients[position].member, Call::LeaseTimeToLive { lease });
        }
    }
}
