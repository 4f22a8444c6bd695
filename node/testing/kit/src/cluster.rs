//! Starts clusters of `raft-node` or etcd, and calls them with `etcdctl`.

use std::io::Write as _;
use std::path::Path;
use std::process::{Command, Stdio};

use crate::etcd::Programs;
use crate::process::Process;
use crate::spec::{ClusterSpec, MemberSpec};
use crate::transport::Transport;
use crate::wait::{TIMEOUT, wait_for};
use crate::workspace::program;

/// Number of first members of a cluster.
pub const FIRST_MEMBERS: usize = 3;

/// Maximum number of members, including those that join later.
pub const MAX_MEMBERS: usize = 5;

/// Kind of the members.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind<'a> {
    /// Real etcd.
    Etcd,
    /// `raft-node`, with its path.
    RaftNode(&'a str),
}

/// A running cluster; its members are killed on drop. Members are numbered from 1: member 1 is
/// `m1`.
#[derive(Debug)]
pub struct Cluster<'a> {
    /// Paths of etcd's programs.
    pub programs: &'a Programs,
    kind: Kind<'a>,
    flags: &'a [String],
    transport: Transport<'a>,
    processes: [Option<Process>; MAX_MEMBERS],
    /// Whether each member was started at least once.
    was_started: [bool; MAX_MEMBERS],
    /// Client URL of each member.
    pub client_urls: Vec<String>,
    /// Peer URL of each member.
    pub peer_urls: Vec<String>,
    folder: tempfile::TempDir,
}

impl<'a> Cluster<'a> {
    /// Starts three members and waits until all of them are listed as started. Also writes the key
    /// `first`, so the revision is 2.
    ///
    /// `ports` must contain two ports for each of [`MAX_MEMBERS`] members. With the same ports,
    /// clusters of both kinds have the same ids.
    pub fn start(
        programs: &'a Programs,
        kind: Kind<'a>,
        ports: &[u16],
        flags: &'a [String],
    ) -> Self {
        Self::start_with(programs, kind, ports, flags, Transport::Plaintext)
    }

    /// Does the same as [`Self::start`], with or without TLS.
    pub fn start_with(
        programs: &'a Programs,
        kind: Kind<'a>,
        ports: &[u16],
        flags: &'a [String],
        transport: Transport<'a>,
    ) -> Self {
        let mut cluster = Self::new(programs, kind, ports, flags, transport);
        (1..=FIRST_MEMBERS).for_each(|member| cluster.run(member));
        cluster.await_answer("a leader", &["get", "first"]);
        let put = cluster.call(&[], &["put", "first", "1"], "");
        assert_eq!(put, "OK\n", "the first put, once there is a leader");
        for member in 1..=FIRST_MEMBERS {
            cluster.await_started(member);
        }
        // After a linearizable read, each member knows the client URLs of all.
        for member in 1..=FIRST_MEMBERS {
            cluster.call(&[member], &["get", "first"], "");
        }
        cluster
    }

    /// Restores a snapshot into three data directories, with `etcdctl` or with `raft-ctl`.
    /// Starts no member: see [`Self::run`].
    pub fn restore(
        programs: &'a Programs,
        kind: Kind<'a>,
        ports: &[u16],
        flags: &'a [String],
        snapshot: &Path,
    ) -> Self {
        let cluster = Self::new(programs, kind, ports, flags, Transport::Plaintext);
        let program = match kind {
            Kind::Etcd => programs.etcdctl.clone(),
            Kind::RaftNode(_) => program("raft-ctl"),
        };
        for member in 1..=FIRST_MEMBERS {
            let output = Command::new(&program)
                .env("ETCDCTL_API", "3")
                .args(["--endpoints", &cluster.endpoints(&[member]), "snapshot", "restore"])
                .arg(snapshot)
                .args(revision_keeping_flag(&program))
                .args(cluster.spec().first(FIRST_MEMBERS).restore_flags(member - 1))
                .args(cluster.directory_and_token(member))
                .output()
                .unwrap_or_else(|error| panic!("failed to start {}: {error}", program.display()));
            assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        }
        cluster
    }

    fn new(
        programs: &'a Programs,
        kind: Kind<'a>,
        ports: &[u16],
        flags: &'a [String],
        transport: Transport<'a>,
    ) -> Self {
        let scheme = transport.scheme();
        let urls = |ports: &[u16]| -> Vec<_> {
            ports.iter().map(|port| format!("{scheme}://127.0.0.1:{port}")).collect()
        };
        Self {
            programs,
            kind,
            flags,
            transport,
            processes: [const { None }; MAX_MEMBERS],
            was_started: [false; MAX_MEMBERS],
            client_urls: urls(&ports[..MAX_MEMBERS]),
            peer_urls: urls(&ports[MAX_MEMBERS..]),
            folder: tempfile::tempdir().expect("a directory"),
        }
    }

    /// Describes all members, including those that join later.
    fn spec(&self) -> ClusterSpec {
        ClusterSpec::new((0..MAX_MEMBERS).map(|at| {
            MemberSpec::new(&format!("m{}", at + 1), &self.client_urls[at], &self.peer_urls[at])
        }))
    }

    /// Returns the flags for a member's data directory and the token, for a start and a restore.
    fn directory_and_token(&self, member: usize) -> [String; 2] {
        [
            format!("--data-dir={}", self.folder.path().join(format!("m{member}")).display()),
            "--initial-cluster-token=same".to_owned(),
        ]
    }

    /// Starts the process of a member. Members after the first three must have been added to the
    /// cluster before.
    pub fn run(&mut self, member: usize) {
        let program = match self.kind {
            Kind::Etcd => self.programs.etcd.clone(),
            Kind::RaftNode(path) => path.into(),
        };
        let at = member - 1;
        let mut spec = self.spec();
        let mut list = Vec::from_iter(0..FIRST_MEMBERS);
        if member > FIRST_MEMBERS {
            // The list of a member that joins has the first members and itself.
            list.push(at);
            spec = spec.existing();
        }
        let mut command = Command::new(program);
        command
            .args(spec.flags_with_list(at, &list))
            .args(self.directory_and_token(member))
            .args(self.transport.member_flags())
            .args(self.flags);
        self.processes[at] = Some(Process::start(&mut command));
        self.was_started[at] = true;
    }

    /// Kills a member, if it runs.
    pub fn crash(&mut self, member: usize) {
        self.processes[member - 1] = None;
    }

    /// Sends a signal to a member, such as SIGSTOP or SIGCONT.
    pub fn signal(&self, member: usize, signal: rustix::process::Signal) {
        self.processes[member - 1].as_ref().expect("it runs").signal(signal);
    }

    /// Returns the client URLs of `members`. If `members` is empty, returns those of all members
    /// that were started.
    pub fn endpoints(&self, members: &[usize]) -> String {
        let urls = (1..=MAX_MEMBERS)
            .filter(|member| {
                if members.is_empty() {
                    self.was_started[member - 1]
                } else {
                    members.contains(member)
                }
            })
            .map(|member| self.client_urls[member - 1].as_str());
        urls.collect::<Vec<_>>().join(",")
    }

    /// Builds a call of `etcdctl`. With TLS, the call gets the CA and the certificate of `root`,
    /// unless it has `--cacert` or `--cert`.
    pub fn etcdctl(&self, members: &[usize], words: &[impl AsRef<str>]) -> Command {
        // A call that hangs is killed and exits with 124, so that a transcript shows it.
        let mut command = Command::new("timeout");
        command
            .arg("--kill-after=10")
            .arg(TIMEOUT.as_secs().to_string())
            .arg(&self.programs.etcdctl);
        command.env("ETCDCTL_API", "3");
        // `--endpoints` in the call itself has priority.
        if !words.iter().any(|word| word.as_ref().starts_with("--endpoints")) {
            command.args(["--endpoints", &self.endpoints(members)]);
        }
        command.args(self.transport.etcdctl_flags(words));
        command.args(words.iter().map(AsRef::as_ref));
        command
    }

    /// Calls `etcdctl`; returns its standard error, its standard output and, if it failed, the exit
    /// code.
    pub fn call(&self, members: &[usize], words: &[impl AsRef<str>], input: &str) -> String {
        let mut process = self
            .etcdctl(members, words)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .expect("etcdctl starts");
        let mut stdin = process.stdin.take().expect("piped");
        // The program may exit without reading its input.
        stdin.write_all(input.as_bytes()).ok();
        drop(stdin);
        let output = process.wait_with_output().expect("etcdctl ends");
        let mut text =
            String::from_utf8_lossy(&[output.stderr, output.stdout].concat()).into_owned();
        if let Some(code @ 1..) = output.status.code() {
            text.push_str(&format!("ended with {code}\n"));
        }
        text
    }

    /// Repeats a call until it succeeds. `what` describes the awaited result for the error message.
    pub fn await_answer(&self, what: &str, words: &[&str]) {
        wait_for(what, || {
            let output = self.call(&[], words, "");
            if output.contains("ended with") { Err(output) } else { Ok(()) }
        });
    }

    /// Waits until a member is listed as started; returns its id.
    pub fn await_started(&self, member: usize) -> u64 {
        wait_for(&format!("m{member} to be listed as started"), || {
            let list = self.call(&[], &["member", "list"], "");
            let found = list.lines().find_map(|line| {
                let columns: Vec<_> = line.split(", ").collect();
                let [id, "started", name, _, client_url, ..] = columns[..] else { return None };
                // The first members have their names before they have published their URLs.
                (name == format!("m{member}") && !client_url.is_empty())
                    .then(|| u64::from_str_radix(id, 16).ok())?
            });
            found.ok_or(list)
        })
    }
}

/// Returns the flag with which a restore by `tool` keeps the revision. etcd's tools need none.
pub fn revision_keeping_flag(tool: &Path) -> Option<&'static str> {
    tool.ends_with("raft-ctl").then_some("--bump-revision=0")
}
