//! The page of a lesson that is played by hand: one step at a time, with one move in the picture.

use lab_state::puzzle::{LessonStep, LessonView};
use yew::prelude::*;

use super::board::{
    Controls, button, link, render_lines, render_logs, render_ring, tag, text, with,
};
use super::board_action::BoardAction;
use super::course::{CourseProps, render_top};
use super::elements::focus;
use super::marks::highlighted;
use super::play::{self, Film, Input, address_of_page};
use crate::course;
use crate::feed::{has_no_server, replace_fragment};
use crate::model::course::{Achieved, Course};
use crate::model::fragment;

/// The page of a lesson.
#[derive(Default)]
pub struct LessonPage {
    name: String,
    view: LessonView,
    /// Position of the step that is shown, or to which the film leads.
    at: usize,
    /// The highest such position so far. The answers before it are final.
    reached: usize,
    /// The position of the chosen answer at each step.
    answers: Vec<Option<usize>>,
    film: Film,
    /// The place whose fields are shown.
    open: String,
    /// Whether the next control gets the focus after the next rendering.
    wants_focus: bool,
}

impl Component for LessonPage {
    type Message = Input;
    type Properties = CourseProps;

    fn create(context: &Context<Self>) -> Self {
        let hash = address_of_page();
        let value = |name| fragment::value(&hash, name).unwrap_or_default();
        let mut lessons = context.props().course.entries().filter(|entry| entry.is_by_hand);
        let at = value("step").parse().unwrap_or(1_usize).saturating_sub(1);
        let mut page = Self { at, ..Self::default() };
        match lessons.find(|entry| entry.name.eq_ignore_ascii_case(value("lesson"))) {
            Some(entry) => {
                page.name.clone_from(&entry.name);
                page.view.title.clone_from(&entry.title);
                play::request_lesson(&entry.name, context.link().callback(|input| input));
            }
            None => page.view.problem = "The first track has no lesson with this name.".into(),
        }
        page
    }

    fn update(&mut self, context: &Context<Self>, input: Input) -> bool {
        match input {
            Input::Answer(_, bytes) => {
                self.view = play::lesson_in(&bytes);
                self.answers = vec![None; self.view.steps.len()];
                self.go_to(self.at);
            }
            Input::Do(action) => {
                self.act(BoardAction::parse(&action), &context.link().callback(Input::Do))
            }
        }
        true
    }

    fn view(&self, context: &Context<Self>) -> Html {
        let course = &context.props().course;
        let track = course.tracks.first().map_or("", |track| &track.title);
        let mut words = vec![
            text("h1", "", &self.view.title),
            with(text("p", "banner", &self.view.problem), "role", "alert"),
        ];
        let mut picture = Html::default();
        if let Some(step) = self.view.steps.get(self.at) {
            words.extend(self.render_card(course));
            picture = self.render_picture(step);
        }
        let run = match has_no_server() {
            true => "Watch it while the time runs",
            false => "Watch it on real processes",
        };
        let others = vec![
            link(
                "sub",
                &["#scenario=", &self.name].concat(),
                if self.name.is_empty() { "" } else { run },
            ),
            link("sub", "#course", "All lessons, drills and puzzles"),
        ];
        let main = vec![tag("div", "mission", words), picture, tag("div", "others", others)];
        let page =
            tag("div", "", vec![render_top(text("span", "muted", track)), tag("main", "", main)]);
        let page =
            play::render_page("start puzzle by-hand", &context.link().callback(Input::Do), page);
        with(page, "data-step", &(self.told() + 1).to_string())
    }

    fn rendered(&mut self, _: &Context<Self>, _: bool) {
        if std::mem::take(&mut self.wants_focus) {
            // With the focus, the first choice would look like an answer.
            focus(if self.waits_for_answer() { ".guesses .question" } else { ".acts .strong" });
        }
    }
}

impl LessonPage {
    fn act(&mut self, action: BoardAction<'_>, act: &Callback<String>) {
        if let BoardAction::Frame(ticket) = action {
            self.wants_focus = self.film.go_on(ticket, act);
            return;
        }
        let was_open = std::mem::take(&mut self.open);
        if self.film.is_playing() {
            // Any click skips the rest of the move.
            self.film.stop();
            self.wants_focus = true;
            if !matches!(action, BoardAction::Back(_)) {
                return;
            }
        }
        match action {
            BoardAction::Open(place) if was_open != place => self.open = place.into(),
            BoardAction::Guess(position) if self.at >= self.reached => {
                self.answers[self.at] = Some(position);
                self.wants_focus = true;
            }
            BoardAction::Move(_)
                if !self.waits_for_answer() && self.at + 1 < self.view.steps.len() =>
            {
                self.go_to(self.at + 1);
                self.film.start(self.view.steps[self.at].frames.len(), act);
                if self.at + 1 == self.view.steps.len() {
                    course::save_result(&self.name, self.result());
                }
            }
            BoardAction::Back(_) => self.go_to(self.at.saturating_sub(1)),
            _ => {}
        }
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
    fn render_card(&self, course: &Course) -> Vec<Html> {
        let (told, count) = (self.told(), self.view.steps.len());
        let step = &self.view.steps[told];
        let bar = with(tag("progress", "", Vec::new()), "max", &count.to_string());
        let verdict = match self.objection(told.wrapping_sub(1)) {
            None => Html::default(),
            Some("") => text("p", "guessed holds", "You were right."),
            Some(why) => {
                tag("p", "guessed unknown", vec![text("b", "", "Not quite."), highlighted(why)])
            }
        };
        let words = vec![verdict, tag("p", "say", vec![highlighted(&step.say)])];
        let mut question = vec![with(text("p", "question", &step.ask), "tabindex", "-1")];
        for (position, choice) in step.choices.iter().enumerate() {
            let guess = button("button guess", &format!("guess:{position}"), &choice.say);
            let is_chosen = self.answers[told] == Some(position);
            question.push(with(guess, "aria-pressed", &is_chosen.to_string()));
        }
        vec![
            with(with(bar, "value", &(told + 1).to_string()), "aria-label", "Steps of this lesson"),
            with(tag("div", "", words), "aria-live", "polite"),
            tag("div", "guesses", question),
            tag("div", "beside acts", self.render_buttons(course)),
        ]
    }

    fn render_buttons(&self, course: &Course) -> Vec<Html> {
        let step = &self.view.steps[self.at];
        let (next, next_words) = course.after_lesson(&self.name);
        let mut buttons = if self.film.is_playing() {
            vec![button("button strong", "skip:", "Skip")]
        } else if self.at + 1 < self.view.steps.len() {
            let words = step.offer.as_ref().map_or("Go on", |one| &one.text);
            let is_off = self.waits_for_answer().to_string();
            vec![with(button("button strong", "move:", words), "aria-disabled", &is_off)]
        } else if self.view.puzzle.is_empty() {
            vec![with(link("button strong", &next, next_words), "id", "next")]
        } else {
            let puzzle = format!("#puzzle={}&lesson={}", self.view.puzzle, self.name);
            vec![
                link("button strong", &puzzle, "Now break it: the puzzle"),
                with(link("button", &next, next_words), "id", "next"),
            ]
        };
        buttons.extend((self.told() > 0).then(|| button("button", "back:", "Back")));
        buttons
    }

    fn render_picture(&self, step: &LessonStep) -> Html {
        let board = self.film.board(&step.frames, &step.board);
        let can_move = !self.film.is_playing() && !self.waits_for_answer();
        let pointed = step.offer.as_ref().filter(|_| can_move);
        let controls = Controls { offers: &[], open: &self.open, pointed, has_fields: true };
        let clients = vec![
            text("h2", "heading", if board.clients.is_empty() { "" } else { "Clients" }),
            render_lines(&board.clients),
        ];
        let scene =
            tag("div", "scene", vec![render_ring(board, controls), tag("div", "", clients)]);
        tag("div", "table", vec![tag("div", self.film.class(), vec![scene, render_logs(board)])])
    }
}
