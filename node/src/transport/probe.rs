//! HTTP requests to a peer port: they measure the round-trip time, and recognize an etcd.
//!
//! Source: etcd-io/etcd `server/etcdserver/api/rafthttp/{probing_status,http}.go`.

use std::io;
use std::time::{Duration, Instant};

use axum::body::{Body, to_bytes};
use http::header::{ALLOW, HOST};
use http::response::Parts;
use http::{Request, StatusCode};
use hyper::client::conn::http1::{self, SendRequest};
use hyper_util::rt::TokioIo;
use prometheus::Histogram;

use crate::tls::Stream;
use node_protocol::identity::urls::Url;

/// Time between two measurements. Same as in etcd.
pub(super) const PROBE_INTERVAL: Duration = Duration::from_secs(4);

/// Time limit for one request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// Maximum size of a response's body, in bytes.
const MAX_BODY_BYTES: usize = 4096;

/// Measures round trips to the peer at `url` until the connection fails.
pub(super) async fn measure_round_trips(stream: Stream, url: &Url, seconds: &Histogram) {
    let Ok((mut sender, connection)) = http1::handshake(TokioIo::new(stream)).await else { return };
    let measuring = async {
        // The first response also waits for the check of this member's certificate.
        let mut is_first = true;
        loop {
            let started = Instant::now();
            let response = get(&mut sender, url, "/raft/probing").await;
            if !response.is_ok_and(|response| response.status.is_success()) {
                return;
            }
            if !std::mem::take(&mut is_first) {
                seconds.observe(started.elapsed().as_secs_f64());
                tokio::time::sleep(PROBE_INTERVAL).await;
            }
        }
    };
    tokio::select! {
        () = measuring => {}
        _ = connection => {}
    }
}

/// Whether `stream` leads to the peer port of an etcd. There the path `/raft` takes only `POST`.
pub(super) async fn is_etcd(stream: Stream, url: &Url) -> bool {
    let Ok((mut sender, connection)) = http1::handshake(TokioIo::new(stream)).await else {
        return false;
    };
    let asking = async move { get(&mut sender, url, "/raft").await };
    // The connection ends when `asking` has dropped the sender.
    let both = tokio::time::timeout(REQUEST_TIMEOUT, async { tokio::join!(asking, connection) });
    let Ok((Ok(response), _)) = both.await else { return false };
    response.status == StatusCode::METHOD_NOT_ALLOWED
        && response.headers.get(ALLOW).is_some_and(|allowed| allowed == "POST")
}

/// Requests a page and reads the whole response.
async fn get(sender: &mut SendRequest<Body>, url: &Url, path: &str) -> io::Result<Parts> {
    let request = Request::get(path).header(HOST, url.authority()).body(Body::empty());
    let request = request.map_err(io::Error::other)?;
    let exchange = async {
        sender.ready().await.map_err(io::Error::other)?;
        let response = sender.send_request(request).await.map_err(io::Error::other)?;
        let (head, body) = response.into_parts();
        to_bytes(Body::new(body), MAX_BODY_BYTES).await.map_err(io::Error::other)?;
        Ok::<_, io::Error>(head)
    };
    tokio::time::timeout(REQUEST_TIMEOUT, exchange).await?
}
