//! The page of a puzzle. The address has its whole state, and the worker plays the moves.

mod panels;

use js_sys::Uint8Array;
use lab_state::puzzle::PuzzleView;
use wasm_bindgen::{JsCast as _, closure::Closure};
use wasm_bindgen_futures::{JsFuture, spawn_local};
use web_sys::{MessageEvent, Worker, WorkerOptions, WorkerType};
use yew::prelude::*;

use super::course::CourseProps;
use super::elements::{after, clicked, find, focus};
use crate::model::{course::Achieved, fragment};
use crate::{course, feed::replace_fragment};

/// Time between two moves of a shared solution.
const REPLAY_MILLIS: i32 = 1_200;

/// An input of the page.
pub enum PuzzleInput {
    /// A message of the worker; empty when it is ready for the file.
    Worker(Vec<u8>),
    /// An action: the `data-do` of a button, or the end of something that the page has started.
    Do(String),
}

/// The page of a puzzle.
#[derive(Default)]
pub struct PuzzlePage {
    worker: Option<Worker>,
    /// The fragment that names the puzzle, without moves.
    address: String,
    /// Position in the course; `None` for the user's own file.
    position: Option<usize>,
    /// The moves that the worker was asked for.
    moves: String,
    /// The moves of a shared solution that have not been shown yet.
    replay: String,
    view: PuzzleView,
    /// The place whose menu is open.
    open: String,
    hints: usize,
    /// Whether the user's own move waits for its result.
    is_moving: bool,
    /// The selector of the element that gets the focus after the next rendering.
    next_focus: String,
}

impl Component for PuzzlePage {
    type Message = PuzzleInput;
    type Properties = CourseProps;

    fn create(context: &Context<Self>) -> Self {
        let CourseProps { course, progress, .. } = context.props();
        let hash = web_sys::window().and_then(|it| it.location().hash().ok()).unwrap_or_default();
        // Some programs encode the commas of a link.
        let hash = js_sys::decode_uri_component(&hash).map_or(hash, String::from);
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
            moves: value("moves").into(),
            replay: value("solution").into(),
            ..Self::default()
        };
        if entry.is_some() || !value("file").is_empty() {
            page.worker = start_worker(context);
        } else {
            page.view.problem = "There is no such puzzle. Choose one by its number.".into();
        }
        page
    }

    fn update(&mut self, context: &Context<Self>, input: PuzzleInput) -> bool {
        match input {
            PuzzleInput::Do(action) => self.act(&action),
            PuzzleInput::Worker(bytes) => match postcard::from_bytes(&bytes) {
                Ok(view) => self.show(context, view),
                Err(_) => self.send_file(context),
            },
        }
        true
    }

    fn view(&self, context: &Context<Self>) -> Html {
        let act = context.link().callback(PuzzleInput::Do);
        let onclick = act.reform(|event: MouseEvent| clicked(&event).unwrap_or_default());
        let onkeydown = move |event: KeyboardEvent| {
            if event.key() == "Escape" {
                act.emit(event.key());
            }
        };
        html! {
                  <div class="start puzzle" {onclick} {onkeydown} onchange={course::open_puzzle_file}
                      data-moves={self.view.moves.len().to_string()}>{self.render(context.props())}</div>
        }
    }

    fn rendered(&mut self, _: &Context<Self>, _: bool) {
        if !self.is_moving && !self.next_focus.is_empty() {
            let selector = std::mem::take(&mut self.next_focus);
            // A message is gone after its delivery.
            focus(if find(&selector).is_some() { &selector } else { "button.face" });
        }
    }
}

impl PuzzlePage {
    fn act(&mut self, action: &str) {
        let (verb, object) = action.split_once(':').unwrap_or((action, ""));
        let was_open = std::mem::take(&mut self.open);
        if !was_open.is_empty() && matches!(verb, "move" | "Escape") {
            self.next_focus = format!("button[data-do='open:{was_open}']");
        }
        if matches!(verb, "move" | "back") {
            self.replay.clear();
        }
        match verb {
            "open"
                if was_open != object && self.view.offers.iter().any(|it| it.place == object) =>
            {
                self.open = object.into();
                self.next_focus = ".possible>button".into();
            }
            "move" => {
                self.is_moving = true;
                self.ask(usize::MAX, object);
            }
            "back" => self.ask(object.parse().unwrap_or(0), ""),
            "replay" => {
                let all = std::mem::take(&mut self.replay);
                let (next, rest) = all.split_once(',').unwrap_or((&all, ""));
                self.replay = rest.into();
                self.ask(usize::MAX, next);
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
            "loaded" => self.send_moves(),
            "failed" => {
                self.view.problem = match self.view.title.is_empty() {
     true => "The puzzle could not be loaded. Check the address and your connection. After the first cargo lab, the puzzles need some more minutes.",
     false => "This move has crashed the simulation. Reload the page to continue before it.",
    }.into();
            }
            _ => {}
        }
    }

    /// Returns the first moves of the shown game, as an address has them.
    fn first_moves(&self, count: usize) -> String {
        let ids: Vec<&str> = self.view.moves.iter().take(count).map(|it| &*it.id).collect();
        ids.join(",")
    }

    /// Asks for the view after some of the moves so far, and after one more unless it is empty.
    fn ask(&mut self, count: usize, next: &str) {
        self.moves = [&self.first_moves(count), ",", next].concat();
        self.send_moves();
    }

    fn send_moves(&self) {
        // Bytes can always be sent.
        self.worker.as_ref().map(|it| it.post_message(&Uint8Array::from(self.moves.as_bytes())));
    }

    fn name(&self) -> &str {
        fragment::value(&self.address, "puzzle").unwrap_or_default()
    }

    fn send_file(&self, context: &Context<Self>) {
        let file = course::read_puzzle(self.name(), fragment::value(&self.address, "file"));
        let (worker, page) = (self.worker.clone(), context.link().clone());
        spawn_local(async move {
            let sent =
                JsFuture::from(file).await.ok().and_then(|file| worker?.post_message(&file).ok());
            page.send_message(PuzzleInput::Do(
                if sent.is_some() { "loaded:" } else { "failed:" }.into(),
            ));
        });
    }

    fn show(&mut self, context: &Context<Self>, view: PuzzleView) {
        self.view = view;
        let (view, moves) = (&self.view, self.first_moves(usize::MAX));
        replace_fragment(&fragment::with(&self.address, "moves", &moves));
        if std::mem::take(&mut self.is_moving) && !view.harm.is_empty() {
            self.next_focus = "#won".into();
            course::report_puzzle(&view.title, &view.goal, &moves, self.hints);
            if self.position.is_some() {
                let score = (100 * view.fewest / view.moves.len().max(view.fewest)) as u32;
                course::save_result(self.name(), Achieved { score, of: 100 });
            }
        }
        if !self.replay.is_empty() && view.problem.is_empty() {
            after(REPLAY_MILLIS, context.link().callback(|()| PuzzleInput::Do("replay:".into())));
        }
    }
}

/// Starts the worker. It and its callback live as long as the page.
fn start_worker(context: &Context<PuzzlePage>) -> Option<Worker> {
    let options = WorkerOptions::new();
    options.set_type(WorkerType::Module);
    let worker = Worker::new_with_options("puzzle-worker/start.js", &options).ok()?;
    let page = context.link().clone();
    let listener = Closure::<dyn FnMut(MessageEvent)>::new(move |event: MessageEvent| {
        page.send_message(match event.data().is_undefined() {
            true => PuzzleInput::Do("failed:".into()),
            false => PuzzleInput::Worker(Uint8Array::new(&event.data()).to_vec()),
        });
    });
    worker.set_onmessage(Some(listener.as_ref().unchecked_ref()));
    worker.set_onerror(Some(listener.as_ref().unchecked_ref()));
    listener.forget();
    Some(worker)
}
