//! The content of the members' logs, and the keys that follow from it.
//!
//! A member describes each entry that it appends, such as `put x=1`. It does not report its keys.
//! They are the result of the puts up to its applied index, as far as all these entries are known.

use std::collections::VecDeque;

use lab_protocol::state::{LabState, MemberState, puzzle::PieceLook, subjects::WORKLOAD_PREFIX};
use node_protocol::telemetry::{EntryBrief, TermRun};
use node_protocol::{EntryContent, Index, Status, Term};

/// Returns the text in an entry's box.
pub fn label(content: EntryContent<'_>) -> &str {
    match content {
        EntryContent::Put(text) => text,
        EntryContent::Restriction(text) | EntryContent::Other(text) => {
            text.split(' ').next().unwrap_or(text)
        }
        EntryContent::Empty => "new term",
        EntryContent::Name => "address",
        EntryContent::Members => "members",
    }
}

/// Returns the last status of a member that still has its log.
pub fn status(member: &MemberState) -> Option<&Status> {
    member.status.as_ref().filter(|_| !member.has_lost_disk)
}

/// Adds the entries that a member has reported since its status.
pub fn add_newer_entries(status: &mut Status, briefs: &VecDeque<EntryBrief>) {
    let last = status.persisted;
    briefs.iter().filter(|brief| brief.index > last).for_each(|brief| append(status, brief));
}

/// Adds an entry that is on the member's disk.
pub fn append(status: &mut Status, entry: &EntryBrief) {
    begin_term(status, entry.index, entry.term);
    status.last = status.last.max(entry.index);
    status.persisted = status.persisted.max(entry.index);
}

/// Records the first entry of a term, unless the log has that term already.
pub fn begin_term(status: &mut Status, first: Index, term: Term) {
    if status.terms.last().is_none_or(|run| run.term < term) {
        status.terms.push(TermRun { first, term });
    }
}

/// Returns the number of voters, as a member has reported it or else as the lab knows it.
pub fn voters_of(state: &LabState, status: Option<&Status>) -> usize {
    let reported = status.map(|status| status.voters.len()).filter(|count| *count > 0);
    reported.unwrap_or_else(|| lab_protocol::state::quorum::voters(state).1)
}

/// Returns the term of an entry, as the member reported it.
pub fn term_at(status: &Status, index: u64) -> u64 {
    let run = status.terms.iter().rev().find(|run| run.first <= Index(index));
    run.map_or(status.term.0, |run| run.term.0)
}

/// Returns the state of an entry as its member knows it, and the same in words.
pub fn entry_state(status: &Status, index: u64) -> (PieceLook, &'static str) {
    match index {
        _ if index < status.first.0 => (PieceLook::Compacted, "in a snapshot"),
        _ if index > status.persisted.0 => (PieceLook::Unsynced, "only in memory"),
        _ if index > status.commit.0 => (PieceLook::Stored, "on disk, not committed"),
        _ => (PieceLook::Committed, "on disk and committed"),
    }
}

/// Returns the first index at which two logs have entries of different terms.
pub fn first_conflict(one: &Status, other: &Status) -> Option<u64> {
    let known_from = one.terms.first()?.first.max(other.terms.first()?.first);
    let starts = one.terms.iter().chain(&other.terms).map(|run| run.first);
    let common = starts.filter(|start| (known_from..=one.last.min(other.last)).contains(start));
    common.map(|start| start.0).filter(|at| term_at(one, *at) != term_at(other, *at)).min()
}

/// Returns the content of a member's entry. Any member of its cluster can have described it,
/// because entries with the same index and term are equal.
pub fn content<'a>(
    state: &'a LabState,
    member: &MemberState,
    index: u64,
) -> Option<EntryContent<'a>> {
    let status = status(member)?;
    let own = member.briefs.iter().find(|brief| brief.index.0 == index && index > status.last.0);
    let term = own.map_or_else(|| term_at(status, index), |brief| brief.term.0);
    let cluster = |member: &MemberState| member.id.map(|(_, cluster)| cluster);
    let peers = state.members.values().filter(|other| cluster(other) == cluster(member));
    let mut briefs = peers.flat_map(|peer| &peer.briefs);
    let brief = briefs.find(|brief| (brief.index.0, brief.term.0) == (index, term))?;
    Some(EntryContent::parse(&brief.text))
}

/// Returns the index of the first single put, and the first index to show if `count` entries fit. The
/// entries before that put only set the cluster up.
pub fn first_indexes(state: &LabState, count: u64) -> (u64, u64) {
    let statuses = state.members.values().filter_map(status);
    let newest = statuses.map(|status| status.last.0).max().unwrap_or(0);
    let briefs = state.members.values().flat_map(|member| &member.briefs);
    let puts = briefs.filter(|brief| match EntryContent::parse(&brief.text) {
        EntryContent::Put(key) => !key.starts_with(WORKLOAD_PREFIX),
        _ => false,
    });
    let first_put = puts.map(|brief| brief.index.0).min().unwrap_or(newest + 1);
    (first_put, first_put.max((newest + 1).saturating_sub(count)))
}

/// Returns the known keys of a member with their values, such as `x=1`, the newest first. The
/// search ends at an entry that could have changed any key.
pub fn keys<'a>(state: &'a LabState, member: &MemberState) -> Vec<&'a str> {
    let key = |put: &'a str| put.split('=').next();
    let mut puts: Vec<&str> = Vec::new();
    for index in (1..=status(member).map_or(0, |status| status.applied.0)).rev() {
        match content(state, member, index) {
            Some(EntryContent::Put(put)) if puts.iter().all(|newer| key(newer) != key(put)) => {
                puts.push(put);
            }
            // A put fails during an alarm, or without the right to it.
            Some(EntryContent::Restriction(_)) => return Vec::new(),
            Some(EntryContent::Other(_)) | None => break,
            Some(
                EntryContent::Put(_)
                | EntryContent::Empty
                | EntryContent::Name
                | EntryContent::Members,
            ) => {}
        }
    }
    puts.retain(|put| put.contains('='));
    puts
}

#[cfg(test)]
mod tests {
    use lab_protocol::MemberNo;

    use super::*;
    use crate::model::fixtures::planned;

    #[test]
    fn only_keys_that_follow_from_the_applied_entries_are_known() {
        for (log, applied, expected) in [
            ("put x=1,put y=1,,put x=2,put x=3", 4, "x=2 y=1"),
            ("put x=1,put y=1,put x", 3, "y=1"),
            ("put x=1,delete x,put y=1", 3, "y=1"),
            ("alarm activate,put y=1", 2, ""),
            ("put x=1", 2, ""),
        ] {
            let mut state = planned(1);
            let member = state.members.get_mut(&MemberNo(1)).expect("a member");
            member.status = Some(Status { applied: Index(applied), ..Status::default_at(0) });
            member.briefs.extend((1..).zip(log.split(',')).map(|(index, text)| EntryBrief {
                index: Index(index),
                term: Term(0),
                text: text.into(),
            }));
            assert_eq!(keys(&state, &state.members[&MemberNo(1)]).join(" "), expected, "{log}");
        }
    }
}
