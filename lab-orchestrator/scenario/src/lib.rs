//! The language of scenario files. A scenario says what happens to a cluster, and which rules must
//! hold.
//!
//! A file in `scenarios/` is TOML and has the shape of [`Scenario`]. Its sentences, such as `crash
//! leader as first` or `m3 resigned`, become [`Action`]s and [`Condition`]s. Unknown fields are
//! errors, and every error names the allowed words.
//!
//! ```text
//!   file ──► Scenario ─┬─ cluster: number of members, timers
//!                      ├─ workload: operations of the clients
//!                      ├─ step, step, …: do ─► wait_until ─► hold
//!                      ├─ checks: rules for the whole run, by name, with parameters
//!                      ├─ expect, expect, …: conditions, and when they must hold
//!                      └─ variant, variant, …: the same scenario with one difference
//! ```
//!
//! With the feature `file`, `check_file` reads the bytes of a file and reports all its mistakes.
//!
//! Sentences are read in any letter case, and `sentence` has the rules for that.
//!
//! A scenario does not describe the end of a run, because it is always the same: the lab heals all
//! faults, waits until the members agree, and reads all keys. Only a drill ends without these
//! steps. Its result depends on the state in which the person left the cluster.

mod action;
mod checks;
mod condition;
mod drill;
mod endpoints;
mod expect;
#[cfg(feature = "file")]
mod file;
mod learn;
mod measure;
mod nearest;
mod only_the_lab;
mod program;
mod puzzle;
mod quantity;
mod revision_variable;
mod sentence;
mod span;
mod target;
mod template;
mod variant;

pub use action::{
    Action, FaultVerb, KeyChange, KeyState, KeyWait, KeyWrite, LastingFault, MemberFault,
    MemberVerb, NamedTarget, Shape, Verb,
};
pub use checks::{
    AtLeast, AtMost, BootstrapSteps, CHECK_DOCS, CHECK_NAMES, CheckDoc, Checks, LongRun,
    NoParameters, Objective, ReconnectLimit, ResignTimeLimit, SinceStep, Tolerance, VotersAtEnd,
    goal_of_check,
};
pub use condition::Condition;
pub use drill::{DISASTER_STEP, Deductions, Drill, OtherSolution, WrongSolution};
pub use expect::{END_OF_DRILL, Expectation, FULL_GRADE, Owed, When};
#[cfg(feature = "file")]
pub use file::{
    CheckedFile, FileMistakes, KnownNames, Place, check_actions, check_file, check_text,
};
pub use lab_protocol::THE_END;
pub use learn::{
    CANDIDATE, Choice, HoldAt, Learn, LearnerTask, Predict, TransferAnswer, TransferQuestion,
};
pub use measure::{AnswerKind, Measure, NumberQuestion, Range, Thousandths};
pub use nearest::{did_you_mean, nearest};
pub use only_the_lab::OnlyTheLab;
pub use program::{API_SERVER, Program, Restart, has_words};
pub use puzzle::{Move, MoveKind, Puzzle};
pub use quantity::{Amount, Bound, Comparison, Operations, Operator, Quantile, Quantity, Unit};
pub use revision_variable::RevisionVariable;
pub use sentence::usual_spelling;
pub use span::{Span, TimeUnit, TimeUnitLengths};
pub use target::{LinkTarget, Target};
pub use template::{Template, TemplatePart};
pub use variant::Variant;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use lab_protocol::{Endpoints, MixSpec, Shares, WorkloadSpec};

/// Returns the grammar of each kind of sentence and the list of checks, each with its name.
pub fn grammars() -> Vec<(&'static str, String)> {
    vec![
        ("actions", include_str!("words/actions.txt").into()),
        ("faults", action::grammar_of_faults()),
        ("targets", include_str!("words/targets.txt").into()),
        ("conditions", include_str!("words/conditions.txt").into()),
        ("quantities", include_str!("words/quantities.txt").into()),
        ("expectations", include_str!("words/expectations.txt").into()),
        ("second-client", include_str!("words/second-client.txt").into()),
        ("moves", include_str!("words/moves.txt").into()),
        ("checks", checks::list_of_checks()),
    ]
}

/// A scenario file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Scenario {
    /// Title for people.
    pub title: String,
    /// Summary in one or two sentences.
    pub about: String,
    /// Statements of etcd's documentation that the scenario shows, each with the check, expectation
    /// or step that proves it: `{ F11 = "load_per_survivor_measured" }`.
    #[serde(default)]
    pub covers: BTreeMap<String, String>,
    /// Difficulty, from 1 (first week) to 4.
    #[serde(default)]
    pub level: Option<u8>,
    /// Origin of the situation: an incident, a report or a paper.
    #[serde(default)]
    pub sources: Vec<String>,
    /// The reason why the scenario cannot run on real etcd. When left out, it can run on every
    /// engine.
    #[serde(default)]
    pub not_on_etcd: Option<String>,
    /// Checks and expectations that have another result on real etcd, by name, with the reason: `{
    /// minority_tail_truncated = "etcd does not tell what is in its log" }`. They are judged there
    /// as well, and the reason is shown beside the result.
    #[serde(default)]
    pub on_etcd: BTreeMap<String, String>,
    /// Operations that the second client of `--second-client` leaves out, with the reason: `{
    /// compacts = "the scenario counts compactions" }`.
    #[serde(default)]
    pub only_the_lab: OnlyTheLab,
    /// Seed of the run; random when left out.
    #[serde(default)]
    pub seed: Option<u64>,
    /// The cluster.
    #[serde(default)]
    pub cluster: ClusterSettings,
    /// The workload from the first step on; none when left out.
    #[serde(default)]
    pub workload: Option<WorkloadSettings>,
    /// Programs under test. They run only if the command line allows it.
    #[serde(default, rename = "program")]
    pub programs: Vec<Program>,
    /// The steps, in order. Only a puzzle has none.
    #[serde(default, rename = "step")]
    pub steps: Vec<Step>,
    /// The task for a person, if the scenario is a drill.
    #[serde(default)]
    pub drill: Option<Drill>,
    /// The questions for a person, if the scenario is a lesson.
    #[serde(default)]
    pub learn: Option<Learn>,
    /// The goal and the moves, if the scenario is a puzzle.
    #[serde(default)]
    pub puzzle: Option<Puzzle>,
    /// Rules that must hold for the run, by name.
    #[serde(default)]
    pub checks: Checks,
    /// Further conditions that must hold.
    #[serde(default, rename = "expect")]
    pub expectations: Vec<Expectation>,
    /// Checks and expectations that must be violated, by name, because the scenario shows a bug.
    /// The run is invalid if one of them is not violated.
    #[serde(default)]
    pub violated: Vec<String>,
    /// Conditions that end the run at once with the verdict unknown.
    #[serde(default)]
    pub stop_if: Vec<Condition>,
    /// Kinds of lints to ignore in this file, such as `unhealed`.
    #[serde(default)]
    pub allow: Vec<String>,
    /// Variants of the scenario. If there are any, only the variants run.
    #[serde(default, rename = "variant")]
    pub variants: Vec<Variant>,
}

/// The cluster of a scenario.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct ClusterSettings {
    /// Number of members, 1 to 9.
    pub members: u8,
    /// Election timeout (ET). A follower campaigns after one to two ETs without a leader.
    pub election_timeout: Span,
    /// Time between two heartbeats of the leader, which is ten ticks.
    pub heartbeat: Span,
    /// Round-trip time (RTT). Every link is delayed by half of it from the start; no delay when
    /// left out.
    pub round_trip: Span,
    /// Number of entries between two snapshots; the node's default when left out.
    pub snapshot_count: Option<u64>,
    /// Whether members refuse a membership change that could lose the quorum; true when left out.
    pub strict_reconfig_check: bool,
    /// Whether all connections use TLS, and clients and peers need a certificate of the lab's CA.
    pub tls: bool,
    /// Whether the lab creates the users `root` and `app`, and enables authentication before the
    /// workload starts. This includes `tls`, because a client's certificate names its user.
    pub users: bool,
    /// Whether programs log in with a password and get a token. This includes `users`.
    pub passwords: bool,
    /// Whether the members' certificates and their CA are in the terminal's folder `pki`, where
    /// `raft-ctl certs` can replace them. This includes `tls`.
    pub own_certificates: bool,
    /// Whether the members start from kubeadm's manifest and certificates, and a real API server
    /// uses m1. This includes `tls`, and needs kubeadm, kube-apiserver and kubectl.
    pub kubernetes: bool,
    /// Whether the members run the training program, which can lose power and end at failpoints.
    pub training: bool,
    /// A bug that is planted in the members. The members then run the training program.
    pub bug: Option<String>,
    /// More flags of the members, such as `--pre-vote=false`.
    pub flags: Vec<String>,
    /// The members of each zone, such as `{ a = ["m1", "m2"], b = ["m3"] }`.
    pub zones: BTreeMap<String, Vec<Target>>,
    /// Members that do not start with the others, such as `["m3"]`. If there are any, the first
    /// step does not wait until the cluster has formed.
    pub hold_back: Vec<Target>,
}

impl Default for ClusterSettings {
    fn default() -> Self {
        Self {
            members: 3,
            election_timeout: Span::Millis(1000),
            heartbeat: Span::Millis(100),
            round_trip: Span::Millis(0),
            snapshot_count: None,
            strict_reconfig_check: true,
            tls: false,
            users: false,
            passwords: false,
            own_certificates: false,
            kubernetes: false,
            training: false,
            bug: None,
            flags: Vec::new(),
            zones: BTreeMap::new(),
            hold_back: Vec::new(),
        }
    }
}

impl ClusterSettings {
    /// Whether any setting turns TLS on.
    pub fn has_tls(&self) -> bool {
        self.tls || self.users || self.passwords || self.own_certificates || self.kubernetes
    }

    /// Returns the election timeout (ET).
    pub fn election_timeout(&self) -> Duration {
        self.unit_lengths().election_timeout
    }

    /// Returns the lengths of the cluster's time units.
    pub fn unit_lengths(&self) -> TimeUnitLengths {
        // These three times define the units. A file that gives them in these units was already
        // refused when it was read.
        let fixed = |span| match span {
            Span::Millis(millis) => Duration::from_millis(millis),
            Span::Tenths(..) => Duration::ZERO,
        };
        TimeUnitLengths {
            election_timeout: fixed(self.election_timeout),
            heartbeat: fixed(self.heartbeat),
            round_trip: fixed(self.round_trip),
        }
    }
}

/// The workload of a scenario.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct WorkloadSettings {
    /// Puts started per second. When left out: 50, or none if `rate` is set.
    pub puts_per_second: Option<u32>,
    /// Reads started per second. When left out: 50, or none if `rate` is set.
    pub reads_per_second: Option<u32>,
    /// Whether reads are serializable. One member answers such a read alone, so the result can be
    /// old.
    pub serializable_reads: bool,
    /// Number of keys.
    pub keys: u32,
    /// Size of a value in bytes.
    pub value_bytes: u32,
    /// Deadline of an operation. After it the outcome is unknown.
    pub deadline: Span,
    /// Number of clients that watch all keys of the workload.
    pub watches: u32,
    /// Number of sequences started per second. A sequence is a task of one or more operations, such as
    /// taking and releasing a lock.
    pub rate: u32,
    /// The share of each kind of sequence. When left out, there are sequences of every kind.
    pub mix: Option<Shares>,
    /// Number of clients that run sequences.
    pub clients: u32,
    /// Number of retries for each operation of a sequence.
    pub retries: u32,
    /// The members that the clients of sequences connect to. Without `rate`, a list applies to the
    /// puts and reads.
    #[serde(with = "endpoints")]
    #[cfg_attr(feature = "schema", schemars(with = "endpoints::Shape"))]
    pub endpoints: Endpoints,
}

impl Default for WorkloadSettings {
    fn default() -> Self {
        Self {
            puts_per_second: None,
            reads_per_second: None,
            serializable_reads: false,
            keys: 64,
            value_bytes: 64,
            deadline: Span::Millis(8_000),
            watches: 0,
            rate: 0,
            mix: None,
            clients: 10,
            retries: 0,
            endpoints: Endpoints::All,
        }
    }
}

impl WorkloadSettings {
    /// Returns the first setting that is given, but has no effect because there is no `rate`.
    pub fn unused_setting(&self) -> Option<&'static str> {
        let default = Self::default();
        let settings = [
            ("endpoints", self.endpoints == Endpoints::OneEach),
            ("mix", self.mix.is_some()),
            ("clients", self.clients != default.clients),
            ("retries", self.retries != default.retries),
        ];
        settings.into_iter().find(|(_, is_given)| *is_given && self.rate == 0).map(|(name, _)| name)
    }

    /// Returns the workload, with its times converted to milliseconds by `unit_lengths`.
    pub fn spec(&self, unit_lengths: TimeUnitLengths) -> WorkloadSpec {
        let default_rate = if self.rate == 0 { 50 } else { 0 };
        WorkloadSpec {
            puts_per_second: self.puts_per_second.unwrap_or(default_rate),
            reads_per_second: self.reads_per_second.unwrap_or(default_rate),
            serializable_reads: self.serializable_reads,
            keys: self.keys,
            value_bytes: self.value_bytes,
            deadline_millis: self.deadline.millis(unit_lengths),
            members: match &self.endpoints {
                Endpoints::These(members) if self.rate == 0 => members.clone(),
                Endpoints::These(_) | Endpoints::All | Endpoints::OneEach => BTreeSet::new(),
            },
            sequences: MixSpec {
                rate: self.rate,
                shares: self.mix.unwrap_or(Shares::EVERYTHING),
                clients: self.clients,
                keys: self.keys,
                deadline_millis: self.deadline.millis(unit_lengths),
                retries: self.retries,
                endpoints: self.endpoints.clone(),
            },
        }
    }
}

/// One step. It runs the list `do`, the lists of `together` and the `mix` at the same time. Then it
/// waits for the condition `wait_until`, and after that for the time `hold`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Step {
    /// Description for people.
    pub say: String,
    /// Name for other parts of the file.
    #[serde(default)]
    pub name: Option<String>,
    /// The variants that have this step; all when left out.
    #[serde(default)]
    pub only: Vec<String>,
    /// Earliest start, counted from the first step.
    #[serde(default)]
    pub at: Option<Span>,
    /// Condition for the step. It is skipped if the condition does not hold.
    #[serde(default)]
    pub when: Option<Condition>,
    /// Number of repetitions; one when left out.
    #[serde(default)]
    pub repeat: Option<u32>,
    /// Condition that ends the repetitions.
    #[serde(default)]
    pub until: Option<Condition>,
    /// Actions, in order.
    #[serde(default, rename = "do")]
    pub actions: Vec<Action>,
    /// More lists of actions. One of them is drawn from the seed and runs after `do`, before
    /// `together` and `mix`.
    #[serde(default)]
    pub one_of: Vec<Vec<Action>>,
    /// More lists of actions, which run at the same time.
    #[serde(default)]
    pub together: Vec<Vec<Action>>,
    /// Random faults, drawn from the seed.
    #[serde(default)]
    pub mix: Option<Mix>,
    /// Condition to wait for.
    #[serde(default)]
    pub wait_until: Option<Condition>,
    /// Time limit of the wait; ten ETs when left out.
    #[serde(default)]
    pub within: Option<Span>,
    /// Time to wait at the end.
    #[serde(default)]
    pub hold: Option<Span>,
}

/// Random actions, one after the other.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Mix {
    /// The actions to draw from. All are equally likely.
    pub of: Vec<Action>,
    /// Average time between two actions. The real time varies by half of it.
    pub every: Span,
    /// Total time.
    #[serde(rename = "for")]
    pub lasts: Span,
}
