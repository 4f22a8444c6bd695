//! The order of a scenario's steps. A step has lists of actions that run side by side.
//!
//! ```text
//!  step ─┬─ do        ─ action ─ action ─ …
//!        ├─ together  ─ action ─ wait 2s ─ action ─ …          actions are carried out one at a time;
//!        │            ─ wait until … ─ action ─ …              only waits overlap
//!        └─ mix       ─ a drawn action, again and again
//!             all lists at their ends ─► wait_until ─► hold
//! ```

use std::time::Duration;

use lab_check::{copies_in, holds};
use lab_protocol::{Authentication, Command, Event, Link, LinkCondition};
use lab_scenario::{Action, Condition, Mix, Scenario, Span, Step, TimeUnit, Verb};

use crate::runner::connection::LabTime;
use crate::runner::draws::{ActionPosition, Draws};
use crate::runner::observed::Observed;
use crate::runner::run::Runner;
use crate::runner::session::{ActionError, CALL_DEADLINE, JournalSession};

/// Time for the cluster to form before the first step.
const CLUSTER_FORM_TIMEOUT: Duration = Duration::from_secs(30);

/// Time limit of a wait when the scenario sets none: ten election timeouts.
const DEFAULT_WAIT: Span = Span::Tenths(100, TimeUnit::ElectionTimeout);

/// Stands in place of a list's number for the random choice between the lists of `one_of`. No list
/// has a number this high.
const ONE_OF_DRAW: u32 = u32::MAX;

/// A list of actions in progress.
struct Track<'s> {
    number: u32,
    actions: Actions<'s>,
    due: Due,
}

/// The remaining actions of a list.
enum Actions<'s> {
    /// These actions, in order. `next` counts the actions that were taken.
    List { next: u32, rest: std::slice::Iter<'s, Action> },
    /// Actions drawn at random, until this time.
    Mix { next: u32, mix: &'s Mix, until: LabTime },
}

/// Time or condition of a list's next action.
enum Due {
    At(LabTime),
    /// Without `within`, the list goes on at the deadline.
    When {
        condition: Condition,
        within: Option<Duration>,
        deadline: LabTime,
    },
    Never,
}

impl Runner<'_> {
    /// Waits for the cluster to form, starts the workload, and performs all steps. In a lesson the
    /// clients already run while the person predicts.
    pub(crate) async fn perform_all_steps(
        &mut self,
        scenario: &Scenario,
    ) -> Result<(), ActionError> {
        if scenario.cluster.hold_back.is_empty() {
            let within =
                CLUSTER_FORM_TIMEOUT.max(self.shortest_limit).max(self.within.unwrap_or_default());
            let formed = self.session.wait_for(&Condition::AllAgree, within).await;
            // No program has started yet, so none can be at fault.
            let formed = formed.map_err(|error| match error {
                ActionError::Violated(why) if !scenario.programs.is_empty() => {
                    ActionError::Inconclusive(why)
                }
                other => other,
            });
            self.record_failure("the start", "the cluster forms", formed)?;
            let enabled = self.wait_for_users().await;
            self.record_failure("the start", "the cluster gets its users", enabled)?;
        }
        self.delay_links().await?;
        if let Some(workload) = &scenario.workload {
            if let Some(setting) = workload.unused_setting() {
                self.say(&format!("     note: `{setting}` has no effect without `rate`"));
            }
            let unit_lengths = self.session.unit_lengths();
            self.submit(Command::SetWorkload { spec: workload.spec(unit_lengths) }).await?;
            if workload.watches > 0 {
                self.submit(Command::SetWatches { count: workload.watches }).await?;
            }
        }
        self.wait_for_predictions().await?;
        self.perform_steps(0, &scenario.steps).await
    }

    /// Waits until the lab has created its users, if it plans to.
    async fn wait_for_users(&mut self) -> Result<(), ActionError> {
        let is_done =
            |observed: &Observed| observed.counters.state.authentication != Authentication::Planned;
        match self.session.follow_for(CLUSTER_FORM_TIMEOUT, is_done).await? {
            true => Ok(()),
            false => Err(ActionError::Violated("authentication was not enabled in time".into())),
        }
    }

    /// Performs steps in order. Their numbers begin after `before`, the number of the steps that
    /// were already performed.
    pub(crate) async fn perform_steps(
        &mut self,
        before: u32,
        steps: &[Step],
    ) -> Result<(), ActionError> {
        let start = self.session.now();
        for (number, step) in (before + 1..).zip(steps) {
            self.test_before_step(number).await?;
            if let Some(at) = step.at {
                let at = start + at.duration(self.session.unit_lengths());
                self.session.wait_until_time(at).await?;
            }
            let began = self.session.now();
            self.last_step = number;
            let default_name = format!("step {number}");
            let name = step.name.as_ref().unwrap_or(&default_name);
            if let Some(condition) = &step.when {
                self.session.catch_up()?;
                if !holds(condition, &self.session.observed.counters, &self.session.since) {
                    self.say(&format!(
                        "{number:>3}  skipped, because `{condition}` does not hold: {}",
                        step.say
                    ));
                    continue;
                }
            }
            let times = step.repeat.unwrap_or(1);
            for repetition in 0..times {
                let is_reached = |condition| {
                    holds(condition, &self.session.observed.counters, &self.session.since)
                };
                if repetition > 0 && step.until.as_ref().is_some_and(is_reached) {
                    break;
                }
                let text = match times {
                    1 => step.say.clone(),
                    _ => format!("{} ({} of {times})", step.say, repetition + 1),
                };
                self.say(&format!("{number:>3}  {text}"));
                // In the journal the step begins before its first command.
                self.session.lab.append(Event::Step { number, text: text.clone() }).await?;
                match repetition {
                    0 => self.session.count_from_step(number)?,
                    _ => self.session.catch_up()?,
                }
                let done = self.perform_step(number, repetition, step).await;
                let rule = step
                    .wait_until
                    .as_ref()
                    .map_or_else(|| text.clone(), |condition| format!("{text}: {condition}"));
                self.record_failure(name, &rule, done)?;
            }
            self.say(&format!("     {:.1} s", (self.session.now() - began).as_secs_f64()));
        }
        Ok(())
    }

    /// Performs actions in order, and waits for the answers to their calls.
    ///
    /// # Errors
    /// An action was not possible, or a condition did not hold in time.
    pub async fn perform_actions(&mut self, actions: &[Action]) -> Result<(), ActionError> {
        let actions = Actions::List { next: 0, rest: actions.iter() };
        let track = Track { number: 0, actions, due: Due::At(self.session.now()) };
        self.perform_lists(0, 0, &mut [track]).await?;
        self.session.wait_for(&Condition::Answered, CALL_DEADLINE).await
    }

    /// Performs a step once: its actions, then `wait_until`, then `hold`.
    pub(crate) async fn perform_step(
        &mut self,
        number: u32,
        repetition: u32,
        step: &Step,
    ) -> Result<(), ActionError> {
        // Programs start inside the first step, so that its conditions see their first lines.
        self.start_programs().await?;
        let unit_lengths = self.session.unit_lengths();
        let now = self.session.now();
        let drawn = match step.one_of.len() {
            0 => None,
            count => {
                let mut draws = Draws::at(self.seed, [number, ONE_OF_DRAW, 0, repetition]);
                Some(&step.one_of[draws.below(count)])
            }
        };
        let first = std::iter::once(&step.actions);
        let lists = first.chain(drawn).chain(&step.together);
        let mut tracks: Vec<_> = (0..)
            .zip(lists)
            .map(|(list, actions)| Track {
                number: list,
                actions: Actions::List { next: 0, rest: actions.iter() },
                due: Due::At(now),
            })
            .collect();
        // First perform the fixed list (`do`), then the one that was drawn from `one_of`.
        if drawn.is_some() {
            let one_of = tracks.remove(1);
            self.perform_lists(number, repetition, &mut tracks[..1]).await?;
            self.perform_lists(number, repetition, &mut [one_of]).await?;
        }
        if let Some(mix) = &step.mix {
            let until = now + mix.lasts.duration(unit_lengths);
            let actions = Actions::Mix { next: 0, mix, until };
            // No other list of the step has this number.
            tracks.push(Track { number: ONE_OF_DRAW - 1, actions, due: Due::At(now) });
        }
        self.perform_lists(number, repetition, &mut tracks).await?;
        if let Some(condition) = &step.wait_until {
            // A step that is repeated until something happens expects that its waits run out.
            let within = match self.repeats(step) {
                true => step.within.unwrap_or(DEFAULT_WAIT).duration(unit_lengths),
                false => self.time_limit(condition, step.within),
            };
            let is_last = repetition + 1 >= step.repeat.unwrap_or(1);
            match self.session.wait_since(condition, within).await {
                // The condition may hold after the next repetition.
                Err(ActionError::Violated(why)) if !is_last && self.repeats(step) => {
                    self.say(&format!("     repeats the step: {why}"));
                    return Ok(());
                }
                waited => waited?,
            }
        }
        if let Some(hold) = step.hold {
            self.session.wait_until_time(self.session.now() + hold.duration(unit_lengths)).await?;
        }
        Ok(())
    }

    /// Returns the time limit of a wait. The user's limit replaces that for the recovery of a
    /// program, and can only raise the others.
    fn time_limit(&self, condition: &Condition, within: Option<Span>) -> Duration {
        let counters = &self.session.observed.counters;
        if let Some(judge) = counters.programs.judge().filter(|_| self.only_declarations_judge)
            && !copies_in(condition, counters).is_empty()
        {
            return judge.time_to_decide();
        }
        let is_recovery = matches!(
            condition,
            Condition::InSync(_) | Condition::Wrote(_) | Condition::Printed(..)
        ) && !copies_in(condition, &self.session.observed.counters).is_empty();
        match self.within {
            Some(given) if is_recovery => given,
            _ => self.raised_time_limit(within),
        }
    }

    /// Returns the time limit of a wait, or the user's limit if that is longer.
    pub(crate) fn raised_time_limit(&self, within: Option<Span>) -> Duration {
        let limit = within.unwrap_or(DEFAULT_WAIT).duration(self.session.unit_lengths());
        limit.max(self.within.unwrap_or_default()).max(self.shortest_limit)
    }

    /// Whether a step has an `until` that does not hold yet.
    fn repeats(&self, step: &Step) -> bool {
        let JournalSession { observed, since, .. } = &self.session;
        step.until.as_ref().is_some_and(|until| !holds(until, &observed.counters, since))
    }

    /// Performs lists of actions side by side until all are finished.
    async fn perform_lists(
        &mut self,
        step: u32,
        repetition: u32,
        tracks: &mut [Track<'_>],
    ) -> Result<(), ActionError> {
        loop {
            self.session.check()?;
            let now = self.session.now();
            let mut next: Option<LabTime> = None;
            let mut waits = false;
            let mut ready = None;
            for (index, track) in tracks.iter().enumerate() {
                match &track.due {
                    Due::At(due) if *due <= now => ready = ready.or(Some(index)),
                    Due::At(due) => next = Some(next.map_or(*due, |next| next.min(*due))),
                    Due::When { condition, within, deadline } => {
                        waits = true;
                        let is_late = *deadline <= now;
                        if self.session.holds(condition) || is_late && within.is_none() {
                            ready = ready.or(Some(index));
                        } else if let Some(within) = within.filter(|_| is_late) {
                            return Err(self.session.timeout_error(condition, within));
                        } else {
                            // Another list could restart a program.
                            if tracks.len() == 1 && within.is_some() {
                                self.session.check_programs_run(condition)?;
                            }
                            next = Some(next.map_or(*deadline, |next| next.min(*deadline)));
                        }
                    }
                    Due::Never => {}
                }
            }
            match (ready, next) {
                (Some(index), _) => {
                    self.perform_next_action(step, repetition, &mut tracks[index]).await?
                }
                (None, None) => return Ok(()),
                (None, Some(next)) if waits => {
                    // A timeout is not an error here: the loop checks all lists again.
                    self.session.wait_for_change(next).await?;
                }
                (None, Some(next)) => self.session.wait_until_time(next).await?,
            }
        }
    }

    /// Performs the next action of a list.
    async fn perform_next_action(
        &mut self,
        step: u32,
        repetition: u32,
        track: &mut Track<'_>,
    ) -> Result<(), ActionError> {
        let unit_lengths = self.session.unit_lengths();
        let number = track.number;
        track.due = Due::At(self.session.now());
        match &mut track.actions {
            Actions::List { next, rest } => {
                let Some(action) = rest.next() else {
                    track.due = Due::Never;
                    return Ok(());
                };
                *next += 1;
                match action.verb() {
                    Verb::Wait(span) => {
                        track.due = Due::At(self.session.now() + span.duration(unit_lengths));
                    }
                    Verb::WaitUntil { condition, within } => {
                        let within = self.time_limit(condition, *within);
                        let (condition, deadline) =
                            (condition.clone(), self.session.now() + within);
                        track.due = Due::When { condition, within: Some(within), deadline };
                    }
                    Verb::WaitAtMost { condition, time } => {
                        let deadline = self.session.now() + time.duration(unit_lengths);
                        track.due =
                            Due::When { condition: condition.clone(), within: None, deadline };
                    }
                    _ => self.perform_action_at([step, number, *next, repetition], action).await?,
                }
            }
            Actions::Mix { next, mix, until } => {
                if self.session.now() >= *until {
                    track.due = Due::Never;
                    return Ok(());
                }
                *next += 1;
                let mut draws = Draws::at(self.seed, [step, number, *next, repetition]);
                let action = &mix.of[draws.below(mix.of.len())];
                let pause = mix.every.duration(unit_lengths).mul_f64(draws.factor());
                self.say(&format!("     {action}"));
                match self.perform_action_at([step, number, *next, repetition], action).await {
                    // A mix continues if an action is not possible at the moment.
                    Err(ActionError::Inconclusive(why)) => {
                        self.say(&format!("     not possible: {why}"))
                    }
                    done => done?,
                }
                track.due = Due::At((self.session.now() + pause).min(*until));
            }
        }
        Ok(())
    }

    /// Performs an action with the random choices that belong to its position.
    async fn perform_action_at(
        &mut self,
        position: ActionPosition,
        action: &Action,
    ) -> Result<(), ActionError> {
        self.draws = Draws::at(self.seed, position);
        self.perform_action(action).await
    }

    /// Delays all open links by half of the scenario's round-trip time.
    pub(crate) async fn delay_links(&mut self) -> Result<(), ActionError> {
        let round_trip = self.session.unit_lengths().round_trip;
        if round_trip.is_zero() {
            return Ok(());
        }
        self.session.catch_up()?;
        let millis = u32::try_from(round_trip.as_millis() / 2).unwrap_or(u32::MAX);
        let state = self.session.known_state();
        let all: Vec<_> = state.current_members().map(|(no, _)| no).collect();
        let is_open = |link: &Link| {
            state.links.get(link).is_none_or(|now| now.condition == LinkCondition::Open)
        };
        let links: Vec<_> = all
            .iter()
            .flat_map(|&from| all.iter().map(move |&to| Link { from, to }))
            .filter(|link| link.from != link.to && is_open(link))
            .collect();
        for link in links {
            self.submit(Command::SetLink {
                link,
                condition: LinkCondition::Delayed { millis, jitter_millis: 0 },
            })
            .await?;
        }
        Ok(())
    }
}
