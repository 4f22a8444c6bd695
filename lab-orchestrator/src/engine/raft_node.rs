//! Our own node, `raft-node`, which takes etcd's flag names.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf};

use super::addresses::Addresses;
use super::start_settings::{StartSettings, flags};
use super::{EngineError, MemberFiles, version_output};
use crate::supervisor::Launch;

/// Flag with which a member exits when its standard input is closed.
const EXIT_WITH_STDIN: &str = "--exit-on-stdin-eof";

/// Start of the line with our own version in the output of `--version`; the other lines are etcd's.
const VERSION_LINE: &str = "Raftlab Version:";

/// The program, with extra flags for each member.
#[derive(Clone, Debug)]
pub struct RaftNode {
    program: PathBuf,
    extra_args: Vec<OsString>,
}

impl RaftNode {
    /// Finds the node at this path. Every member gets `extra_args` besides its own flags.
    pub fn new(program: &Path, extra_args: Vec<OsString>) -> Result<Self, EngineError> {
        let program = std::fs::canonicalize(program)
            .ok()
            .filter(|path| path.is_file())
            .ok_or_else(|| EngineError::Missing(program.to_owned()))?;
        Ok(Self { program, extra_args })
    }

    /// The program.
    pub fn program(&self) -> &Path {
        &self.program
    }

    /// Name and version of the program, such as `raft-node 0.1.0`; without a version its file name.
    pub async fn version(&self) -> String {
        let output = version_output(&self.program).await.unwrap_or_default();
        let name = self.program.file_name().unwrap_or_default().to_string_lossy().into_owned();
        let own_version = output.lines().find_map(|line| line.strip_prefix(VERSION_LINE));
        match own_version.or_else(|| output.lines().next()).map(str::trim) {
            Some(version) if !version.is_empty() => {
                let version: String = version.chars().take(80).collect();
                format!("{name} {version}")
            }
            Some(_) | None => name,
        }
    }

    pub(super) fn addresses(has_tls: bool) -> Addresses {
        Addresses { has_peer_ips: false, has_tls }
    }

    /// Returns how to start a member.
    pub fn launch(&self, settings: &StartSettings) -> Launch {
        let addresses = Self::addresses(settings.certificates.is_some());
        let telemetry = format!("http://127.0.0.1:{}", settings.ports.telemetry);
        // The training program takes its own flags before all others.
        let mut args = Vec::new();
        if let Some(power) = &settings.power {
            args.extend(flags([("--power-loss", power.into())]));
        }
        args.extend(self.extra_args.iter().cloned());
        args.extend(flags([("--lab-control", settings.control.clone().into())]));
        args.extend(settings.address_flags(addresses));
        args.extend(flags([
            ("--listen-telemetry-urls", telemetry.into()),
            ("--peer-proxy", OsString::from(&settings.proxy_url)),
        ]));
        args.extend(settings.cluster_flags(addresses));
        args.push(EXIT_WITH_STDIN.into());
        Launch {
            member: settings.member,
            program: self.program.clone(),
            args,
            environment: BTreeMap::new(),
            output: settings.output.clone(),
        }
    }

    /// Names of the files in a data directory.
    pub fn files(&self) -> MemberFiles {
        MemberFiles::OF_RAFT_NODE
    }

    /// Returns the command that starts a member in a shell.
    pub fn shell_command(&self, settings: &StartSettings) -> Vec<String> {
        let Launch { program, args, .. } = self.launch(settings);
        let args = args.iter().filter(|arg| *arg != EXIT_WITH_STDIN);
        let words = std::iter::once(program.as_os_str()).chain(args.map(OsString::as_os_str));
        words.map(|word| word.to_string_lossy().into_owned()).collect()
    }
}

#[cfg(test)]
mod tests {
    use lab_protocol::MemberNo;

    use super::super::JoinMode;
    use super::*;
    use crate::supervisor::{MemberPorts, Output};

    #[test]
    fn the_flags_are_those_of_etcd() {
        let node = RaftNode::new(Path::new("/bin/sh"), vec!["--heartbeat-interval=50".into()])
            .expect("there is a shell");
        let mut settings = StartSettings {
            member: MemberNo(2),
            cluster: JoinMode::Founds(vec![MemberNo(1), MemberNo(2)]),
            token: "t".into(),
            data_dir: "/d/m2/data".into(),
            ports: MemberPorts { client: 1, peer: 2, telemetry: 3 },
            certificates: None,
            checks_peer_name: true,
            proxy_url: "socks5://127.0.0.1:4".into(),
            control: "/d/m2/control".into(),
            power: Some("/d/m2/power".into()),
            output: Output::new(None),
            typed: None,
        };
        let args = |settings: &StartSettings| {
            let args = node.launch(settings).args;
            let args: Vec<_> = args.iter().map(|arg| arg.to_string_lossy().into_owned()).collect();
            args.join(" ")
        };
        assert_eq!(
            args(&settings),
            "--power-loss /d/m2/power --heartbeat-interval=50 --lab-control /d/m2/control \
             --name m2 --data-dir /d/m2/data --listen-client-urls http://127.0.0.1:1 \
             --advertise-client-urls http://127.0.0.1:1 --listen-peer-urls http://127.0.0.1:2 \
             --initial-advertise-peer-urls http://m2.test:2380 \
             --listen-telemetry-urls http://127.0.0.1:3 --peer-proxy socks5://127.0.0.1:4 \
             --initial-cluster m1=http://m1.test:2380,m2=http://m2.test:2380 \
             --initial-cluster-token t --initial-cluster-state new --exit-on-stdin-eof"
        );
        settings.cluster = JoinMode::Joins("m1=http://m1.test:2380,m2=http://m2.test:2380".into());
        let joins = "--initial-cluster m1=http://m1.test:2380,m2=http://m2.test:2380 \
                     --initial-cluster-token t --initial-cluster-state existing";
        assert!(args(&settings).contains(joins), "{}", args(&settings));

        settings.typed = Some(vec!["--force-new-cluster".into()]);
        let by_hand = node.shell_command(&settings);
        assert!(by_hand[0].starts_with('/') && by_hand.last().is_some_and(|w| w.contains("force")));
        let typed = args(&settings);
        assert!(typed.ends_with("--force-new-cluster --exit-on-stdin-eof"), "{typed}");
        assert!(!typed.contains("--initial-cluster "), "{typed}");
    }

    #[test]
    fn the_error_names_a_missing_program() {
        let error = RaftNode::new(Path::new("/no/such/raft-node"), vec![]).expect_err("missing");
        assert!(error.to_string().contains("/no/such/raft-node"), "{error}");
    }
}
