//! The state of the drill that a person plays.

use serde::{Deserialize, Serialize};

use crate::{Command, CommandId, DrillBrief, DrillEvent, Event, Goal, Score, Verdict};

/// A drill that is or was played.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DrillState {
    /// The description.
    pub brief: DrillBrief,
    /// The time when the person could begin to act, after the faults of the scenario.
    pub opened_at_micros: Option<u64>,
    /// The hints shown so far.
    pub hints: Vec<String>,
    /// The current results of the checks.
    pub goals: Vec<Goal>,
    /// The newest command to end the drill.
    pub asked_to_finish: Option<CommandId>,
    /// The time when the drill ended.
    pub finished_at_micros: Option<u64>,
    /// The present activity of the lab while it judges the cluster.
    pub judging: String,
    /// The debrief of this run: texts, each with the moment that shows it.
    pub debrief: Vec<(String, Option<u64>)>,
    /// The steps of the best solution with their commands, if the person has lost.
    pub solution: Vec<(String, Vec<String>)>,
    /// The verdict.
    pub verdict: Option<Verdict>,
    /// The score.
    pub score: Option<Score>,
}

impl DrillState {
    /// Whether the person can act.
    pub fn is_open(&self) -> bool {
        self.opened_at_micros.is_some() && self.finished_at_micros.is_none()
    }

    /// Applies an event to the current drill, if there is one.
    pub(super) fn observe(drill: &mut Option<Self>, at_micros: u64, event: &Event) {
        if let Event::Drill(DrillEvent::Told(brief)) = event {
            *drill = Some(Self {
                brief: brief.as_ref().clone(),
                opened_at_micros: None,
                hints: Vec::new(),
                goals: Vec::new(),
                asked_to_finish: None,
                finished_at_micros: None,
                judging: String::new(),
                debrief: Vec::new(),
                solution: Vec::new(),
                verdict: None,
                score: None,
            });
        }
        let Some(drill) = drill else { return };
        match event {
            Event::Drill(DrillEvent::Opened) => drill.opened_at_micros = Some(at_micros),
            Event::Drill(DrillEvent::Hinted { text, .. }) => drill.hints.push(text.clone()),
            Event::Drill(DrillEvent::Goals(goals)) => drill.goals.clone_from(goals),
            Event::Drill(DrillEvent::Judging { text }) => {
                drill.finished_at_micros.get_or_insert(at_micros);
                drill.judging.clone_from(text);
            }
            Event::Drill(DrillEvent::Debriefed { text, at_micros }) => {
                drill.debrief.push((text.clone(), *at_micros));
            }
            Event::Drill(DrillEvent::SolutionStep { say, lines }) => {
                drill.solution.push((say.clone(), lines.clone()));
            }
            Event::Asked { id, command: Command::FinishDrill, .. } => {
                drill.asked_to_finish = Some(*id);
            }
            Event::Done { id } if drill.asked_to_finish == Some(*id) => {
                drill.finished_at_micros.get_or_insert(at_micros);
            }
            Event::Judged(verdict) => {
                drill.finished_at_micros.get_or_insert(at_micros);
                drill.verdict = Some(verdict.as_ref().clone());
            }
            Event::Scored(score) => drill.score = Some(score.as_ref().clone()),
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::CommandSource;
    use crate::Fog;

    #[test]
    fn a_drill_opens_shows_hints_and_ends() {
        let mut drill = None;
        let mut apply = |at, event: Event| {
            DrillState::observe(&mut drill, at, &event);
            drill.clone()
        };
        assert_eq!(apply(1, Event::Drill(DrillEvent::Opened)), None, "nothing is played");
        let brief = DrillBrief {
            id: "DR-02".into(),
            title: "t".into(),
            brief: "b".into(),
            fog: Fog::Operator,
            millis: 900_000,
            hints: 2,
            hint_points: 5,
        };
        let described = apply(2, Event::Drill(DrillEvent::Told(Box::new(brief)))).expect("played");
        assert!(!described.is_open());
        assert!(apply(3, Event::Drill(DrillEvent::Opened)).expect("played").is_open());
        let hint = DrillEvent::Hinted { number: 1, text: "h".into() };
        assert_eq!(apply(4, Event::Drill(hint)).expect("played").hints, ["h"]);
        let done = Command::FinishDrill;
        let asked = Event::Asked { id: CommandId(1), by: CommandSource::Page, command: done };
        assert!(apply(5, asked).expect("played").is_open(), "it may still be refused");
        let finished = apply(5, Event::Done { id: CommandId(1) }).expect("played");
        assert!(!finished.is_open());
        assert_eq!(finished.finished_at_micros, Some(5));
        let verdict = Event::Judged(Box::new(Verdict::of("s", vec![])));
        assert!(apply(6, verdict).expect("played").verdict.is_some());
    }
}
