//! Runs the commands that are typed into the page's terminal.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::Stdio;

use lab_core::decide;
use lab_protocol::{CommandId, Event, MemberNo, Process, TerminalOutput};
use lab_terminal::{
    Desk, LabCertificates, MAX_LINES, MemberAddresses, NodeLine, OUTPUT_BYTES, TOOL_DEADLINE, Tool,
    Typed, Variables, added_id, check_line_before, timed_out,
};
use tokio::io::{AsyncRead, AsyncReadExt as _};
use tokio::process::Command;
use tokio::time::timeout;

use super::{Await, Loop, run_blocking, with_causes};
use crate::security::ROOT;
use crate::supervisor::MAX_MEMBERS;

/// Exit code if a tool cannot be started: the one that a shell returns.
const NOT_RUN: i32 = 127;

impl Loop {
    /// Runs a line. Returns the event that completes the command; `None` if it is already complete.
    pub(super) async fn run_line(
        &mut self,
        id: CommandId,
        line: &str,
    ) -> Result<Option<Await>, String> {
        if self.terminal_lines.len() >= MAX_LINES {
            return Err(format!("{MAX_LINES} lines are in progress already; wait for one"));
        }
        self.journal.with_state(|state| check_line_before(&state.terminal, id))?;
        let desk = Desk::real(self.parts.directory.desk().map_err(|error| with_causes(&error))?);
        match lab_terminal::read(line, &self.variables(), &desk)? {
            None => Ok(None),
            Some(Typed::Node(node)) => self.start_typed_member(&node).await.map(Some),
            Some(Typed::Process(command)) => {
                // A command for the process of one member has one effect.
                let effect = self.journal.with_state(|state| decide(state, &command))?.pop();
                let Some(effect) = effect else { return Ok(None) };
                Box::pin(self.perform_effect(id, effect)).await
            }
            Some(Typed::Print(out)) => {
                let output = TerminalOutput { id, out, errors: String::new(), code: 0 };
                self.append(Event::Said(Box::new(output)));
                Ok(None)
            }
            Some(Typed::Export(exported)) => {
                self.exported = exported;
                Ok(None)
            }
            Some(Typed::Builtin(builtin)) => {
                builtin.check_not_in_use(&desk, &self.dirs_in_use(&desk))?;
                self.terminal_lines.spawn(run_blocking(move || builtin.output(id, &desk)));
                Ok(Some(Await::LineEnded(id)))
            }
            Some(Typed::Tool { tool, words, mut variables, certificates }) => {
                variables.extend(self.certificate_variables(certificates).await?);
                let program = self.installed_program(tool);
                self.terminal_lines.spawn(run_tool(id, program, words, variables, desk));
                Ok(Some(Await::LineEnded(id)))
            }
        }
    }

    /// Returns the variables that give a client these files. Issues a certificate that is missing.
    async fn certificate_variables(
        &mut self,
        LabCertificates { has_ca, name }: LabCertificates,
    ) -> Result<Vec<(String, String)>, String> {
        let Some(certificates) = self.parts.certificates.clone() else { return Ok(Vec::new()) };
        let has_own = name.is_some();
        let issue = move || certificates.issue_to_user(name.as_deref().unwrap_or(ROOT));
        let files = run_blocking(issue).await.map_err(|error| with_causes(&error))?;
        let all = files.variables().into_iter().zip([has_ca, has_own, has_own]);
        let wanted = all.filter(|(_, is_wanted)| *is_wanted);
        Ok(wanted.map(|((name, path), _)| (name.to_owned(), path.display().to_string())).collect())
    }

    /// Handles the end of a line: appends its output and completes its command.
    pub(super) fn handle_line_end(&mut self, output: TerminalOutput) {
        let id = output.id;
        if let Some(added) = added_id(&output.out) {
            self.last_added_id = Some(added.to_owned());
        }
        // The output of `auth enable` and `auth disable` begins with this word.
        if output.out.starts_with("Authentication") {
            self.authentication.repeat();
        }
        self.append(Event::Said(Box::new(output)));
        self.scan_desk();
        for (pending, result) in self.pending_commands.complete(Await::LineEnded(id), &Ok(())) {
            self.finish_command(pending.id, pending.reply, result);
        }
    }

    /// The variables of the terminal.
    pub(super) fn variables(&self) -> Variables {
        let ports = (1..).map(MemberNo).zip(&self.parts.ports.members);
        let addresses = ports.map(|(member, ports)| MemberAddresses {
            member,
            client_url: self.parts.addresses.client_url(*ports),
            peer_url: self.parts.addresses.peer_url(member),
            listen_peer_url: self.parts.addresses.listen_peer_url(*ports),
        });
        let record = &self.parts.record;
        let mut variables = Variables::of_addresses(addresses, record.members, &record.token);
        let (running, added_id) = (self.running_members(), self.last_added_id.as_deref());
        self.journal
            .with_state(|state| variables.add_state(state, &self.parts.plans, &running, added_id));
        variables.exported.clone_from(&self.exported);
        variables
    }

    /// Returns the program that runs a line. `raft-ctl` replaces a tool of etcd that is not
    /// installed, as in a simulated lab.
    fn installed_program(&self, tool: Tool) -> PathBuf {
        let program = self.program(tool);
        let folders = std::env::var_os("PATH").unwrap_or_default();
        let is_in_path = std::env::split_paths(&folders).any(|dir| dir.join(&program).is_file());
        // A path with a folder was chosen by the user, so a missing file is an error.
        let is_chosen = program.components().count() > 1;
        if is_in_path || is_chosen { program } else { self.program(Tool::RaftCtl) }
    }

    /// Returns the path of a tool. `raft-ctl` is taken from the folder of the members' program or
    /// of this one, and etcd's tools from the folder that the variable `RAFTLAB_ETCD` names. A
    /// `raft-ctl` that is in neither folder, and etcd's tools without this variable, are searched
    /// in `PATH`.
    pub(super) fn program(&self, tool: Tool) -> PathBuf {
        let beside_members = self.parts.engine.program().with_file_name(tool.program());
        // Real etcd has no raft-ctl in its folder, but this program has.
        let beside_lab = || Some(std::env::current_exe().ok()?.with_file_name(tool.program()));
        let chosen = std::env::var_os("RAFTLAB_ETCD").map(PathBuf::from);
        let chosen = chosen.map(|folder| folder.join(tool.program()));
        match (tool, chosen) {
            (Tool::RaftCtl, _) if beside_members.is_file() => beside_members,
            (Tool::RaftCtl, _) if let Some(path) = beside_lab().filter(|path| path.is_file()) => {
                path
            }
            (Tool::Etcdctl | Tool::Etcdutl, Some(chosen)) => chosen,
            (Tool::RaftCtl | Tool::Etcdctl | Tool::Etcdutl, _) => tool.program().into(),
        }
    }

    /// Returns the running members with their data directories.
    pub(super) fn dirs_in_use(&self, desk: &Desk) -> Vec<(MemberNo, PathBuf)> {
        let with_dir = |member| {
            let typed = self.data_dirs.get(&member).cloned();
            (member, typed.unwrap_or_else(|| desk.root().join(format!("{member}.etcd"))))
        };
        self.running_members().into_iter().map(with_dir).collect()
    }

    /// Starts a member with the typed flags.
    async fn start_typed_member(&mut self, node: &NodeLine) -> Result<Await, String> {
        let NodeLine { member, data_dir, flags } = node;
        let process = self
            .journal
            .with_state(|state| state.members.get(member).map(|member| member.process.clone()));
        match process {
            None if member.0 > MAX_MEMBERS => {
                return Err(format!(
                    "the members of a lab are m1 to m{MAX_MEMBERS}; there is no {member}"
                ));
            }
            None => {
                let cluster = flags.iter().find_map(|flag| flag.strip_prefix("--initial-cluster="));
                let plan =
                    self.add_to_record(*member, cluster.unwrap_or_default().to_owned()).await;
                self.append(Event::Seated { plan });
            }
            Some(Process::Up { .. } | Process::Paused { .. }) => {
                return Err(format!("{member} runs already; crash or stop it first"));
            }
            Some(Process::Planned | Process::Down { .. }) => {}
        }
        self.data_dirs.insert(*member, data_dir.clone());
        self.start_with(*member, Some(flags.as_slice())).await?;
        Ok(Await::Up(*member))
    }
}

/// Runs a tool to its end, or to its deadline.
async fn run_tool(
    id: CommandId,
    program: PathBuf,
    words: Vec<String>,
    variables: BTreeMap<String, String>,
    desk: Desk,
) -> TerminalOutput {
    let mut command = Command::new(&program);
    command
        .args(&words)
        .current_dir(desk.root())
        .env_clear()
        .env("ETCDCTL_API", "3")
        .envs(variables)
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .kill_on_drop(true);
    for name in ["PATH", "HOME", "TMPDIR"] {
        if let Some(value) = std::env::var_os(name) {
            command.env(name, value);
        }
    }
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
