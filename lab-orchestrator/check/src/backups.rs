//! Checks that after a total loss the cluster is restored from the newest verified backup.
//!
//! `backups_bound_loss` may say *invalid* if:
//! - all disks were lost while there was no verified backup;
//! - the lab announced a data loss that does not match the newest verified backup; or
//! - the restored cluster did not begin at the revision of this backup.
//!
//! It says *unknown* if:
//! - there was no total loss;
//! - there was no restore after the loss;
//! - too few backups were verified; or
//! - none was found damaged.

use std::collections::BTreeMap;

use lab_protocol::node_protocol::ClusterId;
use lab_protocol::state::LabState;
use lab_protocol::{BackupVerdict, CheckResult, Event, Numbered, ReportKind};

use crate::{Check, Finding, seconds};

/// After a total loss, the new cluster starts at the revision of the newest verified backup, and
/// the data loss is what the lab had announced.
///
/// The check keeps its own list of good backups, built from the backup events.
#[derive(Debug)]
pub struct BackupsBoundLoss {
    at_least: u32,
    state: LabState,
    /// Verified backups: time and revision by file name.
    good: BTreeMap<String, (u64, i64)>,
    verified: u32,
    damaged: u32,
    loss: Option<Loss>,
    /// The first cluster that was restored after the loss, with its revision and the event of the
    /// report.
    restored: Option<(ClusterId, i64, u64)>,
}

/// The moment at which all disks were lost.
#[derive(Debug)]
struct Loss {
    seq: u64,
    /// Age and revision of the newest verified backup at that time.
    actual: Option<(u64, i64)>,
    /// Age and revision of the newest backup as announced by the lab.
    announced: Option<(u64, i64)>,
}

impl BackupsBoundLoss {
    /// Unknown if fewer than `at_least` backups were verified by a test restore, or if no backup
    /// was found damaged.
    pub fn new(at_least: u32) -> Self {
        Self {
            at_least,
            state: LabState::default(),
            good: BTreeMap::new(),
            verified: 0,
            damaged: 0,
            loss: None,
            restored: None,
        }
    }
}

impl Check for BackupsBoundLoss {
    fn name(&self) -> &'static str {
        "backups_bound_loss"
    }

    fn needs(&self) -> Option<ReportKind> {
        Some(ReportKind::Restores)
    }

    fn observe(&mut self, numbered: &Numbered) {
        let restored_before = self.state.restored.clone();
        self.state.apply(numbered, false);
        match &numbered.event {
            Event::RunStarted { .. } => {
                *self = Self { state: self.state.clone(), ..Self::new(self.at_least) }
            }
            Event::Backup(backup) => match &backup.verdict {
                BackupVerdict::Verified => {
                    self.verified += 1;
                    self.good.insert(backup.file.clone(), (backup.at_micros, backup.revision));
                }
                BackupVerdict::Damaged { .. } => {
                    self.damaged += 1;
                    self.good.remove(&backup.file);
                }
                BackupVerdict::Taken | BackupVerdict::Failed { .. } => {}
            },
            Event::Process { .. } if self.loss.is_none() => {
                // There is no total loss while any member has its data.
                let Some(window) = self.state.loss_window() else { return };
                let now = numbered.at_micros;
                let actual =
                    self.good.values().max().map(|(at, rev)| (now.saturating_sub(*at), *rev));
                let announced = window.micros.zip(window.last_good.map(|last| last.revision));
                self.loss = Some(Loss { seq: numbered.seq, actual, announced });
            }
            Event::Restored { cluster, revision, .. }
                if self.loss.is_some()
                    && self.restored.is_none()
                    && !restored_before.contains_key(cluster) =>
            {
                self.restored = Some((*cluster, *revision, numbered.seq));
            }
            _ => {}
        }
    }

    fn verdict(&self) -> CheckResult {
        let Self { at_least, verified, damaged, loss, restored, .. } = self;
        let finding = match (loss, restored) {
            _ if verified < at_least => {
                Finding::too_few(*verified as usize, *at_least, "backups were restored for a test")
            }
            _ if *damaged == 0 => Finding::unknown("no backup was found damaged in this run"),
            (None, _) => Finding::unknown("there was no total loss in this run"),
            (Some(loss), _) if loss.actual != loss.announced => Finding::invalid(
                format!(
                    "the lab announced {:?} (age, revision), but the newest good backup is {:?}",
                    loss.announced, loss.actual
                ),
                [loss.seq],
            ),
            (Some(Loss { actual: None, seq, .. }), _) => {
                Finding::invalid("everything was lost, and there was no good backup", [*seq])
            }
            (Some(_), None) => Finding::unknown("no cluster was restored after the loss"),
            (Some(Loss { actual: Some((_, actual)), .. }), Some((_, restored, seq)))
                if actual != restored =>
            {
                Finding::invalid(
                    format!(
                        "the last good backup went up to revision {actual}, the new cluster began \
                         with {restored}"
                    ),
                    [*seq],
                )
            }
            (Some(Loss { actual: Some((age, actual)), .. }), Some(_)) => Finding::valid(format!(
                "{verified} backups, {damaged} damaged; all was lost {} after the last good one, \
                 and the new cluster began with its revision {actual}",
                seconds(*age)
            )),
        };
        finding.into_result(
            self.name(),
            "a total loss costs what was written since the last good backup",
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use lab_protocol::Judgement::{self, Invalid, Unknown, Valid};
    use lab_protocol::{Backup, Ended, MemberNo, MemberPlan, Process};

    const M1: MemberNo = MemberNo(1);

    fn check(events: &[Event], judgement: Judgement, reason: &str) {
        let plan = MemberPlan { member: M1, client_url: String::new(), peer_url: String::new() };
        let begin = Event::RunStarted {
            run: "r".into(),
            seed: 1,
            version: String::new(),
            engine: String::new(),
            token: String::new(),
            wall_millis: 0,
            members: vec![plan],
        };
        let schedule = Event::BackupsChanged { every_millis: 1_000, keep: 9, verify: true };
        let mut check = BackupsBoundLoss::new(2);
        let all = [begin, schedule].into_iter().chain(events.iter().cloned());
        for (seq, event) in (1..).zip(all) {
            check.observe(&Numbered { seq, at_micros: seq * 1_000_000, event });
        }
        let found = check.verdict();
        assert_eq!(found.judgement, judgement, "{}", found.because);
        assert!(found.because.contains(reason), "{}", found.because);
    }

    #[test]
    fn a_new_cluster_begins_with_the_last_good_backup() {
        let backup = |file: &str, at_micros, revision, verdict| {
            Event::Backup(Backup { file: file.into(), revision, at_micros, verdict })
        };
        let good = |file, at, revision| backup(file, at, revision, BackupVerdict::Verified);
        let damaged_b = backup("b", 2, 7, BackupVerdict::Damaged { why: "a byte".into() });
        let process = Process::Down { ended: Ended::Unseen, asked: true, wiped: true };
        let lost = Event::Process { member: M1, process };
        let begins = |revision| Event::Restored {
            member: M1,
            cluster: ClusterId(9),
            revision,
            began_at: revision,
        };
        let taken = [good("a", 1, 5), good("b", 2, 7)];
        let taken_then = |more: &[Event]| [&taken[..], more].concat();
        check(&taken[..1], Unknown, "1 backups");
        check(&taken, Unknown, "no backup was found damaged");
        check(&taken_then(std::slice::from_ref(&damaged_b)), Unknown, "no total loss");
        check(&taken_then(&[damaged_b.clone(), lost.clone()]), Unknown, "no cluster was restored");
        check(&taken_then(&[damaged_b.clone(), lost.clone(), begins(7)]), Invalid, "began with 7");
        check(&taken_then(&[damaged_b.clone(), lost.clone(), begins(5)]), Valid, "revision 5");
        let damaged_a = backup("a", 1, 5, BackupVerdict::Damaged { why: "a byte".into() });
        check(&taken_then(&[damaged_b, damaged_a, lost]), Invalid, "no good backup");
    }
}
