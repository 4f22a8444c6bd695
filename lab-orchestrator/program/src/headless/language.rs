//! `raft-lab language` and `raft-lab schema`: the language of scenario files, from the code that
//! reads it.

use anyhow::{Context as _, Result};
use clap::Args;
use lab_scenario::{Scenario, grammars};

/// Print the words of scenario files.
#[derive(Clone, Debug, Args)]
pub(crate) struct LanguageArgs {
    /// Only this part: actions, faults, targets, conditions, quantities, expectations,
    /// second-client, moves or checks.
    #[arg(value_name = "WORDS", value_parser = words())]
    pub words: Option<String>,
}

fn words() -> Vec<&'static str> {
    grammars().into_iter().map(|(name, _)| name).collect()
}

/// Returns the requested grammars.
pub(crate) fn language(args: &LanguageArgs) -> String {
    let all = grammars().into_iter();
    match &args.words {
        Some(words) => all.filter(|(name, _)| name == words).map(|(_, text)| text).collect(),
        None => all.map(|(name, text)| format!("{name}\n\n{text}\n")).collect(),
    }
}

/// Returns the JSON Schema of scenario files, for editors.
///
/// Errors: it cannot be written as JSON.
pub(crate) fn schema() -> Result<String> {
    let schema = schemars::schema_for!(Scenario);
    serde_json::to_string_pretty(&schema).context("write the schema")
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    #[test]
    fn the_schema_and_the_lists_of_the_book_are_those_of_the_code() {
        let list = |words: &str| language(&LanguageArgs { words: Some(words.to_owned()) });
        for (file, expected) in [
            ("scenarios/scenario.schema.json", schema().expect("a schema") + "\n"),
            ("book/src/lists/faults.txt", list("faults")),
            ("book/src/lists/checks.txt", list("checks")),
        ] {
            let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(file);
            if std::env::var_os("UPDATE").is_some() {
                std::fs::write(&path, &expected).expect(file);
            }
            // The message does not contain the two texts, because they are long.
            assert!(
                std::fs::read_to_string(&path).is_ok_and(|kept| kept == expected),
                "{file} is outdated: run `UPDATE=1 cargo test the_schema_and_the_lists`"
            );
        }
    }

    #[test]
    fn each_example_names_the_schema_for_editors() {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../book/examples");
        for entry in std::fs::read_dir(&folder).expect("the examples") {
            let path = entry.expect("an entry").path();
            let text = std::fs::read_to_string(&path).unwrap_or_default();
            if path.extension().is_some_and(|ending| ending == "toml") && text.contains("title =") {
                assert!(text.starts_with("#:schema ./scenario.schema.json\n"), "{path:?}");
            }
        }
        let named = std::fs::read_to_string(folder.join("scenario.schema.json"));
        assert!(named.expect("a link to the schema").trim_end() == schema().expect("a schema"));
    }

    #[test]
    fn a_part_of_the_language_can_be_asked_for() {
        let text = |part: Option<&str>| language(&LanguageArgs { words: part.map(str::to_owned) });
        assert!(text(None).contains("crash|stop") && text(None).contains("elections"));
        assert!(text(Some("conditions")).starts_with("leader"));
        assert!(!text(Some("checks")).contains("crash|"));
        assert!(text(Some("targets")).contains("a_follower              one follower"));
        assert!(text(Some("checks")).contains("acked_not_lost = { at_least = 40 }"));
    }
}
