//! Finds the spans of a run that are worth slow motion: elections, losses of quorum and restores.

use lab_protocol::state::LabState;
use lab_protocol::state::tape::LeaderSpan;

use super::REPORT_DELAY_MICROS;

/// A fault is the cause of an election that ends within this time after it.
pub const CAUSE_MICROS: u64 = 10_000_000;

/// An election without such a cause is shown from this time before its end.
const ELECTION_MICROS: u64 = 500_000;

/// The time after an election in which the first write succeeds, on links without a delay.
const FIRST_WRITE_MICROS: u64 = 400_000;

/// The time after a loss of quorum in which the members notice it, at the usual timeouts.
const LOSS_MICROS: u64 = 3_500_000;

/// The kind of an episode.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EpisodeKind {
    /// A member has become the leader.
    Election,
    /// No majority is left.
    LostQuorum,
    /// A new cluster has begun from a snapshot.
    Restore,
}

/// A span of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Episode {
    /// Its kind.
    pub kind: EpisodeKind,
    /// The time of its first event, microseconds of the run.
    pub from_micros: u64,
    /// The time of its mark on the tape.
    pub at_micros: u64,
    /// Its end, which can be in the future.
    pub until_micros: u64,
}

/// Returns the episodes that a state knows, by the times of their marks.
pub fn all(state: &LabState) -> Vec<Episode> {
    let mut all = Vec::from_iter(restores(state));
    let is_own = |episode: &Episode| {
        all.iter().all(|it| !(it.from_micros..=it.until_micros).contains(&episode.at_micros))
    };
    let others = Vec::from_iter(elections(state).chain(losses(state)).filter(is_own));
    all.extend(others);
    all.sort_by_key(|episode| episode.at_micros);
    all
}

/// Returns the episode that a fault at this time has caused. While its election is still to come,
/// it lasts as long as the fault can be its cause.
pub fn after_fault(state: &LabState, from_micros: u64) -> Episode {
    let mut known = elections(state).chain(losses(state));
    let found = known.find(|it| (from_micros..from_micros + CAUSE_MICROS).contains(&it.at_micros));
    let until_micros = from_micros + CAUSE_MICROS;
    let open =
        Episode { kind: EpisodeKind::Election, from_micros, at_micros: until_micros, until_micros };
    Episode { from_micros, ..found.unwrap_or(open) }
}

/// Returns the elections, oldest first.
pub fn elections(state: &LabState) -> impl Iterator<Item = Episode> + '_ {
    // A status can arrive after a newer trace event. The tape then has two spans of one leader.
    let mut leaders = Vec::from_iter(&state.tape.leaders);
    leaders.dedup_by(|next, span| {
        (next.member, next.term) == (span.member, span.term)
            && next.from_micros < span.from_micros + REPORT_DELAY_MICROS
    });
    let after = Vec::from_iter(leaders.iter().map(|span| span.from_micros + 1));
    leaders.into_iter().zip([0].into_iter().chain(after)).map(|(span, earliest)| {
        let faults = state.tape.faults.iter();
        let changes =
            faults.flat_map(|fault| [Some(fault.from_micros), fault.until_micros]).flatten();
        let earliest = earliest.max(span.from_micros.saturating_sub(CAUSE_MICROS));
        let cause = changes.filter(|at| (earliest..span.from_micros).contains(at)).max();
        let without_cause =
            span.from_micros.saturating_sub(ELECTION_MICROS + 6 * delay_micros(state));
        Episode {
            kind: EpisodeKind::Election,
            from_micros: cause.unwrap_or(without_cause.max(earliest)),
            at_micros: span.from_micros,
            until_micros: end_of_election(state, span),
        }
    })
}

fn delay_micros(state: &LabState) -> u64 {
    u64::from(state.usual_delay_millis.unwrap_or(0)) * 1_000
}

fn end_of_election(state: &LabState, span: &LeaderSpan) -> u64 {
    span.from_micros + FIRST_WRITE_MICROS + 6 * delay_micros(state)
}

fn losses(state: &LabState) -> impl Iterator<Item = Episode> + '_ {
    state.quorum_losses.iter().map(|loss| {
        let at_micros = loss.from_micros;
        // A partition cuts its links one after the other.
        let faults = state.tape.faults.iter().map(|fault| fault.from_micros);
        let from_micros = faults
            .filter(|at| (at_micros.saturating_sub(FIRST_WRITE_MICROS)..=at_micros).contains(at))
            .min();
        Episode {
            kind: EpisodeKind::LostQuorum,
            from_micros: from_micros.unwrap_or(at_micros),
            at_micros,
            until_micros: (at_micros + LOSS_MICROS).min(loss.until_micros.unwrap_or(u64::MAX)),
        }
    })
}

/// Returns the restores. Each lasts from its first data directory until its cluster has a leader.
fn restores(state: &LabState) -> impl Iterator<Item = Episode> + '_ {
    let origins = state.recovery.recoveries().map(|(_, origin)| origin);
    origins.filter(|origin| origin.survivor.is_none()).scan(0, |earliest, origin| {
        let mut prepared = state.recovery.workdir.preparations().iter();
        let first = prepared.find(|one| (*earliest..origin.at_micros).contains(&one.at_micros));
        let leader = state.tape.leaders.iter().find(|span| span.from_micros >= origin.at_micros);
        let until_micros =
            leader.map_or(origin.at_micros + CAUSE_MICROS, |span| end_of_election(state, span));
        *earliest = until_micros;
        Some(Episode {
            kind: EpisodeKind::Restore,
            from_micros: first.map_or(origin.at_micros, |one| one.at_micros),
            at_micros: origin.at_micros,
            until_micros,
        })
    })
}
