//! Turns lesson files into worksheets, so that the paper has the same questions as the page.
//!
//! Error texts complete the sentence "failed to …".

use std::fmt::Write as _;
use std::fs;
use std::path::Path;

use anyhow::{Context as _, Result};
use toml::Value;

/// Replaces each line `{{#worksheet FILE}}` of a chapter by the worksheet of this lesson file.
pub(super) fn with_worksheets(markdown: &str, chapter: &Path) -> Result<String> {
    let line = |line: &str| {
        let file = line.strip_prefix("{{#worksheet ").and_then(|rest| rest.strip_suffix("}}"));
        let Some(file) = file else { return Ok(format!("{line}\n")) };
        let read =
            || worksheet(&toml::from_str(&fs::read_to_string(chapter.with_file_name(file))?)?);
        read().with_context(|| format!("make the worksheet of {file} in {}", chapter.display()))
    };
    markdown.lines().map(line).collect()
}

/// Returns the questions of a lesson as Markdown, without their answers.
fn worksheet(scenario: &Value) -> Result<String> {
    let learn = scenario.get("learn").context("find [learn]")?;
    let mut sheet = format!("## {}\n\n{}\n\n", text(scenario, "title"), text(learn, "hook"));
    for predict in list(learn, "predict") {
        write!(sheet, "**Predict.** {}", question(predict))?;
    }
    for prompt in ["What happened?", "Why?"] {
        writeln!(sheet, "**{prompt}**\n\n<p class=\"writing\"></p>\n")?;
    }
    if let Some(transfer) = learn.get("transfer") {
        write!(sheet, "**Apply it.** {}", question(transfer))?;
    }
    Ok(sheet)
}

fn question(question: &Value) -> String {
    let choices = list(question, "choices").map(|choice| format!("☐ {}", text(choice, "say")));
    format!("{}\n\n{}\n\n", text(question, "ask"), choices.collect::<Vec<_>>().join("\\\n"))
}

fn list<'a>(table: &'a Value, key: &str) -> impl Iterator<Item = &'a Value> {
    table.get(key).and_then(Value::as_array).into_iter().flatten()
}

/// Returns a text in which no sign has a meaning for Markdown.
fn text(table: &Value, key: &str) -> String {
    let letters = table.get(key).and_then(Value::as_str).unwrap_or_default().chars();
    letters
        .flat_map(|it| it.is_ascii_punctuation().then_some('\\').into_iter().chain([it]))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_worksheet_has_the_choices_as_plain_text_and_no_answers() {
        let lesson = "title = 'T'\n[learn]\nhook = 'h'\n\
            predict = [{ ask = 'a', choices = [{ say = '<b>', why = 'secret' }] }]";
        let sheet = worksheet(&toml::from_str(lesson).expect("TOML")).expect("a worksheet");
        assert!(sheet.contains("☐ \\<b\\>") && !sheet.contains("secret"), "{sheet}");
    }
}
