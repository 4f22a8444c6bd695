//! Describes the members of a cluster, writes the flags that define them, and starts them.
//!
//! A test starts `raft-node` with [`ClusterSpec::start`]. For another program or another kind of
//! process, it adds [`ClusterSpec::flags`] to its own command. etcd 3.4 accepts the same flags.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;

use crate::member::Member;
use crate::ports::free_ports;
use crate::workspace::raft_node;

/// Name of a member that has no `--name`.
const DEFAULT_NAME: &str = "default";

/// The members of a cluster. In all methods, `n` is an index in [`Self::members`].
#[derive(Clone, Debug)]
pub struct ClusterSpec {
    /// The members, in the order of `--initial-cluster`.
    pub members: Vec<MemberSpec>,
    /// Whether the members join a running cluster.
    is_existing: bool,
    /// Further flags of all members.
    common_flags: Vec<String>,
}

/// Name and URLs of one member.
#[derive(Clone, Debug)]
pub struct MemberSpec {
    /// The name. A member with the name `default` gets no `--name`.
    pub name: String,
    /// Advertised URL for clients.
    pub client_url: String,
    /// Advertised URL for peers, or several with commas between them.
    pub peer_url: String,
    /// URLs at which the member listens for clients, if they differ from the advertised one.
    pub listen_client_urls: Option<String>,
    /// URLs at which the member listens for peers, if they differ from the advertised one.
    pub listen_peer_urls: Option<String>,
}

impl MemberSpec {
    /// Describes a member that listens at the URLs that it advertises.
    pub fn new(name: &str, client_url: &str, peer_url: &str) -> Self {
        Self {
            name: name.to_owned(),
            client_url: client_url.to_owned(),
            peer_url: peer_url.to_owned(),
            listen_client_urls: None,
            listen_peer_urls: None,
        }
    }
}

impl ClusterSpec {
    /// Describes the members `m0`, `m1` and so on. Their ports stay free while a member is down.
    pub fn of(members: usize) -> Self {
        Self::at(free_ports(2 * members).as_chunks().0)
    }

    /// Like [`Self::of`], with fixed ports. Each member has one for clients and one for peers.
    pub fn at(ports: &[[u16; 2]]) -> Self {
        Self::new(ports.iter().enumerate().map(|(n, ports)| {
            let [client, peer] = ports.map(|port| format!("http://127.0.0.1:{port}"));
            MemberSpec::new(&format!("m{n}"), &client, &peer)
        }))
    }

    /// Describes one member on free ports that gets no `--name`.
    pub fn unnamed() -> Self {
        Self::of(1).named(&[DEFAULT_NAME])
    }

    /// Describes members with any names and URLs.
    pub fn new(members: impl IntoIterator<Item = MemberSpec>) -> Self {
        Self { members: Vec::from_iter(members), is_existing: false, common_flags: Vec::new() }
    }

    /// Gives the members other names.
    pub fn named(mut self, names: &[&str]) -> Self {
        assert_eq!(names.len(), self.members.len(), "each member needs one name");
        for (member, name) in self.members.iter_mut().zip(names) {
            member.name = (*name).to_owned();
        }
        self
    }

    /// Gives the advertised URLs other schemes, such as `https`.
    pub fn schemes(mut self, for_clients: &str, for_peers: &str) -> Self {
        for member in &mut self.members {
            member.client_url = format!("{for_clients}://{}", address(&member.client_url));
            member.peer_url = format!("{for_peers}://{}", address(&member.peer_url));
        }
        self
    }

    /// Adds a flag for all members, such as `--unsafe-no-fsync`.
    pub fn flag(mut self, flag: &str) -> Self {
        self.common_flags.push(flag.to_owned());
        self
    }

    /// Returns the same members with `--initial-cluster-state existing`.
    pub fn existing(&self) -> Self {
        Self { is_existing: true, ..self.clone() }
    }

    /// Returns a cluster of only the first members.
    pub fn first(&self, members: usize) -> Self {
        Self { members: self.members[..members].to_vec(), ..self.clone() }
    }

    /// Returns a cluster with the URLs at these places. The names do not move: in `only(&[0, 3])`,
    /// `m1` has the URLs of `m3`.
    pub fn only(&self, places: &[usize]) -> Self {
        let members = self.members.iter().zip(places).map(|(member, place)| MemberSpec {
            name: member.name.clone(),
            ..self.members[*place].clone()
        });
        Self { members: members.collect(), ..self.clone() }
    }

    /// Returns the advertised URL of a member for clients.
    pub fn client_url(&self, n: usize) -> &str {
        &self.members[n].client_url
    }

    /// Returns the advertised URL of a member for peers.
    pub fn peer_url(&self, n: usize) -> &str {
        &self.members[n].peer_url
    }

    /// Returns host and port of [`Self::client_url`].
    pub fn client_address(&self, n: usize) -> &str {
        address(self.client_url(n))
    }

    /// Returns host and port of [`Self::peer_url`].
    pub fn peer_address(&self, n: usize) -> &str {
        address(self.peer_url(n))
    }

    /// Starts a member as `raft-node`. It ends when its input is closed: see [`Member::stop`].
    pub fn start(&self, n: usize, data_dir: &Path) -> Member {
        self.start_with(n, data_dir, &[])
    }

    /// Starts a member with further flags. They replace earlier flags with the same name.
    pub fn start_with(&self, n: usize, data_dir: &Path, flags: &[&str]) -> Member {
        self.start_with_variables(n, data_dir, flags, &[])
    }

    /// Starts a member with further flags and environment variables.
    pub fn start_with_variables(
        &self,
        n: usize,
        data_dir: &Path,
        flags: &[&str],
        variables: &[(&str, &str)],
    ) -> Member {
        let mut command = self.command(n, data_dir, flags);
        command.envs(variables.iter().copied());
        Member::start_with_input(command)
    }

    /// Returns the command that [`Self::start_with`] starts.
    pub fn command(&self, n: usize, data_dir: &Path, flags: &[&str]) -> Command {
        let mut command = Command::new(raft_node());
        command.args(["--exit-on-stdin-eof", "--data-dir"]).arg(data_dir);
        command.args(self.flags(n)).args(flags);
        command
    }

    /// Returns the flags that define a member, and then those of [`Self::flag`].
    pub fn flags(&self, n: usize) -> Vec<String> {
        self.flags_with_list(n, &self.all_places())
    }

    /// Like [`Self::flags`], with only the members at the places `list` in `--initial-cluster`.
    /// If `list` is empty, that flag is left out.
    pub fn flags_with_list(&self, n: usize, list: &[usize]) -> Vec<String> {
        let mut flags = to_flags(self.settings(n, list));
        flags.extend_from_slice(&self.common_flags);
        flags
    }

    /// Returns the flags that define a member in `snapshot restore`.
    pub fn restore_flags(&self, n: usize) -> Vec<String> {
        to_flags(self.identity(n, &self.all_places()))
    }

    /// Returns the `ETCD_…` variables that define a member. They do not include [`Self::flag`].
    pub fn variables(&self, n: usize) -> BTreeMap<String, String> {
        let variable = |name: &str| format!("ETCD_{}", name.to_uppercase().replace('-', "_"));
        let settings = self.settings(n, &self.all_places());
        settings.into_iter().map(|(name, value)| (variable(name), value)).collect()
    }

    fn all_places(&self) -> Vec<usize> {
        (0..self.members.len()).collect()
    }

    /// Returns the settings of a start.
    fn settings(&self, n: usize, list: &[usize]) -> Vec<Setting> {
        let member = &self.members[n];
        let for_clients = member.listen_client_urls.as_ref().unwrap_or(&member.client_url);
        let for_peers = member.listen_peer_urls.as_ref().unwrap_or(&member.peer_url);
        let mut settings = self.identity(n, list);
        settings.push(("listen-client-urls", for_clients.clone()));
        settings.push(("advertise-client-urls", member.client_url.clone()));
        settings.push(("listen-peer-urls", for_peers.clone()));
        if self.is_existing {
            settings.push(("initial-cluster-state", "existing".to_owned()));
        }
        settings
    }

    /// Returns the settings that a start and a restore share.
    fn identity(&self, n: usize, list: &[usize]) -> Vec<Setting> {
        let member = &self.members[n];
        let mut settings = vec![("initial-advertise-peer-urls", member.peer_url.clone())];
        if member.name != DEFAULT_NAME {
            settings.push(("name", member.name.clone()));
        }
        if !list.is_empty() {
            settings.push(("initial-cluster", self.initial_cluster(list)));
        }
        settings
    }

    fn initial_cluster(&self, list: &[usize]) -> String {
        let mut entries: Vec<String> = Vec::new();
        for place in list {
            let MemberSpec { name, peer_url, .. } = &self.members[*place];
            entries.extend(peer_url.split(',').map(|url| format!("{name}={url}")));
        }
        entries.join(",")
    }
}

/// The name of a flag without its dashes, and its value.
type Setting = (&'static str, String);

/// Writes each setting as two words, the form in which [`Member::address`] finds the client URL.
fn to_flags(settings: Vec<Setting>) -> Vec<String> {
    settings.into_iter().flat_map(|(name, value)| [format!("--{name}"), value]).collect()
}

/// Returns a URL without its scheme.
fn address(url: &str) -> &str {
    url.split_once("://").expect("a URL has a scheme").1
}
