//! Finds and runs the programs of terminal lines: `raft-ctl` and etcd's tools.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::Stdio;

use lab_core::terminal::{OUTPUT_BYTES, TOOL_DEADLINE, Tool, Workdir, timed_out};
use lab_protocol::{CommandId, TerminalOutput};
use tokio::io::{AsyncRead, AsyncReadExt as _};
use tokio::process::Command;
use tokio::time::timeout;

use crate::engine::Engine;

/// Exit code if a tool cannot be started: the one that a shell returns.
const NOT_RUN: i32 = 127;

/// Returns the program that runs a line, and its arguments. `raft-ctl` replaces a tool of etcd that is
/// not installed, as in a simulated lab.
pub(super) fn installed_program(
    engine: &Engine,
    tool: Tool,
    words: Vec<String>,
) -> (PathBuf, Vec<String>) {
    let program = tool_program(engine, tool);
    let folders = std::env::var_os("PATH").unwrap_or_default();
    let is_in_path = std::env::split_paths(&folders).any(|dir| dir.join(&program).is_file());
    // A path with a folder was chosen by the user, so a missing file is an error.
    let is_chosen = program.components().count() > 1;
    match is_in_path || is_chosen {
        true => (program, words),
        false => (tool_program(engine, Tool::RaftCtl), tool.words_for_raft_ctl(words)),
    }
}

/// Returns the path of a tool. `raft-ctl` is taken from the folder of the members' program or
/// of this one, and etcd's tools from the folder that the variable `RAFTLAB_ETCD` names. A
/// `raft-ctl` that is in neither folder, and etcd's tools without this variable, are searched
/// in `PATH`.
pub(super) fn tool_program(engine: &Engine, tool: Tool) -> PathBuf {
    let beside_members = engine.program().with_file_name(tool.program());
    // Real etcd has no raft-ctl in its folder, but this program has.
    let beside_lab = || Some(std::env::current_exe().ok()?.with_file_name(tool.program()));
    let chosen = std::env::var_os("RAFTLAB_ETCD").map(PathBuf::from);
    let chosen = chosen.map(|folder| folder.join(tool.program()));
    match (tool, chosen) {
        (Tool::RaftCtl, _) if beside_members.is_file() => beside_members,
        (Tool::RaftCtl, _) if let Some(path) = beside_lab().filter(|path| path.is_file()) => path,
        (Tool::Etcdctl | Tool::Etcdutl, Some(chosen)) => chosen,
        (Tool::RaftCtl | Tool::Etcdctl | Tool::Etcdutl, _) => tool.program().into(),
    }
}

/// Runs a tool to its end, or to its deadline.
pub(super) async fn run_tool(
    id: CommandId,
    program: PathBuf,
    words: Vec<String>,
    variables: BTreeMap<String, String>,
    workdir: Workdir,
) -> TerminalOutput {
    let mut command = Command::new(&program);
    command
        .args(&words)
        .current_dir(workdir.root())
        .env_clear()
        .env("ETCDCTL_API", "3")
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .kill_on_drop(true);
    for name in ["PATH", "HOME", "TMPDIR"] {
        if let Some(value) = std::env::var_os(name) {
            command.env(name, value);
        }
    }
    command.envs(variables);
    let failed =
        |why: String| TerminalOutput { id, out: String::new(), errors: why + "\n", code: NOT_RUN };
    let mut child = match command.spawn() {
        Ok(child) => child,
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => {
            return failed(format!("{} is not installed here", program.display()));
        }
        Err(error) => return failed(format!("{} cannot be run: {error}", program.display())),
    };
    let (out, errors) = (child.stdout.take(), child.stderr.take());
    let all = async { tokio::join!(read_to_end(out), read_to_end(errors), child.wait()) };
    match timeout(TOOL_DEADLINE, all).await {
        Ok((out, errors, status)) => {
            let code = status.ok().and_then(|status| status.code()).unwrap_or(-1);
            TerminalOutput { id, out, errors, code }
        }
        Err(_) => timed_out(id),
    }
}

/// Reads a pipe to its end. Returns the last [`OUTPUT_BYTES`] as text.
async fn read_to_end(pipe: Option<impl AsyncRead + Unpin>) -> String {
    let Some(mut pipe) = pipe else { return String::new() };
    let mut kept = Vec::new();
    let mut piece = vec![0; 16 << 10];
    while let Ok(read @ 1..) = pipe.read(&mut piece).await {
        kept.extend_from_slice(&piece[..read]);
        let over = kept.len().saturating_sub(OUTPUT_BYTES);
        kept.drain(..over);
    }
    String::from_utf8_lossy(&kept).into_owned()
}
