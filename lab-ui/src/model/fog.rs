//! Fog: in some drills the page hides the state of the cluster, and shows only the things that an
//! operator of a real cluster can see.
//!
//! An operator sees the processes, the snapshot files, the results of client calls and the
//! terminal. This module removes roles, terms, logs, ids, links and the story (the events in plain
//! words) from the summary before the page is drawn. The user can find out more in the terminal,
//! for example with `etcdctl endpoint status`.

use std::rc::Rc;

use lab_protocol::state::Standing;

use super::{
    quorum::Quorum,
    recovery::{FileSheet, Keys, RecoverySummary},
    summary::{MemberSummary, Summary},
};

/// Text that replaces the hidden picture.
pub const HIDDEN_TEXT: &str = "The picture is hidden. Use the terminal to find out.";

/// Name of the only row that stays in a member's table. The lab reports this row, not the member.
const VISIBLE_ROW: &str = "Process";

impl Summary {
    /// Returns whether the state of the members is hidden.
    pub fn is_fogged(&self) -> bool {
        self.drill.as_ref().is_some_and(|drill| drill.fogged)
    }

    /// Removes the hidden parts if the drill has fog. Otherwise nothing changes.
    pub(super) fn without_hidden_parts(self) -> Self {
        if !self.is_fogged() {
            return self;
        }
        Self {
            cluster: None,
            members: Rc::new(self.members.iter().map(without_state).collect()),
            leader: None,
            quorum: Quorum::default(),
            links: Rc::default(),
            active_faults: Rc::default(),
            step: Rc::default(),
            story: Rc::default(),
            // No real story has this revision, so the next summary without fog copies the story
            // again.
            story_revision: u64::MAX,
            leaders_in_a_term: 0,
            ring_label: HIDDEN_TEXT.to_owned(),
            tape_label: HIDDEN_TEXT.to_owned(),
            offers: Vec::new(),
            episodes: Vec::new(),
            board: None,
            gauges: Vec::new(),
            recovery: Rc::new(only_files(&self.recovery)),
            ..self
        }
    }
}

/// Keeps a member's number and process.
fn without_state(member: &MemberSummary) -> MemberSummary {
    let rows: Vec<_> =
        member.rows.iter().filter(|(name, _)| *name == VISIBLE_ROW).cloned().collect();
    let process = rows.first().map_or("", |(_, fact)| fact);
    MemberSummary {
        standing: Standing::Unknown,
        role: None,
        id: None,
        label: format!("{}: {process}", member.no),
        isolated: false,
        rows,
        ..*member
    }
}

/// Keeps the snapshot files, but hides the clusters and the list of lost writes.
fn only_files(recovery: &RecoverySummary) -> RecoverySummary {
    let without_keys = |file: &FileSheet| FileSheet {
        keys: Keys::default(),
        restored: Vec::new(),
        ..file.clone()
    };
    let files = recovery.files.iter().map(without_keys).collect();
    RecoverySummary { files, fogged: true, is_subject: true, ..RecoverySummary::default() }
}

#[cfg(test)]
mod tests {
    use lab_protocol::MemberNo;
    use node_protocol::Role;

    use super::*;
    use crate::model::{drill::DrillSummary, summary::Condition};

    fn summary(fogged: bool) -> Summary {
        let drill = DrillSummary { fogged, ..DrillSummary::default() };
        let member = MemberSummary {
            no: MemberNo(2),
            condition: Condition::Up,
            standing: Standing::Voter,
            role: Some((Role::Leader, 7)),
            id: Some(9),
            rows: vec![("Role", "leader".into()), ("Process", "up, 4012".into())],
            label: "m2: leader, term 7; up".into(),
            isolated: true,
        };
        Summary {
            has_state: true,
            cluster: Some(5),
            leader: Some((MemberNo(2), 7)),
            members: Rc::new(vec![member]),
            drill: Some(Rc::new(drill)),
            ..Summary::default()
        }
    }

    #[test]
    fn fog_hides_everything_of_a_member_except_its_process() {
        let seen = summary(true).without_hidden_parts();
        assert_eq!((seen.cluster, seen.leader), (None, None));
        let member = &seen.members[0];
        assert_eq!((member.role, member.id, member.isolated), (None, None, false));
        assert_eq!(member.standing, Standing::Unknown);
        assert_eq!(member.rows, [("Process", "up, 4012".to_owned())]);
        assert_eq!(member.label, "m2: up, 4012");
        assert_eq!(member.condition, Condition::Up);
    }

    #[test]
    fn without_fog_nothing_is_hidden() {
        assert_eq!(summary(false).without_hidden_parts(), summary(false));
    }
}
