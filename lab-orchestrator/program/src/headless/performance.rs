//! One run of one scenario: a lab of its own, the recording, the verdict and the report.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use lab_protocol::recording::About;
use lab_protocol::{CheckResult, Judgement, Numbered, Score, Verdict};
use lab_scenario::{Scenario, Span, Variant};

use super::Report;
use super::junit::{JUnitFile, JUnitRun};
use super::programs::ProgramArgs;
use super::runbook::{self, Backup, Record, Runbook};
use super::saved_command::without_own_arguments;
use crate::headless::second_client::{self, Calls};
use lab_orchestrator::cli::{NodeChoice, Signalled, signalled};
use lab_orchestrator::engine::{Engine, EngineError, EngineName};
use lab_orchestrator::lab::{Lab, LabPlan};
use lab_orchestrator::record::{self, Recorder};
use lab_orchestrator::report::{self, Figures, HISTORY_FILE, Page, REPORT_FILE};
use lab_orchestrator::scenario::{Play, Runner, plan, read_bytes};
use lab_orchestrator::security::{ROOT, Security, credentials};
use lab_orchestrator::session::{connect, failed_start};
use lab_orchestrator::supervisor::quoted;

/// Largest recording of a run, bytes.
const RECORDING_BYTES: u64 = 512 * 1024 * 1024;

/// File in a run's folder with the scenario that was performed.
pub(super) const SCENARIO_FILE: &str = "scenario.toml";

/// File in a run's folder with the name of the variant that was performed.
pub(super) const VARIANT_FILE: &str = "variant";

/// File in a run's folder with the command that performs the same again.
const COMMAND_FILE: &str = "command";

/// File in a run's folder with its record as JUnit XML.
const JUNIT_FILE: &str = "report.xml";

/// Why a puzzle is not played with some flags.
const ONLY_SIMULATED: &str =
    "a puzzle has simulated members; leave out --engine, --node and --without-faults";

/// Locked while a lab starts, so that parallel runs choose their ports one after the other.
static START_LOCK: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());

/// One run of one scenario.
#[derive(Clone, Debug)]
pub(super) struct Performance {
    pub(super) file: PathBuf,
    /// Name of the file, and of the variant.
    pub(super) name: String,
    pub(super) variant: Option<String>,
    /// The scenario with the changes of the variant.
    pub(super) scenario: Scenario,
    pub(super) play: Play,
    /// The user's script that solves the drill. `play` then only has its name.
    pub(super) runbook: Option<Runbook>,
    pub(super) programs: ProgramArgs,
    pub(super) seed: u64,
    /// The user's time limit for waits.
    pub(super) within: Option<Span>,
    /// Whether the scenario is performed without its faults.
    pub(super) without_faults: bool,
    /// Whether a second client writes beside the lab.
    pub(super) second_client: bool,
    /// `None` unless `raft-lab test` performs it.
    pub(super) test: Option<TestSource>,
}

/// The origin of a run of `raft-lab test`.
#[derive(Clone, Debug)]
pub(super) struct TestSource {
    /// The text of the situation.
    pub(super) text: Vec<u8>,
    /// The command that performs it again.
    pub(super) command: String,
}

/// Returns a scenario in each of its variants, with names; unchanged if it has none.
pub(super) fn variants(name: &str, scenario: &Scenario) -> Vec<(String, Option<String>, Scenario)> {
    if scenario.variants.is_empty() {
        return vec![(name.to_owned(), None, scenario.clone())];
    }
    let with_names = |variant: &Variant| {
        let variant_name = &variant.name;
        let full_name = format!("{name} [{variant_name}]");
        (full_name, Some(variant_name.clone()), scenario.with(variant))
    };
    scenario.variants.iter().map(with_names).collect()
}

/// Lists the runs that each file asks for. If a file is wrong, nothing is performed: all wrong
/// files are in the error, and in the JUnit file.
///
/// # Errors
/// A file cannot be read, or does not have what was asked for.
pub(super) fn all_runs(
    files: &[PathBuf],
    junit: &JUnitFile,
    runs_of: impl Fn(&Path) -> Result<Vec<Performance>>,
) -> Result<Vec<Performance>> {
    let (mut all, mut wrong) = (Vec::new(), Vec::new());
    for file in files {
        match runs_of(file) {
            Ok(runs) => all.extend(runs),
            Err(error) => wrong.push((file, format!("{error:#}"))),
        }
    }
    if wrong.is_empty() {
        return Ok(all);
    }
    let unread: Vec<_> = wrong.iter().map(|(file, why)| JUnitRun::Unread { file, why }).collect();
    junit.write(&unread).context("write the reports as JUnit's XML")?;
    let wrong: Vec<_> = wrong.into_iter().map(|(_, why)| why).collect();
    anyhow::bail!(wrong.join("\nfailed to "))
}

impl Performance {
    /// The scenario's name, and in a drill the solution.
    pub(super) fn label(&self) -> String {
        match &self.scenario.drill {
            Some(_) => format!("{} by {}", self.name, self.play),
            None => self.name.clone(),
        }
    }

    /// Plays the solution of a puzzle. Its members are always simulated. Blocks.
    pub(super) fn perform_puzzle(&self, say: &mut dyn FnMut(&str)) -> Report {
        let (began, title) = (Instant::now(), self.scenario.title.clone());
        let verdict = lab_puzzle::perform(&self.name, &self.scenario, say);
        let seconds = began.elapsed().as_secs_f64();
        Report {
            title,
            play: None,
            seed: self.seed,
            seconds,
            run: None,
            verdict,
            score: None,
            record: None,
        }
    }

    /// Performs the scenario in a lab of its own, and records the run.
    ///
    /// # Errors
    /// The lab failed; or [`Signalled`].
    pub(super) async fn perform(
        &self,
        node: &NodeChoice,
        runs: &Path,
        say: &mut (dyn FnMut(&str) + Send),
    ) -> Result<Report> {
        let Self { file, name, scenario, play, seed, second_client, .. } = self;
        let (began, seed) = (Instant::now(), *seed);
        if scenario.puzzle.is_some() {
            if node.engine == EngineName::Etcd || node.node.is_some() || self.without_faults {
                return Ok(report_without_run(name, scenario, seed, ONLY_SIMULATED.into()));
            }
            let (puzzle, mut lines) = (self.clone(), Vec::new());
            let played = tokio::task::spawn_blocking(move || {
                (puzzle.perform_puzzle(&mut |line| lines.push(line.to_owned())), lines)
            });
            let (report, lines) = played.await.context("play the puzzle")?;
            lines.iter().for_each(|line| say(line));
            return Ok(report);
        }
        let programs = self.programs.plans(file, scenario, self.within)?;
        let mut plan = LabPlan { programs, ..plan(node, scenario, seed)? };
        if let Some(why) = why_unsuitable(&plan, scenario).await.context("start the lab")? {
            return Ok(report_without_run(name, scenario, seed, why));
        }
        let backup = match &self.runbook {
            Some(runbook) => tokio::select! {
                backup = Box::pin(Backup::copy(runbook, &mut plan)) => backup?,
                () = signalled() => return Err(Signalled.into()),
            },
            None => None,
        };
        let member_program = plan.node.clone();
        let hold_back = plan.hold_back.clone();
        let start_guard = START_LOCK.lock().await;
        let lab = Lab::start(plan).await.context("start the lab")?;
        drop(start_guard);
        let handle = lab.handle().clone();
        let run = runs.join(format!("{}-{}", file_name(name), run_name(&lab).await));
        let recorder = Recorder::start(handle.journal(), &run, RECORDING_BYTES)
            .with_context(|| format!("record the run in {}", run.display()))?;
        let command = self.save_sources(node, &run)?;
        let mut runner = Runner::of(connect(handle.clone()), scenario, seed, &mut *say);
        runner.within = self.within.map(|span| span.duration(scenario.cluster.unit_lengths()));
        runner.only_declarations_judge = self.test.is_some();
        if self.without_faults {
            // Its waits are expected to run out.
            runner.preparation_limit = Duration::ZERO;
        }
        let played = Box::pin(async {
            // The runner's memory is free again before the recording is read.
            let mut runner = runner;
            let Some(runbook) = &self.runbook else {
                let performed = runner.perform(name, scenario, play).await;
                let (verdict, score) = performed.context("perform the scenario")?;
                return Ok((verdict, score, None));
            };
            let members = (&lab, member_program.as_path());
            let given = (runbook, backup.as_ref());
            let performed =
                runbook::perform(&mut runner, members, (name, scenario), given, &run).await;
            performed.map(|(verdict, score, turn)| (verdict, score, Some(turn)))
        });
        let performed = async {
            tokio::select! {
                verdict = played => verdict,
                exit = failed_start(&handle, &hold_back) => {
                    Err(anyhow::anyhow!(exit.full_description()).context("start the members"))
                }
                () = signalled() => Err(Signalled.into()),
            }
        };
        let verdict = if *second_client {
            let only_the_lab = &scenario.only_the_lab;
            let journal = handle.journal();
            let root = credentials(lab.certificates(), ROOT);
            let both =
                second_client::with_second_client(journal, root, seed, only_the_lab, performed);
            let (verdict, Calls { sent, answered }) = both.await;
            say(&format!("     the second client made {sent} calls, {answered} were answered"));
            verdict
        } else {
            performed.await
        };
        let keeps_outputs = self.runbook.as_ref().is_none_or(Runbook::records_output);
        if keeps_outputs && record::save_outputs(&handle, &run).is_err() {
            say("     the members' output could not be saved");
        }
        lab.shutdown().await;
        recorder.finish().await.context("record the run")?;
        // The journal's memory is needed for the recording.
        drop(handle);
        let say_output = |say: &mut (dyn FnMut(&str) + Send)| {
            if !scenario.programs.is_empty() {
                say(&format!(
                    "     the programs' output: {}",
                    run.join(report::PROGRAMS_FILE).display()
                ));
                say(&format!(
                    "     the programs' calls: {}",
                    run.join(report::CALLS_FILE).display()
                ));
            }
        };
        if verdict.is_err()
            && let Ok(recording) = record::read(&run)
            && report::program_output(&recording.events, &BTreeSet::new(), &run).is_ok()
        {
            say_output(say);
        }
        let (verdict, score, turn) = verdict?;
        record::save_verdict(&verdict, &run).context("save the verdict")?;
        let recording = record::read(&run).context("read the recording")?;
        let judged = (&verdict, score.as_ref());
        let page = write_report(&run, &scenario.title, &recording.events, judged)?;
        let record = self.runbook.as_ref().zip(turn.as_ref()).map(|(runbook, turn)| {
            let given = (runbook, backup.as_ref(), turn);
            let command = self.command_for_files(&command);
            Record::of(scenario, given, (&recording.events, &verdict), &command).map(Box::new)
        });
        let record = record.transpose()?;
        say(&format!("     seed {seed}, recorded in {}", run.display()));
        say(&format!("     report: {}", page.display()));
        say_output(say);
        if run.join(runbook::OUTPUT_FILE).exists() {
            say(&format!("     the script's output: {}", run.join(runbook::OUTPUT_FILE).display()));
        }
        say(&format!("     again: {command}"));
        let seconds = began.elapsed().as_secs_f64();
        let play = scenario.drill.as_ref().map(|_| play.to_string());
        let title = scenario.title.clone();
        let report =
            Report { title, play, seed, seconds, run: Some(run.clone()), verdict, score, record };
        if let Some(record) = &report.record {
            runbook::write_record(record, &run)?;
            let outcome = report.verdict.judgement.into();
            let suite = JUnitRun::Judged { name: &self.label(), report: &report, outcome };
            JUnitFile::prepare(Some(&run.join(JUNIT_FILE)))?.write(&[suite])?;
        }
        Ok(report)
    }

    /// Saves the scenario and the command in the run's folder, because the file may be edited during the
    /// run. Returns the command.
    fn save_sources(&self, node: &NodeChoice, run: &Path) -> Result<String> {
        let (mut text, command) = match self.test.clone() {
            Some(TestSource { text, command }) => (text, command),
            None => (
                read_bytes(&self.file).context("read the scenario")?.1,
                command_to_repeat(self, node),
            ),
        };
        if self.runbook.as_ref().is_some_and(Runbook::changes_scenario) {
            // `raft-lab check` needs the objectives of the command line too.
            let mut changed = self.scenario.clone();
            changed.steps.iter_mut().for_each(|step| step.only.clear());
            changed.expectations.iter_mut().for_each(|expectation| expectation.only.clear());
            text = toml::to_string(&changed).context("write the scenario")?.into_bytes();
        }
        std::fs::write(run.join(SCENARIO_FILE), text).context("save the scenario with the run")?;
        if let Some(variant) = &self.variant {
            std::fs::write(run.join(VARIANT_FILE), variant).context("save the variant's name")?;
        }
        std::fs::write(run.join(COMMAND_FILE), self.command_for_files(&command))
            .context("save the command with the run")?;
        Ok(command)
    }

    /// Returns the command as the files of a run may have it.
    fn command_for_files(&self, command: &str) -> String {
        match self.programs.has_own_command() {
            true => without_own_arguments(command),
            false => command.to_owned(),
        }
    }
}

/// Returns the command that performs a scenario again with the same choices.
pub(super) fn command_to_repeat(performance: &Performance, node: &NodeChoice) -> String {
    let Performance { file, name: _, variant, scenario, play, seed, .. } = performance;
    let NodeChoice { engine, etcd, node, node_args } = node;
    let mut words: Vec<OsString> = vec!["raft-lab".into()];
    let command = if performance.runbook.is_some() { "drill" } else { "run" };
    words.extend([command.into(), file.into(), "--seed".into(), seed.to_string().into()]);
    words.extend(variant.iter().flat_map(|variant| ["--variant".into(), variant.into()]));
    if performance.without_faults {
        words.push("--without-faults".into());
    } else if let Some(runbook) = &performance.runbook {
        words.extend(runbook.words().into_iter().map(OsString::from));
    } else if scenario.drill.is_some() {
        words.extend(["--play".into(), play.to_string().into()]);
    }
    if *engine == EngineName::Etcd {
        words.extend(["--engine".into(), "etcd".into(), "--etcd".into(), etcd.into()]);
    }
    words.extend(node.iter().flat_map(|node| ["--node".into(), node.into()]));
    words.extend(node_args.iter().flat_map(|argument| ["--node-arg".into(), argument.into()]));
    match Security::of(&scenario.cluster) {
        Security::Plain => {}
        Security::Tls => words.push("--tls".into()),
        Security::Users => words.push("--users".into()),
    }
    if performance.second_client {
        words.push("--second-client".into());
    }
    words.extend(
        performance.within.iter().flat_map(|span| ["--within".into(), span.to_string().into()]),
    );
    words.extend(performance.programs.words().map(OsString::from));
    let words: Vec<_> = words.iter().map(|word| quoted(Path::new(word))).collect();
    words.join(" ")
}

/// Returns a name without characters that are unusual in file names: `N-04-no-pre-vote`.
fn file_name(name: &str) -> String {
    let words = name.split(|letter: char| !letter.is_ascii_alphanumeric());
    words.filter(|word| !word.is_empty()).collect::<Vec<_>>().join("-")
}

/// Reads the name of the run from the first event.
async fn run_name(lab: &Lab) -> String {
    // The event is there as soon as the lab has started; without it there is nothing to record.
    lab.handle().journal().follow(0).ready().await.ok();
    lab.handle().journal().with_state(|state| state.run.clone())
}

/// Writes the clients' history and the report into a run's folder; returns the path of the report.
pub(super) fn write_report(
    run: &Path,
    title: &str,
    events: &[Numbered],
    (verdict, score): (&Verdict, Option<&Score>),
) -> Result<PathBuf> {
    report::write_history(events, &run.join(HISTORY_FILE)).context("write the clients' history")?;
    let about = events.iter().rev().find_map(|numbered| About::of(&numbered.event));
    let about = about.context("find the first event of the run in the journal")?;
    let figures = Figures::of(events);
    let figures = &figures;
    // Recordings of earlier versions do not have this file.
    let command = std::fs::read_to_string(run.join(COMMAND_FILE)).ok();
    let command = command.as_deref();
    let evidence = verdict.checks.iter().flat_map(|check| &check.evidence).copied().collect();
    let output =
        report::program_output(events, &evidence, run).context("save the programs' output")?;
    let more = output.as_slice();
    let page = Page { title, run, command, about: &about, verdict, score, figures, more };
    let path = run.join(REPORT_FILE);
    std::fs::write(&path, report::page(page))
        .with_context(|| format!("write {}", path.display()))?;
    Ok(path)
}

/// Returns why the chosen program cannot run this scenario; `None` if it can.
///
/// # Errors
/// The program does not exist, or is not etcd.
async fn why_unsuitable(
    plan: &LabPlan,
    scenario: &Scenario,
) -> Result<Option<String>, EngineError> {
    let Engine::Etcd(etcd) = Engine::new(plan.engine, &plan.node, Vec::new())? else {
        return Ok(None);
    };
    etcd.check_identity().await?;
    let cluster = &scenario.cluster;
    let millis = |span: Span| span.millis(cluster.unit_lengths());
    let (election, heartbeat) = (millis(cluster.election_timeout), millis(cluster.heartbeat));
    if let Some(why) = excluded_from_etcd(scenario) {
        return Ok(Some(why));
    }
    if election < 5 * heartbeat {
        return Ok(Some(format!(
            "etcd wants an election timeout of five heartbeats at least, not {election} ms with \
             heartbeats every {heartbeat} ms"
        )));
    }
    let flag = etcd.unknown_flag(&plan.node_args).await;
    let version = etcd.version().await;
    Ok(flag.map(|flag| format!("{version} has no flag {flag}")))
}

/// Returns the reason that the scenario's own file gives for not performing it on real etcd.
pub(super) fn excluded_from_etcd(scenario: &Scenario) -> Option<String> {
    match (&scenario.not_on_etcd, &scenario.cluster.bug) {
        (Some(why), _) => Some(format!("the scenario is not for real etcd: {why}")),
        (None, Some(bug)) => Some(format!("real etcd cannot have the bug `{bug}` planted in it")),
        (None, None) => scenario.puzzle.as_ref().map(|_| ONLY_SIMULATED.into()),
    }
}

/// Returns the report of a scenario for which no lab was started.
pub(super) fn report_without_run(
    name: &str,
    scenario: &Scenario,
    seed: u64,
    why: String,
) -> Report {
    let result = CheckResult {
        check: "the engine".to_owned(),
        rule: "the members can be as the scenario wants them".to_owned(),
        judgement: Judgement::Unknown,
        because: why,
        evidence: Vec::new(),
    };
    Report {
        title: scenario.title.clone(),
        play: None,
        seed,
        seconds: 0.0,
        run: None,
        verdict: Verdict::of(name, vec![result]),
        score: None,
        record: None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_of_a_run_repeats_it() {
        let drill = "title = 't'\nabout = 'a'\n[[step]]\nsay = 's'\n[drill]\nid = 'D-1'\n\
                     brief = 'b'\ndebrief = 'd'\nsolution = []";
        let scenario = toml::from_str(drill).expect("a scenario");
        let mut performance = Performance {
            programs: ProgramArgs::default(),
            file: "my files/a.toml".into(),
            name: "a [slow disk]".into(),
            variant: Some("slow disk".into()),
            scenario,
            play: Play::Nothing,
            runbook: None,
            seed: 7,
            within: None,
            without_faults: false,
            second_client: true,
            test: None,
        };
        let mut node = NodeChoice {
            engine: EngineName::RaftNode,
            etcd: "etcd".into(),
            node: None,
            node_args: vec!["--break".into()],
        };
        assert_eq!(
            command_to_repeat(&performance, &node),
            "raft-lab run 'my files/a.toml' --seed 7 --variant 'slow disk' --play nothing \
             --node-arg --break --second-client"
        );
        node = NodeChoice { engine: EngineName::Etcd, node_args: Vec::new(), ..node };
        (performance.without_faults, performance.second_client) = (true, false);
        assert_eq!(
            command_to_repeat(&performance, &node),
            "raft-lab run 'my files/a.toml' --seed 7 --variant 'slow disk' --without-faults \
             --engine etcd --etcd etcd"
        );
    }
}
