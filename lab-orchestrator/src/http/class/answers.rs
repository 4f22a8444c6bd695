//! The votes of a class as a CSV file (RFC 4180), for the teacher's spreadsheet.

use lab_protocol::Prediction;

use super::room::{LessonRun, Room};

const COLUMNS: [&str; 8] =
    ["name", "lesson", "question", "answer", "what happened", "result", "run", "viewer"];

/// With this first character, Excel reads the file as UTF-8.
const BYTE_ORDER_MARK: char = '\u{feff}';

/// Returns one row for each run, each viewer that was present, and each question with choices.
/// A row for each solved puzzle follows.
pub(super) fn csv(room: &Room) -> String {
    let mut text = String::from(BYTE_ORDER_MARK);
    push_row(&mut text, COLUMNS);
    for run in &room.runs {
        for (viewer, votes) in &run.votes {
            let name = room.viewers.get(viewer).map_or("", |viewer| &viewer.name);
            let number = viewer.0.to_string();
            for (index, (question, vote)) in run.brief.questions.iter().zip(votes).enumerate() {
                let choices = run.choices(index);
                if choices.is_empty() {
                    continue;
                }
                let words = |choice: Option<u32>| {
                    choice
                        .and_then(|choice| choices.get(choice as usize))
                        .map_or("", String::as_str)
                };
                let happened = true_choice(run, index);
                let result = match (vote, happened) {
                    (None, _) => "no answer",
                    (Some(_), None) => "unknown",
                    (Some(vote), Some(happened)) if *vote == happened => "right",
                    (Some(_), Some(_)) => "wrong",
                };
                let (lesson, ask) = (&run.brief.title, &question.ask);
                let row =
                    [name, lesson, ask, words(*vote), words(happened), result, &run.run, &number];
                push_row(&mut text, row);
            }
        }
    }
    for (number, viewer) in &room.viewers {
        for (title, solved) in &viewer.puzzles {
            let moves: Vec<_> = solved.moves.iter().map(ToString::to_string).collect();
            let effort = format!("moves: {}, hints: {}", moves.len(), solved.hints);
            let (moves, number) = (moves.join(", "), number.0.to_string());
            push_row(
                &mut text,
                [&viewer.name, title, &solved.goal, &moves, &effort, "solved", "", &number],
            );
        }
    }
    text
}

/// Returns the choice that the run has shown to be true.
fn true_choice(run: &LessonRun, question: usize) -> Option<u32> {
    if run.right_in_track.is_some() {
        return run.right_in_track;
    }
    if let Some((_, right)) = run.transfer.filter(|(at, _)| *at == question) {
        return Some(right);
    }
    match run.result.as_ref()?.answers.get(question)?.was? {
        Prediction::Choice(choice) => Some(choice),
        Prediction::Skipped | Prediction::Thousandths(_) | Prediction::Member(_) => None,
    }
}

fn push_row(text: &mut String, cells: [&str; COLUMNS.len()]) {
    text.push_str(&cells.map(cell).join(","));
    text.push_str("\r\n");
}

/// Quotes a text. A text that a spreadsheet would run as a formula gets an apostrophe before it.
fn cell(text: &str) -> String {
    let is_formula = text.trim_start().starts_with(['=', '+', '-', '@', '＝', '＋', '－', '＠']);
    format!("\"{}{}\"", if is_formula { "'" } else { "" }, text.replace('"', "\"\""))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cell_is_quoted_and_never_a_formula() {
        for (text, expected) in [
            ("Jürgen", "\"Jürgen\""),
            ("a, \"b\"", "\"a, \"\"b\"\"\""),
            ("=1+1", "\"'=1+1\""),
            ("\t@SUM(A1)", "\"'\t@SUM(A1)\""),
            ("-2", "\"'-2\""),
            ("a=b", "\"a=b\""),
        ] {
            assert_eq!(cell(text), expected);
        }
    }
}
