//! The checks that a scenario can ask for, with their parameters.

use serde::{Deserialize, Serialize};

use super::{Span, Target};

/// A check without parameters: `election_safety = {}`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct NoParameters {}

/// A check that needs a minimum number of cases.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct AtLeast {
    /// Minimum number of cases, at least 1. With fewer the result is unknown.
    pub at_least: u32,
}

/// A check with a maximum.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct AtMost {
    /// Maximum number; 0 for none.
    pub at_most: u32,
}

/// A check that measures a time, and compares it with a limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Objective {
    /// The longest allowed time. When left out, the time is only measured.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub within: Option<Span>,
}

/// A check of how often clients reconnect.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ReconnectLimit {
    /// Minimum number of reads during the fault. With fewer the result is unknown.
    pub at_least: u32,
    /// Maximum number of reconnects of one client.
    pub turns: u32,
}

/// A check of how soon a leader without a quorum must resign.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ResignTimeLimit {
    /// Time limit, from the moment when the leader is cut off from its quorum. A leader checks its
    /// quorum once per election timeout, so two election timeouts are always enough.
    pub within: Span,
}

/// The steps that repair a failed bootstrap and bootstrap again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct BootstrapSteps {
    /// Number of the step that repairs it, from 1.
    pub repair_step: u32,
    /// Number of the step that bootstraps again, from 1.
    pub anew_step: u32,
}

/// The voters at the end.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct VotersAtEnd {
    /// Number of voters.
    pub exactly: u32,
    /// Members that must be voters.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub with: Vec<Target>,
    /// Members that must not be voters.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub without: Vec<Target>,
}

/// The number of failures that the cluster can tolerate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Tolerance {
    /// Number of voters that can fail without loss of the quorum. With 0, a quorum is enough.
    pub at_least: u32,
}

/// A check that begins at a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct SinceStep {
    /// Number of the step, from 1.
    pub since_step: u32,
}

/// The documentation of a check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CheckDoc {
    /// Name.
    pub name: &'static str,
    /// Parameters with usual values, such as `{ at_least = 40 }`.
    pub usual: &'static str,
    /// The rule that must hold. It begins with a space, as the text of every doc comment does.
    rule: &'static str,
}

/// Returns the list of all checks with usual parameters and their rules, as `raft-lab language
/// checks` prints it.
pub(crate) fn list_of_checks() -> String {
    let mut list = String::from(PARAMETERS);
    for CheckDoc { name, usual, rule } in CHECK_DOCS {
        list.push_str(&format!("\n{name} = {usual}\n   {rule}\n"));
    }
    list
}

/// The parameters that several checks have.
const PARAMETERS: &str = "\
at_least = N      the run must contain N cases, such as writes or reads; with fewer the result is
                  unknown, not valid
at_most = N       the highest allowed number
within = TIME     the longest allowed time
since_step = N    number of a step, counted from 1
";

/// A kind of run that has no scenario file to name its checks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LongRun {
    /// `raft-lab soak`. Its checks begin again in each window of the run.
    Soak,
    /// The random lifetimes of `cargo sim`.
    Lifetimes,
}

/// The parameters of a check that can judge a [`LongRun`].
trait FromMinimum {
    fn from_minimum(at_least: u32) -> Self;
}

impl FromMinimum for NoParameters {
    fn from_minimum(_: u32) -> Self {
        Self {}
    }
}

impl FromMinimum for AtLeast {
    fn from_minimum(at_least: u32) -> Self {
        Self { at_least }
    }
}

/// Describes each check: its rule, its name, and the type and usual value of its parameters.
///
/// Two attributes can follow the rule, in this order. `goal` has plainer words for the player of a
/// drill. `also_in` names the kinds of [`LongRun`] that the check judges.
macro_rules! checks {
    ($(
        $(#[doc = $doc:literal])*
        $(#[goal = $goal:literal])?
        $(#[also_in($($run:ident),+)])?
        $name:ident: $parameters:ty = $usual:literal,
    )*) => {
        /// The checks of a scenario. Only these are judged.
        #[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
        #[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
        #[serde(deny_unknown_fields, default)]
        pub struct Checks {
            $($(#[doc = $doc])* #[serde(skip_serializing_if = "Option::is_none")] pub $name: Option<$parameters>,)*
        }

        /// The names of all checks, in the order in which they are judged.
        pub const CHECK_NAMES: &[&str] = &[$(stringify!($name)),*];

        /// The documentation of all checks, in the order of [`CHECK_NAMES`].
        pub const CHECK_DOCS: &[CheckDoc] = &[$(CheckDoc {
            name: stringify!($name),
            usual: $usual,
            rule: concat!($($doc),*),
        }),*];

        /// Returns the check with this name as the goal of a drill, if it has words for that.
        pub fn goal_of_check(name: &str) -> Option<&'static str> {
            match name {
                $($(stringify!($name) => Some($goal),)?)*
                _ => None,
            }
        }

        impl Checks {
            /// Returns the checks of a long run. Those that count cases need `at_least` of them.
            pub fn of_long_run(run: LongRun, at_least: u32) -> Self {
                let mut checks = Self::default();
                $($(if [$(LongRun::$run),+].contains(&run) {
                    checks.$name = Some(FromMinimum::from_minimum(at_least));
                })?)*
                checks
            }

            /// Returns the names of the checks that the scenario asks for.
            pub fn names(&self) -> Vec<&'static str> {
                let mut names = Vec::new();
                $(if self.$name.is_some() { names.push(stringify!($name)); })*
                names
            }
        }
    };
}

checks! {
    /// There is at most one leader in each term.
    #[goal = "No term has two leaders"]
    #[also_in(Soak, Lifetimes)]
    election_safety: NoParameters = "{}",
    /// Every acknowledged write is present or overwritten. If disks are lost, add `lost_writes`.
    #[goal = "The members have every write that they must have"]
    #[also_in(Soak, Lifetimes)]
    acked_not_lost: AtLeast = "{ at_least = 40 }",
    /// Writes and reads happened in one order that agrees with real time.
    #[goal = "Clients see the writes in one order"]
    #[also_in(Soak, Lifetimes)]
    linearizable: AtLeast = "{ at_least = 40 }",
    /// At the end all members have the same data.
    #[goal = "All members have the same data"]
    #[also_in(Soak, Lifetimes)]
    members_equal: NoParameters = "{}",
    /// After healing all members follow one leader and have applied its whole log.
    #[also_in(Soak)]
    converged: NoParameters = "{}",
    /// The term of the leader did not change after the first fault.
    no_term_change: NoParameters = "{}",
    /// Every read that the workload sent during the fault succeeded, perhaps only after a repair.
    reads_succeed: AtLeast = "{ at_least = 50 }",
    /// No client reconnected more often than allowed.
    reconnects_at_most: ReconnectLimit = "{ at_least = 80, turns = 2 }",
    /// Only clients of dead members reconnected.
    only_dead_members_clients_reconnected: NoParameters = "{}",
    /// Measures the clients and requests of each survivor before and during the first faults.
    load_per_survivor_measured: AtLeast = "{ at_least = 50 }",
    /// Each plain put that was sent after a leader ended or paused has completed. A put is judged only if its deadline was at least 2 s after the election.
    write_in_election_completes: AtLeast = "{ at_least = 4 }",
    /// Plain puts with a deadline before the end of the election have an unknown outcome.
    short_deadline_ends_unknown: AtLeast = "{ at_least = 4 }",
    /// No lease ended before its time, as far as answers about it show. The keys of a lease from a step count too, if only the lab writes and nothing is restored.
    #[also_in(Soak, Lifetimes)]
    lease_not_early: AtLeast = "{ at_least = 1 }",
    /// A new leader renewed every lease that was 3 s old, and that a step asked about.
    lease_extended: AtLeast = "{ at_least = 1 }",
    /// No write was acknowledged while a majority was down. The first and last 0.2 s are not judged.
    writes_stop_without_quorum: AtLeast = "{ at_least = 10 }",
    /// Running members answered serializable reads while a majority was down.
    serializable_reads_answer: AtLeast = "{ at_least = 10 }",
    /// A leader that was cut off resigned in time. If `within` is 2ET or more, 0.5ET is added for late ticks.
    minority_leader_leaves_office: ResignTimeLimit = r#"{ within = "2ET" }"#,
    /// Entries that only a leader without a quorum had appended were truncated, and none was
    /// acknowledged.
    minority_tail_truncated: AtLeast = "{ at_least = 1 }",
    /// Measures the repair of a failed bootstrap, and a new bootstrap.
    bootstrap_measured: BootstrapSteps = "{ repair_step = 2, anew_step = 3 }",
    /// A leader only appended to its log.
    #[also_in(Lifetimes)]
    leader_append_only: NoParameters = "{}",
    /// Logs with a common entry are equal up to it.
    #[also_in(Lifetimes)]
    log_matching: NoParameters = "{}",
    /// Every leader had all entries that were committed in earlier terms.
    #[also_in(Lifetimes)]
    leader_completeness: NoParameters = "{}",
    /// No two members applied different entries at one index.
    #[also_in(Lifetimes)]
    state_machine_safety: NoParameters = "{}",
    /// Every watch received all its events, once, complete and in order, as etcd guarantees.
    #[also_in(Soak, Lifetimes)]
    watch_guarantees: AtLeast = "{ at_least = 100 }",
    /// A restore or a new cluster lost no more acknowledged writes than allowed.
    #[goal = "No more writes are lost than necessary"]
    lost_writes: AtMost = "{ at_most = 0 }",
    /// Clients could write again in time. It adds up the times of a second or more in which they tried, and no write succeeded.
    #[goal = "Clients can write again in time"]
    recovery_time: Objective = r#"{ within = "5m" }"#,
    /// The lost writes span no more than this time. It is invalid if all data is lost, or more than the backup lacks.
    #[goal = "Only the newest writes are lost"]
    data_loss: Objective = r#"{ within = "24h" }"#,
    /// At the end every running member is new and belongs to one new cluster.
    #[goal = "All members belong to one new cluster"]
    identity_changed: NoParameters = "{}",
    /// At the end every running member belongs to the first cluster of the run.
    #[goal = "The cluster keeps its identity"]
    identity_kept: NoParameters = "{}",
    /// Writes were acknowledged again after the last loss of the quorum, or else after the first failure.
    #[goal = "Clients can write again"]
    writes_resumed: AtLeast = "{ at_least = 20 }",
    /// Watches received changes after a restore, and those that had a lost change were cancelled. It is meant for runs with one restore; a drill needs none.
    #[goal = "Watching clients see new changes"]
    watches_see: AtLeast = "{ at_least = 20 }",
    /// No process ended without a command.
    #[goal = "No member exits with an error"]
    nobody_ended_by_itself: NoParameters = "{}",
    /// After the first total loss, the cluster was restored from the last good backup, and the lab reported
    /// it. It is unknown unless the run has also damaged a backup.
    backups_bound_loss: AtLeast = "{ at_least = 1 }",
    /// At the end the cluster has this number of voters, all running; `with` and `without` name members.
    #[goal = "The cluster has the right voters, and all of them run"]
    voters: VotersAtEnd = "{ exactly = 3 }",
    /// From the moment when the cluster could first tolerate this number of failures, it always
    /// could. A link that delays by less than 0.5ET, or loses only some messages, counts as working.
    #[goal = "Enough members work all the time"]
    tolerance_kept: Tolerance = "{ at_least = 0 }",
    /// No leader ended or paused before another member was elected, or while a cut that had ended its term still lasted. Other causes of an election, such as a delay, are not judged.
    #[goal = "Each leader hands over before it stops"]
    leadership_handed_over: NoParameters = "{}",
    /// Every voter runs a process that started after this step.
    #[goal = "Every member was restarted"]
    restarted: SinceStep = "{ since_step = 2 }",
    /// Every read of a set contained all elements that were acknowledged before the read, and no
    /// elements that were never added.
    #[also_in(Soak)]
    set_complete: AtLeast = "{ at_least = 20 }",
    /// Lists only grew: no acknowledged append was lost, and all happened in one order.
    #[also_in(Soak)]
    append_order: AtLeast = "{ at_least = 20 }",
    /// No client wrote with a lock that it had lost.
    #[also_in(Soak)]
    lock_fenced: AtLeast = "{ at_least = 20 }",
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_usual_parameters_of_each_check_are_valid() {
        for CheckDoc { name, usual, .. } in CHECK_DOCS {
            let checks: Checks = toml::from_str(&format!("{name} = {usual}")).expect(name);
            assert_eq!(checks.names(), [*name]);
        }
    }

    #[test]
    fn a_long_run_has_the_checks_that_name_it() {
        let soak = Checks::of_long_run(LongRun::Soak, 7);
        assert_eq!((soak.lock_fenced, soak.log_matching), (Some(AtLeast { at_least: 7 }), None));
        let lifetime = Checks::of_long_run(LongRun::Lifetimes, 0);
        assert_eq!((lifetime.lock_fenced, lifetime.log_matching), (None, Some(NoParameters {})));
    }

    #[test]
    fn only_some_checks_have_words_for_a_goal() {
        assert_eq!(goal_of_check("election_safety"), Some("No term has two leaders"));
        assert_eq!(goal_of_check("log_matching"), None);
    }
}
