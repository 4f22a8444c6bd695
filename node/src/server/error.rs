//! Errors that prevent the start of a member, and errors that stop a running member.

use std::io;

use node_protocol::MemberId;

use crate::disk::wal_dir::WalDirError;
use crate::transport::bind::ListenError;
use node_core::problem::{Diagnose, Problem};
use node_core::replica::Fatal;
use node_service::open::OpenError;

/// Why a node did not start, or why it stopped.
#[derive(Debug, thiserror::Error)]
pub enum ServerError {
    /// A port cannot be opened.
    #[error(transparent)]
    Listen(#[from] ListenError),
    /// A file of a TLS flag cannot be used.
    #[error(transparent)]
    Tls(#[from] node_tls::CertificateFileError),
    /// The keys for signed tokens cannot be used.
    #[error("cannot use --auth-token: {0}")]
    Tokens(String),
    /// The data directory cannot be opened or filled.
    #[error(transparent)]
    Open(#[from] OpenError),
    /// The directory of `--wal-dir` cannot be used.
    #[error(transparent)]
    WalDir(#[from] WalDirError),
    /// The key-value data of this member cannot be read.
    #[error("failed to read the key-value data: {0}")]
    Unreadable(String),
    /// An earlier start has found wrong keys.
    #[error(transparent)]
    Outvoted(#[from] crate::corruption::mark::MarkedError),
    /// The keys of this member differ from those of its peers.
    #[error(
        "checkInitialHashKV failed: {member} found data inconsistency with peers ({})",
        join_ids(peers)
    )]
    Inconsistent {
        /// This member.
        member: MemberId,
        /// The peers with other keys.
        peers: Vec<MemberId>,
    },
    /// The replica failed.
    #[error(transparent)]
    Fatal(#[from] Fatal),
    /// raft-rs did not accept the state on the disk.
    #[error("failed to start consensus: {0}")]
    Raft(#[from] raft::Error),
    /// The operating system refused a thread or a socket.
    #[error("failed to {what}: {source}")]
    System {
        /// The failed operation.
        what: &'static str,
        /// Error of the operating system.
        source: io::Error,
    },
    /// The replica thread ended without a result, for example because it panicked while it stopped.
    #[error("the replica thread ended without a result")]
    ReplicaThreadEnded,
}

impl Diagnose for ServerError {
    fn problem(&self) -> Problem {
        match self {
            Self::Listen(_) => Problem::CannotListen,
            Self::Tls(_) => Problem::TlsFile,
            Self::Tokens(_) => Problem::InvalidSetting,
            Self::Open(error) => error.problem(),
            Self::WalDir(error) => error.problem(),
            Self::Unreadable(_) => Problem::DamageInUse,
            Self::Outvoted(_) => Problem::Outvoted,
            Self::Inconsistent { .. } => Problem::DifferentKeys,
            Self::Fatal(error) => error.problem(),
            Self::System { .. } => Problem::SystemLimit,
            Self::Raft(_) | Self::ReplicaThreadEnded => Problem::Bug,
        }
    }
}

fn join_ids(members: &[MemberId]) -> String {
    members.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}

/// Returns a function that converts an error of the operating system. `what` is the operation that
/// failed, for example "start a thread".
pub(super) fn system_error(what: &'static str) -> impl Fn(io::Error) -> ServerError {
    move |source| ServerError::System { what, source }
}
