//! The checks of etcd that the leader repeats if their flags are set. They raise the alarm `CORRUPT` if members have different
//! keys.
//!
//! | check | compares | when |
//! |---|---|---|
//! | periodic | all rows up to the leader's revision | after each interval |
//! | compaction | the rows that the last compaction has kept | once for each compaction |
//!
//! Two hashes are compared only if they have the same revision and the same compact revision. Such
//! hashes do not depend on timing, so a difference is always damage. A member that is down or
//! behind is skipped.
//!
//! If a majority of all members has the same keys, the alarm names each member that differs.
//! Otherwise it names the member 0. This is the rule of etcd 3.6; etcd 3.5 always names 0.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use node_protocol::{MemberId, Revision};

use super::checks::{KeyChecks, WHOLE_CLUSTER};
use super::{Comparison, compare};
use node_core::clock::sleep;
use node_core::kv::HashKv;
use node_core::warning;

/// The keys of one member, for the comparison with others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Fingerprint {
    hash: u32,
    /// Whether the member has a revision or a compaction that the leader does not have, although
    /// the leader has applied the whole log.
    is_ahead: bool,
}

impl KeyChecks {
    /// Runs each check that has an interval, until the member stops.
    pub async fn run_as_leader(
        self,
        periodic: Option<Duration>,
        after_compactions: Option<Duration>,
    ) {
        let periodic = async {
            let Some(interval) = periodic else { return };
            tracing::info!(?interval, "enabled corruption checking");
            loop {
                self.wait_for_turn(interval).await;
                self.check_all_rows().await;
            }
        };
        let after_compactions = async {
            let Some(interval) = after_compactions else { return };
            let mut hashes = BTreeMap::new();
            loop {
                self.wait_for_turn(interval).await;
                self.check_compaction(&mut hashes).await;
            }
        };
        let both = Box::pin(async { tokio::join!(periodic, after_compactions) });
        self.stop.run_until_cancelled(both).await;
    }

    /// Waits for the end of an interval at which this member leads.
    async fn wait_for_turn(&self, interval: Duration) {
        loop {
            sleep(&*self.handle.shared().clock, interval).await;
            if self.handle.status().leader() == Some(self.identity.member) {
                return;
            }
        }
    }

    async fn check_all_rows(&self) {
        let revision = self.handle.store().revision();
        let members = self.members();
        let hashes = self.hashes(&members, revision).await;
        let Some(&own) = hashes.get(&self.identity.member) else { return };
        let mut fingerprints = comparable(own, &hashes);
        for member in self.members_ahead(revision, &hashes).await {
            fingerprints.insert(member, Fingerprint { hash: hashes[&member].hash, is_ahead: true });
        }
        if self.judge(own, &fingerprints, members.len()).await {
            let peers = fingerprints.len() - 1;
            tracing::info!(%revision, peers, "finished peer corruption check");
        }
    }

    /// Returns the peers that have a revision or a compaction which is not in the log. `hashes` are
    /// the answers for `revision`.
    async fn members_ahead(
        &self,
        revision: Revision,
        hashes: &BTreeMap<MemberId, HashKv>,
    ) -> Vec<MemberId> {
        let mut newest = hashes.clone();
        newest.remove(&self.identity.member);
        // While clients write, the next check finds an additional revision by its rows.
        if self.handle.store().revision() == revision {
            let next = Revision(revision.0 + 1);
            let requests = newest
                .keys()
                .map(|&peer| async move { Some((peer, self.fetch_hash(peer, next).await.ok()?)) });
            let answers = join_all(requests).await;
            newest.extend(answers.into_iter().flatten());
        }
        // After this, the store has every entry that a peer had applied when it answered.
        if self.handle.read_barrier().await.is_err() {
            return Vec::new();
        }
        let store = self.handle.store();
        newest.retain(|_, theirs| {
            theirs.hash_revision > store.revision()
                || theirs.compact_revision > store.compact_revision()
        });
        newest.into_keys().collect()
    }

    /// Compares the hashes at the compact revision. `hashes` keeps the equal answers of earlier
    /// calls, so that no member reads its state twice for one compaction.
    async fn check_compaction(&self, hashes: &mut BTreeMap<MemberId, HashKv>) {
        let revision = self.handle.store().compact_revision();
        let members = self.members();
        hashes.retain(|member, hash| hash.hash_revision == revision && members.contains(member));
        let mut unchecked = members.clone();
        unchecked.retain(|member| !hashes.contains_key(member));
        if revision.0 <= 0 || unchecked.is_empty() {
            return;
        }
        hashes.extend(self.hashes(&unchecked, revision).await);
        // Ask a member again that has not applied the compaction yet.
        hashes.retain(|_, hash| hash.compact_revision == revision);
        let Some(&own) = hashes.get(&self.identity.member) else { return };
        if !self.judge(own, &comparable(own, hashes), members.len()).await {
            hashes.clear();
        } else if hashes.len() == members.len() {
            tracing::info!(%revision, "successfully checked hash on whole cluster");
        }
    }

    fn members(&self) -> Vec<MemberId> {
        self.identity.membership.read().members().map(|member| member.id).collect()
    }

    /// Returns the hashes of the members that answer. All members work at the same time.
    async fn hashes(&self, members: &[MemberId], revision: Revision) -> BTreeMap<MemberId, HashKv> {
        let requests = members.iter().map(|&member| async move {
            let hashed = match member == self.identity.member {
                true => self.own_hash(revision).await,
                false => self.peer_hash(member, revision).await.map_err(|error| error.to_string()),
            };
            if let Err(error) = &hashed {
                warning!(MemberNotCompared, %member, %revision, error);
            }
            Some((member, hashed.ok()?))
        });
        join_all(requests).await.into_iter().flatten().collect()
    }

    /// Raises the alarm if the fingerprints differ. Returns whether they are equal.
    async fn judge(
        &self,
        own: HashKv,
        fingerprints: &BTreeMap<MemberId, Fingerprint>,
        member_count: usize,
    ) -> bool {
        let damaged = damaged_members(fingerprints, member_count);
        if damaged.is_empty() {
            return true;
        }
        for (member, Fingerprint { hash, is_ahead }) in fingerprints {
            warning!(MembersDiffer, %member, hash, is_ahead, revision = %own.hash_revision,
                compacted = %own.compact_revision);
        }
        for member in damaged {
            self.raise_alarm(member).await;
        }
        false
    }
}

/// Returns the fingerprints of the members whose hashes can be compared with `own`.
fn comparable(own: HashKv, hashes: &BTreeMap<MemberId, HashKv>) -> BTreeMap<MemberId, Fingerprint> {
    hashes
        .iter()
        .filter(|(_, theirs)| compare(own, **theirs) != Comparison::NotComparable)
        .map(|(member, theirs)| (*member, Fingerprint { hash: theirs.hash, is_ahead: false }))
        .collect()
}

/// Returns the members for the alarm; none if all fingerprints are equal.
fn damaged_members(
    fingerprints: &BTreeMap<MemberId, Fingerprint>,
    member_count: usize,
) -> Vec<MemberId> {
    let count = |one: &Fingerprint| fingerprints.values().filter(|other| *other == one).count();
    match fingerprints.values().max_by_key(|one| count(one)) {
        Some(common) if count(common) > member_count / 2 || count(common) == fingerprints.len() => {
            let different = fingerprints.iter().filter(|(_, one)| *one != common);
            different.map(|(member, _)| *member).collect()
        }
        Some(_) => vec![WHOLE_CLUSTER],
        None => Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn members_are_named_only_if_a_majority_of_all_members_agrees() {
        for (hashes, member_count, expected) in [
            (&[7][..], 1, &[][..]),
            (&[7], 3, &[]),
            (&[7, 7], 5, &[]),
            (&[7, 7, 7], 3, &[]),
            (&[7, 7, 8], 3, &[3]),
            (&[8, 7, 7], 3, &[1]),
            (&[7, 8, 7, 9, 7], 5, &[2, 4]),
            (&[7, 8], 2, &[0]),
            (&[7, 8], 3, &[0]),
            (&[7, 8, 9], 3, &[0]),
            (&[7, 7, 8, 8], 4, &[0]),
            (&[7, 7, 8], 5, &[0]),
        ] {
            let fingerprints = (1..)
                .zip(hashes)
                .map(|(id, &hash)| (MemberId(id), Fingerprint { hash, is_ahead: false }));
            let damaged = damaged_members(&fingerprints.collect(), member_count);
            let damaged: Vec<u64> = damaged.iter().map(|member| member.0).collect();
            assert_eq!(damaged, expected, "{hashes:?} of {member_count}");
        }
    }
}
