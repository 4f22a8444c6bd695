//! Watches all keys through every member, to record the writes of clients outside the lab.
//!
//! ```text
//!  watch at each member ─ changes ─┐
//!                                  ├─► AllKeys ─► ChangesSeen: unexplained changes
//!  answers to the lab's clients ───┘
//! ```
//!
//! A change is *explained* if a client of the lab got an answer with its revision. All other
//! changes come from other clients, or from writes of the lab's clients whose answer was lost.
//!
//! All members deliver the same changes, so only the first delivery of a revision counts. A stream
//! that broke resumes after the newest revision that any member has delivered. Revisions that were
//! compacted before they were delivered are missing in the reports. The reports show these gaps, so
//! the checks know which changes are missing.
//!
//! The watches use the members' own addresses. So no fault on the links of clients stops them, and
//! they add no traffic to these links.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use etcd_api::etcdserverpb::WatchResponse as WireResponse;
use futures_util::{StreamExt as _, stream};
use http::Uri;
use lab_protocol::node_protocol::ClusterId;
use lab_protocol::{
    Call, ChangesSeen, Event, KeyRange, Outcome, WatchContent, WatchEvent, WatchRequest,
};
use tokio::sync::{Notify, mpsc};
use tokio_util::sync::CancellationToken;

use super::{Connection, Dialler};

/// Pause before a member is dialled again.
const RECONNECT_PAUSE: Duration = Duration::from_millis(250);

/// Maximum time to wait for the changes before a read-back is reported.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(10);

/// Maximum memory for unexplained changes, bytes. If they need more, they are reported at once,
/// without waiting for the next read-back.
const MAX_UNEXPLAINED_BYTES: usize = 4 * 1024 * 1024;

/// Maximum number of revisions in answers that are kept until a member delivers them. If there are
/// more, the lowest are forgotten, and their changes are reported as unexplained. The checks allow
/// this.
const MAX_ANSWERS: usize = 65_536;

/// The first revision that a write can make in a new cluster.
const FIRST_REVISION: i64 = 2;

/// The state that all watches share. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub(super) struct AllKeys(Arc<Shared>);

#[derive(Debug, Default)]
struct Shared {
    clusters: Mutex<BTreeMap<ClusterId, ClusterChanges>>,
    /// Notified after each response of a watch.
    received: Notify,
}

/// The changes of one cluster since the last report.
#[derive(Debug)]
struct ClusterChanges {
    /// First revision that is not reported yet.
    first: i64,
    /// First revision that no member has delivered yet.
    next: i64,
    /// Revisions before `next` that no member delivered: the first one of each gap, and the first
    /// one after it.
    missed: Vec<(i64, i64)>,
    /// Delivered changes that no answer explains so far, by revision.
    unexplained: BTreeMap<i64, Vec<WatchEvent>>,
    /// Size of `unexplained`, bytes.
    bytes: usize,
    /// Revisions in answers that no member has delivered yet.
    answered: BTreeSet<i64>,
}

impl Default for ClusterChanges {
    fn default() -> Self {
        Self {
            first: FIRST_REVISION,
            next: FIRST_REVISION,
            missed: Vec::new(),
            unexplained: BTreeMap::new(),
            bytes: 0,
            answered: BTreeSet::new(),
        }
    }
}

impl ClusterChanges {
    /// Adds the changes of one response.
    fn receive(&mut self, changes: Vec<WatchEvent>) {
        let delivered_before = self.next;
        for change in changes {
            let revision = change.row.mod_revision;
            if revision >= delivered_before {
                // Each revision has a change, so the revisions that are missing were compacted.
                self.skip_to(revision);
                self.next = revision + 1;
                self.bytes += size(&change);
                self.unexplained.entry(revision).or_default().push(change);
            }
        }
        while let Some(revision) = self.answered.first().copied().filter(|one| *one < self.next) {
            self.answered.remove(&revision);
            self.explain(revision);
        }
    }

    /// Continues at this revision. Earlier revisions that no member has delivered are recorded as
    /// missed.
    fn skip_to(&mut self, revision: i64) {
        if revision > self.next {
            self.missed.push((self.next, revision));
            self.next = revision;
        }
    }

    /// Marks the changes of this revision as explained: a client of the lab has made them.
    fn add_answer(&mut self, revision: i64) {
        if revision < self.next {
            self.explain(revision);
            return;
        }
        self.answered.insert(revision);
        if self.answered.len() > MAX_ANSWERS {
            self.answered.pop_first();
        }
    }

    fn explain(&mut self, revision: i64) {
        let changes = self.unexplained.remove(&revision).unwrap_or_default();
        self.bytes -= changes.iter().map(size).sum::<usize>();
    }

    /// Returns one report for each range of revisions without a gap.
    fn report(&mut self, cluster: ClusterId, compacted: Option<i64>) -> Vec<Event> {
        self.bytes = 0;
        let mut reports = Vec::new();
        // After the last gap come the changes up to the newest revision.
        for (end, next) in
            std::mem::take(&mut self.missed).into_iter().chain([(self.next, self.next)])
        {
            let later = self.unexplained.split_off(&end);
            let unexplained = std::mem::replace(&mut self.unexplained, later);
            reports.push(Event::ChangesSeen(Box::new(ChangesSeen {
                cluster,
                first: self.first,
                last: end - 1,
                unexplained: unexplained.into_values().flatten().collect(),
                compacted,
            })));
            self.first = next;
        }
        reports
    }
}

/// Approximate memory of a change, bytes.
fn size(change: &WatchEvent) -> usize {
    size_of::<WatchEvent>() + change.row.key.len() + change.row.value.len()
}

impl AllKeys {
    fn clusters(&self) -> MutexGuard<'_, BTreeMap<ClusterId, ClusterChanges>> {
        self.0.clusters.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Handles an answer to a client of the lab.
    pub(super) fn add_answer(&self, cluster: ClusterId, call: &Call, outcome: &Outcome) {
        if let Some(revision) = call.made_revision(outcome) {
            self.clusters().entry(cluster).or_default().add_answer(revision);
        }
    }

    /// Returns reports of everything that was received since the last ones. `compacted` has the
    /// newest compaction of each cluster, if it was read.
    pub(super) fn reports(&self, compacted: &BTreeMap<ClusterId, i64>) -> Vec<Event> {
        let mut clusters = self.clusters();
        let report = |(cluster, changes): (&ClusterId, &mut ClusterChanges)| {
            changes.report(*cluster, compacted.get(cluster).copied())
        };
        clusters.iter_mut().flat_map(report).collect()
    }

    /// Returns reports of the clusters whose unexplained changes need too much memory.
    fn large_reports(&self) -> Vec<Event> {
        let mut clusters = self.clusters();
        let large =
            clusters.iter_mut().filter(|(_, changes)| changes.bytes > MAX_UNEXPLAINED_BYTES);
        large.flat_map(|(cluster, changes)| changes.report(*cluster, None)).collect()
    }

    /// Returns the first revision of a cluster that no member has delivered yet.
    fn next(&self, cluster: ClusterId) -> i64 {
        self.clusters().entry(cluster).or_default().next
    }

    /// Waits until members have delivered all changes up to these revisions of their clusters.
    /// After a timeout, the next report ends at an earlier revision, and its field `last` says so.
    pub(super) async fn wait_for_revisions(&self, revisions: &[(ClusterId, i64)]) {
        let caught_up = async {
            loop {
                let received = self.0.received.notified();
                tokio::pin!(received);
                // Register before the state is checked, so that a response between the two steps is
                // not missed.
                received.as_mut().enable();
                if revisions.iter().all(|(cluster, revision)| self.next(*cluster) > *revision) {
                    return;
                }
                received.await;
            }
        };
        tokio::time::timeout(CATCH_UP_TIMEOUT, caught_up).await.ok();
    }

    /// Watches through one member until `ending` is cancelled.
    pub(super) async fn follow(
        self,
        origin: Uri,
        dialler: Dialler,
        events: mpsc::Sender<Event>,
        ending: CancellationToken,
    ) {
        let mut cluster = None;
        loop {
            if let Some(Ok(connection)) = ending.run_until_cancelled(dialler.dial(&origin)).await {
                self.receive_from(&connection, &mut cluster, &events, &ending).await;
            }
            if ending.run_until_cancelled(tokio::time::sleep(RECONNECT_PAUSE)).await.is_none() {
                return;
            }
        }
    }

    /// Receives changes until the stream ends. `cluster` is the cluster that the member belonged to
    /// when it answered last.
    async fn receive_from(
        &self,
        connection: &Connection,
        cluster: &mut Option<ClusterId>,
        events: &mpsc::Sender<Event>,
        ending: &CancellationToken,
    ) {
        let start = cluster.map_or(FIRST_REVISION, |cluster| self.next(cluster));
        let request = WatchRequest {
            keys: KeyRange { key: "\0".into(), end: Some("\0".into()) },
            start_revision: start,
            filters: Vec::new(),
            prev_kv: false,
            progress_notify: false,
        };
        let create = lab_wire::watch_request(&request, start, false);
        // The connection stays open as long as the stream of requests. This token ends the stream
        // of requests when the function returns.
        let end_requests = CancellationToken::new();
        let requests = stream::iter([create])
            .chain(stream::pending())
            .take_until(end_requests.clone().cancelled_owned());
        let _end_requests = end_requests.drop_guard();
        let mut watches = connection.watches();
        let Some(Ok(answer)) = ending.run_until_cancelled(watches.watch(requests)).await else {
            return;
        };
        let mut responses = answer.into_inner();
        while let Some(Ok(Some(response))) = ending.run_until_cancelled(responses.message()).await {
            let Some(header) = &response.header else { return };
            let current = ClusterId(header.cluster_id);
            if cluster.replace(current) != Some(current) && self.next(current) != start {
                // The member belongs to an unexpected cluster, so the watch must start at
                // another revision.
                return;
            }
            if !self.receive(current, response) {
                return;
            }
            for report in self.large_reports() {
                // Waits while the lab is slow. Fails only when the lab is ending.
                events.send(report).await.ok();
            }
        }
    }

    /// Handles a response. Returns whether the watch continues.
    fn receive(&self, cluster: ClusterId, mut response: WireResponse) -> bool {
        let changes = std::mem::take(&mut response.events);
        let continues = match lab_wire::watch_response(&response, changes).content {
            WatchContent::Created | WatchContent::Progress => true,
            WatchContent::Events(changes) => {
                self.clusters().entry(cluster).or_default().receive(changes);
                true
            }
            WatchContent::Compacted { compact_revision } => {
                // The compaction has removed the deletions of its own revision too.
                let next = compact_revision.saturating_add(1);
                self.clusters().entry(cluster).or_default().skip_to(next);
                false
            }
            WatchContent::Canceled { .. } => false,
        };
        self.0.received.notify_waiters();
        continues
    }
}

#[cfg(test)]
mod tests {
    use lab_protocol::{Row, WatchEventKind};

    use super::*;

    const CLUSTER: ClusterId = ClusterId(7);

    fn put(revision: i64, value: &str) -> WatchEvent {
        let row =
            Row { key: "k".into(), value: value.into(), mod_revision: revision, ..Row::default() };
        WatchEvent { kind: WatchEventKind::Put, row, prev: None }
    }

    fn puts(revisions: impl IntoIterator<Item = i64>) -> Vec<WatchEvent> {
        revisions.into_iter().map(|revision| put(revision, "v")).collect()
    }

    /// First and last revision of each report, and the revisions of its unexplained changes.
    fn reported(changes: &mut ClusterChanges) -> Vec<(i64, i64, Vec<i64>)> {
        let reports = changes.report(CLUSTER, None).into_iter().map(|event| {
            let Event::ChangesSeen(report) = event else { panic!("another event: {event:?}") };
            let unexplained = report.unexplained.iter().map(|change| change.row.mod_revision);
            (report.first, report.last, unexplained.collect())
        });
        reports.collect()
    }

    #[test]
    fn only_changes_without_an_answer_are_reported() {
        let mut changes = ClusterChanges::default();
        changes.add_answer(3);
        changes.receive(puts([2, 3, 4, 4]));
        changes.add_answer(2);
        // Another member delivers some of them again.
        changes.receive(puts([3, 4, 4, 5]));
        assert_eq!(reported(&mut changes), [(2, 5, vec![4, 4, 5])]);
        assert_eq!(reported(&mut changes), [(6, 5, vec![])]);
        changes.receive(puts([6]));
        assert_eq!(reported(&mut changes), [(6, 6, vec![6])]);
    }

    #[test]
    fn a_report_contains_no_revision_that_was_not_delivered() {
        let mut changes = ClusterChanges::default();
        changes.receive(puts([2, 3]));
        // Revisions 4 and 5 were compacted.
        changes.skip_to(6);
        changes.receive(puts([6, 7, 9]));
        let reports = [(2, 3, vec![2, 3]), (6, 7, vec![6, 7]), (9, 9, vec![9])];
        assert_eq!(reported(&mut changes), reports);
        assert_eq!(reported(&mut changes), [(10, 9, vec![])]);
    }

    #[test]
    fn many_large_changes_are_reported_before_the_next_read_back() {
        let all_keys = AllKeys::default();
        let value = "v".repeat(MAX_UNEXPLAINED_BYTES / 2);
        let receive = |revision| {
            let changes = vec![put(revision, &value)];
            all_keys.clusters().entry(CLUSTER).or_default().receive(changes);
            all_keys.large_reports().len()
        };
        assert_eq!([receive(2), receive(3), receive(4), receive(5)], [0, 1, 0, 1]);
        // Explained changes need no memory.
        all_keys.clusters().entry(CLUSTER).or_default().add_answer(7);
        assert_eq!([receive(6), receive(7), receive(8)], [0, 0, 1]);
    }

    #[test]
    fn answers_that_no_member_delivers_need_limited_memory() {
        let mut changes = ClusterChanges::default();
        let last = i64::try_from(MAX_ANSWERS).expect("small") + 2;
        (2..=last).for_each(|revision| changes.add_answer(revision));
        assert_eq!(changes.answered.len(), MAX_ANSWERS);
        changes.receive(puts(2..=last));
        assert_eq!(reported(&mut changes), [(2, last, vec![2])]);
    }
}
