//! Tests that the simulation detects planted bugs: a simulation that cannot fail would prove
//! nothing. Each bug that breaks a safety guarantee must be detected within a given number of
//! seeds. Needs the feature `training`.

use std::collections::BTreeSet;

use lab_sim::{Outcome, Plan, Settings, checks, run, run_plan, shrink};
use node_core::training::{ActiveBug, PlantedBug};
use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;

/// Simulates the seeds from 1 to `within` until a lifetime breaks the rule. Lifetimes that break
/// only other rules do not count.
#[track_caller]
fn detect(bug: PlantedBug, within: u64, rule: &str) {
    detect_in(bug, within, rule, run);
}

/// Like [`detect`], but `simulate` simulates the lifetime of a seed.
#[track_caller]
fn detect_in(
    bug: PlantedBug,
    within: u64,
    rule: &str,
    simulate: impl Fn(u64, Settings) -> Outcome,
) {
    let settings = Settings { members: 3, planted: ActiveBug::new(Some(bug)) };
    let mut seen = BTreeSet::new();
    for seed in 1..=within {
        for why in simulate(seed, settings).violations {
            if why.contains(rule) {
                println!("{bug:?}: seed {seed}: {why}");
                return;
            }
            seen.insert(why);
        }
    }
    panic!("{bug:?} did not break `{rule}` within {within} seeds; violations: {seen:#?}");
}

#[test]
fn an_acknowledgement_before_the_commit_is_detected() {
    detect(PlantedBug::AcknowledgeBeforeCommit, 20, "acked_not_lost");
}

#[test]
fn an_acknowledgement_by_a_follower_is_detected() {
    detect(PlantedBug::AcknowledgeAtOnce, 20, "linearizable");
}

#[test]
fn a_log_that_is_not_written_to_disk_is_detected() {
    detect(PlantedBug::NothingPersisted, 20, "election_safety");
}

#[test]
fn a_vote_that_is_not_written_to_disk_is_detected() {
    // raft-rs panics when its term decreases.
    detect(PlantedBug::VoteNotPersisted, 20, "ended by itself");
}

#[test]
fn a_leader_without_a_majority_of_votes_is_detected() {
    detect(PlantedBug::WinWithoutMajority, 20, "election_safety");
}

#[test]
fn a_linearizable_read_without_a_quorum_is_detected() {
    detect(PlantedBug::ReadsUnchecked, 20, "linearizable");
}

#[test]
fn an_entry_that_is_not_applied_is_detected() {
    detect(PlantedBug::ApplySkips, 20, "acked_not_lost");
}

#[test]
fn a_member_that_stops_applying_is_detected() {
    detect(PlantedBug::ApplyStalls, 20, "convergence");
}

#[test]
fn a_lease_that_a_new_leader_does_not_extend_is_detected() {
    detect(PlantedBug::LeaseNotExtended, 20, "lease_not_early");
}

#[test]
fn a_lease_that_ends_early_is_detected() {
    detect(PlantedBug::LeaseEarly, 20, "lease_not_early");
}

#[test]
fn a_refusal_of_a_command_that_is_applied_later_is_detected() {
    detect(PlantedBug::NoQueue, 60, "linearizable");
}

#[test]
fn a_command_that_is_applied_twice_is_detected() {
    detect(PlantedBug::ResendAppliedTwice, 200, "linearizable");
}

#[test]
fn a_vote_or_acknowledgement_before_the_fsync_is_detected() {
    detect(PlantedBug::PromiseBeforeFsync, 200, "ended by itself");
}

#[test]
fn an_applied_index_written_before_its_rows_is_detected() {
    detect(PlantedBug::AppliedIndexApart, 200, "acked_not_lost");
}

#[test]
fn a_read_that_an_old_response_confirms_is_detected() {
    detect(PlantedBug::ReadContextReused, 200, "linearizable");
}

#[test]
fn an_old_log_that_is_kept_after_a_snapshot_is_detected() {
    detect(PlantedBug::SnapshotKeepsLog, 200, "ended by itself");
}

#[test]
fn a_new_leader_that_overwrites_its_own_log_is_detected() {
    detect(PlantedBug::LeaderForgetsTail, 200, "leader_append_only");
}

#[test]
fn a_watch_that_skips_compacted_revisions_is_detected() {
    detect(PlantedBug::WatchSkipsCompacted, 60, "watch_guarantees");
}

#[test]
fn an_applied_index_that_is_lost_at_a_restart_is_detected() {
    detect(PlantedBug::AppliedForgotten, 20, "restart:");
}

#[test]
fn a_token_that_outlives_its_password_is_detected() {
    detect(PlantedBug::TokensKept, 60, "allowed a forbidden call");
}

/// Each of the lab's checks must detect the bug in its row.
#[test]
fn every_check_detects_a_planted_bug() {
    let rows = [
        ("election_safety", PlantedBug::WinWithoutMajority),
        ("leader_append_only", PlantedBug::LeaderForgetsTail),
        ("log_matching", PlantedBug::WinWithoutMajority),
        ("leader_completeness", PlantedBug::VoteNotPersisted),
        ("state_machine_safety", PlantedBug::WinWithoutMajority),
        ("acked_not_lost", PlantedBug::AcknowledgeAtOnce),
        ("linearizable", PlantedBug::ReadsUnchecked),
        ("members_equal", PlantedBug::ApplySkips),
        ("lease_not_early", PlantedBug::LeaseEarly),
        ("watch_guarantees", PlantedBug::WatchSkipsCompacted),
    ];
    let names: Vec<_> = checks().iter().map(|check| check.name()).collect();
    assert_eq!(names, rows.map(|(check, _)| check), "each check needs a row");
    for (check, bug) in rows {
        detect(bug, 200, check);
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

/// These bugs can need thousands of lifetimes. `cargo gate rare-bugs` runs them.
mod rare {
    use super::*;

    #[test]
    fn a_commit_of_an_old_terms_entry_by_counting_replicas_is_detected() {
        detect(PlantedBug::OldTermCommitted, 5000, "state-machine safety");
    }

    /// Regression: `lease_not_early` compared only with the granted TTL. So it did not detect that a
    /// former leader revoked a lease which its successor had extended.
    #[test]
    fn a_revoke_by_a_former_leader_is_detected() {
        detect(PlantedBug::OldLeaderRevokes, 3000, "lease_not_early");
    }

    #[test]
    fn a_read_that_relies_on_the_leaders_clock_is_detected() {
        detect(PlantedBug::LeaseBasedReads, 3000, "linearizable");
    }

    /// This was a real bug: the member list could be durable without its Raft configuration. After a
    /// crash the member skipped the change and voted by the old configuration.
    #[test]
    fn a_member_list_that_is_newer_than_the_raft_configuration_is_detected() {
        detect(PlantedBug::MembersBeforeVotes, 4000, "its state lists");
    }

    /// One of eight random lifetimes is of the kind that this test simulates.
    #[test]
    fn a_change_of_members_during_another_is_detected() {
        detect_in(PlantedBug::NaiveConfigurationSwap, 2000, "convergence", |seed, settings| {
            let mut random = ChaCha8Rng::seed_from_u64(seed);
            run_plan(seed, Plan::of_changing_members(&mut random, settings.members), settings)
        });
    }
}
