//! The settings with which the lab starts a member (name, directory, addresses), and the
//! command-line flags that are made from them.

use std::ffi::OsString;
use std::path::PathBuf;

use lab_protocol::MemberNo;

use crate::fabric::Fabric;
use crate::supervisor::{MemberPorts, Output};

/// Everything that is needed to start a member.
#[derive(Clone, Debug)]
pub struct StartSettings {
    /// Number of the member. Member 1 has the name `m1`.
    pub member: MemberNo,
    /// How it joins its cluster when its directory is empty.
    pub cluster: JoinMode,
    /// Cluster token.
    pub token: String,
    /// Data directory.
    pub data_dir: PathBuf,
    /// Ports on loopback.
    pub ports: MemberPorts,
    /// Proxy through which it dials its peers.
    pub proxy_url: String,
    /// Path of its control socket.
    pub control: PathBuf,
    /// Directory in which the training program keeps writes that a power loss can undo; `None` for
    /// other programs.
    pub power: Option<PathBuf>,
    /// Buffer for its output.
    pub output: Output,
    /// Flags that a person typed; they replace the flags that say how the member joins its cluster.
    pub typed: Option<Vec<String>>,
}

/// How a member with an empty directory joins its cluster.
#[derive(Clone, Debug)]
pub enum JoinMode {
    /// It is one of these founding members, ascending.
    Founds(Vec<MemberNo>),
    /// It was added later. Contains the members at that time, in the format of `--initial-cluster`.
    Joins(String),
}

impl StartSettings {
    /// Returns the flags for name, directory and addresses, which `raft-node` and etcd share.
    pub(super) fn address_flags(&self, peer_url: fn(MemberNo) -> String) -> Vec<OsString> {
        let client = client_url(self.ports);
        flags([
            ("--name", self.member.to_string().into()),
            ("--data-dir", self.data_dir.clone().into()),
            ("--listen-client-urls", client.clone().into()),
            ("--advertise-client-urls", client.into()),
            ("--listen-peer-urls", format!("http://127.0.0.1:{}", self.ports.peer).into()),
            ("--initial-advertise-peer-urls", peer_url(self.member).into()),
        ])
    }

    /// Returns the flags that say how the member joins its cluster, or those that were typed.
    pub(super) fn cluster_flags(&self, peer_url: fn(MemberNo) -> String) -> Vec<OsString> {
        if let Some(typed) = &self.typed {
            // These flags override the lab's settings: the last value of a repeated flag counts.
            return typed.iter().map(OsString::from).collect();
        }
        let (members, state) = match &self.cluster {
            JoinMode::Founds(members) => {
                let named: Vec<_> =
                    members.iter().map(|&peer| (peer.to_string(), peer_url(peer))).collect();
                let named = named.iter().map(|(name, url)| (name.as_str(), url.as_str()));
                (initial_cluster(named), "new")
            }
            JoinMode::Joins(members) => (members.clone(), "existing"),
        };
        flags([
            ("--initial-cluster", members.into()),
            ("--initial-cluster-token", self.token.clone().into()),
            ("--initial-cluster-state", state.into()),
        ])
    }
}

/// Returns flags and values as separate arguments.
pub(super) fn flags<const N: usize>(flags: [(&str, OsString); N]) -> Vec<OsString> {
    flags.into_iter().flat_map(|(flag, value)| [flag.into(), value]).collect()
}

/// URL at which clients reach a member.
pub fn client_url(ports: MemberPorts) -> String {
    format!("http://127.0.0.1:{}", ports.client)
}

/// Peer URL of a member that runs our own node.
pub fn peer_url(member: MemberNo) -> String {
    format!("http://{}", Fabric::virtual_name(member))
}

/// Peer URL of a member that runs etcd. It has an IP address instead of a name, because etcd
/// resolves names before it dials, and `m1.test` is not in the DNS. The address is reserved for
/// documentation (RFC 5737) and belongs to no machine. etcd dials it through the lab's proxy, so no
/// packet leaves this machine.
pub(super) fn peer_url_by_address(member: MemberNo) -> String {
    format!("http://{}", Fabric::virtual_address(member))
}

/// Writes members with name and peer URL, in the format of `--initial-cluster`.
pub fn initial_cluster<'a>(members: impl IntoIterator<Item = (&'a str, &'a str)>) -> String {
    let members: Vec<_> = members.into_iter().map(|(name, url)| format!("{name}={url}")).collect();
    members.join(",")
}
