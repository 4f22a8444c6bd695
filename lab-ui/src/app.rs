//! The component of a lab. It owns the store (the lab's data) and the state of the view, and passes a
//! summary of the data to the panels.
//!
//! A link to a page, a lesson or a drill needs no reload. So the component ends its connection and
//! its listeners when it is left.

mod actions;
mod keys;
mod layout;
mod runs;
mod time;

use std::cell::RefCell;
use std::rc::Rc;

use lab_protocol::MemberNo;
use lab_protocol::state::{ClassSummary, OpenedRun};
use wasm_bindgen::JsCast as _;
use wasm_bindgen_futures::spawn_local;
use web_sys::KeyboardEvent;
use yew::prelude::*;

use self::runs::{AfterAddress, RunSource};
use crate::{
    course,
    feed::{Feed, page_millis},
    files,
    listeners::Listener,
    model::{
        Connection, Store, Summary, TourSummary,
        course::{Achieved, Course},
        inside::Inside,
    },
    reload,
    settings::{self, DARK_MODE, REDUCED_MOTION},
    view::{
        Action, ActionGroup, MemberAction,
        class_track::FollowedLesson,
        elements::{focus, scroll_parent_to},
        hero,
        states::NoSession,
        tape_canvas::{self, PointerCallbacks, TapeCanvas, TapeChoices},
    },
};

/// Interval at which the panels are updated.
const UPDATE_MILLIS: i32 = 100;

thread_local! {
    /// The data of the start page's lab. The free lab takes it over, so it can replay what happened there.
    static HERO_STORE: RefCell<Option<Rc<RefCell<Store>>>> = const { RefCell::new(None) };
}

/// Properties of [`App`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Properties)]
pub struct AppProps {
    /// The lab is a part of the start page, with only its cluster.
    #[prop_or_default]
    pub is_hero: bool,
}

/// The page of a lab.
pub struct App {
    store: Rc<RefCell<Store>>,
    tape_choices: Rc<RefCell<TapeChoices>>,
    tape: Rc<RefCell<Option<TapeCanvas>>>,
    feed: Option<Feed>,
    summary: Rc<Summary>,
    /// Version of the store that `summary` was built from.
    summary_version: u64,
    /// A tick has changed the page, and its effects have not run yet.
    is_rendering: bool,
    pointer_callbacks: PointerCallbacks,
    listeners: Vec<Listener>,
    /// The member that the drawers are about.
    selected: Option<MemberNo>,
    /// The drawer with all controls is open.
    controls: bool,
    /// The editor of partitions is open.
    editing_partition: bool,
    /// The group of buttons that is shown.
    group: ActionGroup,
    /// Selector of the button that gets the focus after the next rendering.
    next_focus: Option<String>,
    /// Whether the next rendering opens the panel that looks inside.
    opens_inside: bool,
    /// The drawer with the details is open.
    drawer: bool,
    /// The terminal is open.
    terminal: bool,
    /// Whether the user wants the picture of a restore; `None` while the page chooses.
    recovering: Option<bool>,
    /// The course; empty until it has been read.
    course: Rc<Course>,
    /// The way through the decisive moments of a lesson.
    tour: TourSummary,
    /// The class, if the lab was opened to one.
    class: Option<Rc<ClassSummary>>,
    /// The newest terminal line at the user's last command that types lines, until one of these fails.
    lines_watched_after: Option<u64>,
    /// The member or the link that the user looks into.
    inside: Option<Rc<Inside>>,
    /// The list of keys is open.
    keys: bool,
    /// The panel that shares the run is open.
    sharing: bool,
    /// The file or recording that is shown.
    source: Option<RunSource>,
    /// The file or recording that is being read.
    opening: Option<RunSource>,
    after_address: Option<AfterAddress>,
    tape_times: TapeTimes,
    /// Number of the newest line of the story that screen readers were given.
    last_announced: u64,
    /// Text for screen readers.
    announcement: String,
}

/// Times for the bar under the tape, in microseconds since the run began.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct TapeTimes {
    now_micros: u64,
    /// The oldest moment that can be shown.
    oldest_micros: u64,
    /// The last moment of a recording.
    end_micros: Option<u64>,
    /// Whether the user can go to an earlier event, and whether to a later one.
    landmarks: (bool, bool),
}

/// Messages to the page of a lab.
#[derive(Debug)]
pub enum Msg {
    /// A tenth of a second has passed.
    Tick,
    /// The user's action.
    Act(Action),
    /// A key was pressed.
    Key(KeyboardEvent),
    /// The page became visible or hidden.
    Visible(bool),
    /// The system's preference for dark mode or reduced motion has changed.
    Preferences,
    /// The course was read.
    Course(Course),
    /// A run must be opened.
    Open(RunSource),
    /// A run was read, or it cannot be read for this reason.
    Opened(RunSource, Result<Box<OpenedRun>, String>),
}

impl std::fmt::Debug for App {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("App")
    }
}

impl Component for App {
    type Message = Msg;
    type Properties = AppProps;

    fn create(ctx: &Context<Self>) -> Self {
        let is_free_lab = web_sys::window()
            .is_some_and(|window| window.location().hash().is_ok_and(|hash| hash == "#lab"));
        let store = HERO_STORE.take().filter(|_| is_free_lab).unwrap_or_default();
        HERO_STORE.set(ctx.props().is_hero.then(|| Rc::clone(&store)));
        let tape_choices = Rc::new(RefCell::new(TapeChoices::default()));
        let tape = Rc::new(RefCell::new(None));
        let act = ctx.link().callback(Msg::Act);
        let pointer_callbacks = tape_canvas::pointer_callbacks(&tape, &act);
        Self {
            store,
            tape_choices,
            tape,
            selected: None,
            controls: false,
            feed: None,
            summary: Rc::new(Summary::default()),
            summary_version: 0,
            is_rendering: false,
            pointer_callbacks,
            listeners: Vec::new(),
            editing_partition: false,
            group: ActionGroup::default(),
            next_focus: None,
            opens_inside: false,
            drawer: false,
            terminal: false,
            recovering: None,
            course: Rc::default(),
            tour: TourSummary::default(),
            class: None,
            lines_watched_after: None,
            inside: None,
            keys: false,
            sharing: false,
            source: None,
            opening: None,
            after_address: None,
            tape_times: TapeTimes::default(),
            last_announced: 0,
            announcement: String::new(),
        }
    }

    fn update(&mut self, ctx: &Context<Self>, msg: Msg) -> bool {
        match msg {
            // Yew runs effects only when no rendering waits. On a slow device one would always
            // wait, and the members would never get their places.
            Msg::Tick if self.is_rendering => false,
            Msg::Tick => {
                self.is_rendering = self.tick();
                self.is_rendering
            }
            Msg::Act(action) => self.act(action),
            Msg::Key(event) => self.handle_key(&event),
            Msg::Visible(visible) => {
                if let (true, Some(feed)) = (visible, &self.feed) {
                    feed.resync();
                }
                false
            }
            Msg::Open(source) => {
                self.open(ctx, source);
                self.tick()
            }
            Msg::Opened(source, result) => {
                self.show_run(source, result);
                self.tick()
            }
            Msg::Course(course) => {
                self.course = Rc::new(course);
                true
            }
            Msg::Preferences => {
                self.follow_preferences();
                true
            }
        }
    }

    fn view(&self, ctx: &Context<Self>) -> Html {
        if self.summary.connection == Connection::NoSession {
            let location = web_sys::window().map(|window| window.location());
            let origin = location.and_then(|location| location.origin().ok()).unwrap_or_default();
            return html! { <NoSession {origin} /> };
        }
        let act = ctx.link().callback(Msg::Act);
        if let Some(summary) = self.followed_class() {
            return html! { <FollowedLesson summary={Rc::clone(summary)} on_action={act} /> };
        }
        if ctx.props().is_hero { hero::render(&self.summary, &act) } else { self.render(&act) }
    }

    fn rendered(&mut self, ctx: &Context<Self>, first_render: bool) {
        self.is_rendering = false;
        if first_render {
            self.begin(ctx);
        }
        if let Some(button_selector) = self.next_focus.take() {
            focus(&button_selector);
        }
        if std::mem::take(&mut self.opens_inside) {
            scroll_parent_to("#inside");
        }
        let is_drawing = self.tape.borrow().is_some();
        match self.summary.connection == Connection::NoSession || self.followed_class().is_some() {
            // These pages have no canvas, so the drawing loop must end.
            true => drop(self.tape.borrow_mut().take()),
            false if !is_drawing => {
                let tape = TapeCanvas::start(Rc::clone(&self.store), Rc::clone(&self.tape_choices));
                *self.tape.borrow_mut() = tape;
            }
            false => {}
        }
    }

    fn destroy(&mut self, _: &Context<Self>) {
        self.feed.iter().for_each(Feed::stop);
        self.tape.take();
        files::stop_listening();
    }
}

impl App {
    /// Connects to the lab and adds the listeners.
    fn begin(&mut self, ctx: &Context<Self>) {
        let Some(window) = web_sys::window() else { return };
        self.follow_preferences();
        reload::begin_visit();
        self.open_first_run(ctx, window.location().hash().unwrap_or_default());
        let link = ctx.link().clone();
        spawn_local(async move { link.send_message(Msg::Course(course::read().await)) });
        let tick = ctx.link().callback(|_| Msg::Tick);
        self.listeners.extend(Listener::of_interval(&window, UPDATE_MILLIS, tick));
        let Some(document) = window.document() else { return };
        let key = ctx.link().batch_callback(|event: Event| event.dyn_into().ok().map(Msg::Key));
        if !ctx.props().is_hero {
            self.listeners.push(Listener::of_event(&document, "keydown", key));
        }
        let page = document.clone();
        let visible = ctx.link().callback(move |_| Msg::Visible(!page.hidden()));
        self.listeners.push(Listener::of_event(&document, "visibilitychange", visible));
        for query in [DARK_MODE, REDUCED_MOTION] {
            if let Ok(Some(list)) = window.match_media(query) {
                let changed = ctx.link().callback(|_| Msg::Preferences);
                self.listeners.push(Listener::of_event(&list, "change", changed));
            }
        }
    }

    /// Returns the class, if this user is a viewer and the teacher plays the first track.
    fn followed_class(&self) -> Option<&Rc<ClassSummary>> {
        self.class.as_ref().filter(|class| class.is_viewer && class.track.is_some())
    }

    /// Applies the preferred theme and motion.
    fn follow_preferences(&self) {
        self.tape_choices.borrow_mut().theme = settings::theme();
        let mut store = self.store.borrow_mut();
        store.flights.reduced_motion = settings::media_matches(REDUCED_MOTION);
        store.skips_slow_motion = settings::get("slow-motion") == "asked";
    }

    /// Returns why commands other than a lesson's predictions are disabled.
    fn disabled_reason(&self) -> Option<&'static str> {
        let lesson = self.summary.lesson.as_ref();
        let must_predict = lesson.is_some_and(|lesson| lesson.guesses.is_none());
        let is_running = lesson.is_some() && self.summary.drill.is_none() && !self.tour.has_ended;
        self.connection_problem()
            .or(must_predict.then_some("first answer the lesson's questions, or skip them"))
            .or(is_running.then_some("the lesson runs: try it yourself after its end"))
    }

    /// Returns why all commands are disabled, a lesson's predictions too.
    fn connection_problem(&self) -> Option<&'static str> {
        match (self.summary.connection, self.summary.may_command) {
            _ if self.summary.moment_micros.is_some()
                && !self.store.borrow().replays_own_fault() =>
            {
                Some("this is the past: go back to now to change anything")
            }
            (Connection::Live, true) if self.summary.is_observed() => {
                Some("the lab only watches this cluster: nothing can be changed")
            }
            (Connection::Live, true) => None,
            (Connection::Live, false) if self.summary.is_viewer => {
                Some("you watch the teacher's lab: nothing can be changed")
            }
            (Connection::Live, false) => Some("this is a recording: nothing can be changed"),
            (Connection::NoRun, _) => Some("no run is open"),
            (Connection::Connecting, _) => Some("the lab has not answered yet"),
            (Connection::Lost | Connection::NoSession, _) => {
                Some("there is no connection to the lab")
            }
        }
    }

    /// Updates the summary; returns whether the page must be rendered again.
    fn tick(&mut self) -> bool {
        self.use_address();
        self.feed.iter().for_each(Feed::notice_silence);
        self.store.borrow_mut().advance(page_millis());
        self.follow_playback();
        self.follow_replay();
        self.follow_tour();
        let store = self.store.borrow();
        let page_millis = page_millis();
        let now = store.clock.now(page_millis);
        let mut changed = false;
        // The timers run down also while no event arrives.
        if store.version != self.summary_version || store.moves() {
            self.summary_version = store.version;
            let (tour, class) = (TourSummary::of(&store), store.class.clone().map(Rc::new));
            changed |= tour != self.tour || class != self.class;
            (self.tour, self.class) = (tour, class);
            let summary = Summary::of(&store, &self.summary);
            if *self.summary != summary {
                // A drill needs the terminal, so the terminal opens with the drill.
                self.terminal |= summary.drill.is_some() && self.summary.drill.is_none();
                if summary.recovery.is_subject != self.summary.recovery.is_subject {
                    self.recovering = None;
                }
                let ended = |summary: &Summary| {
                    summary.drill.as_ref().is_some_and(|drill| drill.end.is_some())
                };
                if let (Some(scenario), Some(points)) = (&summary.scenario, won_points(&store))
                    && ended(&summary)
                    && !ended(&self.summary)
                {
                    course::save_result(&scenario.name, Achieved { score: points, of: 100 });
                }
                self.summary = Rc::new(summary);
                changed = true;
            }
        }
        if store.moment.is_none() {
            self.tape_choices.borrow_mut().tape_until = None;
        }
        if self.selected.and_then(|no| self.summary.member(no)).is_none() {
            self.selected = store.first_choice();
            changed |= self.selected.is_some();
        }
        let tape_times = TapeTimes::of(&store, now);
        changed |= tape_times != self.tape_times;
        self.tape_times = tape_times;
        drop(store);
        if self.summary.moment_micros.is_none() {
            // The card of a lesson announces its own texts.
            changed |=
                (self.summary.lesson.is_none() || self.tour.has_ended) && self.announce_story();
        }
        changed |= self.show_failed_line();
        changed |= self.follow_inside();
        if let Some(tape) = self.tape.borrow().as_ref() {
            tape.wake();
        }
        changed
    }

    /// Gives the newest lines of the story to screen readers, as one text.
    ///
    /// Waits until the newest line is 1.5 s old. The text of a newer line can change, and frequent
    /// announcements would interrupt each other.
    fn announce_story(&mut self) -> bool {
        const MIN_AGE_MICROS: u64 = 1_500_000;
        let now = self.tape_times.now_micros;
        let Some(last) = self.summary.story.last() else { return false };
        if last.number == self.last_announced || now.saturating_sub(last.at_micros) < MIN_AGE_MICROS
        {
            return false;
        }
        let new_lines =
            self.summary.story.iter().rev().take_while(|line| line.number > self.last_announced);
        // Only the newest four lines: reading more aloud would take too long.
        let mut texts: Vec<_> = new_lines.take(4).map(|line| line.text.as_str()).collect();
        texts.reverse();
        self.announcement = texts.join("\n");
        self.last_announced = last.number;
        true
    }
}

/// Returns the points of a drill that the user has won.
fn won_points(store: &Store) -> Option<u32> {
    let score =
        store.state.as_ref().filter(|_| store.may_command)?.drill.as_ref()?.score.as_ref()?;
    score.won.then_some(score.points)
}

/// Selector of an action's button.
fn button_selector(action: MemberAction) -> String {
    format!("[data-action='{}']", action.name(None))
}
