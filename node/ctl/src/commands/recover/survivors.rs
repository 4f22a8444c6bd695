//! Reads the inputs of a plan, and writes the report that stands for a directory on another machine.

use std::fs;
use std::path::Path;

use node_recover::archive::{BackupMoment, Catalog, When};
use node_recover::plan::{Survivor, SurvivorContent};
use node_recover::{At as _, Meter, SnapshotFacts};
use node_restore::directory;
use serde_json::{Value, json};

use crate::args::EtcdLog;
use crate::commands::long_work::LongWork;
use crate::commands::snapshot::export;
use crate::failure::{Failure, print};
use crate::quote::shell_word;
use crate::store::Store;

/// The field with the version of a report's format.
const VERSION_FIELD: &str = "recoveryReport";

/// A larger file is not a report.
const MAX_REPORT_BYTES: u64 = 4 << 20;

/// Prints the report. For an unusable directory it has the reason, and the command fails.
pub(super) fn print_report(dir: &Path, flags: &EtcdLog, work: &LongWork) -> Result<(), Failure> {
    let report = work.end(export::report(dir, flags, &work.meter));
    work.check()?;
    let absolute = |path: &Path| std::path::absolute(path).unwrap_or(path.to_owned());
    let database = report.is_err().then(|| read_database(dir, &work.meter)).flatten();
    let database = database.map(|SnapshotFacts { revision, index, term, members, .. }| {
        json!({ "revision": revision, "index": index, "term": term, "members": members })
    });
    let json = json!({
        VERSION_FIELD: 1,
        "host": fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default().trim(),
        "path": absolute(dir).to_string_lossy(),
        "walDir": flags.wal_dir.as_deref().map(|dir| absolute(dir).display().to_string()),
        "disputed": flags.disputed,
        "member": report.as_ref().ok(),
        "database": database,
        "error": report.as_ref().err().map(|failure| &failure.text),
    });
    print(format!("{json:#}\n"))?;
    report.map(drop).map_err(|failure| Failure::error(failure.text))
}

/// Reads the database of an unusable directory. It can still be the newest copy of the keys.
fn read_database(dir: &Path, meter: &Meter) -> Option<SnapshotFacts> {
    let path = directory::database(dir);
    let is_locked =
        |path: &Path| fs::File::open(path).is_ok_and(|it| it.try_lock_shared().is_err());
    let is_in_use = is_locked(&path) || is_locked(&dir.join(export::NODE_LOCK));
    (!is_in_use).then(|| SnapshotFacts::read(&path, meter).ok())?
}

fn with_database(survivor: Survivor, database: Option<SnapshotFacts>) -> Vec<Survivor> {
    let path = directory::database(survivor.path.as_ref()).display().to_string();
    let database = database.map(SurvivorContent::Snapshot);
    let database = database.map(|content| Survivor {
        path,
        content,
        host: survivor.host.clone(),
        flags: String::new(),
    });
    database.into_iter().chain([survivor]).collect()
}

/// Reads a data directory, a report, a snapshot or a backup directory.
pub(super) fn read(path: &Path, flags: &EtcdLog, meter: &Meter) -> Result<Vec<Survivor>, Failure> {
    let found = path.metadata().at(path.display())?;
    if !found.is_dir() && found.len() <= MAX_REPORT_BYTES {
        let text = decode_text(&fs::read(path).at(path.display())?);
        if text.trim_start().starts_with('{') {
            let place =
                format!("{} is no complete output of `raft-ctl recover report`", path.display());
            return Ok(parse_report(&text).at(place)?);
        }
    }
    let store = Store::directory(path);
    let backups = Catalog::read(&store)
        .ok()
        .filter(|it| !it.snapshots.is_empty() && !path.join("member").exists());
    let read = match backups {
        Some(catalog) => read_backups(&store, &catalog, meter).map_err(Failure::from),
        None if found.is_dir() => export::report(path, flags, meter)
            .map(|it| (SurvivorContent::Directory(it), save_flags(flags))),
        None => SnapshotFacts::read(path, meter)
            .map(|it| (SurvivorContent::Snapshot(it), String::new()))
            .map_err(Failure::from),
    };
    let database = read.is_err().then(|| read_database(path, meter)).flatten();
    let (content, flags) =
        read.unwrap_or_else(|it| (SurvivorContent::Unusable(it.text), String::new()));
    Ok(with_database(
        Survivor { path: path.display().to_string(), host: None, flags, content },
        database,
    ))
}

/// Returns the newest moment of a backup directory, and the flag that restores it.
fn read_backups(
    store: &Store,
    catalog: &Catalog,
    meter: &Meter,
) -> node_recover::Result<(SurvivorContent, String)> {
    let moment = BackupMoment::open(store, catalog, When::Newest, meter)?;
    let (facts, revision) = (SnapshotFacts::read(moment.snapshot_file(), meter)?, moment.revision);
    Ok((
        SurvivorContent::Snapshot(SnapshotFacts { revision, ..facts }),
        format!(" --to-revision {revision}"),
    ))
}

fn parse_report(text: &str) -> node_recover::Result<Vec<Survivor>> {
    let json: Value = serde_json::from_str(text).at("its JSON")?;
    let text = |name: &str| json[name].as_str().map(str::to_owned);
    let Some(path) = text("path").filter(|_| json[VERSION_FIELD] == 1) else {
        node_recover::refuse!("it lacks the path, or the field {VERSION_FIELD} with the version 1");
    };
    let content = match text("error") {
        Some(why) => SurvivorContent::Unusable(why),
        None => {
            SurvivorContent::Directory(serde_json::from_value(json["member"].clone()).at("member")?)
        }
    };
    let flags = EtcdLog { wal_dir: text("walDir").map(Into::into), disputed: text("disputed") };
    let host = text("host").filter(|host| !host.is_empty());
    let database = |facts: &Value| {
        Some(SnapshotFacts {
            revision: facts["revision"].as_i64()?,
            index: facts["index"].as_u64()?,
            term: facts["term"].as_u64()?,
            members: serde_json::from_value(facts["members"].clone()).ok()?,
            ..SnapshotFacts::default()
        })
    };
    let survivor = Survivor { path, host, flags: save_flags(&flags), content };
    Ok(with_database(survivor, database(&json["database"])))
}

fn save_flags(flags: &EtcdLog) -> String {
    let wal_dir =
        flags.wal_dir.iter().map(|it| format!(" --wal-dir {}", shell_word(&it.to_string_lossy())));
    wal_dir
        .chain(flags.disputed.iter().map(|it| format!(" --disputed {}", shell_word(it))))
        .collect()
}

/// Accepts UTF-8, and the UTF-16 that a redirection in PowerShell writes.
fn decode_text(bytes: &[u8]) -> String {
    match bytes.strip_prefix(b"\xff\xfe") {
        Some(rest) => {
            let units: Vec<_> =
                rest.as_chunks().0.iter().map(|it| u16::from_le_bytes(*it)).collect();
            String::from_utf16_lossy(&units)
        }
        None => String::from_utf8_lossy(bytes).trim_start_matches('\u{feff}').to_owned(),
    }
}
