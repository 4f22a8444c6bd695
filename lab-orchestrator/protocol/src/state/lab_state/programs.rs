//! The programs of a scenario and the named clients, with their newest lines and calls.

use std::collections::VecDeque;

use crate::{Call, CallEvent, Ended, Fault, MemberNo, Process, ProgramEvent, TxnOp};
use serde::{Deserialize, Serialize};

/// Number of lines that are kept of each copy, and their length in characters.
const MAX_LINES: usize = 6;
const MAX_LINE_CHARS: usize = 300;

/// One copy of a program.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProgramState {
    /// Its number.
    pub copy: MemberNo,
    /// Name of the program.
    pub name: String,
    /// Its process.
    pub process: Process,
    /// Its newest lines, oldest first.
    pub lines: VecDeque<String>,
    /// Its calls.
    pub calls: NewestCalls,
    /// False for a named client, whose process belongs to the user's own test.
    pub has_process: bool,
}

/// The newest calls of a copy, by kind.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewestCalls {
    /// Number of all its requests and watches.
    pub count: u64,
    /// The lease that it has last renewed, or attached to a key.
    pub lease: Option<i64>,
    /// The keys and the start revision of its last watch; 0 for a watch from now.
    pub watch: Option<(String, i64)>,
    /// Its last write, as `key=value`.
    pub write: Option<String>,
    /// Whether the last fault for a call has hit one.
    pub is_hit: bool,
}

impl NewestCalls {
    fn observe(&mut self, event: &CallEvent) {
        self.is_hit |= matches!(event, CallEvent::Hit { .. });
        let (call, watch) = match event {
            CallEvent::Invoked { call, .. } => (call.as_ref(), None),
            CallEvent::WatchOpened { request, .. } => (None, Some(request)),
            _ => return,
        };
        self.count += 1;
        if let Some(request) = watch {
            self.watch = Some((shorten(&request.keys.to_string()), request.start_revision));
        }
        match call {
            Some(Call::LeaseKeepAlive { lease }) => self.lease = Some(*lease),
            Some(Call::Txn { then, .. }) => {
                for operation in then {
                    let TxnOp::Put { key, value, lease } = operation else { continue };
                    self.write = Some(shorten(&format!("{key}={value}")));
                    self.lease = Some(*lease).filter(|lease| *lease != 0).or(self.lease);
                }
            }
            _ => {}
        }
    }
}

fn shorten(text: &str) -> String {
    text.chars().take(MAX_LINE_CHARS).collect()
}

impl ProgramState {
    pub(super) fn observe(all: &mut Vec<Self>, copy: MemberNo, event: &ProgramEvent) {
        match (event, all.iter_mut().find(|it| it.copy == copy)) {
            (ProgramEvent::Planned(name) | ProgramEvent::ClientAdded(name), None) => {
                let (name, process) = (name.clone(), Process::Planned);
                all.push(Self {
                    copy,
                    name,
                    process,
                    lines: VecDeque::new(),
                    calls: NewestCalls::default(),
                    has_process: matches!(event, ProgramEvent::Planned(_)),
                });
            }
            (ProgramEvent::Process(process), Some(known)) => known.process = process.clone(),
            (ProgramEvent::Line(text), Some(known)) => {
                if known.lines.len() == MAX_LINES {
                    known.lines.pop_front();
                }
                known.lines.push_back(shorten(text));
            }
            (ProgramEvent::Calls(event), Some(known)) => known.calls.observe(event),
            (
                ProgramEvent::Planned(_)
                | ProgramEvent::ClientAdded(_)
                | ProgramEvent::OutputCut
                | ProgramEvent::Configured(_)
                | ProgramEvent::Checked { .. }
                | ProgramEvent::Declared(_)
                | ProgramEvent::CheckSettled { .. }
                | ProgramEvent::AlwaysChecked { .. },
                Some(_),
            )
            | (_, None) => {}
        }
    }

    /// Notes the beginning of a fault.
    pub(super) fn observe_fault(all: &mut [Self], fault: Fault) {
        for program in all {
            program.calls.is_hit &= !program.is_aimed_at(fault);
        }
    }

    /// Whether this is a fault for a call of this copy.
    pub(super) fn is_aimed_at(&self, fault: Fault) -> bool {
        matches!(fault, Fault::Call { copy, .. } if copy == self.copy)
    }

    /// Describes the process of a copy in a sentence.
    pub fn describe(copy: MemberNo, process: &Process) -> String {
        match process {
            Process::Planned => format!("Program {copy} has not started."),
            Process::Up { .. } => format!("Program {copy} runs."),
            Process::Paused { .. } => format!("Program {copy} is paused."),
            Process::Down { ended: Ended::Exit { code }, asked: false, .. } => {
                format!("Program {copy} ended by itself, code {code}.")
            }
            Process::Down { .. } => format!("Program {copy} is down."),
        }
    }
}
