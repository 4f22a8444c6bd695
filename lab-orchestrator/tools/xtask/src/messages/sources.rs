//! Collects the English texts that the page can show, by area. Each area has one message file.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};
use serde_json::Value;

use super::{glossary, literals, po::Entry};
use crate::places;
use crate::text::read;

/// The name and the texts of each area.
pub(super) type Areas = Vec<(String, Vec<Entry>)>;

/// The areas of Rust source, each with its folder or file.
const RUST: [(&str, &str); 15] = [
    ("view", "lab-ui/src/view"),
    ("model", "lab-ui/src/model"),
    ("page", "lab-ui/src"),
    ("story", "lab-orchestrator/protocol/src/state"),
    ("story", "node/core/src/consensus/trace.rs"),
    ("protocol", "lab-orchestrator/protocol/src"),
    ("terminal", "lab-orchestrator/core/src/terminal"),
    ("checks", "lab-orchestrator/check/src"),
    ("lab", "lab-orchestrator/core/src/runner"),
    ("refusals", "lab-orchestrator/core/src"),
    ("lab", "lab-orchestrator/sim/src/lab"),
    ("lab", "lab-orchestrator/src/lab"),
    ("lab", "lab-orchestrator/src/http/stall.rs"),
    ("puzzles", "lab-orchestrator/puzzle/src/game"),
    ("puzzles", "lab-orchestrator/puzzle/src/session.rs"),
];

/// Files of which only some literals are shown: area, file, and the code before each literal.
const CALLS: [(&str, &str, &str); 6] = [
    ("checks", "lab-orchestrator/scenario/src/checks.rs", "#[goal = \""),
    ("glossary", "lab-ui/src/language/glossary.js", "translate(\""),
    ("story", "node/core/src/replica/mod.rs", "campaign(\""),
    ("story", "node/core/src/replica/first_election.rs", "campaign(\""),
    ("model", "node/core/src/kv/command.rs", "=> format!(\""),
    ("model", "node/core/src/kv/command.rs", "=> \""),
];

/// The keys of `course.toml` and of scenario files whose texts the page shows.
const SHOWN_KEYS: &str = "title about say hook explain misconception try ask measured why brief \
    hints debrief unit hint in_fact on_etcd rule harm further instead why_not label";

/// Tables of a scenario file whose steps the page does not show.
const HIDDEN_TABLES: [&str; 3] = ["on_etcd", "covers", "checks"];

/// Returns all texts. A text is only in the first area that contains it.
pub(super) fn areas() -> Result<Areas> {
    let ignored = read(&places::ui().join("messages/ignored.txt"))?;
    let mut found = Found { seen: ignored.lines().map(str::to_owned).collect(), areas: Vec::new() };
    let root = places::root();
    found.add("glossary", &root.join(glossary::FILE), &glossary::words()?.concat());
    for (area, folder) in RUST {
        for path in rust_files(&root.join(folder)) {
            let texts = literals::texts(&read(&path)?);
            found.add(area, &path, &texts.with_context(|| format!("read {}", path.display()))?);
        }
    }
    for (area, file, call) in CALLS {
        let path = root.join(file);
        let source = read(&path)?;
        let texts = source.split(call).skip(1).filter_map(|rest| rest.split('"').next());
        found.add(area, &path, &texts.map(literals::with_plain_placeholders).collect::<Vec<_>>());
    }
    let course = places::course().join("course.toml");
    found.add("course", &course, &shown_texts(&course)?);
    for (kind, paths) in [("lessons", places::lessons()?), ("drills", places::drills()?)] {
        for path in paths {
            found.add(&scenario_area(kind, &path), &path, &shown_texts(&path)?);
        }
    }
    for path in places::track()? {
        found.add("track", &path, &shown_texts(&path)?);
    }
    for path in places::puzzles()? {
        found.add("puzzles", &path, &shown_texts(&path)?);
    }
    Ok(found.areas)
}

/// The texts so far.
struct Found {
    /// The texts in `areas`, and the lines of `ignored.txt`: texts, and paths of files and folders.
    seen: BTreeSet<String>,
    areas: Areas,
}

impl Found {
    fn add(&mut self, area: &str, path: &Path, texts: &[String]) {
        let source = path.strip_prefix(places::root()).unwrap_or(path).display().to_string();
        let mut folders = source.match_indices('/').map(|(slash, _)| &source[..=slash]);
        if self.seen.contains(&source) || folders.any(|folder| self.seen.contains(folder)) {
            return;
        }
        // The page translates a text line by line. It ignores the length of spaces, and the sign
        // that joins a text to another one.
        let lines = texts.iter().flat_map(|text| text.lines());
        let lines = lines.map(|line| line.trim_start_matches([',', ':', ';']));
        for english in lines.map(|line| line.split_whitespace().collect::<Vec<_>>().join(" ")) {
            if !literals::has_word(&english) || !self.seen.insert(english.clone()) {
                continue;
            }
            let entry = Entry { source: source.clone(), english, ..Entry::default() };
            match self.areas.iter_mut().find(|(name, _)| name == area) {
                Some((_, entries)) => entries.push(entry),
                None => self.areas.push((area.to_owned(), vec![entry])),
            }
        }
    }
}

/// Returns the area of a lesson or drill, by the first letter of its name.
fn scenario_area(kind: &str, path: &Path) -> String {
    let name = path.file_name().unwrap_or_default().to_string_lossy().to_lowercase();
    let letters = match name.chars().next() {
        Some(..='c') | None => "a-c",
        Some('d'..='k') => "d-k",
        Some('l'..='r') => "l-r",
        Some(_) => "s-z",
    };
    format!("{kind}-{letters}")
}

/// Returns the Rust files at or below a path, sorted, without tests.
fn rust_files(path: &Path) -> Vec<PathBuf> {
    if path.file_stem().is_some_and(|name| name.to_string_lossy().ends_with("tests")) {
        return Vec::new();
    }
    let Ok(list) = fs::read_dir(path) else {
        return Vec::from_iter(path.extension().filter(|it| *it == "rs").map(|_| path.to_owned()));
    };
    let paths: BTreeSet<_> = list.filter_map(|entry| Some(entry.ok()?.path())).collect();
    paths.iter().flat_map(|path| rust_files(path)).collect()
}

fn shown_texts(path: &Path) -> Result<Vec<String>> {
    let text = read(path)?;
    let file = toml::from_str(&text).with_context(|| format!("read {}", path.display()))?;
    let mut texts = Vec::new();
    collect("", &file, &mut texts);
    // The translator reads the texts in the order of their file.
    texts.sort_by_cached_key(|shown| text.find(shown.as_str()).unwrap_or(usize::MAX));
    Ok(texts)
}

fn collect(key: &str, value: &Value, texts: &mut Vec<String>) {
    match value {
        Value::String(text) if SHOWN_KEYS.split(' ').any(|shown| shown == key) => {
            texts.push(text.clone());
        }
        Value::Array(values) => values.iter().for_each(|value| collect(key, value, texts)),
        Value::Object(table) if !HIDDEN_TABLES.contains(&key) => {
            // The goal of a lesson's task is a condition, but that of a puzzle is a text.
            texts.extend(value["goal"].as_str().filter(|_| key == "puzzle").map(str::to_owned));
            // The steps of a drill's wrong ways are only for tests.
            let shown = table.iter().filter(|(inner, _)| key != "wrong" || *inner != "step");
            shown.for_each(|(key, value)| collect(key, value, texts));
        }
        _ => {}
    }
}
