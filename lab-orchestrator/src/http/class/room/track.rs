//! The votes on the questions of the first track.
//!
//! The room keeps each question as a run with this one question. So its votes are counted, limited
//! and saved like those of a lesson in a lab.

use lab_protocol::state::{QuestionVotes, TrackQuestion, TrackVotes};
use lab_protocol::{LessonBrief, Question, QuestionKind};

use super::{Room, ViewerNo};

/// Maximum number of choices of a question.
const MAX_CHOICES: usize = 10;

/// Maximum size of each text of a question, in bytes. A viewer's vote repeats the question's name,
/// and must fit into one of its messages.
const MAX_TEXT_BYTES: usize = 500;

impl Room {
    /// Shows a question to the viewers, with hidden votes. A question that was asked before keeps
    /// its votes. Returns false if the question is too large, or if `right` is not a choice.
    pub(in crate::http::class) fn ask(&mut self, question: TrackQuestion, right: u32) -> bool {
        let TrackQuestion { name, title, ask, choices, is_open } = &question;
        if choices.len() > MAX_CHOICES
            || right as usize >= choices.len().max(1)
            || [name, title, ask].into_iter().chain(choices).any(|text| text.len() > MAX_TEXT_BYTES)
        {
            return false;
        }
        self.has_changed = true;
        if choices.is_empty() {
            self.asked = Some(question);
            return true;
        }
        let kind = QuestionKind::Choice(choices.clone());
        let questions = vec![Question { id: String::new(), ask: ask.clone(), kind }];
        let brief = LessonBrief { title: title.clone(), hook: String::new(), questions };
        let run = run_name(name);
        if self.find(&run).is_none_or(|known| known.brief != brief) {
            self.open(&run, brief);
        }
        let known = self.find_mut(&run).expect("it was found or added");
        known.right_in_track = Some(right);
        known.has_begun = !is_open;
        known.are_votes_shown = false;
        self.asked = Some(question);
        true
    }

    /// Removes a question from the viewers' pages, unless another one was asked since.
    pub(in crate::http::class) fn end_question(&mut self, name: &str) {
        self.has_changed |= self.asked.take_if(|asked| asked.name == name).is_some();
    }

    /// Sets or changes a vote, if the question with this name is asked and open.
    pub(in crate::http::class) fn vote_in_track(
        &mut self,
        name: &str,
        viewer: ViewerNo,
        choice: u32,
    ) {
        if self.asked.as_ref().is_some_and(|asked| asked.name == name) {
            self.vote(&run_name(name), viewer, 0, choice);
        }
    }

    /// Shows or hides the votes on one question.
    pub(in crate::http::class) fn show_track_votes(&mut self, name: &str, are_shown: bool) {
        self.show_votes(&run_name(name), are_shown);
    }

    /// Returns the question that is asked. If it is open, the viewer then counts as present.
    pub(super) fn track_votes(&mut self, viewer: Option<ViewerNo>) -> Option<TrackVotes> {
        let question = self.asked.clone()?;
        let Some(run) = self.find_mut(&run_name(&question.name)) else {
            return Some(TrackVotes { votes: QuestionVotes::default(), question });
        };
        if let Some(viewer) = viewer.filter(|_| question.is_open) {
            run.attend(viewer);
        }
        Some(TrackVotes { votes: run.votes_on(0, viewer), question })
    }
}

/// Returns the name under which the room keeps a question. No run of a lab has such a name.
fn run_name(question_name: &str) -> String {
    format!("track/{question_name}")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::http::class::answers::csv;

    fn question(name: &str) -> TrackQuestion {
        let choices = vec!["no".into(), "yes".into()];
        TrackQuestion {
            name: name.into(),
            title: "T".into(),
            ask: "Q".into(),
            choices,
            is_open: true,
        }
    }

    /// Returns a room with one viewer, in which the question `a/1` is asked.
    fn room_with_question() -> (Room, ViewerNo) {
        let mut room = Room::default();
        let viewer = room.join("one").expect("there is room");
        assert!(room.ask(question("a/1"), 1));
        (room, viewer)
    }

    fn votes(room: &mut Room, viewer: Option<ViewerNo>) -> Option<QuestionVotes> {
        room.summary("lab", viewer).track.map(|track| track.votes)
    }

    #[test]
    fn votes_are_hidden_until_they_are_shown_and_when_the_question_returns() {
        let (mut room, viewer) = room_with_question();
        room.vote_in_track("a/1", viewer, 0);
        room.vote_in_track("a/1", viewer, 1);
        let hidden = QuestionVotes { voted: 1, by_choice: vec![], own: None };
        assert_eq!(votes(&mut room, None), Some(hidden.clone()));
        room.show_track_votes("a/1", true);
        let shown = QuestionVotes { voted: 1, by_choice: vec![0, 1], own: Some(1) };
        assert_eq!(votes(&mut room, Some(viewer)), Some(shown));
        room.end_question("a/1");
        assert_eq!(votes(&mut room, None), None);
        room.ask(question("a/1"), 1);
        assert_eq!(votes(&mut room, None), Some(hidden));
    }

    #[test]
    fn only_a_choice_of_the_open_question_is_a_vote() {
        let (mut room, viewer) = room_with_question();
        room.vote_in_track("a/1", viewer, 2);
        room.ask(question("a/2"), 1);
        room.vote_in_track("a/1", viewer, 0);
        room.end_question("a/1");
        assert_eq!(votes(&mut room, None), Some(QuestionVotes::default()));
        room.ask(TrackQuestion { is_open: false, ..question("a/1") }, 1);
        room.vote_in_track("a/1", viewer, 0);
        assert_eq!(votes(&mut room, None), Some(QuestionVotes::default()));
    }

    #[test]
    fn a_question_with_other_choices_begins_without_votes() {
        let (mut room, viewer) = room_with_question();
        room.vote_in_track("a/1", viewer, 1);
        room.ask(TrackQuestion { choices: vec!["no".into()], ..question("a/1") }, 0);
        assert_eq!(votes(&mut room, None), Some(QuestionVotes::default()));
    }

    #[test]
    fn a_question_is_bounded() {
        let long = "x".repeat(MAX_TEXT_BYTES + 1);
        let mut room = Room::default();
        for (refused, right) in [
            (question(&long), 0),
            (TrackQuestion { title: long.clone(), ..question("a/1") }, 0),
            (TrackQuestion { ask: long.clone(), ..question("a/1") }, 0),
            (TrackQuestion { choices: vec![long.clone()], ..question("a/1") }, 0),
            (TrackQuestion { choices: vec![String::new(); MAX_CHOICES + 1], ..question("a/1") }, 0),
            (question("a/1"), 2),
        ] {
            assert!(!room.ask(refused, right));
        }
        assert!(room.runs.is_empty() && room.asked.is_none());
    }

    #[test]
    fn the_table_has_a_row_for_each_viewer_that_saw_the_question() {
        let (mut room, first) = room_with_question();
        let [second, third] = ["two", "three"].map(|name| room.join(name).expect("there is room"));
        room.vote_in_track("a/1", first, 1);
        room.vote_in_track("a/1", second, 0);
        room.summary("lab", Some(third));
        let table = csv(&room).replace('"', "");
        let expected = [
            ",T,Q,yes,yes,right,track/a/1,1",
            ",T,Q,no,yes,wrong,track/a/1,2",
            ",T,Q,,yes,no answer,track/a/1,3",
        ];
        assert_eq!(table.lines().skip(1).collect::<Vec<_>>(), expected);
    }
}
