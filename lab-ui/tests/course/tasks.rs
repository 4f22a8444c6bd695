//! The tasks of the lessons.

use std::collections::BTreeSet;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};

use lab_protocol::{Command, CommandSource, Judgement, LessonDetail, Process};
use lab_scenario::Scenario;
use lab_sim::{Player, ScenarioLab};
use lab_ui::model::moves::{Offer, offers};

use crate::{perform, scenarios, seeds};

/// Number of moves in a random game, and the seconds after each.
const RANDOM_MOVES: u64 = 8;
const SECONDS_OF_MOVE: u32 = 4;

fn with_task() -> impl Iterator<Item = Scenario> {
    scenarios("lessons").filter(|it| it.learn.iter().any(|learn| learn.task.is_some()))
}

/// Runs the lab until the task is solved, for at most so many simulated seconds.
fn is_solved_within(lab: &mut ScenarioLab, seconds: u32) -> bool {
    (0..seconds * 10).any(|_| {
        lab.run_until(lab.now_micros() + 100_000);
        let task = LessonDetail::task(&lab.state().lesson_details);
        task.is_some_and(|task| task.judgement == Judgement::Valid)
    })
}

#[test]
fn each_task_is_solved_by_its_solution_and_not_by_waiting_or_by_crashing_everything() {
    assert!(
        with_task().count() * 2 >= scenarios("lessons").count(),
        "half of the lessons have a task"
    );
    let mut wrong = Vec::new();
    for scenario in with_task() {
        let (mut lab, _) = perform(&scenario, Player::Person, 2);
        let by_waiting = is_solved_within(&mut lab, 20);
        lab.submit(CommandSource::Page, &Command::Hint);
        let by_solution = is_solved_within(&mut lab, 20);

        let (mut lab, _) = perform(&scenario, Player::Person, 2);
        lab.run_until(lab.now_micros() + 1_000_000);
        for member in Vec::from_iter(lab.state().members.keys().copied()) {
            lab.submit(CommandSource::Page, &Command::Crash { member });
        }
        let by_crashes = is_solved_within(&mut lab, 20);
        if by_waiting || by_crashes || !by_solution {
            wrong.push((scenario.title, by_waiting, by_crashes));
        }
    }
    assert!(wrong.is_empty(), "title, solved by waiting, solved by crashes: {wrong:?}");
}

#[test]
fn a_task_can_be_solved_after_a_forbidden_move() {
    let forbids_a_restart = |scenario: &Scenario| {
        let mut tasks = scenario.learn.iter().flat_map(|learn| &learn.task);
        tasks.any(|task| task.say == "Change the leader without ending a process.")
    };
    let scenario = with_task().find(forbids_a_restart).expect("a lesson with this task");
    for is_shown in [false, true] {
        let (mut lab, _) = perform(&scenario, Player::Person, 2);
        lab.run_until(lab.now_micros() + 1_000_000);
        let member = lab.state().leader().expect("a leader");
        for wrong in [Command::Crash { member }, Command::UndoFaults] {
            lab.submit(CommandSource::Page, &wrong);
            assert!(!is_solved_within(&mut lab, 10));
        }
        let right =
            if is_shown { Command::Hint } else { Command::TransferLeadership { to: member } };
        lab.submit(CommandSource::Page, &right);
        assert!(is_solved_within(&mut lab, 20), "{right:?}");
    }
}

/// Plays random moves of the picture. If they win, returns them with the members at that moment.
fn random_win(scenario: &Scenario, seed: u64) -> Option<String> {
    let (mut lab, _) = perform(scenario, Player::Person, 2);
    lab.run_until(lab.now_micros() + 1_000_000);
    let mut played = Vec::new();
    for number in 0..RANDOM_MOVES {
        let mut offers = offers(lab.state());
        assert!(number > 0 || !offers.is_empty(), "`{}` offers no move", scenario.title);
        let random = BuildHasherDefault::<DefaultHasher>::default().hash_one((seed, number));
        let Offer { named, commands } =
            offers.swap_remove((random as usize).checked_rem(offers.len())?);
        played.push(named.text);
        commands.iter().for_each(|command| _ = lab.submit(CommandSource::Page, command));
        if is_solved_within(&mut lab, SECONDS_OF_MOVE) {
            let members = lab.state().members.values();
            let runs =
                |process: &Process| matches!(process, Process::Up { .. } | Process::Paused { .. });
            assert!(members.clone().any(|it| runs(&it.process)), "{}: {played:?}", scenario.title);
            return Some(format!(
                "{}; then the leader is {:?}",
                played.join(", "),
                lab.state().leader()
            ));
        }
    }
    None
}

/// `RAFTLAB_SEEDS=100` plays more games, and `--nocapture` prints the ways that win. Compare these with
/// the words of a new task.
#[test]
fn no_random_game_wins_with_a_dead_cluster() {
    for scenario in with_task() {
        let ways = BTreeSet::from_iter((0..seeds()).filter_map(|seed| random_win(&scenario, seed)));
        println!("{}: {} ways", scenario.title, ways.len());
        ways.iter().for_each(|way| println!("  {way}"));
    }
}
