//! The terminal of a simulated lab.
//!
//! ```text
//!   line ─► terminal ─────┬─► built-in ──────────────► SimulatedFiles
//!                         ├─► raft-ctl ──────────────► SimulatedMachine ─► a member's Service
//!                         └─► raft-node ─► flags ────► World::launch
//! ```
//!
//! `raft-ctl` also runs the lines for `etcdctl` and `etcdutl`: it has their commands and output.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use lab_core::decide;
use lab_core::terminal::{
    MAX_LINES, OUTPUT_BYTES, RestoreLine, SnapshotList, TOOL_DEADLINE, Typed, Variables, Workdir,
    added_id, check_line_before, interrupted, timed_out,
};
use lab_protocol::{CommandId, Event, MemberNo, TerminalOutput};
use node_ctl::{CommandOutput, EmbeddedCommand, Machine as _};

use super::{
    ANSWER_MICROS, Done, MAX_MEMBERS, SimulatedLab, SimulationError, Timer, index_of, not_simulated,
};
use crate::addresses::addresses;
use crate::files::WORKDIR;

/// Time between two polls of the running tools.
const POLL_MICROS: u64 = 2_000;

/// The state of the terminal.
#[derive(Default)]
pub(super) struct Terminal {
    /// The running tools, each with its deadline.
    tools: Vec<(CommandId, EmbeddedCommand, Duration)>,
    /// Those of the tools that restore a data directory.
    restores: BTreeMap<CommandId, RestoreLine>,
    /// Whether a [`Timer::PollTools`] runs.
    is_poll_due: bool,
    /// The id that the last `member add` printed.
    added_id: Option<String>,
    /// The variables that the user has set.
    exported: BTreeMap<String, String>,
    snapshots: SnapshotList,
    pub(super) logs: super::logs::MemberLogs,
}

impl SimulatedLab {
    /// Runs one line.
    pub(super) fn run_line(&mut self, id: CommandId, line: &str) -> Result<Done, SimulationError> {
        if self.terminal.tools.len() >= MAX_LINES {
            return Err(format!("{MAX_LINES} lines are in progress already; wait for one").into());
        }
        check_line_before(&self.state.terminal, id)?;
        let workdir = self.workdir();
        match lab_core::terminal::read(line, &self.variables(), &workdir)? {
            None => {}
            Some(Typed::Node(node)) => self.start_typed_member(id, node)?,
            Some(Typed::Process(command)) => {
                // A command for the process of one member has one effect.
                if let Some(effect) = decide(&self.state, &command)?.pop() {
                    return self.perform(id, effect);
                }
            }
            Some(Typed::Print(out)) => {
                self.show_output(TerminalOutput { id, out, errors: String::new(), code: 0 });
            }
            Some(Typed::Logs(member)) => {
                let out = self.terminal.logs.of(member);
                self.show_output(TerminalOutput { id, out, errors: String::new(), code: 0 });
            }
            Some(Typed::Kubectl(_)) => {
                return Err(lab_core::terminal::NO_KUBERNETES.to_owned().into());
            }
            Some(Typed::Export(exported)) => self.terminal.exported = exported,
            Some(Typed::Builtin(builtin)) => {
                builtin.check_not_in_use(&workdir, &self.dirs_in_use())?;
                self.show_output(builtin.output(id, &workdir));
            }
            Some(Typed::Tool { tool, words, variables, certificates: _ }) => {
                let words = tool.words_for_raft_ctl(words);
                let command = EmbeddedCommand::new(self.world.machine.clone(), &words, &variables)
                    .map_err(|name| not_simulated(&format!("`{} {name}`", tool.program())))?;
                self.terminal
                    .restores
                    .extend(RestoreLine::parse(&words, &workdir).map(|it| (id, it)));
                self.terminal.tools.push((id, command, self.world.machine.now() + TOOL_DEADLINE));
                self.watch_other_clients();
                self.poll_tools_soon();
                return Ok(Done::Later);
            }
        }
        Ok(Done::Now)
    }

    pub(super) fn poll_tools_soon(&mut self) {
        if !std::mem::replace(&mut self.terminal.is_poll_due, true) {
            self.start_timer(self.now_micros() + POLL_MICROS, Timer::PollTools);
        }
    }

    /// Polls the terminal's running tools and the download of a backup.
    pub(super) fn poll_tools(&mut self) {
        self.terminal.is_poll_due = false;
        for (id, mut command, deadline) in std::mem::take(&mut self.terminal.tools) {
            let output = match (&mut command).now_or_never() {
                Some(CommandOutput { out, errors, code }) => TerminalOutput {
                    id,
                    out: shown(&out),
                    errors: shown(&errors),
                    code: code.into(),
                },
                None if self.world.machine.now() >= deadline => timed_out(id),
                None => {
                    self.terminal.tools.push((id, command, deadline));
                    self.poll_tools_soon();
                    continue;
                }
            };
            self.end_tool(output);
        }
        self.poll_backup();
        self.world.serve_tools();
    }

    /// Ends the running tools.
    pub(super) fn interrupt_tools(&mut self) {
        for (id, ..) in std::mem::take(&mut self.terminal.tools) {
            self.end_tool(interrupted(id));
        }
    }

    fn end_tool(&mut self, output: TerminalOutput) {
        let id = output.id;
        let restored = self.terminal.restores.remove(&id).map(|line| line.ended(output.code));
        self.show_output(output);
        restored.into_iter().for_each(|event| self.append(event));
        self.start_timer(self.now_micros() + ANSWER_MICROS, Timer::EndEffect(id, Ok(())));
    }

    fn show_output(&mut self, output: TerminalOutput) {
        if let Some(added) = added_id(&output.out) {
            self.terminal.added_id = Some(added.to_owned());
        }
        let output = lab_core::terminal::filtered(output, &self.state.terminal, &self.variables());
        self.append(Event::Said(Box::new(output)));
        self.scan_workdir();
    }

    /// Reports the database files in the working directory, if they have changed.
    pub(super) fn scan_workdir(&mut self) {
        let found = self.terminal.snapshots.scan(&self.workdir());
        found.events_since(&self.terminal.snapshots).into_iter().for_each(|it| self.append(it));
        self.terminal.snapshots = found;
    }

    /// Flips one bit of a file in the working directory.
    pub(super) fn damage_snapshot(&mut self, name: &str) -> Result<(), String> {
        let (name, seed) = (self.variables().expand(name)?, self.settings.seed);
        self.append(lab_core::terminal::damage_snapshot(
            &self.workdir(),
            &name,
            &self.dirs_in_use(),
            seed,
        )?);
        self.scan_workdir();
        Ok(())
    }

    pub(super) fn workdir(&self) -> Workdir {
        Workdir::new(Arc::new(self.world.machine.files.clone()), WORKDIR.into())
    }

    pub(super) fn variables(&self) -> Variables {
        let all = (1..=MAX_MEMBERS).map(MemberNo).map(addresses);
        let mut variables = Variables::of_addresses(all, self.settings.members, self.world.token());
        let plans: Vec<_> = self.state.members.values().map(|member| member.plan.clone()).collect();
        let running: Vec<_> = self.running_members().collect();
        variables.add_state(&self.state, &plans, &running, self.terminal.added_id.as_deref());
        variables.exported.clone_from(&self.terminal.exported);
        variables
    }

    fn running_members(&self) -> impl Iterator<Item = MemberNo> {
        self.state.members.keys().copied().filter(|member| self.world.is_up(index_of(*member)))
    }

    pub(super) fn dirs_in_use(&self) -> Vec<(MemberNo, PathBuf)> {
        self.running_members().map(|member| (member, self.data_dir(member))).collect()
    }
}

/// Returns the last [`OUTPUT_BYTES`] as text.
fn shown(output: &[u8]) -> String {
    String::from_utf8_lossy(&output[output.len().saturating_sub(OUTPUT_BYTES)..]).into_owned()
}
