//! Answers the requests of the page: in its worker, or in `raft-lab`.
//!
//! A request is one line, and then the bytes of a file. The answer is a view, encoded by postcard.
//!
//! | line | answer |
//! |---|---|
//! | `lesson` | the [`LessonView`] |
//! | `puzzle MOVES` | the [`PuzzleView`] after these moves, as soon as possible |
//! | `twin MOVES` | the same with its twin; the game is then ready for the next move |

use lab_protocol::state::puzzle::{LessonView, PuzzleView};

use crate::{PuzzleSession, play_lesson};

/// Keeps the last puzzle, so that its next move need not repeat the earlier ones.
#[derive(Default)]
pub struct Player {
    last: Option<(Vec<u8>, PuzzleSession)>,
}

impl Player {
    /// Returns the answer to a request.
    pub fn answer(&mut self, request: &[u8]) -> Vec<u8> {
        let mut parts = request.splitn(2, |byte| *byte == b'\n');
        let line = String::from_utf8_lossy(parts.next().unwrap_or_default());
        let file = parts.next().unwrap_or_default();
        let (wish, moves) = line.split_once(' ').unwrap_or((&line, ""));
        let encoded = if wish == "lesson" {
            let refused = |problem| LessonView { problem, ..LessonView::default() };
            postcard::to_vec(&play_lesson(file).unwrap_or_else(refused))
        } else {
            let refused = |problem| PuzzleView { problem, ..PuzzleView::default() };
            postcard::to_vec(&self.puzzle(file, moves, wish == "twin").unwrap_or_else(refused))
        };
        encoded.expect("every view has an encoding")
    }

    fn puzzle(&mut self, file: &[u8], moves: &str, with_twin: bool) -> Result<PuzzleView, String> {
        let last = match self.last.take() {
            Some(last) if last.0 == file => last,
            _ => (file.to_vec(), PuzzleSession::open(file)?),
        };
        let (_, session) = self.last.insert(last);
        let view = session.show(moves);
        Ok(with_twin.then(|| session.catch_up()).flatten().unwrap_or(view))
    }
}
