//! The settings with which the lab starts a member (name, directory, addresses), and the
//! command-line flags that are made from them.

use std::ffi::OsString;
use std::path::PathBuf;

use lab_protocol::MemberNo;

use super::addresses::Addresses;
use crate::security::{CertificateFiles, MEMBER_NAME};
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
    /// Its certificate, if the cluster has TLS.
    pub certificates: Option<CertificateFiles>,
    /// Whether its peers need the name that the lab puts into the certificates of members.
    pub checks_peer_name: bool,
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
    /// Returns the flags for name, directory, addresses and TLS, which `raft-node` and etcd share.
    pub(super) fn address_flags(&self, addresses: Addresses) -> Vec<OsString> {
        let client = addresses.client_url(self.ports);
        let mut all = flags([
            ("--name", self.member.to_string().into()),
            ("--data-dir", self.data_dir.clone().into()),
            ("--listen-client-urls", client.clone().into()),
            ("--advertise-client-urls", client.into()),
            ("--listen-peer-urls", addresses.listen_peer_url(self.ports).into()),
            ("--initial-advertise-peer-urls", addresses.peer_url(self.member).into()),
        ]);
        if let Some(CertificateFiles { ca, cert, key }) = &self.certificates {
            for side in ["--", "--peer-"] {
                for (flag, path) in
                    [("cert-file", cert), ("key-file", key), ("trusted-ca-file", ca)]
                {
                    all.extend([format!("{side}{flag}").into(), path.into()]);
                }
                all.push(format!("{side}client-cert-auth=true").into());
            }
            if self.checks_peer_name {
                all.push(format!("--peer-cert-allowed-cn={MEMBER_NAME}").into());
            }
        }
        all
    }

    /// Returns the flags that say how the member joins its cluster, or those that were typed.
    pub(super) fn cluster_flags(&self, addresses: Addresses) -> Vec<OsString> {
        if let Some(typed) = &self.typed {
            // These flags override the lab's settings: the last value of a repeated flag counts.
            return typed.iter().map(OsString::from).collect();
        }
        let (members, state) = match &self.cluster {
            JoinMode::Founds(members) => {
                let named: Vec<_> = members
                    .iter()
                    .map(|&peer| (peer.to_string(), addresses.peer_url(peer)))
                    .collect();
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

/// Writes members with name and peer URL, in the format of `--initial-cluster`.
pub fn initial_cluster<'a>(members: impl IntoIterator<Item = (&'a str, &'a str)>) -> String {
    let members: Vec<_> = members.into_iter().map(|(name, url)| format!("{name}={url}")).collect();
    members.join(",")
}
