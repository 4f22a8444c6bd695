//! The story's lines about injected faults, their end, and held messages.

use std::collections::BTreeSet;

use super::wording::{join_names, source_name};
use super::{Story, Tone};
use crate::state::LabState;
use crate::{
    ClockMove, Command, CommandSource, Damage, Event, Fault, Link, MemberFile, MemberNo, gather,
};

impl Story {
    /// Adds the line for an event about a fault.
    pub(super) fn fault(&mut self, state: &LabState, at_micros: u64, event: &Event) {
        let step_mode = self.source(|command| matches!(command, Command::StepMode { .. }));
        let is_step_mode_event = matches!(
            event,
            Event::FaultBegan { fault: Fault::FrozenClock { .. }, .. }
                | Event::FaultEnded { fault: Fault::FrozenClock { .. } }
                | Event::MessageReleased { .. }
        );
        // A `StepMode` command has a line of its own, which already says that the clocks stop or
        // run and that held messages are delivered.
        if step_mode.is_some() && is_step_mode_event {
            return;
        }
        let (tone, text) = match event {
            Event::FaultBegan { fault, until_micros } => {
                let text = match until_micros {
                    Some(until) => {
                        let millis = until.saturating_sub(at_micros).div_ceil(1_000);
                        format!("{fault}, for {millis} ms.")
                    }
                    None => format!("{fault}."),
                };
                (Tone::Fault, text)
            }
            Event::FaultEnded { fault } => {
                let was_active = state.faults.iter().any(|active| fault.replaces(active.fault));
                if !was_active {
                    return;
                }
                (Tone::Good, fault.end_in_words())
            }
            Event::LinkReset { link, connections } => {
                let text = match connections {
                    0 => format!("{link} is reset; it had no connection."),
                    1 => format!("{link} is reset: its connection ends, and is opened again."),
                    more => {
                        format!("{link} is reset: {more} connections end, and are opened again.")
                    }
                };
                (Tone::Fault, text)
            }
            Event::ClockMoved { member, how: ClockMove::Jumped { millis } } => {
                (Tone::Fault, format!("{member}'s wall clock jumps by {millis} ms."))
            }
            Event::ClockMoved { member, how: ClockMove::Ticked { ticks } } => {
                let word = if *ticks == 1 { "tick" } else { "ticks" };
                (Tone::Asked, format!("{member}'s clock advances by {ticks} {word}."))
            }
            Event::TimersSet { member, ticks: 0 } => {
                (Tone::Asked, format!("{member}'s timer is random again."))
            }
            Event::TimersSet { member, ticks } => (
                Tone::Asked,
                format!("{member} will campaign after {ticks} ticks without a leader."),
            ),
            Event::FileDamaged { member, file, damage, path } => {
                let file = match file {
                    MemberFile::Log => "log",
                    MemberFile::State => "state",
                    MemberFile::Snapshot => "snapshot",
                };
                let damage = match damage {
                    Damage::BitFlip => "Bits are flipped in",
                    Damage::Truncate => "The last third is removed from",
                };
                (Tone::Fault, format!("{damage} {member}'s {file} file ({path})."))
            }
            Event::MessageReleased { number, .. } => {
                let Some(held) = state.held.get(number) else { return };
                (Tone::Asked, format!("{} delivers a held message: {:?}.", held.link, held.kind))
            }
            _ => return,
        };
        self.add_line(at_micros, tone, text);
    }

    /// Adds the line for a command that changes the whole network.
    pub(super) fn whole_network(
        &mut self,
        state: &LabState,
        by: CommandSource,
        command: &Command,
        at_micros: u64,
    ) {
        let by = source_name(by);
        let (tone, text) = match command {
            Command::Isolate { member } => (
                Tone::Fault,
                format!("{by} isolated {member}: no message reaches it or leaves it."),
            ),
            Command::Partition { grudge } if grudge.cuts().is_empty() => {
                (Tone::Good, format!("{by} healed the network."))
            }
            Command::Partition { grudge } => {
                let members: Vec<_> = state.current_members().map(|(no, _)| no).collect();
                let text = match sides(&members, &grudge.cuts()) {
                    Some(sides) => {
                        let sides: Vec<_> =
                            sides.iter().map(|side| join_names(side.iter().copied())).collect();
                        format!("{by} split the network: {}.", sides.join(" | "))
                    }
                    None => format!("{by} cut {} links.", grudge.cuts().len()),
                };
                (Tone::Fault, text)
            }
            Command::StepMode { on: true } => (
                Tone::Fault,
                format!("{by} began the step mode: clocks stand still, links hold all messages."),
            ),
            Command::StepMode { on: false } => (
                Tone::Good,
                format!("{by} ended the step mode: clocks run, and held messages are delivered."),
            ),
            // The line of `UndoFaults` is added when the command is done.
            _ => return,
        };
        self.add_line(at_micros, tone, text);
    }
}

/// Returns the groups of members into which the cut links split the network. `None` if they do not
/// split it: a link is cut in one direction only, or groups are still connected.
pub fn sides(members: &[MemberNo], cuts: &[Link]) -> Option<Vec<BTreeSet<MemberNo>>> {
    let cuts = gather::to_set(cuts.iter().copied());
    let reaches = |from, to| from == to || !cuts.contains(&Link { from, to });
    let mut sides: Vec<BTreeSet<MemberNo>> = Vec::new();
    for &member in members {
        let side = gather::to_set(members.iter().copied().filter(|&to| reaches(member, to)));
        let senders = gather::to_set(members.iter().copied().filter(|&from| reaches(from, member)));
        if side != senders {
            return None;
        }
        if !sides.contains(&side) {
            sides.push(side);
        }
    }
    // The groups must not overlap, so their sizes must add up to the number of members.
    let sum: usize = sides.iter().map(BTreeSet::len).sum();
    (sum == members.len()).then_some(sides)
}
