//! Wraps a check that needs reports which some engines do not give.
//!
//! Real etcd, for example, does not report its log entries. A run on etcd therefore cannot prove
//! that leaders only append. The wrapped check then ends *unknown* and says which report is
//! missing, unless the available reports already show a violation.

use std::collections::BTreeSet;

use lab_protocol::node_protocol::ClusterId;
use lab_protocol::{CheckResult, EngineKind, Event, Judgement, Numbered, ReportKind};

use crate::Check;

/// A check and the member reports that it needs.
pub(crate) struct NeedsReports {
    inner: Box<dyn Check>,
    needs: Option<ReportKind>,
    /// The engine of the run.
    engine: Option<EngineKind>,
    /// The clusters that answered clients since the run began or started over.
    clusters: BTreeSet<ClusterId>,
    /// Whether more than one cluster answered in the same run.
    had_several_clusters: bool,
}

impl NeedsReports {
    /// Wraps a check that needs this kind of report in addition to the client operations.
    pub(crate) fn new(inner: Box<dyn Check>, needs: Option<ReportKind>) -> Self {
        Self { inner, needs, engine: None, clusters: BTreeSet::new(), had_several_clusters: false }
    }

    /// The missing report, in words; `None` if nothing is missing.
    fn missing_report(&self) -> Option<String> {
        let engine = self.engine?;
        // With several clusters, a check must know which was restored from which.
        let restores =
            || engine.missing_report(ReportKind::Restores).filter(|_| self.had_several_clusters);
        self.needs.and_then(|needs| engine.missing_report(needs)).or_else(restores)
    }
}

impl Check for NeedsReports {
    fn name(&self) -> &'static str {
        self.inner.name()
    }

    fn needs(&self) -> Option<ReportKind> {
        self.needs
    }

    fn observe(&mut self, numbered: &Numbered) {
        match &numbered.event {
            Event::RunStarted { engine, .. } => {
                self.engine = Some(EngineKind::of(engine));
                self.clusters.clear();
            }
            Event::AnsweredBy { cluster, .. } => {
                self.clusters.insert(*cluster);
                self.had_several_clusters |= self.clusters.len() > 1;
            }
            _ => {}
        }
        self.inner.observe(numbered);
    }

    fn verdict(&self) -> CheckResult {
        let result = self.inner.verdict();
        let Some(missing_report) = self.missing_report() else { return result };
        // A violation counts even if reports are missing. But if several clusters answered, the
        // check may have mixed up their histories.
        if result.judgement == Judgement::Invalid && !self.had_several_clusters {
            return result;
        }
        CheckResult {
            judgement: Judgement::Unknown,
            because: missing_report,
            evidence: Vec::new(),
            check: result.check,
            rule: result.rule,
        }
    }
}

#[cfg(test)]
mod tests {
    use lab_protocol::node_protocol::ClusterId;
    use lab_protocol::{Event, OpId};

    use super::*;
    use crate::script::{Script, check};
    use crate::{ElectionSafety, LeaderAppendOnly};
    use lab_protocol::Judgement::{Invalid, Unknown, Valid};

    /// Sets the engine of the script's members.
    fn with_engine(engine: &str, mut script: Script) -> Script {
        for numbered in &mut script.events {
            if let Event::RunStarted { engine: name, .. } = &mut numbered.event {
                *name = engine.to_owned();
            }
        }
        script
    }

    fn led() -> Script {
        Script::new(3).leads(1, 2).leads(2, 3)
    }

    #[test]
    fn a_missing_report_makes_a_valid_verdict_unknown() {
        let elections =
            || NeedsReports::new(Box::<ElectionSafety>::default(), Some(ReportKind::Elections));
        // A cluster that is only observed gives none of these reports. etcd reports elections and
        // restores.
        let observed = EngineKind::observed("3.5.1");
        check(&mut elections(), led(), Valid, "2 elections");
        check(&mut elections(), with_engine("etcd 3.4.23", led()), Valid, "2 elections");
        check(
            &mut elections(),
            with_engine(&observed, led()),
            Unknown,
            "does not tell each change",
        );
        check(
            &mut elections(),
            with_engine(&observed, led().leads(3, 3)),
            Invalid,
            "both led in term 3",
        );
        let mut log = NeedsReports::new(Box::<LeaderAppendOnly>::default(), Some(ReportKind::Log));
        check(
            &mut log,
            with_engine("etcd 3.4.23", led()),
            Unknown,
            "etcd does not tell what is in its log",
        );
    }

    #[test]
    fn several_clusters_without_restore_reports_give_unknown() {
        let answered = |script: Script, cluster| {
            script.then(Event::AnsweredBy { op: OpId(cluster), cluster: ClusterId(cluster) })
        };
        let several = || answered(answered(led().leads(3, 3), 1), 2);
        let elections = || NeedsReports::new(Box::<ElectionSafety>::default(), None);
        check(&mut elections(), several(), Invalid, "both led");
        let observed = EngineKind::observed("3.5.1");
        check(
            &mut elections(),
            with_engine(&observed, several()),
            Unknown,
            "restored from a snapshot",
        );
        check(&mut elections(), with_engine("etcd 3.4.23", several()), Invalid, "both led");
        let new_cluster = answered(answered(led(), 1).started_over(3), 2);
        check(&mut elections(), with_engine(&observed, new_cluster), Valid, "2 elections");
    }
}
