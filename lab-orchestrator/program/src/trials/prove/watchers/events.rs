//! The events of each watch, and the rules that judge them.
//!
//! The check `watch_guarantees` does not decide these rules. It keeps each event with its rows,
//! while ten thousand watches here keep only revisions. It also accepts a watch whose last events
//! are missing, which is how a stalled stream fails. No check measures delays or memory.

use std::collections::BTreeMap;

use super::super::rule::Rule;

/// Maximum time from sending a write until a watch receives its event, milliseconds. Ten seconds
/// are enough on any machine.
const MAX_DELAY_MILLIS: f64 = 10_000.0;

/// Factor by which the delays of other watches may grow while streams are stalled.
const MAX_SLOWDOWN: f64 = 5.0;

/// The delays may also grow by this number of milliseconds, for slow machines.
const SLOWDOWN_ALLOWANCE_MILLIS: f64 = 500.0;

/// Memory by which the member may grow while streams are stalled, without the memory for the
/// written values. It is for buffers of the stalled streams, and for memory that the allocator
/// keeps.
const ALLOWED_MEMORY_BYTES: u64 = 128 << 20;

/// Range of a watch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum WatchRange {
    /// One group of keys.
    Group(u32),
    /// All keys.
    All,
}

/// The unread events must be at least this many times as large as the additional memory that is
/// allowed. With fewer unread events, the test would not notice a member that keeps them in memory.
const MIN_UNREAD_FACTOR: u64 = 2;

/// Whether enough bytes were unread for a verdict on the memory, if this many were written.
pub(super) fn is_enough_unread(unread: u64, written: u64) -> bool {
    unread >= MIN_UNREAD_FACTOR * (ALLOWED_MEMORY_BYTES + written)
}

/// One watch and its events.
#[derive(Clone, Debug)]
pub(super) struct WatchLog {
    /// Name of the watch in the results.
    pub(super) name: String,
    pub(super) range: WatchRange,
    /// The watch must receive all revisions of its range after this one.
    pub(super) after: i64,
    /// Revision of each event, in order.
    pub(super) revisions: Vec<i64>,
    /// Compacted revision, if the server cancelled the watch because of a compaction.
    pub(super) compacted: Option<i64>,
    /// Error of its stream, if the stream ended early.
    pub(super) stream_error: Option<String>,
}

/// Delays of events, milliseconds, ascending.
#[derive(Clone, Debug, Default)]
pub(super) struct Delays(pub(super) Vec<f64>);

impl Delays {
    /// Returns a percentile, such as the 99th for `share` 0.99.
    fn percentile(&self, share: f64) -> f64 {
        let last = self.0.len().saturating_sub(1);
        #[expect(
            clippy::cast_possible_truncation,
            clippy::cast_sign_loss,
            clippy::cast_precision_loss,
            reason = "an index of a list that fits into memory"
        )]
        let index = (last as f64 * share).round() as usize;
        self.0.get(index).copied().unwrap_or(0.0)
    }
}

/// The member's memory, bytes.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Memory {
    /// Maximum before streams were stalled.
    pub(super) before: u64,
    /// Maximum while streams were stalled.
    pub(super) stalled: u64,
    /// Bytes of values that were written while streams were stalled.
    pub(super) written: u64,
    /// Bytes of events that the stalled watches had not read when they resumed.
    pub(super) unread: u64,
}

/// All events of the run.
#[derive(Clone, Debug, Default)]
pub(super) struct Events {
    /// For each revision, the group of the key that it changed. One watch at the leader received
    /// these events. The events of all other watches are compared with them.
    pub(super) history: BTreeMap<i64, u32>,
    /// Revisions of the writes that were acknowledged.
    pub(super) acknowledged: Vec<i64>,
    pub(super) watch_logs: Vec<WatchLog>,
    /// Watches of the stalled stream that resumed before the compaction.
    pub(super) resumed_before_compaction: Vec<WatchLog>,
    /// Watches of the stalled stream that resumed after the compaction.
    pub(super) resumed_after_compaction: Vec<WatchLog>,
    /// Compacted revision.
    pub(super) compacted: i64,
    /// Delays before streams were stalled.
    pub(super) delays_without_stalled: Delays,
    /// Delays of the other streams while some streams were stalled.
    pub(super) delays_with_stalled: Delays,
    pub(super) memory: Option<Memory>,
    /// Whether other clients use the cluster, too.
    pub(super) has_others: bool,
}

/// Compares a watch's events with the history; returns the first revision that the watch did not
/// receive.
///
/// Errors: the watch received an event twice, in the wrong order, or after an event that it did not
/// receive.
fn first_missed(watch_log: &WatchLog, history: &BTreeMap<i64, u32>) -> Result<Option<i64>, String> {
    let mut expected = history
        .range(watch_log.after + 1..)
        .filter(|(_, group)| {
            watch_log.range == WatchRange::All || watch_log.range == WatchRange::Group(**group)
        })
        .map(|(revision, _)| *revision);
    let name = &watch_log.name;
    for revision in &watch_log.revisions {
        match expected.next() {
            Some(next) if next == *revision => {}
            Some(next) => return Err(format!("{name} received {revision} instead of {next}")),
            None => return Err(format!("{name} received {revision}, which does not exist")),
        }
    }
    Ok(expected.next())
}

/// Returns the first violation in a watch's events. It is no violation if the last events are
/// missing because of a compaction.
fn first_violation(watch_log: &WatchLog, history: &BTreeMap<i64, u32>) -> Option<String> {
    let name = &watch_log.name;
    let missed = match first_missed(watch_log, history) {
        Ok(missed) => missed?,
        Err(violation) => return Some(violation),
    };
    match (watch_log.compacted, &watch_log.stream_error) {
        // The next revision was compacted, so the watch had to be cancelled.
        (Some(compacted), _) if missed < compacted => None,
        (Some(compacted), _) => Some(format!(
            "{name} was cancelled by a compaction at {compacted}, but its next revision is {missed}"
        )),
        (None, stream_error) => {
            let last = watch_log.revisions.last().copied().unwrap_or(watch_log.after);
            let how = stream_error.as_ref().map_or(String::new(), |why| format!(" ({why})"));
            Some(format!("{name} received nothing after {last}: {missed} is missing{how}"))
        }
    }
}

impl Events {
    /// Returns the rules with their results.
    pub(super) fn judge(&self, watchers: u64) -> Vec<Rule> {
        let mut exact = Rule::new(
            "each_event_once_in_order",
            "every watch receives every event of its range exactly once and in order",
            "watches",
            watchers,
        );
        let mut lost = Rule::new(
            "acknowledged_writes_are_heard",
            "every acknowledged write is received by a watch",
            "writes",
            20,
        );
        for revision in &self.acknowledged {
            lost.judge(self.history.contains_key(revision), || {
                format!("revision {revision} was acknowledged and no watch received it")
            });
        }
        let mut events = 0;
        for watch_log in &self.watch_logs {
            events += watch_log.revisions.len();
            self.judge_uninterrupted(&mut exact, watch_log);
        }
        exact.note(format!("{events} events"));
        vec![
            exact,
            lost,
            self.judge_delays(),
            self.judge_resumed_before_compaction(),
            self.judge_resumed_after_compaction(),
            self.judge_memory(),
        ]
    }

    /// Judges a watch that should have received all events.
    ///
    /// On the user's cluster a restart of a member or a compaction by another client may end the
    /// watch. Then missing events at the end are no violation, and the result is unknown.
    fn judge_uninterrupted(&self, rule: &mut Rule, watch_log: &WatchLog) {
        let WatchLog { name, compacted, stream_error, .. } = watch_log;
        let cancelled = compacted.map(|at| format!("{name} was cancelled by a compaction at {at}"));
        let ended = || Some(format!("{name} ended: {}", stream_error.as_ref()?));
        match cancelled.clone().or_else(ended) {
            Some(interruption)
                if self.has_others && first_missed(watch_log, &self.history).is_ok() =>
            {
                rule.mark_incomplete(interruption);
            }
            _ => rule.judge_violation(first_violation(watch_log, &self.history).or(cancelled)),
        }
    }

    fn judge_delays(&self) -> Rule {
        let mut late = Rule::new(
            "none_is_late",
            "a stalled stream does not delay the events of other streams",
            "events",
            1000,
        );
        let (p99_without_stalled, p99_with_stalled) = (
            self.delays_without_stalled.percentile(0.99),
            self.delays_with_stalled.percentile(0.99),
        );
        for delay in self.delays_without_stalled.0.iter().chain(&self.delays_with_stalled.0) {
            late.judge(*delay <= MAX_DELAY_MILLIS, || {
                format!("an event arrived after {delay:.0} ms")
            });
        }
        let allowed = p99_without_stalled * MAX_SLOWDOWN + SLOWDOWN_ALLOWANCE_MILLIS;
        late.judge(p99_with_stalled <= allowed, || {
            format!(
                "p99 is {p99_with_stalled:.1} ms with stalled streams, {allowed:.0} ms are allowed"
            )
        });
        if self.has_others && late.is_violated() {
            late.retract_violations("other clients may have slowed the cluster down".into());
        }
        if self.delays_without_stalled.0.is_empty() || self.delays_with_stalled.0.is_empty() {
            late.mark_incomplete("no delays were measured with or without stalled streams".into());
        }
        let percentiles = |delays: &Delays| {
            let [p50, p99, max] = [0.5, 0.99, 1.0].map(|share| delays.percentile(share));
            format!("{p50:.1}/{p99:.1}/{max:.1} ms")
        };
        late.note(format!(
            "p50/p99/max {} without stalled streams, {} with them, p99 ratio {:.2}",
            percentiles(&self.delays_without_stalled),
            percentiles(&self.delays_with_stalled),
            p99_with_stalled / p99_without_stalled.max(0.001)
        ));
        late
    }

    fn judge_resumed_before_compaction(&self) -> Rule {
        let mut rule = Rule::new(
            "stalled_catches_up",
            "a stalled watch that resumes receives all events that it missed",
            "stalled watches",
            1,
        );
        for watch_log in &self.resumed_before_compaction {
            self.judge_uninterrupted(&mut rule, watch_log);
        }
        rule
    }

    fn judge_resumed_after_compaction(&self) -> Rule {
        let mut rule = Rule::new(
            "stalled_is_told_of_compaction",
            "a stalled watch whose next event was compacted is cancelled and not resumed later",
            "stalled watches",
            1,
        );
        for watch_log in &self.resumed_after_compaction {
            let wrong_revision = watch_log.compacted.filter(|at| *at != self.compacted);
            let wrong_revision = wrong_revision.map(|at| {
                format!(
                    "{} was cancelled by a compaction at {at}, not {}",
                    watch_log.name, self.compacted
                )
            });
            rule.judge_violation(first_violation(watch_log, &self.history).or(wrong_revision));
        }
        let cancelled = self
            .resumed_after_compaction
            .iter()
            .filter(|watch_log| watch_log.compacted.is_some())
            .count();
        rule.note(format!("{cancelled} were cancelled by the compaction at {}", self.compacted));
        if self.has_others {
            rule.leave_out("this test does not compact your cluster".into());
        }
        if cancelled == 0 {
            rule.mark_incomplete("the compaction cancelled no watch".into());
        }
        rule
    }

    fn judge_memory(&self) -> Rule {
        const MIB: u64 = 1 << 20;
        let mut rule = Rule::new(
            "memory_is_bounded",
            "unread events of stalled streams do not fill the memory",
            "memory measurements",
            1,
        );
        if self.has_others {
            rule.leave_out("the memory of your members cannot be measured".into());
        }
        let Some(Memory { before, stalled, written, unread }) = self.memory else {
            rule.mark_incomplete("the member's memory cannot be measured on this system".into());
            return rule;
        };
        let allowed = ALLOWED_MEMORY_BYTES + written;
        let growth = stalled.saturating_sub(before);
        rule.judge(growth <= allowed, || {
            format!("the memory grew by {} MiB, {} MiB are allowed", growth / MIB, allowed / MIB)
        });
        if !is_enough_unread(unread, written) {
            rule.mark_incomplete(format!(
                "only {} MiB were unread: too little for a test that allows {} MiB",
                unread / MIB,
                allowed / MIB
            ));
        }
        rule.note(format!(
            "at most {} MiB before, {} MiB more while {} MiB were unread ({} MiB are allowed)",
            before / MIB,
            growth / MIB,
            unread / MIB,
            allowed / MIB
        ));
        rule
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn watch_log(range: WatchRange, revisions: &[i64]) -> WatchLog {
        let revisions = revisions.to_vec();
        WatchLog {
            name: "w".into(),
            range,
            after: 1,
            revisions,
            compacted: None,
            stream_error: None,
        }
    }

    /// Revisions 2 to 7, which change two groups in turn, and a compaction at revision 6.
    fn valid_run() -> Events {
        let all = watch_log(WatchRange::All, &[2, 3, 4, 5, 6, 7]);
        let cancelled = WatchLog { compacted: Some(6), ..watch_log(WatchRange::All, &[2, 3]) };
        Events {
            history: (2..=7).map(|revision| (revision, u32::from(revision % 2 == 1))).collect(),
            acknowledged: vec![2, 3, 5, 6, 7],
            watch_logs: vec![
                watch_log(WatchRange::Group(0), &[2, 4, 6]),
                watch_log(WatchRange::Group(1), &[3, 5, 7]),
            ],
            resumed_before_compaction: vec![all],
            resumed_after_compaction: vec![cancelled],
            compacted: 6,
            delays_without_stalled: Delays(vec![1.0; 1000]),
            delays_with_stalled: Delays(vec![2.0; 1000]),
            memory: Some(Memory {
                before: 50 << 20,
                stalled: 60 << 20,
                written: 1 << 20,
                unread: 900 << 20,
            }),
            has_others: false,
        }
    }

    #[track_caller]
    fn check(change: impl FnOnce(&mut Events), violated: &[&str]) {
        let mut events = valid_run();
        change(&mut events);
        let rules = events.judge(2);
        let found: Vec<_> =
            rules.iter().filter(|rule| rule.is_violated()).map(Rule::name).collect();
        assert_eq!(found, violated, "{rules:?}");
    }

    #[test]
    fn a_valid_run_violates_no_rule() {
        check(|_| {}, &[]);
        check(
            |events| {
                events.resumed_after_compaction[0] = watch_log(WatchRange::All, &[2, 3, 4, 5, 6, 7])
            },
            &[],
        );
    }

    #[test]
    fn missing_repeated_and_swapped_events_are_violations() {
        for revisions in
            [&[2, 6][..], &[2, 2, 4, 6], &[4, 2, 6], &[2, 4], &[2, 3, 4, 6], &[2, 4, 6, 8]]
        {
            let change = |events: &mut Events| events.watch_logs[0].revisions = revisions.to_vec();
            check(change, &["each_event_once_in_order"]);
        }
    }

    #[test]
    fn an_acknowledged_write_without_an_event_is_a_violation() {
        check(|events| events.acknowledged.push(8), &["acknowledged_writes_are_heard"]);
    }

    #[test]
    fn delays_over_the_limits_are_violations() {
        check(|events| events.delays_with_stalled.0[999] = 10_001.0, &["none_is_late"]);
        check(|events| events.delays_with_stalled.0[900..].fill(600.0), &["none_is_late"]);
        check(|events| events.delays_with_stalled.0[900..].fill(400.0), &[]);
    }

    #[test]
    fn a_resumed_watch_with_missing_events_is_a_violation() {
        check(
            |events| events.resumed_before_compaction[0].revisions = vec![2, 3, 6, 7],
            &["stalled_catches_up"],
        );
        let with_gap = watch_log(WatchRange::All, &[2, 3, 6, 7]);
        check(
            |events| events.resumed_after_compaction[0] = with_gap,
            &["stalled_is_told_of_compaction"],
        );
        let not_cancelled = watch_log(WatchRange::All, &[2, 3]);
        check(
            |events| events.resumed_after_compaction[0] = not_cancelled,
            &["stalled_is_told_of_compaction"],
        );
        let cancelled_without_need =
            WatchLog { compacted: Some(6), ..watch_log(WatchRange::All, &[2, 3, 4, 5]) };
        check(
            |events| events.resumed_after_compaction[0] = cancelled_without_need,
            &["stalled_is_told_of_compaction"],
        );
    }

    #[test]
    fn on_the_users_cluster_only_wrong_events_are_a_violation() {
        // A member was restarted, another client compacted, and the cluster was slow.
        let interrupted = |events: &mut Events| {
            events.has_others = true;
            events.watch_logs[0] = WatchLog {
                stream_error: Some("reset".into()),
                ..watch_log(WatchRange::Group(0), &[2, 4])
            };
            events.resumed_before_compaction[0] =
                WatchLog { compacted: Some(6), ..watch_log(WatchRange::All, &[2, 3]) };
            events.delays_with_stalled.0[999] = 10_001.0;
        };
        check(interrupted, &[]);
        let with_gap = |events: &mut Events| {
            interrupted(events);
            events.watch_logs[0].revisions = vec![4];
        };
        check(with_gap, &["each_event_once_in_order"]);
    }

    #[test]
    fn memory_that_grows_with_unread_events_is_a_violation() {
        let grows = |events: &mut Events| {
            events.memory.as_mut().expect("it is there").stalled = 400 << 20;
        };
        check(grows, &["memory_is_bounded"]);
    }
}
