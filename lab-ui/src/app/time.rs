//! The time bar: moments of the past, and the speed of a simulated lab.

use lab_state::{ClientFrame, Pace};

use super::{App, TapeTimes};
use crate::{
    feed::page_millis,
    model::Store,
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
        Self { now_micros: now_micros / grain * grain, oldest_micros, landmarks }
    }
}

impl App {
    /// Shows a moment of the past, or an event that is at most `near_micros` away from it. The tape
    /// does not move if the moment is on it.
    pub(super) fn show_moment(&mut self, at_micros: u64, near_micros: u64) {
        let mut store = self.store.borrow_mut();
        let now = store.clock.now(page_millis());
        let mut canvas_view = self.canvas_view.borrow_mut();
        let until = canvas_view.tape_until.unwrap_or(now);
        let end_for = |at| tape::end_that_shows(at, until, now, canvas_view.tape_span_micros);
        let near = store.past.next_landmark(at_micros.saturating_sub(near_micros + 1));
        // An event just beside the tape would move the tape under the pointer.
        let near = near.filter(|landmark| {
            landmark.at_micros <= at_micros + near_micros
                && end_for(landmark.at_micros) == end_for(at_micros)
        });
        let at_micros = near.map_or(at_micros, |landmark| landmark.at_micros);
        if at_micros > now {
            drop((store, canvas_view));
            return self.show_now();
        }
        let until = end_for(at_micros);
        canvas_view.tape_until = Some(until);
        store.show_moment(at_micros, until);
    }

    /// Sets the length of the tape. If the page shows a moment of the past, the tape moves to it.
    pub(super) fn set_tape_span(&mut self, seconds: u64) {
        self.canvas_view.borrow_mut().tape_span_micros = seconds * 1_000_000;
        let shown = self.store.borrow().moment.as_ref().map(|moment| moment.at_micros);
        if let Some(at_micros) = shown {
            self.show_moment(at_micros, 0);
        }
    }

    /// Shows the present state again.
    pub(super) fn show_now(&mut self) {
        self.store.borrow_mut().show_now();
        self.canvas_view.borrow_mut().tape_until = None;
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

    /// Changes the speed of a simulated lab, or lets it go to its next event. Shows the present
    /// state, so that the user sees the effect.
    pub(super) fn change_time(&mut self, frame: &ClientFrame) {
        self.show_now();
        if let Some(feed) = &self.feed {
            feed.send(frame);
        }
    }

    /// Lets the simulated lab return to the shown moment. The page shows this moment until the lab
    /// has returned to it.
    pub(super) fn branch(&self) {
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
        self.next_focus = Some(if open { "#close-share" } else { "#open-share" }.to_owned());
        let mut store = self.store.borrow_mut();
        store.address = None;
        store.version += 1;
        let at_micros = store.moment.as_ref().map_or(u64::MAX, |moment| moment.at_micros);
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
        let (pace, is_past) = (store.pace, store.moment.is_some());
        let with_speed = |faster| {
            let pace = pace?;
            let percent = next_speed(pace.percent, faster)?;
            Some(Action::SetPace(Pace { percent, ..pace }))
        };
        match (key, pace) {
            ("n" | "N", _) => Some(Action::ShowNow),
            (" ", _) if is_past => Some(Action::ShowNow),
            (" ", Some(pace)) => Some(Action::SetPace(Pace { paused: !pace.paused, ..pace })),
            (" ", None) => {
                let at_micros = store.clock.now(page_millis());
                Some(Action::ShowMoment { at_micros, near_micros: 0 })
            }
            ("g" | "G", Some(_)) if is_past => Some(Action::Branch),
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
