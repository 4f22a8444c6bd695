//! Removes the operations of one client from generated valid histories. To the checks, the changes
//! of this client then look like those of a client outside the lab. It writes and deletes keys, and
//! compacts. No check may say *invalid*.

use std::collections::BTreeSet;

use crate::made::Random;
use crate::made::history::{Shape, make, make_with_changes};
use lab_check::{AckedNotLost, Check, Linearizable, WatchGuarantees};
use lab_protocol::node_protocol::ClusterId;
use lab_protocol::{ChangesSeen, ClientNo, Event, Judgement, Numbered, OpId, WatchEvent};

const HISTORIES: u64 = 1000;

/// This client does not belong to the lab.
const OTHER: ClientNo = ClientNo(1);

fn shape(seed: u64) -> Shape {
    let mut random = Random::new(!seed);
    Shape {
        operations: 10 + random.below(40),
        clients: 2 + random.below(4),
        keys: 1 + random.below(4),
        unknown_per_mille: 100 * random.below(4),
        compactions_percent: 5,
        steps_between_leases: 25,
        watches: 1 + random.below(4),
    }
}

/// Generates a journal without the operations of the client `other`. The lab's watch over all keys
/// received the revisions for which `receives` returns true.
fn journal(seed: u64, other: Option<ClientNo>, receives: impl Fn(i64) -> bool) -> Vec<Numbered> {
    let (events, changes) = make_with_changes(seed, shape(seed));
    let mut removed: BTreeSet<OpId> = BTreeSet::new();
    let mut journal: Vec<Event> = Vec::new();
    for Numbered { event, .. } in events {
        match event {
            Event::Invoked { op, client, .. } if Some(client) == other => _ = removed.insert(op),
            Event::Returned { op, .. } if removed.contains(&op) => {}
            event => journal.push(event),
        }
    }
    let read_back = journal.pop().expect("a journal ends with a read-back");
    // The first report shows that there is a watch. It covers no revision yet.
    journal.push(seen(2, 1, vec![]));
    for (revision, changes) in changes.into_iter().filter(|(revision, _)| receives(*revision)) {
        journal.push(seen(revision, revision, changes));
    }
    journal.push(read_back);
    let numbered = (1..).zip(journal);
    numbered.map(|(seq, event)| Numbered { seq, at_micros: 10 * seq, event }).collect()
}

fn seen(first: i64, last: i64, unexplained: Vec<WatchEvent>) -> Event {
    let cluster = ClusterId(1);
    Event::ChangesSeen(Box::new(ChangesSeen { cluster, first, last, unexplained, compacted: None }))
}

/// Returns the judgements of the three checks. None may be *invalid*.
fn judge(seed: u64, events: &[Numbered]) -> [Judgement; 3] {
    let mut checks: [Box<dyn Check>; 3] = [
        Box::new(Linearizable::new(1)),
        Box::new(WatchGuarantees::new(1)),
        Box::new(AckedNotLost::new(1)),
    ];
    checks.each_mut().map(|check| {
        events.iter().for_each(|event| check.observe(event));
        let result = check.verdict();
        let journal = || events.iter().map(|one| format!("{one:?}\n")).collect::<String>();
        let why = &result.because;
        assert_ne!(result.judgement, Judgement::Invalid, "seed {seed}: {why}\n{}", journal());
        result.judgement
    })
}

#[test]
fn writes_of_another_client_are_part_of_the_history() {
    let mut valid = [0; 3];
    for seed in 0..HISTORIES {
        let judgements = judge(seed, &journal(seed, Some(OTHER), |_| true));
        for (count, judgement) in valid.iter_mut().zip(judgements) {
            *count += u64::from(judgement == Judgement::Valid);
        }
    }
    println!("valid of {HISTORIES}: {valid:?}");
    assert!(valid[0] > HISTORIES * 9 / 10, "{valid:?}");
    assert!(valid[1] > HISTORIES / 2, "{valid:?}");
}

#[test]
fn writes_that_the_watch_missed_are_no_violation() {
    for seed in 0..HISTORIES {
        let every = i64::try_from(2 + seed % 4).expect("small");
        judge(seed, &journal(seed, Some(OTHER), |revision| revision % every != 0));
        judge(seed, &journal(seed, Some(OTHER), |_| false));
    }
}

#[test]
fn without_other_clients_the_watch_changes_no_verdict() {
    for seed in 0..HISTORIES {
        let alone = judge(seed, &make(seed, shape(seed)));
        assert_eq!(judge(seed, &journal(seed, None, |_| true)), alone, "seed {seed}");
    }
}
