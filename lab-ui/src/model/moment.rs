//! A moment of the past that the page shows instead of now.

use lab_protocol::state::{Applied, LabState, MemberState, Past};
use lab_protocol::{Event, LinkCondition, Numbered};
use node_protocol::{TraceEvent, telemetry::EntryBrief};

use super::{Flights, flights::FLIGHT_MICROS, logs};

/// The lab at one moment.
#[derive(Debug)]
pub struct Moment {
    /// The time, microseconds of the run.
    pub at_micros: u64,
    /// The state.
    pub state: LabState,
    /// The messages on their way.
    pub flights: Flights,
}

impl Moment {
    /// Returns the lab at this moment. If this moment is no longer kept, returns the oldest one
    /// that is. `flights` has the settings for drawing messages.
    pub fn of(past: &Past, at_micros: u64, mut flights: Flights) -> Option<Self> {
        let mut tidied_micros = 0;
        let (at_micros, mut state) = past.state_at(at_micros, |state, event| {
            apply(state, &mut flights, event);
            // Drop old messages only now and then. After each event, this would take longer than
            // everything else.
            if event.at_micros > tidied_micros + FLIGHT_MICROS {
                flights.drop_invisible(event.at_micros);
                tidied_micros = event.at_micros;
            }
        })?;
        // Add the held messages that were sent before the last checkpoint.
        for (number, message) in &state.held {
            if !flights.visible.iter().any(|flight| flight.number == *number) {
                flights.add(message, at_micros.saturating_sub(FLIGHT_MICROS));
            }
        }
        flights.drop_invisible(at_micros);
        name_unsynced_entries(&mut state, past, at_micros);
        Some(Self { at_micros, state, flights })
    }
}

/// Adds the descriptions of entries that are only in memory. A member sends them after the fsync.
fn name_unsynced_entries(state: &mut LabState, past: &Past, at_micros: u64) {
    let lacks_names = |member: &MemberState| {
        let named = member.briefs.back().map(|brief| brief.index);
        member.status.as_ref().is_some_and(|status| named.is_some_and(|named| named < status.last))
    };
    if !state.members.values().any(lacks_names) {
        return;
    }
    for numbered in past.events_after(at_micros).0 {
        if let Event::Trace { member, traced } = numbered.event
            && let TraceEvent::Appended { entries } = traced.event
            && let Some(MemberState { status: Some(status), briefs, .. }) =
                state.members.get_mut(&member)
        {
            let is_in_log = |entry: &EntryBrief| {
                entry.index <= status.last && logs::term_at(status, entry.index.0) == entry.term.0
            };
            briefs.extend(entries.into_iter().filter(is_in_log));
        }
    }
}

/// Applies an event to the lab's state and to the recent messages.
pub(super) fn apply(state: &mut LabState, flights: &mut Flights, numbered: &Numbered) -> Applied {
    if let Event::RunStarted { .. } = numbered.event {
        // Another run counts its events from 1 again.
        *state = LabState::default();
        let applied = state.apply(numbered, false);
        flights.begin(state);
        return applied;
    }
    let applied = state.apply(numbered, false);
    if applied != Applied::Yes {
        return applied;
    }
    match &numbered.event {
        Event::Message(message) => flights.add(message, numbered.at_micros),
        Event::MessageLost { number, why } => flights.lose(*number, *why, numbered.at_micros),
        Event::MessageReleased { number, at_micros } => {
            flights.release(*number, *at_micros, numbered.at_micros);
        }
        Event::LinkChanged { link, condition } if *condition != LinkCondition::Held => {
            flights.release_all(*link, numbered.at_micros);
        }
        Event::Traffic { .. } => flights.update_reported_counts(state),
        _ => {}
    }
    applied
}
