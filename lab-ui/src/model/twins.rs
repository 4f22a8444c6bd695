//! Compares twins: two simulated clusters that differ in one setting and get the same commands.

use lab_protocol::state::LabState;
use lab_protocol::state::puzzle::{Accent, Board};
use lab_protocol::{MemberNo, Process};

use super::{quorum::Quorum, wording};

/// The comparison at one moment. Each pair has the first cluster, then its twin.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Comparison {
    /// Name and value of the setting that differs.
    pub names: [String; 2],
    /// The name of each fact, and its values.
    pub rows: Vec<(String, [String; 2])>,
    /// The twin's quorum.
    pub quorum: Quorum,
    /// The twin's picture. A member that differs from the first cluster's is marked.
    pub board: Board,
    /// Description of the twin's ring for screen readers.
    pub ring_label: String,
}

impl Comparison {
    /// Compares two states of the same moment. `board` is the twin's.
    pub fn of(names: &[String; 2], states: [&LabState; 2], mut board: Board) -> Self {
        let mut rows = Vec::new();
        let mut add = |name: &str, fact: &dyn Fn(&LabState) -> String| {
            rows.push((name.to_owned(), [fact(states[0]), fact(states[1])]));
        };
        add("Elections won", &|state| state.tape.leaders.len().to_string());
        add("Longest pause of writes", &longest_pause);
        add("Writes failed or unknown", &|state| {
            (state.tape.writes.fail + state.tape.writes.info).to_string()
        });
        let larger = states[usize::from(states[1].members.len() > states[0].members.len())];
        for &no in larger.members.keys() {
            add(&no.to_string(), &|state| match position(state, no) {
                (words, Some(term)) => format!("{words}, term {term}"),
                (words, None) => words.to_owned(),
            });
        }
        let (quorum, ring_label) = (Quorum::of(states[1]), wording::ring_label(states[1]));
        for (no, member) in states[1].members.keys().zip(&mut board.members) {
            member.piece.accents.extend(differs(states, *no).then_some(Accent::Meant));
        }
        Self { names: names.clone(), rows, quorum, board, ring_label }
    }
}

/// Returns whether process, role or term of a member differ between the twins.
fn differs(states: [&LabState; 2], no: MemberNo) -> bool {
    position(states[0], no) != position(states[1], no)
}

/// Returns role and term of a running member, or else the condition of its process.
fn position(state: &LabState, no: MemberNo) -> (&'static str, Option<u64>) {
    let Some(member) = state.members.get(&no) else { return ("not a member", None) };
    match (&member.process, &member.status) {
        (Process::Up { .. }, Some(status)) => (wording::role(status.role), Some(status.term.0)),
        (Process::Up { .. } | Process::Planned, _) => ("starting", None),
        (Process::Paused { .. }, _) => ("paused", None),
        (Process::Down { .. }, _) => ("down", None),
    }
}

fn longest_pause(state: &LabState) -> String {
    let gaps = state.tape.gaps.iter().copied().chain(state.tape.open_gap(state.at_micros));
    gaps.map(|gap| gap.micros()).max().map_or_else(|| "none".to_owned(), wording::ago)
}
