//! Polls a member without telemetry: real etcd, or another program with its API.
//!
//! It requests status and member list ten times a second, on a connection that no fault affects. If
//! the lab started the process, it also reads the lines of its log ([`EtcdLog`]): these report each
//! election at once, and the state of a process that does not serve clients yet.
//!
//! Fields of [`Status`] that such a member does not report are empty: vote, terms of entries,
//! progress, timers. Besides the applied index, it reports only the newest index that it knows to
//! be committed: `last` and `commit` both contain this index. Which other entries it has is
//! unknown, so `first` is greater than `last`.

use std::time::Duration;

use etcd_api::etcdserverpb::{Member, MemberListRequest, StatusRequest, StatusResponse};
use http::Uri;
use lab_protocol::{Event, MemberNo, TelemetryState};
use node_protocol::telemetry::Traced;
use node_protocol::{ClusterId, Index, MemberId, Revision, Role, Status, Term, TraceEvent};
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep_until, timeout};

use super::etcd_log::{EtcdLog, LoggedState};
use super::{ExpectedReports, LabGone, MAX_RETRY_PAUSE, MIN_RETRY_PAUSE, QUIET_AFTER};
use crate::clock::RunClock;
use crate::supervisor::{Lines, OutputLine};
use crate::workload::{Connection, Dialler, EtcdError};

/// Pause between an answer and the next request.
const REQUEST_INTERVAL: Duration = Duration::from_millis(100);

/// Longest time between two status events, even without a change.
const STATUS_INTERVAL: Duration = Duration::from_secs(1);

/// The expected member at an address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ExpectedMember {
    /// The member of this name, `m1` and so on.
    Named,
    /// The member with this identity.
    Known(MemberId),
}

/// The poller of one member.
pub(super) struct ApiPoller {
    pub(super) member: MemberNo,
    pub(super) origin: Uri,
    pub(super) expected_member: ExpectedMember,
    pub(super) clock: RunClock,
    pub(super) expected: watch::Receiver<ExpectedReports>,
    pub(super) events: mpsc::Sender<Event>,
    pub(super) dialler: Dialler,
    /// Output of its processes; `None` for a process that the lab did not start.
    pub(super) lines: Option<Lines>,
    pub(super) state: PollerState,
}

/// State of the poller that lasts over restarts of the member.
#[derive(Debug, Default)]
pub(super) struct PollerState {
    log: EtcdLog,
    is_learner: bool,
    /// The last term in which it reported a leader, with the leader.
    last_leader: Option<(Term, MemberId)>,
    /// Number of trace events so far.
    traced: u64,
    last_note: String,
}

/// The last reports about the current process, so that only changes are reported.
#[derive(Default)]
struct LastReports {
    identity: Option<(MemberId, ClusterId)>,
    status: Option<(Box<Status>, Instant)>,
    feed: Option<TelemetryState>,
    /// Whether the process has answered a request.
    served: bool,
}

/// An answer of a member.
struct Answer {
    status: StatusResponse,
    /// Empty from a learner, which does not list the members (etcd 3.4).
    members: Vec<Member>,
}

/// An event during the pause between two requests.
enum PauseEvent {
    /// The process has ended.
    Down,
    /// The next request is due.
    Due,
    /// The process was paused or resumed.
    PausedOrResumed,
    OutputLine(OutputLine),
}

impl ApiPoller {
    pub(super) async fn follow(mut self) {
        // It fails only when the lab has ended.
        while self.follow_process().await.is_ok() {}
    }

    /// Waits for a process to be up and polls it until it is down.
    async fn follow_process(&mut self) -> Result<(), LabGone> {
        while *self.expected.borrow() == ExpectedReports::Nothing {
            tokio::select! {
                changed = self.expected.changed() => changed.map_err(|_| LabGone)?,
                // The output can still contain unread lines of the process that has ended.
                line = next_line(&mut self.lines) => drop(self.read_line(&line).await?),
            }
        }
        let mut reported = LastReports::default();
        let mut retry = MIN_RETRY_PAUSE;
        let mut connection = None;
        let mut next_at = Instant::now();
        loop {
            match self.pause_until(next_at).await? {
                PauseEvent::Down => break,
                PauseEvent::OutputLine(line) => {
                    if self.read_line(&line).await? {
                        self.report_from_log(&mut reported).await?;
                        // Request the rest of the status at once.
                        next_at = Instant::now();
                    }
                    continue;
                }
                // A status from before this change is out of date.
                PauseEvent::PausedOrResumed => reported.status = None,
                PauseEvent::Due => {}
            }
            let request =
                request_status(self.dialler.clone(), self.origin.clone(), connection.take());
            let mut request = Box::pin(timeout(QUIET_AFTER, request));
            let mut is_old = false;
            let answer = loop {
                tokio::select! {
                    biased;
                    line = next_line(&mut self.lines) => {
                        // If the line reports a change, the answer to the open request may be older
                        // than the change.
                        if self.read_line(&line).await? {
                            is_old = true;
                            self.report_from_log(&mut reported).await?;
                        }
                    }
                    answer = &mut request => break answer,
                    changed = self.expected.changed() => {
                        changed.map_err(|_| LabGone)?;
                        if *self.expected.borrow() == ExpectedReports::Nothing {
                            return self.report_lost(&mut reported).await;
                        }
                        reported.status = None;
                        is_old = true;
                    }
                }
            };
            next_at = Instant::now() + REQUEST_INTERVAL;
            match answer {
                Ok(Ok((open, answer))) => {
                    connection = Some(open);
                    retry = MIN_RETRY_PAUSE;
                    match is_old {
                        true => next_at = Instant::now(),
                        false => self.report_answer(answer, &mut reported).await?,
                    }
                }
                Ok(Err(())) => {
                    self.report_lost(&mut reported).await?;
                    self.report_from_log(&mut reported).await?;
                    next_at = Instant::now() + retry;
                    retry = (retry * 2).min(MAX_RETRY_PAUSE);
                }
                // A paused process is expected to be silent.
                Err(_)
                    if *self.expected.borrow() == ExpectedReports::Regular
                        && reported.feed.is_some() =>
                {
                    self.report_telemetry(TelemetryState::Quiet, &mut reported).await?;
                }
                Err(_) => self.report_from_log(&mut reported).await?,
            }
        }
        self.report_lost(&mut reported).await
    }

    /// Waits until the next request is due, or something else happens.
    async fn pause_until(&mut self, next_at: Instant) -> Result<PauseEvent, LabGone> {
        if *self.expected.borrow() == ExpectedReports::Nothing {
            return Ok(PauseEvent::Down);
        }
        tokio::select! {
            biased;
            changed = self.expected.changed() => {
                changed.map_err(|_| LabGone)?;
                Ok(match *self.expected.borrow() {
                    ExpectedReports::Nothing => PauseEvent::Down,
                    ExpectedReports::Regular | ExpectedReports::Paused => PauseEvent::PausedOrResumed,
                })
            }
            line = next_line(&mut self.lines) => Ok(PauseEvent::OutputLine(line)),
            () = sleep_until(next_at) => Ok(PauseEvent::Due),
        }
    }

    /// Handles a line of the log. Returns whether it contained an event, so that an earlier answer
    /// may be out of date.
    async fn read_line(&mut self, line: &OutputLine) -> Result<bool, LabGone> {
        let member = self.member;
        if line.lost_before > 0 {
            let count = line.lost_before;
            self.state.log.lines_were_lost();
            self.send(Event::TraceLost { member, count }).await?;
        }
        let Some(mut event) = self.state.log.read(&line.text) else { return Ok(false) };
        if let TraceEvent::Became { role, .. } = &mut event
            && self.state.is_learner
            && *role == Role::Follower
        {
            *role = Role::Learner;
        }
        self.state.traced += 1;
        let at_micros = self.clock.from_machine_micros(line.at_micros);
        let traced = Traced { seq: self.state.traced, at_micros, event };
        self.send(Event::Trace { member, traced }).await?;
        Ok(true)
    }

    /// Reports the status in an answer. If another member has answered, notes that instead.
    async fn report_answer(
        &mut self,
        answer: Answer,
        reported: &mut LastReports,
    ) -> Result<(), LabGone> {
        let header = answer.status.header.unwrap_or_default();
        let identity = (MemberId(header.member_id), ClusterId(header.cluster_id));
        let listed = answer.members.iter().find(|known| known.id == header.member_id);
        let name = listed.map_or("", |listed| listed.name.as_str());
        let is_other_member = match self.expected_member {
            // A member's name is empty for some time after its start.
            ExpectedMember::Named => !name.is_empty() && name != self.member.to_string(),
            ExpectedMember::Known(id) => id != identity.0,
        };
        if is_other_member {
            let who = if name.is_empty() { identity.0.to_string() } else { name.to_owned() };
            let text =
                format!("the process at {}, the address of {}, is {who}", self.origin, self.member);
            return self.note_once(text).await;
        }
        let member = self.member;
        reported.served = true;
        self.report_identity(identity, reported).await?;
        self.report_telemetry(TelemetryState::Live, reported).await?;
        self.state.is_learner = answer.status.is_learner;
        let errors = answer
            .status
            .errors
            .iter()
            .filter(|error| EtcdError::of(error) != Some(EtcdError::NoLeader));
        let errors: Vec<_> = errors.map(String::as_str).collect();
        if !errors.is_empty() {
            self.note_once(format!("{member} says: {}", errors.join("; "))).await?;
        }
        let PollerState { log, last_leader, .. } = &mut self.state;
        let status = combined_status(&answer, log.state(), last_leader, self.clock.now_micros());
        self.report_status(status, reported).await
    }

    /// Reports the state from its log at once: before a process serves clients there is no other
    /// source.
    async fn report_from_log(&mut self, reported: &mut LastReports) -> Result<(), LabGone> {
        let logged = self.state.log.state().clone();
        let LoggedState { identity, role, term, leader, configuration, commit, applied, last } =
            logged;
        let (Some(identity), Some(role)) = (identity, role) else { return Ok(()) };
        // Once the process has answered a request, the log is used for role, term, leader and
        // members only: the indexes that it logged at its start are out of date.
        if reported.served {
            let Some((status, _)) = &reported.status else { return Ok(()) };
            let role = if self.state.is_learner { status.role } else { role };
            let mut status = Status { role, term, leader, ..status.as_ref().clone() };
            status.at_micros = self.clock.now_micros();
            if let Some((voters, learners)) = configuration {
                (status.voters, status.learners) = (voters, learners);
            }
            return self.report_status(status, reported).await;
        }
        self.report_identity(identity, reported).await?;
        let status = Status {
            role,
            term,
            leader,
            first: Index(last.0 + 1),
            last,
            persisted: last,
            commit,
            applied,
            ..Status::default_at(self.clock.now_micros())
        };
        self.report_status(status, reported).await
    }

    async fn report_identity(
        &self,
        identity: (MemberId, ClusterId),
        reported: &mut LastReports,
    ) -> Result<(), LabGone> {
        if reported.identity.replace(identity) == Some(identity) {
            return Ok(());
        }
        let (member, (id, cluster)) = (self.member, identity);
        self.send(Event::Identified { member, id, cluster }).await
    }

    /// Reports a status if it has changed, or if the last report is too old.
    async fn report_status(
        &self,
        status: Status,
        reported: &mut LastReports,
    ) -> Result<(), LabGone> {
        let (member, status) = (self.member, Box::new(status));
        let is_new = reported.status.as_ref().is_none_or(|(last, at)| {
            !status.equals_except_time(last) || at.elapsed() >= STATUS_INTERVAL
        });
        if is_new {
            reported.status = Some((status.clone(), Instant::now()));
            self.send(Event::Status { member, status }).await?;
        }
        Ok(())
    }

    /// Reports that the connection is lost, if there was one.
    async fn report_lost(&self, reported: &mut LastReports) -> Result<(), LabGone> {
        if reported.feed.is_none() {
            return Ok(());
        }
        self.report_telemetry(TelemetryState::Lost, reported).await?;
        *reported = LastReports { served: reported.served, ..LastReports::default() };
        Ok(())
    }

    async fn report_telemetry(
        &self,
        feed: TelemetryState,
        reported: &mut LastReports,
    ) -> Result<(), LabGone> {
        if reported.feed.as_ref() == Some(&feed) {
            return Ok(());
        }
        reported.feed = Some(feed.clone());
        self.send(Event::Telemetry { member: self.member, feed }).await
    }

    async fn note_once(&mut self, text: String) -> Result<(), LabGone> {
        if self.state.last_note == text {
            return Ok(());
        }
        self.state.last_note.clone_from(&text);
        self.send(Event::Note { text }).await
    }

    async fn send(&self, event: Event) -> Result<(), LabGone> {
        self.events.send(event).await.map_err(|_| LabGone)
    }
}

/// Waits for the next line of output; for ever if no output is read. Cancel safe.
async fn next_line(lines: &mut Option<Lines>) -> OutputLine {
    match lines {
        Some(lines) => match lines.recv().await {
            Some(line) => line,
            None => std::future::pending().await,
        },
        None => std::future::pending().await,
    }
}

/// Requests status and member list, on this connection or a new one.
async fn request_status(
    dialler: Dialler,
    origin: Uri,
    open: Option<Connection>,
) -> Result<(Connection, Answer), ()> {
    let connection = match open.filter(|open| !open.is_closed()) {
        Some(open) => open,
        None => dialler.dial(&origin).await.map_err(drop)?,
    };
    let mut maintenance = connection.maintenance();
    let status = maintenance.status(StatusRequest {}).await.map_err(drop)?.into_inner();
    // Not linearizable, so that a member without a quorum answers too.
    let request = MemberListRequest { linearizable: false };
    let members = match connection.cluster().member_list(request).await {
        Ok(list) => list.into_inner().members,
        Err(_) => Vec::new(),
    };
    Ok((connection, Answer { status, members }))
}

/// Combines an answer with the state from the log (`logged`). `last_leader` is the last term in
/// which the member reported a leader, with this leader.
///
/// An answer contains the present leader, but not always the present term. Its term is that of the
/// last applied entry, and this is lower while the member campaigns or begins to lead. So role,
/// term and leader are taken from the log, if there is one. If a leader was lost and found again in
/// one step, the log does not name this leader. Then the leader is taken from an answer of the same
/// term.
///
/// Without a log, an answer can contain the leader of a new term together with the old term. Such a
/// leader is reported only when an answer contains the new term too.
fn combined_status(
    answer: &Answer,
    logged: &LoggedState,
    last_leader: &mut Option<(Term, MemberId)>,
    at_micros: u64,
) -> Status {
    let Answer { status, members } = answer;
    let header = status.header.unwrap_or_default();
    let named = (status.leader != 0).then_some(MemberId(status.leader));
    let (role, term, leader) = match logged.role {
        Some(role) => {
            let follows = |id: &MemberId| {
                let is_other = id.0 != header.member_id;
                role == Role::Follower && Term(status.raft_term) == logged.term && is_other
            };
            (role, logged.term, logged.leader.or(named.filter(follows)))
        }
        None => {
            let term = Term(status.raft_term);
            let other =
                |id: &MemberId| last_leader.is_some_and(|last| last.0 == term && last.1 != *id);
            let leader = named.filter(|id| !other(id));
            *last_leader = leader.map(|id| (term, id)).or(*last_leader);
            match leader {
                Some(MemberId(id)) if id == header.member_id => (Role::Leader, term, leader),
                Some(_) | None => (Role::Follower, term, leader),
            }
        }
    };
    let role = if status.is_learner && role == Role::Follower { Role::Learner } else { role };
    let ids = |learners: bool| {
        let mut ids: Vec<_> = members
            .iter()
            .filter(|known| known.is_learner == learners)
            .map(|known| MemberId(known.id))
            .collect();
        ids.sort_unstable();
        ids
    };
    let (voters, learners) =
        logged.configuration.clone().unwrap_or_else(|| (ids(false), ids(true)));
    let commit = Index(status.raft_index);
    // etcd before 3.4 does not send this field.
    let applied = match status.raft_applied_index {
        0 => commit,
        applied => Index(applied),
    };
    Status {
        role,
        term,
        leader,
        first: Index(commit.0 + 1),
        last: commit,
        persisted: applied,
        commit,
        applied,
        revision: Revision(header.revision),
        voters,
        learners,
        state_bytes: u64::try_from(status.db_size).unwrap_or(0),
        ..Status::default_at(at_micros)
    }
}

#[cfg(test)]
mod tests {
    use etcd_api::etcdserverpb::ResponseHeader;

    use super::*;

    #[test]
    fn a_status_contains_reported_values_only() {
        let header = ResponseHeader { cluster_id: 9, member_id: 1, revision: 7, raft_term: 3 };
        let known = |id, is_learner| Member { id, is_learner, ..Member::default() };
        let mut answer = Answer {
            status: StatusResponse {
                header: Some(header),
                leader: 1,
                raft_index: 12,
                raft_applied_index: 11,
                raft_term: 3,
                db_size: 4096,
                ..StatusResponse::default()
            },
            members: vec![known(2, false), known(1, false), known(3, true)],
        };
        let (silent, mut last_leader) = (LoggedState::default(), None);
        let leads = combined_status(&answer, &silent, &mut last_leader, 5);
        assert_eq!((leads.role, leads.term, leads.at_micros), (Role::Leader, Term(3), 5));
        assert_eq!((leads.last, leads.commit, leads.applied), (Index(12), Index(12), Index(11)));
        assert_eq!((leads.voters.len(), leads.learners), (2, vec![MemberId(3)]));
        assert_eq!((leads.vote, leads.terms.len(), leads.progress.len()), (None, 0, 0));
        assert!(!leads.promotable && leads.first > leads.last);

        answer.status.leader = 2;
        let follows = combined_status(&answer, &silent, &mut last_leader, 5);
        assert_eq!((follows.role, follows.leader), (Role::Follower, None), "of a later term");
        answer.status.raft_term = 4;
        assert_eq!(
            combined_status(&answer, &silent, &mut last_leader, 5).leader,
            Some(MemberId(2))
        );

        let campaigns =
            LoggedState { role: Some(Role::Candidate), term: Term(5), ..LoggedState::default() };
        let campaigns = combined_status(&answer, &campaigns, &mut last_leader, 5);
        assert_eq!((campaigns.role, campaigns.term), (Role::Candidate, Term(5)));
        assert_eq!(campaigns.leader, None);
        let follows = |term| LoggedState {
            role: Some(Role::Follower),
            term: Term(term),
            ..LoggedState::default()
        };
        assert_eq!(
            combined_status(&answer, &follows(4), &mut last_leader, 5).leader,
            Some(MemberId(2))
        );
        assert_eq!(
            combined_status(&answer, &follows(5), &mut last_leader, 5).leader,
            None,
            "of the term before"
        );
        answer.status.is_learner = true;
        assert_eq!(combined_status(&answer, &silent, &mut last_leader, 5).role, Role::Learner);
    }
}
