//! Refuses a proof that could fill the database of a member up to its quota.
//!
//! The cluster would then raise the alarm `NOSPACE` and refuse the writes of all clients, until its
//! owner has compacted and defragmented it.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, ensure};
use etcd_api::etcdserverpb::StatusResponse;
use futures_util::future::join_all;
use http::Uri;
use lab_orchestrator::workload::Dialler;
use node_tls::TlsOptions;
use node_tls::rustls::pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;

/// Time limit for a member to send its metrics.
const METRICS_TIMEOUT: Duration = Duration::from_secs(3);

/// Maximum number of bytes of metrics to read. etcd 3.4 sends 150 kB.
const MAX_METRICS_BYTES: u64 = 4 << 20;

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
    mut stream: impl AsyncRead + AsyncWrite + Unpin,
    address: &str,
) -> Option<String> {
    // With HTTP/1.0 the answer is not chunked, and the connection closes after it.
    let request = format!("GET /metrics HTTP/1.0\r\nHost: {address}\r\n\r\n");
    stream.write_all(request.as_bytes()).await.ok()?;
    stream.flush().await.ok()?;
    let mut answer = Vec::new();
    // A server may close the connection without ending TLS. Its answer is complete anyway.
    stream.take(MAX_METRICS_BYTES).read_to_end(&mut answer).await.ok();
    Some(String::from_utf8_lossy(&answer).into_owned())
}

/// Finds the quota in the text of the metrics.
fn quota_in(metrics: &str) -> Option<f64> {
    let bytes = metrics.lines().find_map(|line| line.strip_prefix(QUOTA_METRIC))?;
    // The number is negative if the member has no quota.
    bytes.trim().parse().ok().filter(|bytes| *bytes > 0.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_quota_is_found_in_the_metrics() {
        let quota = |line| quota_in(&format!("HTTP/1.0 200 OK\r\n\r\n# HELP a\n{line}\nb 7\n"));
        assert_eq!(quota("etcd_server_quota_backend_bytes 2.147483648e+09"), Some(2_147_483_648.0));
        assert_eq!(quota("etcd_server_quota_backend_bytes 4000000"), Some(4e6));
        assert_eq!(quota("etcd_server_quota_backend_bytes -1"), None);
        assert_eq!(quota("etcd_server_id 1"), None);
    }
}
