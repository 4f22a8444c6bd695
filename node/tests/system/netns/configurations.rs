//! Starts each script in `configurations/` with `raft-node` and with etcd, and compares what a client
//! and an operator can observe.
//!
//! The scripts use default ports and wildcard addresses. So for each script this test starts itself
//! again in a new network namespace, which has no connection to the machine's network.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use etcd_api::etcdserverpb::cluster_client::ClusterClient;
use etcd_api::etcdserverpb::kv_client::KvClient;
use etcd_api::etcdserverpb::lease_client::LeaseClient;
use etcd_api::etcdserverpb::{
    Compare, LeaseGrantRequest, MemberListRequest, MemberListResponse, TxnRequest,
};
use node_tls::TlsOptions;
use testkit::{Certificates, Process, Programs, eventually, in_time};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tonic::transport::Channel;

use crate::secured::{connect, put, put_over};

const THIS_TEST: &str =
    "netns::configurations::with_etcd::ordinary_configurations_start_as_on_etcd";

/// Variable with the path of the script. It is set only inside of a namespace.
const SCRIPT: &str = "RAFTLAB_SCRIPT_IN_NAMESPACE";

/// Gives the namespace the address 10.0.0.1 and a default route, and then runs the arguments.
const NETWORK: &str = "ip link set lo up && ip address add 10.0.0.1/32 dev lo && \
                       ip route add default dev lo src 10.0.0.1 && exec \"$@\"";

/// Additional pause between looks at the sockets. Each look makes the kernel scan all its
/// connections.
const SCAN_PAUSE: Duration = Duration::from_millis(200);

/// Number of scripts that run at the same time. They mostly wait for elections.
const PARALLEL_SCRIPTS: usize = 4;

/// Returns the flags with which `unshare` creates a network namespace. The namespace for
/// processes ends all members if the test is interrupted.
fn namespace_flags() -> &'static [&'static str] {
    const FLAGS: &[&str] = &["--map-root-user", "--net", "--pid", "--kill-child"];
    let works = |flags: &&[&str]| {
        Command::new("unshare").args(*flags).arg("true").output().is_ok_and(|o| o.status.success())
    };
    let found = [&FLAGS[1..], FLAGS].into_iter().find(works);
    found.expect("this test needs the permission to create a network namespace (unshare --net)")
}

fn scripts() -> Vec<PathBuf> {
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/system/netns/configurations");
    let mut scripts: Vec<_> = fs::read_dir(folder).unwrap().map(|e| e.unwrap().path()).collect();
    scripts.retain(|path| path.extension().is_some_and(|ending| ending == "sh"));
    assert!(scripts.iter().all(|script| comment(script, "Source").is_some()));
    assert!(scripts.iter().filter(|script| comment(script, "Refused").is_none()).count() >= 40);
    let chosen = std::env::var("RAFTLAB_CONFIGURATION").unwrap_or_default();
    scripts.retain(|path| path.file_name().unwrap().to_string_lossy().contains(&chosen));
    assert!(!scripts.is_empty(), "no script has {chosen} in its name");
    scripts
}

/// Returns the text of the comment `# NAME: text` in a script.
fn comment(script: &Path, name: &str) -> Option<String> {
    let text = fs::read_to_string(script).unwrap();
    text.lines().find_map(|line| Some(line.strip_prefix(&format!("# {name}: "))?.to_owned()))
}

/// Runs one script with both programs, inside of its namespace.
async fn compare(script: &Path) {
    let certificates = Certificates::generate();
    let ours = observe(script, Path::new(&testkit::raft_node()), &certificates).await;
    match (comment(script, "Refused"), &ours) {
        (Some(text), Err(output)) => assert!(output.contains(&text), "{output}"),
        (None, Ok(_)) => {}
        _ => panic!("raft-node: {ours:#?}"),
    }
    let Some(etcd) = std::env::var_os("ETCD") else { return };
    match (ours, observe(script, Path::new(&etcd), &certificates).await) {
        (Ok(ours), Ok(theirs)) => {
            let only_ours: Vec<_> = ours.difference(&theirs).collect();
            let only_theirs: Vec<_> = theirs.difference(&ours).collect();
            assert!(ours == theirs, "only raft-node: {only_ours:#?}\nonly etcd: {only_theirs:#?}");
        }
        (Err(_), Err(_)) => {}
        (ours, theirs) => panic!("raft-node: {ours:#?}\netcd: {theirs:#?}"),
    }
}

/// Runs a script. Returns the observed facts, or the output of a program that refuses to start.
async fn observe(
    script: &Path,
    program: &Path,
    certificates: &Certificates,
) -> Result<BTreeSet<String>, String> {
    eventually("the ports to be free", async || listeners().is_empty()).await;
    let folder = tempfile::tempdir().unwrap();
    let dir = folder.path();
    std::os::unix::fs::symlink(certificates.folder(), dir.join("pki")).unwrap();
    let output = |name| File::options().create(true).append(true).open(dir.join(name)).unwrap();
    let mut command = Command::new("sh");
    command.arg(script).current_dir(dir).env_clear().env("ETCD", program);
    command.env("PATH", std::env::var_os("PATH").unwrap_or_default());
    command.stdin(Stdio::null()).stdout(output("stdout")).stderr(output("stderr"));
    let mut running = Process::spawn_group(&mut command);
    let clients = clients(certificates);
    let stderr = || fs::read_to_string(dir.join("stderr")).unwrap();
    let what = format!("{} to serve", program.display());
    let started = eventually(&what, async || {
        tokio::time::sleep(SCAN_PAUSE).await;
        if running.is_running() {
            ready_member(&clients).await.map(Some).ok_or_else(stderr)
        } else {
            Ok(None)
        }
    });
    let Some((channel, members)) = started.await else {
        assert!(!running.wait_for_exit().success(), "it has ended without an error: {}", stderr());
        return Err(stderr());
    };
    let mut facts = BTreeSet::from([format!("cluster {:x}", members.header.unwrap().cluster_id)]);
    facts.extend(members.members.iter().map(|member| format!("{member:?}")));
    let probes = async { [limits(channel, script).await, ports(&clients).await].concat() };
    facts.extend(in_time("the end of all calls", Box::pin(probes)).await);
    add_files(dir, dir, &mut facts);
    Ok(facts)
}

/// A kind of client: its name, its scheme and its certificates.
type Client = (&'static str, &'static str, TlsOptions);

fn clients(certificates: &Certificates) -> [Client; 3] {
    let anonymous = TlsOptions { insecure_skip_tls_verify: true, ..TlsOptions::default() };
    let known = TlsOptions {
        cert: Some(certificates.path("root.pem").into()),
        key: Some(certificates.path("root-key.pem").into()),
        ..anonymous.clone()
    };
    [
        ("plaintext", "http", TlsOptions::default()),
        ("TLS with a certificate", "https", known),
        ("TLS without a certificate", "https", anonymous),
    ]
}

/// Returns the listening sockets of this namespace. Go binds 0.0.0.0 as `::`, and `localhost` only
/// as 127.0.0.1; so both wildcards become 0.0.0.0, and both loopback addresses 127.0.0.1.
fn listeners() -> BTreeSet<SocketAddr> {
    let table = |name| fs::read_to_string(format!("/proc/self/net/{name}")).unwrap_or_default();
    let listener = |line: &str| {
        let [_, local, _, "0A", ..] = line.split_whitespace().collect::<Vec<_>>()[..] else {
            return None;
        };
        let (address, port) = local.split_once(':')?;
        let number = u32::from_str_radix(&address[address.len() - 8..], 16).ok()?;
        let address = Ipv4Addr::from(number.to_ne_bytes());
        let address = if address.to_bits() == 1 { Ipv4Addr::LOCALHOST } else { address };
        Some(SocketAddr::from((address, u16::from_str_radix(port, 16).ok()?)))
    };
    (table("tcp") + &table("tcp6")).lines().filter_map(listener).collect()
}

/// Returns the addresses at which clients can call.
fn client_addresses(listeners: BTreeSet<SocketAddr>) -> Vec<SocketAddr> {
    let reachable = |address: SocketAddr| match address.ip() {
        IpAddr::V4(Ipv4Addr::UNSPECIFIED) => (Ipv4Addr::LOCALHOST, address.port()).into(),
        _ => address,
    };
    listeners.into_iter().filter(|address| address.port() % 1000 != 380).map(reachable).collect()
}

/// Returns a connection and the member list, if all members have published their URLs.
async fn ready_member(clients: &[Client]) -> Option<(Channel, MemberListResponse)> {
    for address in client_addresses(listeners()) {
        for (_, scheme, options) in clients {
            let Ok(channel) = connect(&format!("{scheme}://{address}"), options).await else {
                continue;
            };
            let mut cluster = ClusterClient::new(channel.clone());
            let Ok(list) = cluster.member_list(MemberListRequest::default()).await else {
                continue;
            };
            let list = list.into_inner();
            let is_ready = list.members.iter().all(|member| !member.client_urls.is_empty());
            return is_ready.then_some((channel, list));
        }
    }
    None
}

/// Repeats a call while it fails because of an election or a slow machine.
async fn settled<T, E: ToString>(mut call: impl AsyncFnMut() -> Result<T, E>) -> Result<T, E> {
    let is_temporary = |why: &str| why.contains("timed out") || why.contains("leader");
    eventually("a leader", async || match call().await {
        Err(error) if is_temporary(&error.to_string()) => Err(error.to_string()),
        result => Ok(result),
    })
    .await
}

/// Observes the limits of requests, and the election timeout by the shortest lease.
async fn limits(channel: Channel, script: &Path) -> Vec<String> {
    let lease = LeaseGrantRequest { ttl: 1, ..LeaseGrantRequest::default() };
    let mut leases = LeaseClient::new(channel.clone());
    let lease = settled(async || leases.lease_grant(lease).await).await.expect("a lease");
    let compare = vec![Compare { key: "key".into(), ..Compare::default() }; 129];
    let long = TxnRequest { compare, ..TxnRequest::default() };
    let long = settled(async || KvClient::new(channel.clone()).txn(long.clone()).await).await;
    // A large value is slow in a debug build, so it is sent only where a script changes the limit.
    let text = fs::read_to_string(script).unwrap().to_lowercase().replace('_', "-");
    let bytes = if text.contains("max-request-bytes") { 1_600_000 } else { 1 };
    let written = settled(async || put_over(channel.clone(), "large", vec![0; bytes]).await).await;
    vec![
        format!("shortest lease: {} s", lease.get_ref().ttl),
        format!("accepts 129 comparisons: {}", long.is_ok()),
        format!("accepts {bytes} bytes: {}", written.is_ok()),
    ]
}

/// Observes which ports are open, and which kind of client gets an answer from each.
async fn ports(clients: &[Client]) -> Vec<String> {
    let listeners = listeners();
    let mut facts: Vec<_> = listeners.iter().map(|at| format!("listens on {at}")).collect();
    for address in client_addresses(listeners) {
        for client @ (name, scheme, options) in clients {
            let url = format!("{scheme}://{address}");
            if settled(async || put(&url, options, "key").await).await.is_ok() {
                facts.push(format!("{address}, {name}: accepts a put"));
            }
            let metrics = metrics(address, client).await.unwrap_or_default();
            let quota = metrics.lines().find_map(|line| {
                line.strip_prefix("etcd_server_quota_backend_bytes ")?.parse::<f64>().ok()
            });
            if let Some(quota) = quota {
                let is_extensive = metrics.contains("grpc_server_handling_seconds_bucket");
                facts.push(format!("{address}, {name}: quota {quota}, extensive {is_extensive}"));
            }
        }
    }
    facts
}

/// Returns the response to `GET /metrics`; `None` if there is no connection.
async fn metrics(address: SocketAddr, (_, scheme, options): &Client) -> Option<String> {
    async fn get(mut stream: impl AsyncRead + AsyncWrite + Unpin) -> Option<String> {
        stream.write_all(b"GET /metrics HTTP/1.0\r\nHost: localhost\r\n\r\n").await.ok()?;
        let mut response = Vec::new();
        // A server may close the connection without ending TLS.
        stream.read_to_end(&mut response).await.ok();
        String::from_utf8(response).ok()
    }
    let stream = TcpStream::connect(address).await.ok()?;
    if *scheme == "http" {
        return get(stream).await;
    }
    let connector = TlsConnector::from(std::sync::Arc::new(options.client_config().unwrap()));
    get(connector.connect(address.ip().into(), stream).await.ok()?).await
}

/// Observes where the data is, and which files and streams have JSON lines of the level `info`.
fn add_files(root: &Path, dir: &Path, facts: &mut BTreeSet<String>) {
    for entry in fs::read_dir(dir).unwrap().map(Result::unwrap) {
        let path = entry.path();
        let shown = path.strip_prefix(root).unwrap().display();
        if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
            if path.ends_with("member") || path.ends_with("wal") {
                facts.insert(format!("has the directory {shown}"));
            }
            add_files(root, &path, facts);
        } else if dir == root && std::env::var_os("COMPARE_LOGS").is_some() {
            let text = fs::read_to_string(&path).unwrap_or_default();
            let mut lines = text.lines().flat_map(serde_json::from_str::<serde_json::Value>);
            if lines.any(|line| {
                line["level"] == "info" && line["msg"] == "ready to serve client requests"
            }) {
                facts.insert(format!("logs JSON to {shown}"));
            }
        }
    }
}

/// The test needs etcd.
mod with_etcd {
    use super::*;

    #[test]
    fn ordinary_configurations_start_as_on_etcd() {
        if let Some(script) = std::env::var_os(SCRIPT) {
            let runtime =
                tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
            return runtime.block_on(Box::pin(compare(Path::new(&script))));
        }
        let programs = Programs::find();
        let namespace_flags = namespace_flags();
        let (scripts, next) = (scripts(), AtomicUsize::new(0));
        let run_next = || {
            let script = scripts.get(next.fetch_add(1, Ordering::Relaxed))?;
            let mut command = Command::new("unshare");
            command.args(namespace_flags).args(["sh", "-c", NETWORK, "sh"]);
            command.arg(std::env::current_exe().unwrap()).args(["--exact", THIS_TEST]);
            command.env(SCRIPT, script).env("ETCD", &programs.etcd).env("RUST_BACKTRACE", "0");
            command.env("RAFTLAB_NODE", testkit::raft_node());
            let needed = comment(script, "Needs etcd").filter(|needed| !programs.is_since(needed));
            if let Some(needed) = needed {
                eprintln!("ONLY ON raft-node: {} needs etcd {needed}", script.display());
                command.env_remove("ETCD");
            }
            // Only since 3.5 etcd writes JSON by default.
            command.envs(programs.is_since("3.5").then_some(("COMPARE_LOGS", "yes")));
            let output = command.output().expect("unshare starts");
            let text =
                String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
            let has_passed = output.status.success() && text.contains(" 1 passed");
            Some((!has_passed).then(|| format!("{}:\n{text}", script.display())))
        };
        let failures: Vec<String> = std::thread::scope(|scope| {
            let run_all = || std::iter::from_fn(run_next).flatten().collect::<Vec<_>>();
            let threads: Vec<_> = (0..PARALLEL_SCRIPTS).map(|_| scope.spawn(run_all)).collect();
            threads.into_iter().flat_map(|thread| thread.join().unwrap()).collect()
        });
        assert!(failures.is_empty(), "{} differ:\n{}", failures.len(), failures.join("\n"));
        eprintln!("{} configurations, with etcd {}", scripts.len(), programs.version);
    }
}
