//! The HTTP pages of the peer URLs.
//!
//! | path | what |
//! |---|---|
//! | `/members` | the member list, in JSON |
//! | `/version` | the same as on the client URLs |
//! | `/raft/probing` | a sign of life, with the member's time |
//!
//! No request changes anything. The other paths of etcd's peer port carry its Raft messages, which
//! this program sends in its own frames.
//!
//! Source: etcd-io/etcd `server/etcdserver/api/etcdhttp/peer.go`.

use std::sync::Arc;

use axum::Router;
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use axum::routing::{any, get};
use http::header::{ALLOW, CONTENT_TYPE};
use http::{HeaderName, StatusCode};
use serde::Serialize;

use node_core::shared::Shared;

const CLUSTER_ID: HeaderName = HeaderName::from_static("x-etcd-cluster-id");

/// Returns the pages. `client_pages` answers `/version`.
pub(super) fn pages(shared: Arc<Shared>, client_pages: Router) -> Router {
    let only_get =
        async || (StatusCode::METHOD_NOT_ALLOWED, [(ALLOW, "GET")], "Method Not Allowed\n");
    let other_protocol = async || {
        let why = "this is raft-node: it cannot be in one cluster with members of etcd\n";
        (StatusCode::NOT_IMPLEMENTED, why)
    };
    Router::new()
        .route("/members", get(members).fallback(only_get))
        .route("/raft/probing", get(probing))
        .route_service("/version", client_pages)
        .route("/raft", any(other_protocol))
        .route("/raft/{*rest}", any(other_protocol))
        .fallback(async || (StatusCode::NOT_FOUND, "404 page not found\n"))
        .with_state(shared)
}

/// A member as etcd lists it.
#[derive(Serialize)]
struct ListedMember<'a> {
    id: u64,
    #[serde(rename = "peerURLs")]
    peer_urls: &'a [String],
    #[serde(rename = "isLearner", skip_serializing_if = "std::ops::Not::not")]
    is_learner: bool,
    #[serde(skip_serializing_if = "str::is_empty")]
    name: &'a str,
    #[serde(rename = "clientURLs", skip_serializing_if = "<[_]>::is_empty")]
    client_urls: &'a [String],
}

async fn members(State(shared): State<Arc<Shared>>) -> Response {
    let membership = shared.membership.read();
    let listed = membership.members().map(|member| ListedMember {
        id: member.id.0,
        peer_urls: &member.peer_urls,
        is_learner: member.learner,
        name: &member.name,
        client_urls: &member.client_urls,
    });
    let json =
        serde_json::to_string(&listed.collect::<Vec<_>>()).expect("has only text and numbers");
    let cluster = format!("{:x}", shared.cluster.0);
    ([(CONTENT_TYPE, "application/json".to_owned()), (CLUSTER_ID, cluster)], json + "\n")
        .into_response()
}

async fn probing(State(shared): State<Arc<Shared>>) -> String {
    let millis = i64::try_from(shared.clock.wall_millis()).unwrap_or_default();
    let now = jiff::Timestamp::from_millisecond(millis).unwrap_or_default();
    format!("{{\"OK\":true,\"Now\":\"{now}\"}}\n")
}
