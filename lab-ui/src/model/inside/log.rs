//! The whole log of a member, and a leader's knowledge of its followers.

use lab_protocol::state::puzzle::PieceLook;
use lab_protocol::state::{LabState, MemberState};
use lab_protocol::{MemberNo, Process};
use node_protocol::telemetry::{Progress, ProgressState};
use node_protocol::{EntryContent, Role, Status};

use crate::model::logs;

/// Number of the newest entries that have a row each.
const SINGLE_ENTRIES: u64 = 6;

/// The inside of a member.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MemberLog {
    /// Its term, its vote and its indexes: name and value.
    pub facts: Vec<(&'static str, String)>,
    /// All entries, oldest first.
    pub rows: Vec<LogRow>,
    /// The followers, if it leads.
    pub followers: Vec<FollowerRow>,
    /// A sentence about the things that are not known; empty if all are.
    pub remark: &'static str,
}

/// Entries that follow each other, and have one term and one state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogRow {
    /// The first index.
    pub first: u64,
    /// The last index.
    pub last: u64,
    /// Their term, if the member reports it.
    pub term: Option<u64>,
    /// The command of a single entry; empty if it is not known.
    pub content: String,
    /// Their state.
    pub look: PieceLook,
    /// The same in words.
    pub state: &'static str,
}

/// A leader's knowledge of one follower.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FollowerRow {
    /// The follower.
    pub member: MemberNo,
    /// The index that the leader sends next.
    pub next: u64,
    /// The highest index that the follower has confirmed.
    pub matched: u64,
    /// How the leader sends to it.
    pub state: &'static str,
}

impl MemberLog {
    pub(super) fn of(state: &LabState, member: &MemberState) -> Self {
        let Some(status) = logs::status(member) else {
            return Self {
                remark: "It has no log: it has not run on this disk.",
                ..Self::default()
            };
        };
        let runs = matches!(member.process, Process::Up { .. });
        let has_terms = !status.terms.is_empty();
        let mut facts = vec![("Term", status.term.to_string())];
        if has_terms {
            let vote = status.vote.and_then(|id| state.member_of(id));
            facts.push(("Vote", vote.map_or("none in this term".into(), |to| format!("for {to}"))));
        }
        facts.push(("Committed up to", status.commit.to_string()));
        facts.push(("Applied up to", status.applied.to_string()));
        let leads = runs && status.role == Role::Leader;
        let followers =
            status.progress.iter().filter(|it| leads && Some(it.member) != status.leader);
        Self {
            facts,
            rows: rows(state, member, status),
            followers: followers.filter_map(|progress| follower(state, progress)).collect(),
            remark: match (runs, has_terms) {
                (false, _) => "It does not run, so this is its last report.",
                (true, false) => "It reports neither the terms of its entries nor its followers.",
                (true, true) => "",
            },
        }
    }
}

/// Cuts a log wherever the term or the state changes, and before each of the newest entries.
fn rows(state: &LabState, member: &MemberState, status: &Status) -> Vec<LogRow> {
    let end = status.last.0 + 1;
    let singles = end.saturating_sub(SINGLE_ENTRIES).max(status.first.0)..end;
    let mut starts = vec![1, status.first.0, status.commit.0 + 1, status.persisted.0 + 1, end];
    starts.extend(status.terms.iter().map(|run| run.first.0).filter(|at| *at > status.first.0));
    starts.extend(singles.filter(|_| !status.terms.is_empty()));
    starts.retain(|start| (1..=end).contains(start));
    starts.sort_unstable();
    starts.dedup();
    let row = |pair: &[u64]| {
        let (first, last) = (pair[0], pair[1] - 1);
        let (look, state_in_words) = logs::entry_state(status, first);
        let is_in_log = look != PieceLook::Compacted;
        let has_term = is_in_log && status.terms.first().is_some_and(|run| run.first.0 <= first);
        let content = logs::content(state, member, first).filter(|_| is_in_log && first == last);
        let content = content.map_or("", |content| match content {
            EntryContent::Restriction(text) | EntryContent::Other(text) => text,
            other => logs::label(other),
        });
        let term = has_term.then(|| logs::term_at(status, first));
        LogRow { first, last, term, content: content.to_owned(), look, state: state_in_words }
    };
    starts.windows(2).map(row).collect()
}

fn follower(state: &LabState, progress: &Progress) -> Option<FollowerRow> {
    Some(FollowerRow {
        member: state.member_of(progress.member)?,
        next: progress.next.0,
        matched: progress.matched.0,
        state: match progress.state {
            ProgressState::Probe => "searches where the logs match",
            ProgressState::Replicate => "sends each new entry",
            ProgressState::Snapshot => "sends a snapshot",
        },
    })
}
