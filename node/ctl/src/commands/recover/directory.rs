//! Runs the search on the data directories of a plan, with the other files that were named.

use std::path::{Path, PathBuf};

use node_recover::etcd::Found;
use node_recover::plan::{Cause, Obstacle, ReportFile};
use node_recover::{Meter, RecoveryError, Refusal, SnapshotFacts};
use node_restore::report::{Damage, Report, Trust};

use super::site;
use super::source::OpenBackups;
use crate::args::DirectoryFlags;
use crate::commands::stopped_member::{Reading, StoppedMember};

/// Reads several directories. An unusable one may use the databases of the others.
pub(super) fn read_together(
    dirs: &[PathBuf],
    flags: &DirectoryFlags,
    backups: &[PathBuf],
    meter: &Meter,
) -> Vec<ReportFile> {
    let mut files = read_two_at_a_time(dirs, flags, backups, meter);
    let usable = files.iter().filter_map(|file| file.member.as_ref());
    let newest = usable.map(|report| report.revision).max().unwrap_or(0);
    let has_keys = |file: &ReportFile| file.member.is_some() || file.salvage.is_some();
    let with_keys =
        files.iter().filter(|file| has_keys(file)).map(|file| PathBuf::from(&file.path));
    let with_keys: Vec<_> = with_keys.collect();
    for (dir, file) in dirs.iter().zip(&mut files) {
        let others = Vec::from_iter(with_keys.iter().filter(|other| *other != dir).cloned());
        let is_damaged = file.member.is_none() && (file.log.is_some() || file.salvage.is_some());
        if !is_damaged || others.is_empty() {
            continue;
        }
        // The keys of another member are no second witness, so they are used only for newer writes.
        let joined = read(dir, flags, &[backups, &others].concat(), meter);
        let salvaged = joined.salvage.as_ref().map(|salvage| salvage.facts.revision);
        if joined.member.as_ref().map(|report| report.revision).or(salvaged) > Some(newest) {
            *file = joined;
        }
    }
    files
}

/// Only two, because each damaged directory can need as much space in `$TMPDIR` as its database has.
fn read_two_at_a_time(
    dirs: &[PathBuf],
    flags: &DirectoryFlags,
    backups: &[PathBuf],
    meter: &Meter,
) -> Vec<ReportFile> {
    let read_each = |dirs: &[PathBuf], meter: &Meter| {
        Vec::from_iter(dirs.iter().map(|dir| read(dir, flags, backups, meter)))
    };
    let (first_half, second_half) = dirs.split_at(dirs.len().div_ceil(2));
    std::thread::scope(|scope| {
        let beside = scope.spawn(|| read_each(second_half, &meter.beside()));
        let mut files = read_each(first_half, meter);
        files.extend(beside.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)));
        files
    })
}

/// Reads one directory, and looks at its machine.
pub(super) fn read(
    path: &Path,
    flags: &DirectoryFlags,
    backups: &[PathBuf],
    meter: &Meter,
) -> ReportFile {
    let mut file = search(path, flags, backups, meter);
    if let Some(site) = file.site.as_ref().filter(|_| file.obstacle != Obstacle::Running) {
        file.causes.extend(site::causes(site, file.member.as_ref().and_then(Report::own)));
    }
    file
}

/// Searches the directory alone. Only if it is damaged, opens the backups and searches with them.
/// Both results are needed: see [`is_better`].
fn search(path: &Path, flags: &DirectoryFlags, backups: &[PathBuf], meter: &Meter) -> ReportFile {
    let mut file = ReportFile {
        recovery_report: ReportFile::VERSION,
        path: text(path),
        wal_dir: flags.wal_dir.as_deref().map(text),
        disputed: flags.disputed.clone(),
        site: site::find(path, flags.wal_dir.as_deref()),
        account: site::account(path, flags.wal_dir.as_deref()),
        ..ReportFile::default()
    };
    let member = match StoppedMember::find(path, flags) {
        Ok(member) => member,
        Err(error) => {
            let is_empty = path.read_dir().is_ok();
            let obstacle = if is_empty { Obstacle::NoLog } else { Obstacle::Damage };
            return ReportFile { error: Some(error.text), obstacle, ..file };
        }
    };
    file.has_linked_log = member.has_linked_log();
    file.written_at = member.written_at();
    // The client of a disputed request may have got a refusal, so a plan leaves it out.
    let skips_disputed = flags.disputed.is_none();
    let mut found = member.search(&Reading { skips_disputed, ..Reading::default() }, meter);
    let obstacle = member.obstacle();
    // The log of an etcd can take the place of a database that is only too new.
    let report = found.as_ref().ok().and_then(Found::report);
    if obstacle != Obstacle::Running
        && report.is_none_or(|report| report.is_etcd() && !report.damage.is_empty())
        && let Some(program) = member.unknown_version(meter)
    {
        let cause = Cause::Version { program };
        return ReportFile {
            error: Some(format!("it {}", cause.meaning())),
            causes: vec![cause],
            ..file
        };
    }
    if !backups.is_empty() && obstacle != Obstacle::Running && !is_sound(&found) {
        let opened = OpenBackups::of_paths(backups, flags.identity.as_deref(), meter);
        let joined = member.search(&Reading { skips_disputed, ..opened.reading() }, meter);
        if is_better(&joined, &found) {
            let used = joined.iter().flat_map(Found::backups);
            let mut names = used.filter_map(|file| opened.name_of(file)).map(text);
            file.backup = names.next();
            file.more_backups = names.collect();
            file.identity = flags.identity.as_deref().filter(|_| file.backup.is_some()).map(text);
            found = joined;
        }
    }
    let mut report = match found {
        Ok(Found::Replayed(rescued)) => rescued.report,
        Ok(Found::Exported(report, _)) => *report,
        Ok(Found::Salvaged(mut salvaged)) => {
            file.salvage = salvaged.describe().ok().map(Box::new);
            let refusal = Refusal(std::mem::take(&mut salvaged.damage));
            return unusable(file, &member, refusal, obstacle, meter);
        }
        Err(refusal) => return unusable(file, &member, refusal, obstacle, meter),
    };
    report.damage.extend(site::wrong_owner(path, flags.wal_dir.as_deref()));
    if skips_disputed && report.evidence.as_ref().is_some_and(|evidence| evidence.is_disputed) {
        file.disputed = Some("skip".to_owned());
    }
    ReportFile { member: Some(report), ..file }
}

fn text(path: &Path) -> String {
    path.display().to_string()
}

fn has_odd_values(report: &Report) -> bool {
    report.evidence.as_ref().is_some_and(|evidence| evidence.odd_values > 0)
}

/// Whether a backup cannot improve a result. A newer backup is a survivor of its own.
fn is_sound(found: &Result<Found, Refusal>) -> bool {
    found.as_ref().ok().and_then(Found::report).is_some_and(|report| {
        let lacks_state =
            |damage: &Damage| matches!(damage, Damage::DamagedState { is_replaced: false, .. });
        Trust::after(&report.damage) == Trust::Sound
            && !has_odd_values(report)
            && !report.damage.iter().any(lacks_state)
    })
}

/// Whether the result with the backups replaces the one without them.
fn is_better(joined: &Result<Found, Refusal>, alone: &Result<Found, Refusal>) -> bool {
    let alone = alone.as_ref().ok().and_then(Found::report);
    match joined {
        Err(_) => false,
        // The report of a replay is evidence that a salvage does not have.
        Ok(Found::Salvaged(_)) => alone.is_none_or(has_odd_values),
        Ok(Found::Replayed(_) | Found::Exported(..)) => true,
    }
}

/// Adds what is known of a directory that gives no report.
fn unusable(
    file: ReportFile,
    member: &StoppedMember<'_>,
    refusal: Refusal,
    obstacle: Obstacle,
    meter: &Meter,
) -> ReportFile {
    let error = Some(RecoveryError::from(refusal.clone()).0);
    if obstacle == Obstacle::Running {
        return ReportFile { error, obstacle, ..file };
    }
    let database = SnapshotFacts::read(&member.database(), meter).ok();
    ReportFile {
        error,
        damage: refusal.0,
        obstacle,
        log: member.summarize_log(meter),
        // etcd makes a database without keys before it finds that it cannot start.
        database: database.filter(|facts| facts.revision > 1),
        database_path: Some(text(&member.database())),
        ..file
    }
}
