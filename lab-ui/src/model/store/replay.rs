//! Shows an episode in slow motion, while the lab goes on.
//!
//! The shown step is the store's moment, so the whole page shows it like any moment of the past. A
//! replay can begin before its episode has ended. It then gets more steps when it needs them.

use lab_protocol::state::{LabState, Past, quorum};
use lab_protocol::{Command, CommandSource, Event, Numbered};

use super::Store;
use crate::model::slow_motion::episodes::{self, CAUSE_MICROS, Episode, EpisodeKind};
use crate::model::slow_motion::{Happening, REPORT_DELAY_MICROS, Step, Steps, View};
use crate::model::{Moment, recovery};

/// Time for which a step is shown at the usual speed.
const STEP_MILLIS: f64 = 2_400.0;

/// Time in which the page draws the first step, before it makes the others.
const FIRST_STEP_MILLIS: f64 = 200.0;

/// Commands within this time are one action of the user, such as two crashes by one button.
const ONE_ACTION_MICROS: u64 = 400_000;

/// The reason for a replay, which decides what follows its last step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReplayCause {
    /// The user has clicked a mark. The last step stays.
    Asked,
    /// The user has broken something. The picture then catches up with now.
    OwnFault,
    /// The run of a lesson has an election. The lesson then goes on.
    Lesson,
}

/// A control of a replay.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReplayControl {
    /// Shows the step at this position, and holds it.
    Show(usize),
    /// Lets the steps follow by themselves, or holds the present one.
    Play(bool),
    /// Sets the speed, in percent of the usual one.
    Speed(u32),
    /// Ends the replay.
    End,
}

/// An episode that the page shows step by step.
#[derive(Debug)]
pub(super) struct Replay {
    episode: Episode,
    cause: ReplayCause,
    steps: Steps,
    /// Positions in `steps` of those that are shown.
    shown: Vec<usize>,
    /// The page had all events of the episode when it made the steps.
    is_complete: bool,
    /// Position in `shown`.
    position: usize,
    view: Option<View>,
    /// The page's time at which the step began; `None` while the user holds it.
    since_millis: Option<f64>,
}

/// Content of the replay's panel.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplaySummary {
    /// The kind of episode.
    pub kind: EpisodeKind,
    /// The reason for the replay.
    pub cause: ReplayCause,
    /// The label of each step, and the real time since the one before it.
    pub steps: Vec<(String, u64)>,
    /// No more steps will be added.
    pub is_complete: bool,
    /// Position of the shown step.
    pub position: usize,
    /// Its sentence.
    pub sentence: String,
    /// The steps follow by themselves.
    pub is_playing: bool,
    /// The speed, in percent of the usual one.
    pub percent: u32,
}

impl Replay {
    /// Makes the steps of an episode, as far as the past has its events.
    fn of(past: &Past, live: &LabState, episode: Episode, cause: ReplayCause) -> Option<Self> {
        let (from_micros, start) =
            past.state_at(episode.from_micros.saturating_sub(1), |state, event| {
                state.apply(event, false);
            })?;
        let reported_micros = episode.until_micros + REPORT_DELAY_MICROS;
        let is_complete = live.at_micros > reported_micros;
        let events = past.events_between(from_micros, reported_micros);
        // The newest events can still lack the reports of their causes. A fault has none.
        let faults = live.tape.faults.iter().map(|fault| fault.from_micros);
        let first_fault = faults.filter(|at| *at >= episode.from_micros).min();
        let settled_micros = live.at_micros.saturating_sub(REPORT_DELAY_MICROS);
        let known_micros =
            settled_micros.max(first_fault.map_or(0, |at| at + REPORT_DELAY_MICROS / 5));
        let steps = Steps::of(start, events, episode.until_micros.min(known_micros));
        let is_shown = |at: &usize| is_part_of(episode.kind, &steps.all[*at].happening);
        let shown = Vec::from_iter((0..steps.all.len()).filter(is_shown));
        let replay = Self {
            episode,
            cause,
            steps,
            shown,
            is_complete,
            position: 0,
            view: None,
            since_millis: None,
        };
        (!replay.shown.is_empty()).then_some(replay)
    }

    /// Makes only the step of an episode's fault, if it has one. Under load, all steps take long.
    fn of_fault(
        past: &Past,
        live: &LabState,
        episode: Episode,
        cause: ReplayCause,
    ) -> Option<Self> {
        let faults = live.tape.faults.iter().map(|fault| fault.from_micros);
        let fault =
            faults.filter(|at| (episode.from_micros..episode.until_micros).contains(at)).min()?;
        let beginning = Episode { until_micros: fault + REPORT_DELAY_MICROS / 5, ..episode };
        Some(Self { episode, is_complete: false, ..Self::of(past, live, beginning, cause)? })
    }

    /// Returns its episode as far as a state knows it. The end of an own fault is known only later.
    fn episode_by(&self, live: &LabState) -> Episode {
        match self.cause {
            ReplayCause::OwnFault => episodes::after_fault(live, self.episode.from_micros),
            ReplayCause::Asked | ReplayCause::Lesson => self.episode,
        }
    }

    /// Returns the shown step.
    pub(super) fn step(&self) -> &Step {
        &self.steps.all[self.shown[self.position]]
    }
}

/// Whether a replay of this kind shows a step. The election of a restored cluster is not its subject.
fn is_part_of(kind: EpisodeKind, happening: &Happening) -> bool {
    kind != EpisodeKind::Restore
        || matches!(
            happening,
            Happening::Restores(..) | Happening::Process(_) | Happening::Leads(..)
        )
}

/// Whether a leader has led at this time, and none can work now.
fn has_lost_leader(state: &LabState, at_micros: u64) -> bool {
    let mut spans = state.tape.leaders.iter();
    let has_led = spans.any(|span| span.until_micros.is_none_or(|until| until >= at_micros));
    let (voters, count) = quorum::voters(state);
    let can_work = |leader| {
        let helps =
            |no: &&_| quorum::works(state, **no) && quorum::are_connected(state, leader, **no);
        quorum::works(state, leader) && 2 * voters.iter().filter(helps).count() > count
    };
    has_led && !state.leader().is_some_and(can_work)
}

impl Store {
    /// Returns the episodes that the page can replay.
    pub fn episodes(&self) -> Vec<Episode> {
        let oldest_micros = self.past.oldest_micros().unwrap_or(u64::MAX);
        let mut all = self.tape_state().map(episodes::all).unwrap_or_default();
        all.retain(|episode| episode.at_micros > oldest_micros);
        all
    }

    /// Begins to show an episode, if it has steps. Returns whether it has.
    pub fn begin_replay(&mut self, episode: Episode, cause: ReplayCause, page_millis: f64) -> bool {
        let Some(live) = &self.state else { return false };
        let first = (cause == ReplayCause::Asked)
            .then(|| Replay::of_fault(&self.past, live, episode, cause));
        let found = first.flatten().or_else(|| Replay::of(&self.past, live, episode, cause));
        let Some(replay) = found else { return false };
        self.tour.pause();
        if let Some(pace) = self.pace.as_mut().filter(|_| self.playback.is_some()) {
            pace.paused = true;
        }
        self.replay = Some(Replay { since_millis: Some(page_millis), ..replay });
        self.show_step(0);
        true
    }

    /// Performs a control of the replay.
    pub fn control_replay(&mut self, control: ReplayControl, page_millis: f64) {
        self.complete_replay();
        let Some(replay) = &mut self.replay else { return };
        self.version += 1;
        match control {
            ReplayControl::Show(position) => {
                replay.since_millis = None;
                self.show_step(position);
            }
            ReplayControl::Play(plays) => {
                replay.since_millis = plays.then_some(page_millis);
                if plays && replay.position + 1 == replay.shown.len() {
                    self.show_step(0);
                }
            }
            ReplayControl::Speed(percent) => self.replay_percent = Some(percent),
            ReplayControl::End => self.end_replay(page_millis),
        }
    }

    /// Returns the content of the replay's panel.
    pub fn replay_summary(&self) -> Option<ReplaySummary> {
        let replay = self.replay.as_ref()?;
        let steps = replay.shown.iter().map(|at| &replay.steps.all[*at]);
        let before = steps.clone().take(1).chain(steps.clone());
        let with_time = |(step, before): (&Step, &Step)| {
            (step.label.clone(), step.at_micros - before.at_micros)
        };
        Some(ReplaySummary {
            kind: replay.episode.kind,
            cause: replay.cause,
            steps: steps.zip(before).map(with_time).collect(),
            is_complete: replay.is_complete,
            position: replay.position,
            sentence: replay.step().sentence.clone(),
            is_playing: replay.since_millis.is_some(),
            percent: self.replay_percent.unwrap_or(100),
        })
    }

    /// Returns whether the picture shows the effects of the user's own fault. The user can go on
    /// acting meanwhile.
    pub fn replays_own_fault(&self) -> bool {
        self.replay.as_ref().is_some_and(|replay| replay.cause == ReplayCause::OwnFault)
    }

    /// Ends a replay, and stays at the time of its step.
    pub(super) fn leave_replay(&mut self) {
        if let Some(at_micros) = self.replay.as_ref().map(|replay| replay.step().at_micros) {
            self.show_moment(at_micros, at_micros);
        }
    }

    /// Remembers the time of the user's newest action on the cluster.
    pub(super) fn notice_own_actions(&mut self, events: &[Numbered]) {
        for numbered in events.iter().filter(|_| self.replay.is_none()) {
            match &numbered.event {
                Event::Asked { command: Command::StartOver, .. } => self.own_action_micros = None,
                Event::Asked { by: CommandSource::Page, command, .. }
                    if command.is_cluster_action() =>
                {
                    let is_same = |first: &u64| numbered.at_micros < first + ONE_ACTION_MICROS;
                    self.own_action_micros =
                        self.own_action_micros.filter(is_same).or(Some(numbered.at_micros));
                }
                _ => {}
            }
        }
    }

    /// Begins a replay after the user's own fault, and moves a replay to its next step in time.
    pub(super) fn follow_replay(&mut self, page_millis: f64) {
        let Some((replay, live)) = self.replay.as_ref().zip(self.state.as_ref()) else {
            return self.replay_own_fault(page_millis);
        };
        if !replay.is_complete
            && replay.since_millis.is_none_or(|since| page_millis > since + FIRST_STEP_MILLIS)
            && live.at_micros > replay.episode_by(live).until_micros + REPORT_DELAY_MICROS
        {
            return self.complete_replay();
        }
        let step_millis = STEP_MILLIS * 100.0 / f64::from(self.replay_percent.unwrap_or(100));
        if replay.since_millis.is_none_or(|since| page_millis < since + step_millis) {
            return;
        }
        self.complete_replay();
        let Some(replay) = &mut self.replay else { return };
        let next = replay.position + 1;
        replay.since_millis = Some(page_millis);
        match (next < replay.shown.len(), replay.is_complete, replay.cause) {
            (true, ..) => self.show_step(next),
            (false, false, ReplayCause::OwnFault | ReplayCause::Lesson) => {}
            (false, _, ReplayCause::Asked) => {
                self.control_replay(ReplayControl::Play(false), page_millis)
            }
            (false, true, _) => self.end_replay(page_millis),
        }
    }

    /// Returns whether the user's newest action has stopped the leader, and is not replayed yet.
    pub fn has_fault_to_replay(&self) -> bool {
        let Some((live, at_micros)) = self.state.as_ref().zip(self.own_action_micros) else {
            return false;
        };
        let has_new_leader =
            live.tape.leaders.back().is_some_and(|span| span.from_micros > at_micros);
        has_new_leader || has_lost_leader(live, at_micros)
    }

    fn replay_own_fault(&mut self, page_millis: f64) {
        let Some((live, at_micros)) = self.state.as_ref().zip(self.own_action_micros) else {
            return;
        };
        // A drill has a clock, twins are compared live, and slow time needs no slow motion.
        let is_wanted = !self.skips_slow_motion
            && self.moment.is_none()
            && self.twin.is_none()
            && live.drill.is_none()
            // It would hide the card of a lesson's task.
            && live.lesson.is_none()
            && self.pace.is_none_or(|pace| !pace.paused && pace.percent == 100)
            && !crate::model::step::is_on(live)
            && !recovery::has_begun_since(live, at_micros.saturating_sub(CAUSE_MICROS));
        if !is_wanted || live.at_micros > at_micros + CAUSE_MICROS {
            self.own_action_micros = None;
            return;
        }
        if self.has_fault_to_replay() {
            let episode = episodes::after_fault(live, at_micros);
            if self.begin_replay(episode, ReplayCause::OwnFault, page_millis) {
                self.own_action_micros = None;
            }
        }
    }

    /// Makes the steps again, if the episode had not ended before.
    fn complete_replay(&mut self) {
        let (Some(replay), Some(live)) = (&mut self.replay, &self.state) else { return };
        if replay.is_complete {
            return;
        }
        if let Some(longer) = Replay::of(&self.past, live, replay.episode_by(live), replay.cause) {
            let position = replay.position.min(longer.shown.len() - 1);
            *replay = Replay { position, since_millis: replay.since_millis, ..longer };
            self.version += 1;
        } else {
            // The past no longer has the beginning.
            replay.is_complete = true;
        }
    }

    fn show_step(&mut self, position: usize) {
        let Some(replay) = &mut self.replay else { return };
        replay.position = position.min(replay.shown.len() - 1);
        let view = replay.steps.view(replay.shown[replay.position], replay.view.take());
        let at_micros = replay.step().at_micros;
        self.moment =
            Some(Moment { at_micros, state: view.state.clone(), flights: view.flights.clone() });
        replay.view = Some(view);
        self.version += 1;
    }

    fn end_replay(&mut self, page_millis: f64) {
        let Some(Replay { episode, cause, .. }) = self.replay.take() else { return };
        let end_micros =
            episode.until_micros.min(self.state.as_ref().map_or(0, |live| live.at_micros));
        match cause {
            ReplayCause::Lesson => self.continue_tour_from(end_micros, page_millis),
            _ if self.playback.is_some() => self.show_moment(end_micros, end_micros),
            ReplayCause::Asked | ReplayCause::OwnFault => self.show_now(),
        }
    }
}
