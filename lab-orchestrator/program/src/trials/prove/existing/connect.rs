//! Connects to the user's cluster. Refuses a cluster that the proof could harm or could not judge
//! correctly.

use std::time::Duration;

use anyhow::{Context, Result, anyhow, bail, ensure};
use bytes::Bytes;
use etcd_api::etcdserverpb::{RangeRequest, StatusRequest, StatusResponse};
use futures_util::future::join_all;
use http::Uri;
use lab_orchestrator::cli::draw_seed;
use lab_orchestrator::engine::{answers_progress_requests, version_numbers};
use lab_orchestrator::workload::{CallError, Dialler, EtcdError};
use tokio::time::{Instant, sleep, timeout};

use super::super::contact::{Contact, is_unsupported};
use super::super::written::Written;
use super::quota::ensure_room;

/// Time limit for the answer of an endpoint.
const ENDPOINT_TIMEOUT: Duration = Duration::from_secs(5);

/// The user's cluster, as its endpoints report it.
pub(in crate::trials::prove) struct ExistingCluster {
    /// Client URLs of the members, as given in `--endpoints`.
    pub(in crate::trials::prove) members: Vec<Uri>,
    /// Index of the leader in `members`, if it is among them.
    pub(in crate::trials::prove) leader: Option<usize>,
    /// Lowest etcd version that a member reports; empty if none reports one.
    pub(in crate::trials::prove) version: String,
    /// Prefix of all keys of the proof. It ends with a slash.
    pub(in crate::trials::prove) prefix: String,
    /// Revision of the cluster before the proof.
    pub(in crate::trials::prove) revision: i64,
    /// The ids of the proof's leases begin after this number, which is different in each run.
    pub(in crate::trials::prove) first_lease: i64,
}

/// Connects to every endpoint, and chooses the prefix of the proof's keys. The proof adds at most
/// `growth` bytes to the database of a member.
///
/// # Errors
/// An endpoint does not answer or cannot be used, the endpoints belong to several clusters, there
/// are keys below the prefix, or the quota could be reached.
pub(in crate::trials::prove) async fn connect(
    dialler: &Dialler,
    members: Vec<Uri>,
    chosen_prefix: Option<&str>,
    growth: u64,
) -> Result<ExistingCluster> {
    let prefix = prefix(chosen_prefix)?;
    let answers = statuses_with_leader(dialler, &members).await;
    let unreachable: Vec<_> = members
        .iter()
        .zip(&answers)
        .filter_map(|(origin, answer)| Some((origin, answer.as_ref().err()?)))
        .collect();
    if let Some((origin, why)) = unreachable.first() {
        if unreachable.len() == members.len() {
            bail!("reach the cluster at {origin}: {why}; check --endpoints");
        }
        bail!("reach the member at {origin}: {why}; start it, or leave it out of --endpoints");
    }
    let statuses: Vec<StatusResponse> = answers.into_iter().flatten().collect();
    let leader = find_leader(&members, &statuses)?;
    let revision = ensure_no_keys(dialler, &members, &prefix).await?;
    ensure_room(dialler, &members, &statuses, growth).await?;
    let versions = statuses.into_iter().map(|status| status.version);
    let version = versions.min_by_key(|version| version_numbers(version)).unwrap_or_default();
    // The lowest 20 bits are 0. They are for the numbers of the leases in this run. Bit 62 is set,
    // so the ids are far above the small ids that other clients may have chosen.
    let first_lease = i64::try_from(draw_seed() >> 2).unwrap_or_default() & !0xf_ffff | 1 << 62;
    Ok(ExistingCluster { members, leader, version, prefix, revision, first_lease })
}

impl ExistingCluster {
    /// Whether the members answer progress requests of watches correctly.
    pub(in crate::trials::prove) fn reports_progress(&self) -> bool {
        answers_progress_requests(&self.version)
    }
}

/// Returns the prefix with a slash at its end; by default it is unique for each run.
fn prefix(chosen: Option<&str>) -> Result<String> {
    let Some(chosen) = chosen else {
        return Ok(format!("/raft-lab/prove-{:08x}/", draw_seed() >> 32));
    };
    let name = chosen.trim_end_matches('/');
    ensure!(
        !name.is_empty(),
        "use the prefix `{chosen}`: all keys begin with it; choose one for the proof alone, such as \
         /prove"
    );
    Ok(format!("{name}/"))
}

/// Returns the end of the range of all keys with `prefix`, which must end with a slash.
pub(super) fn range_end(prefix: &str) -> Bytes {
    // In ASCII, `0` comes directly after the slash.
    format!("{}0", prefix.trim_end_matches('/')).into()
}

/// Requests the status of all members. If there is no leader, repeats this for a while, because an
/// election may be in progress.
async fn statuses_with_leader(dialler: &Dialler, members: &[Uri]) -> Vec<Result<StatusResponse>> {
    let deadline = Instant::now() + ENDPOINT_TIMEOUT;
    loop {
        let answers = join_all(members.iter().map(|origin| status(dialler, origin))).await;
        let mut errors = answers.iter().flatten().flat_map(|status| &status.errors);
        if !errors.any(|error| EtcdError::of(error) == Some(EtcdError::NoLeader))
            || Instant::now() > deadline
        {
            return answers;
        }
        sleep(Duration::from_millis(200)).await;
    }
}

/// Requests the status of one member.
async fn status(dialler: &Dialler, origin: &Uri) -> Result<StatusResponse> {
    let request = async {
        let connection = dialler.dial(origin).await?;
        match connection.maintenance().status(StatusRequest {}).await {
            Ok(answer) => Ok(answer.into_inner()),
            Err(status) => match CallError::of(&status) {
                // Ignore this refusal here. `ensure_no_keys` gets it, too, and explains it.
                error if is_unsupported(&error) => Ok(StatusResponse::default()),
                // Without the status, the proof could fill the database up to its quota.
                error => Err(anyhow!(error.with_advice())),
            },
        }
    };
    let answer = timeout(ENDPOINT_TIMEOUT, request).await;
    let answer =
        answer.unwrap_or_else(|_| Err(anyhow!("no answer in {} s", ENDPOINT_TIMEOUT.as_secs())));
    // Put the error and all its causes into one line.
    answer.map_err(|error| anyhow!("{error:#}"))
}

/// Returns the index of the leader, if it is among the members.
fn find_leader(members: &[Uri], statuses: &[StatusResponse]) -> Result<Option<usize>> {
    let header = |status: &StatusResponse| status.header.unwrap_or_default();
    let cluster = header(&statuses[0]).cluster_id;
    for (origin, status) in members.iter().zip(statuses) {
        ensure!(
            header(status).cluster_id == cluster,
            "prove one cluster: {} and {origin} belong to different ones",
            members[0]
        );
        ensure!(!status.is_learner, "use {origin}: it is a learner; leave it out of --endpoints");
        if let Some(error) = status.errors.first() {
            bail!("use {origin}: it reports `{}`; fix that first", error.trim());
        }
    }
    let is_leader =
        |status: &StatusResponse| status.leader != 0 && status.leader == header(status).member_id;
    Ok(statuses.iter().position(is_leader))
}

/// Makes sure that there are no keys below the prefix; returns the revision.
async fn ensure_no_keys(dialler: &Dialler, members: &[Uri], prefix: &str) -> Result<i64> {
    let request = RangeRequest {
        key: Bytes::copy_from_slice(prefix.as_bytes()),
        range_end: range_end(prefix),
        count_only: true,
        ..RangeRequest::default()
    };
    let mut contact = Contact::new(dialler.clone(), members.to_vec(), 0, Written::default());
    let counted = contact.call_with_retries(Instant::now() + 2 * ENDPOINT_TIMEOUT, |member| {
        let request = request.clone();
        async move { member.kv().range(request).await }
    });
    let counted = match counted.await {
        Ok(counted) => counted,
        Err(error) if error.needs_user() => {
            bail!("read the keys below {prefix}: {}", error.with_advice())
        }
        Err(error) if is_unsupported(&error) => {
            bail!("read keys at {}: it is not etcd's API ({error}); check --endpoints", members[0])
        }
        Err(error) => return Err(error).with_context(|| format!("count the keys below {prefix}")),
    };
    ensure!(
        counted.count == 0,
        "write below {prefix}: there are {} keys already; choose another --prefix",
        counted.count
    );
    Ok(counted.header.unwrap_or_default().revision)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_prefix_is_unique_by_default_and_ends_with_one_slash() {
        assert_ne!(prefix(None).expect("valid"), prefix(None).expect("valid"));
        for chosen in ["/prove", "/prove/", "/prove//"] {
            assert_eq!(prefix(Some(chosen)).expect("valid"), "/prove/");
        }
        assert_eq!(range_end("/prove/"), "/prove0");
        for chosen in ["", "/"] {
            assert!(prefix(Some(chosen)).is_err(), "`{chosen}` is a prefix of all keys");
        }
    }
}
