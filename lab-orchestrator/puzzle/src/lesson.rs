//! Plays a lesson of the first track. `book/src/authors.md` describes its file.
//!
//! A lesson has scenes, and each scene is a new game with every rule on. A step describes the cluster
//! as it is, and then offers one move. So the pictures come from the members, and the file has only
//! words and moves.

use std::collections::BTreeSet;

use lab_protocol::state::puzzle::{Choice, LessonStep, LessonView};
use lab_scenario::{ClusterSettings, Move, MoveKind, Puzzle, Scenario, Span};
use serde::Deserialize;

use crate::game::{Beginning, FIRST_TERM, Game, Group, Rule, Sign};

/// Maximum number of moves and steps in a file.
const MAX_LENGTH: usize = 200;
/// The highest term with which a scene can begin. Each term costs an election.
const MAX_FIRST_TERM: u64 = 9;
/// Twice the usual time between heartbeats, so that a timer visibly runs down between two of them.
const HEARTBEAT: Span = Span::Millis(200);

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct LessonFile {
    /// Name of the puzzle that ends the lesson.
    #[serde(default)]
    puzzle: String,
    #[serde(rename = "scene")]
    scenes: Vec<Scene>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Scene {
    members: u8,
    /// Selects the lengths of the timers.
    #[serde(default)]
    seed: u8,
    /// The term in which m1 leads before the setup.
    term: Option<u64>,
    /// The moves before the first step. Before them m1 leads, and every member has `x = 0`.
    #[serde(default)]
    setup: Vec<Move>,
    #[serde(rename = "step")]
    steps: Vec<Step>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Step {
    say: String,
    /// The parts of the picture that are drawn from this step on.
    #[serde(default)]
    shows: Vec<Sign>,
    /// The groups of members that get an outline.
    #[serde(default)]
    groups: Vec<Group>,
    /// The numbers of the entries that get a frame, in all logs.
    #[serde(default)]
    entries: Vec<usize>,
    #[serde(default)]
    ask: String,
    #[serde(default)]
    choices: Vec<Choice>,
    /// The reader's move, and the moves that follow it by themselves.
    #[serde(default, rename = "do")]
    moves: Vec<Move>,
}

/// Plays all steps of a lesson's file.
///
/// # Errors
/// A mistake in the file, or a move that is not possible.
pub fn play_lesson(file: &[u8]) -> Result<LessonView, String> {
    let LessonFile { puzzle, scenes } =
        toml::from_slice(file).map_err(|error| error.to_string())?;
    let length = |scene: &Scene| scene.steps.len() + scene.setup.len() + scene.moves().count();
    if scenes.iter().map(|scene| length(scene).max(1)).sum::<usize>() > MAX_LENGTH {
        return Err(format!("a lesson has at most {MAX_LENGTH} steps and moves"));
    }
    let mut signs = BTreeSet::new();
    let mut steps = Vec::new();
    for scene in &scenes {
        scene.play(&mut signs, &mut steps)?;
    }
    Ok(LessonView { steps, puzzle, problem: String::new() })
}

impl Scene {
    fn moves(&self) -> impl Iterator<Item = &Move> {
        self.steps.iter().flat_map(|step| &step.moves)
    }

    /// Starts the game, with the signs that its first step shows.
    fn start(&self, signs: &BTreeSet<Sign>) -> Result<Game, String> {
        let is_wrong = |one: &&Move| {
            one.members.len() != one.kind.members()
                || one.members.iter().any(|member| member.0 > self.members)
        };
        if !(1..=5).contains(&self.members) {
            return Err("a scene has 1 to 5 members".into());
        }
        let term = self.term.unwrap_or(FIRST_TERM);
        if !(FIRST_TERM..=MAX_FIRST_TERM).contains(&term) {
            return Err(format!("a scene begins in term {FIRST_TERM} to {MAX_FIRST_TERM}"));
        }
        if let Some(one) = self.setup.iter().chain(self.moves()).find(is_wrong) {
            return Err(format!("`{one}` does not name members of its scene"));
        }
        let scenario = Scenario {
            cluster: ClusterSettings {
                members: self.members,
                heartbeat: HEARTBEAT,
                // This check waits for time to pass.
                strict_reconfig_check: false,
                ..ClusterSettings::default()
            },
            puzzle: Some(Puzzle { moves: self.moves().cloned().collect(), ..Puzzle::default() }),
            ..Scenario::default()
        };
        let mut game =
            Game::before_setup(&scenario, Rule::On, Beginning { seed: self.seed, term })?;
        game.signs = signs
            .iter()
            .chain(self.steps.iter().take(1).flat_map(|it| &it.shows))
            .copied()
            .collect();
        match self.setup.iter().find(|one| !game.play(one)) {
            Some(one) => Err(format!("in `setup`: {}", refusal(&game, one))),
            None => Ok(game),
        }
    }

    /// Appends the steps of this scene, and adds their signs to those of the earlier ones.
    fn play(&self, signs: &mut BTreeSet<Sign>, steps: &mut Vec<LessonStep>) -> Result<(), String> {
        let mut game = self.start(signs)?;
        let mut frames = Vec::new();
        for step in &self.steps {
            let number = steps.len() + 1;
            signs.extend(&step.shows);
            game.signs.clone_from(signs);
            let mut board = game.board();
            // The text of the step takes the place of the story.
            board.story.clear();
            game.mark(&mut board, &step.groups, &step.entries)
                .map_err(|why| format!("step {number}: {why}"))?;
            steps.push(LessonStep {
                say: step.say.clone(),
                frames: std::mem::take(&mut frames),
                board,
                offer: step.moves.first().map(|one| game.name(one)),
                ask: step.ask.clone(),
                choices: step.choices.clone(),
            });
            for one in &step.moves {
                let played = game.play_slowly(one);
                frames.extend(
                    played.ok_or_else(|| format!("step {number}: {}", refusal(&game, one)))?,
                );
            }
        }
        Ok(())
    }
}

/// Describes a move that is not possible.
fn refusal(game: &Game, one: &Move) -> String {
    match one.kind == MoveKind::Timeout && game.shows_timers() {
        true => format!(
            "`{one}` is not possible: this timer does not end first; another `seed` draws other timers"
        ),
        false => format!("`{one}` is not possible"),
    }
}
