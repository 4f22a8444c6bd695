//! Notices that a cluster has begun again on empty disks. It keeps its id, and its revisions can
//! pass the old ones before a client gets an answer. So only the members' own reports show it.

use std::collections::BTreeSet;

use lab_protocol::node_protocol::{Index, TraceEvent};
use lab_protocol::{Event, MemberNo, Numbered, Process};

/// The starts of members since the last moment at which none of them ran.
#[derive(Clone, Debug, Default)]
pub(super) struct EmptyStart {
    running: BTreeSet<MemberNo>,
    /// The event of the first of these starts.
    began: u64,
    /// Members that have reported an empty log at a start.
    empty: BTreeSet<MemberNo>,
    /// Whether a member has reported a start with entries.
    has_old_log: bool,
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
            Event::Trace { member, traced } => match traced.event {
                TraceEvent::Started { last: Index(0), applied: Index(0), .. } => {
                    self.empty.insert(*member);
                }
                TraceEvent::Started { .. } => self.has_old_log = true,
                _ => {}
            },
            _ => {}
        }
    }

    /// The event with which the running members began, if all of them had empty logs. Real etcd does
    /// not report its log at a start.
    pub(super) fn began(&self) -> Option<u64> {
        let are_all_empty = !self.empty.is_empty() && self.running.is_subset(&self.empty);
        (are_all_empty && !self.has_old_log).then_some(self.began)
    }
}
