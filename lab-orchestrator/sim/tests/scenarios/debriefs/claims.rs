//! Checks each sentence of a debrief against the raw events. It uses neither `lab-check` nor the
//! lab's state, and it looks at the effects of commands where the debrief looks at the commands.
//!
//! A sentence of an unknown form counts as false, so each new sentence needs a rule here.

use std::collections::{BTreeMap, BTreeSet};

use lab_protocol::node_protocol::{ClusterId, MemberId, Role, Status};
use lab_protocol::{
    Command, CommandId, CommandSource, DrillEvent, Ended, Event, Integrity, Judgement, MemberNo,
    Numbered, Process, Verdict,
};
use lab_scenario::Scenario;

/// The parts of a debrief, in their order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Part {
    Reason,
    Action,
    Consequence,
}

/// Decides by the events whether a sentence is true. It gets the values of the sentence's `{}`.
type Rule = fn(&Facts<'_>, &[&str]) -> bool;

const REASONS: [(&str, Rule); 2] = [
    ("You missed the goal “{}”: {}.", |facts, values| {
        facts.shows(Judgement::Invalid, values[1])
    }),
    ("The lab could not confirm the goal “{}”: {}.", |facts, values| {
        facts.shows(Judgement::Unknown, values[1])
    }),
];

const ACTIONS: [(&str, Rule); 18] = [
    ("You changed nothing.", |facts, _| {
        // The stop of a member that is down has no effect.
        let is_process = |numbered: &Numbered| matches!(numbered.event, Event::Process { .. });
        facts.commands.len() == facts.succeeded(&["stop"])
            && (facts.commands.is_empty() || !facts.turn.iter().any(is_process))
    }),
    ("You started {} with `{}`.", |facts, values| facts.succeeded(&[values[0], values[1]]) > 0),
    ("You started {}.", |facts, values| {
        // A member with wrong flags can exit before it is up.
        facts.each_became(values[0], |process| {
            matches!(process, Process::Up { .. } | Process::Down { asked: false, .. })
        })
    }),
    ("You stopped {}.", |facts, values| {
        facts.each_became(values[0], |process| {
            matches!(process, Process::Down { asked: true, ended, .. } if *ended != KILLED)
        })
    }),
    ("You killed {}.", |facts, values| {
        facts.each_became(values[0], |process| {
            matches!(process, Process::Down { asked: true, ended: KILLED, .. })
        })
    }),
    ("You wiped {}.", |facts, values| {
        // No event shows the wipe of a member that has never run.
        let mut have_run =
            members(values[0]).into_iter().filter(|no| last_process(facts.before, *no).is_some());
        have_run.all(|no| {
            facts.each_became(&no.to_string(), |process| {
                matches!(process, Process::Down { wiped: true, .. })
            })
        })
    }),
    ("You added {} with a vote.", |facts, values| facts.were_added(values[0], false)),
    ("You added {} without a vote.", |facts, values| facts.were_added(values[0], true)),
    ("You removed {} from the cluster.", |facts, values| facts.were_removed(values[0])),
    ("You transferred the leadership to {}.", |facts, values| {
        facts
            .statuses(facts.turn)
            .any(|(no, status)| members(values[0]) == [no] && status.role == Role::Leader)
    }),
    ("You saved the snapshot {}.", |facts, values| {
        revision_of(facts.turn, values[0]).is_some() && facts.succeeded(&["save", values[0]]) > 0
    }),
    ("You restored one data directory from {}.", |facts, values| {
        facts.succeeded(&["restore", values[0]]) == 1
    }),
    ("You restored {} data directories from {}.", |facts, values| {
        facts.succeeded(&["restore", values[1]]).to_string() == values[0]
    }),
    ("You set the interval of backups to {}.", |facts, values| {
        facts.turn.iter().any(|numbered| {
            matches!(numbered.event, Event::BackupsChanged { every_millis, .. }
                if is_about(values[0], every_millis * 1_000))
        })
    }),
    ("You ran `{}`.", |facts, values| facts.lines(true).any(|line| is_quoted(line, values[0]))),
    ("More commands followed.", |facts, _| facts.commands.len() > 8),
    (
        "Your command `{}` failed.",
        |facts, values| matches!(Vec::from_iter(facts.lines(false))[..], [line] if is_quoted(line, values[0])),
    ),
    ("{} of your commands failed, the last was `{}`.", |facts, values| {
        facts.lines(false).count().to_string() == values[0]
            && facts.lines(false).last().is_some_and(|line| is_quoted(line, values[1]))
    }),
];

const CONSEQUENCES: [(&str, Rule); 21] = [
    ("The longest pause of writes was {}.", |facts, values| facts.is_longest_pause(values[0])),
    ("No write of the lab's clients succeeded for {}.", |facts, values| {
        facts.is_longest_pause(values[0])
    }),
    ("No write of the lab's clients succeeded in the last {} of the drill.", |facts, values| {
        facts.pauses().last().is_some_and(|(from, until)| is_about(values[0], until - from))
    }),
    ("The clients were switched off for a part of this time.", |facts, _| facts.were_clients_off()),
    ("Not running at the end: {}.", |facts, values| {
        members(values[0]).iter().all(|no| !facts.runs(*no))
    }),
    ("{} exited by itself.", |facts, values| {
        let process = last_process(facts.all, members(values[0])[0]);
        matches!(process, Some(Process::Down { asked: false, ended: Ended::Exit { .. }, .. }))
    }),
    ("`logs {}` shows its last lines.", |_, _| true),
    ("The running members have a new cluster id.", |facts, _| {
        let is_old = |cluster| identities(facts.before).any(|(_, _, old)| old == cluster);
        matches!(Vec::from_iter(facts.clusters().into_keys())[..], [cluster] if !is_old(cluster))
    }),
    ("The running members belong to {} different clusters: {}.", |facts, values| {
        let groups: BTreeSet<_> = values[1].split("; ").map(members).collect();
        groups.len().to_string() == values[0] && groups == facts.clusters().into_values().collect()
    }),
    ("The data of {} comes from a restore of {}, with revision {}.", |facts, values| {
        revision_of(facts.all, values[1])
            .is_some_and(|(revision, _)| revision.to_string() == values[2])
            && facts.have_restored_data(values[0], values[2])
    }),
    ("The data of {} comes from a snapshot with revision {}.", |facts, values| {
        facts.have_restored_data(values[0], values[1])
    }),
    ("No running member has restored data.", |facts, _| {
        facts.clusters().values().flatten().all(|no| facts.restored_revision(*no).is_none())
    }),
    ("{} was restored as a cluster of one.", |facts, values| {
        let no = members(values[0])[0];
        let mut statuses = facts.statuses(facts.since_start(no));
        facts.restored_revision(no).is_some()
            && statuses.all(|(member, status)| member != no || status.voters.len() <= 1)
    }),
    ("Each restore needs `--initial-cluster` with all members.", |_, _| true),
    ("One acknowledged write was lost.", |facts, _| facts.has_lost("1")),
    ("{} acknowledged writes were lost.", |facts, values| facts.has_lost(values[0])),
    (
        "The lost writes were acknowledged between {} and {} of the run, after the last write \
         in the snapshot.",
        |facts, values| {
            let dropped = facts.dropped_by_restore();
            dropped.first().is_some_and(|first| is_near(values[0], *first, 0.1))
                && dropped.last().is_some_and(|last| is_near(values[1], *last, 0.1))
        },
    ),
    ("When your turn began, {} still had its disk, with revision {}.", |facts, values| {
        let no = members(values[0])[0];
        let status = facts.statuses(facts.before).filter(|(member, _)| *member == no).last();
        !matches!(last_process(facts.before, no), Some(Process::Down { wiped: true, .. }))
            && status.is_some_and(|(_, status)| status.revision.0.to_string() == values[1])
    }),
    ("The file {} was undamaged and had revision {}.", |facts, values| {
        revision_of(facts.before, values[0])
            .is_some_and(|(revision, is_sound)| is_sound && revision.to_string() == values[1])
    }),
    ("The restored snapshot had only revision {}.", |facts, values| {
        facts.snapshot_revision().is_some_and(|revision| revision.to_string() == values[0])
    }),
    ("The lab's clients lost no acknowledged write.", |facts, _| facts.surely_lost() == 0),
];

const KILLED: Ended = Ended::Signal { number: 9 };

/// Returns each sentence that the events do not show, and each fault in the order of the debrief.
pub(super) fn false_claims(scenario: &Scenario, events: &[Numbered]) -> Vec<String> {
    let facts = Facts::of(events);
    let mut faults = Vec::new();
    let mut parts = Vec::new();
    for sentence in sentences(events) {
        let rules = [
            (Part::Reason, &REASONS[..]),
            (Part::Action, &ACTIONS),
            (Part::Consequence, &CONSEQUENCES),
        ];
        let judged = rules.into_iter().find_map(|(part, rules)| {
            let judge = |(form, rule): &(&str, Rule)| Some(rule(&facts, &values(form, &sentence)?));
            Some((part, rules.iter().find_map(judge)?))
        });
        match judged {
            Some((part, true)) => parts.push(part),
            Some((_, false)) => faults.push(format!("false: {sentence}")),
            None => faults.push(format!("no rule checks: {sentence}")),
        }
        if sentence.contains("restor") && !facts.may_mention_restores(scenario) {
            faults.push(format!("no restore took place, and none was needed: {sentence}"));
        }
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

/// Returns the sentences of the debrief. A reason counts as one sentence.
fn sentences(events: &[Numbered]) -> Vec<String> {
    let mut sentences = Vec::new();
    for numbered in events {
        match &numbered.event {
            Event::Drill(DrillEvent::Debriefed { text, .. }) if text.contains("the goal “") => {
                sentences.push(text.clone());
            }
            Event::Drill(DrillEvent::Debriefed { text, .. }) => {
                sentences.extend(text.split_inclusive(". ").map(|part| part.trim().to_owned()));
            }
            _ => {}
        }
    }
    sentences
}

/// Returns the texts that stand for the `{}` of a form, if the sentence has this form.
fn values<'a>(form: &str, sentence: &'a str) -> Option<Vec<&'a str>> {
    let literals: Vec<_> = form.split("{}").collect();
    let [first, inner @ .., last] = &literals[..] else { return (form == sentence).then(Vec::new) };
    let mut rest = sentence.strip_prefix(first)?.strip_suffix(last)?;
    let mut values = Vec::new();
    for literal in inner {
        let (value, after) = rest.split_once(literal)?;
        values.push(value);
        rest = after;
    }
    values.push(rest);
    Some(values)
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
        let mut writes = BTreeSet::new();
        let mut acknowledged = Vec::new();
        let mut verdict = None;
        for Numbered { at_micros, event, .. } in all {
            match event {
                Event::Asked { command: Command::FinishDrill, .. } => {}
                Event::Asked { id, by: CommandSource::Page, command } => {
                    commands.insert(*id, (command, true));
                }
                Event::Refused { id, .. } => _ = commands.entry(*id).and_modify(|it| it.1 = false),
                Event::Said(said) => {
                    _ = commands.entry(said.id).and_modify(|it| it.1 = said.code == 0)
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

    /// Returns whether a result with this judgement, or the terminal, shows what a reason says.
    fn shows(&self, judgement: Judgement, seen: &str) -> bool {
        if let Some(lost) = values("{} acknowledged writes were lost", seen) {
            return self.has_lost(lost[0]);
        }
        if let Some(printed) = values("`{}` printed {}", seen) {
            let output = self.all.iter().rev().find_map(|numbered| match &numbered.event {
                Event::Said(said) => Some(Vec::from_iter(said.out.split_whitespace()).join(" ")),
                _ => None,
            });
            let quoted = if printed[1] == "nothing" { "" } else { printed[1].trim_matches('`') };
            return output.is_some_and(|output| is_quoted(&output, quoted));
        }
        let mut results = self.verdict.checks.iter();
        results.any(|result| result.judgement == judgement && result.because.contains(seen))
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
    fn each_became(&self, list: &str, is_wanted: fn(&Process) -> bool) -> bool {
        let since_turn = &self.all[self.before.len()..];
        members(list).iter().all(|no| {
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
    fn were_added(&self, list: &str, as_learners: bool) -> bool {
        let ids = |events| -> BTreeSet<MemberId> {
            let of_status = |(_, status): (_, &'a Status)| match as_learners {
                true => status.learners.iter().copied(),
                false => status.voters.iter().copied(),
            };
            self.statuses(events).flat_map(of_status).collect()
        };
        let added = ids(self.all).difference(&ids(self.before)).count();
        let is_named = |no: &MemberNo| self.succeeded(&["add", &no.to_string()]) > 0;
        added >= members(list).len() && members(list).iter().all(is_named)
    }

    /// Returns whether a member has reported voters without the old ids of these members.
    fn were_removed(&self, list: &str) -> bool {
        let listed = members(list);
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

    fn have_restored_data(&self, list: &str, revision: &str) -> bool {
        let is_restored = |no: &MemberNo| self.restored_revision(*no) == revision.parse().ok();
        members(list).iter().all(|no| self.runs(*no) && is_restored(no))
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
        let Some(snapshot) = self.snapshot_revision() else { return Vec::new() };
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
    fn has_lost(&self, count: &str) -> bool {
        let destroys = |numbered: &Numbered| match &numbered.event {
            Event::Asked { command: Command::Type { line }, .. } => line.contains(" del "),
            event => {
                matches!(event, Event::Process { process: Process::Down { wiped: true, .. }, .. })
            }
        };
        let is_destroyed = self.snapshot_revision().is_some() || self.all.iter().any(destroys);
        let possible = self.surely_lost().max(1)..=self.acknowledged.len();
        is_destroyed && count.parse().is_ok_and(|count| possible.contains(&count))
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

    fn is_longest_pause(&self, time: &str) -> bool {
        let (from, until) = self.longest_pause();
        is_about(time, until - from)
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

/// Parses a list such as `m1, m2 and m3`.
fn members(list: &str) -> Vec<MemberNo> {
    let names = list.split([',', ' ']).filter(|word| !["", "and"].contains(word));
    let number = |name: &str| name.strip_prefix('m')?.parse().ok();
    names.map(|name| MemberNo(number(name).expect("the name of a member"))).collect()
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

/// Returns whether a time such as `12.5 s` or `3 min 20 s` is this time, up to its rounding.
fn is_about(time: &str, micros: u64) -> bool {
    is_near(time, micros, 0.0)
}

/// The same for a time that was measured in steps of this length.
fn is_near(time: &str, micros: u64, step_seconds: f64) -> bool {
    let number = |text: &str| text.parse::<f64>().expect("a number");
    let (seconds, tolerance) = match Vec::from_iter(time.split(' '))[..] {
        [millis, "ms"] => (number(millis) / 1e3, 0.002),
        [seconds, "s"] => (number(seconds), 0.1),
        [minutes, "min", seconds, "s"] => (number(minutes) * 60.0 + number(seconds), 1.0),
        _ => return false,
    };
    (seconds - micros as f64 / 1e6).abs() <= tolerance + step_seconds
}
