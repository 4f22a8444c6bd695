//! The backup periods: each saves a new backup, tests an older one and removes the oldest.

use std::fs;
use std::io::{self, IsTerminal as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use jiff::Timestamp;
use node_recover::Meter;
use node_recover::archive::{BackupName, Fingerprint};
use node_restore::Status;
use node_text::duration;
use tokio::task::spawn_blocking;
use tokio::time::{MissedTickBehavior, interval, sleep};

use super::directory::BackupDirectory;
use super::doubt::{Doubt, Position};
use super::retry::{Backoff, retry_time};
use super::save_error::SaveError;
use super::shared::{NewSnapshot, Shared};
use super::source::{Source, Sources, find_sources};
use super::users;
use super::verify::{self, TestError};
use crate::args::Backup as BackupArgs;
use crate::commands::Context;
use crate::commands::clock::now;
use crate::commands::snapshot::{download_snapshot, with_command_timeout};
use crate::commands::stop_signal::{StopSignal, Stopped};
use crate::failure::{Failure, code, print_error};
use crate::show::{BackupPeriod, SavedBackup};

/// Shortest interval. A file name contains the time in whole seconds and must be unique.
pub(super) const MIN_INTERVAL: Duration = Duration::from_secs(1);

/// Maximum time without data from a member during a download, before the next member is tried.
const MAX_SILENCE: Duration = Duration::from_secs(60);

/// Runs periods until a signal arrives, or one period with `--once`.
pub(super) async fn run(
    shared: &Shared<'_>,
    directory: &mut BackupDirectory,
) -> Result<(), Failure> {
    let (stop, &Shared { context, args, .. }) = (StopSignal::listen()?, shared);
    let mut schedule = Schedule { context, args, shared, stop, directory, is_stopped: false };
    if io::stderr().is_terminal() && !args.once {
        let (every, keep, dir) =
            (duration::format(args.every), schedule.directory.count(), args.dir.display());
        print_error(&format!(
            "saving a backup every {every} to {dir}, keeping {keep}; press Ctrl-C to stop"
        ));
    }
    let mut good_count = 0_u64;
    let mut ticks = interval(args.every);
    // If a backup takes longer than the interval, skip the missed ticks.
    ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
    let mut is_due = async |early: Option<Duration>| {
        tokio::select! {
            _ = ticks.tick() => {}
            () = shared.snapshot_wanted.notified() => {}
            () = sleep(early.unwrap_or_default()), if early.is_some() => {}
        }
    };
    let mut backoff = Backoff::PERIODS;
    // The pause after a failed period.
    let mut early = None;
    while !schedule.is_stopped && schedule.stop.run_until_signal(is_due(early)).await.is_ok() {
        shared.is_saving.set(true);
        let Ok(period) = Box::pin(schedule.run_period()).await else { break };
        shared.end_period(period.saved.is_some());
        early = period.saved.is_none().then(|| backoff.next_pause());
        if early.is_none() {
            backoff = Backoff::PERIODS;
        }
        let is_good = schedule.is_good(&period);
        good_count += u64::from(is_good);
        shared.print(&period)?;
        if args.once {
            let succeeded = is_good && period.damaged.is_empty();
            // The errors were printed already.
            return if succeeded { Ok(()) } else { Err(Failure::silent(code::ERROR)) };
        }
    }
    match good_count {
        0 => Err(Failure::new(code::INTERRUPTED, "stopped before a backup succeeded")),
        _ => Ok(()),
    }
}

/// The result of asking each member for a backup once.
#[derive(Default)]
struct Attempt {
    saved: Option<BackupName>,
    /// The endpoints that have given no good backup.
    failures: Vec<(String, SaveError)>,
    /// The endpoints that have answered a status call.
    connected: Vec<String>,
    /// One error for each member whose keys could not be compared.
    not_compared: Vec<String>,
    /// The best member whose state is no good backup.
    doubtful: Option<Source>,
}

impl Attempt {
    /// Returns the first error that can pass, if another attempt is useful.
    fn reason_to_repeat(&self) -> Option<String> {
        if self.saved.is_some() || self.failures.iter().any(|(_, error)| error.ends_attempts()) {
            return None;
        }
        // An endpoint that is down would refuse the same password or CA. So after a refusal, only a
        // member that has accepted the client is worth waiting for.
        let is_refused = self.failures.iter().any(|(_, error)| error.is_refusal());
        let (endpoint, error) = self.failures.iter().find(|(endpoint, error)| {
            error.can_pass() && (!is_refused || self.connected.contains(endpoint))
        })?;
        Some(format!("{endpoint}: {}", error.reason()?))
    }
}

/// State shared by all periods.
struct Schedule<'a> {
    context: &'a Context,
    args: &'a BackupArgs,
    shared: &'a Shared<'a>,
    stop: StopSignal,
    directory: &'a mut BackupDirectory,
    /// Whether a signal arrived while an older backup was tested. The command reports the period
    /// before it stops.
    is_stopped: bool,
}

impl Schedule<'_> {
    /// Whether a backup was saved and, with `--verify`, passed its test.
    fn is_good(&self, period: &BackupPeriod) -> bool {
        period.saved.as_ref().is_some_and(|saved| saved.verified || !self.args.verify)
    }

    fn keep(&self) -> u64 {
        self.directory.keep(now())
    }

    /// Saves a backup, tests an older one and removes the oldest. Errors are part of the result.
    async fn run_period(&mut self) -> Result<BackupPeriod, Stopped> {
        let since = Instant::now();
        let mut period = BackupPeriod {
            began: whole_second(now()),
            took: Duration::ZERO,
            attempts: 0,
            saved: None,
            tested: None,
            damaged: Vec::new(),
            errors: Vec::new(),
            kept: 0,
            last_good: None,
            last_good_age: None,
        };
        let new = self.save(&mut period).await?;
        // For a saved backup, `save_from` has set the duration.
        if new.is_none() {
            period.took = since.elapsed();
        }
        if self.args.verify && self.test_older(new, &mut period).await.is_err() {
            // Report the saved backup before stopping.
            self.is_stopped = true;
        }
        match self.shared.other_history_after.take() {
            Some(last) if self.directory.is_accepted_after(last) => {
                self.directory.end_history(last, true);
            }
            Some(last) => self.protect_old_cluster(last),
            None => {}
        }
        if let Some(last) = self.directory.last_before_unaccepted_cluster() {
            let why = format!(
                "the backups after {last} are from an emptied, restored or replaced cluster. If it \
                 has lost keys, bring them back. Then run `backup --once --accept-new-cluster`"
            );
            report_error(&mut period, why);
        }
        let is_good = self.is_good(&period);
        if let Some(new) = new.filter(|_| is_good)
            && let Err(why) = self.directory.prune(self.keep(), new)
        {
            report_error(&mut period, why);
        }
        let now = now();
        match self.directory.good_backups() {
            Ok(kept) => {
                period.kept = kept.len();
                // Skip backups with a time in the future: their age is not known.
                period.last_good = kept.into_keys().map(|name| name.at).rfind(|at| *at <= now);
            }
            Err(why) => report_error(&mut period, why),
        }
        period.last_good_age = period.last_good.map(|last| elapsed_between(last, now));
        if !is_good || !period.damaged.is_empty() {
            print_error(&period.loss());
        }
        Ok(period)
    }

    /// Saves a good backup, or else a doubtful file. Reports the errors of the last attempt.
    async fn save(&mut self, period: &mut BackupPeriod) -> Result<Option<BackupName>, Stopped> {
        if let Err(why) = self.directory.check_room() {
            report_error(period, why);
            return Ok(None);
        }
        let Attempt { saved, failures, not_compared, doubtful, .. } =
            self.last_attempt(period).await?;
        for why in not_compared {
            report_error(period, why);
        }
        for (endpoint, error) in failures {
            // If another member has given the backup, a restart or an election needs no alert.
            let is_harmless = saved.is_some() && error.can_pass();
            if let Some(why) = error.reason().filter(|_| !is_harmless) {
                report_error(period, format!("no backup of {endpoint}: {why}"));
            }
        }
        let (None, Some(source)) = (saved, doubtful) else { return Ok(saved) };
        match self.save_doubtful(&source, period).await {
            Ok(file) => print_error(&format!(
                "the member's state is saved as {}, which does not count as a backup",
                file.display()
            )),
            Err(SaveError::File(TestError::Stopped)) => return Err(Stopped),
            Err(error) => {
                if let Some(why) = error.reason() {
                    print_error(&format!("nothing is saved: {why}"));
                }
            }
        }
        Ok(None)
    }

    /// Makes attempts until one succeeds, the errors cannot pass, or the time is over.
    async fn last_attempt(&mut self, period: &mut BackupPeriod) -> Result<Attempt, Stopped> {
        let (since, limit) = (Instant::now(), retry_time(self.args));
        let mut backoff = Backoff::ATTEMPTS;
        loop {
            period.attempts += 1;
            let attempt = self.attempt(period).await?;
            let time_left = limit.saturating_sub(since.elapsed());
            let Some(why) = attempt.reason_to_repeat().filter(|_| !time_left.is_zero()) else {
                return Ok(attempt);
            };
            if period.attempts == 1 {
                let limit = duration::format(limit);
                print_error(&format!("Warning: no backup yet, trying for up to {limit}: {why}"));
            }
            self.stop.run_until_signal(sleep(backoff.next_pause().min(time_left))).await?;
        }
    }

    /// Tries the members until one gives a good backup, those with the highest revision first.
    async fn attempt(&mut self, period: &mut BackupPeriod) -> Result<Attempt, Stopped> {
        let finding = find_sources(&self.context.client);
        let Sources { by_endpoint, not_compared } = self.stop.run_until_signal(finding).await?;
        let mut attempt = Attempt { not_compared, ..Attempt::default() };
        for (endpoint, source) in by_endpoint {
            attempt.connected.extend(source.is_ok().then(|| endpoint.clone()));
            let error = match source {
                Err(error) => SaveError::Member(error),
                Ok(source) => match self.save_from(&endpoint, &source, period).await {
                    Ok(name) => return Ok(Attempt { saved: Some(name), ..attempt }),
                    Err(SaveError::File(TestError::Stopped)) => return Err(Stopped),
                    Err(error @ SaveError::Doubt(_)) => {
                        attempt.doubtful.get_or_insert(source);
                        error
                    }
                    Err(error) => error,
                },
            };
            attempt.failures.push((endpoint, error));
        }
        Ok(attempt)
    }

    /// Checks that a member's state can be a good backup of the time `at`. Also returns the last
    /// backup, if the cluster's id and revision continue it.
    async fn check_source(
        &mut self,
        source: &Source,
        at: Timestamp,
    ) -> Result<(Position, Option<BackupName>), SaveError> {
        // Read first, because the recorder goes on adding revisions.
        let last = self.directory.last_backup(at).map_err(TestError::Inconclusive)?;
        let confirmed = self.stop.run_until_signal(source.confirm(self.args.allow_learner)).await;
        let position = confirmed?.map_err(SaveError::Doubt)?;
        let (doubt, last) = (position.check(last).err(), last.map(|last| last.name));
        let continued = last.filter(|_| doubt.as_ref().and_then(Doubt::end_of_history).is_none());
        doubt.map_or(Ok(()), |doubt| self.handle_doubt(doubt, position))?;
        if self.args.accept_new_cluster {
            self.directory.accept_new_cluster(last);
        }
        Ok((position, continued))
    }

    /// Fails unless the flags let the backups go on with a cluster that is empty or another one.
    fn handle_doubt(&mut self, doubt: Doubt, position: Position) -> Result<(), SaveError> {
        let last = doubt.end_of_history();
        if self.args.accept_new_cluster {
            last.into_iter().for_each(|last| self.directory.end_history(last, true));
            return Ok(());
        }
        if let Doubt::WentBack { last, .. } | Doubt::OtherHistory { last } = doubt {
            self.directory.record_went_back(last);
        }
        let last = last.filter(|_| self.args.continuous && position.check(None).is_ok());
        self.protect_old_cluster(last.ok_or(SaveError::Doubt(doubt))?);
        Ok(())
    }

    /// Returns the fingerprint of a new file, after it was compared with that of the backup `last`.
    async fn check_history(
        &mut self,
        file: PathBuf,
        last: Option<BackupName>,
        position: Position,
    ) -> Result<Fingerprint, SaveError> {
        let recorded = self.directory.fingerprint();
        let last_file = last.map(|last| self.directory.path(last));
        // After a signal, this does not wait for the thread, because the thread only reads.
        let reading = spawn_blocking(move || {
            let read = |file: &Path| Fingerprint::read(file, &Meter::default());
            // A damaged older file must not prevent a new backup.
            let whole = last_file.filter(|file| verify::check_file(file).is_ok());
            // The file shows more than the record, which can be that of a newer, damaged file.
            ([recorded, whole.and_then(|file| read(&file).ok())], read(&file))
        });
        let (old, new) =
            self.stop.run_until_signal(reading).await?.expect("reading does not panic");
        let new = new.map_err(|error| TestError::Inconclusive(error.0))?;
        if let Some(last) = last.filter(|_| old.iter().flatten().any(|old| new.contradicts(old))) {
            self.handle_doubt(Doubt::OtherHistory { last }, position)?;
        }
        Ok(new)
    }

    /// Keeps the backups up to `last`, which the cluster does not continue.
    fn protect_old_cluster(&mut self, last: BackupName) {
        self.directory.end_history(last, false);
        let text = format!(
            "the cluster does not continue the backup {last}. This backup and those before it are \
             kept until you run `backup --once --accept-new-cluster`"
        );
        self.shared.report("otherCluster", &text);
    }

    /// Saves a state that is not a good backup, because it may still have the newest data that
    /// exist. Returns the path of the file.
    async fn save_doubtful(
        &mut self,
        source: &Source,
        period: &mut BackupPeriod,
    ) -> Result<PathBuf, SaveError> {
        let at = self.wait_for_free_second().await?;
        let (part, status) = self.download(source, at, period).await?;
        let name = BackupName { at, revision: status.revision };
        Ok(self.directory.add_doubtful(&part.0, name).map_err(TestError::Inconclusive)?)
    }

    /// Downloads a member's state and checks the file's hash.
    async fn download(
        &mut self,
        source: &Source,
        at: Timestamp,
        period: &mut BackupPeriod,
    ) -> Result<(PartialFile, Status), SaveError> {
        // The snapshot can have another revision. The final file name has the snapshot's revision.
        let expected = BackupName { at, revision: source.revision };
        let part = PartialFile(self.directory.part_path(expected));
        let fetching = with_command_timeout(
            self.context,
            download_snapshot(&source.client, &part.0, Some(MAX_SILENCE)),
        );
        self.stop.run_until_signal(fetching).await??;
        match self.check_file(part.0.clone()).await {
            Ok(status) => Ok((part, status)),
            Err(TestError::Damaged(why)) => {
                Err(self.report_damaged(&part.0, expected, why, period).into())
            }
            Err(error) => Err(error.into()),
        }
    }

    /// Saves one member's state and tests it.
    ///
    /// If the file was saved but its test restore could not run, returns `Ok` and adds the error to
    /// `period`.
    async fn save_from(
        &mut self,
        endpoint: &str,
        source: &Source,
        period: &mut BackupPeriod,
    ) -> Result<BackupName, SaveError> {
        let at = self.wait_for_free_second().await?;
        let since = Instant::now();
        let (position, last) = self.check_source(source, at).await?;
        // Read before the download, so that a change during it causes another snapshot.
        let mut users = None;
        if self.args.continuous {
            let read = self.stop.run_until_signal(users::fingerprint(&source.client)).await;
            users = read?.ok();
        }
        let (part, status) = self.download(source, at, period).await?;
        let received = now();
        let name = BackupName { at, revision: status.revision };
        let fingerprint = self.check_history(part.0.clone(), last, position).await?;
        let added = self.directory.add(&part.0, name, position, Some(fingerprint));
        added.map_err(TestError::Inconclusive)?;
        let file = self.directory.path(name);
        let mut verified = false;
        if self.args.verify {
            match self.test(&file, status, name).await {
                Ok(()) => verified = true,
                Err(TestError::Stopped) => return Err(TestError::Stopped.into()),
                Err(TestError::Damaged(why)) => {
                    return Err(self.report_damaged(&file, name, why, period).into());
                }
                Err(TestError::Inconclusive(why)) => {
                    report_error(
                        period,
                        format!("{} is kept, but could not be tested: {why}", file.display()),
                    );
                }
            }
        }
        if verified {
            self.directory.record_test(name, now());
        }
        self.shared.add_snapshot(NewSnapshot { name, cluster: position.cluster, received }, users);
        (period.began, period.took) = (at, since.elapsed());
        let (endpoint, file) = (endpoint.to_owned(), file.display().to_string());
        period.saved = Some(SavedBackup { endpoint, file, status, verified });
        Ok(name)
    }

    /// Tests the least recently tested of the kept backups.
    async fn test_older(
        &mut self,
        new: Option<BackupName>,
        period: &mut BackupPeriod,
    ) -> Result<(), Stopped> {
        let older = match self.directory.next_to_test(self.keep(), new) {
            Ok(Some(older)) => older,
            Ok(None) => return Ok(()),
            Err(why) => {
                report_error(period, why);
                return Ok(());
            }
        };
        let file = self.directory.path(older);
        let tested = match self.check_file(file.clone()).await {
            Ok(Status { revision, .. }) if revision != older.revision => Err(TestError::Damaged(
                format!("its revision is {revision}, not the one in its name"),
            )),
            Ok(status) => self.test(&file, status, older).await,
            Err(error) => Err(error),
        };
        match tested {
            Ok(()) => {
                self.directory.record_test(older, now());
                period.tested = Some(file.display().to_string());
            }
            Err(TestError::Stopped) => return Err(Stopped),
            Err(TestError::Damaged(why)) => {
                self.report_damaged(&file, older, why, period);
            }
            Err(TestError::Inconclusive(why)) => {
                report_error(
                    period,
                    format!("{} could not be tested again: {why}", file.display()),
                );
            }
        }
        Ok(())
    }

    /// Renames a damaged file and reports it as an error; returns that error.
    fn report_damaged(
        &mut self,
        file: &Path,
        name: BackupName,
        why: String,
        period: &mut BackupPeriod,
    ) -> TestError {
        let shown = self.directory.path(name).display().to_string();
        let text = match self.directory.mark_damaged(file, name) {
            Ok(renamed) => {
                let text =
                    format!("{shown} cannot be restored: {why}. It was renamed to {renamed}");
                period.damaged.push(renamed);
                text
            }
            Err(failed) => {
                period.damaged.push(shown.clone());
                format!("{shown} cannot be restored: {why}. It could not be renamed: {failed}")
            }
        };
        report_error(period, text);
        TestError::Damaged(why)
    }

    /// Returns the current second, for the name of a new backup. If another backup already has this
    /// second in its name, waits for the next one.
    async fn wait_for_free_second(&mut self) -> Result<Timestamp, TestError> {
        loop {
            let now = now();
            let at = whole_second(now);
            if !self.directory.is_taken(at).map_err(TestError::Inconclusive)? {
                return Ok(at);
            }
            let rest_of_second = MIN_INTERVAL.saturating_sub(elapsed_between(at, now));
            self.stop.run_until_signal(sleep(rest_of_second)).await?;
        }
    }

    /// Reads and checks a file on a blocking thread. After a signal, this does not wait for the
    /// thread, because the thread only reads.
    async fn check_file(&mut self, file: PathBuf) -> Result<Status, TestError> {
        let reading = spawn_blocking(move || verify::check_file(&file));
        self.stop.run_until_signal(reading).await?.expect("checking a file does not panic")
    }

    /// Restores a file as a test, on a blocking thread. Always waits for the thread, because the
    /// thread removes the restored files at its end.
    async fn test(
        &mut self,
        file: &Path,
        status: Status,
        name: BackupName,
    ) -> Result<(), TestError> {
        let (file, folder) = (file.to_path_buf(), self.directory.test_dir(name));
        let is_stopped = Arc::new(AtomicBool::new(false));
        let stop_test = Arc::clone(&is_stopped);
        let mut testing =
            spawn_blocking(move || verify::restore(&file, &status, &folder, &is_stopped));
        let why = "a restore does not panic";
        if let Ok(tested) = self.stop.run_until_signal(&mut testing).await {
            return tested.expect(why);
        }
        stop_test.store(true, Ordering::Relaxed);
        // After a signal, the result of the test is not needed.
        testing.await.expect(why).ok();
        Err(TestError::Stopped)
    }
}

/// An incomplete file; removed on drop, unless it was renamed.
struct PartialFile(PathBuf);

impl Drop for PartialFile {
    fn drop(&mut self) {
        // The file may not exist: never created, or already renamed.
        fs::remove_file(&self.0).ok();
    }
}

/// Prints an error immediately, and adds it to the period's errors.
fn report_error(period: &mut BackupPeriod, text: String) {
    let failure = Failure::error(text);
    failure.print();
    period.errors.push(failure.text);
}

/// Returns the time between two timestamps; zero if the clock was set back.
fn elapsed_between(from: Timestamp, to: Timestamp) -> Duration {
    Duration::try_from(to.duration_since(from)).unwrap_or_default()
}

/// Rounds a timestamp down to the second.
fn whole_second(at: Timestamp) -> Timestamp {
    Timestamp::from_second(at.as_second()).expect("whole seconds are in range")
}
