//! The backup periods: each saves a new backup, tests an older one and removes the oldest.

use std::fs;
use std::io::{self, IsTerminal as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant, SystemTime};

use etcd_api::etcdserverpb as pb;
use jiff::Timestamp;
use node_restore::Status;
use tokio::task::{JoinSet, spawn_blocking};
use tokio::time::{MissedTickBehavior, interval, sleep};

use super::directory::BackupDirectory;
use super::name::BackupName;
use super::verify::{self, TestError};
use crate::args::Backup as BackupArgs;
use crate::client::{Client, Timeout};
use crate::commands::Context;
use crate::commands::snapshot::{download_snapshot, with_command_timeout};
use crate::commands::stop_signal::{StopSignal, Stopped};
use crate::duration;
use crate::failure::{Failure, code, error_text, print_error};
use crate::show::{BackupPeriod, Format, SavedBackup};

/// Shortest interval. A file name contains the time in whole seconds and must be unique.
const MIN_INTERVAL: Duration = Duration::from_secs(1);

/// Maximum time without data from a member during a download, before the next member is tried.
const MAX_SILENCE: Duration = Duration::from_secs(60);

pub(crate) async fn run(context: &Context, args: &BackupArgs) -> Result<(), Failure> {
    check(context, args)?;
    let stop = StopSignal::listen()?;
    let directory = BackupDirectory::open(&args.dir)?;
    let mut schedule = Schedule { context, args, stop, directory, is_stopped: false };
    if io::stderr().is_terminal() && !args.once {
        let (every, keep, dir) = (duration::format(args.every), args.keep, args.dir.display());
        print_error(&format!(
            "saving a backup every {every} to {dir}, keeping {keep}; press Ctrl-C to stop"
        ));
    }
    let mut good_count = 0_u64;
    let mut ticks = interval(args.every);
    // If a backup takes longer than the interval, skip the missed ticks.
    ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
    while !schedule.is_stopped && schedule.stop.run_until_signal(ticks.tick()).await.is_ok() {
        let Ok(period) = Box::pin(schedule.run_period()).await else { break };
        let is_good = schedule.is_good(&period);
        good_count += u64::from(is_good);
        context.style.print(&period)?;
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

/// Rejects invalid arguments before anything is written.
fn check(context: &Context, args: &BackupArgs) -> Result<(), Failure> {
    if !args.words.is_empty() {
        return Err(Failure::bad_args("backup takes no arguments: set the directory with --dir"));
    }
    if args.every < MIN_INTERVAL {
        let given = duration::format(args.every);
        return Err(Failure::bad_args(format!("--every must be 1s at least, and is {given}")));
    }
    if args.keep == 0 {
        let text = "--keep must be 1 at least: the last good backup is never removed";
        return Err(Failure::bad_args(text));
    }
    match context.style.format {
        Format::Simple | Format::Json => Ok(()),
        Format::Fields | Format::Table => {
            let text = "backup prints a line at a time: use -w simple or -w json";
            Err(Failure::new(code::BAD_FEATURE, text))
        }
    }
}

/// State shared by all periods.
struct Schedule<'a> {
    context: &'a Context,
    args: &'a BackupArgs,
    stop: StopSignal,
    directory: BackupDirectory,
    /// Whether a signal arrived while an older backup was tested. The command reports the period
    /// before it stops.
    is_stopped: bool,
}

impl Schedule<'_> {
    /// Whether a backup was saved and, with `--verify`, passed its test.
    fn is_good(&self, period: &BackupPeriod) -> bool {
        period.saved.as_ref().is_some_and(|saved| saved.verified || !self.args.verify)
    }

    /// Saves a backup, tests an older one and removes the oldest. Errors are part of the result.
    async fn run_period(&mut self) -> Result<BackupPeriod, Stopped> {
        let since = Instant::now();
        let mut period = BackupPeriod {
            began: whole_second(now()),
            took: Duration::ZERO,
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
        let is_good = self.is_good(&period);
        if let Some(new) = new.filter(|_| is_good)
            && let Err(why) = self.directory.prune(self.args.keep, new)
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

    /// Saves a snapshot of one member. Tries the members with the highest revision first.
    async fn save(&mut self, period: &mut BackupPeriod) -> Result<Option<BackupName>, Stopped> {
        if let Err(why) = self.directory.check_room() {
            report_error(period, why);
            return Ok(None);
        }
        for (endpoint, response) in
            self.stop.run_until_signal(endpoints_by_revision(self.context)).await?
        {
            let revision = match response {
                Ok(revision) => revision,
                Err(why) => {
                    report_error(period, format!("no backup of {endpoint}: {why}"));
                    continue;
                }
            };
            match self.save_from(&endpoint, revision, period).await {
                Ok(name) => return Ok(Some(name)),
                Err(TestError::Stopped) => return Err(Stopped),
                // The error was reported already; another member may have a valid snapshot.
                Err(TestError::Damaged(_)) => {}
                Err(TestError::Inconclusive(why)) => {
                    report_error(period, format!("no backup of {endpoint}: {why}"));
                }
            }
        }
        Ok(None)
    }

    /// Saves one member's state and tests it. `revision` is the member's revision from the status
    /// call.
    ///
    /// If no file was saved, returns `Err(Inconclusive)`. If the file was saved but its test
    /// restore could not run, returns `Ok` and adds the error to `period`.
    async fn save_from(
        &mut self,
        endpoint: &str,
        revision: i64,
        period: &mut BackupPeriod,
    ) -> Result<BackupName, TestError> {
        let at = self.wait_for_free_second().await?;
        let since = Instant::now();
        // The snapshot can have a higher revision. The final file name has the snapshot's revision.
        let expected = BackupName { at, revision };
        let part = PartialFile(self.directory.part_path(expected));
        let client = self.context.client.for_endpoint(endpoint);
        let fetching = with_command_timeout(
            self.context,
            download_snapshot(&client, &part.0, Some(MAX_SILENCE)),
        );
        let fetched = self.stop.run_until_signal(fetching).await?;
        fetched.map_err(|failure| TestError::Inconclusive(failure.text))?;
        let status = match self.check_file(part.0.clone()).await {
            Ok(status) => status,
            Err(TestError::Damaged(why)) => {
                return Err(self.report_damaged(&part.0, expected, why, period));
            }
            Err(error) => return Err(error),
        };
        let name = BackupName { at, revision: status.revision };
        self.directory.add(&part.0, name).map_err(TestError::Inconclusive)?;
        let file = self.directory.path(name);
        let mut verified = false;
        if self.args.verify {
            match self.test(&file, status, name).await {
                Ok(()) => verified = true,
                Err(TestError::Stopped) => return Err(TestError::Stopped),
                Err(TestError::Damaged(why)) => {
                    return Err(self.report_damaged(&file, name, why, period));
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
        let older = match self.directory.next_to_test(self.args.keep, new) {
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

/// Asks all endpoints for their revision at the same time. Returns them sorted by revision, highest
/// first. Endpoints with the same revision keep their order. Endpoints that failed come last.
async fn endpoints_by_revision(context: &Context) -> Vec<(String, Result<i64, String>)> {
    let mut calls = JoinSet::new();
    for (at, endpoint) in context.client.endpoints().iter().enumerate() {
        let client = context.client.for_endpoint(endpoint);
        let endpoint = endpoint.clone();
        calls.spawn(async move {
            let response = revision(&client, &endpoint).await;
            (at, endpoint, response)
        });
    }
    let mut found = calls.join_all().await;
    found
        .sort_by_key(|(at, _, response)| (std::cmp::Reverse(response.as_ref().ok().copied()), *at));
    found.into_iter().map(|(_, endpoint, response)| (endpoint, response)).collect()
}

/// Returns a member's revision; tries to connect only once.
async fn revision(client: &Client, endpoint: &str) -> Result<i64, String> {
    client.connect_once().await.map_err(|status| {
        let why = status.message();
        why.strip_prefix(&format!("{endpoint}: ")).unwrap_or(why).to_owned()
    })?;
    let response = client.status(Timeout::Command, pb::StatusRequest {}).await;
    let status = response.map_err(|status| error_text(&status))?;
    Ok(status.header.map_or(0, |header| header.revision))
}

/// Prints an error immediately, and adds it to the period's errors.
fn report_error(period: &mut BackupPeriod, text: String) {
    let failure = Failure::error(text);
    failure.print();
    period.errors.push(failure.text);
}

/// Returns the wall clock time, for file names.
#[expect(clippy::disallowed_methods, reason = "a timestamp for people")]
fn now() -> Timestamp {
    // A `Timestamp` can be any time until the year 9999.
    Timestamp::try_from(SystemTime::now()).unwrap_or_default()
}

/// Returns the time between two timestamps; zero if the clock was set back.
fn elapsed_between(from: Timestamp, to: Timestamp) -> Duration {
    Duration::try_from(to.duration_since(from)).unwrap_or_default()
}

/// Rounds a timestamp down to the second.
fn whole_second(at: Timestamp) -> Timestamp {
    Timestamp::from_second(at.as_second()).expect("whole seconds are in range")
}
