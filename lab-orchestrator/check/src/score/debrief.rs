//! The debrief of a drill: findings about this run, each with the moment that shows it.
//!
//! It has three parts, in this order: the goals that a lost drill has missed (`goals`), the player's
//! commands (`turn`), and the consequences: how long no write succeeded, the state of the members at
//! the end, which writes were lost, and where they still were.
//!
//! Each finding is a fact of the events, and none names a cause. A restore is mentioned only if
//! one took place, or if the drill needs one.

use std::collections::{BTreeMap, BTreeSet};

use lab_protocol::node_protocol::ClusterId;
use lab_protocol::state::recovery::DataPoint;
use lab_protocol::state::{LabState, MemberState};
use lab_protocol::{
    DrillEvent, Ended, EngineKind, Event, Integrity, Judgement, MemberNo, Numbered, OpId, Process,
    Verdict,
};

use super::finding::{DebriefLine, RunEffect};
use super::goals::{counts_lost_writes, missed_goal, reasons};
use super::turn::Turn;
use crate::convergence::has_current_status;

/// Longest time without a write that is not called an outage.
const SHORT_PAUSE_MICROS: u64 = 1_000_000;

/// Collects the facts of a debrief.
#[derive(Clone, Debug, Default)]
pub(super) struct Debrief {
    /// The task cannot be solved without a restore.
    needs_restore: bool,
    turn: Turn,
    open_writes: BTreeSet<OpId>,
    /// The time since the last acknowledged write; `None` before the first step and after the end.
    pause: Option<Pause>,
    longest_pause: Option<Pause>,
    has_begun: bool,
    /// The person has finished, so the next stop of the clients ends the measurement.
    is_judged: bool,
    are_clients_on: bool,
    /// The newest restore that each member has reported, as long as the member has its data.
    restores: BTreeMap<MemberNo, Restore>,
    /// The clusters that were known when the person's turn began.
    old_clusters: BTreeSet<ClusterId>,
    /// The member with a disk and the highest revision when the person's turn began.
    survivor: Option<(i64, MemberNo)>,
    /// The undamaged snapshot with the highest revision at that time.
    best_file: Option<(i64, String)>,
    turn_micros: u64,
}

/// The restore from which the data of a member came.
#[derive(Clone, Copy, Debug)]
struct Restore {
    cluster: ClusterId,
    /// Newest revision in the snapshot.
    revision: i64,
    /// Time of the first report.
    at_micros: u64,
    /// Number of voters in the first status after it.
    first_voters: Option<usize>,
}

/// A time without an acknowledged write.
#[derive(Clone, Copy, Debug)]
struct Pause {
    from_micros: u64,
    micros: u64,
    /// The clients were switched off for a part of it.
    had_no_clients: bool,
    /// A write succeeded at its end.
    has_ended: bool,
}

impl Debrief {
    pub(super) fn new(needs_restore: bool) -> Self {
        Self { needs_restore, ..Self::default() }
    }

    /// Takes the next event. `state` includes it.
    pub(super) fn observe(&mut self, numbered: &Numbered, state: &LabState) {
        self.turn.observe(numbered, state);
        let now = numbered.at_micros;
        match &numbered.event {
            Event::Step { .. } if !self.has_begun => {
                self.has_begun = true;
                self.begin_pause(now);
            }
            Event::Drill(DrillEvent::Judging { .. }) => self.is_judged = true,
            Event::WorkloadChanged { spec } => {
                self.are_clients_on = !spec.is_idle();
                if !self.are_clients_on && self.is_judged {
                    self.end_pause(now, false);
                } else if let Some(pause) = &mut self.pause {
                    pause.had_no_clients |= !self.are_clients_on;
                }
            }
            Event::Invoked { op, call, .. } if call.is_write() => _ = self.open_writes.insert(*op),
            Event::Returned { op, outcome } => {
                let is_acknowledged = self.open_writes.remove(op) && outcome.is_ok();
                if is_acknowledged && self.pause.is_some() {
                    self.end_pause(now, true);
                    self.begin_pause(now);
                }
            }
            Event::Restored { member, cluster, revision, .. } => {
                let (cluster, revision) = (*cluster, *revision);
                // A member repeats the report at each start.
                let is_known =
                    |known: &Restore| (known.cluster, known.revision) == (cluster, revision);
                if !self.restores.get(member).is_some_and(is_known) {
                    let restore = Restore { cluster, revision, at_micros: now, first_voters: None };
                    self.restores.insert(*member, restore);
                }
            }
            Event::Process { member, process: Process::Down { wiped: true, .. } } => {
                self.restores.remove(member);
            }
            Event::Status { member, status } => match self.restores.get_mut(member) {
                // No event shows an `rm`, but the revision shows that the data is gone. The first
                // status of a process can be from before it has read its data.
                Some(restore)
                    if status.leader.is_some() && status.revision.0 < restore.revision =>
                {
                    self.restores.remove(member);
                }
                Some(restore) if !status.voters.is_empty() => {
                    restore.first_voters.get_or_insert(status.voters.len());
                }
                Some(_) | None => {}
            },
            _ => {}
        }
    }

    /// Records the data that the person could still use.
    pub(super) fn turn_begins(&mut self, state: &LabState) {
        let first = state.recovery.clusters().next();
        let with_disk = first.iter().flat_map(|it| &it.members).filter(|member| !member.is_wiped());
        self.survivor = with_disk.map(|member| (member.revision, member.no)).max();
        let files = state.snapshots.iter().filter(|file| file.integrity == Integrity::Verified);
        self.best_file = files.map(|file| (file.revision, file.name.clone())).max();
        self.old_clusters = state.recovery.clusters().map(|record| record.cluster).collect();
        self.turn_micros = state.at_micros;
    }

    /// Returns the findings. `lost` is the number of lost writes.
    pub(super) fn lines(&self, state: &LabState, verdict: &Verdict, lost: u64) -> Vec<DebriefLine> {
        let is_lost = verdict.judgement != Judgement::Valid;
        let reasons = reasons(verdict);
        let mut lines =
            Vec::from_iter(reasons.iter().map(|reason| missed_goal(reason, state, lost)));
        lines.extend(self.turn.lines(EngineKind::of(&state.engine)));
        lines.extend(self.outage(state.at_micros));
        if is_lost {
            lines.extend(self.stopped_members(state));
        }
        let running = running_members(state);
        let restored = self.restored_members(&running);
        lines.extend(self.clusters(&running).map(|effect| effect.at(None)));
        lines.extend(restored.iter().map(|(&revision, members)| {
            let at_micros = members.iter().map(|no| self.restores[no].at_micros).max();
            let file = restored_file(state, members);
            RunEffect::RestoredData { members: members.clone(), file, revision }.at(at_micros)
        }));
        if is_lost && !running.is_empty() {
            lines.extend(self.wrong_restores(state, &restored).map(|effect| effect.at(None)));
        }
        if lost > 0 {
            // The revision of the snapshot, if all running members have the data of the same one.
            let common = restored.iter().find(|(_, members)| members.len() == running.len());
            let common = common.map(|(revision, _)| *revision);
            if !reasons.into_iter().any(counts_lost_writes) {
                lines.push(RunEffect::LostWrites(lost).at(None));
            }
            lines.extend(common.and_then(|revision| time_of_loss(state, lost, revision)));
            let better = common.and_then(|revision| self.better_source(revision));
            lines.extend(better.map(|effect| effect.at(Some(self.turn_micros))));
        } else if state.leader().is_some() && shows_no_loss(verdict) {
            lines.push(RunEffect::NoLoss.at(None));
        }
        lines
    }

    /// Names the members that do not run at the end.
    fn stopped_members(&self, state: &LabState) -> Vec<DebriefLine> {
        let has_exited = |member: &MemberState| {
            // A member exits after its removal, as it should. A second exit follows a new start.
            let is_expected = member.removed_micros.is_some_and(|removed| {
                removed >= self.turn_micros || member.process_since_micros <= self.turn_micros
            });
            !is_expected
                && matches!(
                    member.process,
                    Process::Down { ended: Ended::Exit { .. }, asked: false, wiped: false }
                )
        };
        let mut lines = Vec::new();
        let stopped = state.current_members();
        let stopped = stopped.filter(|(_, member)| !matches!(member.process, Process::Up { .. }));
        let stopped: Vec<_> = stopped.map(|(no, _)| no).collect();
        if !stopped.is_empty() {
            lines.push(RunEffect::NotRunning(stopped).at(None));
        }
        for (no, member) in state.members.iter().filter(|(_, member)| has_exited(member)) {
            lines.push(RunEffect::Exited(*no).at(Some(member.process_since_micros)));
        }
        lines
    }

    /// Says that the running members belong to several clusters, or to a new one.
    fn clusters(&self, running: &[(MemberNo, ClusterId)]) -> Option<RunEffect> {
        let mut clusters: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (no, cluster) in running {
            clusters.entry(*cluster).or_default().push(*no);
        }
        if clusters.len() < 2 {
            let is_new = !self.old_clusters.contains(clusters.keys().next()?);
            return is_new.then_some(RunEffect::NewClusterId);
        }
        let mut groups = Vec::from_iter(clusters.into_values());
        groups.sort();
        Some(RunEffect::SeveralClusters(groups))
    }

    /// Returns the running members that have restored data, by the revision of its snapshot.
    fn restored_members(&self, running: &[(MemberNo, ClusterId)]) -> BTreeMap<i64, Vec<MemberNo>> {
        let mut restored: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (no, cluster) in running {
            if let Some(restore) = self.restores.get(no).filter(|it| it.cluster == *cluster) {
                restored.entry(restore.revision).or_default().push(*no);
            }
        }
        restored
    }

    /// Says that restored data is missing, or that members were restored alone.
    fn wrong_restores(
        &self,
        state: &LabState,
        restored: &BTreeMap<i64, Vec<MemberNo>>,
    ) -> impl Iterator<Item = RunEffect> {
        let is_missing = restored.is_empty() && (self.needs_restore || self.turn.has_restored());
        let missing = is_missing.then_some(RunEffect::NoRestoredData);
        let is_alone = |no: &&MemberNo| {
            let status = state.members[*no].status.as_ref();
            self.restores[*no].first_voters == Some(1)
                && status.is_some_and(|status| status.voters.len() == 1)
                && state.members.len() > 1
        };
        let alone =
            restored.values().flatten().filter(is_alone).map(|no| RunEffect::RestoredAlone(*no));
        missing.into_iter().chain(alone)
    }

    fn begin_pause(&mut self, from_micros: u64) {
        let had_no_clients = !self.are_clients_on;
        self.pause = Some(Pause { from_micros, micros: 0, had_no_clients, has_ended: false });
    }

    fn end_pause(&mut self, now: u64, has_ended: bool) {
        let Some(pause) = self.pause.take() else { return };
        let micros = now.saturating_sub(pause.from_micros);
        if self.longest_pause.is_none_or(|longest| micros > longest.micros) {
            self.longest_pause = Some(Pause { micros, has_ended, ..pause });
        }
    }

    /// Describes the longest time without an acknowledged write.
    fn outage(&self, now_micros: u64) -> Option<DebriefLine> {
        // The last pause has no end if the clients were not stopped.
        let open = self.pause.filter(|_| self.are_clients_on);
        let open = open.map(|it| Pause { micros: now_micros.saturating_sub(it.from_micros), ..it });
        let longest = open.into_iter().chain(self.longest_pause).max_by_key(|pause| pause.micros);
        let Pause { from_micros, micros, had_no_clients, has_ended } = longest?;
        if micros < SHORT_PAUSE_MICROS {
            return Some(RunEffect::ShortPause { micros }.at(None));
        }
        let at_micros = from_micros + SHORT_PAUSE_MICROS / 2;
        Some(RunEffect::Outage { micros, has_ended, had_no_clients }.at(Some(at_micros)))
    }

    /// Names a member or a file that had newer data than the restored snapshot.
    fn better_source(&self, restored: i64) -> Option<RunEffect> {
        match (self.survivor, self.best_file.clone()) {
            (Some((revision, member)), _) if revision > restored => {
                Some(RunEffect::NewerSurvivor { member, revision, restored })
            }
            (_, Some((revision, file))) if revision > restored => {
                Some(RunEffect::NewerFile { file, revision, restored })
            }
            _ => None,
        }
    }
}

/// Returns the members that run and have reported since their start, each with its cluster.
fn running_members(state: &LabState) -> Vec<(MemberNo, ClusterId)> {
    let running = state.members.iter().filter(|(_, member)| has_current_status(member));
    running.filter_map(|(no, member)| Some((*no, member.id?.1))).collect()
}

/// Returns the file that all these members were restored from, if the lab knows it.
fn restored_file(state: &LabState, members: &[MemberNo]) -> Option<String> {
    let file_of = |no: &MemberNo| state.recovery.cluster_of(*no)?.member(*no)?.file.clone();
    let files: BTreeSet<_> = members.iter().map(file_of).collect();
    files.first().filter(|_| files.len() == 1)?.clone()
}

/// Says when the lost writes were acknowledged, if they are exactly those after the snapshot.
fn time_of_loss(state: &LabState, lost: u64, restored: i64) -> Option<DebriefLine> {
    let first = state.recovery.clusters().next()?.no;
    let missing =
        state.recovery.missing(first, DataPoint { cluster: Some(first), revision: restored });
    let (from_micros, until_micros) =
        missing.span_micros.filter(|_| missing.acknowledged == lost)?;
    Some(RunEffect::TimeOfLoss { from_micros, until_micros }.at(Some(from_micros)))
}

/// Returns whether a check has looked for lost writes, and none has doubts.
fn shows_no_loss(verdict: &Verdict) -> bool {
    let about_loss = verdict.checks.iter();
    let mut about_loss =
        about_loss.filter(|it| matches!(&*it.check, "lost_writes" | "acked_not_lost")).peekable();
    about_loss.peek().is_some() && about_loss.all(|it| it.judgement == Judgement::Valid)
}

#[cfg(test)]
mod tests {
    use lab_protocol::WorkloadSpec;

    use super::*;
    use crate::script::Script;

    fn outage(script: &Script) -> Option<String> {
        let mut debrief = Debrief::default();
        script.events.iter().for_each(|event| debrief.observe(event, &LabState::default()));
        debrief.outage(0).map(|line| line.to_string())
    }

    #[test]
    fn the_outage_is_the_longest_pause_after_the_first_step() {
        let clients = Event::WorkloadChanged { spec: WorkloadSpec::default() };
        let before =
            Script::new(1).up(&[1]).then(clients).put(1, 1, "k", "v").ok(1, 2, None).wait(60_000);
        assert_eq!(outage(&before), None);
        let short = before.step(1).put(2, 1, "k", "v").ok(2, 3, None);
        assert!(outage(&short).expect("measured").starts_with("The longest pause"));
        let long = short.put(3, 1, "k", "v").wait(12_500).ok(3, 4, None);
        assert_eq!(
            outage(&long).as_deref(),
            Some("No write of the lab's clients succeeded for 12.5 s.")
        );
    }

    #[test]
    fn only_a_source_with_newer_data_is_named() {
        let debrief = Debrief {
            survivor: Some((50, MemberNo(3))),
            best_file: Some((70, "b.db".into())),
            ..Debrief::default()
        };
        let named = |revision| debrief.better_source(revision);
        assert!(matches!(named(40), Some(RunEffect::NewerSurvivor { revision: 50, .. })));
        assert!(matches!(named(50), Some(RunEffect::NewerFile { revision: 70, .. })));
        assert_eq!(named(70), None);
    }

    #[test]
    fn a_status_from_before_the_data_was_read_does_not_undo_a_restore() {
        let (member, cluster) = (MemberNo(1), ClusterId(2));
        let mut debrief = Debrief::default();
        let restored = Event::Restored { member, cluster, revision: 40, began_at: 40 };
        let status = Box::new(lab_protocol::node_protocol::Status::default_at(0));
        let script = Script::new(1).then(restored).then(Event::Status { member, status });
        script.events.iter().for_each(|event| debrief.observe(event, &LabState::default()));
        assert_eq!(debrief.restored_members(&[(member, cluster)]), [(40, vec![member])].into());
    }
}
