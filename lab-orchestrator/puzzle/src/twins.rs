//! Plays the same moves with the rule off and on, and finds the moment at which the rule acts.

use lab_protocol::state::puzzle::{Board, Piece, PieceLook, Twin};
use lab_scenario::{Move, Puzzle, Scenario};

use crate::game::{Beginning, Game, Line, Rule};

/// Returns the twin at the first of the player's moves with different effects.
pub(crate) fn first_difference(scenario: &Scenario, played: &[Move]) -> Option<Twin> {
    let Puzzle { setup, instead, .. } = scenario.puzzle.as_ref()?;
    let moves = [setup, played].concat();
    let start = |rule| Game::before_setup(scenario, rule, Beginning::default()).ok();
    let (mut off, mut on) = (start(Rule::Off)?, start(Rule::On)?);
    let mut frames = Vec::new();
    let position = moves.iter().position(|one| {
        off.play(one);
        frames = on.play_slowly(one).unwrap_or_default();
        only_in(&off, &on).chain(only_in(&on, &off)).next().is_some()
    })?;
    let story_with_rule_off = own_story(&off, &on, PieceLook::Fault);
    let refusal = only_in(&on, &off).find_map(|line| Some((line.at_micros, line.refusal.clone()?)));
    if let Some((at_micros, _)) = refusal {
        on = start(Rule::On)?;
        on.stop_micros = at_micros;
        moves[..position].iter().for_each(|one| _ = on.play(one));
        frames = on.play_slowly(&moves[position]).unwrap_or_default();
    }
    let mut board = Board { story: own_story(&on, &off, PieceLook::Holds), ..on.board() };
    if let Some((_, message)) = refusal {
        board.messages.retain(|other| other.place != message.place);
        board.messages.push(message);
    } else if board.story.is_empty() && !instead.is_empty() {
        board.story.push(Piece {
            text: instead.clone(),
            look: PieceLook::Holds,
            ..Piece::default()
        });
    }
    let move_number = (position + 1).saturating_sub(setup.len());
    Some(Twin { move_number, story_with_rule_off, frames, board })
}

fn only_in<'a>(game: &'a Game, other: &'a Game) -> impl Iterator<Item = &'a Line> {
    game.story.iter().filter(|line| other.story.iter().all(|it| it.text != line.text))
}

/// Returns the effects that the other game lacks.
fn own_story(game: &Game, other: &Game, look: PieceLook) -> Vec<Piece> {
    let piece = |line: &Line| Piece { text: line.text.clone(), look, ..Piece::default() };
    only_in(game, other).map(piece).collect()
}
