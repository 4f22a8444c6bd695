//! Checkers: pure folds over the events of a run that end in a verdict.
//!
//! A check reads the journal event by event and can give its verdict at any time: *valid* if the
//! run tested its rule and did not break it, *invalid* if the run broke the rule (with the
//! operation, the member and the time), *unknown* if the run has too little evidence. A run with
//! too few cases is never valid. Each file begins with the evidence that its checks need for
//! *invalid*, and with the cases in which they say *unknown*. `tests/rules` tests these statements
//! with thousands of generated histories.
//!
//! ```text
//!  Numbered events ─► Check::observe ─┬─ History   operations by number
//!                                     └─ Cluster   processes, links, leaders, elections
//!                     Check::verdict ─► CheckResult
//! ```
//!
//! | file | contents |
//! |---|---|
//! | `suite` | all checks of a scenario; inverts those that must find a planted bug |
//! | `expectations` | conditions of a scenario, and when they must be true |
//! | `condition`, `counters` | the evaluation of a condition from counters of the run |
//! | `election` | at most one leader per term; no term change |
//! | `log_rules` | leaders only append; logs match |
//! | `commit_rules` | later leaders have all committed entries; members apply the same entries |
//! | `durable` | acknowledged writes exist at the end; all members have the same data |
//! | `linear` | linearizability: one order of all operations that agrees with real time |
//! | `watch` | watches deliver every event once, complete and in order |
//! | `sets`, `lists` | added or appended elements are in every later read, in one order |
//! | `locks` | a write that is guarded by a lock fails after the client has lost the lock |
//! | `window` | checks that begin in the middle of a long run |
//! | `clients` | reads, reconnections and load while members are down |
//! | `gap` | writes sent while there was no leader |
//! | `lease` | leases live for their TTL |
//! | `lineage` | which cluster was restored from which |
//! | `membership` | final voters, fault tolerance, leadership transfer, restarts |
//! | `quorum` | no writes without a majority; serializable reads work without one |
//! | `partition` | a leader without a majority steps down; its uncommitted tail is truncated |
//! | `bootstrap` | the cost of a failed bootstrap |
//! | `score` | points and debrief of a drill |
//! | `recovery` | after a recovery: its time, lost writes, cluster identity, whether it serves |
//! | `measure` | measurements of a lesson, and the reader's predictions |
//! | `disturbances` | the faults that can explain a failed operation |
//! | `needs_reports` | the answer *unknown* when the engine does not report what a check needs |
//! | `backups` | a total loss costs only the writes since the last verified backup |
//! | `history`, `views` | the operations of a run; all reads and deletions of keys |
//! | `cluster`, `logs`, `convergence` | the state of the members, and their logs |
//! | `programs` | a user's program: what its user has declared |
//! | `other_clients` | changes that clients outside the lab may have made |
//!
//! Invariants: no I/O, no clock, no random source; the same events give the same text; memory grows
//! only with the number of operations. A new cluster (*start over*) begins a new history: rules do
//! not span both clusters, but a violation found earlier stays.
//!
//! Left out on purpose: a search for the order of all operations. The cluster gives each write its
//! revision, so the order is known. `linear` searches only for the operations that made the
//! revisions which no answer names.

mod absent_puts;
mod backups;
mod bootstrap;
mod clients;
mod cluster;
mod commit_rules;
mod condition;
pub mod convergence;
mod counters;
mod disturbances;
mod durable;
mod election;
mod expectations;
mod gap;
mod history;
#[cfg(feature = "history-file")]
pub mod history_file;
mod lease;
mod leased_keys;
mod lesson;
mod lineage;
mod linear;
mod lists;
mod locks;
mod log_rules;
mod logs;
mod measure;
mod membership;
mod needs_reports;
mod other_clients;
mod partition;
mod printed;
mod programs;
mod progress;
mod quorum;
mod recovery;
mod score;
#[cfg(test)]
mod script;
mod sets;
mod suite;
mod views;
mod watch;
mod window;

pub use backups::BackupsBoundLoss;
pub use bootstrap::BootstrapMeasured;
pub use clients::{LoadPerSurvivor, OnlyDeadMembersClients, ReadsSucceed, ReconnectsAtMost};
pub use commit_rules::{LeaderCompleteness, StateMachineSafety};
pub use condition::{Unmet, copies_in, explain, holds, measure};
pub use counters::{Baseline, Names, RunCounters};
pub use durable::{AckedNotLost, Converged, MembersEqual};
pub use election::{ElectionSafety, NoTermChange};
pub use gap::{ShortDeadlineEndsUnknown, WriteInElectionCompletes};
pub use lease::{LeaseExtended, LeaseNotEarly};
pub use lesson::LessonObserver;
pub use linear::Linearizable;
pub use lists::AppendOrder;
pub use locks::LockFenced;
pub use log_rules::{LeaderAppendOnly, LogMatching};
pub use membership::{LeadershipHandedOver, Restarted, ToleranceKept, Voters};
pub use partition::{MinorityLeaderResigns, MinorityTailTruncated};
pub use programs::{Judge, ProgramFacts, Proof, proof_of, suggest_declarations};
pub use quorum::{SerializableReadsAnswer, WritesStopWithoutQuorum};
pub use recovery::{
    DataLoss, IdentityChanged, IdentityKept, Loss, LostWrites, NoUnexpectedExit, Outage,
    RecoveryTime, WatchesResume, WritesResumed,
};
pub use score::{
    DebriefFinding, DebriefLine, MemberVerb, PlayerDeed, RunEffect, Scorer, SeenInstead, goal_words,
};
pub use sets::SetComplete;
pub use suite::{CheckSuite, excuse_after_refusal};
pub use watch::{WatchGuarantees, WatchRule, WatchViolation};
pub use window::{EarlierEvents, MinimumCases, checks_of_window};

use lab_protocol::{CheckResult, Judgement, Numbered, ReadBack, ReportKind, Verdict};
use lab_scenario::{Checks, LongRun, OnlyTheLab, Scenario};

/// A checker that reads a run.
pub trait Check {
    /// The name, as scenario files write it.
    fn name(&self) -> &'static str;

    /// The kind of member report that the check depends on, in addition to the client operations.
    /// On members without such reports, the result is *unknown*.
    fn needs(&self) -> Option<ReportKind>;

    /// Starts a window of a longer run, with all keys of that moment. A check needs this only if it
    /// assumes that a run begins without keys.
    fn begin_with(&mut self, _keys: &ReadBack) {}

    /// Takes the next event of the journal. No event may be left out.
    fn observe(&mut self, numbered: &Numbered);

    /// Returns the verdict on all events so far.
    fn verdict(&self) -> CheckResult;
}

/// The checks that a scenario asks for, in the order of [`lab_scenario::CHECK_NAMES`].
fn checks_of(scenario: &Scenario) -> Vec<Box<dyn Check>> {
    let Checks {
        election_safety,
        acked_not_lost,
        linearizable,
        members_equal,
        converged,
        no_term_change,
        reads_succeed,
        reconnects_at_most,
        only_dead_members_clients_reconnected,
        load_per_survivor_measured,
        write_in_election_completes,
        short_deadline_ends_unknown,
        lease_not_early,
        lease_extended,
        writes_stop_without_quorum,
        serializable_reads_answer,
        minority_leader_leaves_office,
        minority_tail_truncated,
        bootstrap_measured,
        leader_append_only,
        log_matching,
        leader_completeness,
        state_machine_safety,
        watch_guarantees,
        lost_writes,
        recovery_time,
        data_loss,
        identity_changed,
        identity_kept,
        writes_resumed,
        watches_see,
        nobody_ended_by_itself,
        backups_bound_loss,
        voters,
        tolerance_kept,
        leadership_handed_over,
        restarted,
        set_complete,
        append_order,
        lock_fenced,
    } = &scenario.checks;
    let unit_lengths = scenario.cluster.unit_lengths();
    let mut checks: Vec<Box<dyn Check>> = Vec::new();
    let mut add = |check: Option<Box<dyn Check>>| checks.extend(check);
    add(election_safety.map(|_| Box::new(ElectionSafety::default()) as _));
    add(acked_not_lost.map(|p| Box::new(AckedNotLost::new(p.at_least)) as _));
    let OnlyTheLab { writes, changes_its_keys, .. } = &scenario.only_the_lab;
    let only_the_lab = writes.is_some() || changes_its_keys.is_some();
    add(linearizable
        .map(|p| Box::new(Linearizable::new(p.at_least).only_the_lab(only_the_lab)) as _));
    add(members_equal.map(|_| Box::new(MembersEqual::default()) as _));
    add(converged.map(|_| Box::new(Converged::default()) as _));
    add(no_term_change.map(|_| Box::new(NoTermChange::default()) as _));
    add(reads_succeed.map(|p| Box::new(ReadsSucceed::new(p.at_least)) as _));
    add(reconnects_at_most.map(|p| Box::new(ReconnectsAtMost::new(p.at_least, p.turns)) as _));
    add(only_dead_members_clients_reconnected
        .map(|_| Box::new(OnlyDeadMembersClients::default()) as _));
    add(load_per_survivor_measured.map(|p| Box::new(LoadPerSurvivor::new(p.at_least)) as _));
    add(write_in_election_completes
        .map(|p| Box::new(WriteInElectionCompletes::new(p.at_least)) as _));
    add(short_deadline_ends_unknown
        .map(|p| Box::new(ShortDeadlineEndsUnknown::new(p.at_least)) as _));
    add(lease_not_early.map(|p| Box::new(LeaseNotEarly::new(p.at_least)) as _));
    add(lease_extended.map(|p| Box::new(LeaseExtended::new(p.at_least)) as _));
    add(writes_stop_without_quorum.map(|p| Box::new(WritesStopWithoutQuorum::new(p.at_least)) as _));
    add(serializable_reads_answer.map(|p| Box::new(SerializableReadsAnswer::new(p.at_least)) as _));
    add(minority_leader_leaves_office
        .map(|p| Box::new(MinorityLeaderResigns::new(p.within, unit_lengths)) as _));
    add(minority_tail_truncated.map(|p| Box::new(MinorityTailTruncated::new(p.at_least)) as _));
    add(bootstrap_measured
        .map(|p| Box::new(BootstrapMeasured::new(p.repair_step, p.anew_step)) as _));
    add(leader_append_only.map(|_| Box::new(LeaderAppendOnly::default()) as _));
    add(log_matching.map(|_| Box::new(LogMatching::default()) as _));
    add(leader_completeness.map(|_| Box::new(LeaderCompleteness::default()) as _));
    add(state_machine_safety.map(|_| Box::new(StateMachineSafety::default()) as _));
    add(watch_guarantees.map(|p| Box::new(WatchGuarantees::new(p.at_least)) as _));
    add(lost_writes.map(|p| Box::new(LostWrites::new(p.at_most).in_scenario(scenario)) as _));
    add(recovery_time.map(|_| Box::new(RecoveryTime::of(scenario)) as _));
    add(data_loss.map(|_| Box::new(DataLoss::of(scenario)) as _));
    add(identity_changed.map(|_| Box::new(IdentityChanged::default()) as _));
    add(identity_kept.map(|_| Box::new(IdentityKept::default()) as _));
    add(writes_resumed.map(|p| Box::new(WritesResumed::new(p.at_least)) as _));
    add(watches_see.map(|p| Box::new(WatchesResume::new(p.at_least).in_scenario(scenario)) as _));
    add(nobody_ended_by_itself.map(|_| Box::new(NoUnexpectedExit::default()) as _));
    add(backups_bound_loss.map(|p| Box::new(BackupsBoundLoss::new(p.at_least)) as _));
    add(voters.as_ref().map(|p| Box::new(Voters::new(p)) as _));
    add(tolerance_kept.map(|p| Box::new(ToleranceKept::new(p.at_least).in_scenario(scenario)) as _));
    add(leadership_handed_over.map(|_| Box::new(LeadershipHandedOver::default()) as _));
    add(restarted.map(|p| Box::new(Restarted::new(p.since_step)) as _));
    add(set_complete.map(|p| Box::new(SetComplete::new(p.at_least)) as _));
    add(append_order.map(|p| Box::new(AppendOrder::new(p.at_least)) as _));
    add(lock_fenced.map(|p| Box::new(LockFenced::new(p.at_least)) as _));
    checks
}

/// Creates the checks that judge a random lifetime of the simulation.
pub fn checks_of_lifetime() -> Vec<Box<dyn Check>> {
    let checks = Checks::of_long_run(LongRun::Lifetimes, 0);
    checks_of(&Scenario { checks, ..Scenario::default() })
}

/// Judges a whole run.
pub fn judge<'a>(
    name: &str,
    scenario: &Scenario,
    events: impl IntoIterator<Item = &'a Numbered>,
) -> Verdict {
    let mut suite = CheckSuite::of(scenario);
    for event in events {
        suite.observe(event);
    }
    suite.verdict(name)
}

/// The result of a check, without the check's name.
struct Finding {
    judgement: Judgement,
    because: String,
    evidence: Vec<u64>,
}

impl Finding {
    fn valid(because: impl Into<String>) -> Self {
        Self { judgement: Judgement::Valid, because: because.into(), evidence: Vec::new() }
    }

    fn unknown(because: impl Into<String>) -> Self {
        Self { judgement: Judgement::Unknown, because: because.into(), evidence: Vec::new() }
    }

    fn invalid(because: impl Into<String>, evidence: impl Into<Vec<u64>>) -> Self {
        Self { judgement: Judgement::Invalid, because: because.into(), evidence: evidence.into() }
    }

    /// Creates an invalid finding. If the lab's watch did not receive a revision (`hidden`), the
    /// finding is unknown instead: another client may have made this revision, which can explain
    /// the contradiction.
    fn contradiction(why: String, evidence: impl Into<Vec<u64>>, hidden: Option<i64>) -> Self {
        match hidden {
            None => Self::invalid(why, evidence),
            Some(revision) => {
                Self::unknown(format!("{why}; {}", Self::describe_hidden_revision(revision)))
            }
        }
    }

    /// Says that another client may have made this revision.
    fn describe_hidden_revision(revision: i64) -> String {
        format!(
            "a write of another client may explain that: the lab's watch did not receive revision \
             {revision}"
        )
    }

    /// Unknown, because there were too few cases.
    fn too_few(found: usize, at_least: u32, cases: &str) -> Self {
        Self::unknown(format!("{found} {cases} in this run, at least {at_least} are needed"))
    }

    /// Adds the name of the check, and the rule that it verifies.
    fn into_result(self, check: &str, rule: &str) -> CheckResult {
        let Self { judgement, because, evidence } = self;
        CheckResult { check: check.into(), rule: rule.into(), judgement, because, evidence }
    }
}

/// The description of a violation, and the events that show it.
type Violation = (String, Vec<u64>);

/// Formats microseconds as seconds.
fn seconds(micros: u64) -> String {
    format!("{}.{:03} s", micros / 1_000_000, micros % 1_000_000 / 1000)
}
