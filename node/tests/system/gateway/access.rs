//! Tests who may use HTTP on a client port: web pages, host names, and clients without a user.

use std::path::Path;

use etcd_api::etcdserverpb::{RangeRequest, kv_client::KvClient};
use node_tls::TlsOptions;
use testkit::{Certificates, free_ports, raft_node};
use tonic::transport::Endpoint;

use crate::gateway::http::Call;
use crate::gateway::member::Member;

const PUT: &str = r#"{"key":<a>}"#;
const ALLOW_ORIGIN: &str = "access-control-allow-origin";

/// Sends a put as a page of `origin` does. Returns the status, and the origin that may read it.
async fn put_from(member: &Member, origin: &str, host: &str) -> (u16, Option<String>) {
    let call = member.call("POST", "/v3/kv/put").header("content-type", "text/plain");
    let reply = call.header("origin", origin).header("host", host).send(PUT).await;
    (reply.status, reply.headers.get(ALLOW_ORIGIN).map(|value| value.to_str().unwrap().to_owned()))
}

#[tokio::test]
async fn by_default_no_web_page_can_write() {
    let member = Member::alone(&[]).await;
    let own = &member.address;
    for (origin, host) in [
        ("https://site.example", own.as_str()),
        ("null", own),
        ("http://127.0.0.1:1", own),
        // DNS rebinding: the name of the site now points to the member.
        ("http://site.example:2379", "site.example:2379"),
    ] {
        assert_eq!(put_from(&member, origin, host).await, (403, None), "{origin}");
    }
    // The frame of a gRPC put of the key `a`, which a page can send as text.
    for kind in ["text/plain", "application/grpc"] {
        let call = member.call("POST", "/etcdserverpb.KV/Put").header("content-type", kind);
        assert_eq!(call.send("\0\0\0\0\x03\x0a\x01a").await.status, 404);
    }
    assert_eq!(member.ok("kv/range", PUT).await["header"]["revision"], "1");
    assert_eq!(put_from(&member, &format!("http://{own}"), own).await, (200, None));
    assert_eq!(member.call("GET", "/v3/kv/put").send(PUT).await.status, 405);
}

#[tokio::test]
async fn cors_admits_the_named_pages() {
    let member = Member::alone(&["--cors", "https://a.example, https://B.example/"]).await;
    for origin in ["https://a.example", "https://b.example"] {
        assert_eq!(put_from(&member, origin, &member.address).await, (200, Some(origin.into())));
    }
    assert_eq!(put_from(&member, "http://a.example", &member.address).await, (403, None));
    let preflight = member.call("OPTIONS", "/v3/kv/put").header("origin", "https://a.example");
    let reply = preflight.send("").await;
    assert_eq!(reply.status, 200);
    assert_eq!(
        reply.headers["access-control-allow-headers"],
        "accept, content-type, authorization"
    );

    let member = Member::alone(&["--cors", "*"]).await;
    assert_eq!(put_from(&member, "null", &member.address).await, (200, Some("*".into())));
}

#[tokio::test]
async fn the_host_whitelist_refuses_other_names() {
    let member = Member::alone(&["--host-whitelist", "127.0.0.1,Etcd.example,::1"]).await;
    for (host, status) in [
        ("etcd.example:2379", 200),
        ("etcd.example", 200),
        ("[::1]:2379", 200),
        ("site.example:2379", 421),
        ("localhost", 421),
    ] {
        for (method, path) in [("POST", "/v3/kv/put"), ("GET", "/version")] {
            let reply = member.call(method, path).header("host", host).send(PUT).await;
            assert_eq!(reply.status, status, "{host}{path}");
        }
    }
}

/// A website that had pointed its name at a member could read its metrics and its member list.
#[tokio::test]
async fn a_browser_reads_pages_only_under_names_that_no_website_has() {
    let ports = free_ports(3);
    let [client, peer, metrics] = [0, 1, 2].map(|n| format!("127.0.0.1:{}", ports[n]));
    let flags = [
        &format!("--listen-metrics-urls=http://{metrics}"),
        "--advertise-client-urls=http://etcd.example:2379",
    ];
    let _members = Member::cluster(Path::new(&raft_node()), &ports[..2], &flags).await;
    let browser: &[(&str, &str)] = &[("accept-language", "en")];
    let node_js: &[(&str, &str)] = &[("accept-language", "*"), ("sec-fetch-mode", "cors")];
    let prometheus: &[(&str, &str)] = &[];
    for (address, path) in [(&client, "/version"), (&metrics, "/metrics"), (&peer, "/members")] {
        for (host, headers, status) in [
            ("site.example:2379", browser, 421),
            ("site.example:2379", node_js, 200),
            ("site.example:2379", prometheus, 200),
            ("etcd.example:2379", browser, 200),
            ("etcd-1:2379", browser, 200),
            ("10.77.0.1:2379", browser, 200),
        ] {
            let mut call = Call::new(address, "GET", path).header("host", host);
            for &(name, value) in headers {
                call = call.header(name, value);
            }
            assert_eq!(call.send("").await.status, status, "{host}{path} {headers:?}");
        }
    }
}

#[tokio::test]
async fn the_gateway_can_be_turned_off() {
    let member = Member::alone(&["--enable-grpc-gateway=false"]).await;
    let mut reply = member.post("kv/put", PUT).await;
    assert_eq!(reply.status, 404);
    assert!(reply.text().await.contains("--enable-grpc-gateway"));
}

#[tokio::test]
async fn health_pages_need_no_user() {
    let member = Member::alone(&[]).await;
    member.enable_users().await;
    assert_eq!(member.post("kv/range", PUT).await.status, 400);
    for path in ["/health", "/health?serializable=true", "/livez", "/readyz", "/version"] {
        assert_eq!(member.call("GET", path).send("").await.status, 200, "{path}");
    }
}

#[tokio::test]
async fn with_users_a_certificate_must_have_no_common_name() {
    check_common_names(Path::new(&raft_node())).await;
}

/// The test needs etcd.
mod with_etcd {
    #[tokio::test]
    async fn etcd_has_the_same_rule_for_common_names() {
        super::check_common_names(&testkit::Programs::find().etcd).await;
    }
}

async fn check_common_names(program: &Path) {
    let (files, ports) = (Certificates::generate(), free_ports(3));
    let address = format!("127.0.0.1:{}", ports[2]);
    let flags = [
        format!("--listen-client-urls=http://127.0.0.1:{},https://{address}", ports[0]),
        format!("--cert-file={}", files.path("member.pem")),
        format!("--key-file={}", files.path("member-key.pem")),
        format!("--trusted-ca-file={}", files.path("ca.pem")),
        "--client-cert-auth".into(),
        "--host-whitelist=127.0.0.1".into(),
    ];
    let members =
        Member::cluster(program, &ports[..2], &flags.each_ref().map(|flag| &**flag)).await;
    let call = |certificate: &str, method, path| {
        let options = TlsOptions {
            cacert: Some(files.path("ca.pem").into()),
            cert: Some(files.path(&format!("{certificate}.pem")).into()),
            key: Some(files.path(&format!("{certificate}-key.pem")).into()),
            ..TlsOptions::default()
        };
        // With TLS, the list of host names does not apply.
        Call::new(&address, method, path).header("host", "any.example").over_tls(&options)
    };
    let range = r#"{"key":<app/a>}"#;
    assert_eq!(call("root", "POST", "/v3/kv/range").send(range).await.status, 200);
    let token = members[0].enable_users().await;
    for path in ["/v3/kv/range", "/v3beta/kv/range"] {
        let mut named =
            call("root", "POST", path).header("authorization", &token).send(range).await;
        assert!(named.status == 400 && named.text().await.starts_with("CommonName of client"));
        // Without `Accept`, etcd 3.4 takes the name in the member's own certificate as the user.
        let nameless = || call("nameless", "POST", path).header("accept", "*/*");
        assert_eq!(nameless().header("authorization", &token).send(range).await.status, 200);
        let refused = nameless().send(range).await.json().await;
        assert_eq!(refused["message"], "etcdserver: user name is empty");
    }
    assert_eq!(call("root", "GET", "/version").send("").await.status, 200);
}

#[tokio::test]
async fn http_can_have_its_own_port() {
    let ports = free_ports(3);
    let grpc = format!("127.0.0.1:{}", ports[2]);
    let flags = [
        &format!("--listen-client-http-urls=http://127.0.0.1:{}", ports[0]),
        &*format!("--listen-client-urls=http://{grpc}"),
    ];
    let members = Member::cluster(Path::new(&raft_node()), &ports[..2], &flags).await;
    members[0].ok("kv/put", PUT).await;
    assert_eq!(Call::new(&grpc, "POST", "/v3/kv/put").send(PUT).await.status, 404);
    let range = RangeRequest { key: "a".into(), ..RangeRequest::default() };
    let refused = KvClient::new(members[0].channel().await).range(range.clone()).await;
    assert!(refused.unwrap_err().message().contains("--listen-client-urls"));
    let channel = Endpoint::from_shared(format!("http://{grpc}")).unwrap().connect_lazy();
    assert_eq!(KvClient::new(channel).range(range).await.unwrap().into_inner().count, 1);
}
