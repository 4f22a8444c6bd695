//! Reads the directory of a stopped member.
//!
//! `node-recover` reads the directory of an etcd. Only `raft-node` can read its own log and state,
//! so for these this module runs `raft-node export`.

use std::ffi::OsStr;
use std::fs::File;
use std::io::{self, Read as _, Write};
use std::os::unix::fs::MetadataExt as _;
use std::os::unix::process::ExitStatusExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};

use node_recover::etcd::{Disputed, Exporter, Found, Rescue};
use node_recover::plan::Obstacle;
use node_recover::{At as _, Meter, RecoveryError, Refusal};
use node_restore::directory::wal;
use node_restore::files::{Files as _, RealFiles};
use node_restore::report::{LogSummary, Report};
use rustix::process::Signal;

use crate::args::DirectoryFlags;
use crate::failure::Failure;

const NODE_PROGRAM: &str = "raft-node";

/// The exit code of `raft-node export --unless-damaged` for a directory that needs a search.
const NODE_IS_DAMAGED: i32 = 3;

/// Its exit codes for the files of a newer version, and for a lack of rights, space or memory.
const NODE_HAS_NEWER_FILES: i32 = 4;
const NODE_HAS_OWN_TROUBLE: i32 = 5;

/// The directory with all files of a member, in its data directory.
const MEMBER: &str = "member";

/// The state and the lock file of `raft-node`, in that directory.
const NODE_STATE: &str = "state.redb";
const NODE_LOCK: &str = "lock";

/// How a directory is read.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Reading<'a> {
    /// Snapshots and databases of the same cluster, the newest first.
    pub(super) backups: &'a [PathBuf],
    /// Such files with damage.
    pub(super) damaged_backups: &'a [PathBuf],
    /// Make a salvage also if database and log may be of two histories.
    pub(super) prefers_salvage: bool,
    /// Leave out the entries that the member did not know to be committed.
    pub(super) committed_only: bool,
    /// Replay all that the log has, without compactions and the ends of leases.
    pub(super) keep_history: bool,
    /// Leave out a disputed request, instead of failing.
    pub(super) skips_disputed: bool,
}

/// Why `raft-node export` has given no result.
#[derive(Debug)]
enum ExportError {
    /// The directory needs a search.
    Damaged,
    NewerFiles(String),
    Other(String),
}

impl From<RecoveryError> for ExportError {
    fn from(RecoveryError(text): RecoveryError) -> Self {
        Self::Other(text)
    }
}

impl From<ExportError> for RecoveryError {
    fn from(error: ExportError) -> Self {
        Self(match error {
            ExportError::Damaged => "the directory is damaged".to_owned(),
            ExportError::NewerFiles(text) | ExportError::Other(text) => text,
        })
    }
}

/// The files of a member of etcd or of `raft-node`.
pub(super) struct StoppedMember<'a> {
    /// The directory `member`, or a renamed one.
    pub(super) member_dir: PathBuf,
    flags: &'a DirectoryFlags,
}

/// Returns the directory `member` of a data directory, or the given one if it has a member's files.
pub(super) fn member_dir(given: &Path) -> Option<PathBuf> {
    let has_files = ["snap", "wal", NODE_STATE].iter().any(|name| given.join(name).exists());
    [Some(given.join(MEMBER)).filter(|dir| dir.is_dir()), has_files.then(|| given.to_owned())]
        .into_iter()
        .flatten()
        .next()
}

/// Fails if this process may not read a directory or a file of a member. It would look lost.
pub(super) fn check_rights(given: &Path, wal_dir: Option<&Path>) -> Result<(), RecoveryError> {
    let member = member_dir(given).unwrap_or_else(|| given.join(MEMBER));
    let dirs = [member.join("snap"), wal_dir.map_or(member.join("wal"), Path::to_owned), member];
    let files = dirs.iter().flat_map(|dir| RealFiles.list(dir).unwrap_or_default());
    let paths = [given.to_owned()]
        .into_iter()
        .chain(dirs.clone())
        .chain(files.filter(|path| path.is_file()));
    for path in paths {
        if File::open(&path).is_err_and(|error| error.kind() == io::ErrorKind::PermissionDenied) {
            let path = path.display();
            let text = format!(
                "{path}: permission denied; run this command with sudo, or as the member's user"
            );
            return Err(RecoveryError(text).as_own_trouble());
        }
    }
    Ok(())
}

/// Whether a directory has files of a log.
pub(super) fn has_log(dir: &Path) -> bool {
    let files = RealFiles.list(dir).unwrap_or_default();
    files.iter().any(|file| file.extension().is_some_and(|extension| extension == wal::EXTENSION))
}

/// Whether a directory `member` has files that only `raft-node` makes.
pub(super) fn has_run_raft_node(member_dir: &Path) -> bool {
    [NODE_STATE, NODE_LOCK].iter().any(|name| member_dir.join(name).exists())
}

impl<'a> StoppedMember<'a> {
    pub(super) fn find(given: &Path, flags: &'a DirectoryFlags) -> Result<Self, Failure> {
        let shown = given.display();
        check_rights(given, flags.wal_dir.as_deref())?;
        match member_dir(given) {
            Some(member_dir) => Ok(Self { member_dir, flags }),
            None if has_log(given) => Err(Failure::error(format!(
                "{shown} has only a log: name its data directory, and give --wal-dir {shown}"
            ))),
            None => Err(Failure::error(format!(
                "there is no member's data in {shown}: it was emptied, or it is not the member's \
                 data directory"
            ))),
        }
    }

    /// Path of etcd's database, or of the copy that `raft-node` keeps in its format.
    pub(super) fn database(&self) -> PathBuf {
        self.member_dir.join("snap").join("db")
    }

    fn logs(&self) -> Vec<PathBuf> {
        let own = self.member_dir.join("wal");
        let mut logs =
            RealFiles.list(self.flags.wal_dir.as_ref().unwrap_or(&own)).unwrap_or_default();
        logs.retain(|path| path.extension().is_some_and(|extension| extension == wal::EXTENSION));
        logs
    }

    /// Whether `raft-node` has recorded a `--wal-dir`.
    pub(super) fn has_linked_log(&self) -> bool {
        self.member_dir.join("wal").is_symlink()
    }

    /// Returns the time of the last write to its log, or else to its database, in Unix seconds.
    pub(super) fn written_at(&self) -> Option<i64> {
        let of_logs = self.logs().iter().filter_map(|log| modified_at(log)).max();
        of_logs.or_else(|| modified_at(&self.database()))
    }

    /// Returns the program that has written the files, if its version is unknown to this one.
    pub(super) fn unknown_version(&self, meter: &Meter) -> Option<String> {
        if self.is_etcd() {
            let version = self.rescue(&Reading::default()).unknown_version(meter)?;
            return Some(format!("etcd {version}"));
        }
        let exported = self.export(&Reading::default(), Some("--report"), meter, &mut io::sink());
        matches!(exported, Err(ExportError::NewerFiles(_)))
            .then(|| format!("a newer {NODE_PROGRAM}"))
    }

    /// Returns the kind of reason why the directory would be unusable.
    pub(super) fn obstacle(&self) -> Obstacle {
        let is_locked =
            |path: PathBuf| File::open(path).is_ok_and(|file| file.try_lock_shared().is_err());
        if is_locked(self.database()) || is_locked(self.member_dir.join(NODE_LOCK)) {
            Obstacle::Running
        } else if self.logs().is_empty() {
            Obstacle::NoLog
        } else {
            Obstacle::Damage
        }
    }

    /// Whether the files have etcd's format. So has a restored directory until its first start.
    fn is_etcd(&self) -> bool {
        let has_etcd_log =
            self.logs().iter().any(|log| wal::is_etcd_log(&RealFiles, log).unwrap_or(false));
        let has = |name| self.member_dir.join(name).exists();
        !has(NODE_STATE) && (has_etcd_log || !has(NODE_LOCK))
    }

    fn rescue(&self, reading: &Reading<'_>) -> Rescue {
        let decision = |word: &str| if word == "apply" { Disputed::Apply } else { Disputed::Skip };
        let by_default = reading.skips_disputed.then_some(Disputed::Skip);
        Rescue {
            member_dir: self.member_dir.clone(),
            wal_dir: self.flags.wal_dir.clone(),
            backups: reading.backups.to_vec(),
            damaged_backups: reading.damaged_backups.to_vec(),
            prefers_salvage: reading.prefers_salvage,
            committed_only: reading.committed_only,
            keep_history: reading.keep_history,
            disputed: self.flags.disputed.as_deref().map(decision).or(by_default),
        }
    }

    /// Returns what the log shows, if it can be read.
    pub(super) fn summarize_log(&self, meter: &Meter) -> Option<LogSummary> {
        if self.is_etcd() {
            return self.rescue(&Reading::default()).summarize_log(meter);
        }
        let mut json = Vec::new();
        self.export(&Reading::default(), Some("--log-summary"), meter, &mut json).ok()?;
        serde_json::from_slice(&json).ok()?
    }

    /// Searches the directory and the backups for the most keys.
    pub(super) fn search(&self, reading: &Reading<'_>, meter: &Meter) -> Result<Found, Refusal> {
        let rescue = self.rescue(reading);
        if self.is_etcd() {
            return rescue.search(meter);
        }
        rescue.search_exported(&NodeExport { member: self, reading: *reading, meter }, meter)
    }

    /// Writes the snapshot of a `raft-node` whose directory needs no search, and returns a description
    /// of its content. For any other directory it writes nothing.
    pub(super) fn save_if_sound(
        &self,
        reading: &Reading<'_>,
        meter: &Meter,
        out: &mut dyn Write,
    ) -> Result<Option<String>, Failure> {
        if self.is_etcd() || !reading.backups.is_empty() || reading.prefers_salvage {
            return Ok(None);
        }
        match self.export(reading, Some("--unless-damaged"), meter, out) {
            Err(ExportError::Damaged) => Ok(None),
            exported => Ok(Some(exported.map_err(RecoveryError::from)?)),
        }
    }

    /// Replays the log, and checks the whole directory.
    pub(super) fn report(&self, reading: &Reading<'_>, meter: &Meter) -> Result<Report, Refusal> {
        if self.is_etcd() {
            return Ok(self.rescue(reading).run(meter)?.report);
        }
        let mut json = Vec::new();
        let exported = self.export(reading, Some("--report"), meter, &mut json);
        exported.map_err(RecoveryError::from)?;
        serde_json::from_slice(&json).map_err(|error| {
            let text = format!(
                "{NODE_PROGRAM} gave no report ({error}): use the version of this raft-ctl"
            );
            RecoveryError(text).as_own_trouble().into()
        })
    }

    /// Writes the snapshot of a replay. Returns a description of its content.
    pub(super) fn save(
        &self,
        reading: &Reading<'_>,
        meter: &Meter,
        out: &mut dyn Write,
    ) -> Result<String, Failure> {
        if !self.is_etcd() {
            return Ok(self.export(reading, None, meter, out).map_err(RecoveryError::from)?);
        }
        let mut rescued = self.rescue(reading).run(meter)?;
        rescued.write(out)?;
        Ok(rescued.report.summary(reading.committed_only))
    }

    /// Runs `raft-node export`, and writes its output to `out`. Returns its standard error.
    fn export(
        &self,
        reading: &Reading<'_>,
        flag: Option<&str>,
        meter: &Meter,
        out: &mut dyn Write,
    ) -> Result<String, ExportError> {
        let mut command = Command::new(node_program());
        // A state that is built anew goes there. It is removed also if the process is killed.
        let scratch = tempfile::tempdir();
        command.envs(scratch.iter().map(|dir| ("TMPDIR", dir.path())));
        let data_dir = match self.member_dir.parent() {
            Some(parent) if self.member_dir.ends_with(MEMBER) => parent.join(""),
            _ => {
                let parent = scratch
                    .as_ref()
                    .map_err(|error| RecoveryError(format!("$TMPDIR: {error}")).as_own_trouble())?;
                let target = std::path::absolute(&self.member_dir).at(self.member_dir.display())?;
                std::os::unix::fs::symlink(target, parent.path().join(MEMBER)).in_tmpdir()?;
                parent.path().to_owned()
            }
        };
        let is_here = data_dir.as_os_str().is_empty();
        command.arg("export").arg(if is_here {
            ".".as_ref()
        } else {
            data_dir.components().as_path()
        });
        command.args(flag).args(reading.committed_only.then_some("--committed-only"));
        command.args(reading.keep_history.then_some("--keep-history"));
        for (flag, paths) in
            [("--backup", reading.backups), ("--wal-dir", self.flags.wal_dir.as_slice())]
        {
            command.args(paths.iter().flat_map(|path| [OsStr::new(flag), path.as_os_str()]));
        }
        let state_bytes =
            self.member_dir.join(NODE_STATE).metadata().map_or(0, |state| state.len());
        meter.begin(format!("reading {}", self.member_dir.display()), state_bytes);
        let [seen, shown] =
            [&data_dir.join(MEMBER), &self.member_dir].map(|dir| dir.display().to_string());
        let (status, text) = run(&mut command, meter, out)?;
        let text = text.replace(&seen, &shown);
        let is_killed = status.signal() == Some(Signal::KILL.as_raw());
        match status.code() {
            Some(0) => Ok(text),
            Some(NODE_IS_DAMAGED) => Err(ExportError::Damaged),
            Some(NODE_HAS_NEWER_FILES) => Err(ExportError::NewerFiles(text)),
            Some(NODE_HAS_OWN_TROUBLE) => Err(RecoveryError(text).as_own_trouble().into()),
            _ if is_killed => {
                let text = format!("{NODE_PROGRAM} was killed, as if memory is short");
                Err(RecoveryError(text).as_own_trouble().into())
            }
            _ if text.is_empty() => {
                Err(ExportError::Other(format!("{NODE_PROGRAM} ended with {status}")))
            }
            _ => Err(ExportError::Other(text)),
        }
    }
}

/// `raft-node export`, with the settings of one search.
struct NodeExport<'a> {
    member: &'a StoppedMember<'a>,
    reading: Reading<'a>,
    meter: &'a Meter,
}

impl Exporter for NodeExport<'_> {
    fn replay(&self, backup: Option<&Path>) -> Result<Report, Refusal> {
        let backups = &Vec::from_iter(backup.map(Path::to_owned));
        self.member.report(&Reading { backups, ..self.reading }, self.meter)
    }

    fn write_snapshot(
        &self,
        backup: Option<&Path>,
        out: &mut dyn Write,
    ) -> Result<(), RecoveryError> {
        let backups = &Vec::from_iter(backup.map(Path::to_owned));
        self.member.export(&Reading { backups, ..self.reading }, None, self.meter, out)?;
        Ok(())
    }

    fn write_log(&self, out: &mut dyn Write) -> Result<(), RecoveryError> {
        self.member.export(&Reading::default(), Some("--etcd-log"), self.meter, out)?;
        Ok(())
    }

    fn is_running(&self) -> bool {
        self.member.obstacle() == Obstacle::Running
    }
}

/// Returns the time of the last write to a file, in Unix seconds.
pub(super) fn modified_at(file: &Path) -> Option<i64> {
    file.metadata().ok().map(|file| file.mtime())
}

/// Runs `raft-node`, and writes its output to `out`. Returns its status and its standard error.
fn run(
    command: &mut Command,
    meter: &Meter,
    out: &mut dyn Write,
) -> Result<(ExitStatus, String), RecoveryError> {
    let program = command.get_program().display().to_string();
    let process_error = |error: io::Error| {
        let text = format!(
            "could not run {program} ({error}): its directories need {NODE_PROGRAM} in the directory \
             of raft-ctl or in $PATH"
        );
        RecoveryError(text).as_own_trouble()
    };
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut process = command.spawn().map_err(process_error)?;
    let mut pipe =
        node_recover::Metered(process.stdout.take().expect("it is piped"), meter.clone());
    let mut buffer = vec![0; 64 << 10];
    let copied = loop {
        let written = match pipe.read(&mut buffer) {
            Ok(0) => break Ok(()),
            Ok(count) => out.write_all(&buffer[..count]).at("the new snapshot"),
            Err(error) => Err(process_error(error)),
        };
        if written.is_err() {
            break written;
        }
    };
    // If the process is still writing, this ends it.
    drop(pipe);
    let output = process.wait_with_output().map_err(process_error)?;
    copied?;
    Ok((output.status, String::from_utf8_lossy(&output.stderr).trim_end().to_owned()))
}

/// Returns the program beside `raft-ctl`, or else its name, which is looked up in `$PATH`.
pub(super) fn node_program() -> PathBuf {
    let beside = std::env::current_exe().ok().map(|own| own.with_file_name(NODE_PROGRAM));
    beside.filter(|path| path.is_file()).unwrap_or_else(|| NODE_PROGRAM.into())
}
