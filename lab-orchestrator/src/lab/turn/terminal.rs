//! Runs the commands that are typed into the page's terminal.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use lab_core::terminal::{
    LabCertificates, MAX_LINES, NO_KUBERNETES, NodeLine, OUTPUT_BYTES, RestoreLine, Typed,
    Variables, added_id, check_line_before, damage_snapshot, filtered, interrupted,
};
use lab_protocol::{Command, CommandId, Event, MemberNo, TerminalOutput};
use node_text::with_causes;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use super::backups::users_folder;
use super::context::Context;
use super::run_blocking;
use super::tools::{installed_program, run_tool};
use crate::kubernetes::check_kubectl;
use crate::lab::pending::Await;
use crate::security::ROOT;

/// The terminal's lines in progress, and its variables.
#[derive(Default)]
pub(super) struct Terminal {
    lines: JoinSet<TerminalOutput>,
    /// Cancelled when the tools that run now must end.
    interrupt: CancellationToken,
    /// Those of the lines that restore a data directory.
    restores: BTreeMap<CommandId, RestoreLine>,
    /// Member id in the output of the last `member add`.
    last_added_id: Option<String>,
    /// Variables that the user has set.
    exported: BTreeMap<String, String>,
}

/// The work that is left after the terminal has taken a line.
pub(super) enum LineWork {
    /// The line is complete.
    Nothing,
    /// The line runs, and [`Terminal::next`] returns its output.
    Running,
    /// The loop must start this member.
    Start(NodeLine),
    /// The loop must carry out this command for the process of one member.
    Process(Command),
}

impl Terminal {
    /// Reads a line, and runs it unless it is about a member's process.
    pub(super) async fn run_line(
        &mut self,
        lab: &mut Context,
        id: CommandId,
        line: &str,
    ) -> Result<LineWork, String> {
        if self.lines.len() >= MAX_LINES {
            return Err(format!("{MAX_LINES} lines are in progress already; wait for one"));
        }
        lab.journal.with_state(|state| check_line_before(&state.terminal, id))?;
        let workdir = lab.workdir()?;
        match lab_core::terminal::read(line, &self.variables(lab), &workdir)? {
            None => Ok(LineWork::Nothing),
            Some(Typed::Node(node)) => Ok(LineWork::Start(node)),
            Some(Typed::Process(command)) => Ok(LineWork::Process(command)),
            Some(Typed::Print(out)) => {
                let output = TerminalOutput { id, out, errors: String::new(), code: 0 };
                self.show(lab, output);
                Ok(LineWork::Nothing)
            }
            Some(Typed::Logs(member)) => {
                let path = lab.parts.directory.output_path(member);
                self.lines.spawn(run_blocking(move || last_lines(id, &path)));
                Ok(LineWork::Running)
            }
            Some(Typed::Kubectl(words)) => {
                let control_plane = lab.parts.control_plane.as_ref().ok_or(NO_KUBERNETES)?;
                check_kubectl(&words)?;
                let (program, variables) = control_plane.kubectl();
                self.spawn_tool(id, run_tool(id, program, words, variables, workdir));
                Ok(LineWork::Running)
            }
            Some(Typed::Export(exported)) => {
                self.exported = exported;
                Ok(LineWork::Nothing)
            }
            Some(Typed::Builtin(builtin)) => {
                builtin.check_not_in_use(&workdir, &dirs_in_use(lab))?;
                self.lines.spawn(run_blocking(move || builtin.output(id, &workdir)));
                Ok(LineWork::Running)
            }
            Some(Typed::Tool { tool, words, mut variables, certificates }) => {
                variables.extend(certificate_variables(lab, certificates).await?);
                self.restores.extend(RestoreLine::parse(&words, &workdir).map(|line| (id, line)));
                let (program, words) = installed_program(&lab.parts.engine, tool, words);
                self.spawn_tool(id, run_tool(id, program, words, variables, workdir));
                Ok(LineWork::Running)
            }
        }
    }

    fn spawn_tool(
        &mut self,
        id: CommandId,
        tool: impl Future<Output = TerminalOutput> + Send + 'static,
    ) {
        let run = self.interrupt.clone().run_until_cancelled_owned(tool);
        self.lines.spawn(async move { run.await.unwrap_or_else(|| interrupted(id)) });
    }

    /// Ends the running tools. [`Self::next`] returns their output.
    pub(super) fn interrupt(&mut self) {
        std::mem::take(&mut self.interrupt).cancel();
    }

    /// Waits for the end of a line; `None` if no line is in progress. Cancel safe.
    pub(super) async fn next(&mut self) -> Option<TerminalOutput> {
        self.lines.join_next().await?.ok()
    }

    /// Ends the lines in progress.
    pub(super) async fn end_lines(&mut self) {
        self.lines.shutdown().await;
        self.restores.clear();
    }

    /// Handles the end of a line: appends its output and completes its command.
    pub(super) fn handle_line_end(&mut self, lab: &mut Context, output: TerminalOutput) {
        let id = output.id;
        if let Some(added) = added_id(&output.out) {
            self.last_added_id = Some(added.to_owned());
        }
        let restored = self.restores.remove(&id).map(|line| line.ended(output.code));
        self.show(lab, output);
        restored.into_iter().for_each(|event| lab.journal.append(event));
        lab.journal.complete(Await::LineEnded(id), &Ok(()));
    }

    /// Appends the output of a line, after its filters.
    fn show(&self, lab: &mut Context, output: TerminalOutput) {
        let variables = self.variables(lab);
        let output = lab.journal.with_state(|state| filtered(output, &state.terminal, &variables));
        lab.journal.append(Event::Said(Box::new(output)));
    }

    /// The variables of the terminal.
    fn variables(&self, lab: &Context) -> Variables {
        let addresses = lab.parts.member_addresses();
        let record = &lab.parts.record;
        let mut variables = Variables::of_addresses(addresses, record.members, &record.token);
        let (running, added_id) = (lab.running_members(), self.last_added_id.as_deref());
        lab.journal
            .with_state(|state| variables.add_state(state, &lab.parts.plans, &running, added_id));
        variables.exported.clone_from(&self.exported);
        if !self.exported.contains_key("BACKUP")
            && let Some(folder) = users_folder(lab)
        {
            variables.values.insert("BACKUP".to_owned(), folder.to_owned());
        }
        variables
    }

    /// Flips one bit in the middle of a file, whose name may contain variables. The run's seed and
    /// the file's name determine the bit.
    pub(super) async fn damage_snapshot(
        &mut self,
        lab: &mut Context,
        name: &str,
    ) -> Result<(), String> {
        let name = self.variables(lab).expand(name)?;
        let workdir = lab.workdir()?;
        let (in_use, seed) = (dirs_in_use(lab), lab.parts.seed);
        let note = run_blocking(move || damage_snapshot(&workdir, &name, &in_use, seed)).await?;
        lab.journal.append(note);
        Ok(())
    }
}

/// Returns the variables that give a client these files. Issues a certificate that is missing.
async fn certificate_variables(
    lab: &Context,
    LabCertificates { has_ca, name }: LabCertificates,
) -> Result<Vec<(String, String)>, String> {
    let Some(certificates) = lab.parts.certificates.clone() else { return Ok(Vec::new()) };
    let has_own = name.is_some();
    let issue = move || certificates.issue_to_user(name.as_deref().unwrap_or(ROOT));
    let files = run_blocking(issue).await.map_err(|error| with_causes(&error))?;
    let all = files.variables().into_iter().zip([has_ca, has_own, has_own]);
    let wanted = all.filter(|(_, is_wanted)| *is_wanted);
    Ok(wanted.map(|((name, path), _)| (name.to_owned(), path.display().to_string())).collect())
}

/// Returns the end of a member's output. Blocks.
fn last_lines(id: CommandId, path: &Path) -> TerminalOutput {
    match std::fs::read(path) {
        Ok(bytes) => {
            let out = String::from_utf8_lossy(&bytes[bytes.len().saturating_sub(OUTPUT_BYTES)..])
                .into_owned();
            TerminalOutput { id, out, errors: String::new(), code: 0 }
        }
        Err(error) => {
            let errors = format!("the lab has no output of this member: {error}\n");
            TerminalOutput { id, out: String::new(), errors, code: 1 }
        }
    }
}

/// Returns the running members with their data directories.
fn dirs_in_use(lab: &Context) -> Vec<(MemberNo, PathBuf)> {
    lab.running_members().into_iter().map(|member| (member, lab.parts.data_dir(member))).collect()
}
