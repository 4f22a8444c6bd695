//! Judges generated watches. Correct ones must be valid, even if outcomes of writes are unknown and
//! leases end. If all outcomes are known, the check must find every planted error.

mod mutate;

use std::collections::BTreeMap;

use crate::made::Random;
use crate::made::history::{Shape, make};
use lab_check::{Check as _, WatchGuarantees};
use lab_protocol::{CheckResult, Event, Judgement, Numbered};
use mutate::{Mutation, mutate};

/// The number of correct histories, and of those that get each planted error.
fn histories() -> u64 {
    crate::number::histories(1500)
}

fn shape(random: &mut Random) -> Shape {
    Shape {
        operations: 10 + random.below(40),
        clients: 2 + random.below(4),
        keys: 1 + random.below(4),
        unknown_per_mille: 100 * random.below(4),
        compactions_percent: [1, 10][random.below(2)],
        steps_between_leases: 25,
        watches: 1 + random.below(4),
    }
}

#[test]
fn generated_watches_are_valid() {
    let mut valid = 0;
    for seed in 0..histories() {
        let shape = shape(&mut Random::new(!seed));
        let events = make(seed, shape);
        let result = judge(&events);
        let right = match result.judgement {
            Judgement::Valid => true,
            Judgement::Unknown => result.because.starts_with("0 events received"),
            Judgement::Invalid => false,
        };
        assert!(right, "seed {seed}, {shape:?}: {}\n{}", result.because, format_journal(&events));
        valid += u64::from(result.judgement == Judgement::Valid);
    }
    println!("{valid} of {} are valid, the others have no events", histories());
    assert!(valid > histories() / 2, "most histories have events");
}

#[test]
fn each_planted_error_is_found_if_all_outcomes_are_known() {
    let mut found: BTreeMap<(Mutation, String), u32> = BTreeMap::new();
    for seed in 0..histories() {
        let mut random = Random::new(!seed);
        let never = usize::MAX;
        let shape =
            Shape { unknown_per_mille: 0, steps_between_leases: never, ..shape(&mut random) };
        let right = make(seed, shape);
        for mutation in mutate::ALL {
            let mut events = right.clone();
            if !mutate(&mut events, mutation, &mut random) {
                continue;
            }
            let result = judge(&events);
            let is_invalid = result.judgement == Judgement::Invalid;
            let text = || format!("{}\n{}", result.because, format_journal(&events));
            assert!(is_invalid, "seed {seed}, {shape:?}, {mutation:?}: {}", text());
            let rule = result.because.split(':').next().expect("a rule").to_owned();
            *found.entry((mutation, rule)).or_default() += 1;
        }
    }
    println!("{found:#?}");
    for mutation in mutate::ALL {
        assert!(found.keys().any(|(known, _)| *known == mutation), "{mutation:?} was never found");
    }
}

fn judge(events: &[Numbered]) -> CheckResult {
    let mut check = WatchGuarantees::new(1);
    events.iter().for_each(|event| check.observe(event));
    check.verdict()
}

/// Formats a journal, one event per line.
fn format_journal(events: &[Numbered]) -> String {
    let line = |Numbered { seq, event, .. }: &Numbered| match event {
        Event::Invoked { op, call, .. } => format!("{seq:3} {} requests {call:?}\n", op.0),
        Event::Returned { op, outcome } => format!("{seq:3} {} returns {outcome:?}\n", op.0),
        event => format!("{seq:3} {event:?}\n"),
    };
    events.iter().map(line).collect()
}
