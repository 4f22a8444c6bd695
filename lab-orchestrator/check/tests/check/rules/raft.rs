//! Histories of elections and logs.

use std::collections::BTreeMap;

use lab_check::{
    Converged, ElectionSafety, LeaderAppendOnly, LeaderCompleteness, LogMatching, NoTermChange,
    StateMachineSafety,
};
use lab_protocol::node_protocol::telemetry::{TermRun, Traced};
use lab_protocol::node_protocol::{Index, Role, Status, Term, TraceEvent};
use lab_protocol::{Command, Event, MemberNo, Numbered, Process};

use super::lab::Lab;
use super::{insert, judge_all};

/// A run with crashes, pauses, cut links and leadership transfers. At the end, all members run and
/// have converged.
pub(crate) fn faulty(seed: u64) -> Lab {
    let mut lab = Lab::new(seed, [3, 5][usize::from(seed.is_multiple_of(4))]);
    for _ in 0..2 + lab.random.below(2) {
        let all: Vec<u8> = lab.members.keys().copied().collect();
        let number = match (lab.leader(), lab.random.below(2)) {
            (Some(leader), 0) => leader,
            _ => all[lab.random.below(all.len())],
        };
        match lab.random.below(5) {
            0 | 1 if lab.members[&number].runs() => lab.crash(number),
            2 if lab.members[&number].runs() => lab.pause_process(number),
            3 => lab.cut_off(&[number]),
            _ => _ = lab.transfer(),
        }
        let heartbeats = 3 + lab.random.below(35);
        lab.run(heartbeats);
        if lab.random.below(2) == 0 {
            lab.undo_faults();
            lab.run(12);
        }
    }
    lab.undo_faults();
    lab.converge();
    lab
}

#[test]
fn two_leaders_in_one_term_are_found() {
    judge_all(ElectionSafety::default, |seed, plant| {
        let lab = faulty(seed);
        let mut events = lab.journal();
        if plant {
            let elected = |event: &Event| match event {
                Event::Trace { member, traced } => match traced.event {
                    TraceEvent::Became { role: Role::Leader, term, .. } => Some((*member, term)),
                    _ => None,
                },
                _ => None,
            };
            let (position, (member, term)) = events
                .iter()
                .enumerate()
                .rev()
                .find_map(|(position, numbered)| Some((position, elected(&numbered.event)?)))?;
            let other = MemberNo(1 + member.0 % 3);
            let why = String::new();
            let event = TraceEvent::Became { role: Role::Leader, term, why };
            let traced = Traced { seq: 1, at_micros: events[position].at_micros, event };
            insert(&mut events, position, Event::Trace { member: other, traced });
        }
        Some(events)
    });
}

/// The positions of the batches that a leader appended, with the leader and the last index.
fn appended_by_leaders(events: &[Numbered]) -> Vec<(usize, MemberNo, Index)> {
    let mut leads: BTreeMap<MemberNo, bool> = BTreeMap::new();
    let mut positions = Vec::new();
    for (position, numbered) in events.iter().enumerate() {
        match &numbered.event {
            Event::Process { member, process: Process::Down { .. } } => _ = leads.remove(member),
            Event::Trace { member, traced } => match &traced.event {
                TraceEvent::Started { .. } => _ = leads.remove(member),
                TraceEvent::Became { role, .. } => {
                    leads.insert(*member, *role == Role::Leader);
                }
                TraceEvent::Appended { entries } if leads.get(member) == Some(&true) => {
                    let last = entries.last().expect("a batch has entries").index;
                    positions.push((position, *member, last));
                }
                _ => {}
            },
            _ => {}
        }
    }
    positions
}

#[test]
fn leaders_that_change_their_log_are_found() {
    judge_all(LeaderAppendOnly::default, |seed, plant| {
        let mut lab = faulty(seed);
        let mut events = lab.journal();
        let positions = appended_by_leaders(&events);
        if plant {
            let chosen = lab.random.below(positions.len().max(1));
            let (position, member, last) = *positions.get(chosen)?;
            let event = match seed.is_multiple_of(2) {
                true => TraceEvent::Truncated { from: last, old_last: last, old_term: Term(1) },
                false => match &events[position].event {
                    Event::Trace { traced, .. } => traced.event.clone(),
                    _ => return None,
                },
            };
            let traced = Traced { seq: 1, at_micros: events[position].at_micros, event };
            insert(&mut events, position, Event::Trace { member, traced });
        }
        (!positions.is_empty()).then_some(events)
    });
}

#[test]
fn logs_that_do_not_match_are_found() {
    judge_all(LogMatching::default, |seed, plant| {
        let mut events = faulty(seed).journal();
        // The members that reported each entry.
        let mut reports: BTreeMap<(Index, Term), Vec<MemberNo>> = BTreeMap::new();
        for numbered in &events {
            each_fingerprint(&numbered.event, |member, index, term| {
                reports.entry((index, term)).or_default().push(member);
            });
        }
        let is_shared = |members: &[MemberNo]| members.iter().any(|member| *member != members[0]);
        let (entry, members) = reports.iter().rev().find(|(_, members)| is_shared(members))?;
        if plant {
            for numbered in &mut events {
                let Event::Trace { member, traced } = &mut numbered.event else { continue };
                let TraceEvent::Fingerprints { first, entries } = &mut traced.event else {
                    continue;
                };
                let offset = entry.0.0.checked_sub(first.0);
                let position = offset.and_then(|offset| usize::try_from(offset).ok());
                let print = position.and_then(|position| entries.get_mut(position));
                if let Some(print) = print.filter(|print| print.term == entry.1)
                    && *member == members[0]
                {
                    print.crc += 1000;
                }
            }
        }
        Some(events)
    });
}

fn each_fingerprint(event: &Event, mut see: impl FnMut(MemberNo, Index, Term)) {
    if let Event::Trace { member, traced } = event
        && let TraceEvent::Fingerprints { first, entries } = &traced.event
    {
        for (index, print) in (first.0..).zip(entries) {
            see(*member, Index(index), print.term);
        }
    }
}

/// All statuses, with their positions.
pub(crate) fn statuses(
    events: &mut [Numbered],
) -> impl Iterator<Item = (usize, MemberNo, &mut Status)> {
    events.iter_mut().enumerate().filter_map(|(position, numbered)| match &mut numbered.event {
        Event::Status { member, status } => Some((position, *member, status.as_mut())),
        _ => None,
    })
}

#[test]
fn leaders_without_a_committed_entry_are_found() {
    judge_all(LeaderCompleteness::default, |seed, plant| {
        let mut events = faulty(seed).journal();
        let mut committed: BTreeMap<Term, Index> = BTreeMap::new();
        let mut leaders = Vec::new();
        let mut found = None;
        for (position, _, status) in statuses(&mut events) {
            if status.role == Role::Leader && !leaders.contains(&status.term) {
                leaders.push(status.term);
                let earlier = committed.range(..status.term).map(|(_, index)| *index).max();
                found = earlier.map(|index| (position, index)).or(found);
            }
            let known = committed.entry(status.term).or_default();
            *known = status.commit.max(*known);
        }
        let (at, index) = found?;
        if plant {
            let (_, _, status) = statuses(&mut events).find(|(position, ..)| *position == at)?;
            status.last = Index(index.0 - 1);
            status.terms.retain(|run| run.first < index);
            (status.commit, status.applied) = (status.last, status.last);
        }
        Some(events)
    });
}

#[test]
fn members_that_apply_different_entries_are_found() {
    judge_all(StateMachineSafety::default, |seed, plant| {
        let mut events = faulty(seed).journal();
        if plant {
            // Choose a status that reports a newly applied entry. At the end, all members have
            // applied this entry.
            let mut applied: BTreeMap<MemberNo, Index> = BTreeMap::new();
            let mut positions = Vec::new();
            for (position, member, status) in statuses(&mut events) {
                let before = applied.insert(member, status.applied);
                if before.is_some_and(|before| before < status.applied) {
                    positions.push(position);
                }
            }
            let at = *positions.get(positions.len() / 2)?;
            let (_, _, status) = statuses(&mut events).find(|(position, ..)| *position == at)?;
            if seed.is_multiple_of(2) {
                status.applied = Index(status.commit.0 + 1);
            } else {
                status.terms.retain(|run| run.first < status.applied);
                status.terms.push(TermRun { first: status.applied, term: Term(99) });
            }
        }
        Some(events)
    });
}

#[test]
fn needless_elections_are_found() {
    judge_all(NoTermChange::default, |seed, plant| {
        let mut lab = Lab::new(seed, 5);
        if seed.is_multiple_of(3) {
            lab.transfer();
        }
        let leader = lab.leader()?;
        let follower = 1 + leader % 5;
        match lab.random.below(3) {
            0 => lab.crash(follower),
            1 => lab.pause_process(follower),
            _ => lab.cut_off(&[follower]),
        }
        let heartbeats = 1 + lab.random.below(30);
        lab.run(heartbeats);
        if plant {
            lab.transfer();
        }
        lab.undo_faults();
        lab.run(20);
        Some(lab.journal())
    });
}

#[test]
fn members_that_do_not_converge_are_found() {
    judge_all(Converged::default, |seed, plant| {
        let mut lab = Lab::new(seed, 3);
        match lab.random.below(3) {
            0 => lab.crash(2),
            1 => lab.pause_process(2),
            _ => lab.cut_off(&[2]),
        }
        lab.run(30);
        lab.undo_faults();
        lab.read_back();
        let mut events = lab.journal();
        if plant {
            let is_undo = |numbered: &Numbered| {
                matches!(numbered.event, Event::Asked { command: Command::UndoFaults, .. })
            };
            let healed = events.iter().rposition(is_undo)?;
            for (position, member, status) in statuses(&mut events) {
                if position > healed && member == MemberNo(2) {
                    status.applied = Index(status.applied.0 - 1);
                }
            }
        }
        Some(events)
    });
}
