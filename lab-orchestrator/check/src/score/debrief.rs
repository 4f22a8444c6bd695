//! The debrief of a drill: sentences about this run, each with the moment that shows it.
//!
//! It says how long no write succeeded, where the data of the final cluster came from, which writes
//! were lost, and where they still were. A sentence is left out if the events do not show it.

use std::collections::{BTreeMap, BTreeSet};

use lab_protocol::node_protocol::ClusterId;
use lab_protocol::{
    DrillEvent, Event, Integrity, Judgement, MemberNo, Numbered, OpId, Process, Verdict,
};
use lab_state::{LabState, Standing};

/// Longest time without a write that is not called an outage.
const SHORT_PAUSE_MICROS: u64 = 1_000_000;

/// A sentence, and the moment that shows it in microseconds of the run.
type Sentence = (String, Option<u64>);

/// Collects the facts of a debrief.
#[derive(Clone, Debug, Default)]
pub(super) struct Debrief {
    open_writes: BTreeSet<OpId>,
    /// The time since the last acknowledged write; `None` before the first step and after the end.
    pause: Option<Pause>,
    longest_pause: Option<Pause>,
    has_begun: bool,
    /// The person has finished, so the next stop of the clients ends the measurement.
    is_judged: bool,
    are_clients_off: bool,
    /// For each member and cluster, the revision of its snapshot and the time of its first report.
    restores: BTreeMap<(MemberNo, ClusterId), (i64, u64)>,
    /// The member with a disk and the highest revision when the person's turn began.
    survivor: Option<(i64, MemberNo)>,
    /// The undamaged snapshot with the highest revision at that time.
    best_file: Option<(i64, String)>,
    turn_micros: u64,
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
    pub(super) fn observe(&mut self, numbered: &Numbered) {
        let now = numbered.at_micros;
        match &numbered.event {
            Event::Step { .. } if !self.has_begun => {
                self.has_begun = true;
                self.begin_pause(now);
            }
            Event::Drill(DrillEvent::Judging { .. }) => self.is_judged = true,
            Event::WorkloadChanged { spec } => {
                self.are_clients_off = spec.is_idle();
                if self.are_clients_off && self.is_judged {
                    self.end_pause(now, false);
                } else if let Some(pause) = &mut self.pause {
                    pause.had_no_clients |= self.are_clients_off;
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
                let restore = self.restores.entry((*member, *cluster)).or_insert((*revision, now));
                if restore.0 != *revision {
                    *restore = (*revision, now);
                }
            }
            _ => {}
        }
    }

    /// Records the data that the person could still use.
    pub(super) fn turn_begins(&mut self, state: &LabState) {
        let first = state.recovery.clusters().next();
        let with_disk = first.iter().flat_map(|it| &it.members).filter(|member| !member.wiped);
        self.survivor = with_disk.map(|member| (member.revision, member.no)).max();
        let files = state.snapshots.iter().filter(|file| file.integrity == Integrity::Verified);
        self.best_file = files.map(|file| (file.revision, file.name.clone())).max();
        self.turn_micros = state.at_micros;
    }

    /// Returns the sentences. `lost` is the number of lost writes.
    pub(super) fn sentences(
        &self,
        state: &LabState,
        verdict: &Verdict,
        lost: u64,
    ) -> Vec<Sentence> {
        let running =
            state.members.iter().filter(|(_, it)| matches!(it.process, Process::Up { .. }));
        let running: Vec<_> = running.filter_map(|(no, it)| Some((*no, it.id?.1))).collect();
        let restores: BTreeMap<_, _> =
            running.iter().filter_map(|member| self.restores.get(member).copied()).collect();
        let clusters: BTreeSet<_> = running.iter().map(|(_, cluster)| *cluster).collect();
        // The revision of the snapshot, if all members were restored from the same one.
        let restored = restores.keys().next().copied();
        let restored = restored.filter(|_| restores.len() == 1 && clusters.len() == 1);
        let mut sentences: Vec<_> = self.outage().into_iter().collect();
        sentences.push(origin(state, &clusters, &restores));
        if verdict.judgement != Judgement::Valid {
            sentences.extend(mistakes(state).into_iter().map(|text| (text, None)));
        }
        if lost > 0 {
            sentences.push(loss(state, lost, restored));
            sentences.extend(restored.and_then(|revision| self.better_source(revision)));
        } else if state.leader().is_some() && shows_no_loss(verdict) {
            sentences.push(("The lab's clients lost no acknowledged write.".to_owned(), None));
        }
        sentences
    }

    fn begin_pause(&mut self, from_micros: u64) {
        let had_no_clients = self.are_clients_off;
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
    fn outage(&self) -> Option<Sentence> {
        let Pause { from_micros, micros, had_no_clients, has_ended } = self.longest_pause?;
        let time = duration(micros);
        let mut text = match (micros < SHORT_PAUSE_MICROS, has_ended) {
            (true, _) => return Some((format!("The longest pause of writes was {time}."), None)),
            (false, true) => format!("No write succeeded for {time}."),
            (false, false) => format!("No write succeeded in the last {time} of the drill."),
        };
        if had_no_clients {
            text.push_str(" The clients were switched off for a part of this time.");
        }
        Some((text, Some(from_micros + SHORT_PAUSE_MICROS / 2)))
    }

    /// Names a member or a file that had newer data than the restored snapshot.
    fn better_source(&self, restored: i64) -> Option<Sentence> {
        let text = match (&self.survivor, &self.best_file) {
            (Some((revision, member)), _) if *revision > restored => format!(
                "When your turn began, {member} still had its disk, with revision {revision}. The \
                 restored snapshot had only revision {restored}."
            ),
            (_, Some((revision, file))) if *revision > restored => format!(
                "The file {file} was undamaged and had revision {revision}. The restored snapshot \
                 had only revision {restored}."
            ),
            _ => return None,
        };
        Some((text, Some(self.turn_micros)))
    }
}

/// Names the mistakes that the members show at the end.
fn mistakes(state: &LabState) -> Vec<String> {
    let mut texts = Vec::new();
    let mut running = 0;
    for (no, member) in state.current_members() {
        let (Process::Up { .. }, Some((_, cluster)), Some(status)) =
            (&member.process, member.id, &member.status)
        else {
            continue;
        };
        running += usize::from(member.standing == Standing::Voter);
        if status.voters.len() == 1 && state.restored.contains_key(&cluster) {
            texts.push(format!("{no} was restored as a cluster of one. Each restore needs `--initial-cluster` with all members."));
        } else if member.standing == Standing::Elsewhere {
            texts.push(format!(
                "{no} runs with the id of another cluster, so the others refuse its messages."
            ));
        }
    }
    let voters = state.configuration.voters.len();
    if (1..voters).contains(&running) {
        texts.push(format!("Only {running} of the {voters} voters ran at the end. Start the others, or replace them."));
    }
    texts
}

/// Says where the data of the running members came from. `restores` has the revision of each
/// restored snapshot, with a time of its restore.
fn origin(
    state: &LabState,
    clusters: &BTreeSet<ClusterId>,
    restores: &BTreeMap<i64, u64>,
) -> Sentence {
    let first = state.recovery.clusters().next().map(|record| record.cluster);
    let revisions: Vec<_> = restores.keys().copied().collect();
    let text = match (clusters.len(), &*revisions) {
        (0, _) => "No member ran at the end.".to_owned(),
        (count @ 2.., _) => format!("The running members belong to {count} different clusters."),
        (_, [oldest, .., newest]) => format!(
            "The members were restored from different snapshots, with revisions {oldest} and \
             {newest}."
        ),
        (_, [revision]) => match restored_file(state, *revision) {
            Some(file) => {
                format!("The cluster was restored from {file}, with revision {revision}.")
            }
            None => format!("The cluster was restored from a snapshot with revision {revision}."),
        },
        (_, []) if clusters.first() == first.as_ref() => {
            "The running members have the cluster id of the start. They were not restored."
                .to_owned()
        }
        (_, []) => "The running members form a new cluster. They were not restored.".to_owned(),
    };
    (text, restores.values().max().copied())
}

/// Returns the file with this revision that the newest successful restore command named.
fn restored_file(state: &LabState, revision: i64) -> Option<&str> {
    let lines = state.terminal.lines().rev();
    lines.filter_map(|line| line.arguments_of(["snapshot", "restore"])).flatten().find_map(|word| {
        let file = state.snapshots.iter().find(|it| it.name == word && it.revision == revision)?;
        Some(file.name.as_str())
    })
}

/// Says how many writes were lost, and when they were acknowledged.
fn loss(state: &LabState, lost: u64, restored: Option<i64>) -> Sentence {
    let mut text = match lost {
        1 => "One acknowledged write was lost.".to_owned(),
        lost => format!("{lost} acknowledged writes were lost."),
    };
    let first = state.recovery.clusters().next().zip(restored);
    let missing =
        first.map(|(first, revision)| state.recovery.writes_after(first.cluster, revision));
    // With another count, the lost writes are not exactly those after the snapshot.
    let span = missing.filter(|missing| missing.count == lost).and_then(|it| it.span_micros);
    if let Some((from, until)) = span {
        let (from, until) = (duration(from), duration(until));
        text = format!(
            "{text} The clients got these acknowledgements between {from} and {until} of the run, \
             after the last write in the snapshot."
        );
    }
    (text, span.map(|(from, _)| from))
}

/// Returns whether a check has looked for lost writes, and none has doubts.
fn shows_no_loss(verdict: &Verdict) -> bool {
    let about_loss = verdict.checks.iter();
    let mut about_loss =
        about_loss.filter(|it| matches!(&*it.check, "lost_writes" | "acked_not_lost")).peekable();
    about_loss.peek().is_some() && about_loss.all(|it| it.judgement == Judgement::Valid)
}

/// Formats a time: `250 ms`, `12.5 s`, `3 min 20 s`.
fn duration(micros: u64) -> String {
    match micros / 1_000_000 {
        0 => format!("{} ms", micros / 1_000),
        seconds @ 1..60 => format!("{seconds}.{} s", micros % 1_000_000 / 100_000),
        seconds => format!("{} min {} s", seconds / 60, seconds % 60),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::script::Script;

    fn outage(script: &Script) -> Option<String> {
        let mut debrief = Debrief::default();
        script.events.iter().for_each(|event| debrief.observe(event));
        debrief.outage().map(|(text, _)| text)
    }

    #[test]
    fn the_outage_is_the_longest_pause_after_the_first_step() {
        let before = Script::new(1).up(&[1]).put(1, 1, "k", "v").ok(1, 2, None).wait(60_000);
        assert_eq!(outage(&before), None);
        let short = before.step(1).put(2, 1, "k", "v").ok(2, 3, None);
        assert!(outage(&short).expect("measured").starts_with("The longest pause"));
        let long = short.put(3, 1, "k", "v").wait(12_500).ok(3, 4, None);
        assert_eq!(outage(&long).as_deref(), Some("No write succeeded for 12.5 s."));
    }

    #[test]
    fn only_a_source_with_newer_data_is_named() {
        let debrief = Debrief {
            survivor: Some((50, MemberNo(3))),
            best_file: Some((70, "b.db".into())),
            ..Debrief::default()
        };
        let named = |revision| debrief.better_source(revision).map(|(text, _)| text);
        assert!(named(40).expect("m3").contains("m3 still had its disk, with revision 50"));
        assert!(named(50).expect("the file").contains("b.db was undamaged"));
        assert_eq!(named(70), None);
    }
}
