//! Leads the user through the decisive moments of a lesson.
//!
//! ```text
//!  live ── a moment is reported ──► held ── Go on ──► playing ─┬─► held at the next moment
//!                                                              └─► live
//! ```
//!
//! The lab itself never waits: a real cluster cannot be stopped without an effect on its timers and
//! clients. The page holds only its picture, and plays the rest of the run from its own past. So a
//! moment can be as short as one report of a member. An election between two moments is shown in
//! slow motion.

use lab_protocol::KeyMoment;
use lab_protocol::state::terminal::TerminalLine;
use lab_protocol::state::{LessonPlace, LessonState, Pace, RunHead};

use super::{ReplayCause, Store};
use crate::model::playback::Playback;
use crate::model::slow_motion::episodes::{self, Episode};

/// A picture that is less than this behind the lab becomes live again.
const NEARLY_LIVE_MICROS: u64 = 300_000;

/// The user's position in the run of a lesson.
#[derive(Debug, Default)]
pub struct Tour {
    /// The picture is not held at moments up to this time, microseconds of the run.
    passed_micros: u64,
    /// Moves the shown moment; `None` while the picture is live or stands still.
    playback: Option<Playback>,
    /// The user has seen the run to its end.
    has_ended: bool,
    /// The last place that a teacher has sent, or that a viewer has followed.
    class_place: LessonPlace,
    /// The position that is kept for a reload; `None` until the one before the reload was read.
    kept_micros: Option<u64>,
    /// An election was shown in slow motion, or by the moments of the lesson.
    has_shown_election: bool,
}

impl Tour {
    /// Creates a tour that leaves out the moments up to this time.
    pub fn from_time(passed_micros: u64) -> Self {
        Self { passed_micros, kept_micros: Some(0), ..Self::default() }
    }

    /// Returns whether the shown moment moves.
    pub fn is_playing(&self) -> bool {
        self.playback.is_some()
    }

    /// Stops moving the shown moment.
    pub fn pause(&mut self) {
        self.playback = None;
    }
}

/// The state of the tour, for the lesson's card.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct TourSummary {
    /// The decisive moment that the picture shows.
    pub held: Option<KeyMoment>,
    /// The picture stands still, at a decisive moment or where the user has put it.
    pub is_paused: bool,
    /// Description of the step that the picture shows.
    pub step: String,
    /// The lines that the operator has typed since the moment before, with their answers.
    pub lines: Vec<TerminalLine>,
    /// Time of the last decisive moment before the picture, or else of the run's beginning.
    pub back_micros: Option<u64>,
    /// The user has seen the run to its end, so the answers are shown.
    pub has_ended: bool,
}

impl TourSummary {
    /// Returns the state of the store's tour.
    pub fn of(store: &Store) -> Self {
        let Some(lesson) = store.lesson() else { return Self::default() };
        let shown = store.shown_state();
        let at_micros = store.moment.as_ref().map_or(u64::MAX, |moment| moment.at_micros);
        let is_paused =
            store.moment.is_some() && !store.tour.is_playing() && store.replay.is_none();
        let mut held = lesson.moments.iter().filter(|it| is_paused && it.at_micros == at_micros);
        let first = held.next().cloned();
        let join = |all: KeyMoment, next: &KeyMoment| KeyMoment {
            text: format!("{}\n{}", all.text, next.text),
            ..all
        };
        let earlier = lesson.moments.iter().map(|moment| moment.at_micros);
        let earlier = lesson.began_at_micros.into_iter().chain(earlier);
        let back_micros = earlier.filter(|earlier| *earlier < at_micros).max();
        let lines = shown.into_iter().flat_map(|state| state.terminal.lines());
        Self {
            lines: lines.filter(|line| Some(line.at_micros) > back_micros).cloned().collect(),
            held: first.map(|first| held.fold(first, join)),
            is_paused,
            step: shown.and_then(|it| Some(it.lesson.as_ref()?.step.clone())).unwrap_or_default(),
            back_micros,
            has_ended: !store.is_touring() && lesson.reveal.is_some(),
        }
    }
}

impl Store {
    /// Returns the lesson of a lab as it is now, or that of a recording at the shown moment.
    fn lesson(&self) -> Option<&LessonState> {
        let state = if self.playback.is_some() { self.shown_state() } else { self.state.as_ref() };
        state?.lesson.as_ref()
    }

    /// Returns whether the user watches the run of a lesson, and has not seen its end yet.
    pub fn is_touring(&self) -> bool {
        let is_drill = self.state.as_ref().is_some_and(|state| state.drill.is_some());
        let has_begun = self.lesson().is_some_and(|lesson| lesson.began_at_micros.is_some());
        has_begun && !is_drill && self.playback.is_none() && !self.tour.has_ended
    }

    /// Moves the picture of a lesson forward, and holds it at the next decisive moment.
    pub fn follow_lesson(&mut self, page_millis: f64) {
        let Some(lesson) = self.lesson().filter(|_| self.is_touring() && self.replay.is_none())
        else {
            return;
        };
        // A page that was opened late does not have the earlier moments.
        let after = self.tour.passed_micros.max(self.past.oldest_micros().unwrap_or(0));
        let next = lesson.moments.iter().map(|it| it.at_micros).find(|at| *at > after);
        let is_revealed = lesson.reveal.is_some();
        if self.replay_election(after.max(lesson.began_at_micros.unwrap_or(0)), next, page_millis) {
            return;
        }
        if self.moment.is_some() {
            self.play_tour(next, page_millis);
        } else if let Some(next) = next {
            self.hold_at(next);
        } else if is_revealed {
            self.tour.has_ended = true;
            self.version += 1;
        }
    }

    /// Follows the lesson, and returns the position of its new picture if that has changed. The first
    /// call of a run continues at `earlier`, the position before a reload.
    pub fn follow_lesson_from(
        &mut self,
        earlier: impl FnOnce(&str) -> Option<u64>,
        page_millis: f64,
    ) -> Option<u64> {
        let own = self.state.as_ref().filter(|state| self.may_command && state.lesson.is_some());
        let is_kept = own.is_some();
        if self.tour.kept_micros.is_none()
            && let Some(micros @ 1..) = own.and_then(|state| earlier(&state.run))
        {
            self.show_now();
            self.tour = Tour { kept_micros: Some(micros - 1), ..Tour::from_time(micros - 1) };
        }
        self.follow_lesson(page_millis);
        let now = if self.tour.has_ended { u64::MAX } else { self.tour.passed_micros };
        (is_kept && self.tour.kept_micros.replace(now) != Some(now)).then_some(now)
    }

    /// Returns a teacher's place in the run, if it has changed since the last call.
    pub fn new_place_of_teacher(&mut self) -> Option<LessonPlace> {
        self.class
            .as_ref()
            .filter(|class| !class.is_viewer && self.is_touring() && self.replay.is_none())?;
        let place = match self.tour.is_playing() {
            true => LessonPlace::Playing(self.tour.passed_micros),
            false => LessonPlace::Held(self.moment.as_ref()?.at_micros),
        };
        (std::mem::replace(&mut self.tour.class_place, place) != place).then_some(place)
    }

    /// Moves a viewer's picture when the teacher has moved.
    pub fn follow_teacher(&mut self, page_millis: f64) {
        let place = self.class.as_ref().filter(|class| class.is_viewer).map(|class| class.place);
        let Some(place) = place.filter(|place| *place != self.tour.class_place) else { return };
        let received_micros = self.state.as_ref().map_or(0, |state| state.at_micros);
        match place {
            LessonPlace::Start => {}
            LessonPlace::Held(at) | LessonPlace::Playing(at) if at > received_micros => return,
            LessonPlace::Held(at) => self.hold_at(at),
            LessonPlace::Playing(from) => {
                self.hold_at(from);
                self.continue_tour(page_millis);
            }
            LessonPlace::Page(_) => self.skip_tour(),
        }
        self.tour.class_place = place;
    }

    /// Plays the lesson from the shown moment.
    pub fn continue_tour(&mut self, page_millis: f64) {
        let Some(moment) = &mut self.moment else { return };
        // The first call of `play` finds the end and the events.
        let mut playback = Playback::new(RunHead::default(), 0);
        playback.play(&self.past, moment, Pace { paused: true, ..Pace::default() }, page_millis);
        (self.tour.passed_micros, self.tour.playback) = (moment.at_micros, Some(playback));
        self.version += 1;
    }

    /// Leaves out the remaining moments, and shows the present.
    pub fn skip_tour(&mut self) {
        self.tour.passed_micros = u64::MAX;
        self.show_now();
    }

    /// Plays the lesson from a time, after a replay.
    pub(super) fn continue_tour_from(&mut self, at_micros: u64, page_millis: f64) {
        // A moment at this time is still to come.
        let passed_micros = self.tour.passed_micros;
        self.show_moment(at_micros, at_micros);
        self.continue_tour(page_millis);
        self.tour.passed_micros = passed_micros;
    }

    /// Begins the slow motion of an election, if the picture has reached one that ends before the
    /// `next` moment. Returns whether the picture belongs to that election now.
    fn replay_election(&mut self, after_micros: u64, next: Option<u64>, page_millis: f64) -> bool {
        let Some(election) = self.due_election(after_micros, next) else { return false };
        let from_micros = election.from_micros.max(after_micros.saturating_add(1));
        if next.is_none() && self.lesson().is_some_and(|lesson| lesson.reveal.is_none()) {
            // A moment before the election can still be reported, so the picture waits.
            if self.moment.is_none() {
                self.continue_tour_from(from_micros, page_millis);
            }
            return true;
        }
        self.tour.has_shown_election = true;
        // The lesson explains an election itself if it has held its picture in the middle of it.
        let is_explained =
            self.moment.as_ref().is_some_and(|it| !it.state.story.ballots.is_empty());
        let until_micros = election.until_micros.min(next.unwrap_or(u64::MAX));
        let episode = Episode { from_micros, until_micros, ..election };
        !is_explained && self.begin_replay(episode, ReplayCause::Lesson, page_millis)
    }

    /// Returns the first election that a fault has caused, if the moving picture has reached it and
    /// no moment comes first. One election is enough for a lesson.
    fn due_election(&self, after_micros: u64, next: Option<u64>) -> Option<Episode> {
        let is_held = self.moment.is_some() && !self.tour.is_playing();
        let is_wanted = !self.skips_slow_motion && !self.tour.has_shown_election && !is_held;
        let live = self.state.as_ref().filter(|_| is_wanted)?;
        let follows_fault = |election: &Episode| {
            live.tape.faults.iter().any(|fault| fault.from_micros == election.from_micros)
        };
        let election = episodes::elections(live)
            .find(|it| it.at_micros > after_micros && follows_fault(it))?;
        let shown_micros = self.moment.as_ref().map_or(u64::MAX, |moment| moment.at_micros);
        (election.from_micros <= shown_micros && next.is_none_or(|next| election.at_micros <= next))
            .then_some(election)
    }

    fn hold_at(&mut self, at_micros: u64) {
        self.tour.passed_micros = at_micros;
        self.show_moment(at_micros, at_micros);
    }

    fn play_tour(&mut self, next: Option<u64>, page_millis: f64) {
        let (Some(playback), Some(moment), Some(live)) =
            (&mut self.tour.playback, &mut self.moment, &self.state)
        else {
            return;
        };
        // The playback knows only the events that had arrived when it was last positioned.
        if moment.at_micros >= playback.end_micros {
            playback.seek(&self.past, moment.at_micros);
            playback.end_micros = live.at_micros;
        }
        playback.end_micros = playback.end_micros.min(next.unwrap_or(u64::MAX));
        let pace = Pace { paused: false, ..self.pace.unwrap_or_default() };
        playback.play(&self.past, moment, pace, page_millis);
        self.version += 1;
        let is_over = moment.state.lesson.as_ref().is_some_and(|lesson| lesson.reveal.is_some());
        match next {
            Some(next) if moment.at_micros >= next => self.hold_at(next),
            None if is_over || moment.at_micros + NEARLY_LIVE_MICROS >= live.at_micros => {
                self.show_now();
            }
            Some(_) | None => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use lab_protocol::state::{LabState, ServerFrame};
    use lab_protocol::{Event, LessonBrief, LessonEvent, LessonResult, Numbered};

    use super::*;

    const SECOND: u64 = 1_000_000;

    /// A lesson that has run to its end at 9 s, with decisive moments at 2 s and 4 s.
    fn finished_lesson() -> Store {
        let brief = LessonBrief { title: "t".into(), hook: "h".into(), questions: Vec::new() };
        let moment = |second: u64| {
            let (at_micros, text) = (second * SECOND, second.to_string());
            LessonEvent::Moment(Box::new(KeyMoment { at_micros, text, beside: None }))
        };
        let result =
            LessonResult { answers: vec![], explain: "e".into(), misconception: "m".into() };
        let events = [
            (1, LessonEvent::Opened(Box::new(brief))),
            (1, LessonEvent::Began),
            (3, moment(2)),
            (5, moment(4)),
            (9, LessonEvent::Revealed(Box::new(result))),
        ];
        let events = (1..).zip(events).map(|(seq, (second, event))| Numbered {
            seq,
            at_micros: second * SECOND,
            event: Event::Lesson(event),
        });
        let mut store = Store::default();
        store.receive(ServerFrame::State { state: Box::new(LabState::default()) }, 0.0);
        let (now_micros, events) = (9 * SECOND, events.collect());
        store.receive(ServerFrame::Events { now_micros, events, unsent_messages: 0 }, 0.0);
        store
    }

    /// Lets a minute of the page's time pass.
    fn wait(store: &mut Store, minute: u32) -> TourSummary {
        (0..600).for_each(|tenth| store.follow_lesson(f64::from(minute * 600 + tenth) * 100.0));
        TourSummary::of(store)
    }

    #[test]
    fn the_picture_waits_at_each_moment_although_the_lab_has_finished() {
        let mut store = finished_lesson();
        for (minute, text, back) in [(0, "2", SECOND), (1, "4", 2 * SECOND)] {
            let tour = wait(&mut store, minute);
            assert_eq!(tour.held.expect("held").text, text);
            assert_eq!((tour.back_micros, tour.has_ended), (Some(back), false));
            store.continue_tour(f64::from(minute + 1) * 60_000.0);
        }
        assert!(wait(&mut store, 2).has_ended && store.moment.is_none());
    }

    /// A position that is kept one tick after its card is shown sends a quick reload one moment back.
    #[test]
    fn a_reload_right_after_any_tick_shows_the_same_moment() {
        let own_lesson = || Store { may_command: true, ..finished_lesson() };
        let mut store = own_lesson();
        let mut kept = None;
        let mut texts = Vec::new();
        for page_millis in (0..100).map(|tick| f64::from(tick) * 100.0) {
            kept = store.follow_lesson_from(|_| None, page_millis).or(kept);
            let Some(held) = TourSummary::of(&store).held else { continue };
            let mut reloaded = own_lesson();
            reloaded.follow_lesson_from(|_| kept, 0.0);
            assert_eq!(TourSummary::of(&reloaded).held.as_ref(), Some(&held));
            texts.push(held.text);
            store.continue_tour(page_millis);
        }
        assert_eq!(texts, ["2", "4"]);
    }

    #[test]
    fn after_going_back_the_picture_is_held_again() {
        let mut store = finished_lesson();
        wait(&mut store, 0);
        store.show_moment(SECOND, SECOND);
        let tour = wait(&mut store, 1);
        assert!(tour.is_paused && tour.held.is_none());
        store.continue_tour(120_000.0);
        assert_eq!(wait(&mut store, 2).held.expect("held").text, "2");
        store.skip_tour();
        assert!(wait(&mut store, 3).has_ended);
    }
}
