//! Compares the keys of a test restore with those of the cluster.
//!
//! A member that still has the backup's revision is read at this revision. After a compaction its
//! newest keys are read instead. The revisions of each key then show whether it has changed since the
//! backup. If it has not, the backup must have it unchanged.

use etcd_api::etcdserverpb as pb;
use futures_util::future::join_all;
use node_recover::At as _;
use sha2::{Digest as _, Sha256};
use tonic::Code;

use crate::client::{Client, Timeout};
use crate::commands::compare::{self, Both, Comparison, add_to_hash};
use crate::commands::long_work::LongWork;
use crate::commands::recover::record::{self, Record};
use crate::failure::Failure;
use crate::quote::{hex, quote};

/// The revision that stands for the newest state in a read.
const NEWEST: i64 = 0;

/// The result of a comparison without a difference.
pub(super) struct Compared {
    /// Number of the compared keys; without a cluster, that of the restored ones.
    pub(super) keys: u64,
    /// The cluster's newest revision; `None` without a cluster.
    pub(super) cluster_revision: Option<i64>,
}

/// Compares with each endpoint, because the backup equals the member that gave it even if that member
/// is damaged.
pub(super) async fn compare_keys(
    restored: &Client,
    cluster: &Client,
    revision: i64,
    work: &LongWork,
    record: &mut Record,
) -> Result<Compared, Failure> {
    let not_compared = |Failure { text, .. }| {
        Failure::error(format!(
            "the backup was restored, but not compared at revision {revision}: {text}. Check \
             --endpoints"
        ))
    };
    if !has_member(cluster).await {
        record.is_unknown = true;
        record.add("notCompared", "Not compared with", cluster.endpoints().join(","));
        return Err(Failure::error(
            "the backup was restored, but not compared: no endpoint answers. Check --endpoints. To \
             test only the restore, give --without-cluster",
        ));
    }
    let count = cluster
        .range(Timeout::Command, count_request())
        .await
        .map_err(|status| not_compared(status.into()))?;
    let pb::ResponseHeader { cluster_id, revision: newest, .. } = count.header.unwrap_or_default();
    record.add("cluster", "Cluster id", format!("{cluster_id:x}"));
    let (mut compared, mut failures) = (Vec::new(), Vec::new());
    for endpoint in cluster.endpoints() {
        work.meter.begin("comparing the keys", count.count.unsigned_abs());
        match compare_with_member(restored, &cluster.for_endpoint(endpoint), revision, work).await {
            Ok(outcome) => compared.push((endpoint.as_str(), outcome)),
            Err(Failure { text, .. }) => failures.push(format!("{endpoint} ({text})")),
        }
        work.check()?;
    }
    let worst = compared.iter().max_by_key(|(_, outcome)| (outcome.different, outcome.changed));
    let Some((endpoint, worst)) = worst else {
        return Err(not_compared(Failure::error(failures.join("; "))));
    };
    let endpoints = Vec::from_iter(compared.iter().map(|(endpoint, _)| *endpoint));
    record.add("endpoints", "Compared with", endpoints.join(","));
    let failures = Some(failures.join("; ")).filter(|text| !text.is_empty());
    record.add("notCompared", "Not compared with", failures);
    worst.add_to(record);
    let Outcome { keys, different, first_different: Some(key), .. } = worst else {
        return Ok(Compared { keys: worst.keys, cluster_revision: Some(newest) });
    };
    let mut text =
        format!("{different} of {keys} keys differ from those of {endpoint}; the first is {key}");
    if let Some((equal, _)) = compared.iter().find(|(_, outcome)| outcome.is_equal()) {
        text += &format!(
            ". {equal} has the keys of the backup, so the members differ. Read this key on each \
             member, and replace the wrong ones"
        );
    }
    Err(Failure::error(text))
}

/// Counts the restored keys, for a test without a cluster.
pub(super) async fn count_keys(
    restored: &Client,
    record: &mut Record,
) -> Result<Compared, Failure> {
    let keys = restored.range(Timeout::Command, count_request()).await?.count.unsigned_abs();
    record.comparison = record::Comparison::None;
    record.add("restoredKeys", "Keys restored", keys);
    Ok(Compared { keys, cluster_revision: None })
}

fn count_request() -> pb::RangeRequest {
    pb::RangeRequest { count_only: true, ..compare::prefix_range(&[]) }
}

/// Whether any endpoint takes a connection.
async fn has_member(cluster: &Client) -> bool {
    let connect = async |endpoint: &String| cluster.for_endpoint(endpoint).connect_once().await;
    join_all(cluster.endpoints().iter().map(connect)).await.iter().any(Result::is_ok)
}

/// The result of the comparison with one member.
#[derive(Default)]
struct Outcome {
    /// Number of compared keys. At least one side has each of them.
    keys: u64,
    different: u64,
    first_different: Option<String>,
    /// Number of restored keys that were not compared, because the cluster has changed them since.
    changed: u64,
    restored_hash: Sha256,
    /// Hash of the member's keys at the backup's revision, if `changed` is 0.
    member_hash: Sha256,
}

impl Outcome {
    fn is_equal(&self) -> bool {
        self.different == 0 && self.changed == 0
    }

    fn add_key(&mut self, both: &Both, revision: i64, is_compacted: bool) {
        both.old.iter().for_each(|pair| add_to_hash(&mut self.restored_hash, pair));
        if is_compacted && can_be_later_change(both, revision) {
            self.changed += u64::from(both.old.is_some());
            return;
        }
        both.new.iter().for_each(|pair| add_to_hash(&mut self.member_hash, pair));
        self.keys += 1;
        if both.old != both.new {
            self.different += 1;
            self.first_different.get_or_insert_with(|| quote(both.key()));
        }
    }

    fn add_to(&self, record: &mut Record) {
        let text_of = |hash: &Sha256| hex(&hash.clone().finalize());
        record.add("keys", "Keys compared", self.keys);
        record.add("differentKeys", "Keys that differ at the backup's revision", self.different);
        if self.changed > 0 {
            record.comparison = record::Comparison::InPart;
        }
        let label = "Keys not compared, because the cluster has changed them and compacted";
        record.add("keysNotCompared", label, Some(self.changed).filter(|count| *count > 0));
        record.add("restoredSha256", "SHA-256 of the restored keys", text_of(&self.restored_hash));
        let member_hash = (self.changed == 0).then(|| text_of(&self.member_hash));
        record.add("clusterSha256", "SHA-256 of the cluster's keys", member_hash);
    }
}

/// Whether writes after `revision` can have turned the backup's key into the cluster's newest one.
fn can_be_later_change(Both { old, new }: &Both, revision: i64) -> bool {
    let Some(new) = new else { return true };
    if new.create_revision > revision {
        return true;
    }
    // The key existed at the revision, so the backup must have it.
    old.as_ref().is_some_and(|old| {
        new.mod_revision > revision
            && new.create_revision == old.create_revision
            && new.version > old.version
    })
}

async fn compare_with_member(
    restored: &Client,
    member: &Client,
    revision: i64,
    work: &LongWork,
) -> Result<Outcome, Failure> {
    member.connect_once().await?;
    let read_at = async |member_revision| {
        let old = compare::of_cluster(restored, &[], revision);
        let new = compare::of_cluster(member, &[], member_revision);
        let (mut comparison, mut outcome) = (Comparison::new(old, new), Outcome::default());
        loop {
            match comparison.next().await {
                Ok(Some(both)) => outcome.add_key(&both, revision, member_revision == NEWEST),
                // A difference counts even if the member fails afterwards.
                Err(failure) if outcome.different == 0 => return Err(failure),
                Ok(None) | Err(_) => return Ok(outcome),
            }
            work.meter.add(1).at("the comparison")?;
        }
    };
    match read_at(revision).await {
        // The compaction can also come during the comparison.
        Err(_) if has_compacted(member, revision).await => read_at(NEWEST).await,
        result => result,
    }
}

/// Whether a member has passed a revision, and can no longer read it.
async fn has_compacted(member: &Client, revision: i64) -> bool {
    let read_at = |revision| {
        let read = pb::RangeRequest { key: "health".into(), revision, ..Default::default() };
        member.range(Timeout::Command, read)
    };
    let Ok(newest) = read_at(NEWEST).await else { return false };
    newest.header.unwrap_or_default().revision > revision
        && read_at(revision).await.is_err_and(|status| status.code() == Code::OutOfRange)
}

#[cfg(test)]
mod tests {
    use etcd_api::mvccpb::KeyValue;

    use super::*;

    #[test]
    fn only_writes_after_the_backup_explain_a_difference() {
        let key = |create_revision, mod_revision, version| {
            Some(KeyValue { create_revision, mod_revision, version, ..KeyValue::default() })
        };
        for (case, old, new, expected) in [
            ("deleted", key(2, 5, 2), None, true),
            ("created", None, key(11, 11, 1), true),
            ("deleted and created", key(2, 5, 2), key(11, 11, 1), true),
            ("written", key(2, 5, 2), key(2, 11, 3), true),
            ("unchanged", key(2, 5, 2), key(2, 5, 2), false),
            ("the backup lacks a write", key(2, 5, 2), key(2, 10, 3), false),
            ("the backup lacks the key", None, key(2, 11, 3), false),
            ("another history", key(2, 5, 2), key(3, 11, 3), false),
        ] {
            assert_eq!(can_be_later_change(&Both { old, new }, 10), expected, "{case}");
        }
    }
}
