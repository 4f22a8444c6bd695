//! Tests of the telemetry websocket over a real connection.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use node_protocol::{ClusterId, MemberId, Status as MemberStatus, TelemetryFrame};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
    task::JoinSet,
    time::timeout,
};
use tokio_util::{sync::CancellationToken, task::TaskTracker};

use super::{ConnectionLimits, serve};
use crate::admin;
use node_core::telemetry::{MemberIdentity, Telemetry};

const MEMBER: MemberId = MemberId(0xa1);
const TIMEOUT: Duration = Duration::from_secs(10);

/// Opens a websocket by hand. Returns the connection and the head of the response.
async fn open_telemetry(address: SocketAddr, extra: &str) -> (TcpStream, String) {
    let mut stream = TcpStream::connect(address).await.expect("listens");
    let request = format!(
        "GET /telemetry HTTP/1.1\r\nhost: {address}\r\nconnection: upgrade\r\n\
         upgrade: websocket\r\nsec-websocket-version: 13\r\n\
         sec-websocket-key: AAAAAAAAAAAAAAAAAAAAAA==\r\n{extra}\r\n"
    );
    stream.write_all(request.as_bytes()).await.expect("is read");
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        head.push(stream.read_u8().await.expect("a head"));
    }
    (stream, String::from_utf8(head).expect("text"))
}

/// Reads the next binary message (a server does not mask it); `None` if the connection closes.
async fn next_frame(stream: &mut TcpStream) -> Option<TelemetryFrame> {
    let kind = stream.read_u8().await.expect("a frame") & 0x0f;
    let length = match stream.read_u8().await.expect("a length") {
        126 => usize::from(stream.read_u16().await.expect("a length")),
        short => usize::from(short),
    };
    let mut body = vec![0; length];
    stream.read_exact(&mut body).await.expect("a body");
    (kind == 2).then(|| TelemetryFrame::decode(&body).expect("a valid frame"))
}

#[tokio::test(flavor = "multi_thread")]
async fn telemetry_includes_the_last_event_before_the_stop() {
    let identity = MemberIdentity {
        member: MEMBER,
        name: "m1".into(),
        cluster: ClusterId(1),
        etcd_version: "3.5.0".into(),
        restored: None,
    };
    let telemetry = Telemetry::new(identity, MemberStatus::default_at(0));
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let address = listener.local_addr().expect("is bound");
    let (stop, readers) = (CancellationToken::new(), TaskTracker::new());
    let router = admin::telemetry(
        telemetry.clone(),
        [address.to_string()],
        Arc::new(|| false),
        stop.clone(),
        readers.clone(),
    );
    let service = hyper_util::service::TowerToHyperService::new(router);
    let drain = Duration::from_secs(1);
    let mut serving = JoinSet::new();
    serving.spawn(serve(
        listener,
        service,
        ConnectionLimits::default(),
        Arc::default(),
        stop.clone(),
        drain,
    ));

    let (_, head) = open_telemetry(address, "origin: http://evil.example\r\n").await;
    assert!(head.starts_with("HTTP/1.1 403"), "{head}");
    let (mut stream, head) = open_telemetry(address, "").await;
    assert!(head.starts_with("HTTP/1.1 101"), "{head}");
    let first = next_frame(&mut stream).await;
    assert!(matches!(first, Some(TelemetryFrame::Hello { member: MEMBER, .. })), "{first:?}");
    let second = next_frame(&mut stream).await;
    assert!(matches!(second, Some(TelemetryFrame::Status(_))), "{second:?}");
    telemetry.trace(node_protocol::TraceEvent::Stopping, 1);
    stop.cancel();
    let mut has_last_event = false;
    while let Some(frame) = timeout(TIMEOUT, next_frame(&mut stream)).await.expect("in time") {
        if let TelemetryFrame::Trace(events) = frame {
            has_last_event = events
                .iter()
                .any(|traced| matches!(traced.event, node_protocol::TraceEvent::Stopping));
        }
    }
    assert!(has_last_event, "the last event is sent");
    readers.close();
    timeout(TIMEOUT, readers.wait()).await.expect("readers end");
    timeout(TIMEOUT, serving.join_all()).await.expect("serving ends");
}
