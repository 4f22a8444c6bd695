//! The story's lines about resumed and restored clusters, and a drill's score.

use node_protocol::ClusterId;

use super::{Story, Tone, join_names};
use crate::state::LabState;
use crate::{MemberNo, Score};

impl Story {
    /// Corrects the first line of a run whose cluster is not new.
    pub(super) fn resumed(&mut self, state: &LabState) {
        let (names, engine) = (join_names(state.members.keys().copied()), &state.engine);
        let text = format!("The cluster resumes: {names}. Each is a real process of {engine}.");
        self.reword(1, &text);
    }

    /// Adds the line for a member of a restored cluster, when it reports this for the first time.
    pub(super) fn restored(
        &mut self,
        state: &LabState,
        at_micros: u64,
        member: MemberNo,
        (cluster, revision): (ClusterId, i64),
    ) {
        let earlier_id = state.members.get(&member).and_then(|member| member.id);
        if earlier_id.is_none_or(|(_, earlier_cluster)| earlier_cluster != cluster) {
            let text = format!(
                "{member} was restored: it is a new member of the new cluster {cluster}, which \
                 began with the data up to revision {revision}."
            );
            self.add_line(at_micros, Tone::Asked, text);
        }
    }

    /// Adds the line for a member that starts outside the restored cluster.
    pub(super) fn identified(
        &mut self,
        state: &LabState,
        at_micros: u64,
        member: MemberNo,
        cluster: ClusterId,
    ) {
        if state.restored.contains_key(&state.configuration.cluster)
            && !state.restored.contains_key(&cluster)
        {
            let text = format!(
                "{member} runs with the id of another cluster, so the others refuse its messages."
            );
            self.add_line(at_micros, Tone::Fault, text);
        }
    }

    /// Adds the line for a drill's score.
    pub(super) fn scored(&mut self, at_micros: u64, score: &Score) {
        let (tone, text) = match score.won {
            true => (Tone::Good, format!("The drill is won, with {} points.", score.points)),
            false => (Tone::Fault, "The drill is lost.".to_owned()),
        };
        self.add_line(at_micros, tone, text);
    }
}
