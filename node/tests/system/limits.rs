//! A request or a crowd of connections beyond a limit is refused or waits. The member goes on.

use std::io::Write as _;
use std::net::TcpStream;
use std::process::Command;

use etcd_api::etcdserverpb::auth_client::AuthClient;
use etcd_api::etcdserverpb::kv_client::KvClient;
use etcd_api::etcdserverpb::{AuthRoleAddRequest, PutRequest};
use node_service::config::MAX_COMMAND_BYTES;
use testkit::{ClusterSpec, Member};

use super::member::{short_log_cluster, start_alone};
use super::tools::{raft_ctl, restore_alone, succeed};

fn put_of(bytes: usize) -> PutRequest {
    PutRequest { key: "large".into(), value: vec![7; bytes].into(), ..PutRequest::default() }
}

#[tokio::test]
async fn the_largest_accepted_requests_are_replicated_saved_and_restored() {
    let (spec, folder) = (short_log_cluster(3), tempfile::tempdir().unwrap());
    let path = |name: &str| folder.path().join(name);
    let flags = ["--max-request-bytes=33554432", "--election-timeout=10000"];
    let start = |n: usize| spec.start_with(n, &path(&n.to_string()), &flags);
    let mut members = [0, 1, 2].map(start);
    members[0].put("small", "x".into()).await;
    members[2].crash();
    let largest = MAX_COMMAND_BYTES - 16;
    // One of the two members forwards the request.
    for member in &members[..2] {
        let mut client = KvClient::new(member.channel().await);
        let refused = client.put(put_of(MAX_COMMAND_BYTES)).await.expect_err("no frame holds it");
        assert_eq!(refused.message(), "etcdserver: request is too large");
        member.put("large", vec![7; largest]).await;
    }
    let mut auth = AuthClient::new(members[0].channel().await);
    let role = |bytes| AuthRoleAddRequest { name: "r".repeat(bytes) };
    let refused = auth.role_add(role(32_769)).await.expect_err("no snapshot holds it");
    assert!(refused.message().contains("more than 32,768 bytes"), "{refused}");
    auth.role_add(role(32_768)).await.expect("the longest name");
    for _ in 0..20 {
        members[0].put("small", "y".into()).await;
    }

    members[2] = start(2);
    assert_eq!(members[2].read("small").await, b"y");
    succeed(
        raft_ctl()
            .args(["--endpoints", spec.client_address(2), "snapshot", "save"])
            .arg(path("saved")),
    );
    drop(members);
    succeed(&mut restore_alone(&path("saved"), &path("restored"), &spec));
    let restored = spec.first(1).start(0, &path("restored"));
    restored.read("small").await;
    let get = [
        "--endpoints",
        spec.client_address(0),
        "--command-timeout=60s",
        "get",
        "large",
        "--print-value-only",
    ];
    assert_eq!(succeed(raft_ctl().args(get)).0.len(), largest + 1);
}

#[tokio::test]
async fn idle_connections_leave_files_for_the_log() {
    let (spec, folder) = (ClusterSpec::unnamed(), tempfile::tempdir().unwrap());
    let mut command = Command::new("bash");
    command.args([
        "-ec",
        r#"ulimit -Sn 40; ulimit -Hn 256; exec "$@""#,
        "-",
        &testkit::raft_node(),
    ]);
    command.args(spec.flags_with_list(0, &[]));
    command.current_dir(folder.path());
    let member = Member::start(command);
    member.put("small", "x".into()).await;
    let mut old_client = KvClient::new(member.channel().await);
    old_client.put(put_of(1)).await.unwrap();

    let crowd = [spec.client_address(0), spec.peer_address(0)].repeat(300);
    let idle: Vec<_> = crowd.into_iter().map(|port| TcpStream::connect(port).unwrap()).collect();
    member.process.wait_for_output("too many open files: new connections wait");
    let mut check = TcpStream::connect(spec.client_address(0)).unwrap();
    check.set_read_timeout(Some(testkit::TIMEOUT)).unwrap();
    check.write_all(b"GET /health HTTP/1.0\r\n\r\n").unwrap();
    let health = std::io::read_to_string(check).unwrap();
    assert!(health.contains(r#""health":"true""#), "{health}");
    // The log needs new files for this.
    for _ in 0..70 {
        old_client.put(put_of(1 << 20)).await.expect("the old client is served");
    }
    drop(idle);
    member.put("small", "a new client".into()).await;
}

/// With the allocator's default, a member with `ulimit -d` of 1 GiB had no room for a thread.
#[cfg(target_os = "linux")]
#[tokio::test]
async fn an_empty_member_reserves_little_memory() {
    let folder = tempfile::tempdir().unwrap();
    let member = start_alone(folder.path());
    member.put("key", vec![]).await;
    let status = std::fs::read_to_string(format!("/proc/{}/status", member.process.id())).unwrap();
    let line = status.lines().find_map(|line| line.strip_prefix("VmData:")).unwrap();
    assert!(line.split_whitespace().next().unwrap().parse::<u64>().unwrap() < 1 << 20, "{line}");
}
