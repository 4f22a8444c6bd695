//! Tests the gateway's streams: bodies that stay open, websockets, and snapshots.

use base64::{Engine, engine::general_purpose::STANDARD};
use futures_util::{SinkExt, StreamExt};
use serde_json::Value;
use testkit::{eventually, in_time};
use tokio::{net::TcpStream, sync::mpsc};
use tokio_stream::wrappers::ReceiverStream;
use tokio_tungstenite::{
    MaybeTlsStream, WebSocketStream, connect_async,
    tungstenite::{Error, Message, client::IntoClientRequest},
};

use crate::gateway::http::with_base64;
use crate::gateway::member::Member;

type Socket = WebSocketStream<MaybeTlsStream<TcpStream>>;

const WATCH: &str = r#"{"create_request":{"key":<app/a>}}"#;
const PUT: &str = r#"{"key":<app/a>}"#;

async fn until_watchers(member: &Member, count: u64) {
    let name = ["etcd_debugging_mvcc_watcher_total"];
    eventually(&format!("{count} watchers"), async || member.metric(&name).await == count).await;
}

#[tokio::test]
async fn a_watch_takes_requests_while_it_answers() {
    let member = Member::alone(&[]).await;
    let (body, chunks) = mpsc::channel(4);
    body.send(WATCH.to_owned() + r#"{"progress"#).await.unwrap();
    let mut watch = member.call("POST", "/v3/watch").stream(ReceiverStream::new(chunks)).await;
    assert_eq!(watch.json().await["result"]["created"], true);
    body.send(r#"_request":{}}"#.into()).await.unwrap();
    assert_eq!(watch.json().await["result"]["watch_id"], "-1");

    body.send("nonsense".into()).await.unwrap();
    let error = &watch.json().await["error"];
    assert_eq!([&error["code"], &error["grpc_code"], &error["http_code"]], [3, 3, 400]);
    member.ok("kv/put", PUT).await;
    assert_eq!(watch.json().await["result"]["events"][0]["kv"]["version"], "1");
    until_watchers(&member, 1).await;
    drop(watch);
    until_watchers(&member, 0).await;
}

/// Clients read the error of a stream from an object, also if it is the first answer.
#[tokio::test]
async fn the_first_error_of_a_stream_is_an_object() {
    let member = Member::alone(&[]).await;
    member.enable_users().await;
    let mut reply = member.post("lease/keepalive", r#"{"ID":1}"#).await;
    assert_eq!(reply.json().await["error"]["message"], "etcdserver: user name is empty");
}

#[tokio::test]
async fn a_snapshot_arrives_completely() {
    let member = Member::alone(&[]).await;
    member.ok("kv/put", &format!(r#"{{"key":<a>,"value":<{}>}}"#, "x".repeat(100_000))).await;
    let mut file = Vec::new();
    for line in member.post("maintenance/snapshot", "").await.text().await.lines() {
        let piece: Value = serde_json::from_str(line).unwrap();
        file.extend(STANDARD.decode(piece["result"]["blob"].as_str().unwrap()).unwrap());
    }
    let (database, hash) = file.split_at(file.len() - 32);
    assert!(database.len() > 100_000);
    assert_eq!(ring::digest::digest(&ring::digest::SHA256, database).as_ref(), hash);
}

async fn open(
    member: &Member,
    path: &str,
    header: Option<(&'static str, &str)>,
) -> Result<Socket, Box<Error>> {
    let mut request = format!("ws://{}/v3/{path}", member.address).into_client_request()?;
    if let Some((name, value)) = header {
        request.headers_mut().insert(name, value.parse().unwrap());
    }
    Ok(Box::pin(connect_async(request)).await?.0)
}

async fn receive(socket: &mut Socket) -> Value {
    let message = in_time("a message", socket.next()).await.unwrap().unwrap();
    serde_json::from_str(message.to_text().unwrap()).unwrap()
}

async fn ask(socket: &mut Socket, request: &str) -> Value {
    socket.send(Message::text(with_base64(request))).await.unwrap();
    receive(socket).await
}

#[tokio::test]
async fn websockets_carry_streams_and_single_calls() {
    let member = Member::alone(&[]).await;
    let mut watch = open(&member, "watch", None).await.unwrap();
    assert_eq!(ask(&mut watch, WATCH).await["result"]["created"], true);
    let mut put = open(&member, "kv/put", None).await.unwrap();
    assert_eq!(ask(&mut put, PUT).await["header"]["revision"], "2");
    assert!(in_time("the end", put.next()).await.unwrap().unwrap().is_close());
    assert_eq!(receive(&mut watch).await["result"]["events"][0]["kv"]["mod_revision"], "2");
    assert_eq!(ask(&mut watch, WATCH).await["result"]["watch_id"], "1");
    until_watchers(&member, 2).await;
    drop(watch);
    until_watchers(&member, 0).await;

    let refused = open(&member, "watch", Some(("origin", "https://site.example"))).await;
    assert!(matches!(*refused.unwrap_err(), Error::Http(response) if response.status() == 403));
}

#[tokio::test]
async fn websockets_take_a_token_of_users() {
    let member = Member::alone(&[]).await;
    let token = member.enable_users().await;
    let protocols = format!("Bearer, {token}");
    for header in [("authorization", token.as_str()), ("sec-websocket-protocol", &protocols)] {
        let mut put = open(&member, "kv/put", Some(header)).await.unwrap();
        assert!(ask(&mut put, PUT).await["header"].is_object(), "{}", header.0);
    }
    let mut put = open(&member, "kv/put", None).await.unwrap();
    assert_eq!(ask(&mut put, PUT).await["error"], "etcdserver: user name is empty");
}
