//! Compares the responses of one watch with the known changes.

use std::collections::BTreeMap;

use lab_protocol::{MemberNo, Row, WatchContent, WatchEvent, WatchEventKind, WatchResponse};

use super::known_changes::{Change, KnownChanges, KnownFrom, RevisionChanges};
use super::received::{Step, Watch};
use super::rows::{KeyState, StoredRow, is_plausible};
use super::rule::{WatchRule, WatchViolation};
use crate::linear::Run;

/// A compaction that happened or may have happened: the event of its invocation, and the revision
/// before which all old revisions were dropped.
pub(super) type Compaction = (u64, i64);

/// Counters of a watch without violations.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct WatchCounts {
    pub(super) events: usize,
    pub(super) bookmarks: usize,
    pub(super) resumed: usize,
    pub(super) compacted: usize,
}

/// Judges a watch over all its streams.
pub(super) fn judge(
    watch: &Watch,
    known_changes: &KnownChanges<'_>,
    run: Run<'_>,
    compactions: &[Compaction],
) -> Result<WatchCounts, WatchViolation> {
    let mut judge = Judge {
        watch,
        known_changes,
        run,
        compactions,
        member: watch.member,
        opened: watch.opened,
        from: None,
        next: 0,
        is_open: true,
        is_created: false,
        is_resumed: false,
        is_fresh: true,
        last: None,
        received_changes: BTreeMap::new(),
        bookmark: None,
        counts: WatchCounts::default(),
    };
    judge.request_from(watch.request.start_revision);
    for (seq, step) in &watch.steps {
        match step {
            Step::Response(response) if judge.is_open => judge.receive(*seq, response)?,
            Step::Response(_) => {}
            Step::Closed => judge.end_stream()?,
            Step::Resumed { member, start_revision } => {
                judge.end_stream()?;
                judge.resume(*seq, *member, *start_revision);
            }
        }
    }
    judge.end_stream()?;
    Ok(judge.counts)
}

/// The state of a watch while its responses are judged.
struct Judge<'a> {
    watch: &'a Watch,
    known_changes: &'a KnownChanges<'a>,
    run: Run<'a>,
    compactions: &'a [Compaction],
    /// The member of the current stream, and the event that opened the stream.
    member: MemberNo,
    opened: u64,
    /// The start revision of the current stream. `None` while it is not known.
    from: Option<i64>,
    /// All events before this revision have been received.
    next: i64,
    /// Whether the current stream has not ended.
    is_open: bool,
    /// Whether the member has confirmed the current stream's watch.
    is_created: bool,
    /// Whether the watch has resumed after an earlier stream.
    is_resumed: bool,
    /// Whether the current stream has not yet received an event.
    is_fresh: bool,
    /// The revision of the last received change, and the event of its response.
    last: Option<(i64, u64)>,
    /// All received changes, with their events.
    received_changes: BTreeMap<(i64, &'a str), u64>,
    /// The highest bookmark of the current stream, and its event.
    bookmark: Option<(i64, u64)>,
    counts: WatchCounts,
}

impl<'a> Judge<'a> {
    /// Sets the start revision of a new stream; 0 means the next revision.
    fn request_from(&mut self, start_revision: i64) {
        self.from = None;
        if start_revision > 0 {
            self.start_at(start_revision);
        }
    }

    /// Sets the start revision when it becomes known. Forgets all events from this revision on,
    /// because the watch receives them again.
    fn start_at(&mut self, from: i64) {
        (self.from, self.next) = (Some(from), from);
        self.received_changes.split_off(&(from, ""));
        self.last = self.last.map(|(revision, seq)| (revision.min(from.saturating_sub(1)), seq));
        self.bookmark = None;
    }

    fn resume(&mut self, seq: u64, member: MemberNo, start_revision: i64) {
        (self.opened, self.member) = (seq, member);
        (self.is_open, self.is_created) = (true, false);
        (self.is_resumed, self.is_fresh) = (true, true);
        self.request_from(start_revision);
        self.counts.resumed += 1;
    }

    fn receive(&mut self, seq: u64, response: &'a WatchResponse) -> Result<(), WatchViolation> {
        match &response.content {
            WatchContent::Created => {
                self.is_created = true;
                if self.from.is_none() {
                    self.start_at(response.revision.saturating_add(1));
                }
                Ok(())
            }
            WatchContent::Events(events) => self.receive_events(seq, response.revision, events),
            // The bookmark was sent for other watches of the same connection.
            WatchContent::Progress if !self.is_created => Ok(()),
            WatchContent::Progress => {
                self.check_bookmark(seq, response.revision)?;
                self.counts.bookmarks += 1;
                if self.bookmark.is_none_or(|(revision, _)| revision < response.revision) {
                    self.bookmark = Some((response.revision, seq));
                }
                Ok(())
            }
            WatchContent::Compacted { compact_revision } => {
                self.check_compacted(seq, *compact_revision)?;
                self.counts.compacted += 1;
                self.end_stream()
            }
            WatchContent::Canceled { .. } => self.end_stream(),
        }
    }

    /// Checks that a bookmark does not go back. A client resumes after its last bookmark, so it
    /// would receive events twice, or events from before the start of its watch.
    fn check_bookmark(&self, seq: u64, revision: i64) -> Result<(), WatchViolation> {
        let higher_bookmark = self.bookmark.filter(|(mark, _)| revision < *mark);
        let later_event = self.last.filter(|(last, _)| revision < *last && !self.is_fresh);
        let (why, earlier) = if let Some((mark, earlier)) = higher_bookmark {
            (format!("after a bookmark for revision {mark}"), Some(earlier))
        } else if let Some((last, earlier)) = later_event {
            (format!("after an event of revision {last}"), Some(earlier))
        } else if revision.saturating_add(1) < self.next {
            (format!("although its next revision was {}", self.next), None)
        } else {
            return Ok(());
        };
        let why = format!("{} got a bookmark for revision {revision}, {why}", self.describe());
        let evidence = [self.opened, seq].into_iter().chain(earlier).collect();
        Err(WatchViolation {
            watch: self.watch.id,
            seq,
            rule: WatchRule::Bookmarkable,
            why,
            evidence,
        })
    }

    fn receive_events(
        &mut self,
        seq: u64,
        at: i64,
        events: &'a [WatchEvent],
    ) -> Result<(), WatchViolation> {
        let (Some(first), Some(last)) = (events.first(), events.last()) else { return Ok(()) };
        if self.from.is_none() {
            self.start_at(first.row.mod_revision);
        }
        for event in events {
            self.check_event(seq, at, event)?;
        }
        self.check_complete(seq, last.row.mod_revision, "events")?;
        self.next = self.next.max(last.row.mod_revision.saturating_add(1));
        self.is_fresh = false;
        self.counts.events += events.len();
        Ok(())
    }

    fn check_event(
        &mut self,
        seq: u64,
        at: i64,
        event: &'a WatchEvent,
    ) -> Result<(), WatchViolation> {
        let (key, revision) = (event.row.key.as_str(), event.row.mod_revision);
        if !self.watch.matches(key, event.kind) {
            return Err(self.event_violation(
                WatchRule::Filtered,
                seq,
                event,
                "which it did not ask for",
                [],
            ));
        }
        if let Some(&earlier) = self.received_changes.get(&(revision, key)) {
            let why = format!("which it had already received in event {earlier} of the journal");
            return Err(self.event_violation(WatchRule::Unique, seq, event, why, [earlier]));
        }
        if let Some((last, earlier)) = self.last.filter(|(last, _)| revision < *last) {
            let why = format!("after revision {last}");
            return Err(self.event_violation(WatchRule::Ordered, seq, event, why, [earlier]));
        }
        if let Some(from) = self.from.filter(|from| revision < *from) {
            let rule = if self.is_resumed { WatchRule::Resumable } else { WatchRule::Filtered };
            let why = format!("but had asked for events from revision {from} on");
            return Err(self.event_violation(rule, seq, event, why, []));
        }
        if let Some((bookmark, earlier)) = self.bookmark.filter(|(mark, _)| revision <= *mark) {
            let why = format!("after a bookmark for revision {bookmark}");
            return Err(self.event_violation(WatchRule::Bookmarkable, seq, event, why, [earlier]));
        }
        if let Some((_, earlier)) = self.last.filter(|last| last.0 == revision && last.1 != seq) {
            let why = "although another response had events of the same revision";
            return Err(self.event_violation(WatchRule::Atomic, seq, event, why, [earlier]));
        }
        if revision > at {
            let why = format!("at revision {at}, before it happened");
            return Err(self.event_violation(WatchRule::Reliable, seq, event, why, []));
        }
        if self.known_changes.is_known {
            self.check_content(seq, event)?;
        }
        self.received_changes.insert((revision, key), seq);
        self.last = Some((revision, seq));
        Ok(())
    }

    /// Checks that a received change happened, with this content.
    fn check_content(&self, seq: u64, event: &WatchEvent) -> Result<(), WatchViolation> {
        let Some(known_revision) = self.known_changes.at(event.row.mod_revision) else {
            let why = "but there is no such revision";
            return Err(self.event_violation(WatchRule::Reliable, seq, event, why, []));
        };
        let wrong = |why: String, by: KnownFrom| {
            Err(self.event_violation(WatchRule::Reliable, seq, event, why, self.evidence(by)))
        };
        if let Some((why, by)) = &known_revision.unexplained {
            return wrong(format!("but {why}"), by.map_or(known_revision.by, KnownFrom::Operation));
        }
        let by = self.describe_maker(known_revision);
        let Some(change) = known_revision.changes.iter().find(|change| change.key == event.row.key)
        else {
            return wrong(format!("but {by} did not touch that key"), known_revision.by);
        };
        if let KnownFrom::Operation(position) = known_revision.by
            && self.run.operations()[position].invoked.seq > seq
        {
            return wrong(format!("before {by} was sent"), known_revision.by);
        }
        let new_row = (event.kind == WatchEventKind::Put).then_some(&event.row);
        match (&change.now, new_row) {
            (Some(stored), Some(row)) => {
                if let Some(why) = differs(row, stored) {
                    let is_same_write = row.value == stored.value && row.lease == stored.lease;
                    let rule =
                        if is_same_write { WatchRule::Versioned } else { WatchRule::Reliable };
                    let why = format!("with {why}, as {by} wrote it");
                    let evidence = self.evidence(known_revision.by);
                    return Err(self.event_violation(rule, seq, event, why, evidence));
                }
            }
            (None, None) => {}
            (Some(_), None) => return wrong(format!("but {by} wrote it"), known_revision.by),
            (None, Some(_)) => return wrong(format!("but {by} deleted it"), known_revision.by),
        }
        self.check_previous_row(seq, event, known_revision, change)
    }

    /// Checks the previous row: it must be right, present if requested, and absent otherwise. It
    /// may be missing if it was compacted.
    fn check_previous_row(
        &self,
        seq: u64,
        event: &WatchEvent,
        known_revision: &RevisionChanges<'_>,
        change: &Change<'_>,
    ) -> Result<(), WatchViolation> {
        let (key, revision) = (&event.row.key, event.row.mod_revision);
        let had_row = event.kind == WatchEventKind::Delete || event.row.version > 1;
        let why = match (&event.prev, &change.before) {
            (None, _) if !self.watch.request.prev_kv || !had_row => None,
            (None, _) => {
                let mut dropped = self.compactions.iter();
                let is_dropped = dropped
                    .any(|(requested, before)| *requested < seq && *before >= revision)
                    || self.run.seen.may_be_compacted(revision, seq);
                (!is_dropped).then(|| "without the previous row, which was not compacted".into())
            }
            (Some(_), _) if !self.watch.request.prev_kv => {
                Some("with the previous row, which it did not ask for".into())
            }
            (Some(_), _) if !had_row => Some("with a previous row, but there was none".into()),
            (Some(prev), _) if prev.key != *key => {
                Some("with a previous row of another key".into())
            }
            (Some(prev), KeyState::Known(Some(stored))) => {
                differs(prev, stored).map(|why| format!("with a previous row of {why}"))
            }
            (Some(_), KeyState::Known(None)) => {
                Some("with a previous row, but there was none".into())
            }
            (Some(prev), KeyState::Unknown) => {
                let is_before = prev.mod_revision < revision
                    && is_plausible(prev.mod_revision, (prev.create_revision, prev.version));
                let row = &event.row;
                let fits_new_row = event.kind == WatchEventKind::Delete
                    || (prev.create_revision, prev.version + 1)
                        == (row.create_revision, row.version);
                (!is_before || !fits_new_row)
                    .then(|| "with a row that cannot be the previous one".into())
            }
        };
        match why {
            None => Ok(()),
            Some(why) => Err(self.event_violation(
                WatchRule::PrevKv,
                seq,
                event,
                why,
                self.evidence(known_revision.by),
            )),
        }
    }

    /// Checks that the watch has received all its events up to a revision.
    fn check_complete(&self, seq: u64, upto: i64, by_what: &str) -> Result<(), WatchViolation> {
        for known_revision in self.known_changes.between(self.next, upto) {
            let missing = known_revision.changes.iter().find(|change| {
                change.is_certain
                    && self.watch.matches(change.key, change.kind())
                    && !self.received_changes.contains_key(&(known_revision.revision, change.key))
            });
            let Some(missing) = missing else { continue };
            let mut of_revision = self.received_changes.range(
                (known_revision.revision, "")..(known_revision.revision.saturating_add(1), ""),
            );
            let rule = match of_revision.next() {
                Some(_) => WatchRule::Atomic,
                None if self.is_resumed && self.is_fresh => WatchRule::Resumable,
                None => WatchRule::Reliable,
            };
            let what = describe(missing.kind(), missing.key, known_revision.revision);
            let why = format!(
                "{} got {by_what} up to revision {upto}, but not the {what} by {}",
                self.describe(),
                self.describe_maker(known_revision)
            );
            let mut evidence = vec![self.opened, seq];
            evidence.extend(self.evidence(known_revision.by));
            return Err(WatchViolation { watch: self.watch.id, seq, rule, why, evidence });
        }
        Ok(())
    }

    fn check_compacted(&self, seq: u64, compact_revision: i64) -> Result<(), WatchViolation> {
        let mut compactions = self.compactions.iter();
        let requested =
            compactions.find(|(requested, before)| *requested < seq && *before == compact_revision);
        let by_another = self.run.seen.may_be_compacted(compact_revision, seq);
        let why = match self.from {
            _ if requested.is_none() && !by_another => {
                "but no client had asked for that compaction".into()
            }
            None => "but had asked for future events".into(),
            Some(_) if self.next < compact_revision => return Ok(()),
            Some(_) => format!("but its next revision was {}", self.next),
        };
        let watch = self.describe();
        let why = format!(
            "{watch} was cancelled because revision {compact_revision} is compacted, {why}"
        );
        let requested = requested.map(|(requested, _)| *requested);
        let evidence = [self.opened, seq].into_iter().chain(requested);
        Err(WatchViolation {
            watch: self.watch.id,
            seq,
            rule: WatchRule::Compacted,
            why,
            evidence: evidence.collect(),
        })
    }

    /// Ends the current stream: all events up to its bookmark must have been received.
    fn end_stream(&mut self) -> Result<(), WatchViolation> {
        if std::mem::replace(&mut self.is_open, false)
            && let (Some((revision, seq)), Some(_)) = (self.bookmark, self.from)
        {
            self.check_complete(seq, revision, "a bookmark")?;
        }
        Ok(())
    }

    fn event_violation(
        &self,
        rule: WatchRule,
        seq: u64,
        event: &WatchEvent,
        why: impl AsRef<str>,
        evidence: impl IntoIterator<Item = u64>,
    ) -> WatchViolation {
        let what = describe(event.kind, &event.row.key, event.row.mod_revision);
        let why = format!("{} got the {what}, {}", self.describe(), why.as_ref());
        let evidence = [self.opened, seq].into_iter().chain(evidence).collect();
        WatchViolation { watch: self.watch.id, seq, rule, why, evidence }
    }

    /// Describes the watch: `watch 3 (a to k through m2, from revision 5)`.
    fn describe(&self) -> String {
        let keys = &self.watch.request.keys;
        let range = match &keys.end {
            None => keys.key.clone(),
            Some(end) if end == "\0" => keys.to_string(),
            Some(end) => format!("{} to {end}", keys.key),
        };
        let from = self.from.map_or(String::new(), |from| format!(", from revision {from}"));
        format!("watch {} ({range} through {}{from})", self.watch.id.0, self.member)
    }

    fn describe_maker(&self, known_revision: &RevisionChanges<'_>) -> String {
        match known_revision.by {
            KnownFrom::Operation(position) => self.run.operations()[position].describe(),
            KnownFrom::Watch(watch, _) => {
                format!("an unknown operation that watch {} had seen", watch.0)
            }
        }
    }

    fn evidence(&self, by: KnownFrom) -> Vec<u64> {
        match by {
            KnownFrom::Operation(position) => self.run.operations()[position].evidence(),
            KnownFrom::Watch(_, seq) => vec![seq],
        }
    }
}

/// Describes a change: `put of k at revision 5`.
fn describe(kind: WatchEventKind, key: &str, revision: i64) -> String {
    let kind = match kind {
        WatchEventKind::Put => "put",
        WatchEventKind::Delete => "deletion",
    };
    format!("{kind} of {key} at revision {revision}")
}

/// Describes how a received row differs from the written one; `None` if it does not. If the create
/// revision and the version of the written row are not known, every possible pair is accepted.
fn differs(row: &Row, stored: &StoredRow<'_>) -> Option<String> {
    let create_and_version = (row.create_revision, row.version);
    let StoredRow { value, lease, revision, create_and_version: known } = *stored;
    if row.mod_revision != revision {
        Some(format!("revision {}, not {revision}", row.mod_revision))
    } else if row.value != value {
        Some("another value".into())
    } else if row.lease != lease {
        Some(format!("lease {:x}, not {lease:x}", row.lease))
    } else if known
        .map_or(!is_plausible(revision, create_and_version), |known| known != create_and_version)
    {
        Some(format!("creation at revision {} and version {}", row.create_revision, row.version))
    } else {
        None
    }
}
