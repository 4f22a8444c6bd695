//! Gives each error of a start its kind in the table of problems.

use node_core::problem::{Diagnose, Problem};
use node_restore::RestoredDirError;

use crate::force_new_cluster::ForceNewClusterError;
use crate::import::ImportError;
use crate::open::OpenError;

impl Diagnose for OpenError {
    fn problem(&self) -> Problem {
        match self {
            Self::Recover(error) => error.problem(),
            Self::Import(error) => error.problem(),
            Self::ForceNewCluster(error) => error.problem(),
            Self::OtherMemberRuns { .. } => Problem::OtherMemberRuns,
            Self::StayDown(_) => Problem::StaysDown,
            Self::ForcedWhileHealing(_) => Problem::ForcedWhileHealing,
            Self::BackupInPlaceOfCopy(_) => Problem::NotRestored,
            Self::InitialCluster(_) => Problem::InvalidSetting,
            Self::NoCluster { .. } => Problem::NoCluster,
            Self::NotAdded { .. } | Self::UnequalCount { .. } => Problem::NotAdded,
            Self::AlreadyBootstrapped { .. } => Problem::NoData,
            Self::Called { .. } => Problem::CalledWithoutData,
        }
    }
}

impl Diagnose for ImportError {
    fn problem(&self) -> Problem {
        match self {
            Self::Recover(error) => error.problem(),
            Self::File(error) | Self::RestoredDir(RestoredDirError::File(error)) => {
                error.source.problem()
            }
            Self::RestoredDir(RestoredDirError::HasRun { .. }) => Problem::EtcdDirectory,
            Self::NoLog { .. } => Problem::DatabaseAlone,
            Self::NotRestored { .. } => Problem::NotRestored,
            Self::RestoredDir(
                RestoredDirError::Log { .. }
                | RestoredDirError::Mixed { .. }
                | RestoredDirError::Rows { .. }
                | RestoredDirError::Meta { .. },
            )
            | Self::Row { .. }
            | Self::Lease { .. }
            | Self::Users { .. } => Problem::BadRestore,
        }
    }
}

impl Diagnose for ForceNewClusterError {
    fn problem(&self) -> Problem {
        match self {
            Self::Removed(_) => Problem::ForcedAfterRemoval,
            Self::Change(_) => Problem::UnknownEntry,
            Self::Log(error) => error.problem(),
            Self::File(error) => error.source.problem(),
        }
    }
}
