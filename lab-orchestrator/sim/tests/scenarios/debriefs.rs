//! A person loses each drill in several ways, and each finding of the debrief must be true.
//!
//! The person does nothing, and then makes mistakes until two of them have lost: a start of all
//! members on empty disks, the wrong solutions of the file, and the stop of a member. `claims`
//! compares the findings with the events. `RAFTLAB_DEBRIEFS=1` plays all mistakes, and prints the
//! debriefs.

mod claims;

use std::time::Duration;

use lab_check::{RunCounters, holds};
use lab_core::runner::Play;
use lab_protocol::{Command, CommandSource, DrillEvent, Event, MemberNo, Numbered, Process};
use lab_scenario::{Action, Scenario, Step, Verb};
use lab_sim::{LabSettings, Player, ScenarioLab, ScenarioRun};
use libtest_mimic::{Failed, Trial};

use crate::files::{self, FAILPOINTS, Run};
use crate::not_simulated;

/// Simulated time between two looks at the lab.
const POLL_MICROS: u64 = 20_000;

/// Number of lost runs of each drill: doing nothing, and two mistakes.
const LOSSES: usize = 3;

/// Longest wait for the condition of a step, in simulated time.
const STEP_MICROS: u64 = 3_000_000;

/// Longest wait for an event, in simulated time.
const TIMEOUT_MICROS: u64 = 120_000_000;

/// Words that report an event. A general fact is in the present tense.
const PAST_TENSE: [&str; 6] = ["was", "were", "had", "did", "ran", "happened"];

/// Returns a test for each drill.
pub(crate) fn tests() -> Vec<Trial> {
    let test = |file: String| {
        let name = file.strip_prefix("drills/")?.strip_suffix(".toml")?;
        Some(Trial::test(format!("debriefs::{name}"), move || check_drill(&file)))
    };
    files::all().into_iter().filter_map(test).collect()
}

fn check_drill(file: &str) -> Result<(), Failed> {
    let scenario = files::read(file)?;
    check_general_facts(&scenario)?;
    let nothing = Run { file: file.to_owned(), variant: None, way: Some(Play::Nothing), scenario };
    if not_simulated::listed(&nothing).is_some() {
        return Ok(());
    }
    let scenario = &nothing.scenario;
    let wrong = &scenario.drill.as_ref().ok_or("the file is no drill")?.wrong;
    // The last command of this mistake fails.
    let on_empty_disks =
        [step(&["crash all", "wipe all", "restart all", "wait 1s", "type cp none.db copy.db"])?];
    let one_stop = [step(&["stop m1"])?];
    let mut ways = vec![("nothing", &[][..]), ("empty disks", &on_empty_disks)];
    ways.extend(wrong.iter().rev().map(|wrong| (&*wrong.name, &*wrong.steps)));
    ways.push(("one stop", &one_stop));
    let prints_all = std::env::var_os("RAFTLAB_DEBRIEFS").is_some();
    let (mut losses, mut failures) = (0, Vec::new());
    for (way, steps) in ways {
        if losses == LOSSES && !prints_all {
            break;
        }
        let events = play(scenario, steps).map_err(|why| format!("{way}: {why}"))?;
        if prints_all {
            println!("\n{file}, {way}:\n  {}", texts(&events).join("\n  "));
        }
        let is_loss =
            |numbered: &Numbered| matches!(&numbered.event, Event::Scored(score) if !score.won);
        losses += usize::from(events.iter().any(is_loss));
        let false_claims = claims::false_claims(scenario, &events);
        failures.extend(false_claims.iter().map(|claim| format!("{way}: {claim}")));
    }
    if losses < LOSSES {
        failures.push(format!("only {losses} ways lose"));
    }
    if failures.is_empty() { Ok(()) } else { Err(failures.join("\n").into()) }
}

/// Checks the texts that the file has for the end of a drill. They cannot know what the player did.
fn check_general_facts(scenario: &Scenario) -> Result<(), Failed> {
    let mistakes = scenario.drill.iter().flat_map(|drill| &drill.wrong).map(|wrong| &wrong.why);
    // A question without `during` is answered after the player's turn.
    let questions = scenario.learn.iter().flat_map(|learn| &learn.predict);
    let choices = questions.filter(|question| question.during.is_none());
    let reasons = choices.flat_map(|question| &question.choices).map(|choice| &choice.why);
    for text in mistakes.chain(reasons) {
        let mut words = text.split(|letter: char| !letter.is_alphabetic());
        if text.starts_with("This is") || words.any(|word| PAST_TENSE.contains(&word)) {
            return Err(format!("write a general fact, not a report of a run: {text}").into());
        }
    }
    Ok(())
}

fn step(actions: &[&str]) -> Result<Step, Failed> {
    let actions = actions.iter().map(|action| Action::try_from((*action).to_owned()));
    Ok(Step { actions: actions.collect::<Result<_, _>>()?, ..Step::default() })
}

/// Returns the debrief, and then the texts of the file that follow it.
fn texts(events: &[Numbered]) -> Vec<String> {
    let texts_of = |numbered: &Numbered| match &numbered.event {
        Event::Drill(DrillEvent::Debriefed { text, .. }) => vec![text.clone()],
        Event::Scored(score) => score.debrief.iter().map(|text| format!("> {text}")).collect(),
        _ => Vec::new(),
    };
    events.iter().flat_map(texts_of).collect()
}

/// Plays these steps as a person, and returns all events up to the score.
fn play(scenario: &Scenario, steps: &[Step]) -> Result<Vec<Numbered>, String> {
    let _beside_others = FAILPOINTS.read();
    let mut person = Person::open(scenario)?;
    person.wait_for("the turn", |event| *event == Event::Drill(DrillEvent::Opened))?;
    for step in steps {
        person.perform(step)?;
    }
    person.send(&Command::FinishDrill)?;
    person.wait_for("the score", |event| matches!(event, Event::Scored(_)))?;
    Ok(person.events)
}

/// The player of a drill on the page.
struct Person {
    lab: ScenarioLab,
    counters: RunCounters,
    events: Vec<Numbered>,
}

impl Person {
    fn open(scenario: &Scenario) -> Result<Self, String> {
        let settings = LabSettings::of_scenario(scenario, 1).map_err(|error| error.to_string())?;
        // Without questions, the drill begins at once.
        let without_questions = Scenario { learn: None, ..scenario.clone() };
        let (name, player) = (scenario.title.clone(), Player::Person);
        let run = ScenarioRun { name, scenario: without_questions, player };
        let lab = ScenarioLab::start_with(settings, run).map_err(|error| error.to_string())?;
        Ok(Self { lab, counters: RunCounters::of(scenario), events: Vec::new() })
    }

    fn perform(&mut self, step: &Step) -> Result<(), String> {
        let since = self.counters.baseline();
        for action in &step.actions {
            if let Verb::Wait(span) = action.verb() {
                self.wait(span.duration(self.counters.unit_lengths));
            }
            for command in self.commands(action)? {
                self.send(&command)?;
            }
        }
        // A condition can hold only between two looks, so the person goes on in any case.
        let deadline = self.lab.now_micros() + STEP_MICROS;
        while let Some(condition) = &step.wait_until
            && !holds(condition, &self.counters, &since)
            && self.lab.now_micros() < deadline
        {
            self.run_for(POLL_MICROS);
        }
        if let Some(hold) = step.hold {
            self.wait(hold.duration(self.counters.unit_lengths));
        }
        Ok(())
    }

    /// Returns the commands by which a person performs an action.
    fn commands(&self, action: &Action) -> Result<Vec<Command>, String> {
        let typed = |line: String| Command::Type { line };
        let members = &self.counters.state.members;
        let each = |verb: &str, target: &str| {
            let named = members.iter().filter(|(no, member)| match target {
                "all" => true,
                "running" => !matches!(member.process, Process::Planned | Process::Down { .. }),
                name => no.to_string() == name,
            });
            named.map(|(no, _)| typed(format!("{verb} {no}"))).collect()
        };
        let words: Vec<_> = action.text().split(' ').collect();
        Ok(match (action.verb(), &*words) {
            (Verb::Wait(_), _) => Vec::new(),
            (Verb::Type { line, .. }, _) => vec![typed(line.clone())],
            (Verb::Backups(Some((every, keep))), _) => {
                let every_millis = every.duration(self.counters.unit_lengths).as_secs() * 1_000;
                vec![Command::SetBackups { every_millis, keep: *keep, verify: true }]
            }
            (_, ["restart", target]) => each("start", target),
            (_, [verb @ ("stop" | "crash" | "wipe"), target]) => each(verb, target),
            (_, ["transfer", "leadership", "to", name]) => {
                let to = members.keys().copied().filter(|no: &MemberNo| no.to_string() == *name);
                to.map(|to| Command::TransferLeadership { to }).collect()
            }
            _ => return Err(format!("teach this test to perform `{action}` as a person")),
        })
    }

    /// Submits a command and waits for its end.
    fn send(&mut self, command: &Command) -> Result<(), String> {
        let sent = self.lab.submit(CommandSource::Page, command);
        let has_ended = |event: &Event| matches!(event, Event::Done { id } | Event::Refused { id, .. } if *id == sent);
        self.wait_for(&format!("the end of {command:?}"), has_ended)
    }

    /// Waits for an event that the person has not seen yet.
    fn wait_for(&mut self, what: &str, is_wanted: impl Fn(&Event) -> bool) -> Result<(), String> {
        let deadline = self.lab.now_micros() + TIMEOUT_MICROS;
        while self.lab.now_micros() < deadline {
            let seen = self.events.len();
            self.run_for(POLL_MICROS);
            if self.events[seen..].iter().any(|numbered| is_wanted(&numbered.event)) {
                return Ok(());
            }
        }
        Err(format!("{what} did not come in time"))
    }

    fn wait(&mut self, time: Duration) {
        self.run_for(u64::try_from(time.as_micros()).expect("a short time"));
    }

    fn run_for(&mut self, micros: u64) {
        self.lab.run_until(self.lab.now_micros() + micros);
        for numbered in self.lab.take_events() {
            // Messages are most of the events, and no claim depends on them.
            if !matches!(numbered.event, Event::Message(_) | Event::Traffic { .. }) {
                self.counters.observe(&numbered);
                self.events.push(numbered);
            }
        }
    }
}
