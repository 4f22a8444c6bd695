//! Takes the lessons and drills of the course on the simulated lab, without a browser.

mod by_hand;
mod guessing;
mod pictures;
mod slow_motion;
mod tasks;

use std::fs;
use std::path::Path;

use lab_protocol::{Command, CommandSource, Event, Guess, Numbered, Prediction};
use lab_scenario::{Scenario, check_file};
use lab_sim::{LabSettings, Player, ScenarioLab, ScenarioRun};

/// The tests make many small, short-lived allocations, for which mimalloc is fast.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Reads the files of a folder below `scenarios`.
fn scenarios(folder: &str) -> impl Iterator<Item = Scenario> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../scenarios").join(folder);
    let paths = fs::read_dir(folder).expect("a folder").map(|entry| entry.expect("a file").path());
    paths.filter(|path| path.extension().is_some_and(|it| it == "toml")).map(|path| {
        check_file(&path, &fs::read(&path).expect("a file")).expect("no mistakes").scenario
    })
}

/// Returns a skipped answer for each question.
fn skipped(scenario: &Scenario) -> Vec<Guess> {
    let guess = Guess { prediction: Prediction::Skipped, confidence_percent: 0 };
    vec![guess; scenario.learn.as_ref().map_or(0, |learn| learn.predict.len())]
}

/// Performs a scenario up to its verdict. A person skips the questions.
fn perform(scenario: &Scenario, player: Player, seed: u64) -> (ScenarioLab, Vec<Numbered>) {
    let is_person = player == Player::Person;
    let run = ScenarioRun { name: scenario.title.clone(), scenario: scenario.clone(), player };
    let settings = LabSettings::of_scenario(scenario, seed).expect("it can be simulated");
    let mut lab = ScenarioLab::start_with(settings, run).expect("a lab");
    if is_person {
        lab.submit(CommandSource::Page, &Command::Predict { guesses: skipped(scenario) });
    }
    let mut events = Vec::new();
    loop {
        assert!(lab.result().is_none(), "{}: {:?}", scenario.title, lab.result());
        assert!(lab.now_micros() < 1_000_000_000, "`{}` does not end", scenario.title);
        lab.run_until(lab.now_micros() + 100_000);
        let known = events.len();
        events.extend(lab.take_events());
        if events[known..].iter().any(|numbered| matches!(numbered.event, Event::Judged(_))) {
            return (lab, events);
        }
    }
}

/// Number of runs of each lesson: `RAFTLAB_SEEDS`, or one.
fn seeds() -> u64 {
    std::env::var("RAFTLAB_SEEDS").map_or(1, |it| it.parse().expect("a number"))
}
