//! `snapshot save --data-dir`: saves everything that a stopped member has.
//!
//! Only the member's own program can read its log and state. So this command runs `raft-node
//! export`, and saves the output as it saves a download.

use std::io::{self, Read as _};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use node_restore::files::RealFiles;

use super::{PartFile, failed};
use crate::failure::{Failure, print_error};

const NODE_PROGRAM: &str = "raft-node";

/// Writes the snapshot of `data_dir` to the file `part`, checks its hash and syncs the file. Prints
/// what the snapshot contains.
pub(super) fn export_snapshot(data_dir: &Path, part: &Path) -> Result<(), Failure> {
    let mut file = PartFile::create(&RealFiles, part)?;
    let program = node_program();
    let process_error = |error: io::Error| {
        failed(format!(
            "could not run {} ({error}): --data-dir needs {NODE_PROGRAM} in the directory of \
             raft-ctl or in $PATH",
            program.display()
        ))
    };
    let mut command = Command::new(&program);
    command.arg("export").arg(data_dir);
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut process = command.spawn().map_err(process_error)?;
    let mut pipe = process.stdout.take().expect("it is piped");
    let mut buffer = vec![0; 64 << 10];
    let copied = loop {
        let written = match pipe.read(&mut buffer) {
            Ok(0) => break Ok(()),
            Ok(count) => file.write(&buffer[..count]),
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
    let text = String::from_utf8_lossy(&output.stderr);
    if !output.status.success() {
        return Err(failed(match text.trim_end() {
            "" => format!("{} ended with {}", program.display(), output.status),
            text => text.to_owned(),
        }));
    }
    file.finish()?;
    print_error(text.trim_end());
    Ok(())
}

/// Returns the program beside `raft-ctl`, or else its name, which is looked up in `$PATH`.
fn node_program() -> PathBuf {
    let beside = std::env::current_exe().ok().map(|own| own.with_file_name(NODE_PROGRAM));
    beside.filter(|path| path.is_file()).unwrap_or_else(|| NODE_PROGRAM.into())
}
