//! Options that all proofs share.

use clap::Args;
use lab_orchestrator::cli::{CredentialFlags, NodeChoice};

/// Options that all proofs share.
#[derive(Clone, Debug, Args)]
pub(crate) struct CommonOptions {
    /// Test this running cluster (etcd, kine or raft-node) instead of one that is started for the
    /// proof: the client URLs of its members, separated by commas. There are no faults, and the
    /// keys and leases of the proof are removed at the end.
    #[arg(
        long,
        value_name = "URL,…",
        num_args = 1..,
        conflicts_with_all = ["members", "engine", "etcd", "node", "node_args"]
    )]
    pub endpoints: Vec<String>,
    /// Prefix of all keys that the proof writes to the cluster in --endpoints. No key may have this
    /// prefix yet. By default it is /raft-lab/prove- and a number that is new for each run.
    #[arg(long, requires = "endpoints")]
    pub prefix: Option<String>,
    /// Number of members.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u8).range(3..=9))]
    pub members: u8,
    #[command(flatten)]
    pub node: NodeChoice,
    /// Seed of all random choices; drawn by default.
    #[arg(long)]
    pub seed: Option<u64>,
    /// Print the verdict as JSON (also when the output is not a terminal).
    #[arg(long, help_heading = "Results")]
    pub json: bool,
    #[command(flatten)]
    pub credentials: CredentialFlags,
}
