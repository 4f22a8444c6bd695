//! The line of time of a record, in plain words.

use std::collections::BTreeMap;

use lab_check::RecoveryTime;
use lab_protocol::{Event, MemberNo, Numbered, Process};
use node_protocol::Role;

use super::player::Turn;

/// The same thing at several members within this time is one entry.
const TOGETHER_MICROS: u64 = 1_000_000;

/// Maximum number of entries about members. A member that fails again and again would have more.
const MAX_ENTRIES: usize = 200;

/// Returns what has happened, each with its time in microseconds of the run, in order.
pub(super) fn entries(
    events: &[Numbered],
    disaster: Option<(u64, &str)>,
    turn: &Turn,
    time: &RecoveryTime,
) -> Vec<(u64, String)> {
    let mut all = Vec::from_iter(disaster.map(|(at, text)| (at, format!("The disaster: {text}"))));
    all.extend(of_members(events));
    let outages = time.outages().iter();
    let starts = outages.clone().map(|outage| outage.from_micros).chain(time.open_outage());
    all.extend(starts.map(|at| (at, "Clients can no longer write".to_owned())));
    all.extend(outages.map(|outage| (outage.until_micros, "Clients write again".to_owned())));
    all.extend(turn.began_micros.map(|at| (at, "The runbook begins".to_owned())));
    let end = match turn.exit_code {
        Some(code) => format!("The runbook ends with {code}"),
        None => "The runbook is killed, because its time is over".to_owned(),
    };
    all.extend(turn.ended_micros.map(|at| (at, end)));
    all.extend(turn.checked.iter().map(|(at, text)| (*at, capitalized(text))));
    all.sort_by_key(|(at, _)| *at);
    all
}

fn of_members(events: &[Numbered]) -> Vec<(u64, String)> {
    let mut groups: Vec<(u64, Vec<MemberNo>, String)> = Vec::new();
    let mut is_leader = BTreeMap::new();
    for Numbered { at_micros, event, .. } in events {
        let (member, text) = match event {
            Event::Process { member, process } => {
                is_leader.remove(member);
                let Some(text) = describe(process) else { continue };
                (*member, text.to_owned())
            }
            Event::Restored { member, revision, .. } => {
                (*member, format!("restored from a snapshot with revision {revision}"))
            }
            Event::Status { member, status } => {
                let leads = status.role == Role::Leader;
                if is_leader.insert(*member, leads) == Some(true) || !leads {
                    continue;
                }
                (*member, "elected as the leader".to_owned())
            }
            _ => continue,
        };
        let mut recent =
            groups.iter_mut().rev().take_while(|(at, ..)| at + TOGETHER_MICROS > *at_micros);
        match recent.find(|(_, members, own)| *own == text && !members.contains(&member)) {
            Some((_, members, _)) => members.push(member),
            None => groups.push((*at_micros, vec![member], text)),
        }
    }
    let line = |(at, mut members, text): (u64, Vec<MemberNo>, String)| {
        members.sort_unstable();
        (
            at,
            format!(
                "{}: {text}",
                Vec::from_iter(members.iter().map(MemberNo::to_string)).join(", ")
            ),
        )
    };
    groups.into_iter().take(MAX_ENTRIES).map(line).collect()
}

fn describe(process: &Process) -> Option<&'static str> {
    match process {
        Process::Planned => None,
        Process::Up { .. } => Some("started"),
        Process::Paused { .. } => Some("paused"),
        Process::Down { wiped: true, .. } => Some("disk destroyed"),
        Process::Down { asked: true, .. } => Some("stopped"),
        Process::Down { .. } => Some("ended by itself"),
    }
}

/// Returns the text with a capital as its first letter.
pub(super) fn capitalized(text: &str) -> String {
    let mut letters = text.chars();
    letters.next().into_iter().flat_map(char::to_uppercase).chain(letters).collect()
}
