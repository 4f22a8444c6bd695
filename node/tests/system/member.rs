//! Starts members as processes of `raft-node`, and calls them.

use std::io::Read;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use etcd_api::etcdserverpb::kv_client::KvClient;
use etcd_api::etcdserverpb::maintenance_client::MaintenanceClient;
use etcd_api::etcdserverpb::{PutRequest, RangeRequest, StatusRequest};
use tonic::transport::{Channel, Endpoint};
use tonic::{Response, Status};

/// Time limit for every step.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(60);

/// A member as a process.
pub(crate) struct Member {
    pub(crate) process: Child,
    client_url: String,
}

impl Drop for Member {
    fn drop(&mut self) {
        // It may have ended already.
        self.process.kill().ok();
        self.process.wait().ok();
    }
}

/// URLs of the members of a cluster, for clients and for peers.
pub(crate) struct Urls(Vec<[String; 2]>);

impl Urls {
    /// Chooses ports that stay free while a member is down.
    pub(crate) fn of(members: usize) -> Self {
        Self::at(testkit::free_ports(2 * members).as_chunks().0)
    }

    /// Returns URLs with fixed ports. Each member has one port for clients and one for peers.
    pub(crate) fn at(ports: &[[u16; 2]]) -> Self {
        let url = |port: u16| format!("http://127.0.0.1:{port}");
        Self(ports.iter().map(|ports| ports.map(url)).collect())
    }

    /// Returns the same URLs for fewer members.
    pub(crate) fn first(&self, members: usize) -> Self {
        Self(self.0[..members].to_vec())
    }

    /// Returns host and port of a member for clients.
    pub(crate) fn client(&self, n: usize) -> &str {
        self.0[n][0].trim_start_matches("http://")
    }

    /// Returns host and port of a member for peers.
    pub(crate) fn peer(&self, n: usize) -> &str {
        self.0[n][1].trim_start_matches("http://")
    }

    /// Starts one of the members.
    pub(crate) fn start(&self, n: usize, data_dir: &Path) -> Member {
        self.start_with(n, data_dir, &[])
    }

    /// Starts one of the members with additional flags.
    pub(crate) fn start_with(&self, n: usize, data_dir: &Path, flags: &[&str]) -> Member {
        self.start_with_variables(n, data_dir, flags, &[])
    }

    /// Starts one of the members with additional flags and environment variables.
    pub(crate) fn start_with_variables(
        &self,
        n: usize,
        data_dir: &Path,
        flags: &[&str],
        variables: &[(&str, &str)],
    ) -> Member {
        let initial: Vec<String> =
            self.0.iter().enumerate().map(|(n, [_, peer])| format!("m{n}={peer}")).collect();
        let [client, peer] = &self.0[n];
        let process = Command::new(env!("CARGO_BIN_EXE_raft-node"))
            .args(["--name", &format!("m{n}"), "--exit-on-stdin-eof"])
            .arg("--data-dir")
            .arg(data_dir)
            .args(["--listen-client-urls", client, "--advertise-client-urls", client])
            .args(["--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer])
            .args(["--initial-cluster", &initial.join(",")])
            // Keep few entries, so that a member that was down needs a snapshot.
            .args(["--snapshot-count", "10", "--experimental-snapshot-catchup-entries", "5"])
            .args(flags)
            .envs(variables.iter().copied())
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::piped())
            .spawn()
            .expect("the program starts");
        Member { process, client_url: client.clone() }
    }
}

/// Requests a membership change, and repeats it while the members are not yet connected.
pub(crate) async fn change_members<T>(
    mut request: impl AsyncFnMut() -> Result<Response<T>, Status>,
) -> T {
    let since = Instant::now();
    loop {
        match request().await {
            Ok(answer) => return answer.into_inner(),
            Err(status) => {
                let can_retry = status.message().contains("unhealthy") && since.elapsed() < TIMEOUT;
                assert!(can_retry, "the membership change was refused: {status}");
            }
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

impl Member {
    /// Starts a cluster with one member.
    pub(crate) fn start(data_dir: &Path) -> Self {
        Urls::of(1).start(0, data_dir)
    }

    /// Kills the process.
    pub(crate) fn crash(&mut self) {
        self.process.kill().expect("it runs or has run");
        self.process.wait().expect("it is our child");
    }

    /// Closes the standard input and waits for the end of the process. Returns its exit code and
    /// its log.
    pub(crate) fn stop(&mut self) -> (Option<i32>, String) {
        drop(self.process.stdin.take());
        self.wait_for_exit()
    }

    /// Waits until the process ends by itself. Returns its exit code and its log.
    pub(crate) fn wait_for_exit(&mut self) -> (Option<i32>, String) {
        let mut stderr = self.process.stderr.take().expect("it is read only once");
        // Read while waiting, because a full pipe would block the process.
        let reading = std::thread::spawn(move || {
            let mut log = String::new();
            stderr.read_to_string(&mut log).expect("it is text");
            log
        });
        let since = Instant::now();
        loop {
            if let Some(status) = self.process.try_wait().expect("it is our child") {
                return (status.code(), reading.join().expect("it ends with the process"));
            }
            assert!(since.elapsed() < TIMEOUT, "the process is still there");
            std::thread::sleep(Duration::from_millis(20));
        }
    }

    pub(crate) async fn channel(&self) -> Channel {
        let endpoint = Endpoint::from_shared(self.client_url.clone()).expect("a URL");
        let since = Instant::now();
        loop {
            match endpoint.connect().await {
                Ok(channel) => return channel,
                Err(error) => assert!(since.elapsed() < TIMEOUT, "no answer: {error}"),
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    /// Whether this member reports itself as the leader.
    pub(crate) async fn leads(&self) -> bool {
        let mut client = MaintenanceClient::new(self.channel().await);
        let status = client.status(StatusRequest {}).await.expect("it answers").into_inner();
        status.leader != 0 && status.header.is_some_and(|header| header.member_id == status.leader)
    }

    /// Reads a key.
    pub(crate) async fn get(&self, key: &str) -> Result<Vec<u8>, Status> {
        let mut client = KvClient::new(self.channel().await);
        let request = RangeRequest { key: key.to_owned().into(), ..RangeRequest::default() };
        let answer = client.range(request).await?.into_inner();
        Ok(answer.kvs.first().map(|kv| kv.value.to_vec()).unwrap_or_default())
    }

    /// Writes a key. Repeats this until there is a leader.
    pub(crate) async fn put(&self, key: &str, value: Vec<u8>) {
        let mut client = KvClient::new(self.channel().await);
        let since = Instant::now();
        loop {
            let (key, value) = (key.to_owned().into(), value.clone().into());
            match client.put(PutRequest { key, value, ..PutRequest::default() }).await {
                Ok(_) => return,
                Err(error) => assert!(since.elapsed() < TIMEOUT, "not written: {error}"),
            }
        }
    }
}
