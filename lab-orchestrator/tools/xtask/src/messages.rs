//! The page's message files: joins them for the page, and keeps them complete.
//!
//! ```text
//!  Rust sources, lessons, drills, glossary ── `sources` ──► English texts
//!                                                                │ `cargo xtask messages`
//!  language/de.json, which a German page loads ◄── `files` ── lab-ui/messages/de/*.po
//! ```
//!
//! A text belongs to the file of the first area that contains it. `book/src/translating.md`
//! describes the translator's work.

mod glossary;
mod literals;
mod po;
mod sources;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, ensure};
use serde_json::json;

use self::po::Entry;
use crate::{command::say, places, text::read};

/// The scripts in `lab-ui/src/language`, which `language.js` loads when it needs them.
const SCRIPTS: [&str; 3] = ["catalog", "glossary", "replaced"];

/// Returns the name and the text of each file that the page's `language.js` can load.
pub(crate) fn files() -> Result<Vec<(String, String)>> {
    let mut files = vec![("language/glossary.json".into(), json!(glossary::words()?).to_string())];
    for name in SCRIPTS {
        let script = read(&places::ui().join(format!("src/language/{name}.js")))?;
        let code = script.lines().map(str::trim).filter(|line| !line.starts_with("//"));
        files.push((format!("language/{name}.js"), code.collect::<Vec<_>>().join("\n")));
    }
    for (code, folder) in languages()? {
        let pairs: Vec<_> = translations(&folder)?.into_iter().collect();
        files.push((format!("language/{code}.json"), json!(pairs).to_string()));
    }
    Ok(files)
}

/// Rewrites all message files: adds new texts without a translation, and removes the entries whose
/// text is gone. A reworded text gets its old translation as a comment. With `check` it changes no file, and fails if a translation is incomplete.
pub(crate) fn run(check: bool) -> Result<()> {
    if !check {
        update()?;
    }
    let problems = problems()?;
    if check {
        problems.iter().for_each(|problem| say(problem));
    }
    let file = |problem: &String| problem.split(':').next().unwrap_or_default().to_owned();
    for same in problems.chunk_by(|one, other| file(one) == file(other)) {
        say(&format!("lab-ui/messages/{}: {} entries need work", file(&same[0]), same.len()));
    }
    ensure!(!check || problems.is_empty(), "translate all texts: {} problems", problems.len());
    Ok(())
}

fn update() -> Result<()> {
    let areas = sources::areas()?;
    for (_, folder) in languages()? {
        let known = translations(&folder)?;
        let mut unused = paths(&folder, "po")?;
        let mut gone = known.clone();
        for path in &unused {
            gone.extend(
                po::parse_earlier(&read(path)?)?.into_iter().map(|it| (it.english, it.translation)),
            );
        }
        for text in areas.iter().flat_map(|(_, texts)| texts) {
            gone.remove(&text.english);
        }
        for (area, texts) in &areas {
            let entries = texts.iter().map(|text| Entry {
                translation: known.get(&text.english).cloned().unwrap_or_default(),
                earlier: most_similar(&text.english, &gone, &known),
                ..text.clone()
            });
            let path = folder.join(format!("{area}.po"));
            fs::write(&path, po::write(entries))
                .with_context(|| format!("write {}", path.display()))?;
            unused.retain(|other| *other != path);
        }
        for path in unused {
            fs::remove_file(&path).with_context(|| format!("remove {}", path.display()))?;
        }
    }
    Ok(())
}

/// For a text that is not `known`, returns the entry of `gone` that shares the most words with it:
/// at least half of all their words.
fn most_similar(
    english: &str,
    gone: &BTreeMap<String, String>,
    known: &BTreeMap<String, String>,
) -> Option<(String, String)> {
    let percent = |other: &str| {
        let [own, other] = [english, other].map(|text| text.split(' ').collect::<BTreeSet<_>>());
        100 * own.intersection(&other).count() / own.union(&other).count()
    };
    let similar = gone.iter().filter(|(old, _)| !known.contains_key(english) && percent(old) >= 50);
    similar
        .max_by_key(|(old, _)| percent(old))
        .map(|(old, translation)| (old.clone(), translation.clone()))
}

/// Returns one line for each text without a translation, each entry without a text, and each
/// translation with other placeholders than its text.
fn problems() -> Result<Vec<String>> {
    let areas = sources::areas()?;
    let mut problems = Vec::new();
    for (code, folder) in languages()? {
        let found = compare(&areas, translations(&folder)?);
        problems.extend(found.iter().map(|problem| format!("{code}/{problem}")));
    }
    Ok(problems)
}

fn compare(areas: &sources::Areas, mut known: BTreeMap<String, String>) -> Vec<String> {
    let mut problems = Vec::new();
    for (area, texts) in areas {
        for Entry { english, .. } in texts {
            let problem = match known.remove(english) {
                None => "no translation",
                Some(other) if !has_same_placeholders(english, &other) => "other placeholders",
                Some(_) => continue,
            };
            problems.push(format!("{area}.po: {problem}: {english:?}"));
        }
    }
    problems.extend(known.keys().map(|english| format!("*.po: no such text: {english:?}")));
    problems
}

/// Compares the placeholders. In a translation, `{name!}` keeps a value and `{name-}` omits it.
fn has_same_placeholders(english: &str, translation: &str) -> bool {
    fn names(text: &str) -> BTreeSet<&str> {
        let names = text.split('{').skip(1).filter_map(|rest| Some(rest.split_once('}')?.0));
        names.map(|name| name.trim_end_matches(['!', '-'])).collect()
    }
    names(english) == names(translation)
}

/// Returns the code and the folder of each language.
fn languages() -> Result<Vec<(String, PathBuf)>> {
    let folders = paths(&places::ui().join("messages"), "")?;
    let named = |folder: PathBuf| Some((folder.file_name()?.to_str()?.to_owned(), folder));
    Ok(folders.into_iter().filter(|path| path.is_dir()).filter_map(named).collect())
}

/// Returns the translations in a language's folder, by their English text.
fn translations(folder: &Path) -> Result<BTreeMap<String, String>> {
    let mut all = BTreeMap::new();
    for path in paths(folder, "po")? {
        let entries =
            po::parse(&read(&path)?).with_context(|| format!("read {}", path.display()))?;
        let translated = entries.into_iter().filter(|entry| !entry.translation.is_empty());
        all.extend(translated.map(|entry| (entry.english, entry.translation)));
    }
    Ok(all)
}

/// Returns the paths in a folder that have this extension, sorted.
fn paths(folder: &Path, extension: &str) -> Result<Vec<PathBuf>> {
    let list = fs::read_dir(folder).with_context(|| format!("list {}", folder.display()))?;
    let mut paths: Vec<_> = list.filter_map(|entry| Some(entry.ok()?.path())).collect();
    paths.retain(|path| path.extension().unwrap_or_default() == extension);
    paths.sort();
    Ok(paths)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_language_is_complete() {
        let problems = problems().expect("readable files");
        let advice = "run `cargo xtask messages`, and fill the empty entries in lab-ui/messages";
        assert!(problems.is_empty(), "{}\n{advice}", problems.join("\n"));
    }

    #[test]
    fn the_page_offers_every_language() {
        let offered = read(&places::ui().join("src/language.rs")).expect("the source");
        for (code, _) in languages().expect("the languages") {
            assert!(offered.contains(&format!("(\"{code}\", ")), "add {code} to LANGUAGES");
        }
    }

    #[test]
    fn a_reworded_text_keeps_its_old_translation_in_sight_but_needs_work() {
        let gone = BTreeMap::from([("It leads the cluster".into(), "Es führt".into())]);
        assert_eq!(most_similar("It follows", &gone, &gone), None);
        let english = "It leads the whole cluster".to_owned();
        let entry =
            Entry { earlier: most_similar(&english, &gone, &gone), english, ..Entry::default() };
        let file = po::write([entry].into_iter());
        assert_eq!(po::parse(&file).unwrap()[0].translation, "");
        assert_eq!(po::parse_earlier(&file).unwrap()[0].translation, "Es führt");
    }

    #[test]
    fn each_kind_of_problem_is_found() {
        let text = |english: &str| Entry { english: english.into(), ..Entry::default() };
        let areas = vec![("a".into(), ["New", "{a} leads", "get {key}{s}"].map(text).to_vec())];
        let known = [("Old", "Alt"), ("{a} leads", "{b} führt"), ("get {key}{s}", "{key!}{s-}")];
        assert_eq!(
            compare(&areas, known.map(|(english, other)| (english.into(), other.into())).into()),
            [
                "a.po: no translation: \"New\"",
                "a.po: other placeholders: \"{a} leads\"",
                "*.po: no such text: \"Old\"",
            ]
        );
    }
}
