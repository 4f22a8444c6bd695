//! Tests that this version can use data directories of the released version.

use std::process::{Command, Stdio};

use etcd_api::etcdserverpb::kv_client::KvClient;
use etcd_api::etcdserverpb::lease_client::LeaseClient;
use etcd_api::etcdserverpb::{LeaseTimeToLiveRequest, RangeRequest};
use tonic::Code;

use super::member::{Member, Urls};

/// Data directories of three members, written by commit 50e6699, as a tar archive under brotli.
/// `n0` was stopped cleanly; `n1` and `n2` were killed.
const DATA: &[u8] = include_bytes!("released_data/data-of-50e6699.tar.br");

/// Client port and peer port of each member. The data contains URLs with these ports.
const PORTS: [[u16; 2]; 3] = [[26790, 26791], [26792, 26793], [26794, 26795]];

const LEASE: i64 = 0x3c5b_3004_3d87_b4df;

fn extract(to: &std::path::Path) {
    let mut tar = Command::new("tar");
    let mut tar = tar.arg("-xC").arg(to).stdin(Stdio::piped()).spawn().expect("tar starts");
    let mut input = tar.stdin.take().expect("its input is a pipe");
    let mut data = brotli::Decompressor::new(DATA, 4096);
    std::io::copy(&mut data, &mut input).expect("the archive is read");
    drop(input);
    assert!(tar.wait().expect("tar ends").success());
}

#[tokio::test]
async fn a_cluster_continues_with_data_of_the_released_version() {
    let folder = tempfile::tempdir().expect("a directory");
    extract(folder.path());
    let urls = Urls::at(&PORTS);
    let start = |n: usize| urls.start(n, &folder.path().join(format!("n{n}")));
    let members: Vec<Member> = (0..3).map(start).collect();

    let everything = || RangeRequest {
        key: vec![0].into(),
        range_end: vec![0].into(),
        ..RangeRequest::default()
    };
    for member in &members {
        let mut client = KvClient::new(member.channel().await);
        // The first reads can time out until there is a leader.
        let answer = loop {
            match client.range(everything()).await {
                Ok(answer) => break answer.into_inner(),
                Err(error) => assert_eq!(error.code(), Code::Unavailable, "{error}"),
            }
        };
        // These numbers belong to the data in the archive.
        assert_eq!(answer.header.expect("a header").revision, 3004);
        assert_eq!(answer.count, 1_600);
        let old = |revision| RangeRequest { revision, ..everything() };
        client.range(old(2000)).await.expect("the compact revision is still there");
        let compacted = client.range(old(1999)).await.expect_err("it was compacted");
        assert!(compacted.message().contains("has been compacted"), "{compacted}");
    }
    let mut leases = LeaseClient::new(members[1].channel().await);
    let request = LeaseTimeToLiveRequest { id: LEASE, keys: true };
    let lease = leases.lease_time_to_live(request).await.expect("an answer").into_inner();
    assert!(lease.ttl > 0, "{lease:?}");
    assert_eq!(lease.keys.len(), 1);
    members[2].put("key", "new".into()).await;
    assert_eq!(members[0].get("key").await.expect("an answer"), b"new");
}
