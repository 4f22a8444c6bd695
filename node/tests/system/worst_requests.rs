//! The worst request of each kind that a user with the rights for one prefix can send. No member
//! ends, and a second client is served meanwhile.

use std::path::Path;
use std::time::{Duration, Instant};

use bytes::Bytes;
use etcd_api::etcdserverpb::compare::{CompareResult, CompareTarget};
use etcd_api::etcdserverpb::range_request::{SortOrder, SortTarget};
use etcd_api::etcdserverpb::{self as pb, request_op::Request as Op, watch_request::RequestUnion};
use etcd_api::etcdserverpb::{
    kv_client::KvClient, lease_client::LeaseClient, watch_client::WatchClient,
};
use futures_util::future::{join_all, try_join_all};
use futures_util::{StreamExt, stream};
use tokio::sync::oneshot;
use tonic::transport::Channel;
use tonic::{Status, Streaming};

use super::gateway::member::Member;

/// Number of keys with a small value, for each megabyte of large values.
const SMALL_KEYS_PER_MEGABYTE: usize = 512;

/// How long the second client is watched beside one request. etcd 3.4 needs many minutes for
/// [`Worst::DeletionOfAll`]. The limit can only lower the wait that is measured for etcd.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(120);

/// A kind of request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Worst {
    /// Four lists of all keys at once.
    Lists,
    SortedByValue,
    CountsInOneTxn,
    NamesInAWrite,
    ListsInAWrite,
    ComparisonOfAll,
    ComparisonsOfAll,
    CopiesOfValues,
    /// 64 puts of 1.5 MB at once.
    LargePuts,
    /// 200 watches of quiet prefixes, from the first revision on.
    OldWatches,
    Probes,
    JsonValues,
    JsonList,
    /// A deletion of all keys with their old values, which three watches want too.
    DeletionOfAll,
}

/// Each request, and a part of the text with which it is refused.
pub(crate) const TABLE: [(Worst, Option<&str>); 14] = [
    (Worst::Lists, None),
    (Worst::SortedByValue, None),
    (Worst::CountsInOneTxn, None),
    (Worst::NamesInAWrite, None),
    (Worst::ListsInAWrite, Some("read each key once")),
    (Worst::ComparisonOfAll, None),
    (Worst::ComparisonsOfAll, Some("compare each key once")),
    (Worst::CopiesOfValues, Some("use several transactions")),
    (Worst::OldWatches, None),
    (Worst::Probes, None),
    (Worst::JsonValues, Some("JSON values")),
    (Worst::JsonList, None),
    (Worst::LargePuts, None),
    (Worst::DeletionOfAll, None),
];

/// Three members with data, and a client of the first one.
pub(crate) struct Attacked {
    pub(crate) members: Vec<Member>,
    megabytes: usize,
    token: String,
    channel: Channel,
}

fn all_keys() -> pb::RangeRequest {
    pb::RangeRequest { key: "app/d/".into(), range_end: "app/d0".into(), ..Default::default() }
}

fn put(key: String, bytes: usize) -> pb::PutRequest {
    pb::PutRequest { key: key.into(), value: vec![b'v'; bytes].into(), ..Default::default() }
}

fn txn(ops: impl IntoIterator<Item = Op>) -> pb::TxnRequest {
    let success = ops.into_iter().map(|op| pb::RequestOp { request: Some(op) }).collect();
    pb::TxnRequest { success, ..Default::default() }
}

/// A put, and `count` times the same read.
fn write_with(count: usize, read: &pb::RangeRequest) -> pb::TxnRequest {
    let reads = vec![Op::RequestRange(read.clone()); count];
    txn(reads.into_iter().chain([Op::RequestPut(put("app/w".into(), 1))]))
}

/// A put after `count` comparisons that hold for every value.
fn write_after(count: usize) -> pb::TxnRequest {
    let pb::RangeRequest { key, range_end, .. } = all_keys();
    let (target, result) = (CompareTarget::Value.into(), CompareResult::NotEqual.into());
    let compare = pb::Compare { key, range_end, target, result, target_union: None };
    pb::TxnRequest { compare: vec![compare; count], ..write_with(0, &all_keys()) }
}

fn with_token<T>(message: T, token: &str) -> tonic::Request<T> {
    let mut request = tonic::Request::new(message);
    request.metadata_mut().insert("token", token.parse().unwrap());
    request
}

/// Puts and renews a lease until the receiver that it sends to `begin` is dropped. Returns the
/// longest wait.
async fn second_client(
    url: String,
    token: &str,
    begin: oneshot::Sender<oneshot::Receiver<()>>,
) -> Result<Duration, Status> {
    let channel = Channel::from_shared(url).unwrap().connect_lazy();
    let (mut kv, mut leases) = (KvClient::new(channel.clone()), LeaseClient::new(channel));
    let grant = with_token(pb::LeaseGrantRequest { id: 0, ttl: 600 }, token);
    let id = leases.lease_grant(grant).await?.into_inner().id;
    let (is_running, running) = oneshot::channel();
    begin.send(running).unwrap();
    let mut longest = Duration::ZERO;
    loop {
        let began = Instant::now();
        kv.put(with_token(put("app/second".into(), 1), token)).await?;
        let put_took = began.elapsed();
        let renewal = with_token(stream::iter([pb::LeaseKeepAliveRequest { id }]), token);
        let renewed = leases.lease_keep_alive(renewal).await?.into_inner().message().await?;
        assert_eq!(renewed.map(|renewed| renewed.ttl), Some(600));
        longest = longest.max(put_took).max(began.elapsed() - put_took);
        if is_running.is_closed() {
            return Ok(longest);
        }
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

impl Attacked {
    /// Starts a cluster of `program`, and stores the data.
    pub(crate) async fn start(program: &Path, megabytes: usize) -> Self {
        let members =
            Member::cluster(program, &testkit::free_ports(6), &["--auth-token-ttl=9999"]).await;
        let token = members[0].enable_users().await;
        let channel = members[0].channel().await;
        let this = Self { members, megabytes, token, channel };
        this.fill().await;
        this
    }

    /// Stores the data.
    pub(crate) async fn fill(&self) {
        for n in 0..self.megabytes {
            let large = put(format!("app/d/large/{n}"), 990_000);
            self.kv().put(self.request(large)).await.expect("a large put");
            for part in 0..SMALL_KEYS_PER_MEGABYTE / 128 {
                let small = (0..128).map(|m| put(format!("app/d/small/{n}/{part}/{m}"), 8));
                self.kv().txn(self.request(txn(small.map(Op::RequestPut)))).await.expect("puts");
            }
        }
    }

    fn key_count(&self) -> usize {
        self.megabytes * (1 + SMALL_KEYS_PER_MEGABYTE)
    }

    fn request<T>(&self, message: T) -> tonic::Request<T> {
        with_token(message, &self.token)
    }

    fn kv(&self) -> KvClient<Channel> {
        KvClient::new(self.channel.clone()).max_decoding_message_size(usize::MAX)
    }

    /// Opens a stream with these watches, and waits until the first one is created.
    async fn watch(
        &self,
        all: Vec<pb::WatchCreateRequest>,
    ) -> Result<Streaming<pb::WatchResponse>, Status> {
        let request =
            |it| pb::WatchRequest { request_union: Some(RequestUnion::CreateRequest(it)) };
        let requests = stream::iter(all).map(request).chain(stream::pending());
        let mut client =
            WatchClient::new(self.channel.clone()).max_decoding_message_size(usize::MAX);
        let mut responses = client.watch(self.request(requests)).await?.into_inner();
        responses.message().await?;
        Ok(responses)
    }

    async fn post(&self, path: &str, body: &str) -> Result<(), Status> {
        let call = self.members[0].call("POST", path).header("authorization", &self.token);
        let mut reply = call.send(body).await;
        if reply.status != 200 {
            return Err(Status::unknown(reply.text().await));
        }
        assert!(reply.bytes().await > 0);
        Ok(())
    }

    async fn send(&self, worst: Worst) -> Result<(), Status> {
        let run = async |txn| self.kv().txn(self.request(txn)).await.map(drop);
        let list = async |request| self.kv().range(self.request(request)).await;
        match worst {
            Worst::Lists => {
                for listed in try_join_all([(); 4].map(|()| list(all_keys()))).await? {
                    assert_eq!(listed.get_ref().kvs.len(), self.key_count());
                }
            }
            Worst::SortedByValue => {
                let (sort_target, sort_order) =
                    (SortTarget::Value.into(), SortOrder::Descend.into());
                list(pb::RangeRequest { sort_target, sort_order, limit: 1, ..all_keys() }).await?;
            }
            Worst::CountsInOneTxn => {
                let count = pb::RangeRequest { count_only: true, ..all_keys() };
                run(txn(vec![Op::RequestRange(count); 128])).await?;
            }
            Worst::NamesInAWrite => {
                run(write_with(8, &pb::RangeRequest { keys_only: true, ..all_keys() })).await?;
            }
            Worst::ListsInAWrite => run(write_with(127, &all_keys())).await?,
            Worst::ComparisonOfAll => run(write_after(1)).await?,
            Worst::ComparisonsOfAll => run(write_after(128)).await?,
            Worst::CopiesOfValues => {
                let copy =
                    |n| pb::PutRequest { ignore_value: true, ..put(format!("app/d/large/{n}"), 0) };
                run(txn((0..self.megabytes.min(128)).map(copy).map(Op::RequestPut))).await?;
            }
            Worst::LargePuts => {
                let large = || put("app/w".into(), 1_500_000);
                let puts = (0..64).map(async |_| self.kv().put(self.request(large())).await);
                // A member may tell some of them to come back later.
                let failures = join_all(puts).await.into_iter().filter_map(Result::err);
                { failures }
                    .find(|it| !it.message().ends_with("too many requests"))
                    .map_or(Ok(()), Err)?;
            }
            Worst::OldWatches => self.resume_watches().await?,
            Worst::Probes => {
                for path in ["/livez", "/readyz", "/health", "/metrics"].repeat(25) {
                    self.members[0].call("GET", path).send("").await.text().await;
                }
            }
            Worst::JsonValues => {
                let compares = [r#"{"key":""}"#].repeat(370_000).join(",");
                self.post("/v3/kv/txn", &format!(r#"{{"compare":[{compares}]}}"#)).await?;
            }
            Worst::JsonList => {
                let limit = self.megabytes.min(120);
                let body = format!(r#"{{"key":<app/d/>,"range_end":<app/d0>,"limit":{limit}}}"#);
                self.post("/v3/kv/range", &body).await?;
            }
            Worst::DeletionOfAll => self.delete_all().await?,
        }
        Ok(())
    }

    async fn resume_watches(&self) -> Result<(), Status> {
        let count = self.megabytes.min(200);
        let quiet = |n: usize| pb::WatchCreateRequest {
            key: format!("app/q/{n}/").into(),
            range_end: "app/r".into(),
            start_revision: 1,
            ..Default::default()
        };
        // Each watch gets this key after all older revisions.
        self.kv().put(self.request(put("app/q/last".into(), 1))).await?;
        let mut responses = self.watch((0..count).map(quiet).collect()).await?;
        let mut caught_up = std::collections::BTreeSet::new();
        while caught_up.len() < count {
            let response = responses.message().await?.expect("the stream stays open");
            assert!(!response.canceled, "{response:?}");
            caught_up.extend(response.events.first().map(|_| response.watch_id));
        }
        Ok(())
    }

    async fn delete_all(&self) -> Result<(), Status> {
        let pb::RangeRequest { key, range_end, .. } = all_keys();
        let (first, end): (Bytes, Bytes) = (key.clone(), range_end.clone());
        let watch = pb::WatchCreateRequest {
            key: first,
            range_end: end,
            prev_kv: true,
            ..Default::default()
        };
        let watches = try_join_all([(); 3].map(|()| self.watch(vec![watch.clone()]))).await?;
        let watched = try_join_all(watches.into_iter().map(async |mut responses| {
            let events = responses.message().await?.expect("the stream stays open").events;
            Ok::<_, Status>(events.iter().filter(|event| event.prev_kv.is_some()).count())
        }));
        let (mut kv, delete) =
            (self.kv(), pb::DeleteRangeRequest { key, range_end, prev_kv: true });
        let (deleted, watched) = tokio::try_join!(kv.delete_range(self.request(delete)), watched)?;
        assert_eq!(deleted.get_ref().prev_kvs.len(), self.key_count());
        assert_eq!(watched, [self.key_count(); 3]);
        Ok(())
    }

    /// Sends a request beside the second client. Returns its result, and that client's longest wait.
    pub(crate) async fn suffer(
        &self,
        worst: Worst,
    ) -> (Result<(), Status>, Result<Duration, Status>) {
        let (url, token) = (format!("http://{}", self.members[0].address), self.token.clone());
        let (begin, begun) = oneshot::channel();
        // On this thread, the decoding of a large response would count as a wait.
        let second = tokio::task::spawn_blocking(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
            runtime.unwrap().block_on(second_client(url, &token, begin))
        });
        let running = begun.await;
        let result = tokio::time::timeout(REQUEST_TIMEOUT, Box::pin(self.send(worst))).await;
        let result = result.unwrap_or_else(|_| Err(Status::deadline_exceeded("no answer")));
        drop(running);
        (result, second.await.unwrap())
    }

    /// Like [`Self::suffer`], and checks the results. Returns the longest wait.
    pub(crate) async fn check(&mut self, (worst, refusal): (Worst, Option<&str>)) -> Duration {
        let (result, waited) = self.suffer(worst).await;
        assert!(self.members.iter_mut().all(|member| member.process.is_running()), "{worst:?}");
        match (result, refusal) {
            (Ok(()), None) => {}
            (Err(status), Some(text)) if status.message().contains(text) => {}
            (result, _) => panic!("{worst:?}: {result:?}"),
        }
        waited.unwrap_or_else(|status| panic!("the second client, beside {worst:?}: {status}"))
    }
}

#[tokio::test]
async fn no_request_ends_a_member_or_shuts_a_second_client_out() {
    let mut cluster = Attacked::start(testkit::raft_node().as_ref(), 18).await;
    // The puts need time by their number, whatever the size of the data.
    for row in TABLE.into_iter().filter(|(worst, _)| *worst != Worst::LargePuts) {
        cluster.check(row).await;
    }
}
