//! Plays a recording. The page has all its moments in a [`Past`], and always shows one of them.
//! This module moves the shown moment forward, by time or from event to event.

use lab_protocol::Numbered;
use lab_protocol::state::{Pace, Past, RunHead, StepStart};

use super::moment::{Moment, apply};
use super::step::describe_events;

/// Maximum real time that one call of `play` catches up, for example after the page was hidden.
const CATCH_UP_MILLIS: f64 = 250.0;

/// A recording that the page shows.
#[derive(Debug, Default)]
pub struct Playback {
    /// Its description.
    pub head: RunHead,
    /// Its last moment, microseconds of the run.
    pub end_micros: u64,
    /// The events between the shown moment and the next checkpoint, the last one first.
    upcoming: Vec<Numbered>,
    /// Time of the next checkpoint of the past.
    checkpoint_micros: Option<u64>,
    /// The page's time at the last call of [`Self::play`].
    played_millis: f64,
}

impl Playback {
    /// Creates the playback. [`Self::seek`] must follow.
    pub fn new(head: RunHead, end_micros: u64) -> Self {
        Self { head, end_micros, ..Self::default() }
    }

    /// Continues at another moment.
    pub fn seek(&mut self, past: &Past, at_micros: u64) {
        (self.upcoming, self.checkpoint_micros) = past.events_after(at_micros);
        self.upcoming.reverse();
    }

    /// Moves the moment by the time that has passed on the page.
    pub fn play(&mut self, past: &Past, moment: &mut Moment, pace: Pace, page_millis: f64) {
        let millis = (page_millis - self.played_millis).min(CATCH_UP_MILLIS);
        self.played_millis = page_millis;
        if !pace.paused {
            let micros = (millis * 10.0 * f64::from(pace.percent)) as u64;
            moment.flights.set_speed(pace.percent);
            self.move_to(past, moment, (moment.at_micros + micros).min(self.end_micros));
        }
    }

    /// Moves the moment to the next event that changes the picture, and describes this event.
    pub fn step(&mut self, past: &Past, moment: &mut Moment) -> String {
        let (start, story_before) = (StepStart::of(&moment.state), moment.state.story.revision());
        moment.flights.begin_steps();
        while let Some(next) =
            self.upcoming.last().map(|event| event.at_micros).or(self.checkpoint_micros)
        {
            let events = self.move_to(past, moment, next);
            if start.ends_with(&events, &moment.state) {
                return describe_events(&events, &moment.state, story_before);
            }
        }
        String::new()
    }

    /// Moves the moment to a later time. Returns the events on the way.
    fn move_to(&mut self, past: &Past, moment: &mut Moment, at_micros: u64) -> Vec<Numbered> {
        let mut events = Vec::new();
        loop {
            while let Some(event) = self.upcoming.pop_if(|event| event.at_micros <= at_micros) {
                apply(&mut moment.state, &mut moment.flights, &event);
                events.push(event);
            }
            let Some(next) = self.checkpoint_micros.filter(|next| *next <= at_micros) else {
                break;
            };
            // Events can be missing before a checkpoint, so its state replaces the present one.
            let found = past.state_at(next, |state, event| {
                apply(state, &mut moment.flights, event);
            });
            if let Some((_, state)) = found {
                moment.state = state;
            }
            self.seek(past, next);
        }
        moment.at_micros = at_micros;
        moment.flights.drop_invisible(at_micros);
        events
    }
}

#[cfg(test)]
mod tests {
    use lab_protocol::Event;
    use lab_protocol::recording::{MAGIC, encode};
    use lab_protocol::state::RunReader;

    use super::*;
    use crate::model::Flights;

    const SECOND: u64 = 1_000_000;

    /// Opens a recording with one note in each of 30 seconds, so it has several checkpoints.
    fn open() -> (Past, Playback, Moment) {
        let mut reader = RunReader::default();
        reader.push(MAGIC).expect("a journal");
        for seq in 1..=30 {
            let event = Event::Note { text: seq.to_string() };
            reader.push(&encode(&Numbered { seq, at_micros: seq * SECOND, event })).expect("reads");
        }
        let run = reader.finish().expect("a run");
        let moment = Moment::of(&run.past, 0, Flights::default()).expect("a moment");
        let mut playback = Playback::new(run.head, run.last.at_micros);
        playback.seek(&run.past, moment.at_micros);
        (run.past, playback, moment)
    }

    #[test]
    fn a_played_moment_equals_the_same_moment_after_a_jump() {
        let (past, mut playback, mut moment) = open();
        playback.play(&past, &mut moment, Pace { paused: true, percent: 100 }, 100.0);
        for tenth in 2..40 {
            let pace = Pace { paused: false, percent: 1_000 };
            playback.play(&past, &mut moment, pace, tenth as f64 * 100.0);
            assert_eq!(moment.at_micros, tenth.min(30) * SECOND);
            let jumped = Moment::of(&past, moment.at_micros, Flights::default()).expect("a moment");
            assert_eq!(moment.state, jumped.state);
        }
    }

    #[test]
    fn steps_go_to_each_event_and_stop_at_the_end() {
        let (past, mut playback, mut moment) = open();
        for second in 2..=30 {
            assert!(playback.step(&past, &mut moment).contains(&second.to_string()));
            assert_eq!(moment.at_micros, second * SECOND);
        }
        assert_eq!(playback.step(&past, &mut moment), "");
    }
}
