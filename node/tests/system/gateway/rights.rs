//! A right ends when it is taken away: for open streams, and for every kind of token.

use etcd_api::etcdserverpb::{
    RangeRequest, SnapshotRequest, maintenance_client::MaintenanceClient,
};
use futures_util::{StreamExt, TryStreamExt};
use node_protocol::{TelemetryFrame, TraceEvent};
use serde_json::Value;
use testkit::{eventually, free_ports, in_time};
use tokio_tungstenite::connect_async;
use tonic::{Code, Request};

use crate::gateway::http::Reply;
use crate::gateway::member::Member;
use crate::gateway::range_stream;

const WATCH: &str = r#"{"create_request":{"key":<app/a>}}"#;
const PUT: &str = r#"{"key":<app/a>,"value":<secret>}"#;
const APP: &str = r#"{"name":"app"}"#;
const NEW_PASSWORD: &str = r#"{"name":"app","password":"new"}"#;
const DENIED: &str = "etcdserver: permission denied";
const INVALID: &str = "etcdserver: invalid auth token";

async fn with_signed_tokens() -> Member {
    let key = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&key, "the secret of this test").unwrap();
    let flag = format!("--auth-token=jwt,priv-key={},sign-method=HS256", key.path().display());
    Member::alone(&[&flag]).await
}

async fn log_in(member: &Member, name: &str) -> String {
    let login = format!(r#"{{"name":"{name}","password":"pw"}}"#);
    member.ok("auth/authenticate", &login).await["token"].as_str().unwrap().to_owned()
}

async fn post_as(member: &Member, token: &str, path: &str, body: &str) -> Reply {
    member.call("POST", &format!("/v3/{path}")).header("authorization", token).send(body).await
}

async fn as_root(member: &Member, path: &str, body: &str) -> Value {
    let mut reply = post_as(member, &log_in(member, "root").await, path, body).await;
    let answer = reply.json().await;
    assert_eq!(reply.status, 200, "{path}: {answer}");
    answer
}

fn with_token<T>(token: &str, message: T) -> Request<T> {
    let mut request = Request::new(message);
    request.metadata_mut().insert("token", token.parse().unwrap());
    request
}

#[tokio::test]
async fn a_watch_ends_with_its_right_and_survives_other_changes() {
    for (is_signed, path, body, error) in [
        (false, "auth/user/delete", APP, INVALID),
        (false, "auth/user/revoke", r#"{"name":"app","role":"app"}"#, DENIED),
        (false, "auth/role/revoke", r#"{"role":"app","key":<app/>,"range_end":<app0>}"#, DENIED),
        (true, "auth/role/delete", r#"{"role":"app"}"#, DENIED),
        (true, "auth/user/changepw", NEW_PASSWORD, INVALID),
    ] {
        let member = if is_signed { with_signed_tokens().await } else { Member::alone(&[]).await };
        let mut watch = post_as(&member, &member.enable_users().await, "watch", WATCH).await;
        assert_eq!(watch.json().await["result"]["created"], true);
        as_root(&member, "auth/user/changepw", r#"{"name":"root","password":"pw"}"#).await;
        as_root(&member, "kv/put", PUT).await;
        assert!(watch.json().await["result"]["events"].is_array(), "{path}");
        as_root(&member, path, body).await;
        assert_eq!(watch.json().await["error"]["message"], error, "{path}");
        assert_eq!(watch.line().await, None);
    }
}

#[tokio::test]
async fn the_other_watches_of_a_stream_go_on() {
    let member = Member::alone(&[]).await;
    let token = member.enable_users().await;
    as_root(&member, "auth/role/grant", r#"{"name":"app","perm":{"key":<b>}}"#).await;
    let both = format!(r#"{WATCH}{{"create_request":{{"key":<b>}}}}"#);
    let mut watches = post_as(&member, &token, "watch", &both).await;
    for _ in 0..2 {
        assert_eq!(watches.json().await["result"]["created"], true);
    }
    as_root(&member, "auth/role/revoke", r#"{"role":"app","key":<b>}"#).await;
    as_root(&member, "kv/put", r#"{"key":<b>}"#).await;
    as_root(&member, "kv/put", PUT).await;
    let cancelled = &watches.json().await["result"];
    assert_eq!([&cancelled["watch_id"], &cancelled["cancel_reason"]], ["1", DENIED]);
    assert_eq!(watches.json().await["result"]["events"][0]["kv"]["mod_revision"], "3");
    let line = r#"role revoke-permission app \"b\" \"\"","by":"root""#;
    member.process.wait_for_output(line);
}

#[tokio::test]
async fn authentication_ends_the_streams_without_a_user() {
    let member = Member::alone(&[]).await;
    let mut watch = member.post("watch", WATCH).await;
    assert_eq!(watch.json().await["result"]["created"], true);
    member.ok("election/campaign", r#"{"name":<e>}"#).await;
    let mut observer = member.post("election/observe", r#"{"name":<e>}"#).await;
    assert!(observer.json().await["result"]["kv"].is_object());
    member.enable_users().await;
    assert_eq!(watch.json().await["error"]["code"], i32::from(Code::Unavailable));
    let rest = observer.text().await;
    assert!(!rest.contains("result"), "{rest}");
    member.process.wait_for_output("auth enable");
}

#[tokio::test]
async fn a_waiting_client_gets_no_lock_after_it_may_only_read() {
    let member = Member::alone(&[]).await;
    let token = member.enable_users().await;
    let lock = r#"{"name":<app/l>}"#;
    let key = as_root(&member, "lock/lock", lock).await["key"].to_string();
    let release = async {
        let queue = r#"{"key":<app/l/>,"range_end":<app/l0>}"#;
        eventually("a waiter", async || as_root(&member, "kv/range", queue).await["count"] == "2")
            .await;
        let read = r#"{"name":"app","perm":{"key":<app/>,"range_end":<app0>}}"#;
        as_root(&member, "auth/role/grant", read).await;
        as_root(&member, "lock/unlock", &format!(r#"{{"key":{key}}}"#)).await;
    };
    let (mut waiter, ()) = tokio::join!(post_as(&member, &token, "lock/lock", lock), release);
    assert_eq!(waiter.json().await["message"], DENIED);
}

#[tokio::test]
async fn snapshots_and_range_streams_end_with_their_right() {
    let member = Member::alone(&[]).await;
    range_stream::fill(&member, range_stream::LARGE).await;
    let token = member.enable_users().await;
    as_root(&member, "auth/user/grant", r#"{"user":"app","role":"root"}"#).await;
    let all = RangeRequest { key: "k".into(), range_end: "l".into(), ..RangeRequest::default() };
    let pieces = range_stream::open(&member, with_token(&token, all)).await.unwrap();
    let mut maintenance = MaintenanceClient::new(member.channel().await);
    let snapshot = maintenance.snapshot(with_token(&token, SnapshotRequest {})).await.unwrap();
    as_root(&member, "auth/user/revoke", r#"{"name":"app","role":"root"}"#).await;
    assert_eq!(range_stream::merged(pieces).await.map(drop).unwrap_err().message(), DENIED);
    let saved = snapshot.into_inner().try_for_each(async |_| Ok(())).await;
    assert_eq!(saved.unwrap_err().message(), DENIED);
}

#[tokio::test]
async fn telemetry_names_no_key_while_clients_need_a_user() {
    let address = format!("127.0.0.1:{}", free_ports(1)[0]);
    let member = Member::alone(&[&format!("--listen-telemetry-urls=http://{address}")]).await;
    let (mut socket, _) =
        Box::pin(connect_async(format!("ws://{address}/telemetry"))).await.unwrap();
    // After the first frame the member describes its entries.
    in_time("the greeting", socket.next()).await;
    let mut next_put = async || loop {
        let message = in_time("a frame", socket.next()).await.unwrap().unwrap();
        let Ok(TelemetryFrame::Trace(events)) = TelemetryFrame::decode(&message.into_data()) else {
            continue;
        };
        for traced in events {
            if let TraceEvent::Appended { entries } = traced.event
                && let Some(put) = entries.into_iter().find(|entry| entry.text.starts_with("put"))
            {
                return put.text;
            }
        }
    };
    member.ok("kv/put", PUT).await;
    assert_eq!(next_put().await, "put app/a");
    member.enable_users().await;
    as_root(&member, "kv/put", PUT).await;
    assert_eq!(next_put().await, "put");
}
