//! The members from which a backup can be taken.

use std::cmp::Reverse;
use std::time::Instant;

use etcd_api::etcdserverpb as pb;
use futures_util::future::join_all;

use super::agreement::{HASH_TIMEOUT, find_minority};
use super::doubt::{Doubt, Position};
use super::retry::Backoff;
use crate::client::{Client, Timeout};
use crate::failure::EndpointError;

/// Most comparisons of the members' keys for one attempt.
const MAX_COMPARISONS: usize = 5;

/// A member that has answered a status call.
pub(super) struct Source {
    /// Client of this member only.
    pub(super) client: Client,
    /// Revision that the member has applied. Its cluster can be further.
    pub(super) revision: i64,
    cluster: u64,
    is_learner: bool,
    /// Whether the user has named only learners.
    has_no_voter: bool,
    /// The way in which the members differ.
    dispute: Option<Doubt>,
    /// Whether most members have not reached its revision, or have other keys. Then the doubtful file
    /// is not its state.
    is_outvoted: bool,
    /// Whether it has confirmed with a quorum that it has every write, after all status calls.
    has_caught_up: bool,
    /// Whether its status has an error, such as an alarm.
    has_errors: bool,
}

/// The result of asking all endpoints.
pub(super) struct Sources {
    /// Voters come before learners, and higher revisions first. Equal endpoints keep their order.
    /// Endpoints that failed come last.
    pub(super) by_endpoint: Vec<(String, Result<Source, EndpointError>)>,
    /// One error for each member whose keys could not be compared.
    pub(super) not_compared: Vec<String>,
}

/// Asks and compares all endpoints. Begins again if a comparison fails, because a compaction or a
/// restart can interrupt it. A comparison that was too slow is not repeated.
pub(super) async fn find_sources(client: &Client) -> Sources {
    let mut backoff = Backoff::ATTEMPTS;
    for _ in 1..MAX_COMPARISONS {
        let since = Instant::now();
        let sources = ask_and_compare(client).await;
        if sources.not_compared.is_empty() || since.elapsed() >= HASH_TIMEOUT {
            return sources;
        }
        tokio::time::sleep(backoff.next_pause()).await;
    }
    ask_and_compare(client).await
}

/// Asks all endpoints for their status at the same time, and compares the members.
async fn ask_and_compare(client: &Client) -> Sources {
    let calls = client.endpoints().iter().map(|endpoint| async {
        (endpoint.clone(), Source::connect(client.for_endpoint(endpoint)).await)
    });
    let mut found = join_all(calls).await;
    let has_no_voter =
        found.iter().all(|(_, result)| result.as_ref().is_ok_and(|source| source.is_learner));
    found
        .iter_mut()
        .flat_map(|(_, source)| source)
        .for_each(|source| source.has_no_voter = has_no_voter);
    let mut sources = Vec::from_iter(found.iter_mut().flat_map(|(_, source)| source));
    compare_revisions(&mut sources).await;
    let mut not_compared = Vec::new();
    compare_keys(&mut sources, &mut not_compared).await;
    found.sort_by_key(|(_, source)| {
        Reverse(
            source
                .as_ref()
                .ok()
                .map(|source| (!source.is_learner, !source.is_outvoted, source.revision)),
        )
    });
    Sources { by_endpoint: found, not_compared }
}

/// How the revision of a member compares with those that the members confirm later.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Standing {
    /// All members have reached it, or none has answered.
    Confirmed,
    /// Some members have not reached it.
    Disputed,
    /// Most members have not reached it.
    Outvoted,
}

/// Marks all members if one has a revision that another does not reach, although this one confirms
/// with a quorum that it has every write. A majority does not decide that: members that were restored
/// from the same file apply the same entries twice, and so agree on wrong keys. Also marks them if
/// several clusters have a quorum.
async fn compare_revisions(sources: &mut [&mut Source]) {
    if sources.iter().all(|source| {
        (source.cluster, source.revision) == (sources[0].cluster, sources[0].revision)
    }) {
        return;
    }
    // A slow member can be the one that differs, so each gets the whole time of a command.
    let reads = sources.iter().map(|source| read_position(&source.client));
    let answers = join_all(reads).await;
    let confirmed: Vec<_> = answers.iter().flatten().copied().collect();
    let standing_of = |source: &Source| standing(source.cluster, source.revision, &confirmed);
    let is_disputed = sources.iter().any(|source| standing_of(source) != Standing::Confirmed);
    let dispute = match confirmed.iter().any(|position| position.cluster != confirmed[0].cluster) {
        true => Some(Doubt::SeveralClusters),
        false => is_disputed.then_some(Doubt::MembersDiffer),
    };
    for (source, answer) in sources.iter_mut().zip(&answers) {
        source.dispute.clone_from(&dispute);
        source.is_outvoted = standing_of(source) == Standing::Outvoted;
        source.has_caught_up = answer.is_ok();
    }
}

/// Marks all members if the voters that have the newest revision differ in their keys.
async fn compare_keys(sources: &mut [&mut Source], errors: &mut Vec<String>) {
    let is_candidate = |source: &Source| !source.is_learner && source.dispute.is_none();
    let candidates = sources.iter().filter(|source| is_candidate(source));
    let Some(newest) = candidates.max_by_key(|source| (source.has_caught_up, source.revision))
    else {
        return;
    };
    let (cluster, revision) = (newest.cluster, newest.revision);
    let is_compared = |source: &Source| {
        let has_revision = source.has_caught_up || source.revision >= revision;
        is_candidate(source) && source.cluster == cluster && has_revision
    };
    let mut compared = Vec::from_iter(sources.iter_mut().filter(|source| is_compared(source)));
    let clients = Vec::from_iter(compared.iter().map(|source| &source.client));
    let Some(minority) = find_minority(&clients, revision, errors).await else { return };
    for (source, is_outvoted) in compared.iter_mut().zip(minority) {
        source.is_outvoted = is_outvoted;
    }
    for source in sources {
        source.dispute = Some(Doubt::KeysDiffer { revision });
    }
}

fn standing(cluster: u64, revision: i64, confirmed: &[Position]) -> Standing {
    let of_cluster = || confirmed.iter().filter(|position| position.cluster == cluster);
    let below = of_cluster().filter(|position| position.revision < revision).count();
    let reached = of_cluster().count() - below;
    if below == 0 {
        Standing::Confirmed
    } else if below > reached.max(1) {
        Standing::Outvoted
    } else {
        Standing::Disputed
    }
}

impl Source {
    /// Tries to connect only once.
    async fn connect(client: Client) -> Result<Self, EndpointError> {
        client.connect_once().await?;
        let status = client.status(Timeout::Command, pb::StatusRequest {}).await?;
        let pb::ResponseHeader { revision, cluster_id: cluster, .. } =
            status.header.unwrap_or_default();
        Ok(Self {
            client,
            revision,
            cluster,
            is_learner: status.is_learner,
            has_no_voter: false,
            dispute: None,
            is_outvoted: false,
            has_caught_up: false,
            has_errors: !status.errors.is_empty(),
        })
    }

    /// Makes a linearizable read. Afterwards the member has every write that was acknowledged
    /// before this call. A learner refuses such a read; with `allow_learner` it passes without one,
    /// unless the user has named a voter too.
    pub(super) async fn confirm(&self, allow_learner: bool) -> Result<Position, Doubt> {
        if allow_learner && self.has_no_voter {
            return Ok(Position { cluster: self.cluster, revision: self.revision });
        }
        if self.is_learner {
            return Err(Doubt::Learner);
        }
        if let Some(doubt) = &self.dispute {
            return Err(doubt.clone());
        }
        let unconfirmed = |status: tonic::Status| Doubt::Unconfirmed(status.into());
        let position = read_position(&self.client).await.map_err(unconfirmed)?;
        if self.has_errors && self.has_corrupt_alarm().await.map_err(unconfirmed)? {
            return Err(Doubt::CorruptAlarm);
        }
        Ok(position)
    }

    /// The alarm of any member counts, because an older etcd with wrong keys blames its followers
    /// (etcd-io/etcd#14828).
    async fn has_corrupt_alarm(&self) -> Result<bool, tonic::Status> {
        let list = self.client.alarms(Timeout::Command, pb::AlarmRequest::default()).await?;
        Ok(list.alarms.iter().any(|alarm| alarm.alarm() == pb::AlarmType::Corrupt))
    }
}

/// Returns the cluster's id and revision from a linearizable read.
pub(super) async fn read_position(client: &Client) -> Result<Position, tonic::Status> {
    let request = pb::RangeRequest { key: "health".into(), count_only: true, ..Default::default() };
    let header = client.range(Timeout::Command, request).await?.header.unwrap_or_default();
    Ok(Position { cluster: header.cluster_id, revision: header.revision })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_revision_is_outvoted_only_by_most_members_of_its_cluster() {
        let standing = |cluster, revisions: &[i64]| {
            let position = |revision: &i64| Position { cluster, revision: *revision };
            standing(7, 139, &Vec::from_iter(revisions.iter().map(position)))
        };
        assert_eq!(standing(7, &[132, 132, 139]), Standing::Outvoted);
        assert_eq!(standing(7, &[132, 139, 140]), Standing::Disputed);
        assert_eq!(standing(7, &[139, 139, 140]), Standing::Confirmed);
        assert_eq!(standing(7, &[132, 139]), Standing::Disputed);
        assert_eq!(standing(7, &[132]), Standing::Disputed);
        assert_eq!(standing(7, &[]), Standing::Confirmed);
        assert_eq!(standing(8, &[132, 132]), Standing::Confirmed);
    }
}
