//! The score of a drill. It depends on the final state of the cluster and on the damage done on the
//! way, not on which commands were typed.
//!
//! A drill is won only if its verdict is *valid*. Points are lost for damage that the events prove,
//! and for hints.

mod action;
mod debrief;
mod finding;
mod goals;
mod turn;
mod wording;

use std::collections::{BTreeMap, BTreeSet};

use lab_protocol::node_protocol::{ClusterId, MemberId, Role};
use lab_protocol::state::LabState;
use lab_protocol::{Event, Judgement, MemberNo, Numbered, Score, THE_END, Verdict};
use lab_scenario::{CHECK_NAMES, Deductions, Drill, Scenario, Step, Verb, WrongSolution};

use self::action::Action;
use self::debrief::Debrief;
pub use self::finding::{
    DebriefFinding, DebriefLine, MemberVerb, PlayerDeed, RunEffect, SeenInstead,
};
pub use self::goals::goal_words;
use crate::Check as _;
use crate::recovery::{IdentityKept, LostWrites};

/// Points before deductions.
const FULL_SCORE: u32 = 100;

/// Reads the events of a drill and counts what costs points.
#[derive(Clone, Debug)]
pub struct Scorer {
    drill: Drill,
    lost: LostWrites,
    identity: IdentityKept,
    forced: ForcedCluster,
    hints: u32,
    /// Whether a member has run on restored data.
    has_seen_restore: bool,
    debrief: Debrief,
}

/// Finds a member that has made itself the whole cluster.
#[derive(Clone, Debug, Default)]
struct ForcedCluster {
    /// The voters that a leader of each cluster has reported last.
    voters: BTreeMap<ClusterId, Vec<MemberId>>,
    of_member: BTreeMap<MemberNo, ClusterId>,
    is_seen: bool,
}

impl ForcedCluster {
    fn observe(&mut self, event: &Event) {
        match event {
            Event::Identified { member, cluster, .. } => {
                self.of_member.insert(*member, *cluster);
            }
            Event::Status { member, status }
                if status.role == Role::Leader && !status.voters.is_empty() =>
            {
                let Some(cluster) = self.of_member.get(member) else { return };
                let before =
                    self.voters.insert(*cluster, status.voters.clone()).unwrap_or_default();
                // A leader removes one member at a time. A forced member removes all others before it
                // leads, and can have added a new one before its next status.
                let kept = before.iter().filter(|id| status.voters.contains(id)).count();
                self.is_seen |= kept == 1 && before.len() > 2;
            }
            _ => {}
        }
    }
}

impl Scorer {
    /// Creates the scorer of a drill. It must see all events from the first one.
    pub fn new(scenario: &Scenario, drill: &Drill) -> Self {
        // A solution can also restore a snapshot beside the cluster, to copy some keys.
        let needs_restore =
            restores(&drill.solution) && scenario.checks.names().contains(&"identity_changed");
        Self {
            drill: drill.clone(),
            lost: LostWrites::new(0).in_scenario(scenario),
            identity: IdentityKept::default(),
            forced: ForcedCluster::default(),
            hints: 0,
            has_seen_restore: false,
            debrief: Debrief::new(needs_restore),
        }
    }

    /// Takes the next event of the journal. `state` includes it.
    pub fn observe(&mut self, numbered: &Numbered, state: &LabState) {
        self.lost.observe(numbered);
        self.identity.observe(numbered);
        self.debrief.observe(numbered, state);
        self.has_seen_restore |= matches!(numbered.event, Event::Restored { .. });
        self.forced.observe(&numbered.event);
    }

    /// Counts a hint that the reader asked for.
    pub fn hinted(&mut self) {
        self.hints += 1;
    }

    /// Records the state in which the person finds the cluster.
    pub fn turn_begins(&mut self, state: &LabState) {
        self.debrief.turn_begins(state);
    }

    /// Returns the debrief of this run. `state` is the state at the end.
    pub fn debrief(&self, state: &LabState, verdict: &Verdict) -> Vec<DebriefLine> {
        self.debrief.lines(state, verdict, self.lost.count() as u64)
    }

    /// Computes the score from the verdict of the checks.
    pub fn score(&self, verdict: &Verdict) -> Score {
        let won = verdict.judgement == Judgement::Valid;
        let harm = self.harm();
        let deducted: u32 = harm.iter().map(|(_, points)| points).sum();
        let mut debrief: Vec<_> = self.explain_known_mistake(verdict).into_iter().collect();
        debrief.extend(Some(self.drill.debrief.clone()).filter(|text| !text.is_empty()));
        let points = if won { FULL_SCORE.saturating_sub(deducted) } else { 0 };
        Score { won, points, harm, debrief }
    }

    /// The results that cost points, each with its points.
    fn harm(&self) -> Vec<(String, u32)> {
        let Deductions { lost_write, hint, restored, forced } = self.drill.harm;
        let lost = u32::try_from(self.lost.count()).unwrap_or(u32::MAX);
        let of_writes = lost.saturating_mul(lost_write).min(Deductions::MAX_POINTS_FOR_LOST_WRITES);
        let was_restored = self.identity.verdict().judgement == Judgement::Invalid;
        let harm = [
            (counted(lost, "acknowledged write") + " lost", of_writes),
            (counted(self.hints, "hint"), self.hints.saturating_mul(hint)),
            ("another cluster than before".to_owned(), u32::from(was_restored) * restored),
            (
                "a member made itself the whole cluster".to_owned(),
                u32::from(self.forced.is_seen) * forced,
            ),
        ];
        harm.into_iter().filter(|(_, points)| *points > 0).collect()
    }

    /// The explanation of the known wrong solution that breaks the same checks as the reader's
    /// solution. The reader may have done something else, so the explanation is a general fact.
    fn explain_known_mistake(&self, verdict: &Verdict) -> Option<String> {
        // A failed step counts only if a wrong solution names it.
        let named = self.drill.wrong.iter().flat_map(|wrong| &wrong.breaks);
        let is_check = |name: &&str| {
            CHECK_NAMES.contains(name) || *name != THE_END && named.clone().any(|it| it == name)
        };
        let broken = verdict.checks.iter().filter(|check| check.is_violated());
        let names = broken.map(|check| &*check.check);
        let mut broken: BTreeSet<_> = names.clone().filter(is_check).collect();
        if broken.is_empty() {
            broken.extend(names.filter(|name| *name == THE_END));
        }
        // The explanations of this check are about restores, so these must have caused most losses.
        if broken.contains(self.lost.name())
            && self.lost.count() > 2 * self.lost.count_by_restores()
        {
            return None;
        }
        let fits = |wrong: &&WrongSolution| {
            wrong.breaks.iter().map(String::as_str).collect::<BTreeSet<_>>() == broken
                && (self.has_seen_restore || !restores(&wrong.steps))
        };
        self.drill.wrong.iter().find(fits).map(|wrong| wrong.why.clone())
    }
}

/// Returns whether these steps restore a snapshot.
fn restores(steps: &[Step]) -> bool {
    let state = LabState::default();
    steps.iter().flat_map(|step| &step.actions).any(|action| match action.verb() {
        Verb::Type { line, .. } => {
            matches!(Action::of_line(line, &state), Some(Action::Restore(_)))
        }
        _ => false,
    })
}

/// Formats a count with its noun: `1 hint`, `2 hints`.
fn counted(count: u32, what: &str) -> String {
    format!("{count} {what}{}", if count == 1 { "" } else { "s" })
}

#[cfg(test)]
mod tests {
    use lab_protocol::node_protocol::Status;

    use super::*;
    use crate::script::Script;

    #[test]
    fn a_forced_cluster_is_seen_whichever_statuses_arrive() {
        let is_forced = |later: &[(Role, &[u64])]| {
            let mut script = Script::new(3).identified(1, 1, 1);
            for &(role, voters) in [(Role::Leader, &[1, 2, 3][..])].iter().chain(later) {
                let voters = voters.iter().copied().map(MemberId).collect();
                script = script.status(1, Status { role, voters, ..Status::default_at(0) });
            }
            let mut forced = ForcedCluster::default();
            script.events.iter().for_each(|numbered| forced.observe(&numbered.event));
            forced.is_seen
        };
        assert!(is_forced(&[(Role::Follower, &[1, 2]), (Role::Leader, &[1])]));
        assert!(is_forced(&[(Role::Leader, &[1, 9])]));
        assert!(!is_forced(&[(Role::Leader, &[1, 2]), (Role::Leader, &[1])]));
    }
}
