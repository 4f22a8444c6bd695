//! A single member, `raft-node` or etcd, as a child process.

use std::path::{Path, PathBuf};
use std::process::Command;

use etcd_api::etcdserverpb::RangeRequest;
use etcd_api::etcdserverpb::kv_client::KvClient;
use etcd_api::etcdserverpb::lease_client::LeaseClient;
use etcd_api::etcdserverpb::maintenance_client::MaintenanceClient;
use testkit::{Process, eventually, free_ports};
use tonic::transport::Channel;

/// Maximum size of a response in bytes; enough for a page of keys.
const MAX_RESPONSE_BYTES: usize = 256 << 20;

/// A running member; killed on drop.
pub(crate) struct Member {
    process: Process,
    endpoint: String,
    channel: Channel,
}

impl Member {
    /// Starts `server` with a data directory in `folder`. If `restored` has a tool and a snapshot,
    /// the tool first restores the snapshot into the data directory. Returns when a read succeeds.
    pub(crate) async fn start(
        server: &Path,
        folder: &Path,
        name: &str,
        restored: Option<(&Path, &Path)>,
    ) -> Self {
        Self::start_with(server, folder, name, restored, &[]).await
    }

    /// Like [`Self::start`], with more flags for the restore.
    pub(crate) async fn start_with(
        server: &Path,
        folder: &Path,
        name: &str,
        restored: Option<(&Path, &Path)>,
        flags: &[&str],
    ) -> Self {
        let [client, peer] = *free_ports(2) else { panic!("two ports were requested") };
        let (client, peer) =
            (format!("http://127.0.0.1:{client}"), format!("http://127.0.0.1:{peer}"));
        let data_dir = folder.join(name);
        let cluster = format!("{name}={peer}");
        if let Some((tool, snapshot)) = restored {
            let output = Command::new(tool)
                .env("ETCDCTL_API", "3")
                .args(["--endpoints", &client, "snapshot", "restore"])
                .arg(snapshot)
                .args(flags)
                .args(["--name", name, "--initial-cluster", &cluster])
                .args(["--initial-advertise-peer-urls", &peer, "--data-dir"])
                .arg(&data_dir)
                .output()
                .expect("the tool starts");
            let errors = String::from_utf8_lossy(&output.stderr);
            assert!(output.status.success(), "{}: {errors}", tool.display());
        }
        let mut command = Command::new(server);
        command
            .args(["--name", name, "--data-dir"])
            .arg(&data_dir)
            .args(["--listen-client-urls", &client, "--advertise-client-urls", &client])
            .args(["--listen-peer-urls", &peer, "--initial-advertise-peer-urls", &peer])
            .args(["--initial-cluster", &cluster]);
        let process = Process::start(&mut command);
        let channel = Channel::from_shared(client.clone()).expect("a URL").connect_lazy();
        let member = Self { process, endpoint: client.replace("http://", ""), channel };
        let request = RangeRequest { key: b"a".to_vec().into(), ..RangeRequest::default() };
        eventually(&format!("a read of {name}"), async || member.kv().range(request.clone()).await)
            .await;
        member
    }

    /// Host and port for clients.
    pub(crate) fn endpoint(&self) -> &str {
        &self.endpoint
    }

    /// Process id.
    pub(crate) fn process(&self) -> u32 {
        self.process.id()
    }

    pub(crate) fn kv(&self) -> KvClient<Channel> {
        KvClient::new(self.channel.clone()).max_decoding_message_size(MAX_RESPONSE_BYTES)
    }

    pub(crate) fn lease(&self) -> LeaseClient<Channel> {
        LeaseClient::new(self.channel.clone())
    }

    pub(crate) fn maintenance(&self) -> MaintenanceClient<Channel> {
        MaintenanceClient::new(self.channel.clone())
    }

    /// Saves a snapshot of the member with a tool; returns its path.
    pub(crate) fn save(&self, tool: &Path, to: &Path) -> PathBuf {
        let output = Command::new(tool)
            .env("ETCDCTL_API", "3")
            .args(["--endpoints", &self.endpoint, "snapshot", "save"])
            .arg(to)
            .output()
            .expect("the tool starts");
        let errors = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "{}: {errors}", tool.display());
        to.to_path_buf()
    }
}
