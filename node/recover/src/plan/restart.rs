//! Decides whether the members can go on without a restore.
//!
//! A member that has stopped itself has forgotten entries, and could help to elect a leader without
//! them. So the first members to start are just a majority, and the choice is among them. A leader
//! then needs the vote of the choice, and so has all its entries (Raft paper §5.4.1). The same order is
//! used if a majority lacks the last entries of the choice: a disk can have lost them after their sync.

use std::collections::BTreeSet;

use node_restore::report::{Cure, Damage, Trust};

use super::assumptions::{Checks, is_stranger};
use super::finding::{Assumption, Finding};
use super::ranking::{Directory, Quorum, shortfall};
use super::survivor::Survivor;

/// The members to start, by their positions among the ranked survivors.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Restart {
    /// A majority.
    pub first: Vec<usize>,
    /// The members that must wait until these have a leader.
    pub later: Vec<usize>,
}

impl<'a> Checks<'a> {
    /// The members of the choice's cluster that can start again, and have forgotten nothing.
    pub(super) fn restartable(&self) -> Vec<Directory<'a>> {
        self.members_that(|directory| {
            directory.is_whole() && !directory.report.damage.iter().any(Damage::blocks_start)
        })
    }

    /// Whether the restartable members are a majority that has all the data of the choice.
    pub(super) fn restart_is_enough(&self, findings: &[Finding]) -> bool {
        let lacks_logs =
            |finding: &Finding| finding.assumption == Assumption::Majority && finding.has_failed();
        !findings.iter().any(lacks_logs) && self.can_go_on(&self.restartable(), findings)
    }

    /// Returns the members to start first, and those to start later; `None` if a restore is needed.
    pub(super) fn restart(
        &self,
        findings: &[Finding],
    ) -> Option<(Vec<Directory<'a>>, Vec<Directory<'a>>)> {
        if self.restart_is_enough(findings) {
            // Beside a sound majority it is safer to replace a member that has stopped itself.
            let is_ready = |directory: &Directory<'a>| {
                directory.is_whole() && needs_only(directory, &[Cure::ChangeOwner])
            };
            let mut members = self.members_that(is_ready);
            let end =
                |member: &Directory<'_>| (member.report.log.last_term(), member.report.log.last);
            let best = members.first().map(end);
            let is_behind =
                |directory: &Directory<'a>| is_ready(directory) && Some(end(directory)) < best;
            let can_lose_entries = shortfall(self.history(), is_behind, Quorum::Majority).is_none();
            let majority = self.smallest_majority(&members, findings).filter(|_| can_lose_entries);
            let later = members.split_off(majority.unwrap_or(members.len()));
            return Some((members, later));
        }
        let mut members = self.members_that(|directory| {
            directory.trust() == Trust::Sound
                && !(directory.is_outvoted || directory.is_older_copy)
                && (!directory.has_lost_log || directory.report.is_unused_restore())
                && needs_only(directory, &[Cure::ChangeOwner, Cure::DeleteFile, Cure::Accept])
        });
        let needs = |cure| {
            members
                .iter()
                .flat_map(|member| &member.report.damage)
                .any(|damage| damage.kind().cure == cure)
        };
        let has_mark = needs(Cure::DeleteFile) || needs(Cure::Accept);
        let is_new_cluster = members.iter().all(|member| member.report.is_unused_restore());
        if !(has_mark || needs(Cure::ChangeOwner) || is_new_cluster)
            || members.first()?.at != self.ranking.choice
        {
            return None;
        }
        let majority = self.smallest_majority(&members, findings)?;
        let later = if has_mark { members.split_off(majority) } else { Vec::new() };
        Some((members, later))
    }

    /// Returns how many of the first members are needed.
    fn smallest_majority(&self, members: &[Directory<'a>], findings: &[Finding]) -> Option<usize> {
        (1..=members.len()).find(|count| self.can_go_on(&members[..*count], findings))
    }

    /// Returns the directories of the choice's members that pass a test, the best first. Of several
    /// directories of one member only the best one is returned.
    fn members_that(&self, passes: impl Fn(&Directory<'a>) -> bool) -> Vec<Directory<'a>> {
        let history = self.history();
        let mut seen = BTreeSet::new();
        let counts = |directory: &Directory<'a>| {
            let (choice, id) = (&history[0], directory.report.member);
            let is_member = choice.report.members.iter().any(|member| member.id == id);
            is_member && passes(directory) && !is_stranger(choice, directory) && seen.insert(id)
        };
        history.iter().copied().filter(counts).collect()
    }

    /// Whether a service can start a directory that the restarted members would take for their own.
    /// Only the new ids of a restore keep it away.
    fn can_meet_other_history(&self, choice: &Directory<'a>) -> bool {
        let can_start = |survivor: &Survivor| survivor.site.is_none() || survivor.is_in_place();
        let mut directories = self.ranking.histories.iter().flatten();
        let mut others = self.ranking.histories[1..].iter().flatten();
        let mut survivors = self.survivors.iter().filter(|survivor| can_start(survivor));
        directories.any(|directory| directory.report.evidence.is_none())
            || others.any(|other| {
                other.report.cluster == choice.report.cluster
                    && can_start(&self.survivors[other.at])
            })
            || survivors.any(|survivor| self.sign_of_other_log(survivor, choice).is_some())
    }

    /// Whether these members are a majority with all committed entries, and no doubt needs a restore.
    fn can_go_on(&self, members: &[Directory<'a>], findings: &[Finding]) -> bool {
        let Some(choice) = self.history().first() else { return false };
        let allows_restart = |finding: &Finding| match finding.assumption {
            // A restore of the choice would not bring back what these doubts are about.
            Assumption::Majority
            | Assumption::NoLostLog
            | Assumption::NoEarlierCluster
            | Assumption::NoCopiedDatabase
            | Assumption::NoSkippedEntries
            | Assumption::RightValues
            | Assumption::NoBetterBackup
            | Assumption::AllRead
            | Assumption::OnlyV3 => true,
            Assumption::OneHistory => !self.can_meet_other_history(choice),
            Assumption::RightKeys | Assumption::LastState => !finding.has_failed(),
        };
        let committed = self.history().iter().map(|directory| directory.report.committed).max();
        // A member whose removal is in the log is not started, but can still be needed for a quorum.
        let is_started =
            |directory: &Directory<'a>| members.iter().any(|member| member.at == directory.at);
        findings.iter().all(allows_restart)
            && members.iter().any(|member| Some(member.report.log.last) >= committed)
            && shortfall(self.history(), is_started, Quorum::Majority).is_none()
    }
}

/// Whether each finding about a directory is harmless, or has one of these cures.
fn needs_only(directory: &Directory<'_>, cures: &[Cure]) -> bool {
    let is_harmless = |damage: &Damage| !damage.blocks_start() && !damage.may_lose_entries();
    let mut findings = directory.report.damage.iter();
    findings.all(|damage| is_harmless(damage) || cures.contains(&damage.kind().cure))
}
