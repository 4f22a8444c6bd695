//! `raft-node went-back` and `raft-node accept`: an operator's word about a data directory.
//!
//! Each sets a mark, which the next start reads. They take no lock and need no shell, so they work in
//! a container beside its running member.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::Parser;

use crate::disk::RealDisk;
use node_core::storage::{DataDirectory, Mark, Marks, State};

/// The commands of this module.
pub(crate) const COMMANDS: [&str; 2] = ["went-back", "accept"];

#[derive(Debug, Parser)]
#[command(name = "raft-node", max_term_width = 100)]
enum Command {
    /// Say that the disk of a member was rolled back to an image.
    ///
    /// From its next start the member counts for no quorum, until it has caught up with a leader. A
    /// member notices most copies by itself. It notices an image, an emptied and refilled folder, or
    /// the original of a copy only while a peer remembers more.
    WentBack(Directory),
    /// Let a member that waits to heal use its data directory as it is.
    ///
    /// From its next start the member votes again. If the directory is old, acknowledged writes can
    /// be lost, so first try to start all other members. The decision covers no later copy.
    Accept(Directory),
}

#[derive(Debug, clap::Args)]
struct Directory {
    /// Data directory of the member.
    #[arg(long, value_name = "DIR", env = "ETCD_DATA_DIR")]
    data_dir: PathBuf,
}

/// Performs one of [`COMMANDS`], which is the first argument.
pub(crate) fn run(arguments: impl Iterator<Item = OsString>) -> ExitCode {
    let command = Command::parse_from(std::iter::once("raft-node".into()).chain(arguments));
    let (Command::WentBack(Directory { data_dir }) | Command::Accept(Directory { data_dir })) =
        &command;
    match perform(&command, data_dir) {
        Ok(result) => {
            println!("{}: {result}", data_dir.display());
            ExitCode::SUCCESS
        }
        Err(error) => {
            eprintln!("raft-node: failed to mark {}: {error}", data_dir.display());
            ExitCode::FAILURE
        }
    }
}

/// Sets the mark, and returns what follows from it.
fn perform(command: &Command, data_dir: &Path) -> std::io::Result<&'static str> {
    let member_dir = DataDirectory::member_dir_of(data_dir);
    if !State::exists(&RealDisk, &member_dir).map_err(std::io::Error::other)? {
        return Err(std::io::Error::other("it has no member's data; check the mount and the path"));
    }
    let marks = Marks::of(RealDisk::shared(), data_dir);
    match command {
        Command::WentBack(_) => {
            marks.clear(Mark::Accepted)?;
            marks.set(Mark::WentBack, "")?;
            Ok("marked. Start the member, or restart it if it runs: it then heals.")
        }
        Command::Accept(_) if marks.examine_log_folder()? || marks.has(Mark::WentBack)? => {
            marks.set(Mark::Accepted, "")?;
            Ok("accepted. Start the member, or restart it if it runs: it then votes.")
        }
        Command::Accept(_) => {
            Ok("nothing to accept: the member has no doubt about this directory.")
        }
    }
}
