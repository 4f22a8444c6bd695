//! Checks each finding of a debrief against the raw events. The rules use neither `lab-check` nor the
//! lab's state, and they look at the effects of commands where the debrief looks at the commands.

use std::collections::{BTreeMap, BTreeSet};

use lab_check::{
    DebriefFinding, DebriefLine, MemberVerb, PlayerDeed, RunEffect, Scorer, SeenInstead,
};
use lab_protocol::node_protocol::{ClusterId, MemberId, Role, Status};
use lab_protocol::state::LabState;
use lab_protocol::{
    Command, CommandId, CommandSource, DrillEvent, Ended, Event, Integrity, Judgement, MemberNo,
    Numbered, Process, Verdict, WorkdirEvent,
};
use lab_scenario::Scenario;

/// The parts of a debrief, in their order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Part {
    Reason,
    Action,
    Consequence,
}

const KILLED: Ended = Ended::Signal { number: 9 };

/// The times of lost writes are measured in steps of this length.
const STEP_MICROS: u64 = 100_000;

/// Returns each finding that the events do not show, and each fault in the order of the debrief.
pub(super) fn false_claims(scenario: &Scenario, events: &[Numbered]) -> Vec<String> {
    let facts = Facts::of(events);
    let lines = debrief(scenario, events, facts.verdict);
    let mut faults = Vec::new();
    let shown = events.iter().filter_map(|numbered| match &numbered.event {
        Event::Drill(DrillEvent::Debriefed { text, .. }) => Some(text.clone()),
        _ => None,
    });
    if !shown.eq(lines.iter().map(DebriefLine::to_string)) {
        faults.push(format!("the journal has another debrief than {lines:?}"));
    }
    let mut parts = Vec::new();
    for finding in lines.iter().flat_map(|line| &line.findings) {
        let (part, is_true) = match finding {
            DebriefFinding::MissedGoal { is_violated, seen, .. } => {
                (Part::Reason, facts.shows(*is_violated, seen))
            }
            DebriefFinding::Did(deed) => (Part::Action, is_done(&facts, deed)),
            DebriefFinding::Led(effect) => (Part::Consequence, is_effect(&facts, scenario, effect)),
        };
        parts.push(part);
        faults.extend((!is_true).then(|| format!("false: {finding:?}")));
    }
    let is_lost = facts.verdict.judgement != Judgement::Valid;
    if !(parts.starts_with(&[Part::Reason]) == is_lost
        && parts.contains(&Part::Action)
        && parts.is_sorted())
    {
        faults.push(format!("the order of the parts is {parts:?}"));
    }
    faults
}

/// Computes the debrief again, from the events before its first line.
fn debrief(scenario: &Scenario, events: &[Numbered], verdict: &Verdict) -> Vec<DebriefLine> {
    let mut scorer = Scorer::new(scenario, scenario.drill.as_ref().expect("a drill"));
    let mut state = LabState::default();
    for numbered in events {
        match numbered.event {
            Event::Drill(DrillEvent::Debriefed { .. }) => break,
            Event::Drill(DrillEvent::Opened) => scorer.turn_begins(&state),
            _ => {}
        }
        state.apply(numbered, false);
        scorer.observe(numbered, &state);
    }
    scorer.debrief(&state, verdict)
}

fn is_done(facts: &Facts<'_>, deed: &PlayerDeed) -> bool {
    match deed {
        PlayerDeed::Nothing { .. } => {
            // The stop of a member that is down has no effect.
            let is_process = |numbered: &Numbered| matches!(numbered.event, Event::Process { .. });
            facts.commands.len() == facts.succeeded(&["stop"])
                && (facts.commands.is_empty() || !facts.turn.iter().any(is_process))
        }
        PlayerDeed::OnMembers(verb, members) => is_done_to(facts, *verb, members),
        PlayerDeed::Saved { file } => {
            revision_of(facts.turn, file).is_some() && facts.succeeded(&["save", file]) > 0
        }
        PlayerDeed::Restored { file, directories } => {
            facts.succeeded(&["restore", file]) == *directories
        }
        PlayerDeed::SetBackups { every_millis: set } => facts.turn.iter().any(|numbered| {
            matches!(numbered.event, Event::BackupsChanged { every_millis, .. } if every_millis == *set)
        }),
        PlayerDeed::Ran { line } => facts.lines(true).any(|typed| is_quoted(typed, line)),
        PlayerDeed::More => facts.commands.len() > 8,
        PlayerDeed::Failed { count, last_line } => {
            facts.lines(false).count() == *count
                && facts.lines(false).last().is_some_and(|typed| is_quoted(typed, last_line))
        }
        // The person of this test waits for each command.
        PlayerDeed::Unfinished { .. } => false,
    }
}

fn is_done_to(facts: &Facts<'_>, verb: MemberVerb, members: &[MemberNo]) -> bool {
    match verb {
        MemberVerb::Start => {
            facts.each_became(members, |process| matches!(process, Process::Up { .. }))
        }
        MemberVerb::StartForced => {
            members.iter().all(|no| facts.succeeded(&[&no.to_string(), "--force-new-cluster"]) > 0)
        }
        MemberVerb::Stop => facts.each_became(members, |process| {
            matches!(process, Process::Down { asked: true, ended, .. } if *ended != KILLED)
        }),
        MemberVerb::Crash => facts.each_became(members, |process| {
            matches!(process, Process::Down { asked: true, ended: KILLED, .. })
        }),
        MemberVerb::Wipe => {
            // No event shows the wipe of a member that has never run.
            let have_run = members.iter().filter(|no| last_process(facts.before, **no).is_some());
            facts.each_became(&Vec::from_iter(have_run.copied()), |process| {
                matches!(process, Process::Down { wiped: true, .. })
            })
        }
        MemberVerb::AddVoter => facts.were_added(members, false),
        MemberVerb::AddLearner => facts.were_added(members, true),
        MemberVerb::Remove => facts.were_removed(members),
        MemberVerb::MakeLeader => facts
            .statuses(facts.turn)
            .any(|(no, status)| members == [no] && status.role == Role::Leader),
        // No mistake of a drill has these.
        MemberVerb::Pause | MemberVerb::Resume | MemberVerb::Promote | MemberVerb::WriteThrough => false,
    }
}

fn is_effect(facts: &Facts<'_>, scenario: &Scenario, effect: &RunEffect) -> bool {
    match effect {
        RunEffect::ShortPause { micros } => facts.is_longest_pause(*micros),
        RunEffect::Outage { micros, has_ended, had_no_clients } => {
            facts.is_longest_pause(*micros)
                && *has_ended == (facts.pauses().last() != Some(&facts.longest_pause()))
                && (!had_no_clients || facts.were_clients_off())
        }
        RunEffect::NotRunning(members) => members.iter().all(|no| !facts.runs(*no)),
        RunEffect::Exited(no) => matches!(
            last_process(facts.all, *no),
            Some(Process::Down { asked: false, ended: Ended::Exit { .. }, .. })
        ),
        RunEffect::NewClusterId => {
            let is_old = |cluster| identities(facts.before).any(|(_, _, old)| old == cluster);
            matches!(Vec::from_iter(facts.clusters().into_keys())[..], [cluster] if !is_old(cluster))
        }
        RunEffect::SeveralClusters(groups) => {
            BTreeSet::from_iter(groups.iter().cloned()) == facts.clusters().into_values().collect()
        }
        RunEffect::RestoredData { members, file, revision } => {
            let fits =
                |file: &String| revision_of(facts.all, file).is_some_and(|it| it.0 == *revision);
            let is_restored = |no: &MemberNo| facts.restored_revision(*no) == Some(*revision);
            file.iter().all(fits) && members.iter().all(|no| facts.runs(*no) && is_restored(no))
        }
        RunEffect::NoRestoredData => {
            facts.may_mention_restores(scenario)
                && facts
                    .clusters()
                    .values()
                    .flatten()
                    .all(|no| facts.restored_revision(*no).is_none())
        }
        RunEffect::RestoredAlone(no) => {
            let mut statuses = facts.statuses(facts.since_start(*no));
            facts.restored_revision(*no).is_some()
                && statuses.all(|(member, status)| member != *no || status.voters.len() <= 1)
        }
        RunEffect::LostWrites(count) => facts.has_lost(*count),
        RunEffect::TimeOfLoss { from_micros, until_micros } => {
            let dropped = facts.dropped_by_restore();
            dropped.first().is_some_and(|first| first.abs_diff(*from_micros) <= STEP_MICROS)
                && dropped.last().is_some_and(|last| last.abs_diff(*until_micros) <= STEP_MICROS)
        }
        RunEffect::NewerSurvivor { member, revision, restored } => {
            let status = facts.statuses(facts.before).filter(|(no, _)| no == member).last();
            !matches!(last_process(facts.before, *member), Some(Process::Down { wiped: true, .. }))
                && status.is_some_and(|(_, status)| status.revision.0 == *revision)
                && facts.snapshot_revision() == Some(*restored)
        }
        RunEffect::NewerFile { file, revision, restored } => {
            revision_of(facts.before, file) == Some((*revision, true))
                && facts.snapshot_revision() == Some(*restored)
        }
        RunEffect::NoLoss => facts.surely_lost() == 0,
    }
}

/// The events of a drill that a person has played.
struct Facts<'a> {
    all: &'a [Numbered],
    /// The events before the person's turn.
    before: &'a [Numbered],
    turn: &'a [Numbered],
    /// The person's commands, each with whether it succeeded.
    commands: Vec<(&'a Command, bool)>,
    /// The time and the revision of each acknowledged write of the lab's clients.
    acknowledged: Vec<(u64, i64)>,
    verdict: &'a Verdict,
}

impl<'a> Facts<'a> {
    fn of(all: &'a [Numbered]) -> Self {
        let position = |is_wanted: fn(&Event) -> bool| {
            all.iter().position(|numbered| is_wanted(&numbered.event)).expect("a whole drill")
        };
        let opened = position(|event| matches!(event, Event::Drill(DrillEvent::Opened)));
        let judging = position(|event| matches!(event, Event::Drill(DrillEvent::Judging { .. })));
        let mut commands: BTreeMap<CommandId, _> = BTreeMap::new();
        let mut starting = BTreeMap::new();
        let mut writes = BTreeSet::new();
        let mut acknowledged = Vec::new();
        let mut verdict = None;
        for Numbered { at_micros, event, .. } in all {
            match event {
                Event::Asked { command: Command::FinishDrill, .. } => {}
                Event::Asked { id, by: CommandSource::Page | CommandSource::Call, command } => {
                    commands.insert(*id, (command, true));
                }
                Event::Refused { id, .. } => _ = commands.entry(*id).and_modify(|it| it.1 = false),
                Event::Said(said) => {
                    _ = commands.entry(said.id).and_modify(|it| it.1 = said.code == 0)
                }
                Event::Workdir(WorkdirEvent::Launched { line, member, .. }) => {
                    starting.insert(*member, *line);
                }
                Event::Status { member, .. } => _ = starting.remove(member),
                Event::Process { member, process: Process::Down { ended, asked, .. } } => {
                    let has_failed = !asked && matches!(ended, Ended::Exit { code: 1.. });
                    if let Some(line) = starting.remove(member).filter(|_| has_failed) {
                        commands.entry(line).and_modify(|it| it.1 = false);
                    }
                }
                Event::Invoked { op, call, .. } if call.is_write() => _ = writes.insert(*op),
                Event::Returned { op, outcome: lab_protocol::Outcome::Ok(answer) }
                    if writes.contains(op) =>
                {
                    acknowledged.push((*at_micros, answer.revision));
                }
                Event::Judged(judged) => verdict = Some(&**judged),
                _ => {}
            }
        }
        Self {
            all,
            before: &all[..opened],
            turn: &all[opened..judging],
            commands: commands.into_values().collect(),
            acknowledged,
            verdict: verdict.expect("a verdict"),
        }
    }

    /// Returns whether a result of a check, or the terminal, shows what a reason says.
    fn shows(&self, is_violated: bool, seen: &SeenInstead) -> bool {
        match seen {
            SeenInstead::LostWrites(count) => self.has_lost(*count),
            SeenInstead::Printed { output: quoted, .. } => {
                let output = self.all.iter().rev().find_map(|numbered| match &numbered.event {
                    Event::Said(said) => {
                        Some(Vec::from_iter(said.out.split_whitespace()).join(" "))
                    }
                    _ => None,
                });
                output.is_some_and(|output| is_quoted(&output, quoted))
            }
            SeenInstead::Reason(reason) => {
                let judgement = if is_violated { Judgement::Invalid } else { Judgement::Unknown };
                let mut results = self.verdict.checks.iter();
                results.any(|it| it.judgement == judgement && it.because.contains(reason))
            }
        }
    }

    fn may_mention_restores(&self, scenario: &Scenario) -> bool {
        let drill = scenario.drill.iter();
        let steps = drill.flat_map(|drill| drill.solution.iter().chain(&drill.after));
        let mut actions = steps.flat_map(|step| &step.actions);
        actions.any(|action| action.text().contains("snapshot restore"))
            || self.succeeded(&["restore"]) > 0
            || self.snapshot_revision().is_some()
    }

    /// The person's lines that succeeded, or those that failed.
    fn lines(&self, has_succeeded: bool) -> impl Iterator<Item = &str> {
        self.commands.iter().filter_map(move |(command, result)| match command {
            Command::Type { line } if *result == has_succeeded => Some(line.as_str()),
            _ => None,
        })
    }

    /// Counts the successful lines that have all these words.
    fn succeeded(&self, words: &[&str]) -> usize {
        let has_words =
            |line: &&str| words.iter().all(|word| line.split(' ').any(|it| it == *word));
        self.lines(true).filter(has_words).count()
    }

    /// Returns whether the process of each listed member got into such a state in the turn.
    fn each_became(&self, members: &[MemberNo], is_wanted: fn(&Process) -> bool) -> bool {
        let since_turn = &self.all[self.before.len()..];
        members.iter().all(|no| {
            since_turn.iter().any(|numbered| {
                matches!(&numbered.event, Event::Process { member, process }
                    if member == no && is_wanted(process))
            })
        })
    }

    fn statuses(&self, events: &'a [Numbered]) -> impl Iterator<Item = (MemberNo, &'a Status)> {
        events.iter().filter_map(|numbered| match &numbered.event {
            Event::Status { member, status } => Some((*member, &**status)),
            _ => None,
        })
    }

    /// Returns whether the members have reported as many new voters, or learners, as are listed.
    fn were_added(&self, members: &[MemberNo], as_learners: bool) -> bool {
        let ids = |events| -> BTreeSet<MemberId> {
            let of_status = |(_, status): (_, &'a Status)| match as_learners {
                true => status.learners.iter().copied(),
                false => status.voters.iter().copied(),
            };
            self.statuses(events).flat_map(of_status).collect()
        };
        let added = ids(self.all).difference(&ids(self.before)).count();
        let is_named = |no: &MemberNo| self.succeeded(&["add", &no.to_string()]) > 0;
        added >= members.len() && members.iter().all(is_named)
    }

    /// Returns whether a member has reported voters without the old ids of these members.
    fn were_removed(&self, listed: &[MemberNo]) -> bool {
        let mut removed = identities(self.before).filter(|(no, ..)| listed.contains(no));
        removed.all(|(_, id, _)| {
            let mut statuses = self.statuses(&self.all[self.before.len()..]);
            statuses.any(|(_, status)| status.role == Role::Leader && !status.voters.contains(&id))
        })
    }

    fn runs(&self, no: MemberNo) -> bool {
        matches!(last_process(self.all, no), Some(Process::Up { .. }))
    }

    /// The events since the last start of a member.
    fn since_start(&self, no: MemberNo) -> &'a [Numbered] {
        let start = self.all.iter().rposition(|numbered| {
            matches!(numbered.event, Event::Process { member, process: Process::Up { .. } }
                if member == no)
        });
        &self.all[start.unwrap_or(self.all.len())..]
    }

    /// The running members that have reported since their start, by their clusters.
    fn clusters(&self) -> BTreeMap<ClusterId, Vec<MemberNo>> {
        let newest: BTreeMap<_, _> =
            identities(self.all).map(|(no, _, cluster)| (no, cluster)).collect();
        let mut clusters: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (no, cluster) in newest {
            if self.runs(no) && self.statuses(self.since_start(no)).any(|(member, _)| member == no)
            {
                clusters.entry(cluster).or_default().push(no);
            }
        }
        clusters
    }

    /// The revision of the snapshot that a member has reported at its last start.
    fn restored_revision(&self, no: MemberNo) -> Option<i64> {
        self.since_start(no).iter().find_map(|numbered| match numbered.event {
            Event::Restored { member, revision, .. } if member == no => Some(revision),
            _ => None,
        })
    }

    /// The revision of the snapshot in the last report of a restore.
    fn snapshot_revision(&self) -> Option<i64> {
        self.all.iter().rev().find_map(|numbered| match numbered.event {
            Event::Restored { revision, .. } => Some(revision),
            _ => None,
        })
    }

    /// The times of the writes before the last restore that its snapshot lacks.
    fn dropped_by_restore(&self) -> Vec<u64> {
        // A copy that was restored beside the cluster, and stopped, has dropped nothing.
        let is_used =
            self.clusters().values().flatten().any(|no| self.restored_revision(*no).is_some());
        let Some(snapshot) = self.snapshot_revision().filter(|_| is_used) else {
            return Vec::new();
        };
        let restored = self.all.iter().find(|numbered| {
            matches!(numbered.event, Event::Restored { revision, .. } if revision == snapshot)
        });
        let restored_micros = restored.map_or(0, |numbered| numbered.at_micros);
        let writes = self.acknowledged.iter();
        let dropped = writes.filter(|(at, revision)| *at < restored_micros && *revision > snapshot);
        dropped.map(|(at_micros, _)| *at_micros).collect()
    }

    /// Counts the writes whose revision was given to another write, or that a restore has dropped.
    fn surely_lost(&self) -> usize {
        let revisions: BTreeSet<_> =
            self.acknowledged.iter().map(|(_, revision)| revision).collect();
        (self.acknowledged.len() - revisions.len()).max(self.dropped_by_restore().len())
    }

    /// Returns whether this number of lost writes is possible, and whether the data was destroyed.
    fn has_lost(&self, count: u64) -> bool {
        let destroys = |numbered: &Numbered| match &numbered.event {
            Event::Asked { command: Command::Type { line }, .. } => line.contains(" del "),
            event => {
                matches!(event, Event::Process { process: Process::Down { wiped: true, .. }, .. })
            }
        };
        let is_destroyed = self.snapshot_revision().is_some() || self.all.iter().any(destroys);
        let possible = self.surely_lost().max(1)..=self.acknowledged.len();
        is_destroyed && possible.contains(&(count as usize))
    }

    /// The times between the first step, the acknowledged writes, and the last stop of the clients.
    fn pauses(&self) -> Vec<(u64, u64)> {
        let is_step = |numbered: &&Numbered| matches!(numbered.event, Event::Step { .. });
        let begin = self.all.iter().find(is_step).map_or(0, |numbered| numbered.at_micros);
        let after_turn = &self.all[self.before.len() + self.turn.len()..];
        let is_end = |numbered: &&Numbered| match &numbered.event {
            Event::WorkloadChanged { spec } => spec.is_idle(),
            event => matches!(event, Event::Judged(_)),
        };
        let end = after_turn.iter().find(is_end).map_or(0, |numbered| numbered.at_micros);
        let writes = self.acknowledged.iter().map(|(at_micros, _)| *at_micros);
        let writes = writes.filter(|at_micros| (begin..end).contains(at_micros));
        let times: Vec<_> = [begin].into_iter().chain(writes).chain([end]).collect();
        times.windows(2).map(|pair| (pair[0], pair[1])).collect()
    }

    fn longest_pause(&self) -> (u64, u64) {
        self.pauses().into_iter().max_by_key(|(from, until)| until - from).expect("one pause")
    }

    fn is_longest_pause(&self, micros: u64) -> bool {
        let (from, until) = self.longest_pause();
        micros.abs_diff(until - from) <= STEP_MICROS
    }

    fn were_clients_off(&self) -> bool {
        let (from, until) = self.longest_pause();
        let mut were_off = true;
        for numbered in self.all.iter().take_while(|numbered| numbered.at_micros < until) {
            if let Event::WorkloadChanged { spec } = &numbered.event {
                were_off = spec.is_idle() || were_off && numbered.at_micros > from;
            }
        }
        were_off
    }
}

fn identities(events: &[Numbered]) -> impl Iterator<Item = (MemberNo, MemberId, ClusterId)> {
    events.iter().filter_map(|numbered| match numbered.event {
        Event::Identified { member, id, cluster } => Some((member, id, cluster)),
        _ => None,
    })
}

fn last_process(events: &[Numbered], no: MemberNo) -> Option<&Process> {
    events.iter().rev().find_map(|numbered| match &numbered.event {
        Event::Process { member, process } if *member == no => Some(process),
        _ => None,
    })
}

/// Returns the revision of a file in its last report, and whether it matches its hash.
fn revision_of(events: &[Numbered], name: &str) -> Option<(i64, bool)> {
    let file = events.iter().rev().find_map(|numbered| match &numbered.event {
        Event::Snapshots(files) => files.iter().find(|file| file.name == name),
        _ => None,
    })?;
    Some((file.revision, file.integrity == Integrity::Verified))
}

/// Returns whether a quotation is this text, or its beginning with `…`.
fn is_quoted(text: &str, quotation: &str) -> bool {
    quotation.strip_suffix('…').map_or(text == quotation, |start| text.starts_with(start))
}
