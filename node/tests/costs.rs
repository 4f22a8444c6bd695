//! Limits the cost of a call and of a key by counting allocations and copies in a whole member.
//!
//! The allocator belongs to the process, so this program has only one test.

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use etcd_api::etcdserverpb::{
    Compare, PutRequest, RangeRequest, RequestOp, TxnRequest, WatchCreateRequest, WatchRequest,
    kv_client::KvClient, request_op::Request, watch_client::WatchClient,
    watch_request::RequestUnion,
};
use futures_util::{StreamExt as _, stream};
use node::host::Host;
use node::server::Server;
use node_core::kv::{Op, Store};
use node_core::training::ActiveBug;
use node_service::config::{Config, Invocation};
use testkit::ClusterSpec;
use tonic::transport::Endpoint;

/// Allocations of all threads except that of the client.
static ALLOCATIONS: AtomicUsize = AtomicUsize::new(0);
/// Size of all live allocations.
static BYTES: AtomicUsize = AtomicUsize::new(0);

/// Bytes of large values that all threads except that of the client have copied.
static COPIED_BYTES: AtomicUsize = AtomicUsize::new(0);

/// Size and content of a large value.
const LARGE_BYTES: usize = 20_000;
const LARGE_CONTENT: u8 = 0xa7;

thread_local!(static IS_CLIENT: Cell<bool> = const { Cell::new(false) });

struct Counting;

#[global_allocator]
static ALLOCATOR: Counting = Counting;

#[expect(unsafe_code, reason = "each call goes unchanged to the system's allocator")]
unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        ALLOCATIONS.fetch_add(usize::from(!IS_CLIENT.get()), Relaxed);
        BYTES.fetch_add(layout.size(), Relaxed);
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, pointer: *mut u8, layout: Layout) {
        BYTES.fetch_sub(layout.size(), Relaxed);
        unsafe { System.dealloc(pointer, layout) }
    }
}

/// Replaces glibc's functions that copy memory, to count the copies of large values.
#[cfg(all(target_os = "linux", target_env = "gnu"))]
#[expect(unsafe_code, reason = "each call goes unchanged to glibc, and only its source is read")]
mod copies {
    use std::ffi::c_void;

    use super::{COPIED_BYTES, IS_CLIENT, LARGE_CONTENT, Relaxed};

    unsafe extern "C" {
        /// glibc's `memmove` under another name. `room` is the size of the destination.
        fn __memmove_chk(
            to: *mut c_void,
            from: *const c_void,
            bytes: usize,
            room: usize,
        ) -> *mut c_void;
    }

    #[unsafe(no_mangle)]
    unsafe extern "C" fn memmove(
        to: *mut c_void,
        from: *const c_void,
        bytes: usize,
    ) -> *mut c_void {
        let has_content =
            |at: usize| unsafe { from.cast::<u8>().add(at).read_volatile() } == LARGE_CONTENT;
        if bytes >= 1_000 && has_content(bytes / 2) && has_content(bytes / 3) && !IS_CLIENT.get() {
            COPIED_BYTES.fetch_add(bytes, Relaxed);
        }
        unsafe { __memmove_chk(to, from, bytes, bytes) }
    }

    #[unsafe(no_mangle)]
    unsafe extern "C" fn memcpy(to: *mut c_void, from: *const c_void, bytes: usize) -> *mut c_void {
        unsafe { memmove(to, from, bytes) }
    }
}

fn put(key: String) -> PutRequest {
    PutRequest { key: key.into(), value: vec![0; 256].into(), ..PutRequest::default() }
}

/// Memory of the store for one more key of 24 bytes, when its caches are full.
fn bytes_per_key() -> usize {
    const KEYS: usize = 50_000;
    let mut store = Store::default();
    let [before, after] = [0, KEYS].map(|first| {
        for number in first..first + KEYS {
            let key = format!("{:024}", number * 7_919 % 100_003);
            store.apply(&Op::Put(put(key))).unwrap();
            store.take_changes();
            store.mark_flushed(store.rows_end());
        }
        BYTES.load(Relaxed)
    });
    (after - before) / KEYS
}

/// The lowest count of many calls. Ticks and flushes add to some of them. A large transaction reaches
/// its lowest count in only a few calls of a hundred.
async fn lowest(counter: &AtomicUsize, mut call: impl AsyncFnMut()) -> usize {
    let mut lowest = usize::MAX;
    for _ in 0..1_000 {
        let before = counter.load(Relaxed);
        call().await;
        lowest = lowest.min(counter.load(Relaxed) - before);
    }
    lowest
}

async fn allocations(call: impl AsyncFnMut()) -> usize {
    lowest(&ALLOCATIONS, call).await
}

/// Allocations and copied bytes for a transaction of 20 kB with one watcher, as Kubernetes makes it.
async fn costs_of_large_transaction(url: String) -> [usize; 2] {
    let channel = Endpoint::from_shared(url).unwrap().connect().await.unwrap();
    let create = WatchCreateRequest { key: "large".into(), ..WatchCreateRequest::default() };
    let request = WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
    let requests = stream::iter([request]).chain(stream::pending());
    let mut responses =
        WatchClient::new(channel.clone()).watch(requests).await.unwrap().into_inner();
    assert!(responses.message().await.unwrap().unwrap().created);
    let value = vec![LARGE_CONTENT; LARGE_BYTES].into();
    let write =
        Request::RequestPut(PutRequest { key: "large".into(), value, ..PutRequest::default() });
    let transaction = TxnRequest {
        compare: vec![Compare { key: "absent".into(), ..Compare::default() }],
        success: vec![RequestOp { request: Some(write) }],
        failure: Vec::new(),
    };
    let mut kv = KvClient::new(channel);
    let mut call = async || {
        assert!(kv.txn(transaction.clone()).await.unwrap().into_inner().succeeded);
        assert_eq!(responses.message().await.unwrap().unwrap().events.len(), 1);
    };
    [allocations(&mut call).await, lowest(&COPIED_BYTES, &mut call).await]
}

/// Allocations for one put, for one linearizable read, and for one event among a hundred.
async fn allocations_of_calls(url: String) -> [usize; 3] {
    const WATCHERS: usize = 100;
    let channel = Endpoint::from_shared(url).unwrap().connect().await.unwrap();
    let mut kv = KvClient::new(channel.clone());
    let puts = allocations(async || _ = kv.put(put("key".into())).await.unwrap()).await;
    let range = RangeRequest { key: "key".into(), ..RangeRequest::default() };
    let reads = allocations(async || _ = kv.range(range.clone()).await.unwrap()).await;
    let create = WatchCreateRequest { key: "key".into(), ..WatchCreateRequest::default() };
    let request = WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
    let requests = stream::repeat(request).take(WATCHERS).chain(stream::pending());
    let mut responses = WatchClient::new(channel).watch(requests).await.unwrap().into_inner();
    let mut receive = async |events: usize| {
        for _ in 0..WATCHERS {
            assert_eq!(responses.message().await.unwrap().unwrap().events.len(), events);
        }
    };
    receive(0).await;
    let watched = allocations(async || {
        kv.put(put("key".into())).await.unwrap();
        receive(1).await;
    });
    [puts, reads, (watched.await - puts).div_ceil(WATCHERS)]
}

#[test]
fn calls_and_keys_stay_within_their_budgets() {
    IS_CLIENT.set(true);
    let key = bytes_per_key();
    let folder = tempfile::tempdir().unwrap();
    let spec = ClusterSpec::unnamed();
    let client = spec.client_url(0).to_owned();
    let mut flags = spec.flags(0);
    flags.push(format!("--data-dir={}", folder.path().display()));
    let Ok(Invocation::Run(config)) = Config::read(flags, [("", ""); 0]) else {
        panic!("the flags are valid");
    };
    let member = tokio::runtime::Runtime::new().unwrap();
    let server = member.block_on(Server::start(*config, ActiveBug::default(), Host::default()));
    let server = server.unwrap();
    let clients = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let [put, read, event] = clients.block_on(allocations_of_calls(client.clone()));
    let [transaction, copied] = clients.block_on(costs_of_large_transaction(client));
    drop(clients);
    member.block_on(server.run(async {})).unwrap();

    let mut costs = vec![
        ("key", key, 175),
        ("put", put, 44),
        ("read", read, 26),
        ("event", event, 2),
        ("large transaction", transaction, 64),
    ];
    if cfg!(all(target_os = "linux", target_env = "gnu")) {
        costs.push(("its copied bytes", copied, 7 * LARGE_BYTES));
    }
    println!("cost and budget: {costs:?}");
    assert!(costs.iter().all(|(_, cost, budget)| (1..=*budget).contains(cost)));
}
