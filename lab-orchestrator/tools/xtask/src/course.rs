//! Joins the outline of the course, `scenarios/course/course.toml`, with the titles of its files.
//!
//! The result is `course.json`. It has the fields of `Course` in `lab-ui/src/model/course.rs`.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};
use serde::{Deserialize, Serialize};

use crate::places;
use crate::text::read_toml;

/// The content of `course.toml`.
#[derive(Deserialize)]
struct Outline {
    track: Vec<Section>,
    chapter: Vec<Section>,
    topic: Vec<Section>,
}

/// A track with entries, a chapter with puzzles, or a topic with rules.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Section {
    title: String,
    about: String,
    #[serde(default)]
    entries: Vec<OutlineEntry>,
    #[serde(default)]
    puzzles: Vec<String>,
    #[serde(default)]
    rules: Vec<Rule>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct OutlineEntry {
    name: String,
    level: u32,
    minutes: u32,
    /// A title in place of that of its file.
    title: Option<String>,
    /// Other names in a learner's stored progress that count for this entry.
    #[serde(default)]
    merged: Vec<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Rule {
    say: String,
    #[serde(default)]
    puzzle: String,
}

/// The content of `course.json`.
#[derive(Default, Serialize)]
struct Course {
    tracks: Vec<Track>,
    puzzles: Vec<Entry>,
    chapters: Vec<Track>,
    topics: Vec<Track>,
    merged: BTreeMap<String, String>,
}

#[derive(Serialize)]
struct Track {
    title: String,
    about: String,
    entries: Vec<Entry>,
}

#[derive(Clone, Default, Serialize)]
struct Entry {
    name: String,
    title: String,
    is_drill: bool,
    is_puzzle: bool,
    is_by_hand: bool,
    level: u32,
    minutes: u32,
    /// What it is about, without its solution.
    #[serde(skip)]
    about: String,
}

/// A lesson, drill or puzzle, for the book's search.
pub(crate) struct Exercise {
    /// The fragment of the page's address that starts it.
    pub(crate) fragment: String,
    pub(crate) title: String,
    pub(crate) kind: &'static str,
    pub(crate) about: String,
}

/// Returns each exercise of the course once.
pub(crate) fn exercises() -> Result<Vec<Exercise>> {
    let Course { tracks, puzzles, .. } = course()?;
    let others = tracks.into_iter().flat_map(|track| track.entries).filter(|it| !it.is_puzzle);
    let exercise = |entry: Entry| {
        let (key, kind) = match entry {
            Entry { is_puzzle: true, .. } => ("puzzle", "Puzzle"),
            Entry { is_by_hand: true, .. } => ("lesson", "Lesson"),
            Entry { is_drill: true, .. } => ("scenario", "Drill"),
            _ => ("scenario", "Lesson"),
        };
        let Entry { name, title, about, .. } = entry;
        Exercise { fragment: format!("{key}={name}"), title, kind, about }
    };
    Ok(others.chain(puzzles).map(exercise).collect())
}

/// Returns the name and the text of the file for the page.
pub(crate) fn file() -> Result<(String, String)> {
    Ok(("course.json".to_owned(), serde_json::to_string(&course()?)?))
}

fn course() -> Result<Course> {
    let outline = read_toml(&places::course().join("course.toml"))?;
    let outline = Outline::deserialize(outline).context("read scenarios/course/course.toml")?;
    let files = [places::lessons()?, places::drills()?, places::puzzles()?].concat();
    let mut course = Course::default();
    for Section { title, about, entries: listed, .. } in outline.track {
        let mut entries = Vec::new();
        for OutlineEntry { name, level, minutes, title, merged } in listed {
            let entry = read_entry(&name, &files)?;
            entries.push(Entry { title: title.unwrap_or(entry.title), level, minutes, ..entry });
            course.merged.extend(merged.into_iter().map(|other| (other, name.clone())));
        }
        course.tracks.push(Track { title, about, entries });
    }
    for Section { title, about, puzzles, .. } in outline.chapter {
        let entries = puzzles.iter().map(|name| read_entry(name, &files));
        let entries: Vec<_> = entries.collect::<Result<_>>()?;
        course.puzzles.extend(entries.clone());
        course.chapters.push(Track { title, about, entries });
    }
    for Section { title, about, rules, .. } in outline.topic {
        let entry = |Rule { say, puzzle }| Entry {
            name: puzzle,
            title: say,
            is_puzzle: true,
            ..Entry::default()
        };
        course.topics.push(Track { title, about, entries: rules.into_iter().map(entry).collect() });
    }
    Ok(course)
}

/// Reads the lesson, drill or puzzle with this name. Only the file of a puzzle has a level.
fn read_entry(name: &str, files: &[PathBuf]) -> Result<Entry> {
    let path = files.iter().find(|path| path.file_stem() == Some(name.as_ref()));
    let path: &Path = path.with_context(|| {
        format!("find `{name}` of course.toml among the lessons, drills and puzzles")
    })?;
    let by_hand = places::course().join(format!("track/{name}.toml"));
    let is_by_hand = by_hand.is_file();
    let file = read_toml(path)?;
    let about = if is_by_hand {
        read_toml(&by_hand)?["scene"][0]["step"][0]["say"].as_str().map(str::to_owned)
    } else {
        let texts = [&file["learn"]["hook"], &file["drill"]["brief"], &file["about"]];
        texts.into_iter().find_map(|text| text.as_str()).map(str::to_owned)
    };
    Ok(Entry {
        about: about.unwrap_or_default(),
        name: name.to_owned(),
        title: file["title"].as_str().with_context(|| format!("find the title of {name}"))?.into(),
        is_drill: file["drill"].is_object(),
        is_puzzle: file["puzzle"].is_object(),
        is_by_hand,
        level: u32::deserialize(&file["level"]).unwrap_or(1),
        minutes: 0,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_lesson_drill_and_puzzle_is_in_the_course_once() {
        let course = course().expect("the course");
        // The last puzzle of a path is also in a chapter.
        let entries = course.tracks.iter().flat_map(|track| &track.entries);
        let entries = entries.filter(|entry| !entry.is_puzzle).chain(&course.puzzles);
        let mut names: Vec<_> = entries.map(|entry| entry.name.as_str()).collect();
        let files = [places::lessons(), places::drills(), places::puzzles()]
            .map(|files| files.expect("files"));
        let mut stems: Vec<_> =
            files.iter().flatten().filter_map(|path| path.file_stem()?.to_str()).collect();
        names.sort_unstable();
        stems.sort_unstable();
        assert_eq!(names, stems);
        for Entry { name, title, .. } in course.topics.iter().flat_map(|topic| &topic.entries) {
            assert!(name.is_empty() || stems.contains(&name.as_str()), "{title}");
        }
    }

    #[test]
    fn a_lesson_by_hand_has_the_title_of_its_scenario_or_of_the_outline() {
        let course = course().expect("the course");
        let title = |name: &str| {
            let entry = course.tracks[0].entries.iter().find(|entry| entry.name == name);
            entry.filter(|entry| entry.is_by_hand).expect(name).title.as_str()
        };
        assert_eq!(title("one-election"), "One election");
        assert_eq!(title("one-at-a-time"), "One change at a time");
    }

    #[test]
    fn three_short_paths_end_with_practice_and_no_other_track_mixes_lessons_and_drills() {
        let course = course().expect("the course");
        let (paths, more) = course.tracks.split_at(3);
        assert!(paths.iter().map(|path| path.entries.len()).sum::<usize>() <= 27);
        for Track { title, entries, .. } in paths {
            assert!(entries.last().is_some_and(|last| last.is_drill || last.is_puzzle), "{title}");
        }
        let kind = |entry: &Entry| (entry.is_drill, entry.is_puzzle, entry.is_by_hand);
        for Track { title, entries, .. } in more {
            assert!(entries.iter().all(|entry| kind(entry) == kind(&entries[0])), "{title}");
        }
    }
}
