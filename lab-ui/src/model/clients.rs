//! The clients at one moment: which of their requests succeed, wait or have an unknown outcome, and
//! to which members they send them.

use lab_protocol::state::{
    LabState, Standing,
    tape::{BUCKET_MICROS, Bucket, Outcomes},
};
use lab_protocol::{Link, LinkCondition, MemberNo, Process};

use super::wording;

/// Number of the tape's buckets in a second.
const SECOND: u64 = 1_000_000 / BUCKET_MICROS;

/// Failed requests and unknown outcomes are shown for this many buckets: five seconds.
const RECENT: u64 = 5 * SECOND;

/// Waiting requests are shown if one has waited for this many buckets. In a healthy cluster a few
/// requests always wait, and their number changes too fast to be read.
const LONG_WAIT: u64 = 3;

/// The state of some requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    /// They succeeded.
    Ok,
    /// They have no answer yet.
    Waiting,
    /// They ended without an answer, so they may or may not have happened.
    Unknown,
    /// They failed without effect.
    Failed,
}

/// The requests with one fate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RequestGroup {
    /// Their fate.
    pub fate: Fate,
    /// Their number.
    pub count: u64,
    /// The description.
    pub text: String,
}

/// Returns the recent writes by fate or, if no client has written lately, the reads.
///
/// The newest bucket is not complete, so it counts only if the picture `is_still`. Otherwise the
/// rate would rise and fall ten times a second.
pub fn requests(state: &LabState, now_micros: u64, is_still: bool) -> Vec<RequestGroup> {
    let tape = &state.tape;
    // The page's clock is ahead of the events that are still on their way to it.
    let now_micros = if is_still { now_micros } else { state.at_micros };
    let end = now_micros / BUCKET_MICROS + u64::from(is_still);
    let sum = |from: u64, until: u64, count: &dyn Fn(&Bucket) -> u64| -> u64 {
        (from..until).filter_map(|number| tape.bucket_at(number * BUCKET_MICROS)).map(count).sum()
    };
    let last =
        |buckets, count: &dyn Fn(&Bucket) -> u64| sum(end.saturating_sub(buckets), end, count);
    let are_writes = tape.waiting_writes() > 0 || last(RECENT, &|bucket| bucket.writes.all()) > 0;
    let of = |bucket: &Bucket| -> (Outcomes, u32) {
        match are_writes {
            true => (bucket.writes, bucket.waiting_writes),
            false => (bucket.reads, bucket.waiting_reads),
        }
    };
    let newest = state.at_micros / BUCKET_MICROS;
    let earlier = (now_micros / BUCKET_MICROS).saturating_sub(LONG_WAIT).min(newest);
    let waits_long = sum(earlier, earlier + 1, &|bucket| of(bucket).1.into())
        > sum(earlier + 1, newest + 1, &|bucket| of(bucket).0.all());
    let gap = tape.open_gap(now_micros);
    let waiting =
        tape.buckets.back().filter(|_| waits_long || gap.is_some()).map_or(0, |it| of(it).1);
    let mut groups = Vec::new();
    if let Some(gap) = gap {
        let time = wording::ago(gap.micros());
        let text = format!("no write ok for {time}");
        groups.push(RequestGroup { fate: Fate::Ok, count: 0, text });
    }
    let counts = [
        (Fate::Ok, if gap.is_some() { 0 } else { last(SECOND, &|bucket| of(bucket).0.ok) }),
        (Fate::Waiting, waiting.into()),
        (Fate::Unknown, last(RECENT, &|bucket| of(bucket).0.info)),
        (Fate::Failed, last(RECENT, &|bucket| of(bucket).0.fail)),
    ];
    for (fate, count) in counts.into_iter().filter(|(_, count)| *count > 0) {
        groups.push(describe(fate, count, are_writes));
    }
    groups
}

fn describe(fate: Fate, count: u64, are_writes: bool) -> RequestGroup {
    let text = match (fate, are_writes, count) {
        (Fate::Ok, true, 1) => "1 write ok in the last second".to_owned(),
        (Fate::Ok, true, _) => format!("{count} writes ok in the last second"),
        (Fate::Ok, false, 1) => "1 read ok in the last second".to_owned(),
        (Fate::Ok, false, _) => format!("{count} reads ok in the last second"),
        (Fate::Waiting, true, 1) => "1 write waits".to_owned(),
        (Fate::Waiting, true, _) => format!("{count} writes wait"),
        (Fate::Waiting, false, 1) => "1 read waits".to_owned(),
        (Fate::Waiting, false, _) => format!("{count} reads wait"),
        (Fate::Unknown, ..) => format!("{count} unknown in the last 5 s"),
        (Fate::Failed, ..) => format!("{count} failed in the last 5 s"),
    };
    RequestGroup { fate, count, text }
}

/// Returns the condition of the clients' links with a member: that of a direction that is not open,
/// if there is one. Returns `None` if both are open and the clients do not use the member.
pub fn connection(state: &LabState, no: MemberNo) -> Option<LinkCondition> {
    let links = [(MemberNo::CLIENTS, no), (no, MemberNo::CLIENTS)];
    let disturbed = links.iter().find_map(|&(from, to)| state.client_links.get(&Link { from, to }));
    let member = state.members.get(&no)?;
    let runs = matches!(member.process, Process::Up { .. } | Process::Paused { .. });
    let has_workload = state.workload.as_ref().is_some_and(|spec| {
        let is_chosen = spec.members.is_empty() && member.standing == Standing::Voter;
        !spec.is_idle() && (is_chosen || spec.members.contains(&no))
    });
    let mut operations = state.tape.single_operations.iter();
    let is_used = has_workload || operations.any(|it| it.member == no && it.returned.is_none());
    disturbed.copied().or((runs && is_used).then_some(LinkCondition::Open))
}

#[cfg(test)]
mod tests {
    use lab_protocol::WorkloadSpec;

    use super::*;
    use crate::model::fixtures::planned;

    /// Returns the texts after ten seconds in which each bucket is `bucket(number)`.
    fn texts(bucket: fn(u64) -> Bucket) -> Vec<String> {
        let mut state = LabState { at_micros: 10_000_000, ..planned(3) };
        state.tape.buckets = (0..=100).map(bucket).collect();
        requests(&state, state.at_micros, false).into_iter().map(|group| group.text).collect()
    }

    const FIVE_OK: Outcomes = Outcomes { ok: 5, fail: 0, info: 0 };

    #[test]
    fn a_short_wait_is_not_shown() {
        let healthy = |_| Bucket { writes: FIVE_OK, waiting_writes: 2, ..Bucket::default() };
        assert_eq!(texts(healthy), ["50 writes ok in the last second"]);
    }

    #[test]
    fn a_long_wait_is_shown_while_other_writes_succeed() {
        let partly = |_| Bucket { writes: FIVE_OK, waiting_writes: 40, ..Bucket::default() };
        assert_eq!(texts(partly), ["50 writes ok in the last second", "40 writes wait"]);
    }

    #[test]
    fn unknown_outcomes_are_shown_for_five_seconds() {
        let unknown = |number| {
            let info = u64::from(number == 49 || number == 50);
            Bucket { writes: Outcomes { ok: 0, fail: 0, info }, ..Bucket::default() }
        };
        assert_eq!(texts(unknown), ["1 unknown in the last 5 s"]);
    }

    #[test]
    fn reads_are_shown_if_no_client_writes() {
        let reads = |_| Bucket { reads: FIVE_OK, ..Bucket::default() };
        assert_eq!(texts(reads), ["50 reads ok in the last second"]);
        assert!(texts(|_| Bucket::default()).is_empty());
    }

    #[test]
    fn clients_use_the_running_members_of_their_workload() {
        let mut state = planned(3);
        state.members.values_mut().for_each(|member| member.process = Process::Up { pid: 1 });
        state.workload = Some(WorkloadSpec { members: [MemberNo(1)].into(), ..Default::default() });
        let link = Link { from: MemberNo(3), to: MemberNo::CLIENTS };
        state.client_links.insert(link, LinkCondition::Cut);
        let connections = [1, 2, 3].map(|no| connection(&state, MemberNo(no)));
        assert_eq!(connections, [Some(LinkCondition::Open), None, Some(LinkCondition::Cut)]);
    }
}
