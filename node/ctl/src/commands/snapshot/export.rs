//! Reads the directory of a stopped member, for `snapshot save --data-dir` and `recover plan`.
//!
//! `node-recover` reads the directory of an etcd. Only `raft-node` can read its own log and state,
//! so for these this module runs `raft-node export`.

use std::io::{self, Read as _};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use node_recover::Meter;
use node_recover::etcd::{Disputed, Rescue};
use node_restore::directory::{self, wal};
use node_restore::files::{Files as _, RealFiles};
use node_restore::report::Report;

use super::{PartFile, failed, go_error};
use crate::args::{EtcdLog, Save};
use crate::commands::long_work::LongWork;
use crate::failure::{Failure, print_error};

const NODE_PROGRAM: &str = "raft-node";

/// The state and the lock file of `raft-node`, below its data directory.
const NODE_STATE: &str = "member/state.redb";
pub(crate) const NODE_LOCK: &str = "member/lock";

/// Writes the snapshot of `data_dir` to the file `part` and syncs the file. Prints what the snapshot
/// contains.
pub(super) fn export_snapshot(data_dir: &Path, args: &Save, part: &Path) -> Result<(), Failure> {
    let work = LongWork::begin()?;
    let saved = save(data_dir, args, part, &work.meter).map_err(|failure| failed(failure.text));
    print_error(&work.end(saved)?);
    Ok(())
}

fn save(data_dir: &Path, args: &Save, part: &Path, meter: &Meter) -> Result<String, Failure> {
    let (data_dir, committed_only) = (find_data_dir(data_dir)?, args.committed_only);
    let folder = std::path::absolute(part).ok().and_then(|it| it.parent()?.canonicalize().ok());
    let input = data_dir.join("member").canonicalize().ok();
    if part != "-" && folder.zip(input).is_some_and(|(folder, input)| folder.starts_with(input)) {
        return Err(failed(
            "the snapshot would be among the member's own files: name another place",
        ));
    }
    // The hash is computed on this machine, so it is not checked again.
    let mut file = PartFile::create(&RealFiles, part)?.file;
    let summary = if let Some(rescue) = rescue_of(&data_dir, &args.etcd) {
        let mut rescued = Rescue { committed_only, ..rescue }.run(meter)?;
        rescued.write(&mut file)?;
        rescued.report.summary(committed_only)
    } else {
        run_export(&data_dir, committed_only.then_some("--committed-only"), meter, &mut |bytes| {
            file.write_all(bytes).map_err(|error| failed(go_error("write", part, &error)))
        })?
    };
    file.sync_all().map_err(|error| failed(go_error("sync", part, &error)))?;
    Ok(summary)
}

/// Reads and checks a whole directory.
pub(crate) fn report(data_dir: &Path, flags: &EtcdLog, meter: &Meter) -> Result<Report, Failure> {
    let data_dir = find_data_dir(data_dir)?;
    if let Some(rescue) = rescue_of(&data_dir, flags) {
        return Ok(rescue.run(meter)?.report);
    }
    let mut json = Vec::new();
    run_export(&data_dir, Some("--report"), meter, &mut |bytes| {
        json.extend(bytes);
        Ok(())
    })?;
    serde_json::from_slice(&json).map_err(|error| {
        failed(format!("{NODE_PROGRAM} gave no report ({error}): use the version of this raft-ctl"))
    })
}

/// Accepts a data directory, and also the directory `member` in it.
fn find_data_dir(given: &Path) -> Result<PathBuf, Failure> {
    let shown = given.display();
    match given.join("member").read_dir() {
        Ok(_) => Ok(given.to_owned()),
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {
            Err(failed(format!("{shown}: {error}; run this command as the member's user")))
        }
        Err(_) if given.ends_with("member") && given.is_dir() => Ok(given.with_file_name(".")),
        Err(_) => Err(failed(format!(
            "there is no member's data in {shown}: give the directory that the member had as \
             --data-dir"
        ))),
    }
}

/// Returns the settings for the directory of an etcd; `None` for one of `raft-node`.
fn rescue_of(data_dir: &Path, flags: &EtcdLog) -> Option<Rescue> {
    let logs = RealFiles.list(&directory::wal_dir(data_dir)).unwrap_or_default();
    let has_etcd_log = logs.iter().any(|it| wal::is_etcd_log(&RealFiles, it).unwrap_or(false));
    let has_node_lock = data_dir.join(NODE_LOCK).exists();
    let is_etcd = !data_dir.join(NODE_STATE).exists() && (has_etcd_log || !has_node_lock);
    let decision = |word: &String| if word == "apply" { Disputed::Apply } else { Disputed::Skip };
    is_etcd.then(|| Rescue {
        data_dir: data_dir.to_owned(),
        wal_dir: flags.wal_dir.clone(),
        committed_only: false,
        disputed: flags.disputed.as_ref().map(decision),
    })
}

/// Runs `raft-node export`, and passes its output to `write`. Returns its standard error.
fn run_export(
    data_dir: &Path,
    flag: Option<&str>,
    meter: &Meter,
    write: &mut dyn FnMut(&[u8]) -> Result<(), Failure>,
) -> Result<String, Failure> {
    let program = node_program();
    let process_error = |error: io::Error| {
        failed(format!(
            "could not run {} ({error}): --data-dir needs {NODE_PROGRAM} in the directory of \
             raft-ctl or in $PATH",
            program.display()
        ))
    };
    let state_bytes = data_dir.join(NODE_STATE).metadata().map_or(0, |state| state.len());
    meter.begin(format!("reading {}", data_dir.display()), state_bytes);
    let mut command = Command::new(&program);
    command.arg("export").arg(data_dir).args(flag);
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut process = command.spawn().map_err(process_error)?;
    let mut pipe =
        node_recover::Metered(process.stdout.take().expect("it is piped"), meter.clone());
    let mut buffer = vec![0; 64 << 10];
    let copied = loop {
        let written = match pipe.read(&mut buffer) {
            Ok(0) => break Ok(()),
            Ok(count) => write(&buffer[..count]),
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
    match String::from_utf8_lossy(&output.stderr).trim_end() {
        text if output.status.success() => Ok(text.to_owned()),
        "" => Err(failed(format!("{} ended with {}", program.display(), output.status))),
        text => Err(failed(text)),
    }
}

/// Returns the program beside `raft-ctl`, or else its name, which is looked up in `$PATH`.
pub(crate) fn node_program() -> PathBuf {
    let beside = std::env::current_exe().ok().map(|own| own.with_file_name(NODE_PROGRAM));
    beside.filter(|path| path.is_file()).unwrap_or_else(|| NODE_PROGRAM.into())
}
