//! The ends of the logs that are left of a cluster, on one scale, as the members last reported them.

use lab_protocol::{MemberNo, Process};
use lab_state::{LabState, recovery::ClusterRecord};
use node_protocol::Status;

/// Number of entries that are shown before the lowest commit index.
const COMMON_ENTRIES: u64 = 10;

/// The log of a member that still has its disk.
#[derive(Clone, Debug, PartialEq)]
pub struct SurvivorLog {
    /// Number in the lab.
    pub no: MemberNo,
    /// The entries, oldest first.
    pub parts: Vec<LogPart>,
    /// The same as text.
    pub words: String,
    /// Whether no log is newer by the rule of Raft's elections.
    pub is_newest: bool,
}

/// Consecutive entries of one term.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogPart {
    /// Position on the scale.
    pub left_percent: u64,
    /// Length on the scale.
    pub width_percent: u64,
    /// Their term.
    pub term: u64,
    /// Whether the member knew them to be committed.
    pub is_committed: bool,
}

/// Returns the logs; none while a majority runs, or if the members do not report their logs.
pub fn logs(state: &LabState, cluster: &ClusterRecord) -> Vec<SurvivorLog> {
    let (mut left, mut running) = (Vec::new(), 0);
    for record in cluster.members.iter().filter(|record| !record.wiped) {
        let member = state.members.get(&record.no);
        let Some(member) = member.filter(|it| it.id == Some((record.id, cluster.cluster))) else {
            continue;
        };
        running += usize::from(matches!(member.process, Process::Up { .. }));
        left.extend(member.status.as_ref().and_then(|status| {
            let run = status.terms.iter().rfind(|run| run.first <= status.persisted)?;
            Some((record.no, status, (run.term.0, status.persisted.0)))
        }));
    }
    if running * 2 > state.current_members().count() {
        return Vec::new();
    }
    let newest = left.iter().map(|(.., end)| *end).max();
    let common = left.iter().map(|(_, status, _)| status.commit.0).min().unwrap_or(0);
    let highest = left.iter().map(|(.., (_, last))| *last).max().unwrap_or(0);
    let describe = |&(no, status, (term, last)): &(MemberNo, &Status, (u64, u64))| {
        let commit = status.commit.0;
        SurvivorLog {
            no,
            parts: parts(status, common.saturating_sub(COMMON_ENTRIES), highest),
            words: format!("last entry {last} of term {term}, committed up to {commit}"),
            is_newest: newest == Some((term, last)),
        }
    };
    left.iter().map(describe).collect()
}

/// Returns the parts of a log on the scale of the entries after `lowest` up to `highest`.
fn parts(status: &Status, lowest: u64, highest: u64) -> Vec<LogPart> {
    let percent = |index: u64| (index - lowest) * 100 / (highest - lowest);
    let (mut parts, mut end, commit) = (Vec::new(), status.persisted.0, status.commit.0);
    for run in status.terms.iter().rev() {
        let start = run.first.0.saturating_sub(1).max(lowest);
        for (from, to, is_committed) in
            [(start.max(commit), end, false), (start, end.min(commit), true)]
        {
            if from < to {
                let (left_percent, width_percent) = (percent(from), percent(to) - percent(from));
                parts.insert(
                    0,
                    LogPart { left_percent, width_percent, term: run.term.0, is_committed },
                );
            }
        }
        end = end.min(start);
    }
    parts
}
