//! Chooses among the survivors of a cluster, and decides what can be promised about the choice.
//!
//! The rule is that of Raft's elections (Raft paper §5.4.1): the highest term of the last entry,
//! then the highest index. Among the logs of a majority, this one has every committed entry.

use std::cmp::Reverse;

use node_restore::report::Report;

use crate::database::SnapshotFacts;
use crate::error::Result;
use crate::refuse;

/// One input of a plan.
#[derive(Clone, Debug)]
pub struct Survivor {
    /// Path of the directory or file.
    pub path: String,
    /// Machine that has the path, if it is known from a report.
    pub host: Option<String>,
    /// Further flags that its save or restore needs, each after a space.
    pub flags: String,
    /// The result of reading it.
    pub content: SurvivorContent,
}

/// The result of reading a [`Survivor`].
#[derive(Clone, Debug)]
pub enum SurvivorContent {
    /// A member's directory.
    Directory(Report),
    /// A snapshot or a copied database.
    Snapshot(SnapshotFacts),
    /// The reason why it gives no snapshot.
    Unusable(String),
}

impl Survivor {
    /// The report, if this is a usable directory.
    pub fn report(&self) -> Option<&Report> {
        match &self.content {
            SurvivorContent::Directory(report) => Some(report),
            SurvivorContent::Snapshot(_) | SurvivorContent::Unusable(_) => None,
        }
    }

    fn snapshot(&self) -> Option<&SnapshotFacts> {
        match &self.content {
            SurvivorContent::Snapshot(facts) => Some(facts),
            SurvivorContent::Directory(_) | SurvivorContent::Unusable(_) => None,
        }
    }

    /// The path, with its machine if that is known.
    pub fn label(&self) -> String {
        self.host.as_ref().map_or(self.path.clone(), |host| format!("{} on {host}", self.path))
    }

    /// Whether the member can start again, and has forgotten nothing.
    pub fn can_restart(&self) -> bool {
        self.is_whole()
            && self.report().is_some_and(|it| it.damage.iter().all(|it| !it.blocks_start))
    }

    fn is_whole(&self) -> bool {
        self.report().is_some_and(|report| report.damage.iter().all(|it| !it.may_lose_entries))
    }
}

/// The result of comparing all survivors.
#[derive(Clone, Debug)]
pub struct RecoveryPlan {
    /// The survivors, best first.
    pub ranked: Vec<Survivor>,
    /// The reason why the choice is a best guess; `None` if it has every acknowledged write.
    pub doubt: Option<String>,
    /// Highest index that any directory knew to be committed.
    pub committed: u64,
    /// Whether a majority can start again, so that no restore is needed.
    pub restart_is_enough: bool,
}

impl RecoveryPlan {
    /// Ranks the survivors.
    ///
    /// # Errors
    /// No survivor is usable, or the directories are from different clusters.
    pub fn new(mut ranked: Vec<Survivor>) -> Result<Self> {
        check(&ranked)?;
        let committed = ranked.iter().flat_map(Survivor::report).map(|it| it.committed).max();
        let committed = committed.unwrap_or(0);
        ranked.sort_by_key(|survivor| {
            // etcd 3.4 stores no term with a database that is newer than its log. So the commit
            // index is compared first.
            let log = survivor.report().map(|Report { log, damage, .. }| {
                (log.last >= committed, log.last_term(), log.last, damage.is_empty())
            });
            Reverse((log, survivor.snapshot().map(|it| (it.revision, it.index, it.hash.is_some()))))
        });
        let is_newer = |survivor: &Survivor| {
            ranked[0].report().zip(survivor.snapshot()).is_some_and(|(best, file)| {
                let is_related = |id| best.members.iter().any(|member| member.id == id);
                file.members.iter().any(|member| is_related(member.id))
                    && (file.revision > best.revision
                        || file.index > best.log.last
                        || file.term > best.log.last_term())
            })
        };
        if let Some(at) = ranked.iter().position(is_newer) {
            ranked[..=at].rotate_right(1);
        }
        let doubt = doubt(&ranked);
        let restart_is_enough =
            doubt.is_none() && minority(&ranked, Survivor::can_restart).is_none();
        Ok(Self { ranked, doubt, committed, restart_is_enough })
    }

    /// The best survivor.
    pub fn choice(&self) -> &Survivor {
        &self.ranked[0]
    }

    /// Returns the index from which the entries of `other` are not in the chosen directory.
    pub fn first_dropped(&self, other: &Report) -> Option<u64> {
        let best = &self.choice().report()?.log;
        best.first_conflict(&other.log).or((other.log.last > best.last).then(|| best.last + 1))
    }
}

fn check(survivors: &[Survivor]) -> Result<()> {
    let clusters = survivors.iter().filter_map(|it| Some((it.label(), it.report()?.cluster)));
    let clusters: Vec<_> = clusters.collect();
    if let Some((other, id)) = clusters.iter().find(|(_, id)| *id != clusters[0].1) {
        let (first, first_id) = &clusters[0];
        refuse!(
            "{first} belongs to cluster {first_id:x}, but {other} to cluster {id:x}. Their logs \
             cannot be compared: name the directories of one cluster"
        );
    }
    let reasons = survivors.iter().map(|survivor| match &survivor.content {
        SurvivorContent::Unusable(why) => Some(format!("\n  {}: {why}", survivor.label())),
        SurvivorContent::Directory(_) | SurvivorContent::Snapshot(_) => None,
    });
    match reasons.collect::<Option<String>>() {
        Some(reasons) => refuse!("no survivor is usable:{reasons}"),
        None => Ok(()),
    }
}

fn doubt(ranked: &[Survivor]) -> Option<String> {
    let Some(best) = ranked[0].report() else {
        return Some("a snapshot does not show what was written after it".to_owned());
    };
    let conflicts = |other: &Report| {
        best.log.first_conflict(&other.log).is_some_and(|index| index <= other.committed)
    };
    if let Some(other) = ranked.iter().find(|it| it.report().is_some_and(conflicts)) {
        return Some(format!(
            "{} has committed other entries, as after --force-new-cluster or a restore with the \
             same token",
            other.label()
        ));
    }
    minority(ranked, Survivor::is_whole).map(|(found, voters)| {
        format!("only {found} of {voters} voters have a complete log here, which is no majority")
    })
}

/// Looks for a configuration of the best survivor in which the members that pass a test are no
/// majority. Returns their number and that of all voters.
fn minority(ranked: &[Survivor], passes: fn(&Survivor) -> bool) -> Option<(usize, usize)> {
    let passed = ranked.iter().filter(|it| passes(it)).flat_map(Survivor::report);
    let ids: Vec<_> = passed.map(|report| report.member).collect();
    let Some(best) = ranked[0].report().filter(|best| !best.voters.is_empty()) else {
        return Some((0, 0));
    };
    let count =
        |voters: &Vec<u64>| (voters.iter().filter(|id| ids.contains(id)).count(), voters.len());
    best.voters.iter().map(count).find(|(found, voters)| found * 2 <= *voters)
}
