//! Replays the log of a stopped etcd on its database, and makes the report and the snapshot.

use std::fs::{File, TryLockError};
use std::io::Write;
use std::path::{Path, PathBuf};

use node_restore::bolt::{Reader, schema};
use node_restore::directory::FIRST_TERM;
use node_restore::directory::wire::Metadata;
use node_restore::report::{Agreement, Damage, Evidence, LogSummary, Report, Substitute, Trust};

use super::fatal;
use super::log::{Log, numbered_files};
use super::members;
use super::replay::{Disputed, Replay};
use super::request;
use super::start::{Candidate, Search, Start, version};
use super::traces::SAFE_VOTERS;
use crate::database::Database;
use crate::error::{Refusal, Result};
use crate::progress::Meter;
use crate::refuse;
use crate::state::State;

/// Settings for reading the directory of an etcd.
#[derive(Clone, Debug, Default)]
pub struct Rescue {
    /// The directory `member` in etcd's `--data-dir`; it may have been renamed.
    pub member_dir: PathBuf,
    /// etcd's `--wal-dir`.
    pub wal_dir: Option<PathBuf>,
    /// Snapshots and databases of this cluster, the newest first. Their hashes must have been verified.
    pub backups: Vec<PathBuf>,
    /// Such files with damage. Only a salvage reads them.
    pub damaged_backups: Vec<PathBuf>,
    /// Make a salvage also if database and log may be of two histories.
    pub prefers_salvage: bool,
    /// Leave out the entries that the member did not know to be committed.
    pub committed_only: bool,
    /// Replay all that the log has, and leave out compactions and the ends of leases. The snapshot
    /// is then only good for reading earlier revisions.
    pub keep_history: bool,
    /// `None` makes a disputed request an error.
    pub disputed: Option<Disputed>,
}

/// The state of the member after its log.
#[derive(Debug)]
pub struct Rescued {
    /// The facts about the directory.
    pub report: Report,
    /// The backup to which the log was applied.
    pub backup: Option<PathBuf>,
    pub(super) state: State,
    /// Keeps etcd from starting until the snapshot is written.
    pub(super) _lock: Option<File>,
}

impl Rescue {
    pub(super) fn wal_dir(&self) -> PathBuf {
        self.wal_dir.clone().unwrap_or_else(|| self.member_dir.join("wal"))
    }

    pub(super) fn snap_dir(&self) -> PathBuf {
        self.member_dir.join("snap")
    }

    /// Reads the log alone. Returns `None` if it does not name its member.
    pub fn summarize_log(&self, meter: &Meter) -> Option<LogSummary> {
        let log = Log::read(&self.wal_dir(), meter).ok()?;
        Some(LogSummary {
            member: log.owner?.member,
            committed: log.committed,
            committed_term: log.terms.term_at(log.committed),
            is_forced: log.traces.evidence.forced_at.is_some(),
            is_restored: log.traces.evidence.is_restored,
            beginning: log.traces.evidence.log_beginning(),
        })
    }

    /// Returns the version of etcd that has written the database, if its log cannot be read.
    pub fn unknown_version(&self, meter: &Meter) -> Option<String> {
        let database = Database::open(&self.snap_dir().join("db"), "", Reader::open, meter).ok()?;
        let found = database.get(schema::CLUSTER, schema::CLUSTER_VERSION)?;
        let is_version = found.iter().all(|sign| sign.is_ascii_digit() || *sign == b'.');
        (is_version && version(&database).is_err()).then(|| found.escape_ascii().to_string())
    }

    /// Reads and checks everything, and replays the log.
    ///
    /// # Errors
    /// Damage after which the member's state is not known.
    pub fn run(&self, meter: &Meter) -> Result<Rescued, Refusal> {
        let lock = self.lock()?;
        let log = Log::read(&self.wal_dir(), meter)?;
        let rescued = match self.keep_history {
            true => self.run_with(&log, &self.backups, meter),
            false => self.best_replay(&log, meter),
        };
        Ok(Rescued { _lock: lock, ..rescued? })
    }

    /// Replays the log on the member's own files, or else on the backup that gives the best result.
    pub(super) fn best_replay(&self, log: &Log, meter: &Meter) -> Result<Rescued, Refusal> {
        let replay = |backup: Option<&Path>| {
            self.run_with(log, Vec::from_iter(backup.map(Path::to_owned)).as_slice(), meter)
        };
        let (rescued, backup) = best_replay(&self.backups, replay, |rescued| &rescued.report)?;
        Ok(Rescued { backup, ..rescued })
    }

    fn run_with(&self, log: &Log, backups: &[PathBuf], meter: &Meter) -> Result<Rescued, Refusal> {
        let mut damage = log.damage.clone();
        let Some(owner) = log.owner else {
            damage.push(Damage::NoLog { dir: self.wal_dir().display().to_string() });
            return Err(Refusal(damage));
        };
        let last = if self.committed_only { log.committed } else { u64::MAX };
        let search = Search { log, last, meter };
        let Some(start) = search.run(&self.candidates(backups)?, &mut damage) else {
            return Err(Refusal(damage));
        };
        let version = version(&start.database)?;
        let is_checkable = start.database.reader.is_some()
            && Trust::after(&damage) == Trust::Sound
            && start.stored <= log.terms.last
            && log.is_whole()
            && log.is_short()
            && !log.is_forced();
        let rescued = self.replay(log, owner, start, damage, version, meter)?;
        // A database can have only values of the log, and yet have skipped or repeated an entry.
        let alone = is_checkable.then(|| {
            let mut damage = Vec::new();
            let start = search.run(&[Candidate::Empty], &mut damage)?;
            self.replay(log, owner, start, damage, version, meter).ok()
        });
        let is_sound = |rescued: &Rescued| {
            rescued.report.evidence.as_ref().is_some_and(|evidence| evidence.trust == Trust::Sound)
        };
        let Some(mut alone) =
            alone.flatten().filter(|alone| is_sound(alone) && has_other_keys(alone, &rescued))
        else {
            return Ok(rescued);
        };
        alone.report.damage = rescued.report.damage;
        alone
            .report
            .damage
            .push(Damage::OtherKeysThanLog { database: rescued.state.database.name });
        let evidence = alone.report.evidence.take().unwrap_or_default();
        alone.report.conclude(Evidence { has_skipped_entries: true, ..evidence });
        Ok(alone)
    }

    /// Applies the log to a database. The result holds no lock.
    fn replay(
        &self,
        log: &Log,
        owner: Metadata,
        start: Start,
        damage: Vec<Damage>,
        version: &'static str,
        meter: &Meter,
    ) -> Result<Rescued, Refusal> {
        let has_lost_log = start.has_writes_that_the_log_has_lost();
        let Start { mut database, keys, terms, stored, last, fit, has_skipped_entries, .. } = start;
        let mut report = Report {
            program: format!("etcd {version}").trim_end().to_owned(),
            cluster: owner.cluster,
            member: owner.member,
            committed: log.committed.max(stored),
            log: terms,
            stored,
            damage,
            ..Report::default()
        };
        self.check_and_add_members(&mut report, log, &database, version)?;
        let mut evidence = Evidence {
            committed_revision: keys.revision,
            has_skipped_entries,
            unchecked_values: fit.unchecked,
            odd_values: fit.odd,
            odd_keys: fit.odd_keys,
            ..evidence_of_log(log, &report, &database)?
        };
        report.damage.extend(damage_by_force(log, &evidence));
        evidence.is_log_new |= has_lost_log;
        let snap = members::newest_snap(&self.snap_dir(), log, |_| true)?;
        evidence.has_v2_keys |= snap.is_some_and(|(path, _)| members::has_v2_keys(&path));
        evidence.has_voted_without_log &= !self.has_joined_few_voters(log)?;

        let mut replay = Replay::new(&database, keys, version, self.disputed)?;
        replay.restore_alarms(log.traces.alarms.disarmed_after(stored));
        log.entries(stored, last, meter, &mut |entry| {
            let index = entry.index;
            let is_new_term = report.log.term_at(index - 1) != Some(entry.term);
            if is_new_term && replay.can_repeat_refusals() {
                report.damage.push(Damage::RestartAfterAlarm { index });
            }
            let Some((caller, request)) = request::decode(entry)? else { return Ok(()) };
            if index > report.committed {
                report.add_uncommitted(index, request.describe());
            }
            replay.apply(&caller, request)?;
            if index <= report.committed {
                evidence.committed_revision = replay.revision();
            }
            Ok(())
        })?;
        report.damage.extend(early_changes(&replay, &database.name));
        report.damage.extend(replay.has_fatal_transaction.then_some(Damage::FatalTransaction));
        report.damage.extend(fatal::peer_url_damage(&report));
        if self.keep_history {
            replay.keep_history(&database);
        }
        evidence.is_disputed = replay.has_dispute;
        let keys = replay.finish(&mut database);
        evidence.history = keys.history.finish();
        evidence.alarms = database.alarms()?;
        report.revision = keys.revision;
        report.conclude(evidence);
        database.meta.consistent_index = Some(last);
        database.meta.term = report.log.term_at(last);
        let state = State { database, later_rows: keys.new_rows };
        Ok(Rescued { report, backup: None, state, _lock: None })
    }

    /// Whether a `.snap` file shows that a vote before the member's first snapshot could lose nothing.
    fn has_joined_few_voters(&self, log: &Log) -> Result<bool> {
        let Some(first) = log.traces.uncounted_first_snapshot else { return Ok(false) };
        let snap = members::newest_snap(&self.snap_dir(), log, |snap| snap.index == first)?;
        Ok(snap.is_some_and(|(_, snap)| snap.conf_state.voters.len() <= SAFE_VOTERS))
    }

    fn candidates(&self, backups: &[PathBuf]) -> Result<Vec<Candidate>> {
        let mut candidates = Candidate::of_member(&self.snap_dir())?;
        candidates.extend(backups.iter().cloned().map(Candidate::Backup));
        candidates.push(Candidate::Empty);
        if self.keep_history {
            candidates.reverse();
        }
        Ok(candidates)
    }

    /// Returns the member's database, and those that a leader has sent, the newest first.
    pub(super) fn own_databases(&self) -> Result<Vec<PathBuf>> {
        let sent = numbered_files(&self.snap_dir(), ".snap.db")?.into_iter().rev();
        Ok([self.snap_dir().join("db")].into_iter().chain(sent.map(|(_, path)| path)).collect())
    }

    pub(super) fn lock(&self) -> Result<Option<File>> {
        // A file that cannot be opened is reported when it is read.
        let file = File::open(self.snap_dir().join("db")).ok();
        if let Some(Err(TryLockError::WouldBlock)) = file.as_ref().map(File::try_lock_shared) {
            let dir = self.member_dir.parent().unwrap_or(&self.member_dir).display();
            refuse!(
                "a member runs on {dir}: stop it first, or use `snapshot save` with --endpoints"
            );
        }
        Ok(file)
    }

    /// Compares database, log and `.snap` file with each other.
    fn check_and_add_members(
        &self,
        report: &mut Report,
        log: &Log,
        database: &Database,
        version: &str,
    ) -> Result<(), Refusal> {
        let (dir, name) = (self.snap_dir(), &database.name);
        let snap = members::newest_snap(&dir, log, |_| true)?;
        // etcd ignores a file that its log does not name: one of another member, or one whose record
        // was in a deleted file. It cannot start from one that is older than the log.
        let usable = members::newest_snap(&dir, log, |snap| {
            snap.index >= log.start && log.usable_snapshots.contains(&(snap.index, snap.term))
        })?;
        let needs_snap = log.start > 0 || log.first_file_index > 0;
        let lacks_snap = usable.is_none() && log.damage.is_empty();
        let is_restored = log.traces.evidence.is_restored;
        match &snap {
            // Without a database, the reason is among the damage already.
            Some((path, snap)) if snap.index > report.stored && database.reader.is_some() => {
                report.damage.push(Damage::OlderThanSnap {
                    database: name.clone(),
                    stored: report.stored,
                    snap: path.display().to_string(),
                    index: snap.index,
                });
            }
            // etcd 3.7 does not need these files.
            _ if version < "3.7" && lacks_snap && (is_restored || needs_snap) => {
                report
                    .damage
                    .push(Damage::MissingSnap { dir: dir.display().to_string(), is_restored });
            }
            _ => {}
        }
        report.damage.extend(members::snap_beyond_log(&dir, report)?);
        if report.committed > report.log.last {
            let (committed, last) = (report.committed, report.log.last);
            report.damage.push(Damage::MissingEntries { last, committed });
            return Err(Refusal(report.damage.clone()));
        }
        members::describe(report, log, snap.as_ref().map(|(_, snap)| snap), database.members()?)?;
        // The database has forgotten the address of a removed member.
        if let (Some(removed), Some((path, _))) = (&mut report.removed_as, &snap)
            && let Some(known) =
                members::of_snap(path).into_iter().find(|known| known.id == removed.id)
            && removed.peer_urls.is_empty()
        {
            *removed = known;
        }
        Ok(())
    }
}

/// Calls `replay` without a backup, and then with each one until the result cannot be better. Returns
/// the best result with its backup.
///
/// # Errors
/// The findings of all attempts, if each one is refused.
pub(super) fn best_replay<T>(
    backups: &[PathBuf],
    replay: impl Fn(Option<&Path>) -> Result<T, Refusal>,
    report_of: fn(&T) -> &Report,
) -> Result<(T, Option<PathBuf>), Refusal> {
    let quality = |result: &T| {
        let Report { damage, log, revision, .. } = report_of(result);
        let is_unreplaced =
            |damage: &Damage| matches!(damage, Damage::DamagedState { is_replaced: false, .. });
        // A backup shows more than the log alone: also the keys from before a deleted log.
        let is_log_alone = |damage: &Damage| {
            matches!(damage, Damage::Substituted { by: Substitute::WholeLog, .. })
        };
        let (has_state, has_file) =
            (!damage.iter().any(is_unreplaced), !damage.iter().any(is_log_alone));
        (has_state, Trust::after(damage), log.last, *revision, has_file)
    };
    let mut best: Option<(T, Option<PathBuf>)> = None;
    let mut findings = Vec::new();
    for backup in [None].into_iter().chain(backups.iter().map(Some)) {
        let so_far = best.as_ref().map(|(result, _)| quality(result));
        if matches!(so_far, Some((true, Trust::Sound, .., true))) {
            break;
        }
        match replay(backup.map(PathBuf::as_path)) {
            Ok(result) if Some(quality(&result)) > so_far => best = Some((result, backup.cloned())),
            Ok(_) => {}
            Err(Refusal(mut new)) => {
                new.retain(|finding| !findings.contains(finding));
                findings.append(&mut new);
            }
        }
    }
    best.ok_or(Refusal(findings))
}

/// Finds changes that etcd 3.4 has stored without a new index, if earlier entries depend on them.
fn early_changes(replay: &Replay, database: &str) -> impl Iterator<Item = Damage> {
    let alarm = replay.refusing_restored_alarm.map(|alarm| Damage::DisarmedAlarm {
        database: database.to_owned(),
        is_proven: alarm.is_proven,
    });
    let lease = replay.early_leases.found;
    alarm
        .into_iter()
        .chain(lease.map(|lease| Damage::EarlyLease { database: database.to_owned(), lease }))
}

/// Whether two replays of one log have different results that no disputed request explains.
fn has_other_keys(first: &Rescued, second: &Rescued) -> bool {
    let (first, second) = (&first.report, &second.report);
    first.evidence.as_ref().zip(second.evidence.as_ref()).is_some_and(|(own, theirs)| {
        let differs =
            matches!(own.history.compare(&theirs.history, i64::MAX), Agreement::Differs(_));
        (differs || first.revision != second.revision) && !own.is_disputed && !theirs.is_disputed
    })
}

/// Describes a log from which a force has dropped entries, if a new member would get that log.
fn damage_by_force(log: &Log, evidence: &Evidence) -> Option<Damage> {
    // The force of an only voter is known just by the entries that it has replaced.
    let is_of_only_voter = evidence.forced_at != log.traces.evidence.forced_at;
    (log.is_whole() && (log.traces.has_replacing_force || is_of_only_voter))
        .then_some(Damage::DroppedByForce)
}

/// Returns the evidence that does not depend on the replay.
fn evidence_of_log(log: &Log, report: &Report, database: &Database) -> Result<Evidence> {
    let mut evidence = log.traces.evidence.clone();
    evidence.entries.thin();
    evidence.is_log_new |= log.terms.last_term() <= FIRST_TERM;
    // Only `--force-new-cluster` replaces entries of the only voter.
    let was_alone = |(_, voter): &(u64, u64)| log.is_whole() && *voter == report.member;
    let before_additions = log.traces.replaced_with_one_voter.filter(was_alone);
    let replaced =
        log.traces.replaced_at.filter(|index| members::was_only_voter_at(log, report, *index));
    evidence.forced_at =
        evidence.forced_at.or(replaced).or(before_additions.map(|(index, _)| index));
    let published = log.traces.published.iter().map(|(id, (_, term))| (*id, *term));
    evidence.started.extend(published);
    if let Some(term) = report.log.term_at(report.stored).filter(|term| *term > FIRST_TERM) {
        let members = database.members()?.into_iter();
        let have_run = members.filter(|member| !member.client_urls.is_empty());
        evidence.started.extend(have_run.map(|member| (member.id, term)));
    }
    Ok(evidence)
}

impl Rescued {
    /// Writes the snapshot with its hash.
    pub fn write(&mut self, out: &mut dyn Write) -> Result<()> {
        self.state.write(out)
    }
}
