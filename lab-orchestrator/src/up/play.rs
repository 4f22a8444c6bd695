//! A lesson or drill for a person: loads it, performs it on a lab, and reads the console meanwhile.

use std::io::{self, IsTerminal as _};
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use lab_protocol::state::ScenarioSummary;
use lab_protocol::{Command, CommandSource, Guess, Prediction, Verdict};
use lab_scenario::Scenario;
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::sync::watch;

use super::console::say;
use super::options::ScenarioFile;
use crate::cli::TextOutput;
use crate::handle::LabHandle;
use crate::http::{OpenPages, ServedRun};
use crate::scenario::{BuiltIn, Play, Runner, read_built_in, read_scenario};
use crate::security::SecurityArgs;
use crate::session::connect;
use crate::supervisor::quoted;

/// Time for a page to connect, before the questions of a drill are skipped for a script.
const PAGE_DEADLINE: Duration = Duration::from_secs(10);

/// A scenario with a `[learn]`, a `[drill]`, or both.
#[derive(Clone, Debug)]
pub(super) struct LoadedScenario {
    pub(super) scenario: Scenario,
    /// The description for the page, without a result.
    pub(super) summary: ScenarioSummary,
}

impl LoadedScenario {
    /// Reads the file of the command line, and adds the options for TLS and users.
    pub(super) fn from_file(file: &ScenarioFile, security: SecurityArgs) -> Result<Self> {
        let (ScenarioFile::Drill(path) | ScenarioFile::Lesson(path)) = file;
        let read = read_scenario(path);
        let (name, mut scenario) = read.context("read the scenario")?;
        security.add_to(&mut scenario.cluster);
        match file {
            ScenarioFile::Drill(_) if scenario.drill.is_none() => bail!(
                "play {name} as a drill: it has no [drill], so it leaves nothing for you to do; \
                 `raft-lab run FILE` runs it"
            ),
            ScenarioFile::Lesson(_) if scenario.learn.is_none() => bail!(
                "take {name} as a lesson: it has no [learn], so it asks no questions; `raft-lab \
                 run FILE` runs it"
            ),
            ScenarioFile::Drill(_) | ScenarioFile::Lesson(_) => Ok(Self::new(name, scenario, path)),
        }
    }

    /// Reads a lesson or drill of the course. Returns `None` if the course has none with this name.
    pub(super) fn from_course(name: &str) -> Result<Option<Self>> {
        let Some(built_in) = BuiltIn::named(name) else { return Ok(None) };
        let scenario = read_built_in(&built_in).with_context(|| format!("read {name}"))?;
        let is_for_a_person = scenario.learn.is_some() || scenario.drill.is_some();
        Ok(is_for_a_person.then(|| Self::new(name.to_owned(), scenario, &built_in.path())))
    }

    fn new(name: String, scenario: Scenario, path: &Path) -> Self {
        let option = if scenario.drill.is_some() { "--drill" } else { "--lesson" };
        let summary = ScenarioSummary {
            name,
            title: scenario.title.clone(),
            about: scenario.about.clone(),
            real_command: format!("raft-lab up {option} {}", quoted(path)),
            result: None,
        };
        Self { scenario, summary }
    }

    /// Performs the scenario for a person, and prints its description and its result. It begins
    /// when the person has answered its questions. `judged` gets the verdict, before the task of a
    /// lesson. The lab keeps running afterwards.
    pub(super) async fn perform(
        &self,
        handle: &LabHandle,
        seed: u64,
        judged: impl FnOnce(Verdict),
    ) -> Result<()> {
        let Self { scenario, summary: ScenarioSummary { name, title, .. } } = self;
        let mut progress = |line: &str| say(line);
        let mut runner = Runner::of(connect(handle.clone()), scenario, seed, &mut progress);
        match (&scenario.drill, &scenario.learn) {
            (Some(drill), _) => {
                let heading = format!("{}  {title}", drill.id);
                say(&format!("  {}\n  {}\n", heading.trim_start(), drill.brief));
            }
            (None, Some(learn)) => say(&format!("  {title}\n  {}\n", learn.hook)),
            (None, None) => {}
        }
        if let Some(learn) = &scenario.learn {
            say("  predict on the page what will happen; then the run begins\n");
            runner = runner.with_lesson(learn.clone());
        }
        let (verdict, score) = match &scenario.drill {
            None => {
                let result = runner.perform(name, scenario, &Play::Solution);
                Box::pin(result).await.context("run the lesson")?
            }
            Some(drill) => {
                let result = runner.perform_with_person(name, scenario, drill);
                Box::pin(result).await.context("play the drill")?
            }
        };
        TextOutput::Stdout.print_verdict(&verdict);
        score.iter().for_each(|score| TextOutput::Stdout.print_score(score));
        say(match scenario.drill {
            Some(_) => "the lab keeps running; Ctrl-C ends it",
            None => "the page shows the results of your predictions; Ctrl-C ends the lab",
        });
        judged(verdict);
        Box::pin(runner.offer_task()).await.context("follow the task of the lesson")
    }
}

/// Lets a drill be played without the page.
///
/// At a terminal, it reads `hint` and `done` for the shown lab, and any line skips open questions.
/// Without a terminal, it skips the first lab's questions unless a page connects in time.
pub(super) async fn assist_without_page(
    shown: watch::Receiver<ServedRun>,
    pages: OpenPages,
    has_questions: bool,
) -> ! {
    let shown_lab = || shown.borrow().lab.clone().expect("`up` shows only labs");
    if !io::stdin().is_terminal() {
        let first = shown_lab();
        tokio::time::sleep(PAGE_DEADLINE).await;
        if !pages.has_any_connected() && skip_questions(&first).await {
            say("  no page has connected, so the questions are skipped");
        }
        drop(first);
        std::future::pending::<!>().await;
    }
    if has_questions {
        say("  press Enter to skip the questions and begin the drill");
    }
    say("  type `hint` for a hint, which costs points, and `done` when you have finished\n");
    let mut lines = BufReader::new(tokio::io::stdin()).lines();
    while let Ok(Some(line)) = lines.next_line().await {
        let lab = shown_lab();
        if skip_questions(&lab).await {
            say("  the questions are skipped");
            continue;
        }
        let command = match line.trim() {
            "hint" => Command::Hint,
            "done" => Command::FinishDrill,
            "" => continue,
            _ => {
                say("only `hint` and `done` work here; type other commands on the page or in a \
                     shell");
                continue;
            }
        };
        if let Err(refused) = lab.submit(CommandSource::Call, command).await {
            say(&format!("     {refused}"));
        }
    }
    std::future::pending().await
}

/// Skips all questions, if the lab waits for their answers. Returns whether it did.
async fn skip_questions(lab: &LabHandle) -> bool {
    let open_questions = lab.journal().with_state(|state| {
        let lesson = state.lesson.as_ref().filter(|lesson| lesson.guesses.is_none());
        lesson.map(|lesson| lesson.brief.questions.len())
    });
    let Some(count) = open_questions else { return false };
    let guesses = vec![Guess { prediction: Prediction::Skipped, confidence_percent: 0 }; count];
    lab.submit(CommandSource::Call, Command::Predict { guesses }).await.is_ok()
}
