//! The class as the teacher's pages and the viewers' connections share it.

use std::sync::Arc;

use parking_lot::Mutex;
use qrcodegen::{QrCode, QrCodeEcc};
use tokio::sync::watch;

use lab_protocol::state::{ClassSummary, TrackQuestion};

use super::answers;
use super::room::Room;
use crate::journal::Journal;

/// An open class.
pub struct Class {
    /// The address that viewers open, with their token.
    link: String,
    pub(super) room: Mutex<Room>,
    /// Signals that the summaries may have changed.
    changes: watch::Sender<()>,
}

impl std::fmt::Debug for Class {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        // The link and the room contain secrets.
        f.write_str("Class")
    }
}

impl Class {
    pub(super) fn new(link: String) -> Self {
        Self { link, room: Mutex::default(), changes: watch::Sender::new(()) }
    }

    /// The address that viewers open.
    pub fn link(&self) -> &str {
        &self.link
    }

    /// Draws the address as a QR code, in SVG; `None` if it is too long.
    pub(in crate::http) fn link_svg(&self) -> Option<String> {
        let code = QrCode::encode_text(&self.link, QrCodeEcc::Low).ok()?;
        let all = (0..code.size()).flat_map(|y| (0..code.size()).map(move |x| (x, y)));
        let dark = all.filter(|(x, y)| code.get_module(*x, *y));
        // A reader needs a white margin of four modules.
        let squares: Vec<_> = dark.map(|(x, y)| format!("M{} {}h1v1h-1z", x + 4, y + 4)).collect();
        let (side, path) = (code.size() + 8, squares.concat());
        Some(format!(
            "<svg xmlns='http://www.w3.org/2000/svg' viewBox='0 0 {side} {side}'>\
             <rect width='{side}' height='{side}' fill='#fff'/><path d='{path}'/></svg>"
        ))
    }

    /// Gives the room the present state of a journal's lesson, and then uses the room. `work` also
    /// gets the name of the run.
    pub(super) fn during<T>(
        &self,
        journal: &Journal,
        work: impl FnOnce(&mut Room, &str) -> T,
    ) -> T {
        // The journal stays locked, so the run cannot begin between the check and a vote.
        journal.with_state(|state| {
            let mut room = self.room.lock();
            if let Some(lesson) = &state.lesson {
                room.observe(&state.run, lesson);
            }
            work(&mut room, &state.run)
        })
    }

    /// Wakes the connections if the class has changed since the last call.
    pub(super) fn publish_changes(&self, journal: &Journal) {
        if self.during(journal, |room, _| std::mem::take(&mut room.has_changed)) {
            self.changes.send_replace(());
        }
    }

    /// Returns a receiver that changes when a summary may have changed.
    pub(in crate::http) fn changes(&self) -> watch::Receiver<()> {
        self.changes.subscribe()
    }

    /// Returns the class as the teacher sees it during a journal's run.
    pub(in crate::http) fn teacher_summary(&self, journal: &Journal) -> ClassSummary {
        let summary = self.during(journal, |room, run| room.summary(run, None));
        ClassSummary { link: self.link.clone(), ..summary }
    }

    /// Shows or hides the votes of a journal's run.
    pub(in crate::http) fn show_votes(&self, journal: &Journal, are_shown: bool) {
        self.during(journal, |room, run| room.show_votes(run, are_shown));
    }

    /// Moves the viewers of the shown run to the teacher's place.
    pub(in crate::http) fn lead(&self, journal: &Journal, place: lab_protocol::state::LessonPlace) {
        self.during(journal, |room, run| room.lead(run, place));
    }

    /// Returns the votes of the whole session as CSV. `journal` is that of the shown run.
    pub(in crate::http) fn answers_csv(&self, journal: &Journal) -> String {
        self.during(journal, |_, _| ());
        answers::csv(&self.room.lock())
    }
}

/// A question of the first track that a page of the teacher shows. Viewers see it until this is
/// dropped, or until another question is asked.
pub(in crate::http) struct AskedQuestion {
    class: Arc<Class>,
    name: String,
}

impl AskedQuestion {
    /// Shows a question to the viewers. Returns `None` if the room refuses it.
    pub(in crate::http) fn new(
        class: &Arc<Class>,
        question: TrackQuestion,
        right: u32,
    ) -> Option<Self> {
        let name = question.name.clone();
        let is_asked = class.room.lock().ask(question, right);
        is_asked.then(|| Self { class: class.clone(), name })
    }

    /// Shows or hides the votes on the question.
    pub(in crate::http) fn show_votes(&self, are_shown: bool) {
        self.class.room.lock().show_track_votes(&self.name, are_shown);
    }
}

impl Drop for AskedQuestion {
    fn drop(&mut self) {
        self.class.room.lock().end_question(&self.name);
    }
}
