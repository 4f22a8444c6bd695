//! Histories that end with read-backs of all members, for the rules about the final data.

use lab_check::{AckedNotLost, MembersEqual};
use lab_protocol::{
    Call, Command, CommandId, CommandSource, Event, MemberNo, Numbered, Outcome, ReadBack, TxnOp,
    TxnResult,
};

use super::{judge_all, started};
use crate::made::Random;
use crate::made::history::{Shape, make};

#[test]
fn writes_that_are_lost_are_found() {
    let make = |seed: u64, plant: bool| {
        let mut random = Random::new(!seed);
        let mut events = run_clients(seed, &mut random);
        let mut reads = read_backs(&mut events);
        if plant && !lose_a_write(&mut events, &mut reads, &mut random) {
            return None;
        }
        let has_puts = events.iter().any(|event| matches!(event, Event::Returned { outcome, .. } if put_something(&events, event, outcome)));
        events.extend(reads.into_iter().map(|read| Event::ReadBack(Box::new(read))));
        has_puts.then(|| numbered(events))
    };
    judge_all(|| AckedNotLost::new(1), make);
}

#[test]
fn members_that_differ_are_found() {
    let make = |seed: u64, plant: bool| {
        let mut random = Random::new(!seed);
        let mut events = run_clients(seed, &mut random);
        let last = read_backs(&mut events);
        // Some members were read earlier, before a compaction changed the hash.
        for read in last.iter().take(random.below(4)) {
            let hash = (read.hash.0, read.hash.1 + 1);
            events.push(Event::ReadBack(Box::new(ReadBack { hash, ..read.clone() })));
        }
        events.push(asks_to_read());
        let mut last = last;
        if plant {
            let read = &mut last[random.below(3)];
            match random.below(3) {
                0 => read.hash.1 += 1,
                _ if read.rows.is_empty() => return None,
                1 => drop(read.rows.pop()),
                _ => read.rows[0].1.push('x'),
            }
        }
        events.extend(last.into_iter().map(|read| Event::ReadBack(Box::new(read))));
        Some(numbered(events))
    };
    judge_all(MembersEqual::default, make);
}

/// Generates the events of a run. The last event is a read-back of one member.
fn run_clients(seed: u64, random: &mut Random) -> Vec<Event> {
    let shape = Shape {
        operations: 15 + random.below(15),
        clients: 1 + random.below(4),
        keys: 1 + random.below(4),
        unknown_per_mille: 100 * random.below(3),
        compactions_percent: 3,
        steps_between_leases: 15,
        watches: 0,
    };
    let events = make(seed, shape).into_iter().map(|numbered| numbered.event);
    std::iter::once(started("raft-node 0.1.0", 3)).chain(events).collect()
}

/// Replaces the final read-back by the command to read all members back. Returns a read-back of
/// each member.
fn read_backs(events: &mut Vec<Event>) -> Vec<ReadBack> {
    let Some(Event::ReadBack(read)) = events.pop() else { panic!("the last event is a read-back") };
    events.push(asks_to_read());
    (1..=3).map(|member| ReadBack { member: MemberNo(member), ..read.as_ref().clone() }).collect()
}

fn asks_to_read() -> Event {
    Event::Asked { id: CommandId(1), by: CommandSource::Drill, command: Command::ReadBack }
}

fn numbered(events: Vec<Event>) -> Vec<Numbered> {
    let numbered = |(seq, event)| Numbered { seq, at_micros: 1000 * seq, event };
    (1..).zip(events).map(numbered).collect()
}

/// The call of a returned operation.
fn call_of<'a>(events: &'a [Event], returned: &Event) -> Option<&'a Call> {
    let Event::Returned { op, .. } = returned else { return None };
    events.iter().find_map(|event| match event {
        Event::Invoked { op: invoked, call, .. } if invoked == op => Some(call),
        _ => None,
    })
}

fn put_something(events: &[Event], returned: &Event, outcome: &Outcome) -> bool {
    match outcome {
        Outcome::Ok(_) => matches!(call_of(events, returned), Some(Call::Put { .. })),
        Outcome::Txn(answer) => answer.results.contains(&TxnResult::Put),
        Outcome::Fail { .. } | Outcome::Info { .. } => false,
    }
}

/// Plants the loss of a write: removes or changes a row at one member. An acknowledged put without
/// a lease wrote this row, and no operation of unknown outcome could have deleted it. Sometimes all
/// members lose the row, and a client's delete finds nothing.
fn lose_a_write(events: &mut Vec<Event>, reads: &mut [ReadBack], random: &mut Random) -> bool {
    let is_kept = |(key, value, _): &&(String, String, i64)| {
        let puts = events.iter().any(|event| {
            matches!(event, Event::Returned { outcome: Outcome::Ok(_), .. })
                && matches!(call_of(events, event), Some(Call::Put { key: k, value: v }) if k == key && v == value)
        });
        let may_be_deleted = events.iter().any(|event| {
            matches!(event, Event::Returned { outcome: Outcome::Info { .. }, .. })
                && call_of(events, event).is_some_and(|call| can_delete(call, key))
        });
        puts && !may_be_deleted
    };
    let Some(row) = reads[0].rows.iter().find(is_kept).cloned() else { return false };
    let member = random.below(reads.len());
    let at = reads[member].rows.iter().position(|other| *other == row).expect("the members agree");
    match random.below(4) {
        0 => reads[member].rows[at].1.push('x'),
        1 => reads[member].rows[at].2 -= 1,
        2 => drop(reads[member].rows.remove(at)),
        _ => {
            let call = Call::Delete { key: row.0.clone() };
            let op = lab_protocol::OpId(1000);
            let (client, through) = (lab_protocol::ClientNo(1), MemberNo(1));
            events.push(Event::Invoked { op, client, member: through, call });
            let answer = lab_protocol::Answer {
                revision: reads[0].revision,
                term: 2,
                value: None,
                number: 0,
            };
            events.push(Event::Returned { op, outcome: Outcome::Ok(answer) });
            reads.iter_mut().for_each(|read| drop(read.rows.remove(at)));
        }
    }
    true
}

/// Returns whether the call can delete the key, at once or when a lease ends.
fn can_delete(call: &Call, wanted: &str) -> bool {
    let deletes = |op: &TxnOp| match op {
        TxnOp::Delete { keys } => keys.contains(wanted),
        TxnOp::Put { key, lease, .. } => key == wanted && *lease != 0,
        TxnOp::Range { .. } => false,
    };
    match call {
        Call::Delete { key } => key == wanted,
        Call::Txn { then, otherwise, .. } => then.iter().chain(otherwise).any(deletes),
        _ => false,
    }
}
