//! Notices that a cluster has begun again on empty disks. It keeps its id, and its revisions can
//! pass the old ones before a client gets an answer. So only the reports of the starts show it.

use std::collections::BTreeSet;

use lab_protocol::node_protocol::{Index, TraceEvent};
use lab_protocol::{Event, MemberNo, Numbered, Process, WorkdirEvent};

/// The starts of members since the last moment at which none of them ran.
#[derive(Clone, Debug, Default)]
pub(super) struct EmptyStart {
    running: BTreeSet<MemberNo>,
    /// The event of the first of these starts.
    began: u64,
    /// Members that have started without data.
    empty: BTreeSet<MemberNo>,
    /// Whether a member has started with data.
    has_old_data: bool,
}

impl EmptyStart {
    pub(super) fn observe(&mut self, numbered: &Numbered) {
        match &numbered.event {
            Event::RunStarted { .. } => *self = Self::default(),
            Event::Process { member, process: Process::Up { .. } } => {
                if self.running.is_empty() {
                    *self = Self { began: numbered.seq, ..Self::default() };
                }
                self.running.insert(*member);
            }
            Event::Process { member, process: Process::Down { .. } } => {
                self.running.remove(member);
            }
            Event::Trace { member, traced } => {
                if let TraceEvent::Started { last, applied, .. } = traced.event {
                    self.note_start(*member, last > Index(0) || applied > Index(0));
                }
            }
            &Event::Workdir(WorkdirEvent::StartedEtcd { member, has_data }) => {
                self.note_start(member, has_data);
            }
            // A restored `raft-node` has an empty log too.
            Event::Restored { .. } => self.has_old_data = true,
            _ => {}
        }
    }

    fn note_start(&mut self, member: MemberNo, has_data: bool) {
        if has_data {
            self.has_old_data = true;
        } else {
            self.empty.insert(member);
        }
    }

    /// The event with which the running members began, if none of them had data.
    pub(super) fn began(&self) -> Option<u64> {
        let are_all_empty = !self.empty.is_empty() && self.running.is_subset(&self.empty);
        (are_all_empty && !self.has_old_data).then_some(self.began)
    }
}
