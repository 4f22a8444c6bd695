//! Tests the gateway's exact output, its errors for unreadable requests, and its size limits.

use regex::Regex;

use crate::gateway::member::Member;

#[tokio::test]
async fn answers_are_compact_and_counted_as_grpc_calls() {
    let member = Member::alone(&[]).await;
    // With a byte order mark, and with line breaks in base64.
    member.ok("kv/put", "\u{feff}{\"key\":<a>,\r\n\"value\":\"YWJj\\r\\nZGVm\\n\"}\r\n").await;
    let text = member.post("kv/range", r#"{"key":<a>}"#).await.text().await;
    assert_eq!(
        Regex::new(r#"_id":"\d+""#).unwrap().replace_all(&text, r#"_id":"ID""#),
        concat!(
            r#"{"header":{"cluster_id":"ID","member_id":"ID","revision":"2","raft_term":"2"},"#,
            r#""kvs":[{"key":"YQ==","create_revision":"2","mod_revision":"2","version":"1","#,
            r#""value":"YWJjZGVm"}],"count":"1"}"#
        )
    );
    let mut reply = member.post("kv/put", "{}").await;
    assert_eq!(reply.headers["content-type"], "application/json");
    let text = "etcdserver: key is not provided";
    assert_eq!(reply.text().await, format!(r#"{{"error":"{text}","code":3,"message":"{text}"}}"#));
    for code in ["\"OK\"", "\"InvalidArgument\""] {
        assert_eq!(member.metric(&["grpc_server_handled_total", "\"Put\"", code]).await, 1);
    }
}

#[tokio::test]
async fn an_unreadable_request_gets_its_cause() {
    let member = Member::alone(&[]).await;
    let nested =
        |depth| r#"{"success":[{"request_txn":"#.repeat(depth) + "{}" + &"}]}".repeat(depth);
    for (path, body, cause) in [
        ("kv/put", r#"{"key":"my key"}"#, "cannot read key in the request: invalid base64"),
        ("kv/txn", r#"{"compare":[{"target":"value"}]}"#, "compare[0].target"),
        ("kv/put", "key=a", "must be a JSON object, but it begins with 'k'"),
        ("kv/put", r#"{"key":"YQ==""#, "ends before the end of its JSON object"),
        ("watch", "{]}", "not JSON"),
        ("kv/txn", &nested(10_000), "levels deep"),
    ] {
        let mut reply = member.post(path, body).await;
        let text = reply.text().await;
        assert!(reply.status == 400 && text.contains(cause), "{cause}: {} {text}", reply.status);
    }
    // The same limit as with gRPC.
    assert_eq!(member.post("kv/txn", &nested(49)).await.status, 200);
    assert_ne!(member.post("kv/txn", &nested(51)).await.status, 200);
}

#[tokio::test]
async fn large_requests_are_refused_as_with_grpc() {
    let member = Member::alone(&["--max-request-bytes", "100000"]).await;
    for (value_bytes, status, cause) in [
        (99_000, 200, "revision"),
        (101_000, 400, "etcdserver: request is too large"),
        (700_000, 429, "grpc: received message larger than max"),
        (3_000_000, 429, "raise --max-request-bytes"),
    ] {
        let body = format!(r#"{{"key":"YQ==","value":"{}"}}"#, "AAAA".repeat(value_bytes / 3));
        let mut reply = member.post("kv/put", &body).await;
        let text = reply.text().await;
        assert!(reply.status == status && text.contains(cause), "{value_bytes}: {text}");
    }
}
