//! `raft-node export DIR`: writes everything that a stopped member has to standard output, as a
//! snapshot. `raft-ctl snapshot save --data-dir` runs this command, because only the member's own
//! program can read its files.
//!
//! ```text
//!   state ─┐
//!   log ───┴─► all entries are applied, in RAM ─► etcd's database file, with a hash
//! ```
//!
//! The member's own code opens the state and applies the entries, on an [`OverlayDisk`]. So the
//! directory is not changed. If the state is damaged, `base` builds another one. `evidence` has the
//! checksums and signs that a plan needs. `etcd_log` hands a damaged log to the salvage of `raft-ctl`.
//!
//! Entries that the member does not know to be committed are applied too. A member learns of a
//! commit later than the client does, so they can contain acknowledged writes. The others had no
//! response, so their clients must expect that they took effect.

mod base;
mod etcd_log;
mod evidence;

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::File;
use std::io::{self, IsTerminal as _, Write};
use std::os::fd::AsFd as _;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;

use clap::Parser;
use node_protocol::MemberId;
use node_restore::DatabaseFile;
use node_restore::bolt::schema;
use node_restore::directory::{self, FIRST_TERM};
use node_restore::files::RealFiles;
use node_restore::report::{Alarm, Damage, Evidence, Report, Terms};
use node_text::with_causes;
use raft::eraftpb::{Entry, EntryType, HardState, Message};

use self::base::{Base, Candidate};
use self::evidence::command_of;
use crate::clocks::RealClock;
use crate::disk::OverlayDisk;
use node_core::apply::Item;
use node_core::kv::{Actor, AuthChange, BootstrapMark, Command, CommandId, Op};
use node_core::links::Links;
use node_core::member::{MemberError, MemberParts, Surroundings};
use node_core::metrics::Metrics;
use node_core::packet::Packet;
use node_core::problem::{Diagnose as _, Problem};
use node_core::recover::{OpenedFiles, RecoverError, RecoveredState};
use node_core::replica::SnapshotSender;
use node_core::settings::MemberSettings;
use node_core::storage::wal::UsableLog;
use node_core::storage::{
    CompactedPoint, DataDirectory, DirectoryError, Disk, Identity, Metadata, RecoveredLog, State,
    Wal, WalError, WalOptions,
};
use node_service::image::{ImageError, StateImage};
use node_service::stay_down;

/// The arguments after `export`. `raft-ctl` gives them, and has the help texts.
#[derive(Debug, Default, Parser)]
#[command(no_binary_name = true)]
struct Request {
    data_dir: PathBuf,
    /// Write the directory's report, as JSON, instead of a snapshot.
    #[arg(long)]
    report: bool,
    /// Write only what the log shows, as JSON. This needs no state.
    #[arg(long)]
    log_summary: bool,
    /// Write only the entries of the log, in etcd's format.
    #[arg(long)]
    etcd_log: bool,
    /// Write nothing and exit with 3 if a salvage may have more keys.
    #[arg(long)]
    unless_damaged: bool,
    /// Leave out the entries that the member did not know to be committed.
    #[arg(long)]
    committed_only: bool,
    /// Replay all that the log has, and leave out compactions and the ends of leases.
    #[arg(long)]
    keep_history: bool,
    /// Snapshots to which the log is applied if the state is damaged.
    #[arg(long)]
    backup: Vec<PathBuf>,
    /// The place of the log, if `member/wal` does not lead to it.
    #[arg(long)]
    wal_dir: Option<PathBuf>,
}

/// The exit code for `--unless-damaged`.
const DAMAGED: u8 = 3;

/// The exit code for files that a newer version has written.
const NEWER_FILES: u8 = 4;

/// The exit code if this process lacks a right, space or memory.
const OWN_TROUBLE: u8 = 5;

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
    #[error("{0}")]
    NoState(String),
    #[error("the directory is damaged")]
    Damaged,
    #[error("{why}")]
    NoDamage { problem: Problem, why: String },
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
    #[error(transparent)]
    Log(#[from] WalError),
    #[error("the log and the state do not belong together")]
    Raft(#[from] raft::Error),
    #[error(transparent)]
    Member(#[from] MemberError),
    #[error(transparent)]
    Image(#[from] ImageError),
    #[error("failed to write the report")]
    Report(#[from] serde_json::Error),
    #[error("failed to write the log")]
    Output(#[from] io::Error),
}

impl ExportError {
    fn exit_code(&self) -> ExitCode {
        let problem = match self {
            Self::NoDamage { problem, .. } => Some(*problem),
            Self::Recover(error) => Some(error.problem()),
            Self::Log(error) => Some(error.problem()),
            Self::Member(error) => Some(error.problem()),
            Self::NoData(_)
            | Self::NoState(_)
            | Self::Damaged
            | Self::InUse(_)
            | Self::NotJoined(_)
            | Self::Raft(_)
            | Self::Image(_)
            | Self::Report(_)
            | Self::Output(_) => None,
        };
        problem.and_then(exit_code_beside_damage).map_or(ExitCode::FAILURE, ExitCode::from)
    }
}

/// Returns the exit code of a problem that says nothing against the member's files.
fn exit_code_beside_damage(problem: Problem) -> Option<u8> {
    match problem {
        Problem::NewerFiles | Problem::UnknownEntry => Some(NEWER_FILES),
        Problem::NotPermitted | Problem::ReadOnly | Problem::DiskFull | Problem::SystemLimit => {
            Some(OWN_TROUBLE)
        }
        _ => None,
    }
}

/// Runs the command with the arguments after `export`. Prints what the snapshot contains to
/// standard error.
pub fn run(arguments: &[OsString]) -> ExitCode {
    let request = Request::try_parse_from(arguments).ok();
    let Some(request) = request.filter(|_| !io::stdout().is_terminal()) else {
        eprintln!(
            "raft-node: use `raft-ctl snapshot save --data-dir DIR FILE`, which runs `export`"
        );
        return ExitCode::from(2);
    };
    // `Stdout` would end a write at each line break of the binary data.
    let out = &mut match io::stdout().as_fd().try_clone_to_owned() {
        Ok(descriptor) => File::from(descriptor),
        Err(error) => {
            eprintln!("raft-node: failed to open the standard output: {error}");
            return ExitCode::FAILURE;
        }
    };
    let print_summary = |report: Report| eprintln!("{}", report.summary(request.committed_only));
    let result = match request.log_summary || request.etcd_log {
        true => describe_log(&request, out),
        false => export(&request, out).map(print_summary),
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(ExportError::Damaged | ExportError::NoState(_)) if request.unless_damaged => {
            ExitCode::from(DAMAGED)
        }
        Err(error) => {
            eprintln!("raft-node: {}", with_causes(&error));
            error.exit_code()
        }
    }
}

/// Writes the entries of the log, or its summary.
fn describe_log(request: &Request, out: &mut dyn Write) -> Result<(), ExportError> {
    let disk = OverlayDisk::default();
    let directory = lock(&disk, &request.data_dir)?;
    let log = UsableLog::read(&disk, request.wal_dir.as_deref().unwrap_or(directory.wal_dir()))?;
    if request.log_summary {
        return write_json(&evidence::summarize(&log), out);
    }
    let copy = DatabaseFile::open(&RealFiles, &directory::database(&request.data_dir));
    Ok(etcd_log::write(&log, copy.is_err(), out)?)
}

/// Writes a value with one call, because `out` has no buffer.
fn write_json(value: &impl serde::Serialize, out: &mut dyn Write) -> Result<(), ExportError> {
    Ok(out.write_all(&serde_json::to_vec(value)?).map_err(serde_json::Error::io)?)
}

/// Writes the snapshot or the report to `out`.
fn export(request: &Request, out: &mut dyn Write) -> Result<Report, ExportError> {
    let disk: Arc<dyn Disk> = Arc::new(OverlayDisk::default());
    let directory = lock(&*disk, &request.data_dir)?;
    let wal_dir = request.wal_dir.as_deref().unwrap_or(directory.wal_dir());
    let log = UsableLog::read(&*disk, wal_dir)?;
    let mut damage: Vec<_> = log.faults.iter().map(evidence::damage_of).collect();
    if log.metadata.is_none() {
        damage.push(Damage::NoLog { dir: wal_dir.display().to_string() });
    }
    let may_start = stay_down::check(&RealFiles, directory.member_dir());
    if let Err(refusal) = may_start.and(stay_down::check_healed(&RealFiles, directory.member_dir()))
    {
        let name = refusal.path.file_name().unwrap_or_default();
        damage.push(Damage::StayDownMark {
            file: name.display().to_string(),
            why: refusal.to_string(),
        });
    }
    damage.extend(crate::corruption::mark::check(&request.data_dir).err().map(|marked| {
        Damage::Reported { text: marked.to_string(), blocks_start: true, may_lose_entries: true }
    }));
    let copy = directory::database(&request.data_dir);
    let is_backup = node_service::copy::is_backup(&RealFiles, &copy);
    damage.extend(is_backup.then(|| Damage::BackupAsCopy { file: copy.display().to_string() }));
    let mut candidates = vec![Candidate::State(directory.member_dir()), Candidate::Copy(&copy)];
    candidates.extend(request.backup.iter().map(|path| Candidate::Backup(path)));
    candidates.push(Candidate::Empty);
    if request.keep_history {
        candidates.reverse();
    }
    let Some(base) = base::find(&disk, &log, &candidates, &mut damage)? else {
        return Err(ExportError::NoState(Damage::join(&damage)));
    };
    let (mut report, mut evidence, mut entries) = describe(&log, &base, damage);
    if report.log.last == 0 {
        return Err(ExportError::NotJoined(request.data_dir.clone()));
    }
    if !is_backup {
        report.damage.extend(copy_beyond_log(&copy, report.log.last));
    }
    if request.unless_damaged && report.damage.iter().any(Damage::may_leave_keys_out) {
        return Err(ExportError::Damaged);
    }
    if request.committed_only {
        entries.retain(|entry| entry.index <= report.committed);
    }
    if request.keep_history {
        keep_history(&mut entries);
    }

    let Base { state, recovered, has_members, is_rebuilt, scratch: _scratch, .. } = base;
    let mut member = assemble(&disk, directory.member_dir(), state, recovered)?;
    evidence.committed_revision = replay(&mut member, &entries, &mut report)?;
    if !has_members {
        report.members.clear();
        report.voters.clear();
    }
    let shared = member.shared();
    let store = shared.store.read();
    if is_rebuilt && !store.auth().is_enabled() && ends_with_authentication(&entries) {
        // A salvage closes the keys with a new password.
        let why = "the log has requests of users, but no whole file has these users";
        return Err(ExportError::NoState(format!("{}; {why}", Damage::join(&report.damage))));
    }
    report.revision = store.revision().0;
    let mark = store.bootstrap_mark();
    evidence.bootstrap =
        (matches!(mark, BootstrapMark::Recorded { .. }) && !is_rebuilt).then(|| mark.encode());
    evidence
        .alarms
        .extend(store.alarms().map(|alarm| Alarm { member: alarm.member_id, kind: alarm.alarm }));
    drop(store);
    if request.report {
        evidence.history = evidence::history(shared)?;
    }
    report.conclude(evidence);
    match request.report {
        true => write_json(&report, out)?,
        false => StateImage::new(&shared.state, shared.state.pin())?.write_with_hash(out)?,
    }
    Ok(report)
}

/// Returns all that is known before any entry is applied, and the entries to apply.
fn describe(
    log: &UsableLog,
    base: &Base,
    mut damage: Vec<Damage>,
) -> (Report, Evidence, Vec<Entry>) {
    let (stored, term) = (base.recovered.applied.0, base.recovered.applied_term.0);
    let is_continued = (log.start..=log.last()).contains(&stored)
        && log.term_at(stored).is_none_or(|logged| logged == term);
    if !is_continued && stored >= log.start && log.metadata.is_some() {
        damage.push(Damage::StateAheadOfLog { stored, last: log.last() });
    }
    let mut terms = if is_continued { evidence::terms(log) } else { Terms::at(stored, term) };
    if terms.term_at(stored).is_none() {
        terms.starts.insert(0, (stored, term));
    }
    let commit = log.hard_state.as_ref().map_or(0, |state| state.commit);
    let Identity { cluster_id, member_id } = base.state.identity();
    let report = Report {
        program: Report::RAFT_NODE.to_owned(),
        cluster: cluster_id.0,
        member: member_id.0,
        committed: commit.clamp(stored, terms.last),
        log: terms,
        stored,
        damage,
        ..Report::default()
    };
    let evidence = Evidence {
        is_restored: base.is_restored
            && (log.start_term == Some(FIRST_TERM) || log.metadata.is_none()),
        is_restore_unknown: base.is_rebuilt && log.start_term == Some(FIRST_TERM),
        unchecked_values: base.fit.unchecked,
        odd_values: base.fit.odd,
        odd_keys: base.fit.odd_keys.clone(),
        ..evidence::of_log(log)
    };
    let entries = log.entries.iter().filter(|entry| is_continued && entry.index > stored);
    (report, evidence, entries.cloned().collect())
}

/// Whether the last sign of authentication among the entries shows that it was on.
fn ends_with_authentication(entries: &[Entry]) -> bool {
    let sign = |command: Command| match command.op.split() {
        (_, Op::Auth(AuthChange::Disable)) => Some(false),
        (Some(Actor::User(_)), _) => Some(true),
        _ => None,
    };
    entries.iter().rev().filter_map(command_of).find_map(sign).unwrap_or(false)
}

/// Returns the finding for a copy of the keys that has entries which state and log have both lost.
fn copy_beyond_log(copy: &Path, last: u64) -> Option<Damage> {
    let index = DatabaseFile::open(&RealFiles, copy).ok()?.meta.consistent_index?;
    (index > last).then(|| Damage::LogBehindFile { file: copy.display().to_string(), index, last })
}

/// Empties the compactions, and grants each lease again at the end.
fn keep_history(entries: &mut Vec<Entry>) {
    let mut grants = Vec::new();
    for entry in entries.iter_mut() {
        match command_of(entry).as_ref().map(|command| command.op.split()) {
            Some((_, Op::Compact(_))) => entry.data.clear(),
            Some((_, grant @ Op::LeaseGrant { .. })) => grants.push(grant.clone()),
            _ => {}
        }
    }
    let Some(&Entry { index, term, .. }) = entries.last() else { return };
    // Of two grants with one id, the first one is applied.
    for (op, seq) in grants.into_iter().rev().zip(1..) {
        let id = CommandId { origin: CommandId::NO_MEMBER, boot: u64::MAX, seq };
        let op = Op::As(Actor::Member, Box::new(op));
        let data = Command { id, oldest_pending: 1, op }.encode();
        entries.push(Entry { index: index + seq, term, data, ..Entry::default() });
    }
}

/// Returns a member with this state. Its log is an empty one, which exists only in RAM.
fn assemble(
    disk: &Arc<dyn Disk>,
    dir: &Path,
    state: Arc<State>,
    recovered: RecoveredState,
) -> Result<MemberParts, ExportError> {
    let Identity { cluster_id, member_id } = state.identity();
    let metadata = Metadata { cluster_id, member_id, boot: 0 };
    let end = CompactedPoint { index: recovered.applied, term: recovered.applied_term };
    let hard_state = HardState { term: end.term.0, commit: end.index.0, ..HardState::default() };
    let log = RecoveredLog {
        metadata,
        hard_state: Some(hard_state),
        compacted: Some(end),
        entries: Vec::new(),
        torn_bytes: 0,
    };
    let wal = Wal::create(disk, dir, metadata, WalOptions::deterministic(4096, 0))?;
    let opened = OpenedFiles {
        metadata,
        wal,
        log,
        state,
        recovered,
        is_new_cluster: false,
        went_back: None,
        is_accepted: false,
    };
    let metrics = Arc::new(Metrics::new(member_id, cluster_id));
    let surroundings =
        |_: &_| Surroundings { links: Box::new(NoPeers), snapshots: Box::new(NoPeers) };
    Ok(MemberParts::assemble(
        opened,
        &MemberSettings::default(),
        Arc::new(RealClock),
        metrics,
        surroundings,
    )?)
}

/// Applies the entries, and adds members and uncommitted writes to the report. Returns the revision at
/// the commit index.
fn replay(
    member: &mut MemberParts,
    entries: &[Entry],
    report: &mut Report,
) -> Result<i64, MemberError> {
    let (committed, tail) =
        entries.split_at(entries.partition_point(|entry| entry.index <= report.committed));
    let own_before = members(member).into_iter().find(|own| own.id == report.member);
    for entries in committed.chunks(ENTRIES_PER_FLUSH) {
        apply_and_flush(member, entries)?;
    }
    report.add_configuration(members(member));
    let committed_revision = member.shared().store.read().revision().0;
    let is_change = |entry: &Entry| entry.entry_type != EntryType::EntryNormal;
    for entries in tail.split_inclusive(is_change).flat_map(|run| run.chunks(ENTRIES_PER_FLUSH)) {
        apply_and_flush(member, entries)?;
        report.add_configuration(members(member));
    }
    report.removed_as = own_before.filter(|_| report.own().is_none());
    for entry in tail.iter().filter(|entry| !is_change(entry) && !entry.data.is_empty()) {
        // A report leaves the machine, so it has no values.
        let mut description = node_core::kv::brief(&entry.data);
        description.truncate(description.find('=').unwrap_or(description.len()));
        report.add_uncommitted(entry.index, description);
    }
    Ok(committed_revision)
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

/// Excludes the start of a member on the directory.
fn lock(disk: &dyn Disk, data_dir: &Path) -> Result<DataDirectory, ExportError> {
    if !DataDirectory::member_dir_of(data_dir).is_dir() {
        return Err(ExportError::NoData(data_dir.to_path_buf()));
    }
    DataDirectory::lock(disk, data_dir).map_err(|error| match error {
        DirectoryError::InUse { dir } => ExportError::InUse(dir),
        error @ DirectoryError::Io { .. } => RecoverError::from(error).into(),
    })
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

    use super::*;
    use crate::disk::RealDisk;
    use node_core::cluster::{Member, Membership};
    use node_core::recover::{self, Beginning, Options};
    use node_core::storage::Batch;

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
        let request = Request { data_dir: folder.path().to_owned(), ..Request::default() };
        let report = export(&request, &mut file);
        let summary = report.expect("a stopped member").summary(false);
        let number = |label: &str| {
            let (_, rest) = summary.split_once(label).expect("the summary has this number");
            rest.split([' ', ',', '.']).next().and_then(|word| word.parse().ok()).expect("a number")
        };
        let [revision, index, term] = ["revision ", "last entry ", "of term "].map(number);
        Saved { revision, index, term, file }
    }

    #[test]
    fn the_rule_of_the_book_chooses_the_survivor_with_all_acknowledged_writes() {
        assert!(include_str!("../../../book/src/rescue-reference.md").contains(CHOICE));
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
