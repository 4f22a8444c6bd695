//! Tests `RangeStream` against `Range`.

use bytes::Bytes;
use etcd_api::etcdserverpb::{
    PutRequest, RangeRequest, RangeResponse, RangeStreamResponse, RequestOp, TxnRequest,
    kv_client::KvClient, request_op,
};
use http::uri::PathAndQuery;
use prost::Message;
use testkit::in_time;
use tonic::{Code, IntoRequest, Request, Status, Streaming, client::Grpc};
use tonic_prost::ProstCodec;

use crate::gateway::member::Member;

type Pieces = Streaming<RangeStreamResponse>;

/// Number and size of values that are together larger than all buffers between member and client.
pub(super) const LARGE: (usize, usize) = (40, 500_000);

pub(super) async fn open(
    member: &Member,
    request: impl IntoRequest<RangeRequest>,
) -> Result<Pieces, Status> {
    let mut client = Grpc::new(member.channel().await);
    client.ready().await.unwrap();
    let path = PathAndQuery::from_static("/etcdserverpb.KV/RangeStream");
    let answer = client.server_streaming(request.into_request(), path, ProstCodec::default());
    Ok(answer.await?.into_inner())
}

/// Merges all pieces, and checks that only the last one has more than keys.
pub(super) async fn merged(mut pieces: Pieces) -> Result<RangeResponse, Status> {
    let mut whole = RangeResponse::default();
    while let Some(piece) = in_time("a piece", pieces.message()).await? {
        assert_eq!((whole.header, whole.more, whole.count), (None, false, 0));
        whole.merge(&*piece.range_response.unwrap().encode_to_vec()).unwrap();
    }
    Ok(whole)
}

/// Writes `count` keys that begin with `k`.
pub(super) async fn fill(member: &Member, (count, value_bytes): (usize, usize)) {
    let mut client = KvClient::new(member.channel().await);
    let value = Bytes::from(vec![7; value_bytes]);
    let put = |number| {
        let key = format!("k{number:05}").into();
        let put = PutRequest { key, value: value.clone(), ..PutRequest::default() };
        RequestOp { request: Some(request_op::Request::RequestPut(put)) }
    };
    let puts: Vec<_> = (0..count).map(put).collect();
    for some in puts.chunks((1_000_000 / value_bytes).min(128)) {
        client.txn(TxnRequest { success: some.into(), ..TxnRequest::default() }).await.unwrap();
    }
}

fn all() -> RangeRequest {
    RangeRequest { key: "k".into(), range_end: "l".into(), ..RangeRequest::default() }
}

#[tokio::test]
async fn the_pieces_together_are_the_answer_of_range() {
    let member = Member::alone(&[]).await;
    fill(&member, (9000, 3)).await;
    member.ok("kv/deleterange", r#"{"key":<k00100>,"range_end":<k00200>}"#).await;
    let mut client = KvClient::new(member.channel().await);
    let limits = [-1, 0, 1, 4096, 4097, 8899, 8900, 8901];
    let others = [
        RangeRequest { keys_only: true, serializable: true, sort_order: 1, ..all() },
        RangeRequest { count_only: true, limit: 5, ..all() },
        RangeRequest { revision: 40, ..all() },
        RangeRequest { revision: -1, range_end: "\0".into(), ..all() },
        RangeRequest { key: "k00007".into(), ..RangeRequest::default() },
        RangeRequest { key: "none".into(), ..RangeRequest::default() },
        RangeRequest { range_end: "a".into(), ..all() },
    ];
    for request in limits.map(|limit| RangeRequest { limit, ..all() }).into_iter().chain(others) {
        let expected = client.range(request.clone()).await.unwrap().into_inner();
        let streamed = merged(open(&member, request.clone()).await.unwrap()).await.unwrap();
        assert!(streamed == expected, "{request:?}");
    }
}

#[tokio::test]
async fn some_requests_are_refused() {
    let member = Member::alone(&[]).await;
    for (request, code, text) in [
        (RangeRequest::default(), Code::InvalidArgument, "key is not provided"),
        (RangeRequest { revision: 9, ..all() }, Code::OutOfRange, "is a future revision"),
        (RangeRequest { sort_order: 9, ..all() }, Code::InvalidArgument, "invalid sort option"),
        (RangeRequest { sort_order: 2, ..all() }, Code::Unimplemented, "custom sort orders"),
        (RangeRequest { sort_target: 3, ..all() }, Code::Unimplemented, "custom sort orders"),
        (RangeRequest { min_mod_revision: 1, ..all() }, Code::Unimplemented, "revision filters"),
    ] {
        let status = open(&member, request).await.unwrap_err();
        assert!(status.code() == code && status.message().ends_with(text), "{text}: {status}");
    }
}

#[tokio::test]
async fn users_need_the_permission_for_the_whole_range() {
    let member = Member::alone(&[]).await;
    let token = member.enable_users().await;
    let app =
        |end: &'static str| RangeRequest { key: "app/".into(), range_end: end.into(), ..all() };
    let with_token = |range| {
        let mut request = Request::new(range);
        request.metadata_mut().insert("token", token.parse().unwrap());
        request
    };
    assert_eq!(open(&member, app("app0")).await.unwrap_err().code(), Code::InvalidArgument);
    let denied = open(&member, with_token(app("app1"))).await.unwrap_err();
    assert_eq!(denied.code(), Code::PermissionDenied);
    let allowed = open(&member, with_token(app("app0"))).await.unwrap();
    assert!(merged(allowed).await.unwrap().header.is_some());
}

#[tokio::test]
async fn a_stream_keeps_its_revision_until_it_is_compacted() {
    let (leader, followers) = Member::leader_and_followers().await;
    let member = &followers[0];
    fill(member, LARGE).await;
    let (early, late) = (open(member, all()).await.unwrap(), open(member, all()).await.unwrap());
    drop(leader);
    member.until_writable().await;
    let deleted = member.ok("kv/deleterange", r#"{"key":<k>,"range_end":<l>}"#).await;
    // This client accepts at most 4 MiB in one piece.
    assert_eq!(merged(early).await.unwrap().kvs.len(), LARGE.0);

    // The error also shows that the member does not read ahead of a slow client.
    let revision = &deleted["header"]["revision"];
    member.ok("kv/compaction", &format!(r#"{{"revision":{revision}}}"#)).await;
    let ended = merged(late).await.map(|whole| whole.count).unwrap_err();
    assert_eq!(ended.message(), "etcdserver: mvcc: required revision has been compacted");
}
