//! One member, `raft-node` or etcd, as a child process, and calls to it without TLS.
//!
//! This module adds no flag to the command, and a start waits for nothing.

use std::process::Command;
use std::sync::OnceLock;

use etcd_api::etcdserverpb::kv_client::KvClient;
use etcd_api::etcdserverpb::lease_client::LeaseClient;
use etcd_api::etcdserverpb::maintenance_client::MaintenanceClient;
use etcd_api::etcdserverpb::{PutRequest, RangeRequest, StatusRequest};
use rustix::process::Signal;
use tempfile::TempDir;
use tonic::Status;
use tonic::transport::{Channel, Endpoint};

use crate::process::Process;
use crate::wait::eventually;

/// Maximum size of a response to [`Member::kv`] in bytes; enough for a page of keys.
const MAX_RESPONSE_BYTES: usize = 256 << 20;

/// A member as a process. It is killed when this is dropped.
#[derive(Debug)]
pub struct Member {
    /// The process of the last start.
    pub process: Process,
    command: Command,
    start_process: fn(&mut Command) -> Process,
    shared_channel: OnceLock<Channel>,
    /// Declared after `process`, so that it is deleted after the process has ended.
    _folder: Option<TempDir>,
}

impl Member {
    /// Starts a command without input.
    pub fn start(command: Command) -> Self {
        Self::new(command, Process::start)
    }

    /// Starts a command with a pipe as its input, as `--exit-on-stdin-eof` needs it.
    pub fn start_with_input(command: Command) -> Self {
        Self::new(command, Process::start_with_input)
    }

    /// Like [`Self::start_with_input`], in a temporary working directory.
    pub fn start_in_own_folder(mut command: Command) -> Self {
        let folder = tempfile::tempdir().expect("a directory");
        command.current_dir(folder.path());
        Self { _folder: Some(folder), ..Self::start_with_input(command) }
    }

    fn new(mut command: Command, start_process: fn(&mut Command) -> Process) -> Self {
        let process = start_process(&mut command);
        Self { process, command, start_process, shared_channel: OnceLock::new(), _folder: None }
    }

    /// Kills the process.
    pub fn crash(&mut self) {
        self.process.crash();
    }

    /// Kills the process, if it runs, and starts the same command again.
    pub fn restart(&mut self) {
        self.crash();
        self.process = (self.start_process)(&mut self.command);
    }

    /// Sends SIGTERM.
    pub fn terminate(&self) {
        self.process.signal(Signal::TERM);
    }

    /// Closes the standard input and waits for the end of the process. Returns its exit code and
    /// its log.
    pub fn stop(&mut self) -> (Option<i32>, String) {
        drop(self.process.stdin.take());
        self.wait_for_exit()
    }

    /// Waits until the process ends by itself. Returns its exit code and its log.
    pub fn wait_for_exit(&mut self) -> (Option<i32>, String) {
        (self.process.wait_for_exit().code(), self.log())
    }

    /// Waits for the end of the process, without blocking the other tasks of the test.
    pub async fn exit_code(&mut self) -> Option<i32> {
        eventually("the end of the member", async || !self.process.is_running()).await;
        self.process.wait_for_exit().code()
    }

    /// Returns the output since the last start.
    pub fn log(&self) -> String {
        self.process.output()
    }

    /// Prints the command and the last lines of the log.
    pub fn print_end_of_log(&self) {
        let log = self.log();
        let lines: Vec<&str> = log.lines().collect();
        println!("{:?}\n{}", self.command, lines[lines.len().saturating_sub(15)..].join("\n"));
    }

    /// Waits until the log contains a text, without blocking the other tasks of the test.
    pub async fn wait_for_log(&self, text: &str) {
        eventually(&format!("`{text}` in the log"), async || self.log().contains(text)).await;
    }

    /// Returns host and port for clients. All calls go there.
    ///
    /// # Panics
    /// If the command lacks [`crate::ClusterSpec::flags`] with an `http://` URL for clients.
    pub fn address(&self) -> &str {
        let mut words = self.command.get_args().skip_while(|word| *word != "--listen-client-urls");
        let address = words.nth(1).and_then(|url| url.to_str()?.strip_prefix("http://"));
        address.expect("the command has `--listen-client-urls http://…`")
    }

    fn endpoint(&self) -> Endpoint {
        Endpoint::from_shared(format!("http://{}", self.address())).expect("a URL")
    }

    /// Opens a new connection. Repeats this until the member listens.
    pub async fn channel(&self) -> Channel {
        let endpoint = self.endpoint();
        eventually("a connection", async || endpoint.connect().await).await
    }

    /// Returns the same channel each time. It connects when a call needs it.
    pub fn shared_channel(&self) -> Channel {
        self.shared_channel.get_or_init(|| self.endpoint().connect_lazy()).clone()
    }

    /// Returns a client for keys, on the shared channel.
    pub fn kv(&self) -> KvClient<Channel> {
        KvClient::new(self.shared_channel()).max_decoding_message_size(MAX_RESPONSE_BYTES)
    }

    /// Returns a client for leases, on the shared channel.
    pub fn lease(&self) -> LeaseClient<Channel> {
        LeaseClient::new(self.shared_channel())
    }

    /// Returns a client for maintenance, on the shared channel.
    pub fn maintenance(&self) -> MaintenanceClient<Channel> {
        MaintenanceClient::new(self.shared_channel())
    }

    /// Whether this member reports itself as the leader.
    pub async fn leads(&self) -> bool {
        let mut client = MaintenanceClient::new(self.channel().await);
        let status = client.status(StatusRequest {}).await.expect("it answers").into_inner();
        status.leader != 0 && status.header.is_some_and(|header| header.member_id == status.leader)
    }

    /// Reads a key. Repeats this until there is a leader.
    pub async fn read(&self, key: &str) -> Vec<u8> {
        eventually("a read", async || self.get(key).await).await
    }

    /// Tries once to read a key.
    pub async fn get(&self, key: &str) -> Result<Vec<u8>, Status> {
        let mut client = KvClient::new(self.channel().await);
        let request = RangeRequest { key: key.to_owned().into(), ..RangeRequest::default() };
        let answer = client.range(request).await?.into_inner();
        Ok(answer.kvs.first().map(|kv| kv.value.to_vec()).unwrap_or_default())
    }

    /// Writes a key. Repeats this until there is a leader.
    pub async fn put(&self, key: &str, value: Vec<u8>) {
        let mut client = KvClient::new(self.channel().await);
        let key = key.to_owned().into();
        let request = PutRequest { key, value: value.into(), ..PutRequest::default() };
        eventually("a write", async || client.put(request.clone()).await).await;
    }
}
