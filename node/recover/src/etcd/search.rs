//! The one search over all material of a member, for a plan and for `snapshot save`.
//!
//! It first replays the end of the log on the best database. If that fails, or if another file can
//! have more, it joins everything in a salvage. The salvage is the result only if it has other keys.
//! So more material never gives fewer right keys, and deleting a file by hand never helps.
//! `book/src/rescue-reference.md` has the exceptions, under "Limits of a salvage".

use std::fs::File;
use std::io::Write;
use std::path::{Path, PathBuf};

use node_restore::bolt::Reader;
use node_restore::directory::wal;
use node_restore::report::{Damage, Report, Trust};

use super::log::Log;
use super::replay::{Disputed, Replay};
use super::request;
use super::rescue::{Rescue, Rescued, best_replay};
use super::salvage::{LiveKeys, Loss, Material, Salvaged, Source};
use super::start::{Candidate, Search, Start, version};
use crate::database::Database;
use crate::error::{At as _, Refusal, Result};
use crate::progress::Meter;
use crate::state::State;

/// The best that the files of a member give.
#[derive(Debug)]
pub enum Found {
    /// The state of an etcd after its log.
    Replayed(Box<Rescued>),
    /// The report of a `raft-node`, and the backup to which its log was applied.
    Exported(Box<Report>, Option<PathBuf>),
    /// No replay has all keys that can be read.
    Salvaged(Box<Salvaged>),
}

impl Found {
    /// The report of a replay.
    pub fn report(&self) -> Option<&Report> {
        match self {
            Self::Replayed(rescued) => Some(&rescued.report),
            Self::Exported(report, _) => Some(report),
            Self::Salvaged(_) => None,
        }
    }

    /// The backups that were used.
    pub fn backups(&self) -> &[PathBuf] {
        match self {
            Self::Replayed(rescued) => rescued.backup.as_slice(),
            Self::Exported(_, backup) => backup.as_slice(),
            Self::Salvaged(salvaged) => &salvaged.backups,
        }
    }
}

/// Reads the directory of a `raft-node` for the search. Only that program knows its formats.
pub trait Exporter {
    /// Replays the log on the member's own files, or on `backup`.
    fn replay(&self, backup: Option<&Path>) -> Result<Report, Refusal>;

    /// Writes the snapshot of that replay.
    fn write_snapshot(&self, backup: Option<&Path>, out: &mut dyn Write) -> Result<()>;

    /// Writes the log in etcd's format.
    fn write_log(&self, out: &mut dyn Write) -> Result<()>;

    /// Whether a member runs on the directory.
    fn is_running(&self) -> bool;
}

/// The result of a replay, by either engine.
struct Best<'a> {
    report: &'a Report,
    state: &'a mut State,
}

impl Rescue {
    /// Searches the directory of an etcd, and the other files that were named.
    ///
    /// # Errors
    /// A member runs on the directory, or no key can be read.
    pub fn search(&self, meter: &Meter) -> Result<Found, Refusal> {
        let lock = self.lock()?;
        let log = Log::read(&self.wal_dir(), meter);
        let replayed = log.as_ref().map_err(|error| error.clone().into());
        let replayed = replayed.and_then(|log| self.best_replay(log, meter));
        let log = self.wanted_part(log.unwrap_or_default());
        let mut salvaged = match replayed {
            Ok(mut rescued) => {
                let best = Best { report: &rescued.report, state: &mut rescued.state };
                let Some(mut salvaged) = self.improve(best, &log, meter)? else {
                    return Ok(Found::Replayed(Box::new(Rescued { _lock: lock, ..rescued })));
                };
                salvaged.add_backups(rescued.backup);
                salvaged
            }
            Err(refusal) => self.salvage(refusal, &log, meter)?,
        };
        salvaged._lock = lock;
        Ok(Found::Salvaged(Box::new(salvaged)))
    }

    /// Searches the directory of a `raft-node`, and the other files that were named.
    ///
    /// # Errors
    /// A member runs on the directory, or no key can be read.
    pub fn search_exported(&self, node: &dyn Exporter, meter: &Meter) -> Result<Found, Refusal> {
        let salvaged =
            match best_replay(&self.backups, |backup| node.replay(backup), |report| report) {
                Ok((report, backup)) => {
                    let improved =
                        self.improve_exported(node, &report, backup.as_deref(), meter)?;
                    let Some(mut salvaged) = improved else {
                        return Ok(Found::Exported(Box::new(report), backup));
                    };
                    salvaged.add_backups(backup);
                    salvaged
                }
                Err(refusal) if node.is_running() => return Err(refusal),
                Err(refusal) => {
                    let dir = tempfile::tempdir().in_tmpdir()?;
                    self.salvage(refusal, &self.export_log(node, dir.path(), meter)?, meter)?
                }
            };
        Ok(Found::Salvaged(Box::new(salvaged)))
    }

    /// Gives state and log of a `raft-node` to [`Self::improve`], as temporary files in etcd's formats.
    fn improve_exported(
        &self,
        node: &dyn Exporter,
        report: &Report,
        backup: Option<&Path>,
        meter: &Meter,
    ) -> Result<Option<Salvaged>> {
        // The files can be large, so they are written only if they are needed.
        if !self.may_have_more(report) {
            return Ok(None);
        }
        let dir = tempfile::tempdir().in_tmpdir()?;
        let log = self.export_log(node, dir.path(), meter)?;
        let snapshot = dir.path().join("state.db");
        node.write_snapshot(backup, &mut File::create(&snapshot).in_tmpdir()?)?;
        let database = Database::open(&snapshot, "the member's state", Reader::open, meter)?;
        let mut state = State { database, ..State::default() };
        // The log before a hole can continue this snapshot.
        let mut with_snapshot = self.clone();
        with_snapshot.backups.insert(0, snapshot.clone());
        let mut salvaged =
            with_snapshot.improve(Best { report, state: &mut state }, &log, meter)?;
        if let Some(salvaged) = &mut salvaged {
            salvaged.backups.retain(|path| *path != snapshot);
        }
        Ok(salvaged)
    }

    /// Writes the log of a `raft-node` into `dir`, and reads it. The result needs that directory.
    fn export_log(&self, node: &dyn Exporter, dir: &Path, meter: &Meter) -> Result<Log> {
        let mut file = File::create(dir.join(wal::FIRST_FILE)).in_tmpdir()?;
        // If the log cannot be read, the other files can still have keys.
        node.write_log(&mut file).ok();
        Ok(self.wanted_part(Log::read(dir, meter)?))
    }

    fn wanted_part(&self, mut log: Log) -> Log {
        if self.committed_only {
            log.terms.last = log.committed.clamp(log.start, log.terms.last);
        }
        log
    }

    /// Whether a file can have keys that the replay with this report lacks.
    fn may_have_more(&self, report: &Report) -> bool {
        if self.has_two_histories(report) {
            return self.prefers_salvage;
        }
        report.damage.iter().any(Damage::may_leave_keys_out)
            || !self.backups.is_empty()
            || !self.damaged_backups.is_empty()
            || self.own_databases().is_ok_and(|files| files.len() > 1)
    }

    /// Whether database and log may be of two histories. No evidence then says which keys are right,
    /// so they are joined only on request.
    fn has_two_histories(&self, report: &Report) -> bool {
        report.damage.iter().any(|damage| match damage {
            // These keys can also be from after a log that has lost its end. The rows decide that,
            // unless the user asks for the keys of the database.
            Damage::KeysBeforeLog { .. } => self.prefers_salvage,
            _ => doubts_the_history(damage),
        })
    }

    /// Returns a salvage if it has other keys than a replay, and more to go by.
    fn improve(&self, best: Best<'_>, log: &Log, meter: &Meter) -> Result<Option<Salvaged>> {
        let Best { report, state } = best;
        if !self.may_have_more(report) {
            return Ok(None);
        }
        let is_source =
            !self.has_two_histories(report) && Trust::after(&report.damage) > Trust::Wrong;
        let mut material = Material::default();
        if is_source {
            let is_checked = state.database.reader.is_none();
            material.add_replay(Source::of_replay(std::mem::take(state), is_checked)?)?;
        }
        let is_older = |damage: &Damage| matches!(damage, Damage::KeysBeforeLog { .. });
        let trusts_database = self.prefers_salvage && report.damage.iter().any(is_older);
        let backups = self.gather(&mut material, log, trusts_database, meter)?;
        let has_all = is_source
            && material.revision() <= report.revision
            && report.log.last >= log.terms.last
            && !material.has_other_values;
        let salvaged = match has_all {
            true => None,
            false => Some(self.join(&mut material, log, backups, meter)?),
        };
        if is_source {
            *state = material.sources.swap_remove(0).state;
        }
        let Some(mut salvaged) = salvaged else { return Ok(None) };
        salvaged.damage.clone_from(&report.damage);
        salvaged.damage.push(Damage::KeysInOtherFiles { revision: report.revision });
        Ok((salvaged.keys.checksum != LiveKeys::of(state)?.checksum).then_some(salvaged))
    }

    /// Returns what can be read after a replay was refused.
    fn salvage(&self, refusal: Refusal, log: &Log, meter: &Meter) -> Result<Salvaged, Refusal> {
        let Refusal(mut damage) = refusal;
        let mut material = Material::default();
        let backups = self.gather(&mut material, log, false, meter);
        let joined = backups.and_then(|backups| self.join(&mut material, log, backups, meter));
        let mut salvaged = match joined {
            Ok(salvaged) => salvaged,
            Err(error) => return Err(Refusal([damage, vec![error.into()]].concat())),
        };
        if salvaged.keys.count == 0 {
            let undecided =
                salvaged.losses.iter().find(|loss| matches!(loss, Loss::Undecided { .. }));
            damage.extend(undecided.map(|loss| Damage::Unreadable { why: loss.to_string() }));
            return Err(Refusal(damage));
        }
        salvaged.damage = damage;
        Ok(salvaged)
    }

    fn join(
        &self,
        material: &mut Material,
        log: &Log,
        backups: Vec<PathBuf>,
        meter: &Meter,
    ) -> Result<Salvaged> {
        let applies_undecided = self.disputed == Some(Disputed::Apply);
        let mut salvaged =
            Salvaged::new(material, log, &self.snap_dir(), applies_undecided, meter)?;
        // After a stop, each page looks damaged.
        meter.add(0).at("the salvage")?;
        salvaged.add_backups(backups);
        Ok(salvaged)
    }

    /// Adds all sources, those first that show best which history is the member's. Returns the named
    /// files that have added something. With `trusts_database`, the log cannot show that the member's
    /// database is foreign.
    fn gather(
        &self,
        material: &mut Material,
        log: &Log,
        trusts_database: bool,
        meter: &Meter,
    ) -> Result<Vec<PathBuf>> {
        let replayed_up_to = material.newest_index();
        let open_stretches =
            || log.stretches().rev().filter(|stretch| stretch.kept() > replayed_up_to);
        let mut used = Vec::new();
        let mut candidates = Candidate::of_member(&self.snap_dir())?;
        candidates.extend(self.backups.iter().cloned().map(Candidate::Backup));
        for stretch in open_stretches() {
            let replay =
                |candidate| Some((self.replay_stretch(stretch, candidate, meter)?, candidate));
            let Some((state, candidate)) = candidates.iter().find_map(replay) else { continue };
            if material.add_replay(Source::of_replay(state, false)?)?
                && let Candidate::Backup(path) = candidate
            {
                used.push(path.clone());
            }
        }
        let judge = (!trusts_database).then_some(log);
        for path in self.own_databases()? {
            material.add_file(&path, false, judge, meter)?;
        }
        for (paths, is_sound) in [(&self.backups, true), (&self.damaged_backups, false)] {
            for path in paths {
                used.extend(
                    material.add_file(path, is_sound, Some(log), meter)?.then(|| path.clone()),
                );
            }
        }
        if let Some(first) = log.stretches().next().filter(|first| first.is_whole())
            && !material.is_whole_up_to(first.kept())
            && let Some(state) = self.replay_stretch(first, &Candidate::Empty, meter)
        {
            material.add_replay(Source::of_replay(state, true)?)?;
        }
        Ok(used)
    }

    /// Applies a stretch of the log to a database whose last entry is in it, and that fits it.
    fn replay_stretch(&self, stretch: &Log, candidate: &Candidate, meter: &Meter) -> Option<State> {
        candidate.index(meter).filter(|index| (stretch.start..=stretch.kept()).contains(index))?;
        let mut damage = Vec::new();
        let start = Search { log: stretch, last: stretch.kept(), meter }
            .run(std::slice::from_ref(candidate), &mut damage)?;
        if damage.iter().any(doubts_the_history) || Trust::after(&damage) == Trust::Wrong {
            return None;
        }
        let Start { mut database, keys, stored, last, .. } = start;
        let disputed = self.disputed.or(Some(Disputed::Skip));
        let mut replay = Replay::new(&database, keys, version(&database).ok()?, disputed).ok()?;
        replay.restore_alarms(stretch.traces.alarms.disarmed_after(stored));
        let applied = stretch.entries(stored, last, meter, &mut |entry| {
            request::decode(entry)?
                .map_or(Ok(()), |(caller, request)| replay.apply(&caller, request))
        });
        applied.ok()?;
        let later_rows = replay.finish(&mut database).new_rows;
        database.meta.consistent_index = Some(last);
        Some(State { database, later_rows })
    }
}

/// Whether a finding doubts that database and log belong together.
fn doubts_the_history(damage: &Damage) -> bool {
    match damage {
        // A disk that has lost rows explains a contradiction without rows that the log lacks.
        Damage::ContradictsLog { has_unlogged_rows: false, .. } | Damage::UnconfirmedStart => false,
        _ => Trust::after(std::slice::from_ref(damage)) != Trust::Sound,
    }
}
