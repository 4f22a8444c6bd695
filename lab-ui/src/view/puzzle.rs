//! The page of a puzzle. The address has its whole state, and `lab-puzzle` plays the moves.

mod panels;

use lab_state::puzzle::PuzzleView;
use yew::prelude::*;

use super::board::with;
use super::course::CourseProps;
use super::elements::{after, find, focus};
use super::play::{self, Film, Input, address_of_page};
use crate::model::{course::Achieved, fragment};
use crate::{course, feed::replace_fragment};

/// Time between two moves of a shared solution.
const REPLAY_MILLIS: i32 = 1_200;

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
    /// The place whose menu is open.
    open: String,
    hints: usize,
    /// The action whose result the page waits for: `move`, `back` or `replay`; else empty.
    waiting_for: &'static str,
    /// The selector of the element that gets the focus after the next rendering.
    next_focus: String,
}

impl Component for PuzzlePage {
    type Message = Input;
    type Properties = CourseProps;

    fn create(context: &Context<Self>) -> Self {
        let CourseProps { course, progress, .. } = context.props();
        let hash = address_of_page();
        let value = |name| fragment::value(&hash, name).unwrap_or_default();
        let position = match value("puzzle") {
            "" => course.puzzles.iter().position(|it| progress.of(&it.name).is_none()).or(Some(0)),
            name => course.puzzles.iter().position(|it| it.name.eq_ignore_ascii_case(name)),
        };
        let entry = position.and_then(|at| course.puzzles.get(at));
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
            page.request(context, "puzzle", value("moves"));
        } else {
            page.view.problem = "There is no such puzzle. Choose one by its number.".into();
        }
        page
    }

    fn update(&mut self, context: &Context<Self>, input: Input) -> bool {
        match input {
            Input::Do(action) => self.act(context, &action),
            Input::Answer(wish, bytes) => match postcard::from_bytes(&bytes) {
                Ok(view) if wish == "twin" => self.show_twin(context, view),
                Ok(view) => self.show(context, view),
                Err(_) if self.view.title.is_empty() => {
                    self.view.problem =
                        "The puzzle could not be loaded. Check the address and your connection."
                            .into();
                }
                Err(_) => {
                    self.view.problem =
                        "This move could not be played. Reload the page to continue before it."
                            .into();
                }
            },
        }
        true
    }

    fn view(&self, context: &Context<Self>) -> Html {
        let page =
            play::render_page("start puzzle", &actions(context), self.render(context.props()));
        with(page, "data-moves", &self.view.moves.len().to_string())
    }

    fn rendered(&mut self, _: &Context<Self>, _: bool) {
        if self.waiting_for.is_empty() && !self.film.is_playing() && !self.next_focus.is_empty() {
            let selector = std::mem::take(&mut self.next_focus);
            // A message is gone after its delivery.
            focus(if find(&selector).is_some() { &selector } else { "button.face" });
        }
    }
}

fn actions(context: &Context<PuzzlePage>) -> Callback<String> {
    context.link().callback(Input::Do)
}

impl PuzzlePage {
    fn act(&mut self, context: &Context<Self>, action: &str) {
        let (verb, object) = action.split_once(':').unwrap_or((action, ""));
        if verb == "frame" {
            return self.show_next_frame(context, object);
        }
        let was_open = std::mem::take(&mut self.open);
        if !was_open.is_empty() && matches!(verb, "move" | "Escape") {
            self.next_focus = format!("button[data-do='open:{was_open}']");
        }
        if matches!(verb, "move" | "back") {
            self.replay.clear();
        }
        if self.film.is_playing() {
            self.film.stop();
            self.after_move(context);
        }
        match verb {
            "open" if was_open != object => {
                self.open = object.into();
                self.next_focus = match self.view.offers.iter().any(|it| it.place == object) {
                    true => ".possible>button".into(),
                    false => String::new(),
                };
            }
            "move" => self.ask(context, "move", usize::MAX, object),
            "back" => self.ask(context, "back", object.parse().unwrap_or(0), ""),
            "replay" if !self.replay.is_empty() => {
                let all = std::mem::take(&mut self.replay);
                let (next, rest) = all.split_once(',').unwrap_or((&all, ""));
                self.replay = rest.into();
                self.ask(context, "replay", usize::MAX, next);
            }
            "hint" => {
                self.hints = self.view.hints.len().min(self.hints + 1);
                self.next_focus = ".clues>:last-child".into();
            }
            "copy" => _ = super::share::copy_address(object, "copied"),
            "why" => {
                // A focus alone does not scroll to an element whose top is in sight.
                find("#why").inspect(|it| it.scroll_into_view());
                focus("#why");
            }
            _ => {}
        }
    }

    fn show_next_frame(&mut self, context: &Context<Self>, ticket: &str) {
        self.twin_film.go_on(ticket, &actions(context));
        if self.film.go_on(ticket, &actions(context)) {
            self.after_move(context);
        }
    }

    /// Returns the first moves of the shown game, as an address has them.
    fn first_moves(&self, count: usize) -> String {
        let ids: Vec<&str> = self.view.moves.iter().take(count).map(|it| &*it.id).collect();
        ids.join(",")
    }

    /// Asks for the view after some of the moves so far, and after one more unless it is empty.
    fn ask(&mut self, context: &Context<Self>, action: &'static str, count: usize, next: &str) {
        self.waiting_for = action;
        self.request(context, "puzzle", &[&self.first_moves(count), ",", next].concat());
    }

    fn request(&self, context: &Context<Self>, wish: &'static str, moves: &str) {
        let path = ["puzzles/", self.name(), ".toml"].concat();
        let file = fragment::value(&self.address, "file");
        play::request(wish, moves, (&path, file), context.link().callback(|input| input));
    }

    fn name(&self) -> &str {
        fragment::value(&self.address, "puzzle").unwrap_or_default()
    }

    fn show(&mut self, context: &Context<Self>, view: PuzzleView) {
        self.view = view;
        self.twin_film.stop();
        let (view, moves) = (&self.view, self.first_moves(usize::MAX));
        let address = fragment::with(&self.address, "lesson", &self.lesson);
        replace_fragment(&fragment::with(&address, "moves", &moves));
        let action = std::mem::take(&mut self.waiting_for);
        if action == "move" && !view.harm.is_empty() {
            self.next_focus = "#won".into();
            course::report_puzzle(&view.title, &view.goal, &moves, self.hints);
            if self.position.is_some() {
                let score = (100 * view.fewest / view.moves.len().max(view.fewest)) as u32;
                course::save_result(self.name(), Achieved { score, of: 100 });
            }
        }
        if action == "back" || !view.harm.is_empty() {
            self.request(context, "twin", &moves);
        }
        let is_new = matches!(action, "move" | "replay") && view.problem.is_empty();
        self.film.start(if is_new { view.frames.len() } else { 0 }, &actions(context));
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

    fn play_twin(&mut self, context: &Context<Self>) {
        let count = self.view.twin.as_ref().map_or(0, |twin| twin.frames.len());
        self.twin_film.start(count, &actions(context));
    }

    /// Starts what follows the last frame of a move.
    fn after_move(&mut self, context: &Context<Self>) {
        self.play_twin(context);
        if !self.replay.is_empty() && self.view.problem.is_empty() {
            after(REPLAY_MILLIS, actions(context).reform(|()| "replay:".into()));
        }
    }
}
