//! A puzzle for one page. The page names all moves so far, and gets the view after them.

use std::path::Path;

use lab_protocol::state::puzzle::PuzzleView;
use lab_scenario::{Move, Puzzle, Scenario, check_text};

use crate::game::{Game, Rule};
use crate::twins;

/// Maximum size of a puzzle's file. An address can contain the whole file.
const MAX_FILE_BYTES: usize = 32 * 1024;

/// A game, with the view after each of its moves. So an undo is shown without a simulation.
pub struct PuzzleSession {
    scenario: Scenario,
    moves: Vec<Move>,
    /// One more than there are moves.
    views: Vec<PuzzleView>,
    /// The game after all moves; `None` after an undo.
    game: Option<Game>,
}

impl PuzzleSession {
    /// Reads the file of a puzzle, and starts a game.
    ///
    /// # Errors
    /// The mistakes of the file.
    pub fn open(file: &[u8]) -> Result<Self, String> {
        if file.len() > MAX_FILE_BYTES {
            return Err("The file of a puzzle has at most 32 KiB.".into());
        }
        // The browser downloads this code, so it has no decoder for other encodings.
        let text = str::from_utf8(file).map_err(|_| "Save the file of a puzzle as UTF-8.")?;
        let scenario = check_text(Path::new("puzzle"), text).map_err(|it| it.to_string())?.scenario;
        let game = Game::start(&scenario, Rule::Off)?;
        let Puzzle { rule, goal, hints, solution, explain, further, .. } =
            scenario.puzzle.clone().expect("the game has started");
        let view = PuzzleView {
            title: scenario.title.clone(),
            about: scenario.about.clone(),
            rule,
            goal,
            hints,
            fewest: solution.len(),
            explanation: [vec![explain], further].concat(),
            ..PuzzleView::default()
        };
        Ok(Self {
            scenario,
            moves: Vec::new(),
            views: vec![updated(view, &game)],
            game: Some(game),
        })
    }

    /// Returns the view after these moves, which commas separate. It stops before a wrong move.
    pub fn show(&mut self, moves: &str) -> PuzzleView {
        let wanted: Vec<Option<Move>> =
            moves.split(',').filter(|it| !it.trim().is_empty()).map(|it| it.parse().ok()).collect();
        let kept = self
            .moves
            .iter()
            .zip(&wanted)
            .take_while(|(old, new)| new.as_ref() == Some(old))
            .count();
        if kept < self.moves.len() {
            self.moves.truncate(kept);
            self.views.truncate(kept + 1);
            self.game = None;
        }
        let problem = wanted.into_iter().skip(kept).find_map(|one| self.play(one).err());
        PuzzleView { problem: problem.unwrap_or_default(), ..self.views[self.moves.len()].clone() }
    }

    /// Does the slow work that [`Self::show`] has left: the game after an undo, and the twin after
    /// a win. Returns the view if it has changed.
    pub fn catch_up(&mut self) -> Option<PuzzleView> {
        self.game();
        let view = self
            .views
            .last_mut()
            .filter(|it| !it.harm.is_empty() && !it.rule.is_empty() && it.twin.is_none())?;
        view.twin = Some(twins::first_difference(&self.scenario, &self.moves)?);
        Some(view.clone())
    }

    fn game(&mut self) -> &mut Game {
        self.game.get_or_insert_with(|| {
            let mut game = Game::start(&self.scenario, Rule::Off).expect("it has started before");
            self.moves.iter().for_each(|one| _ = game.play(one));
            game
        })
    }

    fn play(&mut self, one: Option<Move>) -> Result<(), String> {
        let (mut view, number) = (self.views[self.moves.len()].clone(), self.moves.len() + 1);
        if number > Puzzle::MAX_MOVES {
            return Err(format!(
                "A game has at most {} moves. Undo some, or start over.",
                Puzzle::MAX_MOVES
            ));
        }
        let game = self.game();
        let one = one.filter(|one| view.harm.is_empty() && game.offers().contains(one));
        let one = one.ok_or(format!(
            "Move {number} of this address is not possible, so the game stops before it."
        ))?;
        view.moves.push(game.name(&one));
        view.frames = game.play_slowly(&one).unwrap_or_default();
        let view = updated(view, game);
        self.views.push(view);
        self.moves.push(one);
        Ok(())
    }
}

fn updated(view: PuzzleView, game: &Game) -> PuzzleView {
    let mut board = game.board();
    let harm = match game.harm() {
        None => String::new(),
        Some(violated) => {
            Game::mark_harm(&mut board);
            match game.puzzle.harm.is_empty() {
                true => format!("The check found: {}.", violated.because),
                false => game.puzzle.harm.clone(),
            }
        }
    };
    let offers =
        game.offers().iter().filter(|_| harm.is_empty()).map(|one| game.name(one)).collect();
    PuzzleView { harm, offers, board, ..view }
}
