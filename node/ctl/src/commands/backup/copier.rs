//! `backup --to`: copies the finished files of the backup directory to another place.
//!
//! While that place is down, the files wait in the directory. The place is pruned by its own list and
//! record, in which only the files that have arrived count. So a new, empty directory never empties it.

use std::fs::File;
use std::io::{self, Seek as _, Write as _};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use node_recover::archive::{Archive as _, BackupName, Catalog, ChainFile};
use node_recover::{At as _, Meter, Metered, RecoveryError, Result, refuse};
use tokio::task::spawn_blocking;
use tokio::time::{sleep, timeout};

use super::admission::{Contents, Request};
use super::directory::BackupDirectory;
use super::records::{RECORD_FILE, Records};
use super::retention::DEFAULT_KEEP;
use super::shared::Shared;
use crate::args::Backup as BackupArgs;
use crate::commands::stop_signal::StopSignal;
use crate::failure::Failure;
use crate::store::{Recipients, Store};

const RETRY_PAUSE: Duration = Duration::from_secs(2);

/// Time for the last copies after a signal.
const STOP_TIMEOUT: Duration = Duration::from_secs(5);

pub(super) struct Copier {
    dir: PathBuf,
    /// `None` for the standard output.
    to: Option<Store>,
    request: Request,
    meter: Meter,
    /// Whether the place has admitted a backup that this run has saved.
    has_served: AtomicBool,
}

/// The result of the last comparison of the directory with the place.
#[derive(Clone)]
enum Admission {
    /// New pieces are copied, and encrypted to these keys.
    Granted(Recipients),
    /// Nothing is copied. Only the next period asks again.
    Refused(RecoveryError),
}

impl Copier {
    /// Checks the settings. Returns `None` without `--to`.
    pub(super) fn new(
        args: &BackupArgs,
        directory: &mut BackupDirectory,
    ) -> Result<Option<Arc<Self>>> {
        let Some(place) = args.to.as_deref() else { return Ok(None) };
        if place.canonicalize().ok() == args.dir.canonicalize().ok() {
            refuse!("--to and --dir are both {}: name another place", place.display());
        }
        // The spelling of scp and rsync.
        let first = place.iter().next().unwrap_or_default().to_string_lossy();
        if !Store::is_remote(place)
            && (first.ends_with(':') || first.contains(':') && first.contains('@'))
        {
            refuse!(
                "--to {} would be a directory on this machine, not on that host. Name a mounted \
                 directory or s3://BUCKET/PREFIX; for a local directory of this name, begin with ./",
                place.display()
            );
        }
        let (meter, request) = (Meter::default(), Request::of(args)?);
        let to = (place != "-").then(|| Store::open(place, None, &meter)).transpose()?;
        // A place that is down must not prevent the backups. Each copy checks it again.
        if let Some(to) = &to {
            let place = Contents::read(to).unwrap_or_default();
            let (keep, recipients) = request.check(to, &place, directory.records())?;
            directory.learn_place(to.address(), keep, recipients);
        }
        Ok(Some(Arc::new(Self {
            dir: args.dir.clone(),
            to,
            request,
            meter,
            has_served: AtomicBool::new(false),
        })))
    }

    /// Copies until the other loops have finished. Fails if the last attempt does.
    pub(super) async fn run(
        self: Arc<Self>,
        shared: &Shared<'_>,
        mut stop: StopSignal,
    ) -> Result<(), Failure> {
        let mut copying = Box::pin(self.copy_until_finished(shared));
        if let Ok(result) = stop.run_until_signal(&mut copying).await {
            return result;
        }
        if let Ok(result) = timeout(STOP_TIMEOUT, &mut copying).await {
            return result;
        }
        self.meter.stop();
        copying.await
    }

    async fn copy_until_finished(self: &Arc<Self>, shared: &Shared<'_>) -> Result<(), Failure> {
        let mut admission = None;
        loop {
            shared.copy_wanted.notified().await;
            let (copier, is_last) = (self.clone(), shared.is_finished.get());
            let (files, new) =
                (shared.to_copy.replace(Some(Vec::new())), shared.new_snapshot.get());
            let has_saved = shared.has_just_saved();
            let step = spawn_blocking(move || {
                let mut pruned = Ok(());
                let copied = match (&copier.to, files.zip(admission.clone())) {
                    (None, _) => {
                        new.filter(|_| is_last).map_or(Ok(()), |new| copier.print(new.name))
                    }
                    (Some(_), Some((_, Admission::Refused(why)))) => Err(why),
                    (Some(to), Some((files, Admission::Granted(recipients)))) => {
                        copier.copy_pieces(to, &recipients, &files)
                    }
                    (Some(to), None) => copier.copy_all(to, has_saved, &mut admission).map(|old| {
                        if has_saved {
                            pruned = copier.remove(to, &old);
                        }
                    }),
                };
                (copied, pruned, admission)
            });
            let dir = self.dir.display();
            let (copied, pruned);
            (copied, pruned, admission) = step.await.expect("copying does not panic");
            if let Err(error) = pruned {
                // The credentials of a backup often may not delete, on purpose.
                let text = format!("all backups are copied, but old ones are not removed: {error}");
                shared.report("notPruned", &text);
            }
            match copied.map_err(|error| format!("the newest backups are only in {dir}: {error}")) {
                result if is_last => return result.map_err(Failure::error),
                Ok(()) => shared.end_error("notCopied", "all backups are copied again"),
                Err(text) if matches!(admission, Some(Admission::Refused(_))) => {
                    // A single run reports this when it ends.
                    if !shared.args.once {
                        shared.report_error("notCopied", &text);
                    }
                }
                Err(text) => {
                    shared.report_error("notCopied", &text);
                    shared.to_copy.take();
                    sleep(RETRY_PAUSE).await;
                    shared.copy_wanted.notify_one();
                }
            }
        }
    }

    fn print(&self, snapshot: BackupName) -> Result<()> {
        let path = self.dir.join(snapshot.to_string());
        let file = self.request.recipients.encrypt(File::open(&path).at(path.display())?)?;
        let (mut file, mut out) = (Metered(file, self.meter.clone()), io::stdout().lock());
        io::copy(&mut file, &mut out).and_then(|_| out.flush()).at("standard output")
    }

    fn copy(&self, to: &Store, recipients: &Recipients, name: &str, file: File) -> Result<()> {
        let mut content = Metered(recipients.encrypt(file)?, self.meter.clone());
        to.write(&format!("{name}{}", recipients.suffix()), &mut content)
    }

    fn copy_pieces<'a>(
        &self,
        to: &Store,
        recipients: &Recipients,
        files: impl IntoIterator<Item = &'a ChainFile>,
    ) -> Result<()> {
        for name in files.into_iter().map(ChainFile::to_string) {
            match File::open(self.dir.join(&name)) {
                // It was pruned in the meantime.
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                file => self.copy(to, recipients, &name, file.at(&name)?)?,
            }
        }
        Ok(())
    }

    /// Opens a snapshot and checks its hash, because it may have waited for a long time.
    fn open_snapshot(&self, name: &str) -> Result<File> {
        let mut file = Metered(File::open(self.dir.join(name)).at(name)?, self.meter.clone());
        if node_restore::bolt::verify_hash(&mut file).at(name)?.hash.is_none() {
            refuse!("{name}: it has no hash");
        }
        file.rewind().at(name).map(|()| file.0)
    }

    /// Writes the record of the place, and copies all files that the place lacks. Returns the names of
    /// those that it no longer needs. `has_saved` is set right after a good backup.
    fn copy_all(
        &self,
        to: &Store,
        has_saved: bool,
        admission: &mut Option<Admission>,
    ) -> Result<Vec<String>> {
        *admission = None;
        to.create()?;
        let (local, place) = (Contents::read(&Store::directory(&self.dir))?, Contents::read(to)?);
        if local.catalog.snapshots.is_empty() {
            return Ok(Vec::new());
        }
        let has_served = self.has_served.load(Ordering::Relaxed);
        let admitted = self.request.admit(to, &place, &local, has_served);
        let mut records =
            admitted.inspect_err(|why| *admission = Some(Admission::Refused(why.clone())))?;
        let (local, mut remote) = (local.catalog, place.catalog);
        let keep = records.keep.unwrap_or(DEFAULT_KEEP);
        // The run that adopts a place removes nothing from it.
        if place.records.is_adopted() {
            records.release_found(&remote.snapshots, keep.max(local.snapshots.len() as u64));
        }
        if has_saved {
            self.has_served.store(true, Ordering::Relaxed);
            // A full place needs this room. The removal after the copies reports an error.
            self.remove(to, &unneeded(&local, remote.clone(), &records, keep)).ok();
        }
        if records != place.records {
            to.replace(RECORD_FILE, records.format().as_bytes())?;
        }
        let recipients = Recipients { keys: records.recipients.clone() };
        *admission = Some(Admission::Granted(recipients.clone()));
        let mut damaged = Ok::<_, RecoveryError>(());
        // Pieces come before their bases, so that each base that exists can be reached.
        let mut files: Vec<_> = local.files.difference(&remote.files).collect();
        files.sort_by_key(|file| file.number().is_none());
        self.copy_pieces(to, &recipients, files)?;
        let missing = local.snapshots.iter().rev().filter(|name| !remote.snapshots.contains(name));
        for name in missing.map(BackupName::to_string) {
            match self.open_snapshot(&name) {
                Ok(file) => self.copy(to, &recipients, &name, file)?,
                Err(error) => damaged = Err(error),
            }
        }
        damaged?;
        remote.snapshots.extend(&local.snapshots);
        remote.files.extend(&local.files);
        Ok(unneeded(&local, remote, &records, keep))
    }

    fn remove(&self, to: &Store, names: &[String]) -> Result<()> {
        names.iter().try_for_each(|name| {
            self.meter.add(0).at(to.describe(name)).and_then(|()| to.remove(name))
        })
    }
}

/// Returns the files to remove from the other place, snapshots first.
fn unneeded(local: &Catalog, mut remote: Catalog, records: &Records, keep: u64) -> Vec<String> {
    let Some(newest) = local.snapshots.last() else { return Vec::new() };
    // A higher revision than the newest one means that the cluster has lost data since.
    let recorded = local.files.iter().map(|file| file.revision).fold(newest.revision, i64::max);
    let mut old = records.surplus(&remote.snapshots.range(..=newest).copied().collect(), keep);
    old.retain(|old| {
        !local.snapshots.contains(old)
            && old.revision <= newest.revision
            && remote.last_revision(*old) <= recorded
    });
    if old.is_empty() {
        return Vec::new();
    }
    remote.snapshots.retain(|snapshot| !old.contains(snapshot));
    let pieces = remote.unneeded(usize::try_from(keep).unwrap_or(usize::MAX));
    let pieces = pieces.into_iter().filter(|file| !local.files.contains(file));
    old.iter().map(BackupName::to_string).chain(pieces.map(|file| file.to_string())).collect()
}

#[cfg(test)]
mod tests {
    use node_recover::archive::{ChainFile, ChainPart};

    use super::*;

    #[test]
    fn a_new_directory_or_an_emptied_cluster_does_not_empty_the_store() {
        let name = |&(second, revision): &(i64, i64)| BackupName {
            at: jiff::Timestamp::from_second(second).unwrap(),
            revision,
        };
        let catalog =
            |all: &[_]| Catalog { snapshots: all.iter().map(name).collect(), ..Catalog::default() };
        let stored = [(1, 10), (2, 20), (3, 30)];
        let unneeded = |local: &Catalog, remote: Catalog, keep| {
            let clusters = remote.snapshots.iter().map(|name| (*name, 9)).collect();
            unneeded(local, remote, &Records { clusters, ..Records::default() }, keep)
        };
        let removed =
            |local: &[_]| unneeded(&catalog(local), catalog(&[&stored, local].concat()), 3);
        assert_eq!(removed(&[(4, 40)]), [name(&stored[0]).to_string()]);
        for local in [&[][..], &[(4, 2), (5, 3)], &[(0, 40)], &[(1, 10), (4, 40)]] {
            assert!(removed(local).is_empty(), "{local:?}");
        }

        // The first snapshot has a chain up to revision 50.
        let first = name(&stored[0]);
        let base = ChainFile {
            chain: first.at,
            part: ChainPart::Base(first.at),
            at: first.at,
            revision: 10,
        };
        let files = [base, ChainFile { part: ChainPart::Piece(1), revision: 50, ..base }].into();
        let remote = Catalog { files, ..catalog(&[&stored[..], &[(4, 40)]].concat()) };
        let mut local = catalog(&[(4, 40)]);
        assert!(unneeded(&local, remote.clone(), 3).is_empty());
        local.files.clone_from(&remote.files);
        assert_eq!(unneeded(&local, remote, 3), [first.to_string()]);
    }
}
