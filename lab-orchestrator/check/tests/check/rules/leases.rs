//! Histories of leases: grants, keep-alives, revokes and time-to-live requests, with elections
//! between them.
//!
//! Each operation has a time at which it begins, takes effect and returns. The effects are applied
//! to a model in the order of their times.

use std::collections::BTreeMap;

use lab_check::{Check, LeaseExtended, LeaseNotEarly};
use lab_protocol::node_protocol::telemetry::Traced;
use lab_protocol::node_protocol::{ClusterId, Role, Term, TraceEvent};
use lab_protocol::{
    Answer, Call, ChangesSeen, ClientNo, Event, Judgement, MemberNo, Numbered, OpId, Outcome, Row,
    WatchEvent, WatchEventKind,
};

use super::{histories, insert, judge_all, remove, started};
use crate::made::Random;

const SECOND: u64 = 1_000_000;
const MILLISECOND: u64 = 1000;

/// Time from an election until the new leader has committed an entry of its term, microseconds.
const COMMIT_DELAY: u64 = 50 * MILLISECOND;

/// The longest time after an election in which etcd's replaced leader answers requests about
/// leases, microseconds.
const MAX_STALE_ANSWERS: u64 = SECOND;

#[test]
fn leases_that_end_early_or_outlive_their_revoke_are_found() {
    let make = |seed: u64, plant: bool| {
        let mut history = History::make(seed);
        if plant && !history.end_early() && !history.outlive_revoke() {
            return None;
        }
        history.shows_a_live_lease().then(|| history.events())
    };
    judge_all(|| LeaseNotEarly::new(1), make);
}

#[test]
fn leases_that_a_new_leader_does_not_extend_are_found() {
    let make = |seed: u64, plant: bool| {
        let mut history = History::make(seed);
        let found = history.cut_short(plant);
        found.then(|| history.events())
    };
    judge_all(|| LeaseExtended::new(1), make);
}

#[test]
fn revokes_of_another_client_are_no_violation() {
    for seed in 0..histories() {
        let mut events = History::make(seed).events();
        // The revokes come from a client outside the lab, which also writes a key.
        let revokes: Vec<OpId> = events
            .iter()
            .filter_map(|numbered| match &numbered.event {
                Event::Invoked { op, call: Call::LeaseRevoke { .. }, .. } => Some(*op),
                _ => None,
            })
            .collect();
        remove(&mut events, |numbered| match &numbered.event {
            Event::Invoked { op, .. } | Event::Returned { op, .. } => revokes.contains(op),
            _ => false,
        });
        let row = Row { key: "greeting".into(), mod_revision: 2, ..Row::default() };
        let unexplained = vec![WatchEvent { kind: WatchEventKind::Put, row, prev: None }];
        let (cluster, first, last) = (ClusterId(1), 2, 2);
        let report = ChangesSeen { cluster, first, last, unexplained, compacted: None };
        let end = events.len() - 1;
        insert(&mut events, end, Event::ChangesSeen(Box::new(report)));
        let checks: [Box<dyn Check>; 2] =
            [Box::new(LeaseNotEarly::new(1)), Box::new(LeaseExtended::new(1))];
        for mut check in checks {
            events.iter().for_each(|event| check.observe(event));
            let result = check.verdict();
            let is_invalid = result.judgement == Judgement::Invalid;
            assert!(!is_invalid, "seed {seed}: {}: {}", result.check, result.because);
        }
    }
}

#[derive(Clone, Debug)]
struct Lease {
    ttl_micros: u64,
    granted: u64,
    expires: u64,
}

type Leases = BTreeMap<i64, Lease>;

struct Operation {
    call: Call,
    lease: i64,
    /// The times of the invocation, of the effect and of the return.
    invoked: u64,
    takes_effect: u64,
    returned: u64,
    outcome: Outcome,
}

struct History {
    is_etcd: bool,
    operations: Vec<Operation>,
    /// Times of the elections. The first leader has term 2.
    elections: Vec<u64>,
}

impl History {
    fn make(seed: u64) -> Self {
        let mut random = Random::new(seed);
        let is_etcd = random.below(2) == 0;
        let mut elections = vec![0];
        for _ in 0..random.below(3) {
            elections.push(elections[elections.len() - 1] + 3 * SECOND + micros(&mut random, 6000));
        }
        let mut history = Self { is_etcd, operations: Vec::new(), elections };
        let mut now = SECOND;
        for number in 1..=30 {
            now += micros(&mut random, 800);
            let operation = history.next_operation(number, now, &mut random);
            history.operations.push(operation);
        }
        history.apply(&mut random);
        history
    }

    /// Chooses a random next operation. [`History::apply`] sets its outcome.
    fn next_operation(&self, number: i64, invoked: u64, random: &mut Random) -> Operation {
        let granted = |one: &&Operation| {
            matches!(one.call, Call::LeaseGrant { .. }) && one.returned < invoked
        };
        let granted: Vec<i64> =
            self.operations.iter().filter(granted).map(|grant| grant.lease).collect();
        let lease = match granted.len() {
            0 => 0,
            count => granted[random.below(count)],
        };
        let (call, lease) = match random.below(10) {
            _ if lease == 0 => {
                let ttl_seconds = u32::try_from(2 + random.below(12)).expect("small");
                (Call::LeaseGrant { ttl_seconds }, 100 + number)
            }
            0 => (Call::LeaseGrant { ttl_seconds: 10 }, 100 + number),
            1 => (Call::LeaseRevoke { lease }, lease),
            2..5 => (Call::LeaseKeepAlive { lease }, lease),
            5 => (Call::Put { key: "k".into(), value: number.to_string() }, 0),
            _ => (Call::LeaseTimeToLive { lease }, lease),
        };
        let mut takes_effect = invoked + 1 + micros(random, 300);
        let needs_quorum =
            !matches!(call, Call::LeaseTimeToLive { .. } | Call::LeaseKeepAlive { .. });
        let elected = self.elections[self.term(takes_effect)];
        if needs_quorum || !self.is_etcd {
            takes_effect = takes_effect.max(elected + COMMIT_DELAY);
        }
        let returned = takes_effect + 1 + micros(random, 300);
        let outcome = Outcome::Info { error: "no answer in time".into() };
        Operation { call, lease, invoked, takes_effect, returned, outcome }
    }

    /// The position of the election whose winner leads at this time.
    fn term(&self, at: u64) -> usize {
        self.elections.partition_point(|elected| *elected <= at) - 1
    }

    /// Applies all operations in the order of their effects, and sets their outcomes.
    fn apply(&mut self, random: &mut Random) {
        let mut order: Vec<usize> = (0..self.operations.len()).collect();
        order.sort_by_key(|position| self.operations[*position].takes_effect);
        // `leases` are those in the memory of the current leader, `replaced` those of the leader
        // before it.
        let (mut leases, mut replaced, mut term) = (Leases::new(), Leases::new(), 0);
        for position in order {
            let now = self.operations[position].takes_effect;
            while term < self.term(now) {
                term += 1;
                let elected = self.elections[term];
                leases.retain(|_, lease| lease.expires > elected);
                replaced = leases.clone();
                for lease in leases.values_mut() {
                    lease.expires = lease.expires.max(elected + lease.ttl_micros);
                }
            }
            let operation = &mut self.operations[position];
            let asks_one_leader = matches!(
                operation.call,
                Call::LeaseTimeToLive { .. } | Call::LeaseKeepAlive { .. }
            );
            let since = now - self.elections[term];
            let may_be_stale = self.is_etcd && asks_one_leader && term > 0;
            let (answering, leases) = match random.below(3) {
                0 if may_be_stale && since < MAX_STALE_ANSWERS => (term - 1, &mut replaced),
                _ => (term, &mut leases),
            };
            let elected = self.elections[term];
            let lacks_the_grant = may_be_stale
                && answering == term
                && since < COMMIT_DELAY
                && leases.get(&operation.lease).is_some_and(|lease| {
                    lease.granted + 2 * SECOND > elected && random.below(2) == 0
                });
            match random.below(12) {
                0 => operation.outcome = Outcome::Fail { error: "refused".into() },
                1 => continue,
                2 => _ = apply_operation(leases, operation, false),
                _ => {
                    let number = apply_operation(leases, operation, lacks_the_grant);
                    let term = answering as u64 + 2;
                    operation.outcome =
                        Outcome::Ok(Answer { revision: 1, term, value: None, number });
                }
            }
        }
    }

    fn events(&self) -> Vec<Numbered> {
        let engine = if self.is_etcd { "etcd 3.5.17" } else { "raft-node 0.1.0" };
        let mut events = vec![(0, started(engine, 3))];
        for (term, elected) in (2..).zip(&self.elections) {
            let member = MemberNo(1 + u8::try_from(term % 3).expect("small"));
            let became =
                TraceEvent::Became { role: Role::Leader, term: Term(term), why: String::new() };
            let traced = Traced { seq: term, at_micros: *elected, event: became };
            events.push((elected + 10 * MILLISECOND, Event::Trace { member, traced }));
        }
        for (number, operation) in (1..).zip(&self.operations) {
            let (op, client, member) = (OpId(number), ClientNo(1), MemberNo(1));
            let call = operation.call.clone();
            events.push((operation.invoked, Event::Invoked { op, client, member, call }));
            let outcome = operation.outcome.clone();
            events.push((operation.returned, Event::Returned { op, outcome }));
        }
        events.sort_by_key(|(at, _)| *at);
        let numbered = |(seq, (at_micros, event))| Numbered { seq, at_micros, event };
        (1..).zip(events).map(numbered).collect()
    }

    /// The answers about leases whose grant was acknowledged: the positions of the request and of
    /// the grant, and the seconds left, which are negative if the lease was gone.
    fn answers(&self) -> Vec<(usize, usize, i64)> {
        let grant = |lease| {
            self.operations.iter().position(|one| {
                one.lease == lease
                    && matches!(one.call, Call::LeaseGrant { .. })
                    && one.outcome.is_ok()
            })
        };
        let answer = |(position, one): (usize, &Operation)| {
            let number = number(&one.outcome)?;
            let left = match one.call {
                Call::LeaseTimeToLive { .. } => number,
                Call::LeaseKeepAlive { .. } if number == 0 => -1,
                Call::LeaseKeepAlive { .. } => number,
                _ => return None,
            };
            Some((position, grant(one.lease)?, left))
        };
        self.operations.iter().enumerate().filter_map(answer).collect()
    }

    fn shows_a_live_lease(&self) -> bool {
        self.answers().iter().any(|(_, _, left)| *left >= 0)
    }

    /// Returns whether an earlier answer shows that the leader of this term has applied all earlier
    /// entries.
    fn has_applied_earlier_entries(&self, position: usize) -> bool {
        let request = &self.operations[position];
        let shows = |one: &Operation| {
            !matches!(one.call, Call::LeaseTimeToLive { .. } | Call::LeaseKeepAlive { .. })
                && one.returned < request.invoked
                && term(&one.outcome) == term(&request.outcome)
        };
        !self.is_etcd || self.operations.iter().any(shows)
    }

    /// Changes one answer: it says too early that the lease is gone.
    fn end_early(&mut self) -> bool {
        let answers = self.answers();
        let early = |(position, grant, left): &&(usize, usize, i64)| {
            let (request, grant) = (&self.operations[*position], &self.operations[*grant]);
            let Call::LeaseGrant { ttl_seconds } = grant.call else { return false };
            let revoked = self.operations.iter().any(|one| {
                matches!(one.call, Call::LeaseRevoke { lease } if lease == request.lease)
                    && !matches!(one.outcome, Outcome::Fail { .. })
            });
            let was_kept_alive = |one: &Operation| {
                matches!(one.call, Call::LeaseKeepAlive { lease } if lease == request.lease)
                    && number(&one.outcome).is_some_and(|left| left > 0)
                    && one.returned < request.returned
                    && (!self.is_etcd || term(&one.outcome) == term(&request.outcome))
                    && request.returned < one.invoked + u64::from(ttl_seconds) * SECOND
            };
            let is_young = request.returned < grant.invoked + u64::from(ttl_seconds) * SECOND;
            let must_exist = is_young || self.operations.iter().any(was_kept_alive);
            *left >= 0 && !revoked && must_exist && self.has_applied_earlier_entries(*position)
        };
        let Some((position, ..)) = answers.iter().rev().find(early) else { return false };
        let gone = if matches!(self.operations[*position].call, Call::LeaseKeepAlive { .. }) {
            0
        } else {
            -1
        };
        self.set_number(*position, gone);
        true
    }

    /// Changes one answer: it says that the lease exists, although the lease was revoked before.
    fn outlive_revoke(&mut self) -> bool {
        let answers = self.answers();
        let revoked = |(position, ..): &&(usize, usize, i64)| {
            let request = &self.operations[*position];
            self.operations.iter().any(|one| {
                matches!(one.call, Call::LeaseRevoke { lease } if lease == request.lease)
                    && one.outcome.is_ok()
                    && one.returned < request.invoked
            })
        };
        let found = answers.iter().find(revoked).filter(|_| !self.is_etcd);
        found.map(|(position, ..)| self.set_number(*position, 1)).is_some()
    }

    /// Finds an answer of a new leader that must report more than one second of remaining time. If
    /// `plant` is true, sets the remaining time to one second.
    fn cut_short(&mut self, plant: bool) -> bool {
        let answers = self.answers();
        let must_have_more = |(position, grant, left): &&(usize, usize, i64)| {
            let (request, grant) = (&self.operations[*position], &self.operations[*grant]);
            let Call::LeaseGrant { ttl_seconds } = grant.call else { return false };
            let Some(term) = term(&request.outcome) else { return false };
            let elected = self.elections[usize::try_from(term).expect("small") - 2];
            let revoked = self.operations.iter().any(|one| {
                matches!(one.call, Call::LeaseRevoke { lease } if lease == request.lease)
                    && !matches!(one.outcome, Outcome::Fail { .. })
            });
            *left >= 0
                && !revoked
                && elected >= grant.returned + 3 * SECOND
                && request.returned + 3 * SECOND < elected + u64::from(ttl_seconds) * SECOND
        };
        let Some((position, ..)) = answers.iter().find(must_have_more) else { return false };
        if plant {
            self.set_number(*position, 1);
        }
        true
    }

    fn set_number(&mut self, position: usize, to: i64) {
        if let Outcome::Ok(answer) = &mut self.operations[position].outcome {
            answer.number = to;
        }
    }
}

/// Applies an operation to the leases of one leader, and returns the number in its answer.
fn apply_operation(leases: &mut Leases, operation: &Operation, lacks_the_grant: bool) -> i64 {
    let (id, now) = (operation.lease, operation.takes_effect);
    let living = leases.get_mut(&id).filter(|lease| lease.expires > now && !lacks_the_grant);
    match (&operation.call, living) {
        (Call::LeaseGrant { ttl_seconds }, _) => {
            let ttl_micros = u64::from(*ttl_seconds) * SECOND;
            let lease = Lease { ttl_micros, granted: now, expires: now + ttl_micros };
            leases.insert(id, lease);
            id
        }
        (Call::LeaseKeepAlive { .. }, Some(lease)) => {
            lease.expires = now + lease.ttl_micros;
            seconds(lease.ttl_micros)
        }
        (Call::LeaseTimeToLive { .. }, Some(lease)) => seconds(lease.expires - now),
        (Call::LeaseTimeToLive { .. }, None) => -1,
        (Call::LeaseRevoke { .. }, _) => {
            leases.remove(&id);
            0
        }
        _ => 0,
    }
}

fn seconds(micros: u64) -> i64 {
    i64::try_from(micros / SECOND).expect("small")
}

fn micros(random: &mut Random, below_millis: usize) -> u64 {
    random.below(below_millis * 1000) as u64
}

fn number(outcome: &Outcome) -> Option<i64> {
    match outcome {
        Outcome::Ok(answer) => Some(answer.number),
        Outcome::Txn(_) | Outcome::Fail { .. } | Outcome::Info { .. } => None,
    }
}

fn term(outcome: &Outcome) -> Option<u64> {
    match outcome {
        Outcome::Ok(answer) => Some(answer.term),
        Outcome::Txn(_) | Outcome::Fail { .. } | Outcome::Info { .. } => None,
    }
}
