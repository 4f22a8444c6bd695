//! Chooses the database on which the log is replayed.
//!
//! The candidates are, in this order: the database, the database before its last transaction, each
//! database that a leader has sent, a backup, and no keys at all. The first one that is sound, and
//! that the log continues without a gap, is used. So each of them gives the same keys.
//!
//! If a database contradicts the log by rows that the log lacks, either of the two can be the wrong
//! one, and the result is never called sound. The database is then used if the log seems to have lost
//! these rows, or if there is no other.

use std::path::{Path, PathBuf};

use node_restore::bolt::Reader;
use node_restore::bolt::schema;
use node_restore::directory::FIRST_TERM;
use node_restore::report::{
    Circumstances, Damage, Fit, History, Misfit, Repair, Terms, Trust, ValueSum,
};

use super::keys::Keys;
use super::log::{Log, numbered_files};
use super::members;
use super::remains::is_older_than_log;
use super::request::{self, Request};
use super::users::Users;
use crate::database::{Database, as_row};
use crate::error::{At as _, Result};
use crate::progress::Meter;
use crate::refuse;

/// The cluster versions whose requests are known.
const VERSIONS: [&str; 4] = ["3.4", "3.5", "3.6", "3.7"];

/// A state from which the replay may start.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Candidate {
    Database(PathBuf),
    /// The state of a database before its last transaction.
    Older(PathBuf),
    Backup(PathBuf),
    /// A cluster before its first entry.
    Empty,
}

impl Candidate {
    /// Returns the databases in a member's directory `snap`, the newest first.
    pub(super) fn of_member(snap_dir: &Path) -> Result<Vec<Self>> {
        let own = snap_dir.join("db");
        let sent = numbered_files(snap_dir, ".snap.db")?.into_iter().rev();
        let sent = sent.map(|(_, path)| Self::Database(path));
        Ok([Self::Database(own.clone()), Self::Older(own)].into_iter().chain(sent).collect())
    }

    fn open(&self, meter: &Meter) -> Result<Database> {
        let opened = match self {
            Self::Database(path) | Self::Older(path) => {
                let name = path.display().to_string();
                if is_missing(path) {
                    refuse!("missing database: {name}");
                }
                let is_older = matches!(self, Self::Older(_));
                let open = if is_older { Reader::open_older } else { Reader::open };
                Database::open(path, &name, open, meter)
            }
            Self::Backup(path) => Database::open(path, "the backup", Reader::open, meter),
            Self::Empty => Ok(Database::default()),
        };
        opened.at("damaged database")
    }

    fn describe_use(&self) -> String {
        match self {
            Self::Database(path) => format!("{} is used", path.display()),
            Self::Older(_) => "its state before the last transaction is used".to_owned(),
            Self::Backup(_) => {
                "the backup is used. The keys are wrong if it was taken from a copy that \
                                was started, forced or restored, which the log cannot always show"
                    .to_owned()
            }
            Self::Empty => "the whole log is used".to_owned(),
        }
    }
}

fn is_missing(path: &Path) -> bool {
    let error = |error: std::io::Error| error.kind() == std::io::ErrorKind::NotFound;
    path.metadata().map_or_else(error, |file| file.len() == 0)
}

/// A database that the log continues.
pub(super) struct Start {
    pub(super) database: Database,
    pub(super) keys: Keys,
    /// The log; only the database's last entry if the database is newer.
    pub(super) terms: Terms,
    /// Index of the last entry in the database.
    pub(super) stored: u64,
    /// Index of the last entry to apply.
    pub(super) last: u64,
    /// The result of comparing the values with the log.
    pub(super) fit: Fit,
    pub(super) trust: Trust,
    /// Whether this database, or a rejected one of the member, has skipped entries.
    pub(super) has_skipped_entries: bool,
    /// The damage that this database has itself.
    damage: Vec<Damage>,
}

impl Start {
    /// Whether etcd has run with this database and a log that was cut or deleted. One row that the log
    /// lacks is more probably damaged, and a foreign database has neither end in the log.
    pub(super) fn has_writes_that_the_log_has_lost(&self) -> bool {
        let Fit { unlogged, has_oldest_value, has_newest_value, .. } = self.fit;
        unlogged > 1 && [has_oldest_value, has_newest_value].contains(&Some(true))
    }
}

/// The search for a [`Start`].
pub(super) struct Search<'a> {
    pub(super) log: &'a Log,
    /// Id of the member that has written the log.
    pub(super) member: u64,
    /// Whether the entries that the member did not know to be committed are left out.
    pub(super) committed_only: bool,
    pub(super) meter: &'a Meter,
}

impl Search<'_> {
    /// Tries the candidates in order. Adds to `damage` what it finds, also if it returns `None`.
    pub(super) fn run(&self, candidates: &[Candidate], damage: &mut Vec<Damage>) -> Option<Start> {
        let mut errors: Vec<String> = Vec::new();
        let mut contradicting: Option<Start> = None;
        let mut newest = 0;
        for candidate in candidates {
            // The keys can be older than a whole log, if a member has got a new log beside its database.
            let has_older_keys = |start: &Start| start.fit.has_oldest_value == Some(false);
            if *candidate == Candidate::Empty
                && (!self.log.is_whole() || contradicting.as_ref().is_some_and(has_older_keys))
            {
                continue;
            }
            let start = candidate.open(self.meter).and_then(|database| {
                self.check_members(&database)?;
                if !matches!(candidate, Candidate::Backup(_)) {
                    newest = newest.max(database.meta.consistent_index.unwrap_or(0));
                }
                self.start_from(database, candidate)
            });
            match start {
                Ok(start) if start.trust == Trust::Wrong => {
                    errors.extend(start.damage.last().map(|damage| damage.text.clone()));
                    let first = contradicting.get_or_insert(start);
                    let Fit { unlogged, has_newest_value, .. } = first.fit;
                    let has_dropped_entry =
                        self.log.is_forced() && unlogged > 0 && has_newest_value == Some(true);
                    if first.has_writes_that_the_log_has_lost() || has_dropped_entry {
                        break;
                    }
                }
                Ok(mut start) => {
                    if contradicting.as_ref().is_some_and(|it| it.fit.unlogged > 0) {
                        start.trust = Trust::Unproven;
                    }
                    start.has_skipped_entries |=
                        contradicting.as_ref().is_some_and(|own| own.has_skipped_entries);
                    if *candidate == Candidate::Empty && !errors.is_empty() {
                        self.doubt_log_alone(candidates, &mut start);
                    }
                    errors.dedup();
                    let text = format!("{}; {}", errors.join("; "), candidate.describe_use());
                    damage.extend((!errors.is_empty()).then(|| Damage {
                        may_lose_entries: start.terms.last < newest,
                        ..Damage::blocking(text)
                    }));
                    damage.append(&mut start.damage);
                    return Some(start);
                }
                // The member's other databases mostly repeat the error of the first one.
                Err(_)
                    if !errors.is_empty()
                        && matches!(candidate, Candidate::Database(_) | Candidate::Older(_)) => {}
                Err(error) => errors.push(error.0),
            }
        }
        match &mut contradicting {
            Some(start) => damage.append(&mut start.damage),
            None => damage.extend(errors.into_iter().map(Damage::blocking)),
        }
        contradicting
    }

    /// Doubts a start without a database, if a rejected one has keys from before the log.
    fn doubt_log_alone(&self, candidates: &[Candidate], start: &mut Start) {
        let older = candidates.iter().find_map(|candidate| match candidate {
            Candidate::Database(path) if is_older_than_log(path, &self.log.traces.puts) => {
                Some(path)
            }
            _ => None,
        });
        if let Some(path) = older {
            start.trust = Trust::Unproven;
            start.damage.push(Damage::blocking(format!(
                "keys from before the log: {} has keys that the log lacks, and they are left out. If \
                 the log was deleted once, these are your keys: `snapshot save --data-dir DIR \
                 --salvage FILE` saves them",
                path.display()
            )));
        }
    }

    /// Doubts a database that is younger than its log. One of a cluster's first entries stores its
    /// version, so a database without it has not applied them (etcd-io/etcd#11949).
    fn doubt_new_database(&self, start: &mut Start) {
        let has_version = start.database.get(schema::CLUSTER, schema::CLUSTER_VERSION).is_some();
        if has_version || self.log.start == 0 || self.log.traces.evidence.is_restored {
            return;
        }
        start.trust = Trust::Unproven;
        start.has_skipped_entries = true;
        start.damage.push(Damage::blocking(format!(
            "database begun again: {} lacks the cluster's version. If a member once went on with an \
             empty database, the older keys are missing: `recover undo` puts back those of a backup",
            start.database.name
        )));
    }

    /// Doubts a start from before a force that has dropped entries. The lost database can have had them.
    fn doubt_replay_of_force(&self, start: &mut Start) {
        if self.log.dropped_at().is_some_and(|dropped| start.stored < dropped) {
            start.trust = start.trust.min(Trust::Unproven);
            start.damage.push(Damage::blocking(
                "replay across a force: if the lost database had applied the dropped entries, all \
                 later revisions differ, and later transactions are missing. Add a backup from after \
                 the force, or compare with `snapshot save --data-dir DIR --salvage FILE`"
                    .to_owned(),
            ));
        }
    }

    /// Fails if the database was written by a cluster without this member.
    fn check_members(&self, database: &Database) -> Result<()> {
        let Self { log, member, .. } = *self;
        let ids: Vec<_> = database.members()?.iter().map(|member| member.id).collect();
        let stored = database.meta.consistent_index.unwrap_or(0);
        // After a restore by etcd 3.4, the database has the members of the old cluster.
        let has_own_members =
            !log.traces.evidence.is_restored && (version(database)? > "3.4" || log.start == 0);
        let lacks_member = !ids.is_empty() && !ids.contains(&member);
        if has_own_members && lacks_member && !members::is_added_or_removed(log, member, stored) {
            refuse!("foreign database: {} has the members of another cluster", database.name);
        }
        Ok(())
    }

    /// Checks a database, and loads the keys that the entries after it need.
    fn start_from(&self, database: Database, candidate: &Candidate) -> Result<Start> {
        let log = self.log;
        let name = database.name.clone();
        let stored = database.meta.consistent_index.unwrap_or(0);
        if stored < log.start {
            refuse!(
                "gap between database and log: {name} ends at entry {stored}, but the usable log \
                 begins after entry {}",
                log.start
            );
        }
        let is_backup = matches!(candidate, Candidate::Backup(_));
        if stored == 0 && log.traces.evidence.is_restored && !is_backup {
            refuse!("empty database: {name} lacks the keys of the snapshot that was restored");
        }
        let logged_term = log.terms.term_at(stored);
        // etcd 3.4 stores no term. It leaves that of a snapshot as it is, and so does its restore.
        let has_own_term = match version(&database)? {
            "3.4" => false,
            "" => log.is_whole(),
            _ => is_backup || !log.traces.evidence.is_restored || logged_term != Some(FIRST_TERM),
        };
        let term = database.meta.term.filter(|_| has_own_term);
        let is_ahead = logged_term.map_or(stored > log.terms.last, |logged| Some(logged) < term);
        if is_backup && (is_ahead || term.zip(logged_term).is_some_and(|(own, logs)| own != logs)) {
            refuse!("the backup is newer than the log, or from another history");
        }
        let terms = match is_ahead {
            true => Terms { starts: Vec::from_iter(term.map(|term| (stored, term))), last: stored },
            false => log.terms.clone(),
        };
        let last = terms.last.min(if self.committed_only { log.committed } else { u64::MAX });
        let mut start = Start {
            database,
            keys: Keys::default(),
            terms,
            stored,
            last: last.max(stored),
            fit: Fit::default(),
            trust: Trust::Sound,
            has_skipped_entries: false,
            damage: Vec::new(),
        };
        self.load(&mut start, candidate, is_ahead)?;
        if start.fit.misfit.is_none() && !start.fit.repairs.is_empty() {
            self.repair(&mut start)?;
            self.load(&mut start, candidate, is_ahead)?;
        }
        start.damage.extend(harmless_damage(&mut start.database));
        if is_ahead {
            let text = format!(
                "database ahead of the log: {name} ends at entry {stored}, but the log at entry {}. \
                 The log is not used: it has lost its end, or one of the two was replaced. If etcd \
                 had --wal-dir, name it. If you have copied the database there, the log can have \
                 other writes: try a copy of this directory without the database, unless the log was \
                 deleted once",
                log.terms.last
            );
            start.damage.push(Damage { text, blocks_start: true, may_lose_entries: true });
        }
        if !is_backup {
            self.doubt_new_database(&mut start);
        }
        // Its first database came from a leader, and no earlier cluster has known its id.
        let has_joined = log.start > 0
            && log.traces.evidence.joined_term.is_some()
            && !log.traces.evidence.is_restored;
        let is_explained =
            start.fit.is_newest_compacted || has_joined && start.fit.may_have_only_refusals;
        match (start.fit.misfit, start.fit.has_newest_value) {
            (Some(_), _) | (_, Some(false)) if is_backup => {
                refuse!("the backup is from another history than the log")
            }
            (Some(misfit), _) => {
                start.trust = Trust::Wrong;
                let text = format!(
                    "database contradicts the log: {name}: {misfit} (`recover get` and `recover \
                     diff` also read that file alone). If you have copied the database there, try a \
                     copy of this directory without it"
                );
                start.damage.push(Damage::blocking(text));
            }
            (None, Some(false)) if !is_ahead && !is_explained => {
                start.trust = Trust::Unproven;
                start.damage.push(Damage::blocking(format!(
                    "database unknown to the log: {name}: its newest change is not in the log. If a \
                     backup was copied there, the writes up to entry {stored} are missing"
                )));
            }
            (None, None) if is_backup && !log.is_whole() => start.trust = Trust::Unproven,
            // It can be the file that was restored. Its index is then one of the old cluster.
            (None, _) if is_backup && log.traces.evidence.is_restored => {
                start.trust = Trust::Unproven;
            }
            (None, _) => {}
        }
        if is_backup {
            start.fit = start.fit.of_backup();
        }
        if matches!(candidate, Candidate::Backup(_) | Candidate::Empty) {
            self.doubt_replay_of_force(&mut start);
        }
        Ok(start)
    }

    /// Reads all rows of the database.
    fn load(&self, start: &mut Start, candidate: &Candidate, is_ahead: bool) -> Result<()> {
        let Self { log, meter, .. } = *self;
        let Start { database, stored, last, .. } = start;
        let mut keys = Keys::default();
        keys.history = History::new(&database.meta);
        log.entries(*stored, *last, meter, &mut |entry| {
            if let Some((_, Request::Keys(request))) = request::decode(entry)? {
                keys.expect(&request);
            }
            Ok(())
        })?;
        // A later transaction may have reused pages of an older state.
        let is_older = matches!(candidate, Candidate::Older(_))
            || database.reader.as_ref().is_some_and(|it| it.damaged_meta().is_some());
        let name = database.name.clone();
        let compacted = database.meta.compacted().unwrap_or(0).max(0);
        let (mut previous, mut missing) = (compacted.max(1), None);
        let mut values = log.traces.puts.check(*stored);
        let mut guards = log.traces.guards.check(*stored, compacted);
        let mut newest_put = None;
        let revision = database.changes(&mut |change| {
            if change.mod_revision - previous > 1 {
                if is_older {
                    refuse!("{name}: revision {} is missing", previous + 1);
                }
                missing.get_or_insert(Misfit::MissingRevision(previous + 1));
            }
            previous = previous.max(change.mod_revision);
            values.add(as_row(&change));
            guards.add(&change);
            keys.history.add(as_row(&change));
            keys.load(&change);
            if change.version > 0 {
                newest_put = Some(change);
            }
            Ok(())
        });
        keys.revision = revision.at("damaged database")?;
        let has_alarm = log.traces.has_alarm || !database.alarms()?.is_empty();
        let refuses_nothing = !is_ahead && !has_alarm && Users::was_never_used(database);
        // Any row can then be that of an entry which the log no longer has.
        let may_have_dropped = log.dropped_at().is_some_and(|dropped| *stored >= dropped);
        start.fit = values.finish(Circumstances {
            revision: keys.revision,
            compacted,
            is_log_whole: log.is_whole() && !is_ahead && !may_have_dropped,
            applies_plain_puts: refuses_nothing && !may_have_dropped,
        });
        // A backup has the damage of the database from which it was saved. It is used all the same.
        let lack = missing.take_if(|_| matches!(candidate, Candidate::Backup(_)));
        if let (Some(lack), Trust::Sound) = (lack, start.trust) {
            start.trust = Trust::Unproven;
            start.damage.push(Damage::blocking(format!("damaged backup: {lack}")));
        }
        let skipped = guards
            .first_skipped(&log.traces.puts)
            .filter(|_| refuses_nothing)
            .map(Misfit::NotInDatabase);
        start.fit.misfit = start.fit.misfit.or(missing).or(skipped);
        // Rows that a disk has lost leave a gap in the revisions. A skipped entry leaves none.
        start.has_skipped_entries =
            missing.is_none() && matches!(start.fit.misfit, Some(Misfit::NotInDatabase(_)));
        start.keys = keys;
        // Each restore writes the same index, so only the keys can show a database of another one.
        let has_later_put = newest_put.is_some_and(|put| log.traces.puts.may_have(as_row(&put)));
        let is_unused = log.terms.term_at(start.stored) == Some(FIRST_TERM);
        if log.traces.evidence.is_restored && is_unused && has_later_put {
            start.trust = start.trust.min(Trust::Unproven);
            start.damage.push(Damage::blocking(format!(
                "database of another restore: {name} has applied no entry, but has a value of the \
                 log. If it was copied there, the log is applied twice: try a copy of this directory \
                 without the database, with a backup"
            )));
        }
        Ok(())
    }

    /// Takes the damaged values from the log.
    fn repair(&self, start: &mut Start) -> Result<()> {
        let Start { database, fit: Fit { repairs, .. }, damage, trust, .. } = start;
        let indexes = || repairs.iter().map(|repair| repair.index);
        let (first, last) = (indexes().min().unwrap_or(1), indexes().max().unwrap_or(0));
        self.log.entries(first - 1, last, self.meter, &mut |entry| {
            let index = entry.index;
            let Some((_, Request::Keys(request))) = request::decode(entry)? else { return Ok(()) };
            for Repair { revision, wrong, right, .. } in
                repairs.iter().filter(|it| it.index == index)
            {
                let put = request.puts().into_iter().find(|put| ValueSum::of(&put.value) == *right);
                database.repairs.extend(put.map(|put| ((*revision, *wrong), put.value.clone())));
            }
            Ok(())
        })?;
        let revisions: Vec<_> = repairs.iter().take(10).map(|it| it.revision.to_string()).collect();
        damage.push(Damage::blocking(format!(
            "damaged values: {} in {}, at revision {}; those of the log are used",
            repairs.len(),
            database.name,
            revisions.join(", ")
        )));
        if repairs.iter().any(|repair| !repair.has_lost_page) {
            *trust = Trust::Unproven;
            damage.push(Damage::blocking(format!(
                "unexplained values: they differ from the log, but show no lost page. If the log was \
                 deleted once, etcd has skipped those puts, and {} is right: restore that file with \
                 --skip-hash-check",
                database.name
            )));
        }
        Ok(())
    }
}

/// Returns the cluster's version, such as `3.5`; empty if the cluster has not decided it yet.
pub(super) fn version(database: &Database) -> Result<&'static str> {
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
        Damage::blocking(format!("broken free list: {name}: {error}; the snapshot gets a new one"))
    });
    let oversized = reader.oversized_page().map(|page| {
        Damage::blocking(format!(
            "overlapping pages: page {page} of {name} claims more pages than it uses; its keys are whole"
        ))
    });
    meta.into_iter().chain(freelist).chain(oversized).collect()
}
