//! The span of time whose writes a recovery has lost.
//!
//! It reaches from the first lost write to the last one. If the cluster went back to the user's
//! backup with which the run began, it begins when that backup was taken.
//!
//! `data_loss` is *invalid* if the span is above the limit, or if it has no known beginning: the
//! cluster is empty, is older than the backup, or has had its keys deleted. It is *unknown* as
//! `lost_writes` is, and if a limit must be compared with a backup of unknown age.

use std::time::Duration;

use lab_protocol::{CheckResult, Event, Numbered, ReportKind, WorkdirEvent};
use lab_scenario::Scenario;
use node_text::duration::rounded;

use super::LostWrites;
use crate::history::Operation;
use crate::{Check, Finding};

/// The data that a recovery has lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Loss {
    /// No acknowledged write.
    Nothing,
    /// The writes of this span of the run.
    Writes(Duration),
    /// All writes since the user's backup; the span is `None` if its age is not known.
    SinceBackup(Option<Duration>),
    /// The cluster is empty, or has older data than the run began with.
    BeforeBeginning,
    /// A client has deleted the keys.
    Deleted,
}

impl Loss {
    /// The lost span, if it is known.
    pub fn span(self) -> Option<Duration> {
        match self {
            Self::Nothing => Some(Duration::ZERO),
            Self::Writes(span) => Some(span),
            Self::SinceBackup(span) => span,
            Self::BeforeBeginning | Self::Deleted => None,
        }
    }
}

/// The user's backup with which the run began.
#[derive(Clone, Copy, Debug)]
struct Beginning {
    revision: i64,
    /// Its age at `at_micros`.
    age: Option<Duration>,
    at_micros: u64,
}

/// The check `data_loss`.
#[derive(Clone, Debug)]
pub struct DataLoss {
    limit: Option<Duration>,
    writes: LostWrites,
    beginning: Option<Beginning>,
}

impl DataLoss {
    /// Takes the limit and the rules of a scenario.
    pub fn of(scenario: &Scenario) -> Self {
        let limit = scenario.checks.data_loss.and_then(|objective| objective.within);
        Self {
            limit: limit.map(|limit| limit.duration(scenario.cluster.unit_lengths())),
            writes: LostWrites::new(0).in_scenario(scenario),
            beginning: None,
        }
    }

    /// The loss; `None` while no member shows it.
    pub fn measured(&self) -> Option<Loss> {
        self.writes.why_unknown().is_none().then(|| self.loss_of(&self.writes.lost()))
    }

    /// Number of the acknowledged writes that are lost.
    pub fn lost_writes(&self) -> usize {
        self.writes.count()
    }

    fn loss_of(&self, lost: &[&Operation]) -> Loss {
        let sent = lost.iter().map(|write| write.invoked.at_micros).min();
        let answered = lost.iter().filter_map(|write| write.returned.as_ref());
        let answered = answered.map(|(moment, _)| moment.at_micros).max();
        let (Some(sent), Some(answered)) = (sent, answered) else { return Loss::Nothing };
        let since = |micros: u64| Duration::from_micros(answered.saturating_sub(micros));
        if self.writes.has_large_deletion() {
            return Loss::Deleted;
        }
        if self.writes.is_emptied() {
            return Loss::BeforeBeginning;
        }
        let first =
            self.writes.first_write().filter(|first| lost.iter().any(|write| write.op == first.op));
        let Some(first) = first else { return Loss::Writes(since(sent)) };
        match (self.writes.restored_revision(), self.beginning) {
            (Some(restored), Some(backup)) if restored >= backup.revision => {
                Loss::SinceBackup(backup.age.map(|age| age + since(backup.at_micros)))
            }
            (Some(restored), None) if first.revision() == Some(restored + 1) => {
                Loss::Writes(since(sent))
            }
            _ => Loss::BeforeBeginning,
        }
    }

    fn finding(&self) -> Finding {
        if let Some(why) = self.writes.why_unknown() {
            return Finding::unknown(why);
        }
        let lost = self.writes.lost();
        let (count, loss) = (lost.len(), self.loss_of(&lost));
        let evidence = lost.first().map(|write| write.evidence()).unwrap_or_default();
        let found = match loss {
            Loss::Nothing => "no acknowledged write is lost".to_owned(),
            Loss::Writes(span) => {
                format!(
                    "the writes of {} are lost; acknowledged among them: {count}",
                    rounded(span)
                )
            }
            Loss::SinceBackup(Some(span)) => format!(
                "the cluster went back to the backup, so the writes of {} are lost",
                rounded(span)
            ),
            Loss::SinceBackup(None) => {
                let why =
                    "the cluster went back to the backup, whose age is not known; give --taken-at";
                return if self.limit.is_some() {
                    Finding::unknown(why)
                } else {
                    Finding::valid(why)
                };
            }
            Loss::BeforeBeginning => {
                let why = "the cluster is empty, or has older data than the run began with";
                return Finding::invalid(why, evidence);
            }
            Loss::Deleted => return Finding::invalid("a client has deleted the keys", evidence),
        };
        match self.limit.filter(|limit| loss.span() > Some(*limit)).map(rounded) {
            Some(limit) => Finding::invalid(format!("{found}; the objective is {limit}"), evidence),
            None => Finding::valid(found),
        }
    }
}

impl Check for DataLoss {
    fn name(&self) -> &'static str {
        "data_loss"
    }

    fn needs(&self) -> Option<ReportKind> {
        None
    }

    fn observe(&mut self, numbered: &Numbered) {
        self.writes.observe(numbered);
        if let Event::Workdir(WorkdirEvent::BeganWithBackup { revision, age_millis }) =
            numbered.event
        {
            let age = age_millis.map(Duration::from_millis);
            self.beginning = Some(Beginning { revision, age, at_micros: numbered.at_micros });
        }
    }

    fn verdict(&self) -> CheckResult {
        self.finding().into_result(self.name(), "a recovery loses only the newest writes")
    }
}
