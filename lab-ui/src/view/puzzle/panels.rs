//! The parts of a puzzle's page: task, board, moves, and the twin after a win.

use lab_protocol::state::puzzle::{Board, NamedMove, Piece, Twin};
use yew::prelude::*;

use super::{ALL_MOVES, PuzzleInput, PuzzlePage};
use crate::course::open_puzzle_file;
use crate::model::course::Entry;
use crate::view::board::{Ring, render_lines, render_logs};
use crate::view::course::{CourseProps, render_top};
use crate::view::elements::single_click;

/// Returns the callback of a button that sends this input.
fn on_click(send: &Callback<PuzzleInput>, input: PuzzleInput) -> Callback<MouseEvent> {
    single_click(send.reform(move |()| input.clone()))
}

impl PuzzlePage {
    pub(super) fn render(&self, props: &CourseProps, send: &Callback<PuzzleInput>) -> Html {
        let crumb = match self.position {
            Some(at) => format!("Break Raft / {} of {}", at + 1, props.course.puzzles.len()),
            None => "Break Raft".into(),
        };
        // Any click skips the rest of a move.
        let skip = self.film.is_playing().then(|| on_click(send, PuzzleInput::Skip));
        html! {
            <div class="start puzzle" data-moves={self.view.moves.len().to_string()} onclick={skip}>
                {render_top(html! { <span class="muted">{crumb}</span> })}
                <main>
                    {self.render_task()}
                    if !self.view.title.is_empty() {
                        {self.render_board(props, send)}
                        {self.render_moves(send)}
                    }
                    {self.render_others(props, send)}
                </main>
            </div>
        }
    }

    fn render_task(&self) -> Html {
        let view = &self.view;
        let title = match (&*view.title, &*view.problem) {
            ("", "") => "The puzzle is loading…",
            ("", _) => "The puzzle did not start",
            (title, _) => title,
        };
        html! {
            <div class="mission">
                <h1>{title}</h1>
                if !view.problem.is_empty() {
                    <p class="banner" role="alert">{view.problem.clone()}</p>
                }
                if !view.title.is_empty() {
                    if view.rule.is_empty() {
                        <h2 class="heading holds">{"Every rule is on"}</h2>
                    } else {
                        <h2 class="heading fault">{"This rule is switched off"}</h2>
                        <p class="rule-off">{view.rule.clone()}</p>
                    }
                    <h2 class="heading">{"Your goal"}</h2>
                    <p class="question">{view.goal.clone()}</p>
                    <p class="sub">{view.about.clone()}</p>
                }
            </div>
        }
    }

    fn render_moves(&self, send: &Callback<PuzzleInput>) -> Html {
        let (view, count) = (&self.view, self.view.moves.len());
        let moves = view.moves.iter().map(|one| html! { <li>{one.text.clone()}</li> });
        let hints = view.hints.iter().take(self.hints);
        let has_no_moves = (count == 0).to_string();
        html! {
            <div class="played-moves">
                <div class="beside">
                    <button type="button" class="button" id="undo" aria-disabled={has_no_moves.clone()}
                        onclick={send.reform(move |_| PuzzleInput::Back(count.saturating_sub(1)))}>
                        {"Undo"}
                    </button>
                    <button type="button" class="button" id="start-over" aria-disabled={has_no_moves}
                        onclick={on_click(send, PuzzleInput::Back(0))}>{"Start over"}</button>
                    <button type="button" class="button" id="hint" onclick={on_click(send, PuzzleInput::Hint)}
                        aria-disabled={(self.hints == view.hints.len()).to_string()}>
                        {if self.hints + 1 == view.hints.len() { "Last hint" } else { "Hint" }}
                    </button>
                </div>
                <ol class="numbered">{for moves}</ol>
                <p class="sub">{format!("Moves: {count}. The solution has {}.", view.fewest)}</p>
                <ol class="clues">
                    {for hints.map(|hint| html! { <li class="card" tabindex="-1">{hint.clone()}</li> })}
                </ol>
            </div>
        }
    }

    fn render_board(&self, props: &CourseProps, send: &Callback<PuzzleInput>) -> Html {
        let view = &self.view;
        let is_won = !view.harm.is_empty() && !self.film.is_playing();
        let of_cluster = view.offers.iter().filter(|offer| offer.place.is_empty()).map(|offer| {
            html! {
                <button type="button" class="button strong" data-move={offer.id.clone()}
                    onclick={on_click(send, PuzzleInput::Move(offer.id.clone()))}>
                    {offer.text.clone()}
                </button>
            }
        });
        html! {
            <div class="table">
                if is_won {
                    {self.render_win(props, send)}
                } else {
                    <div class="beside">
                        <p class="sub">
                            {"Time stands still until you move. Click a member. Waiting messages and round buttons on links have moves too."}
                        </p>
                        {for of_cluster}
                        if self.film.is_playing() {
                            <button type="button" class="button" id="skip">{"Skip"}</button>
                        }
                    </div>
                }
                if let Some(twin) = view.twin.as_ref().filter(|_| is_won) {
                    {self.render_pair(twin)}
                } else {
                    {self.render_scene(send)}
                }
                <p class="sub">
                    {"A filled entry is committed: its member takes it as final. An outlined one is on \
                      disk, a dashed one only in memory. Colour and number are the term. Each leader begins with \
                      “new term”."}
                </p>
                if is_won {
                    {self.render_explanation(props)}
                }
            </div>
        }
    }

    /// Renders the cluster with its clients, and the effects of the last move.
    fn render_scene(&self, send: &Callback<PuzzleInput>) -> Html {
        let view = &self.view;
        let board = self.film.board(&view.frames, &view.board);
        let has_moved = !view.moves.is_empty() && !self.film.is_playing();
        html! {
            <div class={self.film.class()}>
                <div class="scene">
                    <Ring board={board.clone()} offers={view.offers.clone()} has_fields=true
                        on_move={send.reform(|one: NamedMove| PuzzleInput::Move(one.id))} />
                    <div aria-live="polite">
                        if !board.clients.is_empty() {
                            <h2 class="heading">{"Clients"}</h2>
                            {render_lines(&board.clients)}
                        }
                        if has_moved {
                            <h2 class="heading">{"After your last move"}</h2>
                        }
                        {render_lines(&board.story)}
                        if has_moved && board.story.is_empty() {
                            <p class="sub">{"Nothing else has happened."}</p>
                        }
                    </div>
                </div>
                {render_logs(board)}
            </div>
        }
    }

    /// Renders the harm beside the same game with the rule on. The logs and the clients come first,
    /// because they show the harm.
    fn render_pair(&self, twin: &Twin) -> Html {
        let card = |[title, caption]: [&str; 2], story: &[Piece], board: &Board, class| {
            html! {
                <div class="card">
                    <h3>{title}</h3>
                    <p class="sub picture-title">{caption}</p>
                    <div>{render_logs(board)}{render_lines(&board.clients)}</div>
                    <div {class}><Ring board={board.clone()} /></div>
                    {render_lines(story)}
                </div>
            }
        };
        let with_rule = self.twin_film.board(&twin.frames, &twin.board);
        let off = ["Rule off: that move", "The picture at the end of your game:"];
        let on = ["Rule on: that move", "The picture after that move:"];
        html! {
            <div>
                if let Some(one) = self.view.moves.get(twin.move_number.wrapping_sub(1)) {
                    <h2 class="heading">
                        {format!("The rule changes your move {}: {}", twin.move_number, one.text)}
                    </h2>
                }
                <div class="pair">
                    {card(off, &twin.story_with_rule_off, &self.view.board, "")}
                    {card(on, &with_rule.story, with_rule, self.twin_film.class())}
                </div>
            </div>
        }
    }

    fn render_win(&self, props: &CourseProps, send: &Callback<PuzzleInput>) -> Html {
        let (title, why) = match self.view.rule.is_empty() {
            true => ("You did it, with every rule on", "Why is that allowed?"),
            false => ("You broke it", "Why does the rule help?"),
        };
        html! {
            <div class="card beside victory">
                <div>
                    <h2 class="question holds" id="won" tabindex="-1">{title}</h2>
                    <p>{self.view.harm.clone()}</p>
                </div>
                <button type="button" class="button strong" id="explain"
                    onclick={on_click(send, PuzzleInput::Why)}>{why}</button>
                {self.render_next(props)}
            </div>
        }
    }

    fn render_next(&self, CourseProps { course, .. }: &CourseProps) -> Html {
        let (href, words) = match self.position.and_then(|at| course.puzzles.get(at + 1)) {
            _ if !self.lesson.is_empty() => course.after_lesson(&self.lesson),
            _ if let Some(next) = course.after(self.name()) => (next.link(), "Next lesson"),
            Some(next) => (next.link(), "Next puzzle"),
            None => ("#course".to_owned(), "All lessons, drills and puzzles"),
        };
        html! { <a class="button" {href}>{words}</a> }
    }

    fn render_explanation(&self, props: &CourseProps) -> Html {
        let paragraphs = self.view.explanation.iter().enumerate().map(|(at, paragraph)| {
            html! { <p class={(at > 0).then_some("sub")}>{paragraph.clone()}</p> }
        });
        html! {
            <div class="contrast" id="why" tabindex="-1">
                <h2 class="question">{"The explanation"}</h2>
                {for paragraphs}
                {self.render_next(props)}
            </div>
        }
    }

    /// Renders the links to share, and the ways to other puzzles.
    fn render_others(&self, props: &CourseProps, send: &Callback<PuzzleInput>) -> Html {
        let page = web_sys::window().and_then(|window| window.location().href().ok());
        let page = page.as_deref().and_then(|page| page.split('#').next()).unwrap_or_default();
        let address = format!("{page}#{}", self.address);
        let solution = format!("{address}&solution={}", self.first_moves(ALL_MOVES));
        let share = |id: &'static str, value: String, words: &'static str| {
            html! {
                <>
                    <button type="button" class="button" data-copies={id}
                        onclick={on_click(send, PuzzleInput::Copy(id))}>{words}</button>
                    <input class="seen-by-readers" tabindex="-1" {id} readonly=true aria-label="Address" {value} />
                </>
            }
        };
        let chapters = props.course.chapters.iter().map(|chapter| {
            html! {
                <div class="levels">
                    <span class="sub">{chapter.title.clone()}</span>
                    {for chapter.entries.iter().map(|entry| self.render_number(entry, props))}
                </div>
            }
        });
        html! {
            <div class="others">
                <div class="beside">
                    if !self.view.harm.is_empty() {
                        {share("solution-link", solution, "Copy your solution")}
                    }
                    if !self.view.title.is_empty() {
                        {share("puzzle-link", address, "Copy the challenge")}
                    }
                </div>
                <p class="sub" id="copied" role="status"></p>
                <h2 class="heading">{"All puzzles"}</h2>
                <nav>{for chapters}</nav>
                <div class="beside">
                    <label class="button">
                        {"Open a file"}
                        <input type="file" class="seen-by-readers" id="puzzle-file" onchange={open_puzzle_file} />
                    </label>
                    <a class="sub" href="book/authors.html#write-a-puzzle">{"Write your own puzzle"}</a>
                </div>
            </div>
        }
    }

    /// Renders the link to a puzzle of the course.
    fn render_number(&self, entry: &Entry, props: &CourseProps) -> Html {
        let position = props.course.puzzles.iter().position(|puzzle| puzzle.name == entry.name);
        let tick = if props.progress.of(&entry.name).is_some() { "✓" } else { "" };
        html! {
            <a class="button" href={entry.link()} title={entry.title.clone()}
                aria-current={(self.position == position).to_string()}>
                {format!("{}{tick}", position.unwrap_or(0) + 1)}
            </a>
        }
    }
}
