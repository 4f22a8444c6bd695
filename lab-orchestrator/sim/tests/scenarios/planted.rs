//! Tests that every planted bug is found: a simulation that cannot fail would prove nothing.
//!
//! A bug is found in a lifetime ([`SEARCHES`]), in a story ([`IN_STORIES`]), in a scenario into
//! which a test plants it ([`IN_SCENARIOS`]), or by a scenario file that plants it itself.
//!
//! Most bugs also switch the member's safeguards off. So each finding has a [control](control_of)
//! run, which shows that the bug itself is the cause.
//!
//! A search begins at a seed that is known to show the bug. A change of the code can give this seed
//! another lifetime. The search then continues with the next seeds, and prints the seed to write
//! into its row. So a search of `cargo test` should succeed within a few seeds from any first one.
//! The searches that need thousands of lifetimes ([`RARE`]) are long tests.

use std::collections::BTreeSet;

use clap::ValueEnum as _;
use lab_core::runner::Play;
use lab_sim::{Action, Outcome, Plan, Saved, Settings, run, run_plan};
use libtest_mimic::{Failed, Trial};
use node_core::training::ActiveBug;
use node_core::training::PlantedBug::{self, *};
use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;

use crate::files::{self, Run, describe, perform, read};
use crate::{not_simulated, stories};

/// A search for a lifetime in which a bug breaks a rule. Other broken rules do not count.
#[derive(Clone, Copy)]
struct Search {
    bug: PlantedBug,
    /// The name of a check, or a part of a violation that the simulation itself reports.
    rule: &'static str,
    /// The seed at which the search begins.
    first_seed: u64,
    /// Maximum number of lifetimes.
    within: usize,
    simulate: fn(u64, Settings) -> Outcome,
}

const fn search(bug: PlantedBug, rule: &'static str, first_seed: u64, within: usize) -> Search {
    Search { bug, rule, first_seed, within, simulate: run }
}

const SEARCHES: &[Search] = &[
    search(AcknowledgeBeforeCommit, "acked_not_lost", 29, 20),
    search(AcknowledgeAtOnce, "acked_not_lost", 1, 200),
    search(AcknowledgeAtOnce, "linearizable", 1, 20),
    search(NothingPersisted, "election_safety", 1, 20),
    search(NothingPersisted, "acked_not_lost", 76, 200),
    search(NothingPersisted, "linearizable", 7, 200),
    // raft-rs panics when its term decreases.
    search(VoteNotPersisted, "ended by itself", 15, 20),
    search(VoteNotPersisted, "leader_completeness", 1, 200),
    search(WinWithoutMajority, "election_safety", 1, 20),
    search(WinWithoutMajority, "log_matching", 1, 200),
    search(WinWithoutMajority, "state_machine_safety", 27, 200),
    search(ReadsUnchecked, "linearizable", 2, 20),
    search(ApplySkips, "acked_not_lost", 11, 20),
    search(ApplySkips, "members_equal", 2, 200),
    search(ApplyStalls, "convergence", 6, 20),
    search(LeaseNotExtended, "lease_not_early", 1, 20),
    search(LeaseEarly, "lease_not_early", 1, 20),
    // A command is refused, and is applied later.
    search(NoQueue, "linearizable", 3, 60),
    search(ResendAppliedTwice, "linearizable", 26, 200),
    search(PromiseBeforeFsync, "ended by itself", 4, 200),
    search(AppliedIndexApart, "acked_not_lost", 198, 200),
    search(ReadContextReused, "linearizable", 99, 200),
    search(SnapshotKeepsLog, "ended by itself", 2, 200),
    search(LeaderForgetsTail, "leader_append_only", 1, 200),
    search(WatchSkipsCompacted, "watch_guarantees", 8, 60),
    search(ProgressGoesBack, "watch bookmarkable", 7, 100),
    search(CompactionCancelsWatches, "watch had caught up", 4, 60),
    search(AppliedForgotten, "restart:", 166, 200),
    search(TokensKept, "allowed a forbidden call", 25, 60),
    search(SnapshotCheckedEarly, "gave out a snapshot", 9, 200),
    search(OldUsersTrusted, "without a user", 17, 200),
    search(LateReadIgnored, "progress:", 29, 200),
    search(UnknownLeaderUnanswered, "convergence", 10, 200),
    search(NoWayBack, "convergence", 4, 200),
    Search { simulate: be_far_apart, ..search(RevokeRepeated, "reused lease", 158, 200) },
    Search { simulate: roll_back, ..search(RollbackOverlooked, "progress:", 18, 200) },
    Search { simulate: forget, ..search(HealingForgotten, "leader_completeness", 1, 60) },
    Search { simulate: forget, ..search(HealerVotes, "leader_completeness", 1, 60) },
    Search { simulate: forget, ..search(HealerCommits, "state-machine safety", 2, 60) },
    Search { simulate: forget, ..search(HealerConfirmsReads, "linearizable", 2, 60) },
    Search { simulate: forget, ..search(ReleaseUnconfirmed, "state_machine_safety", 2, 60) },
    Search { simulate: forget, ..search(ReleaseBehind, "healed without entry", 3, 60) },
    Search { simulate: forget, ..search(HealedVotesAgain, "can vote again", 1, 60) },
    Search { simulate: forget_a_vote, ..search(ReleaseByMajority, "can vote again", 1, 60) },
    Search { simulate: heal_in_a_minority, ..search(HealerKeepsLeader, "intact majority", 1, 20) },
    Search { simulate: roll_back, ..search(HealerKeepsProgress, "convergence", 7, 60) },
    Search {
        simulate: lose_log_end,
        ..search(LostLogEndOverlooked, "healed without entry", 18, 60)
    },
    Search {
        simulate: forget_after_a_change,
        ..search(ReleaseAfterChange, "healed without entry", 3, 60)
    },
    Search { simulate: copy_back, ..search(CopyOverlooked, "leader_completeness", 3, 60) },
    Search { simulate: copy_back, ..search(CopyElectsByMajority, "leader_completeness", 3, 60) },
    Search { simulate: put_image_back, ..search(PeerMemoryIgnored, "leader_completeness", 1, 60) },
    // From another first seed this search takes minutes: the window is a few milliseconds long.
    Search {
        simulate: shrink_to_one_voter,
        ..search(RemovedLeaderReads, "linearizable", 902, 5000)
    },
    Search {
        simulate: crash_during_a_change,
        ..search(MembersBeforeVotes, "its state lists", 27, 200)
    },
];

/// A bug, the rule that it breaks in a random story of an operator, and the first seed.
const IN_STORIES: &[(PlantedBug, &str, u64)] = &[
    (RestoreLowersRevision, "went back", 17),
    (WipedMemberJoins, "acked_not_lost is", 17),
    (BootstrapsMix, "lost and", 4),
    (AnyCallerEndsSurvivor, "get key", 5),
    (MajorityBootstraps, "no leader", 12),
    (CallersUnheard, "down", 3),
    (ForceRepeated, "no leader", 6),
    (ForceKeepsRevision, "--rev 2", 6),
    (OldClusterGoesOn, "get key", 33),
];

/// Bugs that `cargo sim` must find too, although only few random lifetimes show them.
const RARE: &[Search] = &[
    search(OldTermCommitted, "state-machine safety", 1, 5000),
    // Regression: `lease_not_early` compared only with the granted TTL. So it did not detect that a
    // former leader revoked a lease which its successor had extended.
    search(OldLeaderRevokes, "lease_not_early", 1, 3000),
    search(RevokeRepeated, "reused lease", 1, 5000),
    search(RollbackOverlooked, "progress:", 1, 2000),
    search(ReleaseAfterChange, "healed without entry", 1, 2000),
    search(LeaseBasedReads, "linearizable", 1, 3000),
    // This was a real bug: the member list could be durable without its Raft configuration. After a
    // crash the member skipped the change and voted by the old configuration.
    search(MembersBeforeVotes, "its state lists", 1, 4000),
    Search { simulate: change_members, ..search(NaiveConfigurationSwap, "convergence", 1, 2000) },
];

/// A bug, a file below `scenarios/`, and the checks or steps that must all be invalid with the bug.
const IN_SCENARIOS: &[(PlantedBug, &str, &[&str])] = &[
    (ApplySkips, "minor-followers", &["acked_not_lost", "members_equal"]),
    (ApplySkips, "mixed-workload", &["set_complete"]),
    (ApplyStalls, "minor-followers", &["converged"]),
    (AcknowledgeBeforeCommit, "network-partition", &["acked_not_lost", "linearizable"]),
    (CheckQuorumOff, "network-partition", &["minority_leader_leaves_office"]),
    (ReadsUnchecked, "network-partition", &["linearizable"]),
    (WinWithoutMajority, "network-partition", &["election_safety"]),
    (ReadsNeedAll, "minor-followers", &["reads_succeed"]),
    (NervousLeader, "minor-followers", &["no_term_change"]),
    (NoQueue, "leader-failure", &["write_in_election_completes"]),
    (LeaseNotExtended, "leader-failure", &["lease_extended"]),
    (LeaseEarly, "leader-failure", &["lease_not_early"]),
    (AcknowledgeAtOnce, "majority-failure", &["writes_stop_without_quorum"]),
    (SerializableNeedsLeader, "majority-failure", &["serializable_reads_answer"]),
    // The member with the wrong token joins the cluster, so the cluster never loses its leader.
    (TokenIgnored, "bootstrap-failure", &["step 2"]),
];

/// Returns a test for each row, and the tests of the tables.
pub(crate) fn tests() -> Vec<Trial> {
    let mut tests = vec![
        Trial::test("planted::every_bug_has_a_test", every_bug_has_a_test),
        Trial::test("planted::every_check_finds_a_bug", every_check_finds_a_bug),
        Trial::test("planted::lifetimes_need_no_safeguards", lifetimes_need_no_safeguards),
    ];
    for search in SEARCHES {
        let rule = search.rule.trim_end_matches(':').replace(' ', "-");
        let test = format!("planted::{}::{rule}", name(search.bug));
        tests.push(Trial::test(test, move || {
            let (Search { bug, rule, first_seed, .. }, seed) = (search, search.find()?);
            if seed != *first_seed {
                eprintln!(
                    "{}: write the seed {seed} into the row of {bug:?} and `{rule}`",
                    file!()
                );
            }
            Ok(())
        }));
    }
    for &(bug, rule, first_seed) in IN_STORIES {
        let test = format!("planted::{}::in::a-story", name(bug));
        tests.push(Trial::test(test, move || {
            let breaks = |seed: u64, bug: Option<PlantedBug>| {
                let result = stories::perform(seed, bug.map(name));
                // The message begins with the story, which can have the same words.
                let has_rule = |why: &str| {
                    why.rsplit("The story above").next().is_some_and(|why| why.contains(rule))
                };
                result.is_err_and(|why| why.message().is_some_and(has_rule))
            };
            let shows = |seed: &u64| breaks(*seed, Some(bug)) && !breaks(*seed, control_of(bug));
            let seed = (first_seed..).take(40).find(shows).ok_or("40 stories did not show it")?;
            if seed != first_seed {
                eprintln!("{}: write the seed {seed} into the row of {bug:?}", file!());
            }
            Ok(())
        }));
    }
    for &(bug, file, invalid) in IN_SCENARIOS {
        let test = format!("planted::{}::in::{file}", name(bug));
        tests.push(Trial::test(test, move || find_in_scenario(bug, file, invalid)));
    }
    tests
}

/// Returns a test for each rare bug.
pub(crate) fn long_tests() -> impl Iterator<Item = Trial> {
    RARE.iter().map(|search| {
        Trial::test(format!("long::rare_bugs::{}", name(search.bug)), || {
            println!("{}: seed {}", name(search.bug), search.find()?);
            Ok(())
        })
    })
}

/// Returns the checks and other rules that the rows of `cargo test` show to be broken.
pub(crate) fn broken_rules() -> impl Iterator<Item = &'static str> {
    let in_scenarios = IN_SCENARIOS.iter().flat_map(|(.., invalid)| invalid.iter().copied());
    SEARCHES.iter().map(|search| search.rule).chain(in_scenarios)
}

/// Returns the bug of a run that differs only by not having this one. `BootstrapsMix` does nothing
/// but switch the safeguards off.
fn control_of(bug: PlantedBug) -> Option<PlantedBug> {
    let has_no_safeguards = ActiveBug::new(Some(bug)).switches_safeguards_off();
    // These two bugs are the lack of a safeguard.
    let is_safeguard = matches!(bug, BootstrapsMix | MajorityBootstraps);
    (has_no_safeguards && !is_safeguard).then_some(BootstrapsMix)
}

fn settings_with(bug: Option<PlantedBug>) -> Settings {
    Settings { members: 3, planted: ActiveBug::new(bug) }
}

impl Search {
    /// Returns the first seed whose lifetime breaks the rule.
    fn find(&self) -> Result<u64, Failed> {
        let Self { bug, rule, first_seed, within, simulate } = *self;
        let mut seen = BTreeSet::new();
        for seed in (first_seed..).take(within) {
            let _beside_others = files::FAILPOINTS.read();
            let violations = simulate(seed, settings_with(Some(bug))).violations;
            if violations.iter().any(|why| why.contains(rule)) {
                return match simulate(seed, settings_with(control_of(bug))).violation() {
                    Some(why) => {
                        Err(format!("seed {seed} fails without the bug too: {why}").into())
                    }
                    None => Ok(seed),
                };
            }
            seen.extend(violations);
        }
        Err(format!("{within} seeds from {first_seed} on did not break `{rule}`, only {seen:#?}")
            .into())
    }
}

/// Simulates a lifetime with many changes of the members. One of eight random lifetimes is of this
/// kind.
fn change_members(seed: u64, settings: Settings) -> Outcome {
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    run_plan(seed, Plan::of_changing_members(&mut random, settings.members), settings)
}

/// Simulates a lifetime in which one voter is left. One of 16 random lifetimes is of this kind.
fn shrink_to_one_voter(seed: u64, settings: Settings) -> Outcome {
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    run_plan(seed, Plan::of_one_voter(&mut random, settings.members), settings)
}

/// Simulates a lifetime with a round trip of one second. One of 24 random lifetimes is of this kind.
fn be_far_apart(seed: u64, settings: Settings) -> Outcome {
    run_first_plan(seed, settings, |plan| plan.round_trip_micros == 1_000_000)
}

/// Simulates a lifetime in which a machine is rolled back.
fn roll_back(seed: u64, settings: Settings) -> Outcome {
    let is_rollback = |(_, action): &(u64, Action)| matches!(action, Action::RollBack(_));
    run_first_plan(seed, settings, |plan| plan.actions.iter().any(is_rollback))
}

/// Simulates a lifetime in which a log loses its end.
fn lose_log_end(seed: u64, settings: Settings) -> Outcome {
    let is_loss = |(_, action): &(u64, Action)| matches!(action, Action::LoseLogEnd(_));
    run_first_plan(seed, settings, |plan| plan.actions.iter().any(is_loss))
}

/// Simulates a leader that reaches only a healing member for six seconds.
fn heal_in_a_minority(seed: u64, settings: Settings) -> Outcome {
    let [leader, healer, absent] = [0, 1, 2];
    let actions = vec![
        (500_000, Action::MoveLeader(leader)),
        (1_000_000, Action::SaveMachine(healer, Saved::Disk)),
        (2_000_000, Action::Crash(absent)),
        (2_000_000, Action::PutBack(healer)),
        (8_000_000, Action::Restart(absent)),
    ];
    run_plan(seed, Plan::near(3, 0, 100, 1 << 20, actions), settings)
}

/// Simulates a lifetime in which a member forgets and changes sides. One of 16 random lifetimes is of
/// this kind.
fn forget(seed: u64, settings: Settings) -> Outcome {
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    run_plan(seed, Plan::of_forgetful_member(&mut random, settings.members), settings)
}

/// The same with a copy of the files, and without the mark.
fn copy_back(seed: u64, settings: Settings) -> Outcome {
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    let mut plan = Plan::of_forgetful_member(&mut random, settings.members);
    plan.leave_marks_out(true);
    run_plan(seed, plan, settings)
}

/// Simulates a rollback right after a change of the voters. One of 64 random lifetimes is of this kind.
fn forget_after_a_change(seed: u64, settings: Settings) -> Outcome {
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    run_plan(seed, Plan::of_rollback_after_change(&mut random, settings.members), settings)
}

/// Simulates a disk image that is put back without the mark. One of 64 random lifetimes is of this
/// kind.
fn put_image_back(seed: u64, settings: Settings) -> Outcome {
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    run_plan(seed, Plan::of_remembered_image(&mut random, settings.members), settings)
}

/// Simulates five members. A candidate reaches only one of them, which then forgets its vote.
fn forget_a_vote(seed: u64, settings: Settings) -> Outcome {
    let [leader, voter, candidate] = [0, 1, 2];
    let actions = vec![
        (500_000, Action::MoveLeader(leader)),
        (1_000_000, Action::SaveMachine(voter, Saved::Disk)),
        (2_000_000, Action::CutLink(voter, leader)),
        (2_000_000, Action::CutLink(candidate, 3)),
        (2_000_000, Action::CutLink(candidate, 4)),
        (2_000_000, Action::MoveLeader(candidate)),
        (2_000_000 + 500 * (seed % 8), Action::CutLink(candidate, leader)),
        (2_100_000, Action::HealNetwork),
        (2_100_000, Action::Isolate(candidate)),
        (2_100_000, Action::PutBack(voter)),
    ];
    run_plan(seed, Plan::near(5, 0, 100, 1 << 20, actions), settings)
}

/// Draws plans until one is of the wanted kind, and simulates it.
fn run_first_plan(seed: u64, settings: Settings, is_wanted: impl Fn(&Plan) -> bool) -> Outcome {
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    let mut plans = std::iter::repeat_with(|| Plan::draw(&mut random, settings.members));
    run_plan(seed, plans.find(is_wanted).expect("the plans have no end"), settings)
}

/// Simulates a lifetime in which all members crash while their slow disks store a new learner.
fn crash_during_a_change(seed: u64, settings: Settings) -> Outcome {
    let members = settings.members;
    let mut actions = vec![(1_000_000, Action::Add { member: members, is_learner: true })];
    for member in 0..members {
        let crash_at = 1_100_000 + 50_000 * ((seed + 3 * member as u64) % 9);
        actions.push((500_000, Action::SlowDisk(member, 100_000)));
        actions.extend([(crash_at, Action::Crash(member)), (2_000_000, Action::Restart(member))]);
    }
    actions.sort_by_key(|(at, _)| *at);
    let plan = Plan::near(members, 1, 100, 1 << 20, actions);
    run_plan(seed, plan, settings)
}

fn find_in_scenario(bug: PlantedBug, file: &str, invalid: &[&str]) -> Result<(), Failed> {
    let mut scenario = read(&format!("{file}.toml"))?;
    scenario.cluster.bug = control_of(bug).map(name);
    let (control, _) = perform(&scenario, &Play::Solution, 1)?;
    if control.checks.iter().any(|it| it.is_violated()) {
        return Err(format!("without the bug, the run is {}", describe(&control)).into());
    }
    scenario.cluster.bug = Some(name(bug));
    let (verdict, _) = perform(&scenario, &Play::Solution, 1)?;
    let is_invalid =
        |name: &&str| verdict.checks.iter().any(|it| it.check == *name && it.is_violated());
    match invalid.iter().all(is_invalid) {
        true => Ok(()),
        false => {
            Err(format!("{invalid:?} must be invalid; the run is {}", describe(&verdict)).into())
        }
    }
}

fn every_bug_has_a_test() -> Result<(), Failed> {
    let mut found: BTreeSet<_> = SEARCHES.iter().map(|search| name(search.bug)).collect();
    // `lab-puzzle` tests that each of these has a puzzle, which a check judges.
    for (listed, bug) in node_core::training::BROKEN_RULES {
        assert_eq!(listed, name(bug));
        found.insert(name(bug));
    }
    found.extend(IN_STORIES.iter().map(|(bug, ..)| name(*bug)));
    found.extend(IN_SCENARIOS.iter().map(|(bug, ..)| name(*bug)));
    for file in files::all() {
        // Such a run is valid only if the checks that its file names are violated.
        let finds =
            |run: &Run| !run.scenario.violated.is_empty() && not_simulated::listed(run).is_none();
        let runs = Run::all_of(&file)?.into_iter().filter(finds);
        found.extend(runs.filter_map(|run| run.scenario.cluster.bug));
    }
    match PlantedBug::value_variants().iter().find(|bug| !found.contains(&name(**bug))) {
        Some(bug) => Err(format!("{bug:?} needs a row in {}, or a scenario file", file!()).into()),
        None => Ok(()),
    }
}

/// Each check that judges lifetimes must be able to fail.
fn every_check_finds_a_bug() -> Result<(), Failed> {
    for check in lab_check::checks_of_lifetime() {
        if !SEARCHES.iter().any(|search| search.rule == check.name()) {
            return Err(format!("{} needs a row in SEARCHES", check.name()).into());
        }
    }
    Ok(())
}

/// `cargo sim --break` must not blame a bug for what the missing safeguards cause. The plan of seed 6
/// has a rollback.
fn lifetimes_need_no_safeguards() -> Result<(), Failed> {
    let _beside_others = files::FAILPOINTS.read();
    for seed in 1..=8 {
        if let Some(why) = run(seed, settings_with(Some(BootstrapsMix))).violation() {
            return Err(format!("seed {seed}: {why}").into());
        }
    }
    Ok(())
}

/// Returns the name of a bug, as `--break` takes it.
fn name(bug: PlantedBug) -> String {
    bug.to_possible_value().expect("no bug is hidden").get_name().to_owned()
}
