//! Joins the outline of the course, `lab-ui/course.toml`, with the titles of its scenario files.
//!
//! The result is `course.txt`: one line for each track, entry, merged lesson and puzzle, with tabs
//! between the fields. `lab-ui/src/model/course.rs` reads it.

use std::fs;
use std::path::Path;

use anyhow::{Context as _, Result};
use serde_json::Value;

use crate::places;

/// Returns the name and the text of the file for the page.
pub(crate) fn file() -> Result<(String, String)> {
    let outline = read_toml(&places::ui().join("course.toml"))?;
    let files = [places::lessons()?, places::drills()?].concat();
    let mut text = String::new();
    for track in outline["track"].as_array().context("find [[track]] in course.toml")? {
        text += &line(&["track", &words(&track["title"]), &words(&track["about"])]);
        for entry in track["entries"].as_array().into_iter().flatten() {
            let name = words(&entry["name"]);
            let path = files.iter().find(|path| path.file_stem() == Some(name.as_ref()));
            let scenario = read_toml(path.with_context(|| {
                format!("find `{name}` of course.toml in scenarios/lessons or scenarios/drills")
            })?)?;
            let kind = if scenario.get("drill").is_some() { "drill" } else { "lesson" };
            let (level, minutes) = (entry["level"].to_string(), entry["minutes"].to_string());
            text += &line(&[kind, &name, &words(&scenario["title"]), &level, &minutes]);
            for merged in entry["merged"].as_array().into_iter().flatten() {
                text += &line(&["merged", &words(merged)]);
            }
        }
    }
    for path in places::puzzles()? {
        let (name, puzzle) =
            (path.file_stem().unwrap_or_default().to_string_lossy(), read_toml(&path)?);
        text += &line(&["puzzle", &name, &words(&puzzle["title"]), &puzzle["level"].to_string()]);
    }
    Ok(("course.txt".to_owned(), text))
}

fn read_toml(path: &Path) -> Result<Value> {
    let read = || anyhow::Ok(toml::from_str(&fs::read_to_string(path)?)?);
    read().with_context(|| format!("read {}", path.display()))
}

/// Returns a text without tabs and line breaks.
fn words(value: &Value) -> String {
    value.as_str().unwrap_or_default().split_whitespace().collect::<Vec<_>>().join(" ")
}

fn line(fields: &[&str]) -> String {
    fields.join("\t") + "\n"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_lesson_drill_and_puzzle_is_in_the_course_once() {
        let (_, text) = file().expect("the course");
        let entries = text.lines().filter(|line| !line.starts_with("track"));
        let mut names: Vec<_> = entries.filter_map(|line| line.split('\t').nth(1)).collect();
        let files = [places::lessons(), places::drills(), places::puzzles()]
            .map(|files| files.expect("files"));
        let mut stems: Vec<_> =
            files.iter().flatten().filter_map(|path| path.file_stem()?.to_str()).collect();
        names.sort_unstable();
        stems.sort_unstable();
        assert_eq!(names, stems);
        assert!(!text.contains("\tnull"), "each entry has `level` and `minutes`");
    }
}
