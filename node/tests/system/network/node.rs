//! Starts a member from a line of flags, and makes single requests to any address.

use std::process::Command;
use std::time::Duration;

use etcd_api::etcdserverpb::cluster_client::ClusterClient;
use etcd_api::etcdserverpb::kv_client::KvClient;
use etcd_api::etcdserverpb::{Member as Listed, MemberListRequest, PutRequest, RangeRequest};
use testkit::{Member, eventually};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tonic::Status;
use tonic::transport::{Channel, Endpoint};

/// Time limit for one request. Callers repeat requests that fail.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

/// Starts `raft-node` in its own working directory. The flags are separated by spaces.
pub(crate) fn start_member(flags: &str) -> Member {
    start_behind("", flags)
}

/// Like [`start_member`], through a program that executes its arguments, such as `env`.
pub(crate) fn start_behind(prefix: &str, flags: &str) -> Member {
    let program = testkit::raft_node();
    let own = [program.as_str(), "--exit-on-stdin-eof"];
    let mut words = prefix.split_whitespace().chain(own).chain(flags.split_whitespace());
    let mut command = Command::new(words.next().expect("there is a program"));
    command.args(words);
    Member::start_in_own_folder(command)
}

/// Returns the flags with which a member serves clients at `host:port`.
pub(crate) fn client_flags(address: &str) -> String {
    format!("--listen-client-urls http://{address} --advertise-client-urls http://{address}")
}

/// Makes one call on a new connection to `host:port`.
pub(crate) async fn call<T, F>(address: &str, call: impl FnOnce(Channel) -> F) -> Result<T, String>
where
    F: Future<Output = Result<tonic::Response<T>, Status>>,
{
    let endpoint = Endpoint::from_shared(format!("http://{address}")).expect("a URL");
    match tokio::time::timeout(REQUEST_TIMEOUT, call(endpoint.connect_lazy())).await {
        Ok(Ok(response)) => Ok(response.into_inner()),
        Ok(Err(status)) => Err(format!("{address}: {status}")),
        Err(_) => Err(format!("{address}: no response in time")),
    }
}

pub(crate) async fn put(address: &str, key: &str, value: Vec<u8>) -> Result<(), String> {
    let request =
        PutRequest { key: key.to_owned().into(), value: value.into(), ..Default::default() };
    call(address, |channel| async { KvClient::new(channel).put(request).await }).await.map(drop)
}

/// Waits until the member at each address has acknowledged a write.
pub(crate) async fn wait_for_writes(addresses: &[impl AsRef<str>]) {
    for address in addresses {
        eventually("a write", async || put(address.as_ref(), "health", Vec::new()).await).await;
    }
}

/// Returns all keys, by a linearizable read.
pub(crate) async fn keys(address: &str) -> Result<Vec<String>, String> {
    let (key, range_end) = (vec![0].into(), vec![0].into());
    let request = RangeRequest { key, range_end, keys_only: true, ..Default::default() };
    let found = call(address, |channel| async { KvClient::new(channel).range(request).await });
    Ok(found.await?.kvs.iter().map(|kv| String::from_utf8_lossy(&kv.key).into_owned()).collect())
}

pub(crate) async fn members(address: &str) -> Result<Vec<Listed>, String> {
    let request = MemberListRequest { linearizable: true };
    let list = |channel| async move { ClusterClient::new(channel).member_list(request).await };
    Ok(call(address, list).await?.members)
}

/// Returns the sum of all series of a metric.
pub(crate) async fn metric(address: &str, name: &str) -> Result<f64, String> {
    let mut page = String::new();
    let reading = async {
        let mut socket = TcpStream::connect(address).await?;
        socket.write_all(b"GET /metrics HTTP/1.0\r\n\r\n").await?;
        socket.read_to_string(&mut page).await
    };
    reading.await.map_err(|error| format!("{address}: {error}"))?;
    let series = page.lines().filter(|line| line.starts_with(name));
    Ok(series.filter_map(|line| line.rsplit(' ').next()?.parse::<f64>().ok()).sum())
}

/// Waits until the sum of a metric fulfils a condition.
pub(crate) async fn wait_for_metric(address: &str, name: &str, holds: impl Fn(f64) -> bool) {
    eventually("another value of a metric", async || match metric(address, name).await? {
        sum if holds(sum) => Ok(()),
        sum => Err(format!("{name} of {address} is {sum}")),
    })
    .await;
}
