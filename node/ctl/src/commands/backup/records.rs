//! The facts about the backups of a directory that are not in their names, and their JSON.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use node_recover::archive::BackupName;
use serde_json::{Map, Value, json};

/// Version of the format. Every other field is optional.
const VERSION: u64 = 1;

/// The content of the directory's state file.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Records {
    /// Time of the last successful test restore of each backup.
    pub(super) tested: BTreeMap<BackupName, Timestamp>,
    /// Cluster id of each backup.
    pub(super) clusters: BTreeMap<BackupName, u64>,
    /// The cluster's revision just before each backup. A name has that of the newest row, which is
    /// lower after a bump, and after a compaction that has removed the newest deletions.
    pub(super) revisions: BTreeMap<BackupName, i64>,
    /// The newest backup at the time when the cluster's revision was found to be lower.
    pub(super) went_back_after: Option<BackupName>,
    /// The newest backup of each cluster that another one has replaced without `--accept-new-cluster`.
    pub(super) replaced: BTreeSet<BackupName>,
    /// The newest backup at the time of the last `--accept-new-cluster`.
    pub(super) accepted_after: Option<BackupName>,
}

impl Records {
    /// Parses a state file. The result is empty if the format is unknown.
    pub(super) fn parse(text: &str) -> Self {
        let state: Value = serde_json::from_str(text).unwrap_or_default();
        if state["version"] != VERSION {
            return Self::default();
        }
        // Earlier versions have only the last one.
        let replaced = state["replaced"].as_array().into_iter().flatten();
        let replaced = replaced.chain([&state["protectedUntil"]]).filter_map(Value::as_str);
        Self {
            tested: parse_map(&state["tried"], |at| at.parse().ok()),
            clusters: parse_map(&state["clusters"], |id| id.parse().ok()),
            revisions: parse_map(&state["revisions"], |revision| revision.parse().ok()),
            went_back_after: state["wentBackAfter"].as_str().and_then(BackupName::parse),
            replaced: replaced.filter_map(BackupName::parse).collect(),
            accepted_after: state["acceptedAfter"].as_str().and_then(BackupName::parse),
        }
    }

    /// Returns the text of the state file.
    pub(super) fn format(&self) -> String {
        let Self { tested, clusters, revisions, went_back_after, replaced, accepted_after } = self;
        let state = json!({
            "version": VERSION,
            "tried": format_map(tested),
            "clusters": format_map(clusters),
            "revisions": format_map(revisions),
            "wentBackAfter": went_back_after.map(|name| name.to_string()),
            "replaced": Vec::from_iter(replaced.iter().map(BackupName::to_string)),
            "protectedUntil": replaced.last().map(BackupName::to_string),
            "acceptedAfter": accepted_after.map(|name| name.to_string()),
        });
        state.to_string()
    }
}

fn parse_map<T>(map: &Value, parse: impl Fn(&str) -> Option<T>) -> BTreeMap<BackupName, T> {
    let pairs = map.as_object().into_iter().flatten();
    pairs
        .filter_map(|(name, text)| Some((BackupName::parse(name)?, parse(text.as_str()?)?)))
        .collect()
}

fn format_map(map: &BTreeMap<BackupName, impl ToString>) -> Map<String, Value> {
    map.iter().map(|(name, value)| (name.to_string(), json!(value.to_string()))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_state_file_with_only_test_times_is_read() {
        let text =
            r#"{"tried":{"2026-11-28T18-30-00Z-rev-7.db":"2026-11-28T19:00:00Z"},"version":1}"#;
        let records = Records::parse(text);
        assert_eq!((records.tested.len(), records.clusters.len()), (1, 0));
        assert_eq!(Records::parse(&records.format()), records);
        for other in ["", "x", "[]", &text.replace(":1}", ":2}")] {
            assert_eq!(Records::parse(other), Records::default(), "{other}");
        }
    }
}
