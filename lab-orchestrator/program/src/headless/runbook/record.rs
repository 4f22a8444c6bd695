//! The record of a drill with a runbook: the facts that its page, its JSON and its JUnit file show.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::{Context as _, Result};
use jiff::{SignedDuration, Timestamp};
use lab_check::{Check as _, DataLoss, Loss, RecoveryTime};
use lab_protocol::recording::About;
use lab_protocol::{
    BackupVerdict, CheckResult, Event, Judgement, Numbered, THE_END, Verdict, WorkdirEvent,
};
use lab_scenario::{Scenario, Span};
use node_text::duration::rounded;
use node_text::human_bytes;
use serde::Serialize;

use super::player::{KEYS_CHECK, SCRIPT_CHECK, Turn, USERS_CHECK};
use super::{Backup, Runbook, timeline};
use crate::machine;
use lab_orchestrator::security::Security;

/// Version of [`Record`].
const VERSION: u32 = 1;

const WATCHES_CHECK: &str = "watches_see";

/// Most public runbooks lack these flags.
const WATCHES_REMEDY: &str = "restore with --bump-revision 1000000000 --mark-compacted";

/// The checks in the order of a record, each with its name there. Others follow.
const LABELS: [(&str, &str); 9] = [
    ("recovery_time", "recovery time"),
    ("data_loss", "data loss"),
    (SCRIPT_CHECK, "runbook"),
    (KEYS_CHECK, "keys"),
    ("members_equal", "same data"),
    ("voters", "members"),
    (THE_END, "one cluster"),
    (WATCHES_CHECK, "watches"),
    (USERS_CHECK, "your check"),
];

/// The record. All times of day are UTC.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Record {
    version: u32,
    pub(super) title: String,
    pub(super) judgement: Judgement,
    /// The results beside the objectives, as one sentence.
    pub(in crate::headless) summary: String,
    pub(super) began_at: String,
    pub(super) recovery_time: Measured,
    pub(super) data_loss: Measured,
    /// Number of the acknowledged writes of the drill's own clients that are lost.
    lost_writes: usize,
    pub(super) backup: Option<BackupFacts>,
    /// `None` if the drill has ended before it.
    pub(super) disaster: Option<Entry>,
    pub(super) runbook: RunbookFacts,
    pub(super) timeline: Vec<Entry>,
    pub(super) checks: Vec<LabelledCheck>,
    pub(super) setting: Setting,
}

/// A result beside its objective.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Measured {
    pub(super) objective_seconds: Option<f64>,
    /// `None` if it could not be measured.
    pub(super) seconds: Option<f64>,
    /// `None` if the drill has no such check.
    pub(super) judgement: Option<Judgement>,
    pub(super) because: String,
}

#[derive(Clone, Debug, Serialize)]
pub(super) struct BackupFacts {
    pub(super) name: String,
    /// Whether it is the user's own, and not one that the drill has taken.
    pub(super) is_users: bool,
    pub(super) taken_at: Option<String>,
    /// Whether this time is from `--taken-at`, and not from the backup.
    pub(super) is_time_stated: bool,
    /// Its age at the disaster.
    pub(super) age_seconds: Option<f64>,
    pub(super) bytes: u64,
    pub(super) keys: u64,
    pub(super) revision: i64,
    pub(super) sha256: String,
    /// Number of the values that need Kubernetes' encryption key.
    pub(super) encrypted_values: u64,
    pub(super) warnings: Vec<String>,
}

#[derive(Clone, Debug, Serialize)]
pub(super) struct RunbookFacts {
    pub(super) path: String,
    pub(super) sha256: String,
    pub(super) text: Option<String>,
    pub(super) exit_code: Option<i32>,
    /// `None` if it has not run.
    pub(super) seconds: Option<f64>,
    /// `None` if it was not recorded.
    pub(super) output: Option<Vec<Entry>>,
}

/// A text with its moment.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Entry {
    pub(super) at: String,
    /// Seconds since the disaster; negative before it.
    pub(super) seconds: f64,
    pub(super) text: String,
}

#[derive(Clone, Debug, Serialize)]
pub(super) struct LabelledCheck {
    pub(super) name: String,
    pub(super) rule: String,
    pub(super) judgement: Judgement,
    pub(super) because: String,
}

/// Versions and machine.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Setting {
    pub(super) cluster: String,
    pub(super) clients: String,
    pub(super) lab: String,
    pub(super) machine: String,
    pub(super) account: Option<String>,
    pub(super) command: String,
}

/// Turns microseconds of the run into times of day.
struct Clock {
    began: Timestamp,
    disaster_micros: u64,
}

impl Clock {
    fn at(&self, micros: u64) -> Timestamp {
        self.began + SignedDuration::from_micros(micros.cast_signed())
    }

    fn entry(&self, (micros, text): (u64, String)) -> Entry {
        let millis = (micros.cast_signed() - self.disaster_micros.cast_signed()) / 1_000;
        Entry { at: format!("{:.3}", self.at(micros)), seconds: millis as f64 / 1e3, text }
    }

    fn age_at_disaster(&self, taken_at: Timestamp) -> f64 {
        let age = self.at(self.disaster_micros).duration_since(taken_at);
        seconds(age.try_into().unwrap_or_default())
    }
}

fn seconds(time: Duration) -> f64 {
    time.as_millis() as f64 / 1e3
}

/// Returns a number of seconds in words.
pub(super) fn in_words(seconds: f64) -> String {
    rounded(Duration::from_secs_f64(seconds))
}

impl Record {
    /// Collects the facts of a run that has been judged.
    pub(in crate::headless) fn of(
        scenario: &Scenario,
        (runbook, backup, turn): (&Runbook, Option<&Backup>, &Turn),
        (events, verdict): (&[Numbered], &Verdict),
        command: &str,
    ) -> Result<Self> {
        // After the verdict the lab ends its members.
        let judged = events.iter().take_while(|it| !matches!(it.event, Event::Judged(_))).count();
        let events = &events[..judged];
        let about = events.iter().find_map(|numbered| About::of(&numbered.event));
        let about = about.context("find the first event of the run in the journal")?;
        let disaster = find_disaster(scenario, events);
        let clock = Clock {
            began: Timestamp::from_millisecond(about.wall_millis.cast_signed())?
                - SignedDuration::from_micros(events[0].at_micros.cast_signed()),
            disaster_micros: disaster.map_or(events[judged - 1].at_micros, |(at, _)| at),
        };
        let mut time = RecoveryTime::of(scenario);
        let mut loss = DataLoss::of(scenario);
        for event in events {
            time.observe(event);
            loss.observe(event);
        }
        let has_run = turn.began_micros.is_some();
        let measured = |objective: Option<Span>, found: Option<Duration>, result: CheckResult| {
            let judged = verdict.checks.iter().find(|check| check.check == result.check);
            let units = scenario.cluster.unit_lengths();
            Measured {
                objective_seconds: objective.map(|limit| seconds(limit.duration(units))),
                seconds: found.filter(|_| has_run).map(seconds),
                judgement: judged.map(|check| check.judgement),
                because: match has_run {
                    true => judged.unwrap_or(&result).because.clone(),
                    false => "the drill did not begin".into(),
                },
            }
        };
        let time_limit = scenario.checks.recovery_time.and_then(|objective| objective.within);
        let loss_limit = scenario.checks.data_loss.and_then(|objective| objective.within);
        let recovery_time = measured(time_limit, time.measured(), time.verdict());
        let data_loss = measured(loss_limit, loss.measured().and_then(Loss::span), loss.verdict());
        let timeline = timeline::entries(events, disaster, turn, &time);
        Ok(Self {
            version: VERSION,
            title: scenario.title.clone(),
            judgement: verdict.judgement,
            summary: match has_run {
                true => summary((&recovery_time, &time), (&data_loss, loss.measured()), events),
                false => "The drill did not begin.".to_owned(),
            },
            began_at: format!("{:.0}", clock.began),
            recovery_time,
            data_loss,
            lost_writes: loss.lost_writes(),
            backup: match backup {
                Some(backup) => Some(users_backup(runbook, backup, turn, &clock)),
                None => own_backup(events, turn, &clock),
            },
            disaster: disaster.map(|(at, text)| clock.entry((at, text.to_owned()))),
            runbook: runbook_facts(runbook, turn, &clock),
            timeline: timeline.into_iter().map(|entry| clock.entry(entry)).collect(),
            checks: labelled(verdict),
            setting: setting(scenario, &about, command),
        })
    }

    /// Returns a verdict with the names and the order of the record's checks.
    pub(in crate::headless) fn as_verdict(&self, name: &str) -> Verdict {
        let result = |check: &LabelledCheck| CheckResult {
            check: check.name.clone(),
            rule: check.rule.clone(),
            judgement: check.judgement,
            because: check.because.clone(),
            evidence: Vec::new(),
        };
        Verdict::of(name, self.checks.iter().map(result).collect())
    }

    /// The backup, the disaster and the runbook, each in one line.
    pub(in crate::headless) fn main_facts(&self) -> Vec<(&'static str, String)> {
        let mut facts = Vec::new();
        if let Some(backup) = &self.backup {
            let age =
                backup.age_seconds.map_or("age not known".into(), |age| in_words(age) + " old");
            let size = human_bytes(backup.bytes);
            facts.push(("backup", format!("{}: {age}, {size}, {} keys", backup.name, backup.keys)));
            facts.extend(backup.encryption().map(|text| ("encryption", text)));
        }
        facts.extend(self.disaster.iter().map(|disaster| ("disaster", disaster.text.clone())));
        facts.push(("runbook", format!("{} {}", self.runbook.path, self.runbook.end())));
        facts
    }

    /// All facts that are one number or text, by their path in the JSON.
    pub(in crate::headless) fn properties(&self) -> Vec<(String, String)> {
        fn collect(path: &str, value: &serde_json::Value, all: &mut Vec<(String, String)>) {
            match value {
                serde_json::Value::Object(fields) => {
                    for (name, value) in fields {
                        collect(format!("{path}.{name}").trim_start_matches('.'), value, all);
                    }
                }
                serde_json::Value::String(text) if !text.contains('\n') => {
                    all.push((path.into(), text.clone()))
                }
                serde_json::Value::Number(_) | serde_json::Value::Bool(_) => {
                    all.push((path.into(), value.to_string()));
                }
                _ => {}
            }
        }
        let mut all = Vec::new();
        collect("", &serde_json::to_value(self).expect("a record has an encoding"), &mut all);
        all
    }

    /// The line of time and the runbook's output as text.
    pub(in crate::headless) fn log(&self) -> String {
        let mut entries =
            Vec::from_iter(self.timeline.iter().chain(self.runbook.output.iter().flatten()));
        entries.sort_by(|one, other| one.seconds.total_cmp(&other.seconds));
        entries.iter().map(|Entry { at, text, .. }| format!("{at}  {text}\n")).collect()
    }
}

impl BackupFacts {
    /// Says what the backup needs besides itself, if anything.
    pub(super) fn encryption(&self) -> Option<String> {
        (self.encrypted_values > 0).then(|| {
            format!(
                "values that need the key in the API server's EncryptionConfiguration: {}. No backup \
                 of etcd has this key",
                self.encrypted_values
            )
        })
    }
}

impl RunbookFacts {
    /// Says how the runbook has ended.
    pub(super) fn end(&self) -> String {
        match (self.seconds.map(in_words), self.exit_code) {
            (None, _) => "did not run".to_owned(),
            (Some(time), Some(code)) => format!("ended with {code} after {time}"),
            (Some(time), None) => format!("was killed after {time}"),
        }
    }
}

/// Returns the time and the text of the step named `disaster`, or else of the last step that acts.
fn find_disaster<'a>(scenario: &Scenario, events: &'a [Numbered]) -> Option<(u64, &'a str)> {
    let acting = (1..).zip(&scenario.steps).filter(|(_, step)| !step.actions.is_empty());
    let wanted = scenario.disaster_step().or(acting.last().map(|(number, _)| number))?;
    events.iter().find_map(|numbered| match &numbered.event {
        Event::Step { number, text } if *number == wanted => {
            Some((numbered.at_micros, text.as_str()))
        }
        _ => None,
    })
}

/// Returns the members to which the clients have sent their last writes. A client stays with a member
/// that takes its connection, so it can miss a cluster that works beside it.
fn last_members(events: &[Numbered]) -> String {
    let mut of_client = BTreeMap::new();
    for numbered in events {
        if let Event::Invoked { client, member, call, .. } = &numbered.event
            && call.is_write()
        {
            of_client.insert(*client, member.to_string());
        }
    }
    Vec::from_iter(BTreeSet::from_iter(of_client.into_values())).join(", ")
}

fn summary(
    (time, outages): (&Measured, &RecoveryTime),
    (loss, kind): (&Measured, Option<Loss>),
    events: &[Numbered],
) -> String {
    let objective = |measured: &Measured| {
        measured
            .objective_seconds
            .map(|limit| format!(" (objective {})", in_words(limit)))
            .unwrap_or_default()
    };
    let recovered = match time.seconds.map(in_words) {
        Some(time) => format!("Clients could write again after {time}"),
        None if outages.open_outage().is_some() => {
            format!("Clients could not write again through {}", last_members(events))
        }
        None => "The recovery time is not known".to_owned(),
    };
    let lost = match kind {
        Some(Loss::Nothing) => "no write is lost".to_owned(),
        Some(Loss::Writes(span) | Loss::SinceBackup(Some(span))) => {
            format!("the writes of {} are lost", rounded(span))
        }
        Some(Loss::SinceBackup(None)) => {
            "all writes since a backup of unknown age are lost".to_owned()
        }
        Some(Loss::BeforeBeginning) => "the data is gone, or older than it may be".to_owned(),
        Some(Loss::Deleted) => "the keys were deleted".to_owned(),
        None => "the loss is not known".to_owned(),
    };
    format!("{recovered}{}; {lost}{}.", objective(time), objective(loss))
}

fn users_backup(runbook: &Runbook, backup: &Backup, turn: &Turn, clock: &Clock) -> BackupFacts {
    let counts = turn.key_counts.unwrap_or_default();
    BackupFacts {
        name: backup.name.clone(),
        is_users: true,
        is_time_stated: runbook.args.taken_at.is_some(),
        taken_at: backup.taken_at.map(|time| format!("{time:.0}")),
        age_seconds: backup.taken_at.map(|time| clock.age_at_disaster(time)),
        bytes: backup.bytes,
        keys: counts.keys,
        revision: counts.revision,
        sha256: backup.sha256.clone(),
        encrypted_values: counts.encrypted,
        warnings: backup.warnings.clone(),
    }
}

/// Returns the last good backup that the drill has taken before the script's turn.
fn own_backup(events: &[Numbered], turn: &Turn, clock: &Clock) -> Option<BackupFacts> {
    let newest_first = || events.iter().rev().map(|numbered| &numbered.event);
    let backup = newest_first().find_map(|event| match event {
        Event::Backup(backup) if Some(backup.at_micros) <= turn.began_micros => {
            matches!(backup.verdict, BackupVerdict::Verified).then_some(backup)
        }
        _ => None,
    })?;
    let bytes = newest_first().find_map(|event| match event {
        Event::Snapshots(files) => Some(files.iter().find(|file| file.name == backup.file)?.bytes),
        _ => None,
    })?;
    let keys = newest_first().find_map(|event| match event {
        Event::Workdir(WorkdirEvent::FileRead(file)) if file.name == backup.file => {
            Some(file.key_count)
        }
        _ => None,
    })?;
    let taken_at = clock.at(backup.at_micros);
    Some(BackupFacts {
        name: backup.file.clone(),
        is_users: false,
        is_time_stated: false,
        taken_at: Some(format!("{taken_at:.0}")),
        age_seconds: Some(clock.age_at_disaster(taken_at)),
        bytes,
        keys,
        revision: backup.revision,
        sha256: turn.own_backup_sha256.clone()?,
        encrypted_values: 0,
        warnings: Vec::new(),
    })
}

fn runbook_facts(runbook: &Runbook, turn: &Turn, clock: &Clock) -> RunbookFacts {
    let micros = turn.ended_micros.zip(turn.began_micros).map(|(ended, began)| ended - began);
    let output = turn.output.iter().map(|line| clock.entry(line.clone()));
    RunbookFacts {
        path: runbook.script.display().to_string(),
        sha256: turn.script_sha256.clone(),
        text: turn.script_text.clone(),
        exit_code: turn.exit_code,
        seconds: micros.map(Duration::from_micros).map(seconds),
        output: runbook.records_output().then(|| output.collect()),
    }
}

fn labelled(verdict: &Verdict) -> Vec<LabelledCheck> {
    let position = |check: &CheckResult| LABELS.iter().position(|(name, _)| *name == check.check);
    let mut checks = Vec::from_iter(&verdict.checks);
    checks.sort_by_key(|check| position(check).unwrap_or(LABELS.len()));
    let label = |check: &CheckResult| LabelledCheck {
        name: position(check).map_or(check.check.replace('_', " "), |at| LABELS[at].1.to_owned()),
        rule: lab_check::goal_words(check).to_owned(),
        judgement: check.judgement,
        because: match check.check == WATCHES_CHECK && check.is_violated() {
            true => format!("{}; {WATCHES_REMEDY}", check.because),
            false => check.because.clone(),
        },
    };
    checks.into_iter().map(label).collect()
}

fn setting(scenario: &Scenario, about: &About, command: &str) -> Setting {
    let tls = if Security::of(&scenario.cluster).is_plain() { "without" } else { "with" };
    let workload = scenario.workload.as_ref().map(|it| it.spec(scenario.cluster.unit_lengths()));
    let system = |name: &str| std::fs::read_to_string(format!("/proc/sys/kernel/{name}")).ok();
    let size = machine::examine(&std::env::temp_dir()).ok().map(|machine| {
        format!("{} cores, {} of memory", machine.cores, human_bytes(machine.memory_bytes))
    });
    let parts = [
        system("hostname"),
        Some(format!("{} {}", std::env::consts::OS, system("osrelease").unwrap_or_default())),
        Some(std::env::consts::ARCH.to_owned()),
        size,
    ];
    Setting {
        cluster: format!(
            "{} × {}, {tls} TLS, all on this machine",
            about.members.len(),
            about.engine
        ),
        clients: format!("{} writes a second", workload.map_or(0, |spec| spec.puts_per_second)),
        lab: format!("raft-lab {}", about.version),
        machine: Vec::from_iter(parts.iter().flatten().map(|part| part.trim())).join(", "),
        account: std::env::var("USER").or(std::env::var("LOGNAME")).ok(),
        command: command.to_owned(),
    }
}
