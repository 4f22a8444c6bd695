//! Plays the same moves with the rule off and on, and finds the moment at which the rule acts.

use lab_scenario::{Move, Scenario};
use lab_state::puzzle::{Board, Piece};

use crate::game::{Game, Line, Rule};

/// Returns the position of the first move with different effects, and the boards with the rule off
/// and on. The second one stands at the refusal, if a member sends one. `moves` includes the setup.
pub(crate) fn first_difference(scenario: &Scenario, moves: &[Move]) -> Option<(usize, [Board; 2])> {
    let start = |rule| Game::before_setup(scenario, rule).ok();
    let (mut off, mut on) = (start(Rule::Off)?, start(Rule::On)?);
    let position = moves.iter().position(|one| {
        off.play(one);
        on.play(one);
        only_in(&off, &on).chain(only_in(&on, &off)).next().is_some()
    })?;
    let broken = marked_board(&off, &on, "fault");
    let refusal = only_in(&on, &off).find_map(|line| Some((line.at_micros, line.refusal.clone()?)));
    if let Some((at_micros, _)) = refusal {
        on = start(Rule::On)?;
        on.stop_micros = at_micros;
        moves[..=position].iter().for_each(|one| _ = on.play(one));
    }
    let mut sound = marked_board(&on, &off, "holds");
    if let Some((_, message)) = refusal {
        sound.messages.retain(|other| other.place != message.place);
        sound.messages.push(message);
    } else if sound.story.is_empty()
        && let Some(missing) = broken.story.first()
    {
        let text = format!("This does not happen: {}", missing.text);
        sound.story.push(Piece { text, look: "holds".into(), ..Piece::default() });
    }
    Some((position, [broken, sound]))
}

fn only_in<'a>(game: &'a Game, other: &'a Game) -> impl Iterator<Item = &'a Line> {
    game.story.iter().filter(|line| other.story.iter().all(|it| it.text != line.text))
}

/// Returns a board whose story has only the effects that the other game lacks.
fn marked_board(game: &Game, other: &Game, look: &str) -> Board {
    let piece =
        |line: &Line| Piece { text: line.text.clone(), look: look.into(), ..Piece::default() };
    Board { story: only_in(game, other).map(piece).collect(), ..game.board() }
}
