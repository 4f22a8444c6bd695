//! The book's new cluster with certificates and roles: callers without the right certificate get no
//! answer on the client port and the peer port, and change nothing.

use std::fs::{self, File};
use std::path::Path;
use std::process::Stdio;
use std::sync::Arc;

use etcd_api::etcdserverpb::{
    AuthRoleAddRequest, AuthUserDeleteRequest, WatchCreateRequest, WatchRequest,
    auth_client::AuthClient, watch_client::WatchClient, watch_request::RequestUnion,
};
use node::transport::handshake::{FIRST_SEQ, Hello, Purpose, encode_hello};
use node_protocol::{ClusterId, FrameHeader, FrameKind, MemberId};
use node_tls::{CertificateAuthority, CertificateSpec, TlsOptions, Validity};
use testkit::{Process, eventually, free_ports, in_time};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

use super::secured::{
    GUIDE, client, code_blocks, connect, count_keys, put, put_over, run, shell, wait_for_text,
};

/// The flag with which the book names the certificates of members.
const PEER_FLAG: &str = "--peer-cert-allowed-hostname localhost";

/// The shell that has run the book's lines, with the members that it has started.
struct BookCluster {
    _shell: Process,
    /// The digits that replace 2379 in the client ports, and 2380 in the peer ports.
    prefixes: [u16; 2],
}

/// Returns the first digits of three free ports that end with 1, 2 and 3.
fn free_prefix() -> u16 {
    loop {
        let ports = free_ports(12);
        let is_free = |prefix: &u16| (1..=3).all(|n| ports.contains(&(prefix * 10 + n)));
        if let Some(prefix) = ports.iter().map(|port| port / 10).find(is_free) {
            return prefix;
        }
    }
}

impl BookCluster {
    /// Runs the book's lines, with `peer_flag` in the place of [`PEER_FLAG`].
    async fn start(dir: &Path, peer_flag: &str) -> Self {
        let prefixes @ [clients, peers] = [free_prefix(), free_prefix()];
        let (_, after_marker) = GUIDE.split_once("<!-- new cluster -->").expect("the marker");
        let (_, lines) = code_blocks(after_marker).next().expect("a block");
        assert!(lines.contains(PEER_FLAG), "{lines}");
        let lines = lines.replace(PEER_FLAG, peer_flag);
        let lines =
            lines.replace(":2379", &format!(":{clients}")).replace(":2380", &format!(":{peers}"));
        // If the test is killed, `read` ends, and the trap stops the members.
        let script = format!("trap 'kill $(jobs -p); wait' EXIT\n{lines}\necho all done\nread");
        let output = File::create(dir.join("shell.log")).expect("a new file");
        let mut shell = shell(dir, &script);
        shell.stdin(Stdio::piped()).stdout(output.try_clone().expect("a second handle"));
        let cluster = Self { _shell: Process::spawn_group(shell.stderr(output)), prefixes };
        wait_for_text(&dir.join("shell.log"), "all done").await;
        cluster
    }

    fn client_url(&self, member: u16) -> String {
        format!("https://127.0.0.1:{}{member}", self.prefixes[0])
    }

    /// Sends a request to the peer port of `m1`. Returns whether the answer names a member.
    async fn peer_port_answers(&self, options: Option<&TlsOptions>, request: &[u8]) -> bool {
        let socket = TcpStream::connect(("127.0.0.1", self.prefixes[1] * 10 + 1)).await.unwrap();
        let Some(options) = options else { return names_a_member(socket, request).await };
        let connector = TlsConnector::from(Arc::new(options.client_config().unwrap()));
        match connector.connect("localhost".try_into().unwrap(), socket).await {
            Ok(stream) => names_a_member(stream, request).await,
            Err(_) => false,
        }
    }
}

async fn names_a_member(mut stream: impl AsyncRead + AsyncWrite + Unpin, request: &[u8]) -> bool {
    let mut answer = Vec::new();
    // A refusal ends the connection with an error.
    stream.write_all(request).await.ok();
    in_time("the end of the answer", stream.read_to_end(&mut answer)).await.ok();
    String::from_utf8_lossy(&answer).contains("https://127.0.0.1")
}

/// Returns requests for the member list: that of a joining member, and that of HTTP.
fn peer_requests() -> [Vec<u8>; 2] {
    let mut frame = Vec::new();
    let hello = Hello { cluster: ClusterId(0), purpose: Purpose::Members };
    let header = FrameHeader::new(FrameKind::Hello, MemberId(0), MemberId(0));
    node_core::packet::append_frame(header, FIRST_SEQ, |out| encode_hello(hello, out), &mut frame);
    [frame, b"GET /members HTTP/1.0\r\n\r\n".to_vec()]
}

/// Writes certificates with a name that has all rights. All but the last have one defect each.
fn write_certificates(dir: &Path, name: &str) {
    let ca = CertificateAuthority::read(&dir.join("pki/ca.crt"), &dir.join("pki/ca.key")).unwrap();
    let foreign = CertificateAuthority::new("another CA").unwrap();
    let good = CertificateSpec::member(name, &["127.0.0.1"]);
    let expired = CertificateSpec { validity: Validity::expired(), ..good.clone() };
    let elsewhere = CertificateSpec::member(name, &["127.0.0.99"]);
    for (kind, issued) in [
        ("foreign", foreign.issue(&good)),
        ("expired", ca.issue(&expired)),
        ("revoked", ca.issue(&good)),
        ("elsewhere", ca.issue(&elsewhere)),
        ("resolved", ca.issue(&CertificateSpec::member(name, &["localhost"]))),
    ] {
        let path = |ending| dir.join(format!("pki/{kind}-{name}.{ending}"));
        issued.unwrap().write(&path("crt"), &path("key")).unwrap();
    }
}

#[tokio::test]
async fn only_the_right_certificates_get_an_answer() {
    let causes = [
        "'m2' is valid for none of the allowed hosts",
        "'root' is valid for none of the allowed hosts",
    ];
    try_all_certificates(PEER_FLAG, causes).await;
}

#[tokio::test]
async fn a_list_of_common_names_protects_the_peer_port_too() {
    let causes =
        ["but the caller's address is 127.0.0.1", "'root' has none of the allowed common names"];
    try_all_certificates("--peer-cert-allowed-cn m1,m2,m3", causes).await;
}

/// With one CA and without allowed names, as kubeadm sets it up, a user was accepted as a peer.
#[tokio::test]
async fn the_peer_port_refuses_a_user_without_any_flag() {
    let causes = ["but the caller's address is 127.0.0.1", "'root' is that of a client"];
    try_all_certificates("", causes).await;
}

#[tokio::test]
async fn the_watch_of_a_certificate_ends_with_its_user() {
    let folder = tempfile::tempdir().unwrap();
    let cluster = BookCluster::start(folder.path(), PEER_FLAG).await;
    let url = cluster.client_url(1);
    let [root, shop] =
        ["root", "shop"].map(|name| client(&folder.path().join("pki"), "ca.crt", Some(name)));
    let create = WatchCreateRequest { key: "shop/a".into(), ..WatchCreateRequest::default() };
    let request = WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
    let mut watches = WatchClient::new(connect(&url, &shop).await.unwrap());
    let mut watch = watches.watch(tokio_stream::iter([request])).await.unwrap().into_inner();
    assert!(!watch.message().await.unwrap().unwrap().canceled);
    let mut auth = AuthClient::new(connect(&url, &root).await.unwrap());
    auth.role_add(AuthRoleAddRequest { name: "other".into() }).await.unwrap();
    put(&url, &root, "shop/a").await.unwrap();
    assert_eq!(watch.message().await.unwrap().unwrap().events.len(), 1);
    auth.user_delete(AuthUserDeleteRequest { name: "shop".into() }).await.unwrap();
    let end = in_time("the end of the watch", watch.message()).await.unwrap_err();
    assert_eq!(end.message(), "etcdserver: permission denied");
}

/// The causes are those for which the peer port refuses a member of another address, and a user.
async fn try_all_certificates(peer_flag: &str, [of_other_address, of_user]: [&str; 2]) {
    let folder = tempfile::tempdir().unwrap();
    let dir = folder.path();
    let cluster = BookCluster::start(dir, peer_flag).await;
    let (pki, log, url) = (dir.join("pki"), dir.join("m1.log"), cluster.client_url(1));
    let holder = |name: Option<&str>| client(&pki, "ca.crt", name);
    let (root, shop) = (holder(Some("root")), holder(Some("shop")));
    write_certificates(dir, "root");
    write_certificates(dir, "m2");
    for member in 1..=3 {
        eventually("a write", async || put(&cluster.client_url(member), &shop, "shop/a").await)
            .await;
    }

    // A connection that is open when its certificate is revoked.
    let open = connect(&url, &holder(Some("revoked-root"))).await.unwrap();
    put_over(open.clone(), "before", Vec::new()).await.unwrap();
    run(shell(dir, "raft-ctl certs pki --revoke revoked-root --revoke revoked-m2")).await;
    wait_for_text(&log, "closed a TLS connection").await;
    let before = count_keys(&url, &root).await.unwrap();
    put_over(open, "after", Vec::new()).await.expect_err("it is closed");

    for (name, cause) in [
        (None, "the caller has presented no certificate"),
        (Some("foreign-root"), "'root' is not from a CA in pki/ca.crt"),
        (Some("expired-root"), "'root' expired on"),
        (Some("revoked-root"), "'root' is revoked"),
    ] {
        for member in 1..=3 {
            let url = cluster.client_url(member);
            connect(&url, &holder(name)).await.expect_err(cause);
        }
        wait_for_text(&log, cause).await;
    }
    let plaintext = url.replace("https", "http");
    put(&plaintext, &TlsOptions::default(), "k").await.expect_err("no plaintext");
    wait_for_text(&log, "this port requires TLS").await;
    // The wrong role, and a certificate of the CA whose name is no user.
    for options in [&shop, &holder(Some("m2"))] {
        assert!(put(&url, options, "bank/a").await.unwrap_err().contains("permission denied"));
        assert!(count_keys(&url, options).await.unwrap_err().contains("permission denied"));
    }

    for request in peer_requests() {
        for name in ["m2", "resolved-m2"] {
            assert!(cluster.peer_port_answers(Some(&holder(Some(name))), &request).await, "{name}");
        }
        assert!(!cluster.peer_port_answers(None, &request).await);
        for (name, cause) in [
            (None, "presented no certificate"),
            (Some("foreign-m2"), "'m2' is not from a CA in pki/ca.crt"),
            (Some("expired-m2"), "'m2' expired on"),
            (Some("revoked-m2"), "'m2' is revoked"),
            (Some("elsewhere-m2"), of_other_address),
            (Some("root"), of_user),
        ] {
            assert!(!cluster.peer_port_answers(Some(&holder(name)), &request).await, "{cause}");
            wait_for_text(&log, cause).await;
        }
    }
    assert_eq!(count_keys(&url, &root).await.unwrap(), before);
    assert!(!fs::read_to_string(log).unwrap().contains("PRIVATE KEY"));
}
