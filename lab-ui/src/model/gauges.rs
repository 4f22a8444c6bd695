//! The rows beside the members of a lesson: a name, a bar and a sentence for each thing that it is about.
//!
//! `subjects` in `lab_protocol::state` computes the lease, the watch and the keys from the events.

use std::collections::BTreeSet;

use lab_protocol::state::{
    LabState, MemberState, Standing, story::join_names, subjects::KeyChange,
};
use lab_protocol::{LessonDetail, MemberNo, PicturePart, Process};
use node_protocol::{Role, Status};

use super::{logs, parts, wording};

/// etcd's default quota.
const QUOTA_BYTES: u64 = 2 << 30;

/// An fsync of this duration fills its bar, and counts as slow from a tenth of it.
const FULL_SYNC_MICROS: u64 = 1_000_000;

/// A bar has only this many of the newest revisions, because clients write while the
/// learner thinks.
const BAR_ENTRIES: u64 = 100;

/// One row.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Gauge {
    /// The thing, such as `Lease` or `m1`.
    pub name: String,
    /// Its state in words.
    pub text: String,
    /// The filled part of the bar, 0 to 1.
    pub part: f32,
    /// The state is a harm.
    pub is_bad: bool,
    /// The text is a key's value, so the row has no bar.
    pub is_value: bool,
}

impl Gauge {
    fn new(text: String, amount: u64, of: u64) -> Self {
        Self { text, part: (amount as f32 / of.max(1) as f32).min(1.0), ..Self::default() }
    }

    /// Creates the row of an index or a revision.
    fn position(text: String, at: u64, newest: u64) -> Self {
        let start = newest.saturating_sub(BAR_ENTRIES);
        Self::new(text, at.saturating_sub(start), newest - start)
    }

    fn empty(text: &str) -> Self {
        Self::new(text.into(), 0, 1)
    }

    fn named(self, name: &str) -> Self {
        Self { name: name.into(), ..self }
    }

    fn bad_if(self, is_bad: bool) -> Self {
        Self { is_bad, ..self }
    }
}

/// Returns the rows of the lesson in the order of its file, or the rows of the followed `key`.
pub fn of(state: &LabState, key: &str) -> Vec<Gauge> {
    let each = |gauge: &dyn Fn(&MemberState, &Status) -> Gauge| -> Vec<Gauge> {
        let row = |(no, member): (MemberNo, &MemberState)| {
            let known = logs::status(member).map(|status| gauge(member, status));
            let missing = if member.has_lost_disk { "its disk is empty" } else { "not started" };
            known.unwrap_or_else(|| Gauge::empty(missing)).named(&no.to_string())
        };
        let added = only_added(state).map(|name| Gauge::empty("not started").named(name));
        state.current_members().map(row).chain(added).collect()
    };
    if !key.is_empty() {
        return each(&|member, status| value(state, key, member, status));
    }
    let mut rows = Vec::new();
    for detail in &state.lesson_details {
        let LessonDetail::Shows(part) = detail else { continue };
        rows.extend(match part {
            PicturePart::Revisions => each(&|member, status| revision(state, member, status)),
            PicturePart::Disks => each(&|_, status| disk(state, status)),
            PicturePart::Lease => vec![lease(state).named("Lease")],
            PicturePart::Watch => vec![watch(state).named("The watch")],
            PicturePart::Quota => vec![quota(state).named("Quota")],
            PicturePart::Zones => parts::zones(state).map(|it| zone(state, it)).collect(),
            PicturePart::Traffic => traffic(state),
            PicturePart::Values => values(state),
            PicturePart::Entries
            | PicturePart::Logs
            | PicturePart::Backups
            | PicturePart::Keys
            | PicturePart::Requests
            | PicturePart::Quorum
            | PicturePart::Timeline => continue,
        });
    }
    rows
}

/// Returns the name of a member that a typed `member add` has added, until the member starts.
pub(super) fn only_added(state: &LabState) -> Option<&str> {
    let mut lines = state.terminal.lines().rev();
    let name = lines.find_map(|line| line.arguments_of(["member", "add"]))?.next()?;
    (!state.members.contains_key(&name.parse().ok()?) && state.configured_members().is_none())
        .then_some(name)
}

fn highest(state: &LabState, number: fn(&Status) -> u64) -> u64 {
    state.members.values().filter_map(logs::status).map(number).max().unwrap_or(0)
}

fn revision_of(status: &Status) -> u64 {
    status.revision.0.unsigned_abs()
}

/// Whether a member leads in the newest term. The reports of its followers can be newer than its own.
fn leads(state: &LabState, status: &Status) -> bool {
    state.leader().is_some()
        && status.role == Role::Leader
        && status.term.0 == highest(state, |it| it.term.0)
}

/// Adds the number of committed entries that a member lacks, or has not applied.
fn with_lag(state: &LabState, status: &Status, text: String) -> String {
    let committed =
        if leads(state, status) { status.commit.0 } else { highest(state, |it| it.commit.0) };
    match committed.saturating_sub(status.applied.0) {
        // A healthy follower learns of a commit a moment after the leader.
        0..3 => text,
        lag => format!("{text}; {lag} entries behind"),
    }
}

fn revision(state: &LabState, member: &MemberState, status: &Status) -> Gauge {
    let (revision, id) = (revision_of(status), member.id.map_or(0, |(_, cluster)| cluster.0));
    let text = format!("keys of revision {revision}; cluster id {:04x}", id >> 48);
    Gauge::position(text, revision, highest(state, revision_of))
        .bad_if(member.standing == Standing::Elsewhere)
}

fn disk(state: &LabState, status: &Status) -> Gauge {
    let micros = status.fsync_last_micros.into();
    let text = with_lag(state, status, format!("disk: {} for an fsync", wording::latency(micros)));
    Gauge::new(text, micros, FULL_SYNC_MICROS).bad_if(micros >= FULL_SYNC_MICROS / 10)
}

/// Returns the time that the leader's count has left of the lease, and the whole time.
pub fn lease_micros(state: &LabState) -> Option<(u64, u64)> {
    let lease = state.subjects.lease?;
    let extension = state.lesson_details.iter().find_map(|detail| match detail {
        LessonDetail::ElectionTimeoutMillis(millis) if lease.is_extended => {
            Some(u64::from(*millis))
        }
        _ => None,
    });
    let whole = u64::from(lease.ttl_seconds) * 1_000_000 + extension.unwrap_or(0) * 1_000;
    Some((whole.saturating_sub(lease.counted_micros), whole))
}

fn lease(state: &LabState) -> Gauge {
    let Some((lease, (left, whole))) = state.subjects.lease.zip(lease_micros(state)) else {
        return Gauge::empty("none yet");
    };
    let until = lease.ended_micros.unwrap_or(state.at_micros);
    let age = wording::ago(until.saturating_sub(lease.granted_micros));
    match (lease.ended_micros, state.leader()) {
        (Some(_), _) => Gauge::empty(&format!("ended after {age}")),
        (None, None) => Gauge::empty(&format!("{age} old; no leader counts")),
        (None, Some(no)) => {
            Gauge::new(format!("{age} old; {no} counts {} more", wording::ago(left)), left, whole)
        }
    }
}

fn watch(state: &LabState) -> Gauge {
    let known = state.subjects.watch.and_then(|watch| watch.member.zip(watch.revision));
    let Some((no, seen)) = known else { return Gauge::empty("not connected") };
    let (seen, newest) = (seen.unsigned_abs(), highest(state, revision_of));
    let text = format!("at {no}: has seen revision {seen} of {}", newest.max(seen));
    Gauge::position(text, seen, newest).bad_if(newest > seen + 5)
}

fn quota(state: &LabState) -> Gauge {
    let quota = state.lesson_details.iter().find_map(|detail| match detail {
        LessonDetail::QuotaBytes(bytes @ 1..) => Some(*bytes),
        _ => None,
    });
    let (used, quota) = (highest(state, |it| it.state_bytes), quota.unwrap_or(QUOTA_BYTES));
    let text =
        format!("keys and old values: {} of {}", wording::bytes(used), wording::bytes(quota));
    Gauge::new(text, used, quota).bad_if(used > quota / 10 * 9)
}

fn zone(state: &LabState, (name, members): (&str, &[MemberNo])) -> Gauge {
    let known = members.iter().filter_map(|no| state.members.get(no));
    let up = known.filter(|member| matches!(member.process, Process::Up { .. })).count() as u64;
    let (names, all) = (join_names(members.iter().copied()), members.len() as u64);
    Gauge::new(format!("{names}: {up} of {all} up"), up, all)
        .named(&parts::zone_label(name))
        .bad_if(up == 0)
}

/// Returns the rows of the members that have sent the most and the fewest messages.
fn traffic(state: &LabState) -> Vec<Gauge> {
    let sent = state.members.keys().map(|no| {
        let links = state.links.iter().filter(|(link, _)| link.from == *no);
        (links.map(|(_, link)| link.traffic.sent).sum::<u64>(), *no)
    });
    let Some((most, fewest)) = sent.clone().max().zip(sent.min()) else { return Vec::new() };
    let row = |(count, no): (u64, MemberNo)| {
        Gauge::new(format!("has sent {count} messages"), count, most.0).named(&no.to_string())
    };
    vec![row(most), row(fewest)]
}

/// Returns a row with the newest value of each followed key that exists. After a change that the
/// journal does not describe, such as a typed one, the values are not known.
fn values(state: &LabState) -> Vec<Gauge> {
    let changes = &state.subjects.changes;
    if changes.last().is_some_and(|it| it.revision.unsigned_abs() < highest(state, revision_of)) {
        return Vec::new();
    }
    let keys = BTreeSet::from_iter(changes.iter().map(|change| &change.key));
    let row = |key: &String| {
        let value = changes.iter().rfind(|change| change.key == *key)?.value.as_ref()?;
        Some(Gauge { is_value: true, ..Gauge::empty(&format!("{key} = {value}")).named("Key") })
    };
    keys.into_iter().filter_map(row).collect()
}

/// Describes the newest known change of a key that a member has applied.
fn value(state: &LabState, key: &str, member: &MemberState, status: &Status) -> Gauge {
    let changes = || state.subjects.changes.iter().filter(|change| change.key == key);
    let applied = changes().rfind(|change| change.revision <= status.revision.0);
    let is_newest = applied == changes().next_back();
    let text = match applied {
        _ if member.standing == Standing::Elsewhere => return Gauge::empty("of another cluster"),
        None if is_newest => return Gauge::empty("write the key to see it here"),
        None => "has not applied the write".into(),
        Some(KeyChange { value: None, revision, .. }) => format!("deleted at revision {revision}"),
        Some(KeyChange { value: Some(value), revision, .. }) => {
            format!("{key}={value} since revision {revision}")
        }
    };
    Gauge::new(if is_newest { text } else { format!("out of date: {text}") }, 1, 1)
        .bad_if(!is_newest)
}
