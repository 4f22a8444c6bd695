//! `raft-node export DIR`: writes everything that a stopped member has to standard output, as a
//! snapshot. `raft-ctl snapshot save --data-dir` runs this command, because only the member's own
//! program can read its files.
//!
//! ```text
//!   state ─┐
//!   log ───┴─► all entries are applied, in RAM ─► etcd's database file, with a hash
//! ```
//!
//! The member's own code opens the files and applies the entries, on an [`OverlayDisk`]. So the
//! directory is not changed.
//!
//! Entries that the member does not know to be committed are applied too. A member learns of a
//! commit later than the client does, so they can contain acknowledged writes. The others had no
//! response, so their clients must expect that they took effect. `--committed-only` after `DIR`
//! leaves them out. With `--report` the output is the directory's [`Report`], as JSON.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io::{self, IsTerminal as _, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;

use node_protocol::MemberId;
use node_restore::bolt::schema;
use node_restore::directory;
use node_restore::report::{Damage, Report, Terms};
use raft::eraftpb::{Entry, EntryType, Message};

use crate::clocks::RealClock;
use crate::disk::OverlayDisk;
use node_core::apply::Item;
use node_core::causes::with_causes;
use node_core::links::Links;
use node_core::member::{MemberError, MemberParts, Surroundings};
use node_core::metrics::Metrics;
use node_core::packet::Packet;
use node_core::recover::{self, OpenedFiles, Options, RecoverError};
use node_core::replica::SnapshotSender;
use node_core::settings::MemberSettings;
use node_core::storage::{DataDirectory, DirectoryError, Disk, State};
use node_service::image::{ImageError, StateImage};

/// Number of entries that are applied between two flushes.
const ENTRIES_PER_FLUSH: usize = 10_000;

/// Why a directory cannot be exported.
#[derive(Debug, thiserror::Error)]
enum ExportError {
    #[error(
        "there is no member's data in {}: give the directory that the member had as --data-dir",
        .0.display()
    )]
    NoData(PathBuf),
    #[error(
        "{} has a database in etcd's format, but no state of raft-node. If it is the directory of \
         an etcd, name its log with --wal-dir. Otherwise restore the file {} with \
         --skip-hash-check; it can lack the newest writes",
        .0.display(), directory::database(.0).display()
    )]
    OnlyDatabase(PathBuf),
    #[error(
        "a member runs on {}: stop it first, or use `snapshot save` with --endpoints",
        .0.display()
    )]
    InUse(PathBuf),
    #[error(
        "the member of {} was added to a cluster, but has not received its keys: use the directory \
         of another member",
        .0.display()
    )]
    NotJoined(PathBuf),
    #[error(transparent)]
    Recover(#[from] RecoverError),
    #[error("the log and the state do not belong together")]
    Raft(#[from] raft::Error),
    #[error(transparent)]
    Member(#[from] MemberError),
    #[error(transparent)]
    Image(#[from] ImageError),
    #[error("failed to write the report")]
    Report(#[from] serde_json::Error),
}

/// Runs the command with the arguments after `export`. Prints what the snapshot contains to
/// standard error.
pub fn run(arguments: &[OsString]) -> ExitCode {
    let request = match arguments {
        [dir] => Some((dir, Output::Everything)),
        [dir, flag] if flag == "--committed-only" => Some((dir, Output::Committed)),
        [dir, flag] if flag == "--report" => Some((dir, Output::Report)),
        _ => None,
    };
    let Some((data_dir, output)) = request.filter(|_| !io::stdout().is_terminal()) else {
        eprintln!(
            "raft-node: use `raft-ctl snapshot save --data-dir DIR FILE`, which runs `export`"
        );
        return ExitCode::from(2);
    };
    match export(Path::new(data_dir), output, &mut io::stdout().lock()) {
        Ok(report) => {
            eprintln!("{}", report.summary(output == Output::Committed));
            ExitCode::SUCCESS
        }
        Err(error) => {
            eprintln!("raft-node: {}", with_causes(&error));
            ExitCode::FAILURE
        }
    }
}

/// The content of the standard output.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Output {
    Everything,
    Committed,
    Report,
}

/// Writes the snapshot or the report to `out`.
fn export(data_dir: &Path, output: Output, out: &mut dyn Write) -> Result<Report, ExportError> {
    let disk: Arc<dyn Disk> = Arc::new(OverlayDisk::default());
    let directory = lock(&*disk, data_dir)?;
    let opened = recover::open(&disk, &directory, 0, Options::default())?;
    let mut report = describe_log(&opened);
    if report.log.last == 0 {
        return Err(ExportError::NotJoined(data_dir.to_path_buf()));
    }
    let entries = opened.log.entries.iter().filter(|entry| entry.index > report.stored);
    let (committed, tail): (Vec<Entry>, Vec<Entry>) =
        entries.cloned().partition(|entry| entry.index <= report.committed);

    let metrics = Arc::new(Metrics::new(opened.metadata.member_id, opened.metadata.cluster_id));
    let (settings, clock) = (MemberSettings::default(), Arc::new(RealClock));
    let mut member = MemberParts::assemble(opened, &settings, clock, metrics, |_| Surroundings {
        links: Box::new(NoPeers),
        snapshots: Box::new(NoPeers),
    })?;
    for entries in committed.chunks(ENTRIES_PER_FLUSH) {
        apply_and_flush(&mut member, entries)?;
    }
    report.add_configuration(members(&member));
    if output != Output::Committed {
        let is_change = |entry: &Entry| entry.entry_type != EntryType::EntryNormal;
        for entries in tail.split_inclusive(is_change).flat_map(|it| it.chunks(ENTRIES_PER_FLUSH)) {
            apply_and_flush(&mut member, entries)?;
            report.add_configuration(members(&member));
        }
        for entry in tail.iter().filter(|entry| !is_change(entry) && !entry.data.is_empty()) {
            // A report leaves the machine, so it has no values.
            let mut description = node_core::kv::brief(&entry.data);
            description.truncate(description.find('=').unwrap_or(description.len()));
            report.add_uncommitted(entry.index, description);
        }
    }

    let shared = member.shared();
    report.revision = shared.store.read().revision().0;
    match output {
        Output::Report => serde_json::to_writer(out, &report)?,
        Output::Everything | Output::Committed => {
            StateImage::new(shared.state.pin())?.write_with_hash(out)?;
        }
    }
    Ok(report)
}

/// Returns the part of the report that is known before any entry is applied.
fn describe_log(opened: &OpenedFiles) -> Report {
    let OpenedFiles { metadata, log, recovered, .. } = opened;
    let stored = recovered.applied.0;
    let mut terms = Terms::at(stored, recovered.applied_term.0);
    log.entries.iter().for_each(|entry| terms.append(entry.index, entry.term));
    let torn = (log.torn_bytes > 0).then(|| Damage {
        text: format!(
            "torn tail: the log ends with an incomplete write of {} bytes",
            log.torn_bytes
        ),
        blocks_start: false,
        may_lose_entries: false,
    });
    Report {
        program: "raft-node".to_owned(),
        cluster: metadata.cluster_id.0,
        member: metadata.member_id.0,
        log: terms,
        stored,
        committed: log.hard_state.as_ref().map_or(0, |state| state.commit).max(stored),
        damage: torn.into_iter().collect(),
        ..Report::default()
    }
}

fn members(member: &MemberParts) -> Vec<schema::Member> {
    let membership = member.shared().membership.read();
    let members = membership.members().map(|member| schema::Member {
        id: member.id.0,
        peer_urls: member.peer_urls.clone(),
        is_learner: member.learner,
        name: member.name.clone(),
        client_urls: member.client_urls.clone(),
    });
    members.collect()
}

/// Checks that a member of this program has used the directory, and excludes its start.
fn lock(disk: &dyn Disk, data_dir: &Path) -> Result<DataDirectory, ExportError> {
    let directory = DataDirectory::lock(disk, data_dir).map_err(|error| match error {
        DirectoryError::InUse { dir } => ExportError::InUse(dir),
        _ if !data_dir.is_dir() => ExportError::NoData(data_dir.to_path_buf()),
        error => RecoverError::from(error).into(),
    })?;
    if State::exists(disk, directory.member_dir()).map_err(RecoverError::from)? {
        Ok(directory)
    } else if directory::database(data_dir).exists() {
        Err(ExportError::OnlyDatabase(data_dir.to_path_buf()))
    } else {
        Err(ExportError::NoData(data_dir.to_path_buf()))
    }
}

/// Applies entries, and writes their changes to the state.
fn apply_and_flush(member: &mut MemberParts, entries: &[Entry]) -> Result<(), MemberError> {
    let last = entries.last().map_or(0, |entry| entry.index);
    let mut item = Item::Entries(entries.to_vec());
    while member.shared().status.applied().0 < last {
        member.apply.step([item])?;
        member.flush.step(member.flush_items.try_iter(), 0)?;
        // A change of members waits for the new Raft configuration. A snapshot does not contain
        // the configuration, so the old one will do.
        item = Item::Configured(Box::new(member.shared().state.applied().conf_state));
    }
    Ok(member.flush.flush()?)
}

/// The network of a member whose replica never runs.
struct NoPeers;

impl Links for NoPeers {
    fn send(&mut self, _: &mut Vec<(MemberId, Packet)>, _: &mut Vec<MemberId>) {}

    fn set_peers(&mut self, _: &BTreeMap<MemberId, Vec<String>>) {}
}

impl SnapshotSender for NoPeers {
    fn send(&mut self, _: Message) {}
}

#[cfg(test)]
mod tests {
    use etcd_api::etcdserverpb::PutRequest;
    use node_protocol::ClusterId;
    use raft::eraftpb::HardState;

    use super::*;
    use crate::disk::RealDisk;
    use node_core::cluster::{Member, Membership};
    use node_core::kv::{Command, CommandId, Op};
    use node_core::recover::Beginning;
    use node_core::storage::{Batch, Identity};

    /// The rule of Raft's elections (Raft paper §5.4.1).
    const CHOICE: &str = "last entry has the highest term, and among these the highest index";

    /// The numbers in the summary of an export, and the snapshot.
    struct Saved {
        revision: u64,
        index: u64,
        term: u64,
        file: Vec<u8>,
    }

    /// Exports one of three members. Its log has one put of `key` for each of `terms`, and it knows
    /// none of them to be committed.
    fn save_survivor(id: u64, key: &'static str, terms: &[u64]) -> Saved {
        let folder = tempfile::tempdir().expect("a folder");
        let disk: Arc<dyn Disk> = Arc::new(RealDisk);
        let directory = DataDirectory::lock(&*disk, folder.path()).expect("a new directory");
        let members = Membership::bootstrap((1..=3).map(|id| Member {
            id: MemberId(id),
            name: format!("m{id}"),
            peer_urls: vec![format!("http://m{id}.test:2380")],
            client_urls: Vec::new(),
            learner: false,
        }));
        let identity = Identity { cluster_id: ClusterId(1), member_id: MemberId(id) };
        let (beginning, options) = (Beginning::New { members }, Options::default());
        recover::create_files(&disk, &directory, identity, &beginning, options).expect("created");
        let mut opened = recover::open(&disk, &directory, 0, options).expect("new files");
        let commit = opened.wal.last_index().0;
        let entry = |(&term, seq): (&u64, u64)| {
            let op = Op::Put(PutRequest { key: key.into(), ..PutRequest::default() });
            let id = CommandId { origin: MemberId(id), boot: 1, seq };
            let data = Command { id, oldest_pending: seq, op }.encode();
            Entry { term, index: commit + seq, data, ..Entry::default() }
        };
        let entries: Vec<Entry> = terms.iter().zip(1..).map(entry).collect();
        let hard_state = HardState { term: terms[terms.len() - 1], commit, ..HardState::default() };
        let batch = Batch { entries: &entries, hard_state: Some(&hard_state), compacted: None };
        opened.wal.write_and_sync(batch).expect("written");
        drop((opened, directory));

        let mut file = Vec::new();
        let report = export(folder.path(), Output::Everything, &mut file);
        let summary = report.expect("a stopped member").summary(false);
        assert!(summary.contains(CHOICE), "{summary}");
        let number = |label: &str| {
            let (_, rest) = summary.split_once(label).expect("the summary has this number");
            rest.split([' ', ',', '.']).next().and_then(|word| word.parse().ok()).expect("a number")
        };
        let [revision, index, term] = ["revision ", "last entry ", "of term "].map(number);
        Saved { revision, index, term, file }
    }

    #[test]
    fn the_rule_of_the_book_chooses_the_survivor_with_all_acknowledged_writes() {
        assert!(include_str!("../../book/src/disaster-recovery.md").contains(CHOICE));
        let deposed_leader = save_survivor(1, "unanswered", &[2; 30]);
        let behind = save_survivor(2, "acknowledged", &[3; 9]);
        let complete = save_survivor(3, "acknowledged", &[3; 10]);
        assert!(deposed_leader.revision > complete.revision, "the revision chooses wrongly");
        let survivors = [deposed_leader, complete, behind];
        let chosen = survivors.iter().max_by_key(|saved| (saved.term, saved.index)).expect("three");
        let key = b"acknowledged";
        assert_eq!(chosen.file.windows(key.len()).filter(|bytes| bytes == key).count(), 10);
    }
}
