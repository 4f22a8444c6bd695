//! Clients of a model store. Each client chooses its next call from its last answer.

use lab_protocol::node_protocol::ClusterId;
use lab_protocol::{Answer, Call, ChangesSeen, ClientNo, Event, MemberNo, Numbered, OpId, Outcome};

use super::started;
use crate::made::Random;
use crate::made::store::Store;
use crate::made::watching::Watching;

const CLIENTS: usize = 3;
const OPERATIONS: u64 = 40;

/// Chooses the next call of a client, from the number of the operation and the last answer.
pub(crate) type Choose<'a> = &'a mut dyn FnMut(usize, u64, Option<&Outcome>, &mut Random) -> Call;

enum Client {
    Idle(Option<Outcome>),
    /// The operation was invoked and has not yet taken effect.
    Invoked(OpId, Call),
    /// The operation has taken effect or failed, but its answer has not arrived.
    Done(OpId, Outcome),
}

/// Changes that the lab's clients did not request. A lease has the number of the operation that
/// uses it first.
#[derive(Clone, Copy)]
pub(crate) struct OtherChanges<'a> {
    /// Whether recent leases end.
    pub(crate) leases_end: bool,
    /// The keys that a client outside the lab writes and deletes. The lab's watch over all keys
    /// reports its changes.
    pub(crate) changed_keys: &'a [&'a str],
}

/// Runs the clients until all operations have returned.
pub(crate) fn run(seed: u64, other_changes: OtherChanges<'_>, choose: Choose<'_>) -> Vec<Numbered> {
    let mut random = Random::new(seed);
    let mut store = Store::new();
    let mut clients: Vec<_> = (0..CLIENTS).map(|_| Client::Idle(None)).collect();
    let (mut invoked, mut events) = (0, vec![started("raft-node 0.1.0", 3)]);
    let mut watching = Watching::new();
    while invoked < OPERATIONS || clients.iter().any(|client| !matches!(client, Client::Idle(_))) {
        let before = store.clone();
        if other_changes.leases_end && random.below(10) == 0 {
            // One of the six newest leases ends.
            let newest = i64::try_from(invoked).expect("few");
            store.expire(newest - [0, 1, 2, 3, 4, 5][random.below(6)]);
        }
        watching.changed(&before, &store);
        if !other_changes.changed_keys.is_empty() && random.below(8) == 0 {
            let before = store.clone();
            change(&mut store, other_changes.changed_keys, &mut random);
            watching.changed(&before, &store);
        }
        let before = store.clone();
        let position = random.below(CLIENTS);
        let client = std::mem::replace(&mut clients[position], Client::Idle(None));
        clients[position] = match client {
            Client::Idle(last) if invoked < OPERATIONS => {
                invoked += 1;
                let call = choose(position, invoked, last.as_ref(), &mut random);
                let member = MemberNo(u8::try_from(position + 1).expect("few"));
                let client = ClientNo(u32::from(member.0));
                let op = OpId(invoked);
                events.push(Event::Invoked { op, client, member, call: call.clone() });
                Client::Invoked(op, call)
            }
            Client::Idle(last) => Client::Idle(last),
            Client::Invoked(op, call) => {
                Client::Done(op, take_effect(&mut store, &call, &mut random))
            }
            Client::Done(op, outcome) => {
                events.push(Event::Returned { op, outcome: outcome.clone() });
                Client::Idle(Some(outcome))
            }
        };
        watching.changed(&before, &store);
    }
    if !other_changes.changed_keys.is_empty() {
        let unexplained = watching.changes.into_values().flatten().collect();
        let (cluster, first, last) = (ClusterId(1), 2, store.revision);
        let report = ChangesSeen { cluster, first, last, unexplained, compacted: None };
        events.push(Event::ChangesSeen(Box::new(report)));
    }
    let numbered = |(seq, event)| Numbered { seq, at_micros: 1000 * seq, event };
    (1..).zip(events).map(numbered).collect()
}

/// A client outside the lab writes a key, writes a value back that it has read, or deletes a key.
fn change(store: &mut Store, keys: &[&str], random: &mut Random) {
    let key = keys[random.below(keys.len())].to_owned();
    let values: Vec<_> = store.rows.values().map(|row| row.value.clone()).collect();
    let call = match random.below(3) {
        0 => Call::Put { key, value: "theirs".into() },
        1 if !values.is_empty() => {
            Call::Put { key, value: values[random.below(values.len())].clone() }
        }
        _ => Call::Delete { key },
    };
    store.apply(&call);
}

fn take_effect(store: &mut Store, call: &Call, random: &mut Random) -> Outcome {
    let mut apply = || match call {
        Call::LeaseRevoke { lease } => {
            store.expire(*lease);
            Outcome::Ok(Answer { revision: store.revision, term: 2, value: None, number: 0 })
        }
        call => store.apply(call),
    };
    match random.below(20) {
        0 => Outcome::Fail { error: "refused".into() },
        1 => Outcome::Info { error: "no answer in time".into() },
        2 => {
            apply();
            Outcome::Info { error: "no answer in time".into() }
        }
        _ => apply(),
    }
}
