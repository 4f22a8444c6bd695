//! Content of the panels, as values that can be compared: Yew renders again only when one differs.

use std::rc::Rc;

use lab_protocol::state::fates::{PutFate, PutSource};
use lab_protocol::state::{
    LabState, LessonState, MemberState, Pace, Standing,
    puzzle::Board,
    story::StoryLine,
    terminal::{LineResult, TerminalLine},
};
use lab_protocol::{
    Call, EngineKind, Fault, LessonDetail, Link, LinkCondition, MemberNo, Outcome, Process,
    TelemetryState, WorkloadSpec,
};
use node_protocol::{Role, Status};

use super::{
    Connection, ReplaySummary, Store,
    board::steady_logs,
    branches::BranchList,
    drill::DrillSummary,
    gauges::Gauge,
    headline::Headline,
    moves::{self, Offer},
    quorum::Quorum,
    recovery::RecoverySummary,
    slow_motion::episodes::Episode,
    step::StepSummary,
    twins::Comparison,
    typing, wording,
};

/// Content of all panels.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Summary {
    /// Connection to the lab.
    pub connection: Connection,
    /// The lab accepts commands; `false` for a recording.
    pub may_command: bool,
    /// Time of the moment that is shown, microseconds of the run; `None` while the page shows the
    /// present or a recording.
    pub moment_micros: Option<u64>,
    /// Time of the newest event in the shown state, microseconds of the run.
    pub event_micros: u64,
    /// The comparison with the twin of a simulated lab.
    pub twins: Option<Comparison>,
    /// The result of *Save as file*, in words.
    pub saved: String,
    /// A simulated lab is returning to this moment.
    pub branching: bool,
    /// The branches of a simulated lab.
    pub branches: BranchList,
    /// The moment that the user shares, and the fragment of its address.
    pub address: Option<(u64, String)>,
    /// A problem to show above the picture; empty if there is none.
    pub notice: String,
    /// The speed of a simulated lab's time.
    pub pace: Option<Pace>,
    /// Description of the newest events while the time stands still.
    pub newest_step: String,
    /// The lab's state has arrived. Otherwise most other fields are empty.
    pub has_state: bool,
    /// Name of the run.
    pub run: String,
    /// What the members are: for example, `raft-node` or etcd.
    pub engine: Option<EngineKind>,
    /// The members use TLS.
    pub has_tls: bool,
    /// The members check the rights of users.
    pub has_users: bool,
    /// Cluster id.
    pub cluster: Option<u64>,
    /// The members, ascending.
    pub members: Rc<Vec<MemberSummary>>,
    /// The leader and its term, if a leader is known.
    pub leader: Option<(MemberNo, u64)>,
    /// The quorum.
    pub quorum: Quorum,
    /// The links, ascending.
    pub links: Rc<Vec<LinkSummary>>,
    /// The newest requested workload.
    pub workload: WorkloadSpec,
    /// Single operations that the user requested, newest first.
    pub results: Rc<Vec<ResultSummary>>,
    /// The story: the events in plain words, oldest line first.
    pub story: Rc<Vec<StoryLine>>,
    /// Grows with each change of the story.
    pub story_revision: u64,
    /// Numbers of acknowledged writes, of failed writes, and of writes with an unknown outcome.
    pub writes: (u64, u64, u64),
    /// Whether clients can write, and why.
    pub headline: Headline,
    /// Highest number of leaders in one term; more than one is a violation.
    pub leaders_in_a_term: u8,
    /// Why the newest command was refused; empty if it was not.
    pub refused: String,
    /// Time between two backups; 0 if none are taken.
    pub backup_millis: u64,
    /// This browser watches a teacher's lab.
    pub is_viewer: bool,
    /// The lab's scenario.
    pub scenario: Option<lab_protocol::state::ScenarioSummary>,
    /// Description of the ring for screen readers.
    pub ring_label: String,
    /// Description of the tape for screen readers.
    pub tape_label: String,
    /// A fault that can be undone is active: of a process, a link, a disk or a clock. A wiped disk
    /// cannot be undone.
    pub has_faults: bool,
    /// Active faults, oldest first. Cut, delayed and otherwise disturbed links are in `links`.
    pub active_faults: Rc<Vec<Fault>>,
    /// The copies of the scenario's programs, each with the members to which a link has a fault.
    pub programs: Vec<(lab_protocol::state::ProgramState, Vec<String>)>,
    /// The step mode.
    pub step: Rc<StepSummary>,
    /// The replay in slow motion that the picture shows.
    pub replay: Option<ReplaySummary>,
    /// The episodes that can be replayed.
    pub episodes: Vec<Episode>,
    /// Lines of the terminal, oldest first.
    pub terminal: Rc<Vec<TerminalLine>>,
    /// Variables of the terminal and their values.
    pub variables: Rc<Vec<(String, String)>>,
    /// The terminal line that saves a snapshot, for each member in order.
    pub save_lines: Rc<Vec<String>>,
    /// Content of the recovery view.
    pub recovery: Rc<RecoverySummary>,
    /// The current lesson.
    pub lesson: Option<Rc<LessonState>>,
    /// The optional parts of that lesson.
    pub lesson_details: Rc<Vec<LessonDetail>>,
    /// The picture; `None` while it is not known, or hidden.
    pub board: Option<Board>,
    /// The moves in that picture.
    pub offers: Vec<Offer>,
    /// The rows of that picture, or those of the followed key.
    pub gauges: Vec<Gauge>,
    /// The current drill.
    pub drill: Option<Rc<DrillSummary>>,
}

/// Condition of a member's process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Condition {
    /// Not started yet.
    Planned,
    /// Running.
    Up,
    /// Stopped by SIGSTOP.
    Paused,
    /// Not running.
    Down {
        /// Its disk was deleted.
        wiped: bool,
    },
}

/// One member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberSummary {
    /// Its number.
    pub no: MemberNo,
    /// Its process.
    pub condition: Condition,
    /// Whether the cluster's configuration has it as a voter or learner, or no longer has it.
    pub standing: Standing,
    /// Role and term that the member reported last.
    pub role: Option<(Role, u64)>,
    /// Member id.
    pub id: Option<u64>,
    /// Rows of the table about it: name and value.
    pub rows: Vec<(&'static str, String)>,
    /// Description for screen readers.
    pub label: String,
    /// All its links are cut.
    pub isolated: bool,
}

/// One link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LinkSummary {
    /// Link.
    pub link: Link,
    /// Condition; open if the link has only the usual delay of the scenario.
    pub condition: LinkCondition,
    /// Messages sent since the run began.
    pub sent: u64,
    /// Messages lost since the run began.
    pub lost: u64,
}

/// Result of a single operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OperationState {
    /// No answer yet.
    Waiting,
    /// It succeeded.
    Ok,
    /// It failed: it has no effect.
    Failed,
    /// Its outcome is unknown: perhaps it has an effect.
    Unknown,
    /// It got no clear answer, and the cluster has decided it since.
    Decided(PutFate),
}

/// One single operation of the user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResultSummary {
    /// Its number.
    pub op: u64,
    /// The request, such as `put greeting hello`.
    pub what: String,
    /// The member that received it.
    pub member: MemberNo,
    /// Result.
    pub state: OperationState,
    /// Latency, value read, or error.
    pub detail: String,
}

impl Summary {
    /// Builds the summary. Parts that did not change since `earlier` are shared with it.
    pub fn of(store: &Store, earlier: &Self) -> Self {
        let Some(state) = store.shown_state() else {
            return Self {
                connection: store.connection,
                may_command: store.may_command,
                notice: store.notice.clone(),
                workload: WorkloadSpec::idle(),
                ..Self::default()
            };
        };
        // A drill or lesson continues while the page shows the past, and its present state decides
        // what the page hides.
        let live = store.state.as_ref().filter(|_| store.playback.is_none()).unwrap_or(state);
        let tape = &state.tape;
        let leader = state.leader().and_then(|no| {
            let status = state.members.get(&no)?.status.as_ref()?;
            Some((no, status.term.0))
        });
        let drill = DrillSummary::of(live);
        let mut board = store.board().unwrap_or_default();
        if let Some(before) = earlier.board.as_ref().filter(|_| store.are_logs_racing()) {
            steady_logs((&mut board, state.at_micros), (before, earlier.event_micros));
        }
        let is_broken = |(_, member): (MemberNo, &MemberState)| {
            matches!(member.process, Process::Down { .. } | Process::Paused { .. })
                && !member.has_lost_disk
        };
        Self {
            connection: store.connection,
            may_command: store.may_command,
            moment_micros: store.past_micros(),
            event_micros: state.at_micros,
            twins: store.comparison(),
            saved: store.saved.clone(),
            branching: store.branching,
            branches: store.branches.list.clone(),
            address: store.address.clone(),
            notice: store.notice.clone(),
            pace: store.pace,
            newest_step: store.newest_step.clone(),
            has_state: true,
            engine: Some(EngineKind::of(&state.engine)),
            has_tls: state.has_tls(),
            has_users: state.authentication == lab_protocol::Authentication::On,
            run: state.run.clone(),
            cluster: cluster(state),
            members: reuse_if_equal(&earlier.members, members(state)),
            leader,
            quorum: Quorum::of(state),
            links: reuse_if_equal(&earlier.links, links(state)),
            workload: state.workload.clone().unwrap_or_else(WorkloadSpec::idle),
            results: reuse_if_equal(&earlier.results, results(state)),
            story: story(state, earlier),
            story_revision: state.story.revision(),
            writes: (tape.writes.ok, tape.writes.fail, tape.writes.info),
            headline: Headline::of(state, drill.as_ref().is_some_and(|drill| drill.fogged))
                .for_twins(state, store.twin.as_ref().map_or("", |([setting, _], _)| setting)),
            leaders_in_a_term: tape.most_leaders_in_a_term,
            refused: store.refused.clone(),
            backup_millis: state.backups.every_millis,
            is_viewer: store.is_viewer(),
            scenario: store.scenario.clone(),
            ring_label: wording::ring_label(state),
            tape_label: tape_label(state),
            lesson_details: reuse_if_equal(&earlier.lesson_details, live.lesson_details.clone()),
            offers: moves::offers(live),
            gauges: store.gauges(),
            has_faults: state.current_members().any(is_broken)
                || state.links.values().any(|link| !state.is_link_usual(link.condition))
                || !state.client_links.is_empty()
                || !state.faults.is_empty(),
            active_faults: reuse_if_equal(
                &earlier.active_faults,
                state.faults.iter().map(|active| active.fault).collect(),
            ),
            programs: Vec::from_iter(state.programs.iter().map(|program| {
                let is_faulty = |from, to| state.client_links.contains_key(&Link { from, to });
                let members = state
                    .members
                    .keys()
                    .filter(|no| is_faulty(program.copy, **no) || is_faulty(**no, program.copy));
                (program.clone(), members.map(ToString::to_string).collect())
            })),
            step: reuse_if_equal(&earlier.step, StepSummary::of(state)),
            replay: store.replay_summary(),
            episodes: store.episodes(),
            terminal: terminal(state, earlier),
            variables: reuse_if_equal(&earlier.variables, typing::variables(state)),
            save_lines: reuse_if_equal(
                &earlier.save_lines,
                state.members.keys().map(|no| typing::save_line(state, *no)).collect(),
            ),
            recovery: reuse_if_equal(&earlier.recovery, RecoverySummary::of(state, &board)),
            board: Some(board),
            lesson: match (&earlier.lesson, &live.lesson) {
                (Some(known), Some(now)) if **known == *now => Some(Rc::clone(known)),
                (_, now) => now.clone().map(Rc::new),
            },
            drill,
        }
        .without_hidden_parts()
    }

    /// Returns the headline that the page shows. It has no hint and no button if the user cannot change
    /// the cluster, or if a lesson or drill says what to do (`guided`).
    pub fn shown_headline(&self, guided: bool) -> Headline {
        match self.connection {
            Connection::NoRun => {
                return Headline::of_page(
                    "No run is open",
                    "You can drop a run file on this page.",
                );
            }
            _ if !self.has_state => {
                return Headline::of_page(
                    "Waiting for the lab",
                    "Its processes are about to start.",
                );
            }
            Connection::Lost => {
                let text = "This page shows the last state it sent.";
                return Headline::of_page("The lab does not answer", text);
            }
            Connection::Live | Connection::Connecting | Connection::NoSession => {}
        }
        let mut headline = self.headline.clone();
        let can_act = self.may_command && !self.is_viewer && self.moment_micros.is_none();
        if guided || !can_act {
            (headline.hint, headline.offers) = ("", Vec::new());
        } else if self.pace.is_some_and(|pace| pace.paused) {
            headline.hint = "The simulated lab is paused: press Go on.";
        }
        let is_recording = !self.may_command && !self.is_viewer && self.pace.is_some();
        if is_recording && !self.is_fogged() && self.members.iter().all(|it| it.role.is_none()) {
            headline.hint = "The recording begins. Press Play, or Next for the first election.";
        }
        headline
    }

    /// Returns the members that were not removed, ascending.
    pub fn current_members(&self) -> Vec<MemberNo> {
        let is_current = |member: &&MemberSummary| member.standing != Standing::Removed;
        self.members.iter().filter(is_current).map(|member| member.no).collect()
    }

    /// Returns the terminal line that saves a snapshot of a member.
    pub fn save_line(&self, no: MemberNo) -> Option<String> {
        let index = self.members.iter().position(|member| member.no == no)?;
        self.save_lines.get(index).cloned()
    }

    /// Whether the lab only observes the cluster.
    pub fn is_observed(&self) -> bool {
        self.engine == Some(EngineKind::Observed)
    }

    /// Returns the member with this number.
    pub fn member(&self, no: MemberNo) -> Option<&MemberSummary> {
        self.members.iter().find(|member| member.no == no)
    }
}

/// Returns the earlier `Rc` if the value is the same. Yew then sees at once that nothing changed.
fn reuse_if_equal<T: PartialEq>(earlier: &Rc<T>, now: T) -> Rc<T> {
    if **earlier == now { Rc::clone(earlier) } else { Rc::new(now) }
}

fn members(state: &LabState) -> Vec<MemberSummary> {
    state
        .members
        .iter()
        .map(|(&no, member)| {
            let condition = match member.process {
                Process::Planned => Condition::Planned,
                Process::Up { .. } => Condition::Up,
                Process::Paused { .. } => Condition::Paused,
                Process::Down { wiped, .. } => {
                    Condition::Down { wiped: wiped || member.has_lost_disk }
                }
            };
            let role = member.status.as_ref().map(|status| (status.role, status.term.0));
            let rows = rows(state, no, member);
            let role_and_term = match role {
                _ if member.standing == Standing::Removed => "removed".to_owned(),
                Some((role, term)) => format!("{}, term {term}", wording::role(role)),
                None => "no status yet".to_owned(),
            };
            let label = format!("{no}: {role_and_term}; {}", wording::process(state, member));
            let isolated = is_isolated(state, no);
            let id = member.id.map(|(id, _)| id.0);
            let standing = member.standing;
            MemberSummary { no, condition, standing, role, id, rows, label, isolated }
        })
        .collect()
}

fn is_isolated(state: &LabState, no: MemberNo) -> bool {
    let mut member_links =
        state.links.iter().filter(|(link, _)| link.from == no || link.to == no).peekable();
    member_links.peek().is_some()
        && member_links.all(|(_, link)| link.condition == LinkCondition::Cut)
}

fn rows(state: &LabState, no: MemberNo, member: &MemberState) -> Vec<(&'static str, String)> {
    let process = wording::process(state, member);
    let Some(status) = &member.status else {
        return vec![("Role", "n/a".to_owned()), ("Process", process)];
    };
    let leader = wording::believed_leader(state, no);
    let leader = leader.map_or_else(|| "none".to_owned(), |leader| leader.to_string());
    let role = match member.standing {
        Standing::Removed => "removed from the cluster".to_owned(),
        Standing::Elsewhere => "of another cluster".to_owned(),
        Standing::Unknown | Standing::Voter | Standing::Learner => {
            format!("{}, term {}", wording::role(status.role), status.term)
        }
    };
    let log = format!(
        "last entry {}, committed {}, applied {}",
        status.last, status.commit, status.applied
    );
    let mut rows = match EngineKind::of(&state.engine) {
        EngineKind::RaftNode | EngineKind::Simulation => vec![
            ("Role", role),
            ("Votes", votes(state, no, status)),
            ("Its leader", leader),
            ("Log", log),
            ("fsync, last", wording::latency(status.fsync_last_micros.into())),
            ("Waiting here", waiting(status)),
        ],
        // The status of etcd's API has no vote, no time of a sync and no queue.
        EngineKind::Etcd | EngineKind::Observed => vec![
            ("Role", role),
            ("Its leader", leader),
            ("Log", log),
            ("Revision", status.revision.0.to_string()),
            ("Size", wording::bytes(status.state_bytes)),
        ],
    };
    rows.push(("Process", process));
    match member.telemetry {
        TelemetryState::Live => {}
        TelemetryState::Quiet | TelemetryState::Lost => {
            rows.push(("Telemetry", "none now".to_owned()))
        }
    }
    rows
}

fn votes(state: &LabState, no: MemberNo, status: &Status) -> String {
    let needed = status.voters.len() / 2 + 1;
    match (status.role, state.story.ballots.get(&no)) {
        (Role::Candidate | Role::PreCandidate, Some(ballot)) => {
            format!("{} of {needed} needed", ballot.granted.len())
        }
        (Role::Learner, _) => "has none".to_owned(),
        _ => match status.vote.and_then(|id| state.member_of(id)) {
            Some(to) if to == no => "for itself".to_owned(),
            Some(to) => format!("for {to}"),
            None => "none in this term".to_owned(),
        },
    }
}

fn waiting(status: &Status) -> String {
    let writes = match status.waiting_proposals {
        1 => "1 write".to_owned(),
        more => format!("{more} writes"),
    };
    let reads = match status.waiting_reads {
        1 => "1 read".to_owned(),
        more => format!("{more} reads"),
    };
    match (status.waiting_proposals, status.waiting_reads) {
        (0, 0) => "nothing".to_owned(),
        (_, 0) => writes,
        (0, _) => reads,
        (_, _) => format!("{writes}, {reads}"),
    }
}

fn links(state: &LabState) -> Vec<LinkSummary> {
    state
        .links
        .iter()
        .map(|(&link, known)| LinkSummary {
            link,
            condition: Some(known.condition)
                .filter(|it| !state.is_link_usual(*it))
                .unwrap_or_default(),
            sent: known.traffic.sent,
            lost: known.traffic.lost,
        })
        .collect()
}

fn results(state: &LabState) -> Vec<ResultSummary> {
    state
        .tape
        .single_operations
        .iter()
        .rev()
        .map(|operation| {
            let what = match &operation.call {
                Call::Put { key, value } => format!("put {key} {value}"),
                Call::Get { key, serializable: false } => format!("get {key}"),
                Call::Get { key, serializable: true } => format!("get {key} (serializable)"),
                Call::Delete { key } => format!("delete {key}"),
                Call::LeaseGrant { ttl_seconds } => format!("lease grant {ttl_seconds}"),
                Call::LeaseTimeToLive { lease } => format!("lease ttl {lease:x}"),
                Call::LeaseKeepAlive { lease } => format!("lease keep-alive {lease:x}"),
                Call::LeaseRevoke { lease } => format!("lease revoke {lease:x}"),
                Call::Txn { compare, then, otherwise } => format!(
                    "txn: {} compares, {} or {} operations",
                    compare.len(),
                    then.len(),
                    otherwise.len()
                ),
                Call::Compact { revision } => format!("compact {revision}"),
            };
            let (state, detail) = match &operation.returned {
                None => (OperationState::Waiting, String::new()),
                Some((at, Outcome::Ok(answer))) => {
                    let latency = wording::latency(at.saturating_sub(operation.at_micros));
                    let detail = match (&operation.call, &answer.value) {
                        (Call::Get { .. }, Some((value, _))) => format!("{value}, {latency}"),
                        (Call::Get { .. }, None) => format!("no such key, {latency}"),
                        _ => latency,
                    };
                    (OperationState::Ok, detail)
                }
                Some((at, Outcome::Txn(answer))) => {
                    let latency = wording::latency(at.saturating_sub(operation.at_micros));
                    let branch = if answer.succeeded { "succeeded" } else { "compares failed" };
                    (OperationState::Ok, format!("{branch}, {latency}"))
                }
                Some((_, Outcome::Fail { error })) => (OperationState::Failed, error.clone()),
                Some((_, Outcome::Info { error })) => {
                    let fate = state.fate(PutSource::Operation(operation.op));
                    (fate.map_or(OperationState::Unknown, OperationState::Decided), error.clone())
                }
            };
            ResultSummary { op: operation.op.0, what, member: operation.member, state, detail }
        })
        .collect()
}

fn story(state: &LabState, earlier: &Summary) -> Rc<Vec<StoryLine>> {
    // The revision alone does not identify a story: the stories of two runs can have the same
    // revision, and so can the stories of an earlier moment and of the present.
    let is_same = earlier.run == state.run && earlier.story_revision == state.story.revision();
    if is_same && earlier.moment_micros.is_none() {
        return Rc::clone(&earlier.story);
    }
    Rc::new(state.story.lines.iter().cloned().collect())
}

/// Returns the id of the current cluster, once a member has reported it.
fn cluster(state: &LabState) -> Option<u64> {
    let first_reported = || state.members.values().find_map(|member| Some(member.id?.1.0));
    Some(state.configuration.cluster.0).filter(|id| *id != 0).or_else(first_reported)
}

/// Returns the terminal's lines. Copies them only if something has changed since `earlier`: a line
/// was added, or the command of a line has ended.
fn terminal(state: &LabState, earlier: &Summary) -> Rc<Vec<TerminalLine>> {
    // Number of lines, number of lines with a result, and id of the newest line.
    let progress = |lines: &mut dyn Iterator<Item = &TerminalLine>| {
        lines.fold((0, 0, 0), |(count, ended, _), line| {
            // The start of a member ends a second time if the member exits.
            let has_exited = matches!(line.result, Some(LineResult::Exited(..)));
            (count + 1, ended + u32::from(line.result.is_some()) + u32::from(has_exited), line.id.0)
        })
    };
    let now = progress(&mut state.terminal.lines());
    if earlier.run == state.run && progress(&mut earlier.terminal.iter()) == now {
        return Rc::clone(&earlier.terminal);
    }
    Rc::new(state.terminal.lines().cloned().collect())
}

fn tape_label(state: &LabState) -> String {
    let tape = &state.tape;
    let leader = tape.leaders.back().map_or_else(
        || "no leader so far".to_owned(),
        |span| format!("last leader {} in term {}", span.member, span.term),
    );
    let gap = tape.gaps.back().map_or_else(String::new, |gap| {
        format!(
            "; the last pause without an acknowledged write was {}",
            wording::latency(gap.micros())
        )
    });
    format!("Tape of the last minutes: {} faults, {leader}{gap}", tape.faults.len())
}
