//! The time bar: moments of the past, and the speed of a simulated lab or a recording.

use lab_protocol::state::{ClientFrame, Pace};

use super::{App, TapeTimes, runs::start_again};
use crate::{
    feed::page_millis,
    model::{ReplayCause, ReplayControl, Store, slow_motion::episodes::Episode},
    reload,
    scene::tape,
    view::{Action, tape_bar::next_speed},
};

impl TapeTimes {
    /// Returns the times to show. They are rounded, so that the page is seldom rendered again.
    pub(super) fn of(store: &Store, now_micros: u64) -> Self {
        let is_slow = store.pace.is_some_and(|pace| pace.paused || pace.percent < 100);
        let grain = if is_slow { 1_000 } else { 100_000 };
        let oldest_micros = store.past.oldest_micros().unwrap_or(now_micros);
        let shown = store.moment.as_ref().map_or(now_micros, |moment| moment.at_micros);
        let landmarks = (
            store.past.previous_landmark(shown).is_some(),
            store.past.next_landmark(shown).is_some() && store.moment.is_some(),
        );
        let end_micros = store.playback.as_ref().map(|playback| playback.end_micros);
        let now_micros = if end_micros.is_some() { shown } else { now_micros / grain * grain };
        Self { now_micros, oldest_micros, end_micros, landmarks }
    }
}

impl App {
    /// Shows a moment of the past, or an event that is at most `near_micros` away from it. The tape
    /// does not move if the moment is on it.
    pub(super) fn show_moment(&mut self, at_micros: u64, near_micros: u64) {
        let mut store = self.store.borrow_mut();
        let now = store.clock.now(page_millis());
        let at_micros = at_micros.max(store.past.oldest_micros().unwrap_or(0));
        let at_micros = if store.playback.is_some() { at_micros.min(now) } else { at_micros };
        let mut tape_choices = self.tape_choices.borrow_mut();
        let until = tape_choices.tape_until.unwrap_or(now);
        let end_for = |at| tape::end_that_shows(at, until, now, tape_choices.tape_span_micros);
        let near = store.past.next_landmark(at_micros.saturating_sub(near_micros + 1));
        // An event just beside the tape would move the tape under the pointer.
        let near = near.filter(|landmark| {
            landmark.at_micros <= at_micros + near_micros
                && end_for(landmark.at_micros) == end_for(at_micros)
        });
        let at_micros = near.map_or(at_micros, |landmark| landmark.at_micros);
        if at_micros > now {
            drop((store, tape_choices));
            return self.show_now();
        }
        let until = end_for(at_micros);
        tape_choices.tape_until = Some(until);
        store.show_moment(at_micros, until);
    }

    /// Shows an episode in slow motion. The tape stands still meanwhile, so that its mark stays.
    pub(super) fn replay(&mut self, episode: Episode) {
        // Only the first of two twins is replayed. The second one stands at this moment.
        if self.summary.twins.is_some() {
            self.show_moment(episode.at_micros, 0);
        }
        if !self.store.borrow_mut().begin_replay(episode, ReplayCause::Asked, page_millis()) {
            return self.show_moment(episode.at_micros, 0);
        }
        self.next_focus = Some("#slow-next".to_owned());
        // The tape stands still, so the mark stays in view.
        let now = self.store.borrow().clock.now(page_millis());
        self.tape_choices.borrow_mut().tape_until.get_or_insert(now);
    }

    /// Sets the length of the tape. If the page shows a moment of the past, the tape moves to it.
    pub(super) fn set_tape_span(&mut self, seconds: u64) {
        self.tape_choices.borrow_mut().tape_span_micros = seconds * 1_000_000;
        let shown = self.store.borrow().moment.as_ref().map(|moment| moment.at_micros);
        if let Some(at_micros) = shown {
            self.show_moment(at_micros, 0);
        }
    }

    /// Moves the tape when a recording plays beyond its visible part.
    pub(super) fn follow_playback(&self) {
        let (mut store, mut tape_choices) =
            (self.store.borrow_mut(), self.tape_choices.borrow_mut());
        let (Some(playback), Some(moment)) = (&store.playback, &store.moment) else { return };
        let (end, span) = (playback.end_micros, tape_choices.tape_span_micros);
        let until = tape_choices.tape_until.unwrap_or(end);
        let until = tape::end_that_shows(moment.at_micros, until, end, span);
        tape_choices.tape_until = Some(until);
        store.show_tape(until);
    }

    /// Stops the tape before the step of slow motion leaves it.
    pub(super) fn follow_replay(&self) {
        let (mut store, mut tape_choices) =
            (self.store.borrow_mut(), self.tape_choices.borrow_mut());
        let Some(moment) = store.moment.as_ref().filter(|_| self.summary.replay.is_some()) else {
            return;
        };
        let now = store.clock.now(page_millis());
        let until = tape_choices.tape_until.unwrap_or(now);
        let end = tape::end_that_shows(moment.at_micros, until, now, tape_choices.tape_span_micros);
        if end != until {
            tape_choices.tape_until = Some(end);
            store.show_tape(end);
        }
    }

    /// Holds a lesson at its next decisive moment, and ends the tape at the shown moment.
    pub(super) fn follow_tour(&self) {
        let mut store = self.store.borrow_mut();
        store.follow_teacher(page_millis());
        let position = store.follow_lesson_from(|run| reload::number(run, "moment"), page_millis());
        if let (Some(micros), Some(state)) = (position, &store.state) {
            reload::set_number(&state.run, "moment", micros);
        }
        if let (Some(place), Some(feed)) = (store.new_place_of_teacher(), &self.feed) {
            feed.send(&ClientFrame::Class(lab_protocol::state::ClassRequest::Lead(place)));
        }
        if let Some(moment) = store.moment.as_ref().filter(|_| store.is_touring()) {
            let mut tape_choices = self.tape_choices.borrow_mut();
            // The tape does not move while the user drags the time on it.
            let until = tape_choices.tape_until.unwrap_or(0);
            tape_choices.tape_until = Some(until.max(moment.at_micros));
        }
    }

    /// Sets the speed of a recording. At its end, *Play* begins again.
    fn set_playback_pace(&mut self, pace: Pace) {
        if !pace.paused && self.tape_times.end_micros == Some(self.tape_times.now_micros) {
            self.show_moment(0, 0);
        }
        self.store.borrow_mut().set_playback_pace(pace, page_millis());
    }

    /// Shows the present state again, or the end of a recording.
    pub(super) fn show_now(&mut self) {
        if let Some(end_micros) = self.tape_times.end_micros {
            return self.show_moment(end_micros, 0);
        }
        self.store.borrow_mut().show_now();
        self.tape_choices.borrow_mut().tape_until = None;
    }

    /// Shows the next or previous election, fault or lost write. After the last one, shows the
    /// present.
    pub(super) fn show_landmark(&mut self, next: bool) {
        let landmark = {
            let store = self.store.borrow();
            let now = store.clock.now(page_millis());
            let shown = store.moment.as_ref().map_or(now, |moment| moment.at_micros);
            match next {
                true => store.past.next_landmark(shown),
                false => store.past.previous_landmark(shown),
            }
        };
        match landmark {
            Some(landmark) => self.show_moment(landmark.at_micros, 0),
            None if next => self.show_now(),
            None => {}
        }
    }

    /// Changes the speed of a simulated lab or a recording, or goes to its next event. A lab shows
    /// its present state, so that the user sees the effect.
    pub(super) fn change_time(&mut self, frame: &ClientFrame) {
        match (self.feed.clone(), frame) {
            (Some(feed), _) => {
                self.show_now();
                return feed.send(frame);
            }
            (None, ClientFrame::Pace(pace)) => self.set_playback_pace(*pace),
            (None, _) => self.store.borrow_mut().step_playback(),
        }
        self.tick();
    }

    /// Lets the simulated lab return to the shown moment. The page shows this moment until the lab
    /// has returned to it.
    pub(super) fn branch(&self) {
        if let Some(fragment) = self.fragment_to_go_on() {
            return start_again(&fragment);
        }
        let mut store = self.store.borrow_mut();
        let (Some(moment), Some(feed), Some(_)) = (&store.moment, &self.feed, store.pace) else {
            return;
        };
        let at_micros = moment.at_micros;
        store.branching = true;
        store.version += 1;
        drop(store);
        feed.send(&ClientFrame::Branch { at_micros });
    }

    /// Opens or closes the panel that shares the run. Requests the address of the shown moment.
    pub(super) fn show_share(&mut self, open: bool) -> bool {
        (self.sharing, self.keys) = (open, false);
        self.next_focus = Some(if open { "#close-share" } else { "#open-menu" }.to_owned());
        let mut store = self.store.borrow_mut();
        store.saved.clear();
        store.version += 1;
        let at_micros = store.moment.as_ref().map_or(u64::MAX, |moment| moment.at_micros);
        store.address = self.link_to_file(at_micros).map(|fragment| (at_micros, fragment));
        drop(store);
        if let (true, Some(feed)) = (open, &self.feed) {
            feed.send(&ClientFrame::Share { at_micros });
        }
        self.tick();
        true
    }

    /// Returns the action of a key that controls the time.
    pub(super) fn time_action(&self, key: &str) -> Option<Action> {
        let store = self.store.borrow();
        let (pace, is_past) = (store.pace, store.past_micros().is_some());
        let with_speed = |faster| {
            let pace = pace?;
            let percent = next_speed(pace.percent, faster)?;
            Some(Action::SetPace(Pace { percent, ..pace }))
        };
        if let Some(replay) = &self.summary.replay {
            let control = match key {
                " " => Some(ReplayControl::Play(!replay.is_playing)),
                "." => Some(ReplayControl::Show(replay.position + 1)),
                "," => Some(ReplayControl::Show(replay.position.saturating_sub(1))),
                "n" | "N" | "Escape" => Some(ReplayControl::End),
                _ => None,
            };
            if let Some(control) = control {
                return Some(Action::ControlReplay(control));
            }
        }
        match (key, pace) {
            ("n" | "N", _) => Some(Action::ShowNow),
            (" ", _) if is_past && store.is_touring() => Some(Action::GoOn),
            (" ", _) if is_past => Some(Action::ShowNow),
            (" ", Some(pace)) => Some(Action::SetPace(Pace { paused: !pace.paused, ..pace })),
            (" ", None) => {
                let at_micros = store.clock.now(page_millis());
                Some(Action::ShowMoment { at_micros, near_micros: 0 })
            }
            ("g" | "G", Some(_)) if store.moment.is_some() => Some(Action::Branch),
            (".", Some(_)) => Some(Action::StepTime),
            ("+" | "=", _) => with_speed(true),
            ("-", _) => with_speed(false),
            ("j" | "J", _) => Some(Action::ShowLandmark { next: false }),
            ("k" | "K", _) => Some(Action::ShowLandmark { next: true }),
            ("?", _) => Some(Action::ShowKeys(!self.keys)),
            _ => None,
        }
    }
}
