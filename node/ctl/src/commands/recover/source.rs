//! Opens the moment of a backup that the flags name, and restores it.

use std::ops::ControlFlow;
use std::path::Path;

use node_recover::archive::{Archive as _, BackupMoment, BackupName, Catalog, When};
use node_recover::{At as _, Meter};
use node_restore::files::RealFiles;
use node_restore::{Amendment, OtherFile, Progress, Restore, RestoreError, Restored, Stage};

use crate::args::{MomentFlags, Restore as RestoreArgs};
use crate::commands::clock::{now, parse_time};
use crate::commands::long_work::LongWork;
use crate::commands::restore::restore_failure;
use crate::commands::{self, Context, snapshot};
use crate::failure::{Failure, print_error};
use crate::store::Store;

pub(super) const BUMP_FLAGS: &str = "--bump-revision 1000000000 --mark-compacted";

/// Opens a moment of a directory, of a store, or of one snapshot.
pub(super) fn open(
    path: &Path,
    flags: &MomentFlags,
    meter: &Meter,
) -> Result<BackupMoment, Failure> {
    let when = match (flags.to_revision, &flags.to_time) {
        (Some(revision), _) => When::Revision(revision),
        (None, Some(text)) => When::Time(parse_time(text, now())?),
        (None, None) => When::Newest,
    };
    let (identity, shown) = (flags.identity.as_deref(), path.display().to_string());
    if !is_file(path) {
        let store = Store::open(path, identity, meter)?;
        return Ok(BackupMoment::open(&store, &Catalog::read(&store)?, when, meter)?);
    }
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let dir = path.parent().filter(|dir| *dir != "").unwrap_or(".".as_ref());
    let store = Store::open(dir, identity, meter)?;
    // With a moment, a snapshot of `raft-ctl backup` stands for its chain.
    if let Some(snapshot) =
        BackupName::parse(name.trim_end_matches(".age")).filter(|_| when != When::Newest)
    {
        let mut catalog = Catalog::read(&store)?;
        catalog.keep_history_of(snapshot);
        return Ok(BackupMoment::open(&store, &catalog, when, meter)?);
    }
    let file = match Store::is_remote(path) {
        true => store.fetch(&name)?,
        false => Store::plain(Box::new(path.to_owned()), identity).at(&shown)?,
    };
    Ok(BackupMoment::of_file(file, &shown, when, meter)?)
}

/// Whether a path names one file, and not a place with backups.
pub(super) fn is_file(path: &Path) -> bool {
    match Store::is_remote(path) {
        true => path.extension().is_some_and(|it| it == "db" || it == "age"),
        false => !path.is_dir(),
    }
}

/// Prints to standard error which moment was found.
pub(super) fn announce(moment: &BackupMoment) {
    moment.warnings.iter().for_each(|warning| print_error(&format!("Warning: {warning}")));
    let changes =
        moment.recorded.map(|at| format!(" and the changes until {at}")).unwrap_or_default();
    print_error(&format!("revision {}, from {}{changes}", moment.revision, moment.snapshot_name()));
}

/// `snapshot restore`.
pub(crate) fn restore(context: &Context, args: &RestoreArgs) -> Result<(), Failure> {
    let mut run = |settings: &Restore| {
        let (work, path) = (LongWork::begin()?, &settings.snapshot);
        let is_place =
            matches!(OtherFile::recognize(&RealFiles, path), Ok(Some(OtherFile::Directory)));
        if !is_place && !Store::is_remote(path) && !args.moment.is_given() {
            return work.end(run_restore(settings, None, &work.meter));
        }
        let restored = open(path, &args.moment, &work.meter)
            .and_then(|moment| Ok((restore_moment(settings, &moment, &work.meter)?, moment)));
        let (restored, moment) = work.end(restored)?;
        announce(&moment);
        let time = moment.snapshot_time.map(|at| format!(", taken at {at}")).unwrap_or_default();
        print_error(&format!("users and roles are those of this snapshot{time}"));
        let is_fixed = args.moment.to_time.as_ref().is_some_and(|time| !time.contains("ago"));
        if args.moment.to_revision.is_none() && !is_fixed && !is_file(path) {
            let revision = moment.revision;
            print_error(&format!(
                "this moment can move: for several members, restore all with --to-revision {revision}"
            ));
        }
        if settings.bump.is_none() {
            print_error(&format!(
                "clients may know later revisions: if they cache keys, as Kubernetes does, restore \
                 with {BUMP_FLAGS}"
            ));
        }
        Ok(restored)
    };
    snapshot::with_file(context, &args.words, |copy| {
        commands::restore::restore(context, args, copy, &mut run)
    })
}

pub(super) fn restore_moment(
    settings: &Restore,
    moment: &BackupMoment,
    meter: &Meter,
) -> Result<Restored, Failure> {
    if moment.hash.is_none() && !settings.skip_hash_check {
        return Err(Failure::error(RestoreError::HashMissing.to_string()));
    }
    // The hash was checked when the moment was opened.
    let snapshot = moment.snapshot_file().to_owned();
    run_restore(
        &Restore { snapshot, skip_hash_check: true, ..settings.clone() },
        Some(moment),
        meter,
    )
}

fn run_restore(
    settings: &Restore,
    amendment: Option<&dyn Amendment>,
    meter: &Meter,
) -> Result<Restored, Failure> {
    let mut show = |Progress { stage, done_bytes, total_bytes }| {
        meter.begin(if stage == Stage::Read { "reading" } else { "writing" }, total_bytes);
        meter.add(done_bytes).map_or(ControlFlow::Break(()), ControlFlow::Continue)
    };
    let restored = settings.run_amended(&RealFiles, amendment, &mut show);
    restored.map_err(|error| restore_failure(&error, &settings.snapshot))
}
