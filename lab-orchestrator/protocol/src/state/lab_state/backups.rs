//! The lab's backups, and the data that would be lost if all members lost their disks now.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};

use super::LabState;
use crate::node_protocol::Revision;
use crate::{Backup, BackupVerdict, Event, Outcome, Process};

/// Maximum number of backups in the state.
const MAX_TAKEN: usize = 100;

/// The state of the backups.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Backups {
    /// The interval, milliseconds; 0 if no backups are taken.
    pub every_millis: u64,
    /// Number of good backups to keep.
    pub keep: u32,
    /// Whether each backup is restored as a test.
    pub verify: bool,
    /// The last backups, oldest first, with their newest verdicts.
    pub taken: VecDeque<Backup>,
    /// The last backup that was found damaged.
    pub alert: Option<Backup>,
    /// Number of backups that were restored successfully.
    pub verified: u32,
    /// Number of damaged backups.
    pub damaged: u32,
    /// The newest revision in a response to a client, without the responses to transactions.
    /// Everything up to this revision was committed.
    pub acknowledged_revision: i64,
    /// The revision to which a recovery has last skipped; 0 if none has. Earlier ones are no changes.
    pub raised_to: i64,
    /// The time when the last member lost its disk; `None` while any member has data.
    pub lost_at_micros: Option<u64>,
}

/// The data that would be lost if all members lost their disks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LossWindow<'a> {
    /// The newest good backup; `None` if there is none.
    pub last_good: Option<&'a Backup>,
    /// Its age in microseconds. Later writes would be lost.
    pub micros: Option<u64>,
    /// Number of acknowledged revisions that are not in it.
    pub changes: Option<u64>,
}

impl Backups {
    /// The newest backup that is not known to be damaged; if backups are tested, the newest that
    /// passed its test.
    pub fn last_good(&self) -> Option<&Backup> {
        let is_good = |backup: &&Backup| match backup.verdict {
            BackupVerdict::Verified => true,
            BackupVerdict::Taken => !self.verify,
            BackupVerdict::Damaged { .. } | BackupVerdict::Failed { .. } => false,
        };
        self.taken.iter().filter(is_good).max_by_key(|backup| (backup.at_micros, backup.revision))
    }

    /// Returns the data that would be lost at this time of the run.
    pub fn loss_window(&self, now_micros: u64) -> LossWindow<'_> {
        let last_good = self.last_good();
        LossWindow {
            last_good,
            micros: last_good.map(|last| now_micros.saturating_sub(last.at_micros)),
            changes: last_good
                .map(|last| {
                    self.acknowledged_revision.saturating_sub(last.revision.max(self.raised_to))
                })
                .map(|changes| u64::try_from(changes).unwrap_or(0)),
        }
    }

    /// Records a new backup, or a new verdict on a known one.
    fn record(&mut self, backup: &Backup) {
        match backup.verdict {
            BackupVerdict::Taken => {}
            BackupVerdict::Verified => self.verified += 1,
            BackupVerdict::Damaged { .. } => {
                self.damaged += 1;
                self.alert = Some(backup.clone());
            }
            BackupVerdict::Failed { .. } => return,
        }
        match self.taken.iter_mut().find(|known| known.file == backup.file) {
            Some(known) => known.clone_from(backup),
            None => self.taken.push_back(backup.clone()),
        }
        if self.taken.len() > MAX_TAKEN {
            self.taken.pop_front();
        }
    }
}

impl LabState {
    /// Returns the data that was lost with the disks of all members: everything since the last good
    /// backup. `None` while any member has data.
    pub fn loss_window(&self) -> Option<LossWindow<'_>> {
        self.backups.lost_at_micros.map(|_| self.backups.loss_window(self.at_micros))
    }

    /// Whether every member is down and its disk is empty.
    pub(super) fn is_lost(&self) -> bool {
        let mut members = self.current_members().peekable();
        let is_wiped = |process: &Process| matches!(process, Process::Down { wiped: true, .. });
        members.peek().is_some() && members.all(|(_, member)| is_wiped(&member.process))
    }

    /// Applies an event, after the members in the state were updated.
    pub(super) fn update_backups(&mut self, at_micros: u64, event: &Event) {
        match event {
            Event::BackupsChanged { every_millis, keep, verify } => {
                self.backups.every_millis = *every_millis;
                self.backups.keep = *keep;
                self.backups.verify = *verify;
            }
            Event::Backup(backup) => self.backups.record(backup),
            Event::Returned { outcome: Outcome::Ok(answer), .. } => {
                let before = Revision(self.backups.acknowledged_revision);
                if let Some(fresh) = Revision(answer.revision).raised_since(before) {
                    self.backups.raised_to = fresh.0;
                }
                self.backups.acknowledged_revision =
                    self.backups.acknowledged_revision.max(answer.revision);
            }
            Event::Process { .. } => {
                self.backups.lost_at_micros = match self.is_lost() {
                    true => self.backups.lost_at_micros.or(Some(at_micros)),
                    false => None,
                };
            }
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Answer, Ended, MemberNo, MemberPlan, Numbered, OpId};

    fn apply(state: &mut LabState, event: Event) {
        let (seq, at_micros) = (state.seq + 1, state.at_micros + 1_000);
        state.apply(&Numbered { seq, at_micros, event }, true);
    }

    fn backup(file: &str, at_micros: u64, revision: i64, verdict: BackupVerdict) -> Event {
        Event::Backup(Backup { file: file.to_owned(), revision, at_micros, verdict })
    }

    #[test]
    fn the_loss_window_is_shown_when_all_disks_are_lost() {
        let mut state = LabState::default();
        let plan = |no| MemberPlan {
            member: MemberNo(no),
            client_url: String::new(),
            peer_url: String::new(),
        };
        let begin = Event::RunStarted {
            run: "r".into(),
            seed: 1,
            version: String::new(),
            engine: String::new(),
            token: String::new(),
            wall_millis: 0,
            members: vec![plan(1), plan(2)],
        };
        apply(&mut state, begin);
        apply(&mut state, Event::BackupsChanged { every_millis: 1_000, keep: 9, verify: true });
        assert_eq!(state.backups.last_good(), None);
        apply(&mut state, backup("a", 100, 5, BackupVerdict::Verified));
        apply(&mut state, backup("b", 200, 7, BackupVerdict::Verified));
        apply(&mut state, backup("c", 300, 8, BackupVerdict::Taken));
        let answer = Answer { revision: 12, term: 2, value: None, number: 0 };
        apply(&mut state, Event::Returned { op: OpId(1), outcome: Outcome::Ok(answer) });
        let file = |state: &LabState| state.backups.last_good().map(|last| last.file.clone());
        assert_eq!(file(&state).as_deref(), Some("b"), "c was not tested");
        let why = || "a byte".to_owned();
        apply(&mut state, backup("b", 200, 7, BackupVerdict::Damaged { why: why() }));
        apply(&mut state, backup("", 0, 0, BackupVerdict::Failed { why: why() }));
        assert_eq!(file(&state).as_deref(), Some("a"));
        assert_eq!((state.backups.verified, state.backups.damaged), (2, 1));
        assert!(state.backups.alert.is_some());

        let process = |no, wiped| Event::Process {
            member: MemberNo(no),
            process: Process::Down { ended: Ended::Unseen, asked: true, wiped },
        };
        for event in [process(1, false), process(1, true), process(2, false)] {
            apply(&mut state, event);
            assert_eq!(state.loss_window(), None);
        }
        apply(&mut state, process(2, true));
        let now_micros = state.at_micros;
        let window = state.loss_window().expect("all is lost");
        assert_eq!((window.micros, window.changes), (Some(now_micros - 100), Some(7)));
        let last_line = |state: &LabState| state.story.lines.back().expect("a line").text.clone();
        assert!(last_line(&state).contains("revision 5"), "{}", last_line(&state));

        let up = Event::Process { member: MemberNo(1), process: Process::Up { pid: 1 } };
        apply(&mut state, up);
        assert_eq!(state.loss_window(), None);
        // The runner counts from its baseline, which can come before the event of its step.
        apply(&mut state, Event::Step { number: 1, text: "s".into() });
        assert_eq!(state.backups.damaged, 1);
    }
}
