//! A member that is started from a command line, and single requests to any address.

use std::fs::{self, File};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use etcd_api::etcdserverpb::cluster_client::ClusterClient;
use etcd_api::etcdserverpb::kv_client::KvClient;
use etcd_api::etcdserverpb::{Member, MemberListRequest, PutRequest, RangeRequest};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tonic::Status;
use tonic::transport::{Channel, Endpoint};

use crate::secured::{eventually, wait_for_text};

/// Time limit for one request. Callers repeat requests that fail.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

/// A process with its own working directory, which also has its log.
pub(super) struct Node {
    command: Command,
    process: Child,
    folder: TempDir,
}

impl Node {
    /// Starts `raft-node` with these flags, which are separated by spaces.
    pub(super) fn start(flags: &str) -> Self {
        Self::start_behind("", flags)
    }

    /// Starts `raft-node` through a program that executes its arguments, such as `env`.
    pub(super) fn start_behind(prefix: &str, flags: &str) -> Self {
        let built = env!("CARGO_BIN_EXE_raft-node").to_owned();
        let program = std::env::var("RAFTLAB_NODE").unwrap_or(built);
        let own = [program.as_str(), "--exit-on-stdin-eof"];
        let mut words = prefix.split_whitespace().chain(own).chain(flags.split_whitespace());
        let mut command = Command::new(words.next().expect("there is a program"));
        command.args(words);
        Self::run(command)
    }

    /// Starts any program.
    pub(super) fn run(mut command: Command) -> Self {
        let folder = tempfile::tempdir().expect("a directory");
        let log = File::create(folder.path().join("log")).expect("a new file");
        command.current_dir(folder.path()).stdin(Stdio::piped()).stderr(log);
        let process = command.spawn().expect("the program starts");
        Self { command, process, folder }
    }

    pub(super) fn crash(&mut self) {
        // It may have ended already.
        self.process.kill().ok();
        self.process.wait().ok();
    }

    /// Starts the same command again, in the same directory.
    pub(super) fn restart(&mut self) {
        self.crash();
        self.process = self.command.spawn().expect("the program starts");
    }

    pub(super) fn terminate(&self) {
        let process = rustix::process::Pid::from_child(&self.process);
        rustix::process::kill_process(process, rustix::process::Signal::TERM).expect("it runs");
    }

    /// Waits for the end of the process.
    pub(super) async fn exit_code(&mut self) -> Option<i32> {
        let has_ended = async || {
            self.process.try_wait().expect("it is our child").ok_or("it still runs".to_owned())
        };
        eventually(has_ended).await.code()
    }

    pub(super) fn log(&self) -> String {
        fs::read_to_string(self.folder.path().join("log")).unwrap_or_default()
    }

    pub(super) fn print_end_of_log(&self) {
        let log = self.log();
        let lines: Vec<&str> = log.lines().collect();
        println!("{:?}\n{}", self.command, lines[lines.len().saturating_sub(15)..].join("\n"));
    }

    pub(super) async fn wait_for_log(&self, text: &str) {
        wait_for_text(&self.folder.path().join("log"), text).await;
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        self.crash();
        if std::thread::panicking() {
            self.print_end_of_log();
        }
    }
}

/// Returns the flags with which a member serves clients at `host:port`.
pub(super) fn client_flags(address: &str) -> String {
    format!("--listen-client-urls http://{address} --advertise-client-urls http://{address}")
}

/// Makes one call on a new connection to `host:port`.
pub(super) async fn call<T, F>(address: &str, call: impl FnOnce(Channel) -> F) -> Result<T, String>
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

pub(super) async fn put(address: &str, key: &str, value: Vec<u8>) -> Result<(), String> {
    let request =
        PutRequest { key: key.to_owned().into(), value: value.into(), ..Default::default() };
    call(address, |channel| async { KvClient::new(channel).put(request).await }).await.map(drop)
}

/// Waits until the member at each address has acknowledged a write.
pub(super) async fn wait_for_writes(addresses: &[impl AsRef<str>]) {
    for address in addresses {
        eventually(async || put(address.as_ref(), "health", Vec::new()).await).await;
    }
}

/// Returns all keys, by a linearizable read.
pub(super) async fn keys(address: &str) -> Result<Vec<String>, String> {
    let (key, range_end) = (vec![0].into(), vec![0].into());
    let request = RangeRequest { key, range_end, keys_only: true, ..Default::default() };
    let found = call(address, |channel| async { KvClient::new(channel).range(request).await });
    Ok(found.await?.kvs.iter().map(|kv| String::from_utf8_lossy(&kv.key).into_owned()).collect())
}

pub(super) async fn members(address: &str) -> Result<Vec<Member>, String> {
    let request = MemberListRequest { linearizable: true };
    let list = |channel| async move { ClusterClient::new(channel).member_list(request).await };
    Ok(call(address, list).await?.members)
}

/// Returns the sum of all series of a metric.
pub(super) async fn metric(address: &str, name: &str) -> Result<f64, String> {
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
pub(super) async fn wait_for_metric(address: &str, name: &str, holds: impl Fn(f64) -> bool) {
    eventually(async || match metric(address, name).await? {
        sum if holds(sum) => Ok(()),
        sum => Err(format!("{name} of {address} is {sum}")),
    })
    .await;
}
