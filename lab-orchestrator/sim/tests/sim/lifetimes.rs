//! Lifetimes without planted bugs break no rule, and the same seed gives the same lifetime.

use lab_sim::{Outcome, Settings, run, run_plan, shrink};
use node_core::training::{ActiveBug, PlantedBug};

const WITHOUT_BUGS: fn(usize) -> Settings =
    |members| Settings { members, planted: ActiveBug::new(None) };

#[test]
fn the_same_seed_gives_the_same_lifetime() {
    for seed in 1..4 {
        let (one, two) = (run(seed, WITHOUT_BUGS(3)), run(seed, WITHOUT_BUGS(3)));
        assert_eq!(one.trace, two.trace, "seed {seed}");
        assert_eq!(one.journal, two.journal, "seed {seed}");
        assert_eq!(one.tally, two.tally, "seed {seed}");
    }
    let traces = [1, 2].map(|seed| run(seed, WITHOUT_BUGS(3)).trace);
    assert_ne!(traces[0], traces[1], "another seed gives another lifetime");
}

/// `long::lifetimes` simulates more of them.
#[test]
fn fifty_lifetimes_break_no_rule() {
    for seed in 1..=50 {
        assert_eq!(run(seed, WITHOUT_BUGS(3)).violation(), None, "cargo sim --seed {seed}");
    }
}

#[test]
fn clusters_of_two_to_seven_members_break_no_rule() {
    for members in [2, 3, 4, 5, 7] {
        for seed in 1..5 {
            let outcome = run(seed, WITHOUT_BUGS(members));
            assert_eq!(outcome.violation(), None, "{members} members, seed {seed}");
            assert!(outcome.tally.acknowledged > 20, "{members} members, seed {seed}");
        }
    }
}

#[test]
fn a_lifetime_shrinks_to_a_shorter_one_that_breaks_the_same_rule() {
    let planted = ActiveBug::new(Some(PlantedBug::WinWithoutMajority));
    let settings = Settings { members: 3, planted };
    let long = (1..).map(|seed| run(seed, settings));
    let long =
        long.into_iter().find(|outcome| !outcome.violations.is_empty()).expect("detected soon");
    let faults = long.plan.actions.len();
    let rule = |outcome: &Outcome| {
        let why = outcome.violation().expect("a rule is broken");
        why.split(':').next().expect("the rule comes first").to_owned()
    };
    let broken = rule(&long);
    let short = shrink(long, settings);
    assert!(short.plan.actions.len() * 4 < faults, "{} of {faults}", short.plan.actions.len());
    let again = run_plan(short.seed, short.plan, settings);
    assert_eq!(
        again.violations, short.violations,
        "the short plan is the same lifetime every time"
    );
    assert_eq!(rule(&again), broken);
}
