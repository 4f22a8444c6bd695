//! The actions of the pages with a board. An element has its action as text, in `data-do`.

/// A click, a key, or the end of a timer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum BoardAction<'a> {
    /// Ends the frame with this ticket.
    Frame(&'a str),
    /// Opens or closes the menu of this place.
    Open(&'a str),
    /// Makes the move with this id.
    Move(&'a str),
    /// Goes back. A puzzle keeps this number of moves.
    Back(usize),
    /// Chooses the answer at this position.
    Guess(usize),
    /// Undoes all faults.
    UndoFaults,
    /// Makes the next move of a shared solution.
    Replay,
    /// Shows one more hint.
    Hint,
    /// Copies the address in the field with this id.
    Copy(&'a str),
    /// Goes to the explanation.
    Why,
    /// Closes the menu, and returns the focus to its button.
    Escape,
    /// A click elsewhere, which only closes the menu and ends the film.
    Other,
}

impl<'a> BoardAction<'a> {
    /// Parses `VERB:OBJECT`, as in the `data-do` of a button.
    pub(super) fn parse(text: &'a str) -> Self {
        let (verb, object) = text.split_once(':').unwrap_or((text, ""));
        match verb {
            "frame" => Self::Frame(object),
            "open" => Self::Open(object),
            "move" => Self::Move(object),
            "back" => Self::Back(object.parse().unwrap_or(0)),
            "guess" => object.parse().map_or(Self::Other, Self::Guess),
            "undo" => Self::UndoFaults,
            "replay" => Self::Replay,
            "hint" => Self::Hint,
            "copy" => Self::Copy(object),
            "why" => Self::Why,
            "Escape" => Self::Escape,
            _ => Self::Other,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_text_of_a_button_is_an_action() {
        for (text, action) in [
            ("move:cut-m1-m2", BoardAction::Move("cut-m1-m2")),
            ("back:3", BoardAction::Back(3)),
            ("back:", BoardAction::Back(0)),
            ("guess:2", BoardAction::Guess(2)),
            ("Escape", BoardAction::Escape),
            ("", BoardAction::Other),
        ] {
            assert_eq!(BoardAction::parse(text), action);
        }
    }
}
