//! The terminal of the page: it runs a few programs and built-in commands in one folder,
//! without a shell.
//!
//! ```text
//!  line ─► words, with values ─► checks ─┬─► tool      raft-ctl snapshot restore x.db --name m1
//!                                        ├─► built-in  cp m1.etcd/member/snap/db x.db
//!                                        ├─► process   stop m1
//!                                        └─► member    raft-node --name m1
//! ```
//!
//! A text is split into commands and words as in a shell, and each `$NAME` is replaced by the lab's
//! value for it. A pipe leads to built-in filters. There are no other programs. A client without
//! `--endpoints` gets those of the lab's members, and other endpoints are refused, so it never
//! connects to port 2379 of this machine. All files are in the working directory, a folder of the lab;
//! paths that lead out of it are refused. The lab treats a member that is started here like any
//! other member. In a lab with TLS, a client also gets a certificate of the lab.
//!
//! Commands of tools that would run further programs or wait for ever are refused by name.

mod builtin;
mod certificates;
mod commands;
mod endpoints;
mod filter;
mod help;
#[cfg(test)]
mod hint_tests;
mod line;
mod member_files;
mod names;
mod output;
mod passwords;
mod process;
mod restore;
mod sed;
mod snapshots;
mod words;
mod workdir;

pub use builtin::Builtin;
pub use certificates::LabCertificates;
pub use commands::{check_line_before, split};
pub use filter::filtered;
pub use help::{NO_KUBERNETES, check_command_name};
pub use line::{NodeLine, Tool, Typed, parse_node, read};
pub use member_files::MemberFiles;
pub use names::{MemberAddresses, Variables};
pub use output::{
    MAX_LINES, OUTPUT_BYTES, TOOL_DEADLINE, added_id, describe_end, interrupted,
    reports_authentication, timed_out,
};
pub use passwords::without_passwords;
pub use restore::{RestoreLine, RestoreSteps};
pub use snapshots::{SnapshotList, damage_snapshot};
pub use workdir::Workdir;
