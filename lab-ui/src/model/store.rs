//! The page's copy of the lab's state, updated by the frames that arrive.

mod replay;
mod tour;

use lab_protocol::MemberNo;
use lab_protocol::state::{
    Applied, LAB_PROTOCOL_VERSION, LabState, OpenedRun, Pace, Past, ServerFrame, puzzle::Board,
};

use self::replay::Replay;
pub use self::replay::{ReplayCause, ReplayControl, ReplaySummary};
pub use self::tour::{Tour, TourSummary};
use super::branches::{BranchList, KeptBranches};
use super::gauges::{self, Gauge};
use super::{
    Clock, Flights, Moment,
    board::{BoardView, RACING_WRITES},
    moment::apply,
    playback::Playback,
    step,
    twins::Comparison,
};

/// Connection to the lab.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Connection {
    /// Not connected yet.
    #[default]
    Connecting,
    /// Events arrive.
    Live,
    /// The connection is lost. The page keeps the last state and tries again.
    Lost,
    /// The lab refuses this browser: the user must open the link that the lab printed.
    NoSession,
    /// The page has no lab, and its file is not open: it is being read, or it cannot be read.
    NoRun,
}

/// The page's reaction to a frame: what the connection must do next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reaction {
    /// Nothing.
    Nothing,
    /// Acknowledge all events up to this number.
    Acknowledge(u64),
    /// Request the whole state.
    Resync,
    /// Reload the page: the lab has another version.
    Reload,
    /// Close the connection, and get the whole recording that the server shows.
    OpenRecording,
}

/// State of the page.
#[derive(Debug, Default)]
pub struct Store {
    /// The lab's state; `None` until it has arrived.
    pub state: Option<LabState>,
    /// The lab's time.
    pub clock: Clock,
    /// Recent messages.
    pub flights: Flights,
    /// The lab's time that the live picture shows, microseconds of the run.
    picture_micros: u64,
    /// The episode that the page shows in slow motion. `moment` then has its step.
    replay: Option<Replay>,
    /// The speed of slow motion that the user has chosen, in percent.
    replay_percent: Option<u32>,
    /// The user wants slow motion only on request.
    pub skips_slow_motion: bool,
    /// Time of the user's newest action on the cluster, until its effect is replayed.
    own_action_micros: Option<u64>,
    /// Connection to the lab.
    pub connection: Connection,
    /// The lab accepts commands; `false` for a recording.
    pub may_command: bool,
    /// The earlier moments that the page can show.
    pub past: Past,
    /// The moment of the past that the page shows; `None` while it shows now.
    pub moment: Option<Moment>,
    /// The time at the end of the visible part of the tape, and the state at this time. `None`
    /// while the page shows the present.
    old_tape: Option<(u64, LabState)>,
    /// A simulated lab is returning to the moment that is shown.
    pub branching: bool,
    /// The branches of a simulated lab.
    pub branches: KeptBranches,
    /// The moment that the user shares, and the fragment of its address.
    pub address: Option<(u64, String)>,
    /// The trace hashes that belong to `address`, by second.
    pub traces: Vec<u32>,
    /// The result of *Save as file*, in words.
    pub saved: String,
    /// The recording that the page shows. `state` is then its end, and there is always a `moment`.
    pub playback: Option<Playback>,
    /// The twin of a simulated lab: the setting of each cluster in words, and the twin's data.
    pub twin: Option<([String; 2], Box<Self>)>,
    /// A problem that the page shows until the user closes it; empty if there is none.
    pub notice: String,
    /// The speed of a simulated lab's time; `None` if the time cannot be changed.
    pub pace: Option<Pace>,
    /// Description of the newest events while the time stands still.
    pub newest_step: String,
    /// Why the newest command was refused; empty if it was not.
    pub refused: String,
    /// The class, if the lab was opened to one.
    pub class: Option<lab_protocol::state::ClassSummary>,
    /// The way through the decisive moments of a lesson.
    pub tour: Tour,
    /// The lab's scenario.
    pub scenario: Option<lab_protocol::state::ScenarioSummary>,
    /// The key whose value is shown for each member; empty if there is none.
    pub followed_key: String,
    /// Grows with each change of the store, so that the panels are updated.
    pub version: u64,
}

impl Store {
    /// Applies a frame that arrived at `page_millis`.
    pub fn receive(&mut self, frame: ServerFrame, page_millis: f64) -> Reaction {
        self.version += 1;
        match frame {
            ServerFrame::Hello { version, may_command, now_micros } => {
                if version != LAB_PROTOCOL_VERSION {
                    return Reaction::Reload;
                }
                if !may_command && !self.is_viewer() {
                    self.connection = Connection::NoRun;
                    return Reaction::OpenRecording;
                }
                self.may_command = may_command;
                self.scenario = None;
                self.pace = None;
                self.connection = Connection::Live;
                self.clock.reset();
                self.clock.add_sample(page_millis, now_micros);
                Reaction::Nothing
            }
            ServerFrame::State { state } => {
                let seq = state.seq;
                if self.state.as_ref().is_some_and(|earlier| earlier.run != state.run) {
                    self.show_now();
                    self.tour = Tour::default();
                }
                if std::mem::take(&mut self.branching) {
                    self.show_now();
                    self.past.return_to(&state);
                    self.tour = Tour::from_time(state.at_micros);
                } else if self.state.as_ref().is_some_and(|it| it.run == state.run && it.seq > seq)
                {
                    // After a new connection, the lab sends the run of a lesson again.
                    self.past.return_to(&state);
                } else {
                    self.past.begin(&state);
                }
                self.flights.begin(&state);
                self.state = Some(*state);
                Reaction::Acknowledge(seq)
            }
            ServerFrame::Events { now_micros, events, unsent_messages } => {
                self.connection = Connection::Live;
                self.clock.add_sample(page_millis, now_micros);
                self.flights.add_unsent(unsent_messages);
                let Some(state) = self.state.as_mut() else { return Reaction::Resync };
                let is_step = self.pace.is_some_and(|pace| pace.paused);
                if is_step {
                    self.clock.begin_steps();
                    self.flights.begin_steps();
                }
                let story_before = state.story.revision();
                for numbered in &events {
                    if apply(state, &mut self.flights, numbered) == Applied::Gap {
                        return Reaction::Resync;
                    }
                }
                self.past.add(&events, state);
                if let Some((until_micros, state)) = &mut self.old_tape {
                    // Events from the end of this part can arrive after it was shown.
                    for event in events.iter().filter(|event| event.at_micros <= *until_micros) {
                        state.apply(event, false);
                    }
                }
                if is_step {
                    self.newest_step = step::describe_events(&events, state, story_before);
                }
                let seq = state.seq;
                self.notice_own_actions(&events);
                Reaction::Acknowledge(seq)
            }
            ServerFrame::Pace { now_micros, pace } => {
                self.pass_to_twin(ServerFrame::Pace { now_micros, pace }, page_millis);
                self.pace = Some(pace);
                let percent = if pace.paused { 0 } else { pace.percent };
                self.clock.set_speed(page_millis, now_micros, percent);
                if !pace.paused {
                    self.flights.set_speed(percent);
                    self.newest_step.clear();
                }
                Reaction::Nothing
            }
            ServerFrame::Branches { current, all } => {
                self.pass_to_twin(ServerFrame::Branches { current, all: all.clone() }, page_millis);
                self.branching |= self.branches.update(BranchList { current, all }, &mut self.past);
                Reaction::Nothing
            }
            ServerFrame::Address { at_micros, fragment } => {
                self.address = Some((at_micros, fragment));
                Reaction::Nothing
            }
            ServerFrame::Traces { by_second } => {
                self.traces = by_second;
                Reaction::Nothing
            }
            ServerFrame::TwinState { names, state } => {
                if self.twin.is_none() {
                    self.twin = Some((names, Box::default()));
                    let BranchList { current, all } = self.branches.list.clone();
                    self.pass_to_twin(ServerFrame::Branches { current, all }, page_millis);
                }
                self.pass_to_twin(ServerFrame::State { state }, page_millis);
                Reaction::Nothing
            }
            ServerFrame::TwinEvents { events } => {
                let now_micros = self.clock.now(page_millis);
                let frame = ServerFrame::Events { now_micros, events, unsent_messages: 0 };
                self.pass_to_twin(frame, page_millis);
                Reaction::Nothing
            }
            ServerFrame::Scenario(scenario) => {
                self.scenario = Some(scenario);
                Reaction::Nothing
            }
            ServerFrame::Class(class) => {
                self.class = Some(class);
                Reaction::Nothing
            }
            // The feed keeps it.
            ServerFrame::Resume(_) => Reaction::Nothing,
            ServerFrame::Notice { text } => {
                self.notice = text;
                Reaction::Nothing
            }
            ServerFrame::Answer { refused, .. } => {
                self.refused = refused;
                Reaction::Nothing
            }
        }
    }

    /// Returns whether this browser watches a teacher's lab.
    pub fn is_viewer(&self) -> bool {
        self.class.as_ref().is_some_and(|class| class.is_viewer)
    }

    fn pass_to_twin(&mut self, frame: ServerFrame, page_millis: f64) {
        if let Some((_, twin)) = &mut self.twin {
            twin.flights.reduced_motion = self.flights.reduced_motion;
            twin.receive(frame, page_millis);
        }
    }

    /// Compares the first cluster with its twin.
    pub fn comparison(&self) -> Option<Comparison> {
        let (names, twin) = self.twin.as_ref()?;
        Some(Comparison::of(names, [self.shown_state()?, twin.shown_state()?], twin.board()?))
    }

    /// Replaces all data by a recording, which is paused. [`Self::show_moment`] must follow.
    pub fn open(&mut self, run: OpenedRun) {
        let end_micros = run.end_micros();
        let OpenedRun { head, past, last, torn } = run;
        let reduced_motion = self.flights.reduced_motion;
        *self = Self { version: self.version + 1, past, state: Some(last), ..Self::default() };
        self.connection = Connection::Live;
        self.flights.reduced_motion = reduced_motion;
        self.clock.set_speed(0.0, end_micros, 0);
        self.pace = Some(Pace { paused: true, ..Pace::default() });
        self.playback = Some(Playback::new(head, end_micros));
        if torn {
            self.set_notice(
                "The recording's end is missing. Everything before it is shown.".into(),
            );
        }
    }

    /// Sets the speed of a recording.
    pub fn set_playback_pace(&mut self, pace: Pace, page_millis: f64) {
        self.leave_replay();
        self.play(page_millis);
        self.version += 1;
        self.pace = Some(pace);
        self.flights.set_speed(pace.percent);
        self.newest_step.clear();
    }

    /// Pauses a recording at its next event.
    pub fn step_playback(&mut self) {
        self.leave_replay();
        if let Self { playback: Some(playback), moment: Some(moment), pace: Some(pace), .. } = self
        {
            pace.paused = true;
            self.newest_step = playback.step(&self.past, moment);
            self.version += 1;
        }
    }

    /// Moves a recording forward, and pauses it at its end.
    fn play(&mut self, page_millis: f64) {
        if let Self { playback: Some(playback), moment: Some(moment), pace: Some(pace), .. } = self
        {
            playback.play(&self.past, moment, *pace, page_millis);
            self.version += u64::from(!pace.paused);
            pace.paused |= moment.at_micros == playback.end_micros;
        }
    }

    /// Shows a text above the picture; an empty text removes it.
    pub fn set_notice(&mut self, text: String) {
        self.notice = text;
        self.version += 1;
    }

    /// Records that the connection is lost, and stops the clock.
    pub fn disconnect(&mut self, page_millis: f64) {
        if self.connection == Connection::Live {
            self.connection = Connection::Lost;
        }
        self.clock.stop(page_millis);
        self.version += 1;
    }

    /// Plays a recording, and drops invisible messages.
    pub fn advance(&mut self, page_millis: f64) {
        self.picture_micros = self.clock.shown(page_millis);
        self.flights.drop_invisible(self.picture_micros);
        if let Some((_, twin)) = &mut self.twin {
            twin.picture_micros = self.picture_micros;
            twin.flights.drop_invisible(self.picture_micros);
        }
        self.play(page_millis);
        self.follow_replay(page_millis);
    }

    /// Returns whether the drawing changes even if no frame arrives from the lab.
    pub fn moves(&self) -> bool {
        let stands_still =
            self.past_micros().is_some() || self.pace.is_some_and(|pace| pace.paused);
        (self.connection == Connection::Live && !stands_still) || self.tour.is_playing()
    }

    /// Returns the shown moment if it is the past of a lab. A recording has no present and no past.
    pub fn past_micros(&self) -> Option<u64> {
        self.moment.as_ref().filter(|_| self.playback.is_none()).map(|moment| moment.at_micros)
    }

    /// Returns the state that the page shows: the present state, or the state at a moment of the
    /// past.
    pub fn shown_state(&self) -> Option<&LabState> {
        self.moment.as_ref().map(|moment| &moment.state).or(self.state.as_ref())
    }

    /// Returns the rows under the ring.
    pub fn gauges(&self) -> Vec<Gauge> {
        self.shown_state().map(|state| gauges::of(state, &self.followed_key)).unwrap_or_default()
    }

    /// Returns the picture.
    pub fn board(&self) -> Option<Board> {
        let state = self.shown_state()?;
        let live_micros = state.at_micros.max(self.picture_micros);
        let view = BoardView {
            state,
            flights: self.shown_flights(),
            now_micros: self.moment.as_ref().map_or(live_micros, |moment| moment.at_micros),
            is_still: self.is_paused()
                && !self.tour.is_playing()
                && self.playback.as_ref().is_none_or(|_| self.pace.is_some_and(|pace| pace.paused)),
            held: None,
            step: self.replay_step(),
        };
        Some(BoardView { held: TourSummary::of(self).held.as_ref(), ..view }.board())
    }

    /// Whether the page shows a moment of the past, or a lab that is paused.
    fn is_paused(&self) -> bool {
        self.moment.is_some() || self.pace.is_some_and(|pace| pace.paused)
    }

    /// Whether the picture follows logs that grow too fast to be read.
    pub(super) fn are_logs_racing(&self) -> bool {
        let workload = self.shown_state().and_then(|state| state.workload.as_ref());
        !self.is_paused() && workload.is_some_and(|spec| spec.puts_per_second >= RACING_WRITES)
    }

    /// Returns the time of a picture of the past that stands still.
    pub fn still_micros(&self) -> Option<u64> {
        let is_played = self.playback.is_some() && self.pace.is_some_and(|pace| !pace.paused);
        let moment = self.moment.as_ref().filter(|_| !is_played && !self.tour.is_playing());
        moment.map(|moment| moment.at_micros)
    }

    /// Returns the step of slow motion that the picture shows.
    pub fn replay_step(&self) -> Option<&super::slow_motion::Step> {
        self.replay.as_ref().map(Replay::step)
    }

    /// Returns the messages that the page shows.
    pub fn shown_flights(&self) -> &Flights {
        self.moment.as_ref().map_or(&self.flights, |moment| &moment.flights)
    }

    /// Returns the lab's time in the picture, and the time up to which messages are drawn.
    pub fn shown_times(&self, page_millis: f64) -> (u64, u64) {
        match &self.moment {
            Some(moment) => (moment.at_micros, moment.at_micros),
            None => (self.clock.now(page_millis), self.clock.shown(page_millis)),
        }
    }

    /// Shows a moment of the past, and the tape that ends at `tape_until`.
    pub fn show_moment(&mut self, at_micros: u64, tape_until: u64) {
        self.version += 1;
        self.tour.pause();
        self.replay = None;
        let mut flights = self.flights.without_messages();
        // The style sheet hides the moving messages of a board, and its still ones are needed.
        flights.reduced_motion = false;
        self.moment = Moment::of(&self.past, at_micros, flights);
        if let (Some(playback), Some(moment)) = (&mut self.playback, &self.moment) {
            playback.seek(&self.past, moment.at_micros);
            self.newest_step.clear();
        }
        if let Some((_, twin)) = &mut self.twin {
            twin.moment = Moment::of(&twin.past, at_micros, twin.flights.without_messages());
        }
        self.show_tape(tape_until);
    }

    /// Shows the tape that ends at `tape_until`.
    pub fn show_tape(&mut self, tape_until: u64) {
        // The present state has only the last minutes of the tape. So it loses this part while the
        // page shows the moment.
        if self.old_tape.as_ref().is_none_or(|(until, _)| *until != tape_until) {
            let mut flights = self.flights.without_messages();
            let state = self.past.state_at(tape_until, |state, event| {
                apply(state, &mut flights, event);
            });
            self.old_tape = state.map(|(_, state)| (tape_until, state));
        }
    }

    /// Shows the present state again.
    pub fn show_now(&mut self) {
        self.version += 1;
        self.tour.pause();
        self.replay = None;
        self.moment = None;
        self.old_tape = None;
        if let Some((_, twin)) = &mut self.twin {
            twin.show_now();
        }
    }

    /// Returns the state whose tape is shown.
    pub fn tape_state(&self) -> Option<&LabState> {
        // The tape must not show how a lesson continues.
        if self.is_touring() {
            return self.shown_state();
        }
        self.old_tape.as_ref().map(|(_, state)| state).or(self.state.as_ref())
    }

    /// Returns the member that is selected at first: the leader, else the lowest number.
    pub fn first_choice(&self) -> Option<MemberNo> {
        let state = self.shown_state()?;
        state.leader().or_else(|| state.members.keys().next().copied())
    }
}

#[cfg(test)]
mod tests {
    use lab_protocol::{DrillBrief, DrillEvent, Event, Fog, Numbered, WorkloadSpec};

    use super::*;
    use crate::model::Summary;
    use crate::model::fixtures::{plan, run_started};

    fn started(seq: u64, run: &str) -> Numbered {
        let event = run_started(run, [plan(1), plan(2)]);
        Numbered { seq, at_micros: 0, event }
    }

    fn note(seq: u64) -> Numbered {
        Numbered { seq, at_micros: seq * 10, event: Event::Note { text: seq.to_string() } }
    }

    fn note_at(seq: u64, seconds: u64) -> Numbered {
        Numbered { at_micros: seconds * 1_000_000, ..note(seq) }
    }

    fn events(events: Vec<Numbered>) -> ServerFrame {
        ServerFrame::Events { now_micros: 0, events, unsent_messages: 0 }
    }

    #[test]
    fn later_events_are_applied_to_the_received_state() {
        let mut store = Store::default();
        assert_eq!(store.receive(events(vec![note(1)]), 0.0), Reaction::Resync);
        let mut state = LabState::default();
        state.apply(&started(1, "a"), true);
        let hello =
            ServerFrame::Hello { version: LAB_PROTOCOL_VERSION, may_command: true, now_micros: 5 };
        assert_eq!(store.receive(hello, 0.0), Reaction::Nothing);
        let frame = ServerFrame::State { state: Box::new(state) };
        assert_eq!(store.receive(frame, 0.0), Reaction::Acknowledge(1));
        assert_eq!(store.receive(events(vec![note(2), note(3)]), 0.0), Reaction::Acknowledge(3));
        assert_eq!(
            store.receive(events(vec![note(2)]), 0.0),
            Reaction::Acknowledge(3),
            "received before"
        );
        assert_eq!(store.state.as_ref().map(|state| state.story.lines.len()), Some(3));
    }

    #[test]
    fn the_events_of_a_new_run_are_numbered_from_one() {
        let mut store = Store::default();
        let mut state = LabState::default();
        state.apply(&started(1, "a"), true);
        state.apply(&note(2), true);
        store.receive(ServerFrame::State { state: Box::new(state) }, 0.0);
        assert_eq!(
            store.receive(events(vec![started(1, "b"), note(2)]), 0.0),
            Reaction::Acknowledge(2)
        );
        assert_eq!(store.state.map(|state| state.run), Some("b".to_owned()));
    }

    /// A store with a state at 0 s that plays a drill of 15 minutes.
    fn playing() -> Store {
        let mut state = LabState::default();
        state.apply(&started(1, "a"), true);
        let brief = DrillBrief {
            id: "DR-02".into(),
            title: String::new(),
            brief: String::new(),
            fog: Fog::None,
            millis: 900_000,
            hints: 3,
            hint_points: 5,
        };
        let told = Event::Drill(DrillEvent::Told(Box::new(brief)));
        state.apply(&Numbered { seq: 2, at_micros: 0, event: told }, true);
        let opened = Event::Drill(DrillEvent::Opened);
        state.apply(&Numbered { seq: 3, at_micros: 0, event: opened }, true);
        let mut store = Store::default();
        store.receive(ServerFrame::State { state: Box::new(state) }, 0.0);
        store
    }

    #[test]
    fn a_drill_continues_while_the_page_shows_the_past() {
        let mut store = playing();
        store.receive(events(vec![note_at(4, 20)]), 0.0);
        store.show_moment(10_000_000, 20_000_000);
        let hint = Event::Drill(DrillEvent::Hinted { number: 1, text: "Look.".into() });
        let hint = Numbered { seq: 5, at_micros: 600_000_000, event: hint };
        store.receive(events(vec![hint]), 0.0);
        let summary = Summary::of(&store, &Summary::default());
        assert_eq!(summary.moment_micros, Some(10_000_000));
        let drill = summary.drill.expect("the drill");
        assert_eq!(drill.clock.0, "5:00");
        assert_eq!(drill.hints, ["Look."]);
    }

    #[test]
    fn the_tape_of_an_earlier_moment_stays_complete() {
        let mut store = playing();
        store.receive(events(vec![note_at(4, 10)]), 0.0);
        store.show_moment(10_000_000, 20_000_000);
        store.receive(events(vec![note_at(5, 19), note_at(6, 2_000)]), 0.0);
        let tape = &store.tape_state().expect("a tape").tape;
        for seconds in [1, 10, 19] {
            assert!(tape.bucket_at(seconds * 1_000_000).is_some(), "the bucket at {seconds} s");
        }
        assert!(tape.bucket_at(2_000_000_000).is_none(), "this event is not on the shown part");
        store.show_now();
        let tape = &store.tape_state().expect("a tape").tape;
        assert!(tape.bucket_at(2_000_000_000).is_some(), "the present");
    }

    #[test]
    fn logs_race_only_while_the_page_follows_many_writes() {
        let mut store = playing();
        assert!(!store.are_logs_racing(), "no clients");
        for (seq, puts_per_second, is_racing) in [(4, 19, false), (5, 20, true)] {
            let spec = WorkloadSpec { puts_per_second, ..WorkloadSpec::default() };
            let changed = Numbered { event: Event::WorkloadChanged { spec }, ..note(seq) };
            store.receive(events(vec![changed]), 0.0);
            assert_eq!(store.are_logs_racing(), is_racing, "{puts_per_second} writes a second");
        }
        store.show_moment(1_000, 1_000);
        assert!(!store.are_logs_racing(), "a moment of the past");
        store.show_now();
        store.pace = Some(Pace { paused: true, ..Pace::default() });
        assert!(!store.are_logs_racing(), "a paused lab");
    }

    #[test]
    fn the_page_reloads_if_the_lab_has_another_version() {
        let hello = ServerFrame::Hello { version: 0, may_command: true, now_micros: 0 };
        assert_eq!(Store::default().receive(hello, 0.0), Reaction::Reload);
    }
}
