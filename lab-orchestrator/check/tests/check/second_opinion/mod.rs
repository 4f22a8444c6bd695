//! Compares `Linearizable` with a search for an order, over thousands of small histories: valid
//! ones, and ones with one change.
//!
//! The check must find a violation exactly if the search finds no order.
//!
//! A second search looks only at values, as for a plain map. The test counts how often it misses a
//! wrong revision.
//!
//! The search is written for this test, because no published checker for Rust fits. The exact ones
//! do not remember the states that they tried, so they are too slow. The fast one reports a valid
//! history as illegal if it has many unknown outcomes and the search takes too long.

mod mutate;
mod search;

use std::collections::BTreeMap;

use crate::made::Random;
use crate::made::history::{Shape, make};
use lab_check::{Check as _, Linearizable};
use lab_protocol::{CheckResult, Event, Judgement, Numbered};
use mutate::{Mutation, mutate};
use search::{Compared, SearchResult, search};

/// The number of changed versions of each history.
const CHANGED: usize = 4;

/// Counters of the combined verdicts.
#[derive(Debug, Default)]
struct Agreement {
    both_valid: u32,
    both_invalid: u32,
    /// The search by values did not find the violation.
    missed_by_values: u32,
    /// The history has too few operations for the check, or too many orders for the search.
    undecided: u32,
    found: BTreeMap<Mutation, u32>,
}

#[test]
fn a_search_and_the_check_agree() {
    let mut agreement = Agreement::default();
    let histories = crate::number::histories(2000);
    for seed in 0..histories {
        let mut random = Random::new(!seed);
        let shape = Shape {
            operations: 6 + random.below(14),
            clients: 2 + random.below(3),
            keys: 1 + random.below(3),
            unknown_per_mille: 150 * random.below(4),
            compactions_percent: [1, 1, 1, 20][random.below(4)],
            steps_between_leases: 15,
            watches: 0,
        };
        let events = make(seed, shape);
        let judgement = compare(&events, &mut agreement, &format!("seed {seed}, {shape:?}"));
        assert_ne!(judgement, Judgement::Invalid, "seed {seed} is right");
        for _ in 0..CHANGED {
            let mutation = mutate::ALL[random.below(mutate::ALL.len())];
            let mut events = events.clone();
            if mutate(&mut events, mutation, &mut random) {
                let what = format!("seed {seed}, {shape:?}, {mutation:?}");
                if compare(&events, &mut agreement, &what) == Judgement::Invalid {
                    *agreement.found.entry(mutation).or_default() += 1;
                }
            }
        }
    }
    println!("{agreement:#?}");
    let Agreement { both_valid, both_invalid, missed_by_values, undecided, found } = agreement;
    let least = u32::try_from(histories).expect("few");
    assert!(both_valid > least && both_invalid > least, "enough of each was judged");
    assert!(missed_by_values > least / 2, "a search by values misses many violations");
    assert!(undecided < least / 5, "most histories are decided");
    for mutation in mutate::ALL {
        // An operation that is reported as unknown instead of successful never breaks a rule.
        let can_break_rules = mutation != Mutation::Unknown;
        assert_eq!(found.contains_key(&mutation), can_break_rules, "{mutation:?}: was it found?");
    }
}

/// Judges a history with the check and with the search, and compares the verdicts.
fn compare(events: &[Numbered], agreement: &mut Agreement, what: &str) -> Judgement {
    let check = check(events);
    let history_text = || {
        let lines: Vec<String> = events.iter().map(line).collect();
        format!("{what}: {}\n{}", check.because, lines.join("\n"))
    };
    match (check.judgement, search(events, Compared::Whole)) {
        (_, SearchResult::Undecided) | (Judgement::Unknown, SearchResult::Possible) => {
            agreement.undecided += 1;
        }
        (Judgement::Invalid, SearchResult::Possible) => {
            panic!("there is an order: {}", history_text())
        }
        (Judgement::Invalid, SearchResult::Impossible) => {
            agreement.both_invalid += 1;
            let values = search(events, Compared::Values);
            agreement.missed_by_values += u32::from(values == SearchResult::Possible);
        }
        (Judgement::Valid, SearchResult::Possible) => agreement.both_valid += 1,
        (Judgement::Valid | Judgement::Unknown, SearchResult::Impossible) => {
            panic!("there is no order: {}", history_text());
        }
    }
    check.judgement
}

fn check(events: &[Numbered]) -> CheckResult {
    let mut check = Linearizable::new(1);
    events.iter().for_each(|event| check.observe(event));
    check.verdict()
}

fn line(numbered: &Numbered) -> String {
    let seq = numbered.seq;
    match &numbered.event {
        Event::Invoked { op, call, .. } => format!("{seq:3} {} requests {call:?}", op.0),
        Event::Returned { op, outcome } => format!("{seq:3} {} returns {outcome:?}", op.0),
        event => format!("{seq:3} {event:?}"),
    }
}
