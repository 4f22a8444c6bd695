//! Refuses a proof that could fill the database of a member up to its quota.
//!
//! The cluster would then raise the alarm `NOSPACE` and refuse the writes of all clients, until its
//! owner has compacted and defragmented it.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, ensure};
use etcd_api::etcdserverpb::StatusResponse;
use futures_util::future::join_all;
use http::header::HOST;
use http::{Request, Uri};
use http_body_util::{BodyExt as _, Limited};
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use lab_orchestrator::workload::Dialler;
use node_tls::TlsOptions;
use node_tls::rustls::pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;

/// Time limit for a member to send its metrics.
const METRICS_TIMEOUT: Duration = Duration::from_secs(3);

/// Maximum number of bytes of metrics to read. etcd 3.4 sends 150 kB.
const MAX_METRICS_BYTES: usize = 4 << 20;

/// Beginning of the line with the quota; the number of bytes follows.
const QUOTA_METRIC: &str = "etcd_server_quota_backend_bytes ";

/// Makes sure that the database of each member can grow by `growth` bytes. A member that does not
/// report its quota is not checked.
pub(super) async fn ensure_room(
    dialler: &Dialler,
    members: &[Uri],
    statuses: &[StatusResponse],
    growth: u64,
) -> Result<()> {
    let quotas =
        join_all(members.iter().map(|origin| quota(origin, &dialler.credentials().tls))).await;
    let megabytes = |bytes: f64| bytes / 1e6;
    for ((origin, status), quota) in members.iter().zip(statuses).zip(quotas) {
        let Some(quota) = quota else { continue };
        let (used, growth) = (status.db_size as f64, growth as f64);
        ensure!(
            used + growth < quota,
            "write to {origin}: its database has {:.1} MB of {:.1} MB, its quota, and could grow by \
             {:.1} MB; compact and defragment it, raise the quota, or choose a shorter proof",
            megabytes(used),
            megabytes(quota),
            megabytes(growth)
        );
    }
    Ok(())
}

/// Reads the quota of a member in bytes; `None` if the member has no quota or does not report it.
async fn quota(origin: &Uri, tls: &TlsOptions) -> Option<f64> {
    let host = origin.host()?;
    let address = format!("{host}:{}", origin.port_u16()?);
    let read = async {
        let socket = TcpStream::connect(&address).await.ok()?;
        if origin.scheme_str() != Some("https") {
            return read_metrics(socket, &address).await;
        }
        let name = ServerName::try_from(host.trim_matches(['[', ']']).to_owned()).ok()?;
        let connector = TlsConnector::from(Arc::new(tls.client_config().ok()?));
        read_metrics(connector.connect(name, socket).await.ok()?, &address).await
    };
    quota_in(&timeout(METRICS_TIMEOUT, Box::pin(read)).await.ok()??)
}

async fn read_metrics(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    address: &str,
) -> Option<String> {
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await.ok()?;
    let request = Request::get("/metrics").header(HOST, address).body(String::new()).ok()?;
    // The connection ends when this future has dropped its sender.
    let read = async move {
        let body = sender.send_request(request).await.ok()?.into_body();
        Limited::new(body, MAX_METRICS_BYTES).collect().await.ok()
    };
    let (body, _) = tokio::join!(read, connection);
    Some(String::from_utf8_lossy(&body?.to_bytes()).into_owned())
}

/// Finds the quota in the text of the metrics.
fn quota_in(metrics: &str) -> Option<f64> {
    let bytes = metrics.lines().find_map(|line| line.strip_prefix(QUOTA_METRIC))?;
    // The number is negative if the member has no quota.
    bytes.trim().parse().ok().filter(|bytes| *bytes > 0.0)
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    use super::*;

    #[tokio::test]
    async fn metrics_in_chunks_are_read_although_the_member_keeps_the_connection() {
        let (client, mut member) = tokio::io::duplex(1024);
        let answer = async {
            member.read_u8().await.expect("a request");
            let response = "HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n\
                            3\r\na 1\r\n2\r\n7\n\r\n0\r\n\r\n";
            member.write_all(response.as_bytes()).await.expect("sent");
        };
        let (metrics, ()) = tokio::join!(read_metrics(client, "m1:1"), answer);
        assert_eq!(metrics.as_deref(), Some("a 17\n"));
    }

    #[test]
    fn the_quota_is_found_in_the_metrics() {
        let quota = |line| quota_in(&format!("# HELP a\n{line}\nb 7\n"));
        assert_eq!(quota("etcd_server_quota_backend_bytes 2.147483648e+09"), Some(2_147_483_648.0));
        assert_eq!(quota("etcd_server_quota_backend_bytes 4000000"), Some(4e6));
        assert_eq!(quota("etcd_server_quota_backend_bytes -1"), None);
        assert_eq!(quota("etcd_server_id 1"), None);
    }
}
