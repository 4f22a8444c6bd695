//! The clusters that a benchmark measures, and the settings of its clients.

use std::path::Path;

use anyhow::{Context, Result, ensure};
use http::Uri;
use lab_orchestrator::cli::ClusterAccess;
use lab_orchestrator::workload::{Credentials, Dialler};

use super::cluster::{Program, Side, find_in_path, in_turns};
use super::tls::{BenchCertificates, separate_http_flag};

/// Programs to start or a running cluster, with a way to connect to them.
#[derive(Clone, Debug)]
pub(super) struct Setup {
    /// Empty for a running cluster.
    pub(super) programs: Vec<Program>,
    /// Empty unless the cluster runs already.
    pub(super) endpoints: Vec<Uri>,
    /// The settings of all clients.
    pub(super) dialler: Dialler,
}

impl Setup {
    /// Returns the setup for a cluster that runs already.
    pub(super) fn of_running(
        ClusterAccess { endpoints, credentials }: ClusterAccess,
        dialler: impl Fn(Credentials) -> Dialler,
    ) -> Self {
        Self { programs: Vec::new(), endpoints, dialler: dialler(credentials) }
    }

    /// Finds the programs to measure, and returns their setup without TLS. By default `node` is
    /// `raft-node` beside this program.
    pub(super) fn find_programs(
        node: Option<&Path>,
        with_etcd: bool,
        dialler: impl Fn(Credentials) -> Dialler,
    ) -> Result<Self> {
        let ours = match node {
            Some(path) => path.to_path_buf(),
            None => {
                std::env::current_exe().context("find this program")?.with_file_name("raft-node")
            }
        };
        ensure!(
            ours.is_file(),
            "find our node at {}; build it (cargo build --release) or give --node",
            ours.display()
        );
        let mut programs = vec![Program::new(Side::Ours, ours)];
        if with_etcd {
            let path = find_in_path("etcd").context(
                "find `etcd` in PATH; install it (Debian: etcd-server) or leave --against away",
            )?;
            programs.push(Program::new(Side::Etcd, path));
        }
        Ok(Self { programs, endpoints: Vec::new(), dialler: dialler(Credentials::default()) })
    }

    /// Returns the same programs with TLS. The certificates are created in `dir`.
    pub(super) fn with_tls(
        &self,
        dir: &Path,
        dialler: impl Fn(Credentials) -> Dialler,
    ) -> Result<Self> {
        let certificates = BenchCertificates::create(dir).context("make certificates")?;
        let mut programs = self.programs.clone();
        for program in &mut programs {
            program.tls_flags = certificates.member_flags();
            if program.side == Side::Etcd
                && let Some(flag) = separate_http_flag(&program.path)
            {
                eprintln!(
                    "with TLS etcd gets {flag}, so that its port for gRPC serves nothing else"
                );
                program.tls_flags.push(flag);
            }
        }
        Ok(Self { programs, endpoints: Vec::new(), dialler: dialler(certificates.credentials()) })
    }

    /// Returns the setup with its programs in the order of this round.
    pub(super) fn in_turns(&self, round: u32) -> Self {
        let programs = in_turns(&self.programs, round).into_iter().cloned().collect();
        Self { programs, ..self.clone() }
    }
}
