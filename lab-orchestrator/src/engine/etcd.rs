//! Real etcd, version 3.4 and later.
//!
//! etcd has no flag for a proxy, but it reads the environment variable `HTTP_PROXY`. Go ignores
//! this variable for loopback addresses, so the peers have virtual addresses. etcd does not exit
//! when its standard input is closed, so the kernel has to end it when the lab ends
//! ([`end_with_lab`](crate::supervisor::end_with_lab)). This works on Linux only. The lab reads
//! elections from etcd's log, which is written as JSON.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use lab_protocol::EngineKind;
use tokio::process::Command;

use super::addresses::Addresses;
use super::start_settings::{StartSettings, flags};
use super::{EngineError, MemberFiles, VERSION_DEADLINE, version_output};
use crate::supervisor::Launch;

/// Start of the line with the version in the output of `--version`.
const VERSION_LINE: &str = "etcd Version:";

/// Flags with which `raft-node` behaves as etcd does. etcd does not know them, and needs none.
const AS_IN_ETCD: [&str; 2] = ["--compare-keys=false", "--strict-bootstrap=false"];

fn is_as_in_etcd(flag: &OsString) -> bool {
    AS_IN_ETCD.iter().any(|known| flag == known)
}

/// The program, with extra flags for each member.
#[derive(Clone, Debug)]
pub struct Etcd {
    program: PathBuf,
    extra_args: Vec<OsString>,
}

impl Etcd {
    /// Finds etcd at this path, or by this name on the search path. Every member gets `extra_args`
    /// besides its own flags.
    ///
    /// # Errors
    /// etcd was not found, or it would keep running after the lab on this system.
    pub fn new(program: &Path, mut extra_args: Vec<OsString>) -> Result<Self, EngineError> {
        extra_args.retain(|flag| !is_as_in_etcd(flag));
        if !cfg!(target_os = "linux") {
            return Err(EngineError::UnsupportedSystem);
        }
        let program =
            find_program(program).ok_or_else(|| EngineError::NoEtcd(program.to_owned()))?;
        Ok(Self { program, extra_args })
    }

    /// The program.
    pub fn program(&self) -> &Path {
        &self.program
    }

    /// Name and version of the program, such as `etcd 3.4.23`.
    pub async fn version(&self) -> String {
        let output = version_output(&self.program).await.unwrap_or_default();
        let version =
            output.lines().find_map(|line| line.strip_prefix(VERSION_LINE)).map(str::trim);
        EngineKind::etcd(
            version.filter(|version| !version.is_empty()).unwrap_or("of unknown version"),
        )
    }

    /// Checks that the program is etcd. A program that answers too late passes, because the machine
    /// may be busy.
    ///
    /// # Errors
    /// It does not print etcd's version.
    pub async fn check_identity(&self) -> Result<(), EngineError> {
        match version_output(&self.program).await {
            Some(output) if !output.contains(VERSION_LINE) => {
                Err(EngineError::NotEtcd(self.program.clone()))
            }
            Some(_) | None => Ok(()),
        }
    }

    /// Returns the first of these flags (`--name` or `--name=value`) that the program's help does
    /// not list.
    pub async fn unknown_flag(&self, flags: &[OsString]) -> Option<String> {
        let mut command = Command::new(&self.program);
        command.arg("--help").stdin(Stdio::null()).kill_on_drop(true);
        let help = tokio::time::timeout(VERSION_DEADLINE, command.output()).await.ok()?.ok()?;
        let help = [help.stdout, help.stderr].concat();
        let help = String::from_utf8_lossy(&help);
        let known = |name: &str| help.split_whitespace().any(|word| word == name);
        let names = flags.iter().filter(|flag| !is_as_in_etcd(flag)).filter_map(|flag| {
            let flag = flag.to_string_lossy().into_owned();
            let name = flag.split('=').next()?.to_owned();
            name.starts_with("--").then_some(name)
        });
        names.into_iter().find(|name| !known(name))
    }

    pub(super) fn addresses(has_tls: bool) -> Addresses {
        Addresses { has_peer_ips: true, has_tls }
    }

    /// Returns how to start a member.
    pub fn launch(&self, settings: &StartSettings) -> Launch {
        let addresses = Self::addresses(settings.certificates.is_some());
        let mut args = self.extra_args.clone();
        args.extend(settings.address_flags(addresses));
        // Write the log as JSON: the lab reads elections from it.
        args.extend(flags([("--logger", "zap".into())]));
        args.extend(settings.cluster_flags(addresses));
        // The proxy variables of the lab's own environment are not passed on, not even `NO_PROXY`.
        let proxied = |name: &str| (name.to_owned(), OsString::from(&settings.proxy_url));
        Launch {
            member: settings.member,
            program: self.program.clone(),
            args,
            environment: BTreeMap::from(["HTTP_PROXY", "HTTPS_PROXY"].map(proxied)),
            output: settings.output.clone(),
        }
    }

    /// Names of the files in a data directory.
    pub fn files(&self) -> MemberFiles {
        MemberFiles {
            log: "member/wal",
            log_ending: ".wal",
            flip_in_log: super::etcd_wal::flip_in_records,
            state: "member/snap/db",
            snapshot: "member/snap",
            snapshot_ending: ".snap",
        }
    }

    /// Returns a shell command that only prints why etcd cannot be started by hand: without
    /// telemetry the lab could not recognise the member.
    pub fn shell_command(&self, settings: &StartSettings) -> Vec<String> {
        let member = settings.member;
        let why = format!(
            "{member} runs etcd, and the lab can observe etcd only if the lab itself starts it: \
             restart {member} on the page, or type `etcd --name {member} …` in the lab's terminal"
        );
        vec!["echo".to_owned(), why]
    }
}

/// Finds a program at this path, or by this name on the search path.
pub fn find_program(program: &Path) -> Option<PathBuf> {
    let existing = |path: PathBuf| std::fs::canonicalize(path).ok().filter(|path| path.is_file());
    if program.components().count() > 1 {
        return existing(program.to_owned());
    }
    let search = std::env::var_os("PATH")?;
    std::env::split_paths(&search).find_map(|folder| existing(folder.join(program)))
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use lab_protocol::MemberNo;

    use super::super::JoinMode;
    use super::*;
    use crate::supervisor::{MemberPorts, Output};

    #[test]
    fn start_settings_become_flags_and_proxy_variables() {
        let etcd = Etcd::new(Path::new("sh"), vec!["--heartbeat-interval=50".into()])
            .expect("there is a shell");
        let settings = StartSettings {
            member: MemberNo(2),
            cluster: JoinMode::Founds(vec![MemberNo(1), MemberNo(2)]),
            token: "t".into(),
            data_dir: "/d/m2.etcd".into(),
            ports: MemberPorts { client: 1, peer: 2, telemetry: 3 },
            certificates: None,
            checks_peer_name: true,
            proxy_url: "socks5://127.0.0.1:4".into(),
            control: "/d/m2/control".into(),
            power: None,
            output: Output::new(None),
            typed: None,
        };
        let Launch { args, environment, .. } = etcd.launch(&settings);
        let args: Vec<_> = args.iter().map(|arg| arg.to_string_lossy()).collect();
        assert_eq!(
            args.join(" "),
            "--heartbeat-interval=50 --name m2 --data-dir /d/m2.etcd \
             --listen-client-urls http://127.0.0.1:1 --advertise-client-urls http://127.0.0.1:1 \
             --listen-peer-urls http://127.0.0.1:2 \
             --initial-advertise-peer-urls http://192.0.2.2:2380 --logger zap \
             --initial-cluster m1=http://192.0.2.1:2380,m2=http://192.0.2.2:2380 \
             --initial-cluster-token t --initial-cluster-state new"
        );
        assert_eq!(environment["HTTP_PROXY"], "socks5://127.0.0.1:4");
        assert_eq!(environment["HTTPS_PROXY"], "socks5://127.0.0.1:4");
        assert_eq!(environment.len(), 2);
    }

    #[test]
    fn the_error_names_a_missing_program() {
        for missing in ["/no/such/etcd", "no-such-etcd"] {
            let error = Etcd::new(Path::new(missing), vec![]).expect_err("missing").to_string();
            assert!(error.contains(missing) && error.contains("--etcd"), "{error}");
        }
    }
}
