//! Membership changes, made through a member's etcd API.
//!
//! The lab acts like an operator with `etcdctl`: it requests each change from one member. A refusal
//! is passed on in the member's own words.

use std::time::Duration;

use etcd_api::etcdserverpb::{
    MemberAddRequest, MemberListRequest, MemberPromoteRequest, MemberRemoveRequest,
    MoveLeaderRequest,
};
use http::Uri;
use lab_core::Change;
use lab_protocol::{MemberNo, without_scheme};
use node_protocol::{ClusterId, MemberId};
use tokio::time::{Instant, sleep};
use tonic::{Code, Status};

use crate::engine::{Addresses, Engine, initial_cluster};
use crate::workload::{CallError, Connection, Dialler, EtcdError, classify};

/// Timeout of a call: longer than the member's own timeout (5 s and two election timeouts), so that
/// the member's answer arrives.
const DEADLINE: Duration = Duration::from_secs(15);

/// Time during which a change is retried if etcd refuses it as [`EtcdError::Unhealthy`]. This
/// happens in a new cluster.
const UNHEALTHY_RETRY_TIME: Duration = Duration::from_secs(7);

/// Time between two attempts.
const RETRY: Duration = Duration::from_millis(500);

/// The result of a change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum ChangeResult {
    Added(AddedMember),
    Removed(MemberNo),
    /// A learner was promoted, or the leadership was transferred.
    Other,
}

/// A member that was added to the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct AddedMember {
    pub(super) member: MemberNo,
    pub(super) id: MemberId,
    pub(super) cluster: ClusterId,
    pub(super) learner: bool,
    /// All members after the change, as `--initial-cluster` takes them.
    pub(super) initial_cluster: String,
}

/// Requests a change from one member, at its client URL.
///
/// # Errors
/// The member's refusal, or that the outcome is unknown.
pub(super) async fn request_change(
    dialler: &Dialler,
    engine: &Engine,
    addresses: Addresses,
    (member, client_url): (MemberNo, Uri),
    change: Change,
) -> Result<ChangeResult, String> {
    let retry_time = match engine {
        Engine::RaftNode(_) => Duration::ZERO,
        Engine::Etcd(_) => UNHEALTHY_RETRY_TIME,
    };
    let retry_until = Instant::now() + retry_time;
    // A member that is paused does not complete the handshake of TLS.
    let connection = tokio::time::timeout(DEADLINE, dialler.dial(&client_url))
        .await
        .map_err(|error| format!("{member} was not reached: {error}"))?
        .map_err(|error| format!("{member} was not reached: {error}"))?;
    let attempts = async {
        loop {
            match make_change(&connection, addresses, change).await {
                // etcd has not proposed the change, so it is safe to try again.
                Err(status)
                    if EtcdError::of(status.message()) == Some(EtcdError::Unhealthy)
                        && Instant::now() < retry_until =>
                {
                    sleep(RETRY).await;
                }
                result => return result,
            }
        }
    };
    match tokio::time::timeout(DEADLINE, attempts).await {
        Ok(Ok(changed)) => Ok(changed),
        Ok(Err(status)) => Err(match classify(&status) {
            ref error @ CallError::Refused { code, ref message }
                if !error.is_certain_failure() && may_have_happened(code, message) =>
            {
                format!("{member} says: {message}; the change may still happen")
            }
            CallError::Refused { message, .. } => format!("{member} says: {message}"),
            error @ (CallError::NotSent(_) | CallError::Lost(_)) => {
                format!(
                    "{member} did not answer, so it is unknown whether the change happened: {error}"
                )
            }
        }),
        Err(_) => Err(format!(
            "{member} did not answer within {} s; it is unknown whether the change happened",
            DEADLINE.as_secs()
        )),
    }
}

/// Whether the change may be in the log although the member answered with this error. The code
/// `Unavailable` has two meanings: after a timeout the change may be in the log, but for an
/// unhealthy cluster it was not proposed.
fn may_have_happened(code: Code, message: &str) -> bool {
    match code {
        Code::DeadlineExceeded | Code::Cancelled | Code::Unknown | Code::Internal => true,
        Code::Unavailable => EtcdError::of(message) == Some(EtcdError::TimedOut),
        _ => false,
    }
}

async fn make_change(
    connection: &Connection,
    addresses: Addresses,
    change: Change,
) -> Result<ChangeResult, Status> {
    let mut cluster = connection.cluster();
    match change {
        Change::Add { member, learner } => add_member(connection, addresses, member, learner).await,
        Change::Promote { id } => {
            cluster.member_promote(MemberPromoteRequest { id: id.0 }).await?;
            Ok(ChangeResult::Other)
        }
        Change::Remove { member, id } => {
            cluster.member_remove(MemberRemoveRequest { id: id.0 }).await?;
            Ok(ChangeResult::Removed(member))
        }
        Change::TransferLeadership { id } => {
            let request = MoveLeaderRequest { target_id: id.0 };
            connection.maintenance().move_leader(request).await?;
            Ok(ChangeResult::Other)
        }
    }
}

/// Adds a member with the peer URL that the lab gives to this number. If an earlier attempt added
/// it and the answer was lost, the existing member is returned: no other member has this URL.
async fn add_member(
    connection: &Connection,
    addresses: Addresses,
    member: MemberNo,
    learner: bool,
) -> Result<ChangeResult, Status> {
    let mut cluster = connection.cluster();
    let url = addresses.peer_url(member);
    let list = cluster.member_list(MemberListRequest::default()).await?.into_inner();
    let existing = list.members.into_iter().find(|member| member.peer_urls.contains(&url));
    let (header, added, members) = match existing {
        Some(existing) => {
            // The first list came from this member's own state, which can be out of date.
            let list = cluster.member_list(MemberListRequest { linearizable: true }).await?;
            let list = list.into_inner();
            (list.header, existing, list.members)
        }
        None => {
            let request = MemberAddRequest { peer_urls: vec![url], is_learner: learner };
            let answer = cluster.member_add(request).await?.into_inner();
            (answer.header, answer.member.unwrap_or_default(), answer.members)
        }
    };
    let named: Vec<_> = members
        .iter()
        .flat_map(|one| {
            one.peer_urls.iter().map(|url| (name_from_url(addresses, url), url.as_str()))
        })
        .collect();
    let named = named.iter().map(|(name, url)| (name.as_str(), *url));
    Ok(ChangeResult::Added(AddedMember {
        member,
        id: MemberId(added.id),
        cluster: ClusterId(header.unwrap_or_default().cluster_id),
        learner: added.is_learner,
        initial_cluster: initial_cluster(named),
    }))
}

/// Returns the name of the member with this peer URL. A member that has not started yet has no name
/// in the cluster, but in the lab the URL contains it.
fn name_from_url(addresses: Addresses, url: &str) -> String {
    (1..=crate::supervisor::MAX_MEMBERS)
        .map(MemberNo)
        .find(|&member| url == addresses.peer_url(member))
        .map_or_else(|| without_scheme(url).to_owned(), |member| member.to_string())
}
