//! Finds the members of a cluster and their client URLs.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, Result, anyhow};
use etcd_api::etcdserverpb::{Member, MemberListRequest, StatusRequest};
use http::Uri;
use lab_protocol::node_protocol::{ClusterId, MemberId};
use tokio::time::timeout;

use crate::workload::{CallError, Dialler};

/// Time limit for the answer of an endpoint.
const DEADLINE: Duration = Duration::from_secs(3);

/// A cluster as reported by its endpoints.
#[derive(Clone, Debug)]
pub(super) struct FoundCluster {
    pub(super) cluster: ClusterId,
    /// The version that an endpoint reports.
    pub(super) version: String,
    /// Its members, sorted by name and id.
    pub(super) members: Vec<FoundMember>,
}

/// A member of the found cluster.
#[derive(Clone, Debug)]
pub(super) struct FoundMember {
    pub(super) id: MemberId,
    /// Empty until the member has started and published its name.
    pub(super) name: String,
    pub(super) peer_url: String,
    /// Client URL of the member: the endpoint on the command line at which it answered, otherwise a
    /// URL from the member list. `None` if the member has not published a URL yet.
    pub(super) origin: Option<Uri>,
    pub(super) is_learner: bool,
}

/// Requests the member list from every endpoint.
///
/// Errors: no endpoint answers, or the endpoints belong to several clusters.
pub(super) async fn find(dialler: &Dialler, endpoints: &[Uri]) -> Result<FoundCluster> {
    let requests =
        endpoints.iter().map(|origin| timeout(DEADLINE, query_endpoint(dialler, origin)));
    let answers = futures_util::future::join_all(requests).await;
    let mut endpoint_by_id = BTreeMap::new();
    let mut found: Option<(ClusterId, String, Vec<Member>)> = None;
    let mut failures = Vec::new();
    for (origin, answer) in endpoints.iter().zip(answers) {
        let (id, cluster, version, members) = match answer {
            Ok(Ok(answer)) => answer,
            Ok(Err(error)) => {
                failures.push(format!("{error:#}"));
                continue;
            }
            Err(_) => {
                failures.push(format!("{origin} did not answer within {} s", DEADLINE.as_secs()));
                continue;
            }
        };
        endpoint_by_id.insert(id, origin.clone());
        match &found {
            Some((other, ..)) if *other != cluster => anyhow::bail!(
                "choose one of several clusters: {origin} belongs to cluster {cluster}, \
                 another endpoint to {other}"
            ),
            // Keep the list that is already known: the list of a learner is empty.
            Some((_, _, known)) if !known.is_empty() => {}
            Some(_) | None => found = Some((cluster, version, members)),
        }
    }
    let found = found.filter(|(_, _, members)| !members.is_empty());
    let (cluster, version, members) = found.with_context(|| {
        format!("get the member list from any endpoint: {}", failures.join("; "))
    })?;
    let mut members: Vec<_> = members
        .into_iter()
        .map(|member| {
            let id = MemberId(member.id);
            let listed = || listed_url(&member, endpoints, dialler.credentials().user.is_some());
            let origin = endpoint_by_id.get(&id).cloned().or_else(listed);
            let peer_url = member.peer_urls.first().cloned().unwrap_or_default();
            FoundMember { id, name: member.name, peer_url, origin, is_learner: member.is_learner }
        })
        .collect();
    members.sort_by(|one, other| (&one.name, one.id).cmp(&(&other.name, other.id)));
    Ok(FoundCluster { cluster, version, members })
}

/// Chooses one of a member's client URLs, if possible with the scheme of a given endpoint. If all
/// given endpoints have TLS, a password is never sent without it.
fn listed_url(member: &Member, endpoints: &[Uri], has_password: bool) -> Option<Uri> {
    let urls = || member.client_urls.iter().filter_map(|url| url.parse::<Uri>().ok());
    let like_given = |url: &Uri| endpoints.iter().any(|given| given.scheme() == url.scheme());
    let is_safe = |url: &Uri| !has_password || url.scheme_str() == Some("https");
    urls().find(like_given).or_else(|| urls().find(is_safe))
}

/// Returns the id, cluster and version of a member, and its member list. The list is empty if the
/// member is a learner.
async fn query_endpoint(
    dialler: &Dialler,
    origin: &Uri,
) -> Result<(MemberId, ClusterId, String, Vec<Member>)> {
    let failed = || format!("ask {origin}");
    let connection = dialler.dial(origin).await.with_context(failed)?;
    let status = connection.maintenance().status(StatusRequest {}).await;
    let status = status.map_err(|status| anyhow!(CallError::of(&status).with_advice()));
    let status = status.with_context(failed)?.into_inner();
    let header = status.header.unwrap_or_default();
    let request = MemberListRequest { linearizable: false };
    let members = match connection.cluster().member_list(request).await {
        Ok(list) => list.into_inner().members,
        Err(_) => Vec::new(),
    };
    let (id, cluster) = (MemberId(header.member_id), ClusterId(header.cluster_id));
    Ok((id, cluster, status.version, members))
}
