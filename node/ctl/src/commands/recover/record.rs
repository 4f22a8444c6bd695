//! The record of a tested restore: the same facts as JSON, as a page and as text.

use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::time::Instant;

use node_recover::archive::time_prefix;
use node_recover::{At as _, Result, refuse};
use quick_xml::escape::escape;
use serde::Serialize;
use serde_json::{Map, Value};
use tempfile::NamedTempFile;

use crate::commands::clock::now;
use crate::show::TextOrJson;

const PASSED: &str = "The restored keys equal those of each compared member at this revision, \
                      with their values, versions, revisions and lease ids. The restored member \
                      has taken a write.";

const PASSED_IN_PART: &str = "The cluster has compacted this revision, so keys that have changed \
                              since could not be compared. All other restored keys equal those of \
                              each compared member, with their values, versions, revisions and \
                              lease ids. The restored member has taken a write.";

const NOT_COMPARED: &str = "The test ran with --without-cluster, so the keys were not compared. The \
                            restored member has taken a write.";

const PAGE_HEAD: &str = r#"<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width">
<meta name="color-scheme" content="light dark">
<title>Restore test</title>
<style>
body { font: 1rem/1.5 system-ui, sans-serif; max-width: 62rem; margin: 2rem auto; padding: 0 1rem }
table { border-collapse: collapse }
th, td { text-align: left; vertical-align: top; padding: .4rem 1rem .4rem 0; border-top: 1px solid #8886 }
td { overflow-wrap: anywhere }
</style>
"#;

/// Version of the JSON file's format.
const VERSION: u64 = 1;

/// The content of the JSON file.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct RecordFile<'a> {
    /// [`VERSION`].
    restore_test: u64,
    passed: bool,
    /// Whether the test has neither passed nor found a fault.
    unknown: bool,
    /// Whether any member of the cluster has answered.
    compared: bool,
    error: Option<&'a str>,
    summary: Option<&'a str>,
    /// The facts that the test has found until its end.
    #[serde(flatten)]
    facts: Map<String, Value>,
}

/// How many of the restored keys were compared with the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Comparison {
    Whole,
    /// The cluster no longer has some keys in the version of the backup.
    InPart,
    /// The user has asked for a test without a cluster.
    None,
}

/// A record whose test still runs.
pub(super) struct Record {
    /// The JSON file and the page, each with its final path.
    files: [(NamedTempFile, PathBuf); 2],
    /// Name in the JSON, label for people, and value.
    facts: Vec<(&'static str, &'static str, Value)>,
    pub(super) comparison: Comparison,
    /// The time and the loss beside their objectives, as one sentence.
    pub(super) summary: Option<String>,
    /// Whether all steps have worked, but the keys or the age that a verdict needs are missing.
    pub(super) is_unknown: bool,
}

/// Returns the path of a new record. A second one with this name gets the suffix `-2`.
fn unused(dir: &Path, name: &str) -> PathBuf {
    let names =
        [name.to_owned()].into_iter().chain((2_u64..).map(|number| format!("{name}-{number}")));
    let mut paths = names.map(|name| dir.join(name));
    paths.find(|path| !path.with_added_extension("json").exists()).expect("the numbers do not end")
}

impl Record {
    /// Checks that the files can be written. An earlier record is never replaced.
    pub(super) fn begin(name: Option<&Path>) -> Result<Self> {
        let usual = format!("restore-test-{}", time_prefix(now()));
        let name = match name {
            Some(dir) if dir.is_dir() => unused(dir, &usual),
            Some(file)
                if file
                    .extension()
                    .is_some_and(|extension| extension == "json" || extension == "html") =>
            {
                file.with_extension("")
            }
            Some(file) => file.to_owned(),
            None => unused(Path::new(""), &usual),
        };
        let create = |extension| -> Result<_> {
            let path = name.with_added_extension(extension);
            if path.exists() {
                refuse!("{} exists: give --record another name", path.display());
            }
            Ok((NamedTempFile::new_in(path.with_file_name(".")).at(path.display())?, path))
        };
        let files = [create("json")?, create("html")?];
        let mut record = Self {
            files,
            facts: Vec::new(),
            comparison: Comparison::Whole,
            summary: None,
            is_unknown: false,
        };
        record.add("time", "Tested at", now().to_string());
        record.add("tool", "Tested with", concat!("raft-ctl ", env!("CARGO_PKG_VERSION")));
        Ok(record)
    }

    pub(super) fn add(&mut self, name: &'static str, label: &'static str, value: impl Into<Value>) {
        self.facts.push((name, label, value.into()));
    }

    pub(super) fn add_seconds(&mut self, name: &'static str, label: &'static str, since: Instant) {
        self.add(name, label, since.elapsed().as_millis() as f64 / 1000.0);
    }

    /// Writes both files, and returns the output of the command.
    pub(super) fn write(self, error: Option<&str>) -> Result<TextOrJson> {
        let (title, verdict) = match (error, self.comparison) {
            (Some(error), _) if self.is_unknown => ("Restore test: result unknown", error),
            (Some(error), _) => ("Restore test failed", error),
            (None, Comparison::Whole) => ("Restore test passed", PASSED),
            (None, Comparison::InPart) => {
                ("Restore test passed, but not all keys were compared", PASSED_IN_PART)
            }
            (None, Comparison::None) => ("Restore test passed, but not compared", NOT_COMPARED),
        };
        let mut facts = Map::new();
        let verdict = escape(verdict);
        let mut page = format!("{PAGE_HEAD}<h1>{title}</h1>\n");
        let mut text = format!("{title}\n");
        if let Some(summary) = &self.summary {
            page += &format!("<p><b>{}</b></p>\n", escape(summary));
            text += &format!("{summary}\n");
        }
        page += &format!("<p>{verdict}</p>\n<table>\n");
        for (name, label, value) in self.facts.into_iter().filter(|(.., value)| !value.is_null()) {
            let shown = value.as_str().map_or(value.to_string(), str::to_owned);
            page += &format!("<tr><th scope=\"row\">{label}<td>{}\n", escape(&shown));
            text += &format!("  {label}: {shown}\n");
            facts.insert(name.to_owned(), value);
        }
        text += &format!(
            "The record is in {} and {}",
            self.files[0].1.display(),
            self.files[1].1.display()
        );
        let file = RecordFile {
            restore_test: VERSION,
            passed: error.is_none(),
            unknown: self.is_unknown,
            compared: facts.contains_key("endpoints"),
            error,
            summary: self.summary.as_deref(),
            facts,
        };
        let json = serde_json::to_value(file).expect("all keys are strings");
        let contents = [format!("{json:#}\n"), page + "</table>\n"];
        for ((mut file, path), content) in self.files.into_iter().zip(contents) {
            file.write_all(content.as_bytes())
                .and_then(|()| file.as_file().sync_all())
                .at(path.display())?;
            file.persist_noclobber(&path).at(path.display())?;
        }
        Ok(TextOrJson(text, json))
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_second_record_of_the_same_second_gets_a_number() {
        let folder = tempfile::tempdir().expect("a folder");
        for expected in ["test", "test-2", "test-3"] {
            let path = super::unused(folder.path(), "test");
            assert_eq!(path, folder.path().join(expected));
            std::fs::write(path.with_extension("json"), "").expect("written");
        }
    }
}
