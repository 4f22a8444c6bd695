//! The page of a puzzle. The address has its whole state, and `lab-puzzle` plays the moves.

mod panels;

use lab_protocol::state::puzzle::PuzzleView;
use yew::prelude::*;

use super::course::CourseProps;
use super::elements::{after, find, focus};
use super::play::{self, Film, PlayRequest, Ticket, address_of_page};
use crate::model::{course::Achieved, fragment};
use crate::{course, feed::replace_fragment};

/// Time between two moves of a shared solution.
const REPLAY_MILLIS: i32 = 1_200;

/// A number of moves that includes all moves of any game.
const ALL_MOVES: usize = usize::MAX;

/// The page of a puzzle.
#[derive(Default)]
pub struct PuzzlePage {
    /// The fragment that names the puzzle, without moves.
    address: String,
    /// Position in the course; `None` for the user's own file.
    position: Option<usize>,
    /// The lesson that has led to this puzzle; empty if there is none.
    lesson: String,
    /// The moves of a shared solution that have not been shown yet.
    replay: String,
    view: PuzzleView,
    /// Plays the last move.
    film: Film,
    /// Plays the move of the twin, after the winning move.
    twin_film: Film,
    /// Number of the hints that are shown.
    hints: usize,
    /// The change whose result the page waits for.
    waiting_for: Option<Change>,
    /// The selector of the element that gets the focus after the next rendering.
    next_focus: &'static str,
}

/// A change of the list of moves.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Change {
    /// The player makes a move.
    Move,
    /// The player takes moves back.
    Undo,
    /// A shared solution makes its next move.
    Replay,
}

/// An input of [`PuzzlePage`].
#[derive(Clone)]
pub enum PuzzleInput {
    /// The kind of a request, and the bytes of its answer; none if it has failed.
    Answer(PlayRequest, Vec<u8>),
    /// A frame of a film has ended.
    FrameEnded(Ticket),
    /// Skips the rest of the move.
    Skip,
    /// Makes the move with this id.
    Move(String),
    /// Takes moves back, and keeps this number of them.
    Back(usize),
    /// Makes the next move of a shared solution.
    Replay,
    /// Shows one more hint.
    Hint,
    /// Copies the address in the field with this id.
    Copy(&'static str),
    /// Goes to the explanation.
    Why,
}

impl Component for PuzzlePage {
    type Message = PuzzleInput;
    type Properties = CourseProps;

    fn create(context: &Context<Self>) -> Self {
        let CourseProps { course, progress, .. } = context.props();
        let hash = address_of_page();
        let value = |name| fragment::value(&hash, name).unwrap_or_default();
        let mut puzzles = course.puzzles.iter();
        let position = match value("puzzle") {
            "" => puzzles.position(|puzzle| progress.of(&puzzle.name).is_none()).or(Some(0)),
            name => puzzles.position(|puzzle| puzzle.name.eq_ignore_ascii_case(name)),
        };
        let entry = position.and_then(|position| course.puzzles.get(position));
        let address = match entry {
            Some(entry) => fragment::with("", "puzzle", &entry.name),
            None => fragment::with("puzzle=own", "file", value("file")),
        };
        let mut page = Self {
            address,
            position,
            lesson: value("lesson").into(),
            replay: value("solution").into(),
            ..Self::default()
        };
        if entry.is_some() || !value("file").is_empty() {
            page.request(context, PlayRequest::Puzzle, value("moves"));
        } else {
            page.view.problem = "There is no such puzzle. Choose one by its number.".into();
        }
        page
    }

    fn update(&mut self, context: &Context<Self>, input: PuzzleInput) -> bool {
        match input {
            PuzzleInput::Answer(kind, bytes) => self.receive(context, kind, &bytes),
            PuzzleInput::FrameEnded(ticket) => self.show_next_frame(context, ticket),
            PuzzleInput::Skip => self.skip_film(context),
            PuzzleInput::Move(id) => {
                self.replay.clear();
                // A message is gone after its delivery, and with it the focus.
                self.next_focus = ".arena :focus";
                self.ask(context, Change::Move, ALL_MOVES, &id);
            }
            PuzzleInput::Back(kept) => {
                self.replay.clear();
                self.ask(context, Change::Undo, kept, "");
            }
            PuzzleInput::Replay if self.replay.is_empty() => {}
            PuzzleInput::Replay => {
                let all = std::mem::take(&mut self.replay);
                let (next, rest) = all.split_once(',').unwrap_or((&all, ""));
                self.replay = rest.into();
                self.ask(context, Change::Replay, ALL_MOVES, next);
            }
            PuzzleInput::Hint => {
                self.hints = self.view.hints.len().min(self.hints + 1);
                self.next_focus = ".clues>:last-child";
            }
            PuzzleInput::Copy(field_id) => _ = super::share::copy_address(field_id, "copied"),
            PuzzleInput::Why => {
                // A focus alone does not scroll to an element whose top is in sight.
                find("#why").inspect(|element| element.scroll_into_view());
                focus("#why");
            }
        }
        true
    }

    fn view(&self, context: &Context<Self>) -> Html {
        self.render(context.props(), &context.link().callback(|input| input))
    }

    fn rendered(&mut self, _: &Context<Self>, _: bool) {
        if self.waiting_for.is_none() && !self.film.is_playing() && !self.next_focus.is_empty() {
            let selector = std::mem::take(&mut self.next_focus);
            focus(if find(selector).is_some() { selector } else { "button.face" });
        }
    }
}

/// Returns the callback for the timers of the films.
fn timers(context: &Context<PuzzlePage>) -> Callback<Ticket> {
    context.link().callback(PuzzleInput::FrameEnded)
}

impl PuzzlePage {
    /// Shows the answer to a request.
    fn receive(&mut self, context: &Context<Self>, kind: PlayRequest, bytes: &[u8]) {
        match postcard::from_bytes(bytes) {
            Ok(view) if kind == PlayRequest::Twin => self.show_twin(context, view),
            Ok(view) => self.show(context, view),
            Err(_) if self.view.title.is_empty() => {
                self.view.problem =
                    "The puzzle could not be loaded. Check the address and your connection.".into();
            }
            Err(_) => {
                self.view.problem =
                    "This move could not be played. Reload the page to continue before it.".into();
            }
        }
    }

    fn skip_film(&mut self, context: &Context<Self>) {
        if self.film.is_playing() {
            self.film.stop();
            self.after_move(context);
        }
    }

    /// Advances the film whose timer has this ticket.
    fn show_next_frame(&mut self, context: &Context<Self>, ticket: Ticket) {
        self.twin_film.go_on(ticket, &timers(context));
        if self.film.go_on(ticket, &timers(context)) {
            self.after_move(context);
        }
    }

    /// Returns the first moves of the shown game, as an address has them.
    fn first_moves(&self, count: usize) -> String {
        let ids: Vec<&str> = self.view.moves.iter().take(count).map(|played| &*played.id).collect();
        ids.join(",")
    }

    /// Asks for the view after some of the moves so far, and after one more unless it is empty.
    fn ask(&mut self, context: &Context<Self>, change: Change, count: usize, next: &str) {
        self.waiting_for = Some(change);
        self.request(context, PlayRequest::Puzzle, &[&self.first_moves(count), ",", next].concat());
    }

    /// Sends the puzzle and these moves to `lab-puzzle`. The result is an [`PuzzleInput::Answer`].
    fn request(&self, context: &Context<Self>, kind: PlayRequest, moves: &str) {
        let path = ["puzzles/", self.name(), ".toml"].concat();
        let file = fragment::value(&self.address, "file");
        let answer = context.link().callback(move |bytes| PuzzleInput::Answer(kind, bytes));
        play::request(kind, moves, (&path, file), answer);
    }

    /// Returns the puzzle's name in the address.
    fn name(&self) -> &str {
        fragment::value(&self.address, "puzzle").unwrap_or_default()
    }

    /// Shows a new view: updates the address, records a win, and plays the last move.
    fn show(&mut self, context: &Context<Self>, view: PuzzleView) {
        self.view = view;
        self.twin_film.stop();
        let view = &self.view;
        let moves = self.first_moves(ALL_MOVES);
        let address = fragment::with(&self.address, "lesson", &self.lesson);
        replace_fragment(&fragment::with(&address, "moves", &moves));
        let change = self.waiting_for.take();
        let is_won = !view.harm.is_empty();
        if change == Some(Change::Move) && is_won {
            self.next_focus = "#won";
            course::report_puzzle(&view.title, &view.goal, &moves, self.hints);
            if self.position.is_some() {
                let score = (100 * view.fewest / view.moves.len().max(view.fewest)) as u32;
                course::save_result(self.name(), Achieved { score, of: 100 });
            }
        }
        if change == Some(Change::Undo) || is_won {
            self.request(context, PlayRequest::Twin, &moves);
        }
        let is_new =
            matches!(change, Some(Change::Move | Change::Replay)) && view.problem.is_empty();
        self.film.start(if is_new { view.frames.len() } else { 0 }, &timers(context));
        if !self.film.is_playing() {
            self.after_move(context);
        }
    }

    /// Adds the twin, unless the player has moved on.
    fn show_twin(&mut self, context: &Context<Self>, view: PuzzleView) {
        if view.moves == self.view.moves {
            self.view.twin = view.twin;
            if !self.film.is_playing() {
                self.play_twin(context);
            }
        }
    }

    /// Starts the film of the twin, if there is one.
    fn play_twin(&mut self, context: &Context<Self>) {
        let count = self.view.twin.as_ref().map_or(0, |twin| twin.frames.len());
        self.twin_film.start(count, &timers(context));
    }

    /// Starts what follows the last frame of a move.
    fn after_move(&mut self, context: &Context<Self>) {
        self.play_twin(context);
        if !self.replay.is_empty() && self.view.problem.is_empty() {
            after(REPLAY_MILLIS, context.link().callback(|()| PuzzleInput::Replay));
        }
    }
}
