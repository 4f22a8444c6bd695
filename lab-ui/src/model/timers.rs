//! The members' election timers.
//!
//! A member reports its timer with its status, but not after each heartbeat. So the timer runs from
//! the last report, or from the last message of the leader if that is newer.

use lab_protocol::state::tape::{FaultSpan, TapeFault};
use lab_protocol::state::{LabState, puzzle::Timer};
use lab_protocol::{Link, MemberNo, Process, TelemetryState};
use node_protocol::Role;

use crate::model::{Flights, logs, wording};

/// Returns a member's timer at a time; `None` if it has none that runs, or does not report it.
pub fn of(state: &LabState, flights: &Flights, no: MemberNo, now_micros: u64) -> Option<Timer> {
    let member = state.members.get(&no)?;
    let status = logs::status(member)?;
    let tick_micros = u64::from(status.tick_micros);
    let whole_micros = u64::from(status.election_timeout_ticks) * tick_micros;
    let runs =
        matches!(member.process, Process::Up { .. }) && member.telemetry == TelemetryState::Live;
    if !runs || whole_micros == 0 || matches!(status.role, Role::Leader | Role::Learner) {
        return None;
    }
    let reported_micros = status.at_micros.min(member.status_at_micros);
    let speed = u64::from(state.clock_speed(no));
    let since = |micros: u64| now_micros.saturating_sub(micros) * speed / 1_000;
    let heard_micros = wording::believed_leader(state, no).map(|leader| {
        let link = Link { from: leader, to: no };
        // The page does not have the messages before its first state.
        flights.last_contact(link, now_micros).or(silent_since(state, link)).unwrap_or(now_micros)
    });
    let elapsed_micros = match heard_micros {
        // With a stopped clock, a member reports each change of its timer.
        Some(heard) if heard > reported_micros && speed > 0 => since(heard),
        _ => u64::from(status.election_elapsed_ticks) * tick_micros + since(reported_micros),
    };
    Some(Timer { left_micros: whole_micros.saturating_sub(elapsed_micros), whole_micros })
}

/// Returns whether a member knows no leader, or a fault keeps its leader's messages away.
pub fn lacks_leader(state: &LabState, no: MemberNo) -> bool {
    let leader = wording::believed_leader(state, no);
    leader.is_none_or(|leader| silent_since(state, Link { from: leader, to: no }).is_some())
}

/// Returns the beginning of the oldest lasting fault that stops all messages of a link.
fn silent_since(state: &LabState, link: Link) -> Option<u64> {
    let silences = |span: &&FaultSpan| match &span.fault {
        TapeFault::Down { member } | TapeFault::Paused { member } => *member == link.from,
        TapeFault::Cut { links } => links.contains(&link),
        TapeFault::Delayed { .. } | TapeFault::Disturbed { .. } | TapeFault::Injected { .. } => {
            false
        }
    };
    let lasting = state.tape.faults.iter().filter(|span| span.until_micros.is_none());
    lasting.filter(silences).map(|span| span.from_micros).min()
}
