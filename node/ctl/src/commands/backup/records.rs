//! The facts about the backups of a directory that are not in their names, and their JSON.

use std::collections::{BTreeMap, BTreeSet};
use std::str::FromStr;

use jiff::Timestamp;
use node_recover::archive::BackupName;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;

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

/// [`Records`] as the file has them: names, times and numbers are strings.
#[derive(Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct StateFile {
    accepted_after: Text,
    clusters: TextByBackup,
    /// The last of `replaced`. Earlier versions have only this one.
    protected_until: Text,
    replaced: OrDefault<Vec<Text>>,
    revisions: TextByBackup,
    #[serde(rename = "tried")]
    tested: TextByBackup,
    version: u64,
    went_back_after: Text,
}

type Text = OrDefault<Option<String>>;
type TextByBackup = OrDefault<BTreeMap<String, Text>>;

/// A value that is read as its default if it has the wrong type. One damaged value must not discard
/// the others, which protect backups from deletion.
#[derive(Default, Serialize)]
struct OrDefault<T>(T);

impl<'de, T: DeserializeOwned + Default> Deserialize<'de> for OrDefault<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(Self(T::deserialize(Value::deserialize(deserializer)?).unwrap_or_default()))
    }
}

impl Records {
    /// Parses a state file. The result is empty if the format is unknown.
    pub(super) fn parse(text: &str) -> Self {
        let file: StateFile = serde_json::from_str(text).unwrap_or_default();
        if file.version != VERSION {
            return Self::default();
        }
        let name = |text: Text| BackupName::parse(&text.0?);
        let replaced = file.replaced.0.into_iter().chain([file.protected_until]);
        Self {
            tested: parse_map(file.tested),
            clusters: parse_map(file.clusters),
            revisions: parse_map(file.revisions),
            went_back_after: name(file.went_back_after),
            replaced: replaced.filter_map(name).collect(),
            accepted_after: name(file.accepted_after),
        }
    }

    /// Returns the text of the state file.
    pub(super) fn format(&self) -> String {
        let Self { tested, clusters, revisions, went_back_after, replaced, accepted_after } = self;
        let file = StateFile {
            accepted_after: format_value(accepted_after.as_ref()),
            clusters: format_map(clusters),
            protected_until: format_value(replaced.last()),
            replaced: OrDefault(replaced.iter().map(Some).map(format_value).collect()),
            revisions: format_map(revisions),
            tested: format_map(tested),
            version: VERSION,
            went_back_after: format_value(went_back_after.as_ref()),
        };
        serde_json::to_string(&file).expect("all keys are strings")
    }
}

/// Leaves out each pair whose name or value cannot be parsed.
fn parse_map<T: FromStr>(map: TextByBackup) -> BTreeMap<BackupName, T> {
    let pairs = map.0.into_iter();
    pairs
        .filter_map(|(name, text)| Some((BackupName::parse(&name)?, text.0?.parse().ok()?)))
        .collect()
}

fn format_map(map: &BTreeMap<BackupName, impl ToString>) -> TextByBackup {
    let pairs = map.iter().map(|(name, value)| (name.to_string(), format_value(Some(value))));
    OrDefault(pairs.collect())
}

fn format_value(value: Option<&impl ToString>) -> Text {
    OrDefault(value.map(ToString::to_string))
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

    #[test]
    fn a_damaged_value_is_dropped_and_the_others_are_written_again() {
        let named = |text: &str| text.replace("NAME", "2026-11-28T18-30-00Z-rev-7.db");
        let read =
            r#"{"clusters":{"NAME":"5","x":1},"protectedUntil":"NAME","tried":3,"version":1}"#;
        let written = concat!(
            r#"{"acceptedAfter":null,"clusters":{"NAME":"5"},"protectedUntil":"NAME","#,
            r#""replaced":["NAME"],"revisions":{},"tried":{},"version":1,"wentBackAfter":null}"#,
        );
        assert_eq!(Records::parse(&named(read)).format(), named(written));
    }
}
