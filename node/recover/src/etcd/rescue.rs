//! Chooses the database to start from, replays the log on it, and writes the snapshot.
//!
//! The candidates are, in this order: the database, the database before its last transaction, and
//! each database that a leader has sent. The first one that is sound, and that the log continues
//! without a gap, is used. So each of them gives the same keys.

use std::fs::{File, TryLockError};
use std::io::Write;
use std::path::{Path, PathBuf};

use node_restore::bolt::format::PageSize;
use node_restore::bolt::{Image, Pair, Plan, Reader, schema};
use node_restore::directory;
use node_restore::report::{Damage, Report, Terms};

use super::keys::Keys;
use super::log::{Log, numbered_files};
use super::members;
use super::replay::{Disputed, Replay};
use super::request::{self, Request};
use crate::database::Database;
use crate::error::{At as _, RecoveryError, Result};
use crate::progress::Meter;
use crate::refuse;
use crate::spool::Spool;

/// The cluster versions whose requests are known.
const VERSIONS: [&str; 4] = ["3.4", "3.5", "3.6", "3.7"];

/// Settings for reading the directory of an etcd.
#[derive(Clone, Debug, Default)]
pub struct Rescue {
    /// etcd's `--data-dir`.
    pub data_dir: PathBuf,
    /// etcd's `--wal-dir`.
    pub wal_dir: Option<PathBuf>,
    /// Leave out the entries that the member did not know to be committed.
    pub committed_only: bool,
    /// `None` makes a disputed request an error.
    pub disputed: Option<Disputed>,
}

/// The state of the member after its log.
#[derive(Debug)]
pub struct Rescued {
    /// The facts about the directory.
    pub report: Report,
    database: Database,
    new_rows: Spool,
    /// Keeps etcd from starting until the snapshot is written.
    _lock: Option<File>,
}

/// A sound database that the log continues.
struct Start {
    database: Database,
    keys: Keys,
    /// The log; only the database's last entry if the database is newer.
    terms: Terms,
    /// Index of the last entry in the database, and of the last one to apply.
    stored: u64,
    last: u64,
}

fn blocking(text: String) -> Damage {
    Damage { text, blocks_start: true, may_lose_entries: false }
}

impl Rescue {
    fn wal_dir(&self) -> PathBuf {
        self.wal_dir.clone().unwrap_or_else(|| directory::wal_dir(&self.data_dir))
    }

    /// Reads and checks everything, and replays the log.
    ///
    /// # Errors
    /// Damage after which the member's state is not known; the text names it.
    pub fn run(&self, meter: &Meter) -> Result<Rescued> {
        let lock = self.lock()?;
        let log = Log::read(&self.wal_dir(), meter)?;
        let mut damage = log.damage.clone();
        let Some(owner) = log.owner else {
            let dir = self.wal_dir().display().to_string();
            damage.push(blocking(format!("no log in {dir}: name another place with --wal-dir")));
            return Err(self.refusal(&damage));
        };
        let Some(start) = self.choose(&log, &mut damage, meter)? else {
            return Err(self.refusal(&damage));
        };
        let Start { mut database, keys, terms, stored, last } = start;
        let version = version(&database)?;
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
        self.check_and_add_members(&mut report, &log, &database, version)?;

        let mut replay = Replay::new(&database, keys, version, self.disputed)?;
        log.entries(stored, last, meter, &mut |entry| {
            let index = entry.index;
            let Some((caller, request)) = request::decode(entry)? else { return Ok(()) };
            if index > report.committed {
                report.add_uncommitted(index, request.describe());
            }
            replay.apply(&caller, request)
        })?;
        let keys = replay.finish(&mut database);
        report.revision = keys.revision;
        database.meta.consistent_index = Some(last);
        database.meta.term = report.log.term_at(last);
        let meta = database.meta;
        database.bucket_mut(schema::META).extend(meta.rows().map(|(key, it)| (key.to_vec(), it)));
        for name in schema::BUCKETS.into_iter().filter(|name| *name != schema::KEY) {
            database.bucket_mut(name);
        }
        Ok(Rescued { report, database, new_rows: keys.new_rows, _lock: lock })
    }

    fn lock(&self) -> Result<Option<File>> {
        // A file that cannot be opened is reported when it is read.
        let file = File::open(directory::database(&self.data_dir)).ok();
        if let Some(Err(TryLockError::WouldBlock)) = file.as_ref().map(File::try_lock_shared) {
            let dir = self.data_dir.display();
            refuse!(
                "a member runs on {dir}: stop it first, or use `snapshot save` with --endpoints"
            );
        }
        Ok(file)
    }

    fn refusal(&self, damage: &[Damage]) -> RecoveryError {
        let texts: Vec<_> = damage.iter().map(|it| &*it.text).collect();
        RecoveryError(format!(
            "{}. Use another member or a backup. If there is none and `snapshot status` can read \
             {}, restore that file with --skip-hash-check; it lacks the newest writes",
            texts.join("; "),
            directory::database(&self.data_dir).display()
        ))
    }

    fn choose(&self, log: &Log, damage: &mut Vec<Damage>, meter: &Meter) -> Result<Option<Start>> {
        let own = directory::database(&self.data_dir);
        let sent = numbered_files(&directory::snap_dir(&self.data_dir), ".snap.db")?;
        let mut candidates = vec![(&own, false), (&own, true)];
        candidates.extend(sent.iter().rev().map(|(_, path)| (path, false)));
        let (mut first_error, mut newest) = (None, 0);
        for (path, is_older) in candidates {
            let name = path.display().to_string();
            let open = if is_older { Reader::open_older } else { Reader::open };
            let database = Database::open(path, &name, open, meter).at("damaged database");
            let start = database.and_then(|database| {
                newest = newest.max(database.meta.consistent_index.unwrap_or(0));
                self.start_from(database, is_older, log, meter)
            });
            match start {
                Ok(mut start) => {
                    let used =
                        if is_older { "its state before the last transaction" } else { &name };
                    damage.extend(first_error.map(|error| Damage {
                        may_lose_entries: start.terms.last < newest,
                        ..blocking(format!("{error}; {used} is used"))
                    }));
                    damage.extend(harmless_damage(&mut start.database));
                    return Ok(Some(start));
                }
                Err(error) => first_error = first_error.or(Some(error)),
            }
        }
        let mut text = first_error.expect("there is a candidate").0;
        // The log does not show whether a database with keys was copied in before the first start.
        // So it is used alone only if there is no database, as etcd does.
        if log.start == 0 && !log.is_restored {
            if is_missing(&own) {
                let own = own.display();
                damage.push(blocking(format!("missing database: {own}; the whole log is used")));
                return self.start_from(Database::default(), false, log, meter).map(Some);
            }
            text.push_str(
                "; the log has every entry of this cluster, and is used alone if you remove the \
                 database from a copy of the directory",
            );
        }
        damage.push(blocking(text));
        Ok(None)
    }

    /// Checks a database, and loads the keys that the entries after it need.
    fn start_from(
        &self,
        mut database: Database,
        is_older: bool,
        log: &Log,
        meter: &Meter,
    ) -> Result<Start> {
        let (name, stored) = (database.name.clone(), database.meta.consistent_index.unwrap_or(0));
        if stored < log.start {
            refuse!(
                "gap between database and log: {name} ends at entry {stored}, but the usable log \
                 begins after entry {}",
                log.start
            );
        }
        // A follower can apply committed entries before it has written them to its log.
        let term = database.meta.term.unwrap_or(0);
        let is_newer = log.terms.term_at(stored).map_or(stored > log.terms.last, |it| it < term);
        let terms = match is_newer {
            true => Terms::at(stored, database.meta.term.unwrap_or(log.terms.last_term())),
            false => log.terms.clone(),
        };
        let last = terms.last.min(if self.committed_only { log.committed } else { u64::MAX });
        let mut keys = Keys::default();
        log.entries(stored, last, meter, &mut |entry| {
            if let Some((_, Request::Keys(request))) = request::decode(entry)? {
                keys.expect(&request);
            }
            Ok(())
        })?;
        // A later transaction may have reused pages of an older state.
        let may_be_mixed =
            is_older || database.reader.as_ref().is_some_and(|it| it.damaged_meta().is_some());
        let mut previous = database.meta.compacted().unwrap_or(0).max(1);
        let revision = database.changes(&mut |change| {
            if may_be_mixed && change.mod_revision - previous > 1 {
                refuse!("{name}: revision {} is missing", previous + 1);
            }
            previous = previous.max(change.mod_revision);
            keys.load(&change);
            Ok(())
        });
        keys.revision = revision.at("damaged database")?;
        Ok(Start { database, keys, terms, stored, last: last.max(stored) })
    }

    /// Compares database, log and `.snap` file with each other.
    fn check_and_add_members(
        &self,
        report: &mut Report,
        log: &Log,
        database: &Database,
        version: &str,
    ) -> Result<()> {
        let (dir, name) = (directory::snap_dir(&self.data_dir), &database.name);
        let snap = members::newest_snap(&dir, log)?;
        match &snap {
            Some((path, snap)) if snap.index > report.stored => {
                report.damage.push(blocking(format!(
                    "database older than the newest .snap: {name} ends at entry {}, and {} at \
                     entry {}; the log has the entries between them",
                    report.stored,
                    path.display(),
                    snap.index
                )));
            }
            // etcd 3.7 does not need these files.
            None if log.start > 0 && version < "3.7" && log.damage.is_empty() => {
                let dir = dir.display();
                report.damage.push(blocking(format!("missing .snap: {dir} has no valid one")));
            }
            _ => {}
        }
        if report.committed > report.log.last {
            let (committed, last) = (report.committed, report.log.last);
            let text =
                format!("missing entries: the log ends at {last}, but {committed} is committed");
            report.damage.push(blocking(text));
            return Err(self.refusal(&report.damage));
        }
        let stored = database.members()?;
        let ids: Vec<_> = stored.iter().map(|member| member.id).collect();
        members::describe(report, log, snap.as_ref().map(|(_, snap)| snap), stored)?;
        let is_known =
            |id: &u64| *id == report.member || report.members.iter().any(|it| it.id == *id);
        // After a restore by etcd 3.4, the database has the members of the old cluster.
        let has_own_members = !log.is_restored && (version > "3.4" || log.start == 0);
        if has_own_members && !ids.is_empty() && !ids.iter().any(is_known) {
            let text = format!("foreign database: {name} has the members of another cluster");
            return Err(self.refusal(&[blocking(text)]));
        }
        Ok(())
    }
}

fn is_missing(path: &Path) -> bool {
    let error = |error: std::io::Error| error.kind() == std::io::ErrorKind::NotFound;
    path.metadata().map_or_else(error, |file| file.len() == 0)
}

/// Returns the cluster's version, such as `3.5`; empty if the cluster has not decided it yet.
fn version(database: &Database) -> Result<&'static str> {
    let found = database.get(schema::CLUSTER, schema::CLUSTER_VERSION);
    // A new cluster has 3.0.0 until all members have answered.
    let Some(found) = found.filter(|found| *found != b"3.0.0") else { return Ok("") };
    match VERSIONS.into_iter().find(|known| found.starts_with(format!("{known}.").as_bytes())) {
        Some(known) => Ok(known),
        None => refuse!(
            "{} is from etcd {}, but only the logs of 3.4 to 3.7 can be read. Start that etcd, and \
             use `snapshot save` with --endpoints",
            database.name,
            found.escape_ascii()
        ),
    }
}

/// Returns the damage in those parts of a database that the rescue does not need.
fn harmless_damage(database: &mut Database) -> Vec<Damage> {
    let Database { name, reader: Some(reader), .. } = database else { return Vec::new() };
    let meta = reader.damaged_meta().map(|(page, fault)| Damage {
        text: format!("bad meta page: page {page} of {name}: {fault}; the other one is used"),
        blocks_start: false,
        may_lose_entries: false,
    });
    let freelist = reader.check_freelist().err().map(|error| {
        blocking(format!("broken free list: {name}: {error}; the snapshot gets a new one"))
    });
    meta.into_iter().chain(freelist).collect()
}

impl Rescued {
    /// Writes the snapshot with its hash.
    pub fn write(&mut self, out: &mut dyn Write) -> Result<()> {
        let plan = Plan::measure(PageSize::default(), |image| self.fill("measuring", image))?;
        plan.write_with_hash(out, |image| self.fill("copying", image))
    }

    fn fill(&mut self, stage: &str, image: &mut Image<'_>) -> Result<()> {
        image.bucket(schema::KEY)?;
        let mut add = |pair: Pair| Ok(image.pair(&pair.key, &pair.value)?);
        self.database.pairs(stage, &mut add)?;
        self.new_rows.pairs().try_for_each(|pair| add(pair?))?;
        for (name, rows) in &self.database.buckets {
            image.bucket(name)?;
            rows.iter().try_for_each(|(key, value)| image.pair(key, value))?;
        }
        Ok(())
    }
}
