//! Options that several commands share: the members' program, and the seed.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use clap::Args;
use clap::builder::ArgPredicate;

use crate::engine::EngineName;

/// The program that the members run.
#[derive(Clone, Debug, Args)]
pub struct NodeChoice {
    /// Program of the members: `raft-node`, or real etcd. With etcd, faults that it does not
    /// support are refused, and checks that need reports of raft-node are *unknown*.
    #[arg(
        long,
        value_enum,
        default_value_t,
        default_value_if("etcd", ArgPredicate::IsPresent, "etcd")
    )]
    pub engine: EngineName,
    /// The etcd program: a path, or a name on the search path. It makes etcd the default of --engine.
    #[arg(long, value_name = "PATH", default_value = "etcd", help_heading = "Members")]
    pub etcd: PathBuf,
    /// The node program; by default `raft-node` beside this program.
    #[arg(long, value_name = "PATH", help_heading = "Members")]
    pub node: Option<PathBuf>,
    /// An argument for every member, before its own flags. Repeat it for more, such as
    /// --node-arg --break --node-arg check-quorum-off for the training program.
    #[arg(
        long = "node-arg",
        value_name = "FLAG",
        allow_hyphen_values = true,
        help_heading = "Members"
    )]
    pub node_args: Vec<OsString>,
}

impl NodeChoice {
    /// Returns the program of the members: the node program or etcd.
    ///
    /// # Errors
    /// The path of this program is unknown, so the node program beside it cannot be found.
    pub fn member(&self) -> Result<PathBuf> {
        match self.engine {
            EngineName::RaftNode => self.program(),
            EngineName::Etcd => Ok(self.etcd.clone()),
        }
    }

    /// Returns the node program, for commands that cannot run real etcd.
    ///
    /// # Errors
    /// Real etcd was chosen, or the path of this program is unknown.
    pub fn program(&self) -> Result<PathBuf> {
        anyhow::ensure!(
            self.engine == EngineName::RaftNode,
            "run real etcd here: this command is for raft-node; `up`, `run` and `soak` take \
             --engine etcd"
        );
        match &self.node {
            Some(path) => Ok(path.clone()),
            None => {
                let own = std::env::current_exe().context("find this program")?;
                Ok(own.with_file_name("raft-node"))
            }
        }
    }

    /// Returns the training program, which is in the same directory as the node program.
    ///
    /// # Errors
    /// Real etcd was chosen, or the training program was not built.
    pub fn training(&self) -> Result<PathBuf> {
        let training = self.program()?.with_file_name("raft-node-training");
        anyhow::ensure!(
            training.is_file(),
            "find the training program {}, which this scenario needs. {}",
            training.display(),
            how_to_get_training(&training)
        );
        Ok(training)
    }
}

/// Returns the last value of a member's flag, if it is a number. `name` has no dashes before it.
pub fn numeric_flag(node_args: &[OsString], name: &str) -> Option<u64> {
    let args = node_args.iter().filter_map(|arg| arg.to_str());
    let words: Vec<_> = args.flat_map(|arg| arg.splitn(2, '=')).collect();
    words.windows(2).rfind(|pair| pair[0].trim_start_matches('-') == name)?[1].parse().ok()
}

/// Returns the advice that puts the missing training program at this path.
fn how_to_get_training(path: &Path) -> String {
    // Cargo keeps this file in the folder of each profile.
    let profile = path.parent().filter(|folder| folder.join(".cargo-lock").exists());
    match profile.and_then(|folder| folder.file_name()?.to_str()) {
        Some(folder) => format!(
            "In the clone, run `cargo build --profile {} -p raft-node --features training --bin \
             raft-node-training`",
            if folder == "debug" { "dev" } else { folder }
        ),
        None => {
            "`cargo install --force --locked --git REPOSITORY raftlab` installs all four programs. \
                 The wheel, the tarball and the Debian package of raft-lab have it too"
                .to_owned()
        }
    }
}

/// Draws the seed for a run that was started without one.
#[expect(clippy::disallowed_methods, reason = "all other random choices come from this seed")]
pub fn draw_seed() -> u64 {
    // Readers of JSON round numbers from 2^53 on, and `--seeds` counts up from this one.
    rand::random::<u64>() >> 12
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_advice_builds_the_training_program_beside_the_other_programs() {
        let target = tempfile::tempdir().expect("a folder");
        for (name, profile) in [("quick", "quick"), ("debug", "dev")] {
            let folder = target.path().join(name);
            let advice = || how_to_get_training(&folder.join("raft-node-training"));
            assert!(advice().starts_with("`cargo install "), "{}", advice());
            std::fs::create_dir(&folder).expect("created");
            std::fs::write(folder.join(".cargo-lock"), "").expect("written");
            assert!(advice().contains(&format!("build --profile {profile} ")), "{}", advice());
        }
    }
}
