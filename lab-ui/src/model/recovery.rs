//! The recovery view: the old cluster, the snapshot files, the restored cluster, and the
//! acknowledged writes that the restored cluster does not have.

use lab_protocol::{Integrity, MemberNo, Process, SnapshotFile};
use lab_state::{
    LabState,
    recovery::{ClusterRecord, MemberRecord, Origin, WriteLoss},
};
use node_protocol::Role;

use super::{
    survivors::{self, SurvivorLog},
    typing, wording,
};

/// Maximum number of lost writes that are listed.
const MAX_LISTED: usize = 7;

/// Content of the recovery view.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct RecoverySummary {
    /// The cluster that the snapshots are from.
    pub old: Option<ClusterCard>,
    /// The restored cluster.
    pub new: Option<ClusterCard>,
    /// The snapshot files, the most relevant one first.
    pub files: Vec<FileCard>,
    /// The logs that are left of the old cluster, if most of its members are down.
    pub logs: Vec<SurvivorLog>,
    /// The page hides everything except the files, because of a drill.
    pub fogged: bool,
}

/// Card of a cluster.
#[derive(Clone, Debug, PartialEq)]
pub struct ClusterCard {
    /// Cluster id.
    pub id: u64,
    /// Members, ascending.
    pub members: Vec<MemberCard>,
}

/// One member on a cluster's card.
#[derive(Clone, Debug, PartialEq)]
pub struct MemberCard {
    /// Number in the lab.
    pub no: MemberNo,
    /// Member id, once known.
    pub id: Option<u64>,
    /// Its condition, such as `disk destroyed`.
    pub what: String,
    /// The line under the condition, such as `revision 1 204`.
    pub detail: String,
    /// Its look.
    pub look: MemberLook,
    /// Term, for the colour.
    pub term: u64,
}

/// Look of a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MemberLook {
    /// Runs or is paused, as a member of this cluster.
    Runs,
    /// Does not run.
    Gone,
    /// Its disk is gone.
    Destroyed,
}

/// Card of a snapshot file.
#[derive(Clone, Debug, PartialEq)]
pub struct FileCard {
    /// File name.
    pub name: String,
    /// Hash of the content.
    pub hash: String,
    /// Result of the integrity check, and the CSS class for it.
    pub integrity: (String, &'static str),
    /// Rows of the table: name and value.
    pub rows: Vec<(&'static str, String)>,
    /// Terminal lines that restore it, or the reason why it cannot be restored now.
    pub restore: Result<Vec<String>, String>,
    /// Acknowledged writes that are not in the file.
    pub lost: LostCard,
}

/// Acknowledged writes that are not in a file.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct LostCard {
    /// The heading.
    pub title: String,
    /// A write is lost, or can be.
    pub any: bool,
    /// Revision, key, and time of the acknowledgement.
    pub rows: Vec<(String, String, String)>,
    /// Number of writes that are not listed.
    pub more: u64,
    /// If a running member still has some of these writes: a sentence about this member, and what
    /// to do.
    pub holder: Option<(String, String)>,
    /// The moment that the file restores, if writes were acknowledged after it.
    pub moment: Option<RestoredMoment>,
}

/// The moment of a file on the time axis of all acknowledged writes.
#[derive(Clone, Debug, PartialEq)]
pub struct RestoredMoment {
    /// Share of the axis before the moment.
    pub percent: u64,
    /// The time of the first write, the moment, and the time of the last write.
    pub labels: [String; 3],
}

impl RecoverySummary {
    /// Builds the view. It is empty if there is neither a snapshot file nor a restored cluster.
    pub fn of(state: &LabState) -> Self {
        let recovery = &state.recovery;
        let restored = recovery.restored();
        if state.snapshots.is_empty() && restored.is_none() {
            return Self::default();
        }
        let old = match restored {
            Some((_, origin)) => recovery.cluster(origin.earlier),
            None => recovery.clusters().next_back(),
        };
        let origin = state.replacing_restore();
        // The most relevant file is the one that was restored, else the one that was saved last.
        let rank = |file: &SnapshotFile| {
            let used = origin.is_some_and(|origin| origin.revision == file.revision);
            let saved = recovery.saved_file(&file.name);
            (used, saved.map_or(0, |saved| saved.at_micros))
        };
        let mut files = Vec::new();
        for file in &state.snapshots {
            let card = file_card(state, file, old, origin);
            match files.first() {
                Some((highest, _)) if *highest >= rank(file) => files.push((rank(file), card)),
                _ => files.insert(0, (rank(file), card)),
            }
        }
        Self {
            old: old.map(|record| cluster_card(state, record, false)),
            new: restored.map(|(record, _)| cluster_card(state, record, true)),
            files: files.into_iter().map(|(_, card)| card).collect(),
            logs: old
                .filter(|_| origin.is_none())
                .map(|old| survivors::logs(state, old))
                .unwrap_or_default(),
            fogged: false,
        }
    }

    /// Returns whether there is nothing to show.
    pub fn is_empty(&self) -> bool {
        self.files.is_empty() && self.new.is_none()
    }
}

/// Makes the card of a cluster. `new` says whether this is the restored cluster. The card of the
/// restored cluster also lists members that have not joined it yet.
fn cluster_card(state: &LabState, record: &ClusterRecord, new: bool) -> ClusterCard {
    let mut members: Vec<_> = record
        .members
        .iter()
        .map(|member_record| {
            let no = member_record.no;
            let id = Some(member_record.id.0);
            let revision = format!("revision {}", grouped(member_record.revision));
            let known = state.members.get(&no);
            let in_this_cluster =
                known.filter(|known| known.id == Some((member_record.id, record.cluster)));
            let process = in_this_cluster.map(|known| &known.process);
            let status = in_this_cluster.and_then(|known| known.status.as_ref());
            let term = status.map_or(0, |status| status.term.0);
            let (what, detail, look) = match (process, status) {
                _ if member_record.wiped => {
                    ("disk destroyed", "process gone".to_owned(), MemberLook::Destroyed)
                }
                (Some(Process::Up { .. }), Some(status)) => {
                    let what = match (status.role, status.leader, new) {
                        (Role::Leader, ..) => "leads",
                        (_, None, _) => "no leader",
                        (_, Some(_), true) => "restored",
                        (_, Some(_), false) => "follows",
                    };
                    (what, revision, MemberLook::Runs)
                }
                (Some(Process::Up { .. }), None) => ("starts", revision, MemberLook::Runs),
                (Some(Process::Paused { .. }), _) => ("paused", revision, MemberLook::Runs),
                (Some(Process::Down { .. } | Process::Planned), _) => {
                    ("process gone", revision, MemberLook::Gone)
                }
                (None, _) => ("process gone", revision, MemberLook::Gone),
            };
            MemberCard { no, id, what: what.to_owned(), detail, look, term }
        })
        .collect();
    if new && state.replacing_restore().is_some() {
        let is_listed =
            |no: MemberNo| record.members.iter().any(|member_record| member_record.no == no);
        let missing = state.current_members().filter(|(no, _)| !is_listed(*no));
        members.extend(missing.map(|(no, _)| MemberCard {
            no,
            id: None,
            what: "not started".to_owned(),
            detail: "n/a".to_owned(),
            look: MemberLook::Gone,
            term: 0,
        }));
    }
    ClusterCard { id: record.cluster.0, members }
}

fn file_card(
    state: &LabState,
    file: &SnapshotFile,
    old: Option<&ClusterRecord>,
    origin: Option<Origin>,
) -> FileCard {
    let (integrity, known) = match &file.integrity {
        Integrity::Verified => (("verified".to_owned(), "holds"), true),
        Integrity::NoHash => (("no hash".to_owned(), "unknown"), true),
        Integrity::Damaged(_) => (("damaged".to_owned(), "fault"), file.revision > 0),
    };
    let if_known = |value: String| if known { value } else { "n/a".to_owned() };
    let saved = state.recovery.saved_file(&file.name);
    let taken = match saved {
        Some(saved) => match (saved.member, saved.copied) {
            (Some(no), false) => no.to_string(),
            (Some(no), true) => format!("{no}'s disk"),
            (None, false) => "n/a".to_owned(),
            (None, true) => "a copy".to_owned(),
        },
        None => "n/a".to_owned(),
    };
    let at = saved.map_or_else(|| "n/a".to_owned(), |saved| run_time(saved.at_micros));
    let rows = vec![
        ("Revision", if_known(grouped(file.revision))),
        ("Rows", if_known(grouped(i64::try_from(file.keys).unwrap_or(i64::MAX)))),
        ("Size", wording::bytes(file.bytes)),
        ("Taken from", taken),
        ("At", at),
    ];
    let restored = origin.is_some_and(|origin| origin.revision == file.revision);
    let lost = match (old, known) {
        (Some(old), true) => {
            lost_card(state, old, file.revision, origin.is_some().then_some(restored))
        }
        _ => LostCard {
            title: "The content of this file is unknown: it is damaged".to_owned(),
            ..LostCard::default()
        },
    };
    let restore = typing::restore_lines(state, file);
    let hash = if_known(format!("{:08x}", file.hash));
    FileCard { name: file.name.clone(), hash, integrity, rows, restore, lost }
}

/// Lists the writes that the old cluster acknowledged after a snapshot's revision. `used` says
/// whether the restored cluster was made from this snapshot; it is `None` if no restore has
/// replaced the old cluster.
fn lost_card(state: &LabState, old: &ClusterRecord, revision: i64, used: Option<bool>) -> LostCard {
    let WriteLoss { count, at_least, newest, span_micros } =
        state.recovery.writes_after(old.cluster, revision);
    let number = match (count, at_least) {
        (1, false) => "1 write".to_owned(),
        (count, false) => format!("{} writes", grouped(i64::try_from(count).unwrap_or(i64::MAX))),
        (count, true) => format!("at least {count} writes"),
    };
    let is_doubtful = may_have_other_writes(&old.members, revision);
    let title = match (used, count) {
        (_, 0) if is_doubtful => "Writes can be missing: members have other revisions".to_owned(),
        (Some(true), 0) => "Every acknowledged write was in the snapshot".to_owned(),
        (Some(true), _) => format!("Acknowledged after the snapshot, and lost: {number}"),
        (_, 0) => "Every acknowledged write is in this snapshot".to_owned(),
        (_, _) => format!("Acknowledged, and not in this snapshot: {number}"),
    };
    let rows: Vec<_> = newest
        .iter()
        .skip(newest.len().saturating_sub(MAX_LISTED))
        .map(|write| {
            let key = if write.key.is_empty() { "a transaction" } else { &write.key };
            (
                grouped(write.revision),
                key.to_owned(),
                format!("acked {}", run_time(write.at_micros)),
            )
        })
        .collect();
    let more = count.saturating_sub(rows.len() as u64);
    let holder = if count > 0 && used.is_none() { find_holder(state, old, revision) } else { None };
    let all = state.recovery.writes_after(old.cluster, 0).span_micros;
    let moment = all.zip(span_micros).map(|((first, last), (at, _))| {
        let (time, revision) = (run_time(at), grouped(revision));
        let moment = format!("This file goes back to {time}, revision {revision}");
        let percent = (at - first) * 100 / (last - first);
        RestoredMoment { percent, labels: [run_time(first), moment, run_time(last)] }
    });
    LostCard { title, any: count > 0 || is_doubtful, rows, more, holder, moment }
}

/// Whether members can have writes that a snapshot lacks, and that the lab has not counted. A higher
/// revision shows another client. A majority with lower ones can have begun again with empty disks.
fn may_have_other_writes(members: &[MemberRecord], revision: i64) -> bool {
    let behind = members.iter().filter(|member| !member.wiped && member.revision < revision);
    behind.count() > members.len() / 2 || members.iter().any(|member| member.revision > revision)
}

/// Describes the running member of the old cluster that has the highest revision. Returns `None` if
/// this revision is not higher than the snapshot's.
fn find_holder(state: &LabState, old: &ClusterRecord, revision: i64) -> Option<(String, String)> {
    let live = |member_record: &MemberRecord| {
        let member = state.members.get(&member_record.no)?;
        let runs = matches!(member.process, Process::Up { .. });
        (runs && member.id == Some((member_record.id, old.cluster)))
            .then_some((member_record.revision, member_record.no))
    };
    // Of several members with the highest revision, take the one with the lowest number.
    let most = old.members.iter().filter_map(live).max_by_key(|(held, no)| (*held, 255 - no.0));
    let (held, no) = most.filter(|(held, _)| *held > revision)?;
    let missing = state.recovery.writes_after(old.cluster, held).count;
    Some(match missing {
        0 => (
            format!("{no} still holds them."),
            " A snapshot taken from it now would lose none.".to_owned(),
        ),
        1 => (format!("{no} still holds all but one."), " Take a snapshot from it.".to_owned()),
        more => (
            format!("{no} holds revision {}.", grouped(held)),
            format!(" A snapshot taken from it now would lose {more}."),
        ),
    })
}

/// Formats a number in groups of three digits.
fn grouped(number: i64) -> String {
    let digits = number.to_string();
    let mut text = String::new();
    for (place, digit) in digits.chars().enumerate() {
        if place > 0 && (digits.len() - place).is_multiple_of(3) {
            text.push('\u{a0}');
        }
        text.push(digit);
    }
    text
}

/// Formats a time of the run: `41.2 s`.
fn run_time(micros: u64) -> String {
    match micros / 1_000_000 {
        seconds @ 0..600 => format!("{seconds}.{} s", micros % 1_000_000 / 100_000),
        _ => wording::clock(micros),
    }
}

#[cfg(test)]
mod tests {
    use lab_protocol::{Answer, Call, ClientNo, Ended, Event, Numbered, OpId, Outcome};
    use node_protocol::{ClusterId, MemberId, Revision, Status};

    use super::*;
    use crate::model::fixtures::{plan, run_started};

    fn apply(state: &mut LabState, event: Event) {
        let at_micros = 41_200_000 + state.seq * 100_000;
        state.apply(&Numbered { seq: state.seq + 1, at_micros, event }, true);
    }

    fn start_member(state: &mut LabState, no: u8, cluster: u64, revision: i64) {
        let (member, id) = (MemberNo(no), MemberId(cluster * 10 + u64::from(no)));
        apply(state, Event::Process { member, process: Process::Up { pid: 1 } });
        apply(state, Event::Identified { member, id, cluster: ClusterId(cluster) });
        let status =
            Status { revision: Revision(revision), leader: Some(id), ..Status::default_at(0) };
        apply(state, Event::Status { member, status: Box::new(status) });
    }

    fn stop_member(state: &mut LabState, no: u8, wiped: bool) {
        let ended = Ended::Signal { number: 9 };
        let process = Process::Down { ended, asked: true, wiped };
        apply(state, Event::Process { member: MemberNo(no), process });
    }

    /// Three members, a snapshot at revision 1 204, and two writes after it.
    fn lab() -> LabState {
        let mut state = LabState::default();
        let start = run_started("", (1..=3).map(plan));
        apply(&mut state, start);
        for no in 1..=3 {
            start_member(&mut state, no, 1, 1_206);
        }
        for revision in 1_203..=1_206 {
            let op = OpId(u64::try_from(revision).expect("positive"));
            let call = Call::Put { key: format!("k{revision}"), value: String::new() };
            let member = MemberNo(1);
            apply(&mut state, Event::Invoked { op, client: ClientNo(1), member, call });
            let answer = Answer { revision, term: 2, value: None, number: 0 };
            apply(&mut state, Event::Returned { op, outcome: Outcome::Ok(answer) });
        }
        let file = SnapshotFile {
            name: "a.db".into(),
            bytes: 53_000,
            integrity: Integrity::Verified,
            hash: 0xe10a_1959,
            revision: 1_204,
            keys: 318,
        };
        apply(&mut state, Event::Snapshots(vec![file]));
        state
    }

    #[test]
    fn before_a_restore_the_lost_writes_and_the_member_that_has_them_are_shown() {
        let mut state = lab();
        stop_member(&mut state, 1, false);
        stop_member(&mut state, 1, true);
        stop_member(&mut state, 2, false);
        let seen = RecoverySummary::of(&state);
        let old = seen.old.expect("there is a cluster");
        let what: Vec<_> = old.members.iter().map(|member| member.what.as_str()).collect();
        assert_eq!(what, ["disk destroyed", "process gone", "follows"]);
        let lost = &seen.files[0].lost;
        assert_eq!(lost.title, "Acknowledged, and not in this snapshot: 2 writes");
        assert_eq!(lost.rows[0].0, "1\u{a0}205");
        assert_eq!(lost.moment.as_ref().expect("two of four writes").percent, 57);
        assert_eq!(lost.holder.as_ref().expect("m3 runs").0, "m3 still holds them.");
        let why = seen.files[0].restore.as_ref().expect_err("m3 runs");
        assert!(why.contains("m3"), "{why}");
    }

    #[test]
    fn the_log_with_the_higher_last_term_is_chosen_although_it_is_shorter() {
        use node_protocol::{Index, Term, telemetry::TermRun};
        let mut state = lab();
        assert!(RecoverySummary::of(&state).logs.is_empty());
        for (no, last, commit, terms) in
            [(1, 50, 10, &[(1, 2)][..]), (2, 20, 20, &[(1, 2), (11, 3)])]
        {
            let run = |&(first, term)| TermRun { first: Index(first), term: Term(term) };
            let (last, commit, terms) =
                (Index(last), Index(commit), terms.iter().map(run).collect());
            let status =
                Box::new(Status { last, persisted: last, commit, terms, ..Status::default_at(0) });
            apply(&mut state, Event::Status { member: MemberNo(no), status });
            stop_member(&mut state, no, false);
        }
        stop_member(&mut state, 3, true);
        let logs = RecoverySummary::of(&state).logs;
        let seen: Vec<_> = logs.iter().map(|log| (log.is_newest, &log.parts[..])).collect();
        let [old, new] =
            [[(0, 20, 2, true), (20, 80, 2, false)], [(0, 20, 2, true), (20, 20, 3, true)]].map(
                |parts| {
                    parts.map(|(left_percent, width_percent, term, is_committed)| {
                        survivors::LogPart { left_percent, width_percent, term, is_committed }
                    })
                },
            );
        assert_eq!(seen, [(false, &old[..]), (true, &new[..])]);
    }

    #[test]
    fn after_a_restore_both_clusters_are_shown() {
        let mut state = lab();
        for no in 1..=3 {
            stop_member(&mut state, no, false);
        }
        stop_member(&mut state, 2, true);
        let (member, cluster) = (MemberNo(1), ClusterId(2));
        apply(&mut state, Event::Restored { member, cluster, revision: 1_204, began_at: 1_204 });
        start_member(&mut state, 1, 2, 1_204);
        start_member(&mut state, 2, 2, 1_204);
        let seen = RecoverySummary::of(&state);
        let words = |card: &ClusterCard| {
            let word = |member: &MemberCard| format!("{} {}", member.no, member.what);
            card.members.iter().map(word).collect::<Vec<_>>()
        };
        let (old, new) = (seen.old.expect("old"), seen.new.expect("new"));
        assert_eq!((old.id, new.id), (1, 2));
        assert_eq!(words(&old), ["m1 process gone", "m2 disk destroyed", "m3 process gone"]);
        assert_eq!(words(&new), ["m1 restored", "m2 restored", "m3 not started"]);
        let lost = &seen.files[0].lost;
        assert_eq!(lost.title, "Acknowledged after the snapshot, and lost: 2 writes");
        assert_eq!(lost.holder, None);
    }

    #[test]
    fn a_restore_beside_the_working_cluster_loses_nothing() {
        let mut state = lab();
        state.configuration.cluster = ClusterId(1);
        apply(&mut state, Event::MemberDiscovered { plan: plan(4) });
        let (member, cluster) = (MemberNo(4), ClusterId(2));
        apply(&mut state, Event::Restored { member, cluster, revision: 1_204, began_at: 1_204 });
        start_member(&mut state, 4, 2, 1_204);
        let seen = RecoverySummary::of(&state);
        assert_eq!(seen.new.expect("the copy").members.len(), 1);
        let lost = &seen.files[0].lost;
        assert_eq!(lost.title, "Acknowledged, and not in this snapshot: 2 writes");
        assert_eq!(lost.holder.as_ref().expect("all run").0, "m1 still holds them.");
    }

    #[test]
    fn a_snapshot_is_doubted_beside_a_higher_revision_or_a_lower_majority() {
        for (revisions, is_doubted) in
            [([9, 9, 9], false), ([9, 9, 2], false), ([9, 9, 10], true), ([9, 2, 2], true)]
        {
            let (no, id) = (MemberNo(1), MemberId(1));
            let members = revisions.map(|revision| MemberRecord { no, id, revision, wiped: false });
            assert_eq!(may_have_other_writes(&members, 9), is_doubted, "{revisions:?}");
        }
    }
}
