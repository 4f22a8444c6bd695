//! The record of a place: how it is protected, and the facts that are not in the names of its backups.
//!
//! The directory of `--dir` and the place of `--to` each have one, as JSON in the file [`RECORD_FILE`].

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::str::FromStr;
use std::time::Duration;

use jiff::Timestamp;
use node_recover::archive::{Archive as _, BackupName, Fingerprint};
use node_recover::{At as _, Meter, Result, refuse};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;

use crate::store::Store;

pub(super) const RECORD_FILE: &str = ".raft-ctl-backup";

/// Version of the format. Every other field is optional.
const VERSION: u64 = 1;

/// The content of a record.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Records {
    /// Id of the cluster that the place belongs to.
    pub(super) cluster: Option<u64>,
    /// Whether a run with `--to` has written the record. Otherwise it is that of a `--dir`.
    pub(super) is_copy: bool,
    /// Number of backups to keep; `None` until a run names one.
    pub(super) keep: Option<u64>,
    /// The public keys to which the files are encrypted.
    pub(super) recipients: BTreeSet<String>,
    /// In a directory: the recipients of each place that has got encrypted copies, by its address.
    pub(super) copy_recipients: BTreeMap<String, BTreeSet<String>>,
    /// The `--every` of the last run with `--continuous`.
    pub(super) continuous_every: Option<Duration>,
    /// Time of the directory's first backup. In a copy it identifies the directory that wrote last.
    pub(super) source: Option<Timestamp>,
    /// In a copy: the `source` of the directory from which each backup has come.
    pub(super) sources: BTreeMap<BackupName, Timestamp>,
    /// The history of the newest backup.
    pub(super) fingerprint: Option<Fingerprint>,
    /// The newest backup that was found at the adoption, while those may be more than `keep`.
    pub(super) found_until: Option<BackupName>,
    /// Time of the last successful test restore of each backup.
    pub(super) tested: BTreeMap<BackupName, Timestamp>,
    /// Cluster id of each backup. The place owns only these backups.
    pub(super) clusters: BTreeMap<BackupName, u64>,
    /// The cluster's revision just before each backup. A name has that of the newest row, which is
    /// lower after a bump, and after a compaction that has removed the newest deletions.
    pub(super) revisions: BTreeMap<BackupName, i64>,
    /// The newest backup at the time when the cluster was found to lack writes of it.
    pub(super) went_back_after: Option<BackupName>,
    /// The last backup of each history that has ended.
    pub(super) ended: BTreeSet<BackupName>,
    /// Those of `ended` after which the operator has not accepted the new cluster.
    pub(super) replaced: BTreeSet<BackupName>,
    /// The newest backup at the time of the last `--accept-new-cluster`.
    pub(super) accepted_after: Option<BackupName>,
}

/// What the record of a place says about replaced clusters.
#[derive(Clone, Debug, Default)]
pub(crate) struct Replacements {
    /// The last backup before each new cluster that the operator has not accepted.
    pub(crate) pending: BTreeSet<BackupName>,
    /// The last backup before the newest cluster that the operator has accepted.
    pub(crate) accepted: Option<BackupName>,
    /// The newest backup, if the cluster has lacked writes of it since.
    pub(crate) went_back: Option<BackupName>,
    /// The cluster's revision just before each backup. That of the name can be lower.
    pub(crate) revisions: BTreeMap<BackupName, i64>,
}

impl Replacements {
    /// Reads a directory or a store. A restore must work without a record, so there is no error.
    pub(crate) fn of(place: &Path) -> Self {
        let store = Store::open(place, None, &Meter::default());
        let records = store.and_then(|store| Records::read(&store)).unwrap_or_default();
        Self {
            pending: records.replaced,
            accepted: records.accepted_after,
            went_back: records.went_back_after,
            revisions: records.revisions,
        }
    }
}

/// [`Records`] as the file has them: names, times and ids are strings.
#[derive(Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct RecordFile {
    version: u64,
    cluster: Text,
    is_copy: OrDefault<bool>,
    keep: OrDefault<Option<u64>>,
    copy_recipients: OrDefault<BTreeMap<String, BTreeSet<String>>>,
    recipients: OrDefault<BTreeSet<String>>,
    accepted_after: Text,
    clusters: TextByBackup,
    continuous_every_seconds: OrDefault<Option<u64>>,
    ended: OrDefault<Vec<Text>>,
    fingerprint: OrDefault<Option<Fingerprint>>,
    found_until: Text,
    /// The last of `replaced`, in a record from before 0.4.0. It is only read.
    #[serde(skip_serializing)]
    protected_until: Text,
    replaced: OrDefault<Vec<Text>>,
    revisions: TextByBackup,
    source: Text,
    sources: TextByBackup,
    #[serde(rename = "tried")]
    tested: TextByBackup,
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
    /// Reads the record of a place. A missing or damaged one is empty, so the place owns no backup.
    pub(super) fn read(place: &Store) -> Result<Self> {
        Self::parse(&place.read(RECORD_FILE)?.unwrap_or_default()).at(place.describe(RECORD_FILE))
    }

    fn parse(bytes: &[u8]) -> Result<Self> {
        let text = node_text::file::decode(bytes).unwrap_or_default();
        let file: RecordFile = serde_json::from_str(&text).unwrap_or_default();
        if file.version > VERSION {
            refuse!(
                "it has the format {}; use the newer raft-ctl that has written it",
                file.version
            );
        }
        let name = |text: Text| BackupName::parse(&text.0?);
        let replaced = file.replaced.0.into_iter().chain([file.protected_until]);
        Ok(Self {
            cluster: parse_value(file.cluster),
            is_copy: file.is_copy.0,
            copy_recipients: file.copy_recipients.0,
            keep: file.keep.0.filter(|keep| *keep > 0),
            recipients: file.recipients.0,
            continuous_every: file.continuous_every_seconds.0.map(Duration::from_secs),
            source: parse_value(file.source),
            sources: parse_map(file.sources),
            fingerprint: file.fingerprint.0,
            found_until: name(file.found_until),
            tested: parse_map(file.tested),
            clusters: parse_map(file.clusters),
            revisions: parse_map(file.revisions),
            went_back_after: name(file.went_back_after),
            ended: file.ended.0.into_iter().filter_map(name).collect(),
            replaced: replaced.filter_map(name).collect(),
            accepted_after: name(file.accepted_after),
        })
    }

    /// Returns the text of the file.
    pub(super) fn format(&self) -> String {
        let names = |names: &BTreeSet<BackupName>| {
            OrDefault(names.iter().map(Some).map(format_value).collect())
        };
        let file = RecordFile {
            version: VERSION,
            cluster: format_value(self.cluster.as_ref()),
            is_copy: OrDefault(self.is_copy),
            copy_recipients: OrDefault(self.copy_recipients.clone()),
            keep: OrDefault(self.keep),
            recipients: OrDefault(self.recipients.clone()),
            accepted_after: format_value(self.accepted_after.as_ref()),
            clusters: format_map(&self.clusters),
            continuous_every_seconds: OrDefault(self.continuous_every.map(|every| every.as_secs())),
            ended: names(&self.ended),
            fingerprint: OrDefault(self.fingerprint.clone()),
            found_until: format_value(self.found_until.as_ref()),
            protected_until: Text::default(),
            replaced: names(&self.replaced),
            revisions: format_map(&self.revisions),
            source: format_value(self.source.as_ref()),
            sources: format_map(&self.sources),
            tested: format_map(&self.tested),
            went_back_after: format_value(self.went_back_after.as_ref()),
        };
        serde_json::to_string(&file).expect("all keys are strings")
    }

    /// Drops the facts about backups that no longer exist.
    pub(super) fn retain(&mut self, backups: &BTreeSet<BackupName>) {
        self.tested.retain(|name, _| backups.contains(name));
        self.clusters.retain(|name, _| backups.contains(name));
        self.revisions.retain(|name, _| backups.contains(name));
        self.sources.retain(|name, _| backups.contains(name));
        self.ended.retain(|end| backups.first().is_some_and(|oldest| oldest <= end));
    }
}

fn parse_value<T: FromStr>(text: Text) -> Option<T> {
    text.0?.parse().ok()
}

/// Leaves out each pair whose name or value cannot be parsed.
fn parse_map<T: FromStr>(map: TextByBackup) -> BTreeMap<BackupName, T> {
    let pairs = map.0.into_iter();
    pairs.filter_map(|(name, text)| Some((BackupName::parse(&name)?, parse_value(text)?))).collect()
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

    fn parse(text: &str) -> Result<Records> {
        Records::parse(text.replace("NAME", "2026-11-28T18-30-00Z-rev-7.db").as_bytes())
    }

    #[test]
    fn a_record_with_only_test_times_is_read_and_a_newer_format_is_refused() {
        let text = r#"{"tried":{"NAME":"2026-11-28T19:00:00Z"},"version":1}"#;
        let records = parse(text).expect("a record");
        assert_eq!((records.tested.len(), records.clusters.len()), (1, 0));
        assert_eq!(parse(&format!("\u{feff}{text}\r\n")), Ok(records));
        for other in ["", "x", "[]"] {
            assert_eq!(parse(other), Ok(Records::default()), "{other}");
        }
        assert!(parse(&text.replace(":1}", ":2}")).expect_err("unknown").0.contains("newer"));
    }

    #[test]
    fn a_damaged_value_is_dropped_and_the_others_are_written_again() {
        let text = r#"{"version":1,"cluster":"5","keep":9,"recipients":["age1a"],"tried":3,
            "clusters":{"NAME":"5","x":1},"protectedUntil":"NAME","ended":["NAME"],"foundUntil":"NAME",
            "continuousEverySeconds":60,"source":"2026-11-28T18:30:00.5Z",
            "fingerprint":{"revision":7,"oldestKeys":[[2,1]],"changesAfter":6,"changes":[[7,1]]}}"#;
        let records = parse(text).expect("a record");
        let Records { clusters, replaced, ended, recipients, tested, .. } = &records;
        assert_eq!([clusters.len(), replaced.len(), ended.len(), recipients.len()], [1; 4]);
        assert_eq!((records.cluster, records.keep, tested.len()), (Some(5), Some(9), 0));
        assert!(records.fingerprint.is_some() && records.found_until.is_some());
        assert!(records.source.is_some() && records.continuous_every.is_some());
        assert_eq!(parse(&records.format()), Ok(records));
    }
}
