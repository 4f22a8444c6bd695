//! The card of a drill: its text, clock, goals, hints and result.

use std::rc::Rc;

use lab_protocol::state::{DrillState, LabState};
use lab_protocol::{CheckResult, Fog, Goal, Judgement, Score, THE_END};

/// The checks of safety that nearly every drill has. They are no part of its task.
const GENERAL_CHECKS: [&str; 5] = [
    "election_safety",
    "acked_not_lost",
    "linearizable",
    "members_equal",
    "nobody_ended_by_itself",
];

/// Content of the drill's card.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DrillSummary {
    /// Name in the catalogue, such as `DR-02`.
    pub id: String,
    /// Title.
    pub title: String,
    /// The task.
    pub brief: String,
    /// The time left, such as `13:27`, and the words beside it.
    pub clock: (String, &'static str),
    /// It is the user's turn: the failures have happened, and the drill has not ended.
    pub open: bool,
    /// The state of the members is hidden.
    pub fogged: bool,
    /// The drill's own goals and those that fail; after the verdict, all goals.
    pub goals: Vec<GoalSummary>,
    /// Hints given so far.
    pub hints: Vec<String>,
    /// Number of hints left, and the points that each costs.
    pub hints_left: (u32, u32),
    /// The activity of the lab, while it judges the cluster.
    pub judging: Option<String>,
    /// The result.
    pub end: Option<DrillEnd>,
}

/// The result of a drill.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DrillEnd {
    /// Whether all goals were reached.
    pub won: bool,
    /// The heading.
    pub heading: String,
    /// The number of missed goals, as a sentence.
    pub summary: String,
    /// The deductions from the points of a win: the points, and the reason.
    pub deductions: Vec<(String, String)>,
    /// The debrief of this run: texts, each with the moment that shows it. The reasons for a loss
    /// come first.
    pub debrief: Vec<(String, Option<u64>)>,
    /// The explanation of a known mistake, if there was one, and the lesson of the drill.
    pub lessons: Vec<String>,
    /// The steps of the best solution with their commands; empty after a win.
    pub solution: Vec<(String, Vec<String>)>,
}

/// One goal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GoalSummary {
    /// The goal in words.
    pub what: String,
    /// Whether it is reached: `yes`, `no`, `not known yet` or `unknown`, and the CSS class for it.
    pub status: (&'static str, &'static str),
    /// The reason why it is not reached; empty if it is not shown.
    pub because: String,
}

impl DrillSummary {
    /// Returns the card of the current drill.
    pub fn of(state: &LabState) -> Option<Rc<Self>> {
        let drill = state.drill.as_ref()?;
        let brief = &drill.brief;
        let given = u32::try_from(drill.hints.len()).unwrap_or(u32::MAX);
        let fogged = brief.fog == Fog::Operator && drill.score.is_none();
        let goals = match &drill.verdict {
            None => {
                let listed = drill.goals.iter().filter(|goal| is_listed(goal, &drill.goals));
                let goals = listed.map(|goal| {
                    // A reason can contain the state that the fog hides.
                    let is_shown = goal.judgement == Judgement::Invalid && !fogged;
                    GoalSummary {
                        what: goal.rule.clone(),
                        status: status(goal.judgement, "not known yet"),
                        because: if is_shown { goal.because.clone() } else { String::new() },
                    }
                });
                goals.collect()
            }
            // Missed goals come first.
            Some(verdict) => [Judgement::Invalid, Judgement::Unknown, Judgement::Valid]
                .iter()
                .flat_map(|wanted| verdict.checks.iter().filter(|it| it.judgement == *wanted))
                .map(|result| GoalSummary::judged(result, &drill.goals))
                .collect(),
        };
        let end = drill.score.as_ref().map(|score| DrillEnd::of(drill, score));
        let is_judged = drill.finished_at_micros.is_some() && end.is_none();
        Some(Rc::new(Self {
            id: brief.id.clone(),
            title: brief.title.clone(),
            brief: brief.brief.clone(),
            clock: clock(drill, state.at_micros),
            open: drill.is_open(),
            fogged,
            goals,
            hints: drill.hints.clone(),
            hints_left: (brief.hints.saturating_sub(given), brief.hint_points),
            judging: is_judged.then(|| drill.judging.clone()),
            end,
        }))
    }
}

impl DrillEnd {
    fn of(drill: &DrillState, score: &Score) -> Self {
        let Score { won, points, harm, debrief } = score;
        let checks = drill.verdict.as_ref().map_or(&[][..], |verdict| &verdict.checks);
        let missed = checks.iter().filter(|it| it.judgement == Judgement::Invalid).count();
        let summary = match (won, missed) {
            _ if drill.opened_at_micros.is_none() => {
                "The drill stopped before your turn. This is not your mistake.".to_owned()
            }
            (true, _) => "You reached every goal.".to_owned(),
            (false, 0) => "The lab could not confirm every goal.".to_owned(),
            (false, 1) => "You missed one goal.".to_owned(),
            (false, missed) => format!("You missed {missed} goals."),
        };
        let deductions = harm.iter().filter(|_| *won);
        Self {
            won: *won,
            heading: if *won { format!("Won, {points} of 100 points") } else { "Lost".to_owned() },
            summary,
            deductions: deductions.map(|(why, cost)| (format!("−{cost}"), why.clone())).collect(),
            debrief: drill.debrief.clone(),
            lessons: debrief.clone(),
            solution: drill.solution.clone(),
        }
    }
}

impl GoalSummary {
    /// Returns a goal after the end of the drill.
    fn judged(result: &CheckResult, goals: &[Goal]) -> Self {
        let CheckResult { check, rule, judgement, because, evidence: _ } = result;
        // A failed wait names its condition in the words of scenario files, and then the members.
        let members = because.split_once("`; then ").map(|(_, members)| members);
        let because = match judgement {
            Judgement::Valid => "",
            Judgement::Invalid | Judgement::Unknown => members.unwrap_or(because),
        };
        let (what, status) = (goal_words(check, rule, goals), status(*judgement, "unknown"));
        Self { what, status, because: because.to_owned() }
    }
}

/// Returns whether a goal is listed while the drill runs. A general goal is listed only if it fails.
fn is_listed(goal: &Goal, all: &[Goal]) -> bool {
    // The goal about the voters already says that all members must run.
    let is_repeated = goal.check == THE_END && all.iter().any(|other| other.check == "voters");
    goal.judgement == Judgement::Invalid || !(GENERAL_CHECKS.contains(&&*goal.check) || is_repeated)
}

/// Returns the words for a check as the player has read them, or those for a step that has failed.
fn goal_words(check: &str, rule: &str, goals: &[Goal]) -> String {
    match goals.iter().find(|goal| goal.check == check) {
        Some(goal) => &goal.rule,
        // The condition of a step follows its text.
        None => rule.rsplit_once(": ").map_or(rule, |(text, _)| text),
    }
    .to_owned()
}

/// Returns the word for a judgement, and its CSS class.
fn status(judgement: Judgement, unknown: &'static str) -> (&'static str, &'static str) {
    match judgement {
        Judgement::Valid => ("yes", "holds"),
        Judgement::Unknown => (unknown, "unknown"),
        Judgement::Invalid => ("no", "fault"),
    }
}

/// Returns the time left, and the words beside it on the card.
fn clock(drill: &DrillState, now_micros: u64) -> (String, &'static str) {
    let limit_seconds = drill.brief.millis / 1_000;
    let formatted = |seconds: u64| format!("{}:{:02}", seconds / 60, seconds % 60);
    match (drill.opened_at_micros, drill.finished_at_micros) {
        (None, _) => (formatted(limit_seconds), "Wait: the failure is still happening."),
        (Some(opened), end) => {
            let until = end.unwrap_or(now_micros);
            let used = until.saturating_sub(opened) / 1_000_000;
            let words = if end.is_some() { "were left" } else { "remaining" };
            (formatted(limit_seconds.saturating_sub(used)), words)
        }
    }
}

#[cfg(test)]
mod tests {
    use lab_protocol::{DrillBrief, DrillEvent, Event, Numbered, Verdict};

    use super::*;

    fn apply(state: &mut LabState, at_micros: u64, event: Event) {
        state.apply(&Numbered { seq: state.seq + 1, at_micros, event }, true);
    }

    fn told() -> LabState {
        let mut state = LabState::default();
        assert_eq!(DrillSummary::of(&state), None);
        let brief = DrillBrief {
            id: "DR-02".into(),
            title: "Two disks".into(),
            brief: "Bring it back.".into(),
            fog: Fog::Operator,
            millis: 900_000,
            hints: 3,
            hint_points: 5,
        };
        apply(&mut state, 1, Event::Drill(DrillEvent::Told(Box::new(brief))));
        state
    }

    fn goal(check: &str, words: &str, judgement: Judgement) -> Goal {
        Goal { check: check.into(), rule: words.into(), judgement, because: String::new() }
    }

    #[test]
    fn a_general_goal_is_listed_only_if_it_fails() {
        let listed = |goals: &[(&str, Judgement)]| -> Vec<_> {
            let mut state = told();
            let goals = goals.iter().map(|(check, judgement)| goal(check, check, *judgement));
            apply(&mut state, 2, Event::Drill(DrillEvent::Goals(goals.collect())));
            let summary = DrillSummary::of(&state).expect("played");
            summary.goals.iter().map(|goal| goal.what.clone()).collect()
        };
        let goals = [
            ("voters", Judgement::Valid),
            ("election_safety", Judgement::Valid),
            ("members_equal", Judgement::Unknown),
            ("linearizable", Judgement::Invalid),
            (THE_END, Judgement::Unknown),
        ];
        assert_eq!(listed(&goals), ["voters", "linearizable"]);
        assert_eq!(listed(&goals[1..]), ["linearizable", THE_END]);
    }

    #[test]
    fn a_drill_is_fogged_until_it_is_scored() {
        let mut state = told();
        let summary = DrillSummary::of(&state).expect("played");
        assert!(summary.fogged && !summary.open);
        assert_eq!(summary.clock.0, "15:00");
        apply(&mut state, 2, Event::Drill(DrillEvent::Opened));
        let hint = DrillEvent::Hinted { number: 1, text: "Look.".into() };
        apply(&mut state, 3, Event::Drill(hint));
        let goal = goal("c", "all equal", Judgement::Unknown);
        apply(&mut state, 93_000_002, Event::Drill(DrillEvent::Goals(vec![goal])));
        let open = DrillSummary::of(&state).expect("played");
        assert!(open.open);
        assert_eq!(open.clock, ("13:27".into(), "remaining"));
        assert_eq!(open.hints_left, (2, 5));
        assert_eq!(open.goals[0].status, ("not known yet", "unknown"));
        let score = Score {
            won: true,
            points: 95,
            harm: vec![("1 hint".into(), 5)],
            debrief: vec!["Well.".into()],
        };
        apply(&mut state, 94_000_000, Event::Scored(Box::new(score)));
        let won = DrillSummary::of(&state).expect("played");
        assert!(!won.fogged);
        let end = won.end.as_ref().expect("ended");
        assert_eq!(end.heading, "Won, 95 of 100 points");
        assert_eq!(end.deductions, [("−5".into(), "1 hint".into())]);
    }

    /// Regression: nothing said that the cluster was being judged. Then a lost drill showed the
    /// names of checks, and "not yet".
    #[test]
    fn a_drill_is_judged_at_its_time_limit_and_lost_in_plain_words() {
        let mut state = told();
        apply(&mut state, 2, Event::Drill(DrillEvent::Opened));
        let goals = vec![goal("writes_resumed", "Clients can write again", Judgement::Unknown)];
        apply(&mut state, 3, Event::Drill(DrillEvent::Goals(goals)));
        apply(&mut state, 900_000_002, Event::Drill(DrillEvent::Judging { text: "Tests.".into() }));
        let judged = DrillSummary::of(&state).expect("played");
        assert_eq!((judged.open, judged.judging.as_deref()), (false, Some("Tests.")));
        let result = |check: &str, rule: &str, judgement, because: &str| CheckResult {
            check: check.into(),
            rule: rule.into(),
            judgement,
            because: because.into(),
            evidence: Vec::new(),
        };
        let wait = "waited 6.0 s for `acked 20`; then m1 is down";
        let checks = vec![
            result("writes_resumed", "g", Judgement::Unknown, "no write"),
            result("step 6", "clients write again: acked 20", Judgement::Invalid, wait),
        ];
        apply(&mut state, 901_000_000, Event::Judged(Box::new(Verdict::of("s", checks))));
        let harm = vec![("1 hint".into(), 5)];
        let score = Score { won: false, points: 0, harm, debrief: Vec::new() };
        apply(&mut state, 901_000_000, Event::Scored(Box::new(score)));
        let lost = DrillSummary::of(&state).expect("played");
        let goals: Vec<_> =
            lost.goals.iter().map(|it| (&*it.what, it.status.0, &*it.because)).collect();
        assert_eq!(
            goals,
            [
                ("clients write again", "no", "m1 is down"),
                ("Clients can write again", "unknown", "no write")
            ]
        );
        let end = lost.end.as_ref().expect("ended");
        assert_eq!((&*end.heading, &*end.summary), ("Lost", "You missed one goal."));
        assert!(end.deductions.is_empty() && lost.judging.is_none());
    }
}
