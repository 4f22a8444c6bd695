//! The state that all parts of the loop use.

use lab_core::terminal::Workdir;
use lab_protocol::{MemberNo, Process};
use node_text::with_causes;

use super::Parts;
use super::journal::CommandJournal;
use super::processes::Processes;

/// The lab's parts, its journal, and its knowledge about the members' processes.
pub(super) struct Context {
    pub(super) parts: Parts,
    pub(super) journal: CommandJournal,
    pub(super) processes: Processes,
}

impl Context {
    /// Returns the working directory of the terminal; creates it if it is missing.
    pub(super) fn workdir(&self) -> Result<Workdir, String> {
        self.parts.directory.workdir().map(Workdir::real).map_err(|error| with_causes(&error))
    }

    /// Members whose process runs, is paused, or is about to run.
    pub(super) fn running_members(&self) -> Vec<MemberNo> {
        self.journal.with_state(|state| {
            state
                .members
                .iter()
                .filter(|(no, member)| match member.process {
                    Process::Up { .. } | Process::Paused { .. } => true,
                    Process::Planned | Process::Down { .. } => self.processes.starting.contains(no),
                })
                .map(|(&no, _)| no)
                .collect()
        })
    }

    /// Whether the member is one of the [`running_members`](Self::running_members).
    pub(super) fn is_running(&self, member: MemberNo) -> bool {
        self.running_members().contains(&member)
    }

    /// The member's process as the journal has it; `None` for an unknown member.
    pub(super) fn process(&self, member: MemberNo) -> Option<Process> {
        self.journal.with_state(|state| Some(state.members.get(&member)?.process.clone()))
    }
}
