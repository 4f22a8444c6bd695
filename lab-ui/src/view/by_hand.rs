//! The page of a lesson that is played by hand: one step at a time, with one move in the picture.

use lab_protocol::state::puzzle::{LessonStep, LessonView};
use yew::prelude::*;

use super::board::{Ring, render_lines, render_logs};
use super::class_track::{ClassInput, TrackClass};
use super::course::{CourseProps, render_top};
use super::elements::{focus, single_click};
use super::marks::highlighted;
use super::play::{self, Film, Ticket, address_of_page};
use crate::course;
use crate::feed::{has_no_server, replace_fragment};
use crate::model::course::{Achieved, Course};
use crate::model::fragment;

/// The page of a lesson.
#[derive(Default)]
pub struct LessonPage {
    name: String,
    title: String,
    view: LessonView,
    /// Position of the step that is shown, or to which the film leads.
    at: usize,
    /// The highest such position so far. The answers before it are final.
    reached: usize,
    /// The position of the chosen answer at each step.
    answers: Vec<Option<usize>>,
    film: Film,
    class: TrackClass,
    /// Whether the next control gets the focus after the next rendering.
    wants_focus: bool,
}

/// An input of [`LessonPage`].
pub enum LessonInput {
    /// The steps have arrived.
    Loaded(LessonView),
    /// A frame of the move has ended.
    FrameEnded(Ticket),
    /// Skips the rest of the move.
    Skip,
    /// Chooses the answer at this position.
    Guess(usize),
    /// Makes the step's move.
    GoOn,
    /// Shows the previous step.
    Back,
    /// An input of the class.
    Class(ClassInput),
}

impl Component for LessonPage {
    type Message = LessonInput;
    type Properties = CourseProps;

    fn create(context: &Context<Self>) -> Self {
        let hash = address_of_page();
        let value = |name| fragment::value(&hash, name).unwrap_or_default();
        let mut lessons = context.props().course.entries().filter(|entry| entry.is_by_hand);
        let at = value("step").parse().unwrap_or(1_usize).saturating_sub(1);
        let class = TrackClass::connect(&context.link().callback(LessonInput::Class));
        let mut page = Self { at, class, ..Self::default() };
        match lessons.find(|entry| entry.name.eq_ignore_ascii_case(value("lesson"))) {
            Some(entry) => {
                page.name.clone_from(&entry.name);
                page.title.clone_from(&entry.title);
                play::request_lesson(&entry.name, &context.link().callback(LessonInput::Loaded));
            }
            None => page.view.problem = "The first track has no lesson with this name.".into(),
        }
        page
    }

    fn update(&mut self, context: &Context<Self>, input: LessonInput) -> bool {
        let timers = context.link().callback(LessonInput::FrameEnded);
        match input {
            LessonInput::Loaded(view) => {
                self.answers = vec![None; view.steps.len()];
                self.view = view;
                self.go_to(self.at);
            }
            LessonInput::FrameEnded(ticket) => self.wants_focus = self.film.go_on(ticket, &timers),
            LessonInput::Skip => {
                self.film.stop();
                self.wants_focus = true;
            }
            LessonInput::Guess(position) if self.at >= self.reached => {
                self.answers[self.at] = Some(position);
                self.wants_focus = true;
            }
            LessonInput::GoOn if self.can_move() && self.at + 1 < self.view.steps.len() => {
                self.go_to(self.at + 1);
                self.film.start(self.view.steps[self.at].frames.len(), &timers);
                if self.at + 1 == self.view.steps.len() {
                    course::save_result(&self.name, self.result());
                }
            }
            LessonInput::Back => {
                self.film.stop();
                self.go_to(self.at.saturating_sub(1));
            }
            LessonInput::Class(input) => {
                self.class.update(input, &context.link().callback(LessonInput::Class));
            }
            LessonInput::Guess(_) | LessonInput::GoOn => return false,
        }
        self.class.follow(
            &self.name,
            &self.title,
            &self.view,
            self.told(),
            self.told() >= self.reached,
        );
        true
    }

    fn view(&self, context: &Context<Self>) -> Html {
        let (course, send) = (&context.props().course, context.link().callback(|input| input));
        let track = course.tracks.first().map_or("", |track| &track.title);
        let step = self.view.steps.get(self.at);
        let run = match has_no_server() {
            true => "Watch it while the time runs",
            false => "Watch it on real processes",
        };
        // Any click skips the rest of a move.
        let skip =
            self.film.is_playing().then(|| single_click(send.reform(|()| LessonInput::Skip)));
        html! {
            <div class="start puzzle by-hand" data-step={(self.told() + 1).to_string()} onclick={skip}>
                {render_top(html! { <span class="muted">{track}</span> })}
                <main>
                    <div class="mission">
                        if !self.title.is_empty() {
                            <h1>{self.title.clone()}</h1>
                        }
                        if !self.view.problem.is_empty() {
                            <p class="banner" role="alert">{self.view.problem.clone()}</p>
                        }
                        {step.map(|_| self.render_card(course, &send))}
                    </div>
                    {step.map(|step| self.render_picture(step, &send))}
                    <div class="others">
                        if !self.name.is_empty() {
                            <a class="sub" href={format!("#scenario={}", self.name)}>{run}</a>
                        }
                        <a class="sub" href="#course">{"All lessons, drills and puzzles"}</a>
                        {self.class.render_link(&send.reform(LessonInput::Class))}
                    </div>
                </main>
            </div>
        }
    }

    fn rendered(&mut self, _: &Context<Self>, _: bool) {
        if std::mem::take(&mut self.wants_focus) {
            // With the focus, the first choice would look like an answer.
            focus(if self.waits_for_answer() { ".guesses .question" } else { ".acts .strong" });
        }
    }
}

impl LessonPage {
    fn can_move(&self) -> bool {
        !self.film.is_playing() && !self.waits_for_answer()
    }

    fn go_to(&mut self, position: usize) {
        self.at = position.min(self.view.steps.len().saturating_sub(1));
        self.reached = self.reached.max(self.at);
        self.wants_focus = true;
        let step = if self.at == 0 { String::new() } else { (self.at + 1).to_string() };
        replace_fragment(&fragment::with(&fragment::with("", "lesson", &self.name), "step", &step));
    }

    /// Position of the step whose text is shown. The text of the next one waits for the end of the move.
    fn told(&self) -> usize {
        self.at - usize::from(self.film.is_playing())
    }

    fn waits_for_answer(&self) -> bool {
        let is_asked = self.view.steps.get(self.at).is_some_and(|step| !step.choices.is_empty());
        is_asked
            // A teacher need not answer: the class does.
            && !self.class.is_taught()
            && !self.film.is_playing()
            && self.at >= self.reached
            && self.answers[self.at].is_none()
    }

    /// The reason why the answer at a step is wrong: empty if it is right, and `None` without one.
    fn objection(&self, position: usize) -> Option<&str> {
        Some(&self.view.steps.get(position)?.choices.get(self.answers[position]?)?.why_not)
    }

    fn result(&self) -> Achieved {
        let steps = &self.view.steps;
        let right = (0..steps.len()).filter(|position| self.objection(*position) == Some(""));
        let questions = steps.iter().filter(|step| !step.choices.is_empty());
        Achieved { score: right.count() as u32, of: questions.count() as u32 }
    }

    /// Renders the text of the step, its question and its buttons.
    fn render_card(&self, course: &Course, send: &Callback<LessonInput>) -> Html {
        let (told, count) = (self.told(), self.view.steps.len());
        let step = &self.view.steps[told];
        let verdict = self.objection(told.wrapping_sub(1)).map(|why| match why {
            "" => html! { <p class="guessed holds">{"You were right."}</p> },
            why => html! { <p class="guessed unknown"><b>{"Not quite."}</b>{highlighted(why)}</p> },
        });
        let choices = step.choices.iter().enumerate().map(|(position, choice)| {
            let is_chosen = self.answers[told] == Some(position);
            html! {
                <button type="button" class="button guess" aria-pressed={is_chosen.to_string()}
                    onclick={single_click(send.reform(move |()| LessonInput::Guess(position)))}>
                    {choice.say.clone()}
                    {self.class.render_bar(position)}
                </button>
            }
        });
        html! {
            <>
                <progress max={count.to_string()} value={(told + 1).to_string()}
                    aria-label="Steps of this lesson" />
                <div aria-live="polite">{verdict}<p class="say">{highlighted(&step.say)}</p></div>
                if !step.ask.is_empty() {
                    <div class="guesses">
                        <p class="question" tabindex="-1">{step.ask.clone()}</p>
                        {for choices}
                        {self.class.render_count(&send.reform(LessonInput::Class))}
                    </div>
                }
                <div class="beside acts">
                    {self.render_ways_on(course, send)}
                    if told > 0 {
                        <button type="button" class="button" id="back"
                            onclick={send.reform(|_| LessonInput::Back)}>{"Back"}</button>
                    }
                </div>
            </>
        }
    }

    /// Renders the button of the move or, after the last step, the links to what follows.
    fn render_ways_on(&self, course: &Course, send: &Callback<LessonInput>) -> Html {
        let offer = self.view.steps[self.at].offer.as_ref();
        let (next, next_words) = course.after_lesson(&self.name);
        html! {
            if self.film.is_playing() {
                <button type="button" class="button strong" id="skip">{"Skip"}</button>
            } else if self.at + 1 < self.view.steps.len() {
                <button type="button" class="button strong" id="go-on"
                    aria-disabled={self.waits_for_answer().to_string()}
                    onclick={single_click(send.reform(|()| LessonInput::GoOn))}>
                    {offer.map_or("Go on", |one| &one.text)}
                </button>
            } else if self.view.puzzle.is_empty() {
                <a class="button strong" id="next" href={next}>{next_words}</a>
            } else {
                <a class="button strong" href={format!("#puzzle={}&lesson={}", self.view.puzzle, self.name)}>
                    {"Now break it: the puzzle"}
                </a>
                <a class="button" id="next" href={next}>{next_words}</a>
            }
        }
    }

    fn render_picture(&self, step: &LessonStep, send: &Callback<LessonInput>) -> Html {
        let board = self.film.board(&step.frames, &step.board);
        let no_move = match &step.offer {
            _ if self.film.is_playing() => String::new(),
            _ if self.waits_for_answer() => "First answer the question.".to_owned(),
            Some(one) => format!("This step has one move: {}", one.text),
            None => "This step has no move.".to_owned(),
        };
        html! {
            <div class="table">
                <div class={self.film.class()}>
                    <div class="scene">
                        <Ring board={board.clone()} has_fields=true {no_move}
                            pointed={step.offer.clone().filter(|_| self.can_move())}
                            on_move={send.reform(|_| LessonInput::GoOn)} />
                        <div>
                            if !board.clients.is_empty() {
                                <h2 class="heading">{"Clients"}</h2>
                                {render_lines(&board.clients)}
                            }
                        </div>
                    </div>
                    {render_logs(board)}
                </div>
            </div>
        }
    }
}
