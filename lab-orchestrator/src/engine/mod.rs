//! The programs that members run, and how each is started.
//!
//! [`StartSettings`] contains name, ports, proxy and token, and is the same for every program. An
//! [`Engine`] turns it into a [`Launch`]: program, flags, environment. [`RaftNode`] has telemetry,
//! a control socket and a flag for its proxy; [`Etcd`] has its proxy in the environment, and
//! neither telemetry nor a control socket.
//!
//! | | `raft-node` | etcd |
//! |---|---|---|
//! | its peer URL | `http://m1.test:2380` | `http://192.0.2.1:2380` |
//! | its peer connections with TLS | ended by the network | carried as opaque bytes |
//! | its proxy for peers | `--peer-proxy` | `HTTP_PROXY` |
//! | end with the lab | by its closed standard input, or by the kernel | by the kernel, on Linux |
//! | source of its status | telemetry | its API and its log |
//! | disk faults | through its control socket | through [`strace`] |

mod addresses;
pub mod control;
mod etcd;
mod etcd_wal;
mod raft_node;
mod restored;
mod start_settings;
pub mod strace;
mod version;

pub use addresses::Addresses;
pub use etcd::{Etcd, find_program};
pub use lab_core::terminal::MemberFiles;
pub use raft_node::RaftNode;
pub use restored::{Restored, has_data, read_restored};
pub use start_settings::{JoinMode, StartSettings, initial_cluster};
pub use version::{answers_progress_requests, version_numbers};

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use tokio::process::Command;

use crate::supervisor::Launch;

/// Time for a program to print its version.
const VERSION_DEADLINE: Duration = Duration::from_secs(2);

/// Kind of program that the members run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub enum EngineName {
    /// Our own node.
    #[default]
    RaftNode,
    /// Real etcd.
    Etcd,
}

/// The program of the members, with extra flags for each.
#[derive(Clone, Debug)]
#[expect(missing_docs, reason = "the names say it")]
pub enum Engine {
    RaftNode(RaftNode),
    Etcd(Etcd),
}

/// Why a program cannot be run.
#[derive(Debug, thiserror::Error)]
pub enum EngineError {
    /// The file does not exist.
    #[error(
        "there is no node program at {}; give --node, or repeat your `cargo install` or `cargo \
         build -p` for the package raftlab, which has all programs",
        .0.display()
    )]
    Missing(PathBuf),
    /// etcd was not found.
    #[error(
        "there is no etcd at {}; install it (Debian's package is etcd-server) or give --etcd",
        .0.display()
    )]
    NoEtcd(PathBuf),
    /// The program that was given as etcd is another one.
    #[error("{} is not etcd: `--version` does not print etcd's version; give --etcd", .0.display())]
    NotEtcd(PathBuf),
    /// On this system etcd would keep running after the lab.
    #[error("real etcd needs Linux: on other systems it would keep running after the lab")]
    UnsupportedSystem,
}

impl Engine {
    /// Finds the program at this path. Every member gets `extra_args` besides its own flags.
    ///
    /// # Errors
    /// The program does not exist, or cannot be used on this system.
    pub fn new(
        name: EngineName,
        program: &Path,
        extra_args: Vec<OsString>,
    ) -> Result<Self, EngineError> {
        Ok(match name {
            EngineName::RaftNode => Self::RaftNode(RaftNode::new(program, extra_args)?),
            EngineName::Etcd => Self::Etcd(Etcd::new(program, extra_args)?),
        })
    }

    /// The program.
    pub fn program(&self) -> &Path {
        match self {
            Self::RaftNode(node) => node.program(),
            Self::Etcd(etcd) => etcd.program(),
        }
    }

    /// Name and version of the program, such as `raft-node 0.1.0`.
    pub async fn version(&self) -> String {
        match self {
            Self::RaftNode(node) => node.version().await,
            Self::Etcd(etcd) => etcd.version().await,
        }
    }

    /// Returns how to start a member.
    pub fn launch(&self, settings: &StartSettings) -> Launch {
        match self {
            Self::RaftNode(node) => node.launch(settings),
            Self::Etcd(etcd) => etcd.launch(settings),
        }
    }

    /// Whether its members have a control socket and telemetry.
    pub fn has_control_socket(&self) -> bool {
        matches!(self, Self::RaftNode(_))
    }

    /// Names of the files in a data directory.
    pub fn files(&self) -> MemberFiles {
        match self {
            Self::RaftNode(node) => node.files(),
            Self::Etcd(etcd) => etcd.files(),
        }
    }

    /// Returns the command that starts a member in a shell. For etcd, the command only prints why
    /// this is not possible.
    pub fn shell_command(&self, settings: &StartSettings) -> Vec<String> {
        match self {
            Self::RaftNode(node) => node.shell_command(settings),
            Self::Etcd(etcd) => etcd.shell_command(settings),
        }
    }

    /// Returns the form of the members' URLs.
    pub fn addresses(&self, has_tls: bool) -> Addresses {
        match self {
            Self::RaftNode(_) => RaftNode::addresses(has_tls),
            Self::Etcd(_) => Etcd::addresses(has_tls),
        }
    }
}

/// Returns the output of `--version`; empty if the program fails, `None` if it takes too long.
async fn version_output(program: &Path) -> Option<String> {
    let mut command = Command::new(program);
    command.arg("--version").stdin(Stdio::null()).stderr(Stdio::null()).kill_on_drop(true);
    let output = tokio::time::timeout(VERSION_DEADLINE, command.output()).await.ok()?;
    let printed = output.map(|output| output.stdout).unwrap_or_default();
    Some(String::from_utf8_lossy(&printed).into_owned())
}
