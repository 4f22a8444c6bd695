//! The viewers of a class, and their votes in each run of a lesson.

mod track;

use std::collections::{BTreeMap, VecDeque};

use lab_protocol::state::{ClassSummary, LessonPlace, LessonState, QuestionVotes, TrackQuestion};
use lab_protocol::{LessonBrief, LessonResult, Question, QuestionKind, Transfer};

/// Maximum number of connections of all viewers.
const MAX_CONNECTIONS: u32 = 300;

/// Maximum number of connections of one viewer.
const MAX_CONNECTIONS_OF_VIEWER: u32 = 8;

/// Maximum number of viewers in one session, with those that have left.
const MAX_VIEWERS: usize = 2_000;

/// Maximum length of a name, in characters; the rest is cut off.
const MAX_NAME_CHARS: usize = 60;

/// Maximum number of runs whose votes are kept; the oldest is dropped first.
const MAX_RUNS: usize = 200;
/// Maximum number of solved puzzles of one viewer.
const MAX_PUZZLES: usize = 40;

/// The number of a viewer, from 1, in the order of their first connections.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ViewerNo(pub(super) u32);

#[derive(Debug)]
pub(super) struct Viewer {
    /// The secret in the viewer's cookie.
    identity: String,
    /// Empty if the viewer has given none.
    pub(super) name: String,
    /// The shortest solution of each puzzle, by its title.
    pub(super) puzzles: BTreeMap<String, SolvedPuzzle>,
    connections: u32,
}

/// A solution, as the viewer's browser reports it.
#[derive(Debug, serde::Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct SolvedPuzzle {
    title: String,
    pub(super) goal: String,
    pub(super) moves: Vec<lab_scenario::Move>,
    /// Number of hints that were shown.
    pub(super) hints: u8,
}

/// One run of a lesson, or one question of the first track.
#[derive(Debug)]
pub(super) struct LessonRun {
    /// Name of the run.
    pub(super) run: String,
    pub(super) brief: LessonBrief,
    /// For each viewer that was connected during the run, its choice in each question.
    pub(super) votes: BTreeMap<ViewerNo, Vec<Option<u32>>>,
    pub(super) result: Option<LessonResult>,
    /// The position of the transfer question and of its right choice, after the run.
    pub(super) transfer: Option<(usize, u32)>,
    /// The position of the right choice, for a question of the first track.
    pub(super) right_in_track: Option<u32>,
    has_begun: bool,
    are_votes_shown: bool,
    place: LessonPlace,
}

/// Everything that a class has done in one session.
#[derive(Debug, Default)]
pub(super) struct Room {
    pub(super) viewers: BTreeMap<ViewerNo, Viewer>,
    /// Oldest first.
    pub(super) runs: VecDeque<LessonRun>,
    /// The question of the first track that the teacher's page shows.
    asked: Option<TrackQuestion>,
    last_number: u32,
    /// A summary may have changed since this was reset.
    pub(super) has_changed: bool,
}

impl Room {
    /// Counts a connection of a viewer, or returns why it is refused.
    pub(super) fn join(&mut self, identity: &str) -> Result<ViewerNo, &'static str> {
        if self.viewers.values().map(|viewer| viewer.connections).sum::<u32>() >= MAX_CONNECTIONS {
            return Err("the class is full");
        }
        let number = self.find_or_add_viewer(identity)?;
        let viewer = self.viewers.get_mut(&number).expect("it was found or added");
        if viewer.connections >= MAX_CONNECTIONS_OF_VIEWER {
            return Err("this browser shows the class in too many tabs; close one");
        }
        viewer.connections += 1;
        self.has_changed = true;
        Ok(number)
    }

    /// Keeps a viewer's solution unless it has a shorter one, or returns why it is refused.
    pub(super) fn solve(&mut self, identity: &str, new: SolvedPuzzle) -> Result<(), &'static str> {
        let number = self.find_or_add_viewer(identity)?;
        let puzzles = &mut self.viewers.get_mut(&number).expect("it was found or added").puzzles;
        match puzzles.get(&new.title) {
            Some(old) if old.moves.len() <= new.moves.len() => {}
            None if puzzles.len() >= MAX_PUZZLES => {
                return Err("a class keeps 40 puzzles of a viewer");
            }
            _ => drop(puzzles.insert(new.title.clone(), new)),
        }
        Ok(())
    }

    fn find_or_add_viewer(&mut self, identity: &str) -> Result<ViewerNo, &'static str> {
        if let Some((number, _)) = self.viewers.iter().find(|(_, it)| it.identity == identity) {
            return Ok(*number);
        }
        if self.viewers.len() >= MAX_VIEWERS {
            self.forget_silent_viewers();
        }
        if self.viewers.len() >= MAX_VIEWERS {
            return Err("the class is full");
        }
        self.last_number += 1;
        let viewer = Viewer {
            identity: identity.to_owned(),
            name: String::new(),
            puzzles: BTreeMap::new(),
            connections: 0,
        };
        self.viewers.insert(ViewerNo(self.last_number), viewer);
        Ok(ViewerNo(self.last_number))
    }

    /// Forgets the viewers that have left without a name and without a vote.
    fn forget_silent_viewers(&mut self) {
        let Self { viewers, runs, .. } = self;
        viewers.retain(|number, viewer| {
            let mut votes = runs.iter().filter_map(|run| run.votes.get(number)).flatten();
            viewer.connections > 0
                || !viewer.name.is_empty()
                || !viewer.puzzles.is_empty()
                || votes.any(Option::is_some)
        });
        for run in runs {
            run.votes.retain(|number, _| viewers.contains_key(number));
        }
    }

    /// Ends a connection that [`Self::join`] has counted.
    pub(super) fn leave(&mut self, number: ViewerNo) {
        if let Some(viewer) = self.viewers.get_mut(&number) {
            viewer.connections -= 1;
            self.has_changed = true;
        }
    }

    /// Takes the questions of a run, its beginning and its result from the lab's state.
    pub(super) fn observe(&mut self, run: &str, lesson: &LessonState) {
        if self.find(run).is_none() {
            self.open(run, lesson.brief.clone());
        }
        let known = self.find_mut(run).expect("it was found or added");
        known.has_begun = lesson.guesses.is_some();
        if known.result.is_none() {
            known.result.clone_from(&lesson.reveal);
        }
        if let (Some(transfer), None) = (&lesson.review.transfer, known.transfer) {
            known.add_transfer(transfer);
            self.has_changed = true;
        }
    }

    fn open(&mut self, run: &str, brief: LessonBrief) {
        if self.runs.len() >= MAX_RUNS {
            self.runs.pop_front();
        }
        self.runs.push_back(LessonRun {
            run: run.to_owned(),
            brief,
            votes: BTreeMap::new(),
            result: None,
            transfer: None,
            right_in_track: None,
            has_begun: false,
            are_votes_shown: false,
            place: LessonPlace::Start,
        });
        self.has_changed = true;
    }

    /// Sets a viewer's name, without control characters and surrounding spaces.
    pub(super) fn set_name(&mut self, number: ViewerNo, name: &str) {
        let name = name.trim().chars().filter(|letter| !letter.is_control());
        if let Some(viewer) = self.viewers.get_mut(&number) {
            viewer.name = name.take(MAX_NAME_CHARS).collect();
            self.has_changed = true;
        }
    }

    /// Sets a vote. A prediction can be changed until the run begins. Of the transfer question,
    /// only the first answer counts.
    pub(super) fn vote(&mut self, run: &str, viewer: ViewerNo, question: usize, choice: u32) {
        let Some(run) = self.find_mut(run) else { return };
        let is_open = match run.transfer {
            Some((at, _)) if at == question => run.attend(viewer)[at].is_none(),
            _ => !run.has_begun,
        };
        if is_open && (choice as usize) < run.choices(question).len() {
            run.attend(viewer)[question] = Some(choice);
            self.has_changed = true;
        }
    }

    /// Shows or hides the votes of one run.
    pub(super) fn show_votes(&mut self, run: &str, are_shown: bool) {
        if let Some(run) = self.find_mut(run) {
            run.are_votes_shown = are_shown;
            self.has_changed = true;
        }
    }

    /// Sets the teacher's place in one run.
    pub(super) fn lead(&mut self, run: &str, place: LessonPlace) {
        if let Some(run) = self.find_mut(run) {
            run.place = place;
            // The transfer question follows the answers and the explanation.
            let is_transfer = |(at, _)| place == LessonPlace::Page(at as u32 + 1);
            run.are_votes_shown &= !run.transfer.is_some_and(is_transfer);
            self.has_changed = true;
        }
    }

    /// Returns the class as a viewer sees it during a run, or without a viewer as the teacher does.
    /// From then on, the viewer counts as present in the run.
    pub(super) fn summary(&mut self, run: &str, viewer: Option<ViewerNo>) -> ClassSummary {
        if let (Some(run), Some(viewer)) = (self.find_mut(run), viewer) {
            run.attend(viewer);
        }
        let track = self.track_votes(viewer);
        let run = self.find(run);
        let votes_on_questions = |run: &LessonRun| {
            (0..run.brief.questions.len()).map(|question| run.votes_on(question, viewer)).collect()
        };
        let known = viewer.and_then(|viewer| self.viewers.get(&viewer));
        ClassSummary {
            is_viewer: viewer.is_some(),
            link: String::new(),
            name: known.map(|viewer| viewer.name.clone()).unwrap_or_default(),
            viewers: self.viewers.values().map(|viewer| u32::from(viewer.connections > 0)).sum(),
            votes: run.map(votes_on_questions).unwrap_or_default(),
            are_votes_shown: run.is_some_and(|run| run.are_votes_shown),
            place: run.map(|run| run.place).unwrap_or_default(),
            track,
        }
    }

    fn find(&self, run: &str) -> Option<&LessonRun> {
        self.runs.iter().rfind(|known| known.run == run)
    }

    fn find_mut(&mut self, run: &str) -> Option<&mut LessonRun> {
        self.runs.iter_mut().rfind(|known| known.run == run)
    }
}

impl LessonRun {
    /// The choices of a question; none if it asks for a number or a member.
    pub(super) fn choices(&self, question: usize) -> &[String] {
        match self.brief.questions.get(question).map(|question| &question.kind) {
            Some(QuestionKind::Choice(choices)) => choices,
            Some(QuestionKind::Number(_) | QuestionKind::Member) | None => &[],
        }
    }

    fn add_transfer(&mut self, Transfer { ask, choices }: &Transfer) {
        let right = choices.iter().take_while(|choice| !choice.right).count();
        self.transfer = Some((self.brief.questions.len(), right as u32));
        let kind = QuestionKind::Choice(choices.iter().map(|choice| choice.say.clone()).collect());
        self.brief.questions.push(Question { id: String::new(), ask: ask.clone(), kind });
        self.votes.values_mut().for_each(|votes| votes.push(None));
    }

    /// Counts a viewer as present, and returns its votes.
    fn attend(&mut self, viewer: ViewerNo) -> &mut [Option<u32>] {
        self.votes.entry(viewer).or_insert_with(|| vec![None; self.brief.questions.len()])
    }

    fn votes_on(&self, question: usize, viewer: Option<ViewerNo>) -> QuestionVotes {
        let mut by_choice = vec![0; self.choices(question).len()];
        for choice in self.votes.values().filter_map(|votes| votes[question]) {
            by_choice[choice as usize] += 1;
        }
        QuestionVotes {
            voted: by_choice.iter().sum(),
            by_choice: if self.are_votes_shown { by_choice } else { Vec::new() },
            own: viewer.and_then(|viewer| self.votes.get(&viewer)?[question]),
        }
    }
}

#[cfg(test)]
mod tests {
    use lab_protocol::Question;

    use super::*;

    #[test]
    fn only_an_existing_choice_of_the_own_run_is_a_vote() {
        let question = |kind| Question { id: String::new(), ask: String::new(), kind };
        let kinds = [QuestionKind::Choice(vec!["a".into(), "b".into()]), QuestionKind::Member];
        let questions = kinds.map(question).into();
        let mut room = Room::default();
        room.open("r", LessonBrief { title: String::new(), hook: String::new(), questions });
        let viewer = room.join("one").expect("there is room");
        for (run, question, choice) in [("r", 0, 2), ("r", 1, 0), ("r", 2, 0), ("other", 0, 0)] {
            room.vote(run, viewer, question, choice);
        }
        assert_eq!(room.summary("r", None).votes, vec![QuestionVotes::default(); 2]);
    }

    #[test]
    fn names_connections_and_viewers_are_bounded() {
        let mut room = Room::default();
        let named = room.join("named").expect("there is room");
        room.set_name(named, &format!(" a\r\n{}", "ü".repeat(100)));
        assert_eq!(room.viewers[&named].name, format!("a{}", "ü".repeat(MAX_NAME_CHARS - 1)));
        room.leave(named);
        for identity in 0..MAX_VIEWERS {
            let number = room.join(&identity.to_string()).expect("silent viewers are forgotten");
            room.leave(number);
        }
        assert!(room.viewers.len() < MAX_VIEWERS);
        let mut join = |identity: &str| room.join(identity).ok();
        let tabs: Vec<_> = (0..20).filter_map(|_| join("named")).collect();
        assert_eq!(tabs, [named; MAX_CONNECTIONS_OF_VIEWER as usize]);
        let others = (0..400).filter_map(|identity| join(&identity.to_string())).count();
        assert_eq!(others + tabs.len(), MAX_CONNECTIONS as usize);
    }
}
