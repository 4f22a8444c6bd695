//! Evaluates the conditions and quantities of a scenario from the counters of the run.
//!
//! Most conditions about members count a status only if the member's current process has reported
//! it. A quantity has no value if nothing was reported. A comparison with such a quantity is false.

use std::collections::BTreeSet;
use std::time::Duration;

use lab_protocol::node_protocol::telemetry::ProgressState;
use lab_protocol::node_protocol::{Role, Term};
use lab_protocol::state::terminal::LineResult;
use lab_protocol::state::{MemberState, Standing};
use lab_protocol::{EngineKind, FaultPlace, Link, LinkCondition, MemberNo, Process, ReportKind};
use lab_scenario::{Comparison, Condition, LinkTarget, Quantity, Target};

use crate::convergence;
use crate::counters::{Baseline, RunCounters};
use crate::history::Moment;

/// Returns whether the condition is true now. Events before `since` are not counted.
pub fn holds(condition: &Condition, counters: &RunCounters, since: &Baseline) -> bool {
    let state = &counters.state;
    let members = |target: &Target| -> Vec<&MemberState> {
        counters.members_of(target).iter().filter_map(|no| state.members.get(no)).collect()
    };
    let have_process = |target: &Target, is_wanted: fn(&Process) -> bool| {
        let all = counters.members_of(target);
        let mut processes = all.iter().filter_map(|no| state.process(*no)).peekable();
        processes.peek().is_some() && processes.all(is_wanted)
    };
    let have_standing =
        |target: &Target, standing| every(members(target), |member| member.standing == standing);
    let replicate_in_state = |target: &Target, wanted: ProgressState| {
        every(members(target), |member| progress(counters, member) == Some(wanted))
    };
    let of_programs = |target: &Target| {
        let since = Moment { seq: since.seq, at_micros: since.at_micros };
        let judge = counters.programs.judge();
        judge.is_some_and(|judge| judge.holds(condition, &counters.members_of(target), since))
    };
    match condition {
        Condition::Lead(target) | Condition::Resigned(target) | Condition::InSync(target)
            if counters.members_of(target).iter().any(|no| no.is_program()) =>
        {
            of_programs(target)
        }
        Condition::Hit(target) if state.named_clients().next().is_some() => {
            let is_hit = |no| state.named_clients().any(|it| it.copy == no && it.calls.is_hit);
            counters.members_of(target).into_iter().all(is_hit)
        }
        Condition::Wrote(target)
        | Condition::Served(target)
        | Condition::Watches(target)
        | Condition::Hit(target)
        | Condition::Expired(target)
        | Condition::Outlasted(target) => of_programs(target),
        Condition::Leader => followed_leader(counters).is_some(),
        Condition::NewLeader => followed_leader(counters)
            .is_some_and(|(no, term)| counters.is_new_leader(since, no, term)),
        Condition::NoLeader => {
            state.current_members().map(|(_, m)| m).filter(|m| is_up(m)).all(knows_no_leader)
        }
        Condition::Lead(target) => followed_leader(counters)
            .is_some_and(|(no, _)| counters.members_of(target).contains(&no)),
        Condition::Resigned(target) => every(members(target), |member| !leads(member)),
        Condition::Up(target) => have_process(target, |it| matches!(it, Process::Up { .. })),
        Condition::Down(target) => {
            have_process(target, |it| matches!(it, Process::Down { .. } | Process::Planned))
        }
        Condition::Lost(target) => every(members(target), knows_no_leader),
        Condition::Voter(target) => have_standing(target, Standing::Voter),
        Condition::Learner(target) => have_standing(target, Standing::Learner),
        Condition::Removed(target) => have_standing(target, Standing::Removed),
        Condition::InSync(target) => every(members(target), |member| is_in_sync(counters, member)),
        Condition::Voters(count) => state.configuration.voters.len() == *count as usize,
        Condition::AllAgree => convergence::agreed_leader(state).is_some(),
        Condition::Converged => convergence::converged(state),
        Condition::Acked(count) => counters.acked(since) >= u64::from(*count),
        Condition::Answered => counters.open_calls() == 0,
        Condition::Backups(count) => counters.backups(since) >= *count,
        Condition::DamagedBackup => state.backups.damaged > since.damaged_backups,
        Condition::TotalLoss => state.loss_window().is_some(),
        Condition::Quorum => are_faults_tolerable(counters),
        Condition::Settled => convergence::converged(state) && counters.open() == 0,
        Condition::Paused(target) => {
            have_process(target, |it| matches!(it, Process::Paused { .. }))
        }
        Condition::Campaigning(target) => every(members(target), campaigns),
        Condition::Probed(target) => replicate_in_state(target, ProgressState::Probe),
        Condition::Replicating(target) => replicate_in_state(target, ProgressState::Replicate),
        Condition::FedASnapshot(target) => replicate_in_state(target, ProgressState::Snapshot),
        Condition::Printed(target, words) => counters.printed(since, target, words).is_some(),
        Condition::Said(words) => has_said(counters, words),
        Condition::Compare(comparison) => compares(comparison, counters, since).unwrap_or(false),
        Condition::Not(condition) => !holds(condition, counters, since),
        Condition::Both(one, other) => holds(one, counters, since) && holds(other, counters, since),
    }
}

/// Returns the copies of programs that must do something, so that a condition holds.
pub fn copies_in(condition: &Condition, counters: &RunCounters) -> BTreeSet<MemberNo> {
    match condition {
        Condition::Printed(target, _)
        | Condition::Lead(target)
        | Condition::InSync(target)
        | Condition::Resigned(target)
        | Condition::Wrote(target)
        | Condition::Served(target)
        | Condition::Watches(target)
        | Condition::Hit(target)
        | Condition::Expired(target)
        | Condition::Outlasted(target) => {
            let mut copies = counters.members_of(target);
            copies.retain(|no| no.is_program());
            copies
        }
        _ => BTreeSet::new(),
    }
}

/// The reason why a wait for a program has ended without its condition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Unmet {
    /// The program has failed, in this way.
    Violated(String),
    /// The run shows nothing about the program, for this reason.
    Inconclusive(String),
}

/// Says why a condition about a program does not hold; `None` if the facts add nothing.
pub fn explain(condition: &Condition, counters: &RunCounters, since: &Baseline) -> Option<Unmet> {
    match condition {
        _ if holds(condition, counters, since) => None,
        Condition::Hit(target) if counters.state.named_clients().next().is_some() => {
            Some(Unmet::Violated(format!("{target} made no call that the fault could hit")))
        }
        Condition::Both(one, other) => {
            explain(one, counters, since).or_else(|| explain(other, counters, since))
        }
        _ => {
            let copies = copies_in(condition, counters);
            counters.programs.judge()?.explain(condition, &copies).map(Unmet::Inconclusive)
        }
    }
}

/// Returns whether a comparison is true, or `None` if there is nothing to measure.
fn compares(comparison: &Comparison, counters: &RunCounters, since: &Baseline) -> Option<bool> {
    let Comparison { quantity, bound } = comparison;
    Some(bound.fits(measure(quantity, counters, since)?, counters.unit_lengths))
}

/// The current value of a quantity, counted from `since`: a count, microseconds or thousandths.
/// `None` when there is nothing to measure.
pub fn measure(quantity: &Quantity, counters: &RunCounters, since: &Baseline) -> Option<u64> {
    let state = &counters.state;
    let status = |target: &Target| {
        let members = counters.members_of(target);
        let status = move |no: &MemberNo| state.members.get(no)?.status.as_ref();
        members.iter().filter_map(status).collect::<Vec<_>>()
    };
    let growth = |target: &Option<Target>, count: fn(&crate::counters::MemberCounters) -> u64| {
        Some(counters.member_growth(since, target.as_ref(), count))
    };
    // The links of clients carry calls, which are not counted.
    let messages = |target: &LinkTarget, count: fn((u64, u64)) -> u64| {
        let of_link =
            |link: Link| (!link.is_of_clients()).then(|| count(counters.messages(since, link)));
        links(counters, target).into_iter().map(of_link).sum()
    };
    match quantity {
        Quantity::Leaders => {
            Some(state.current_members().filter(|(_, member)| leads(member)).count() as u64)
        }
        Quantity::Term => Some(counters.term().0),
        Quantity::Up => Some(state.current_members().filter(|(_, m)| is_up(m)).count() as u64),
        Quantity::Voters => Some(state.configuration.voters.len() as u64),
        Quantity::Lag(target) => {
            counters.members_of(target).into_iter().filter_map(|no| counters.lag(no)).max()
        }
        Quantity::Tail(target) => {
            let tails = status(target);
            tails.iter().map(|status| status.last.0.saturating_sub(status.commit.0)).max()
        }
        Quantity::First(target) => status(target).iter().map(|status| status.first.0).max(),
        Quantity::Apart(target) => {
            let revisions: Vec<_> = status(target).iter().map(|s| s.revision.0).collect();
            let apart = revisions.iter().max()? - revisions.iter().min()?;
            u64::try_from(apart).ok()
        }
        Quantity::Held => Some(state.held.len() as u64),
        Quantity::Open => Some(counters.open()),
        Quantity::Elections => Some(counters.cluster_growth(since, |counts| counts.elections)),
        Quantity::Terms => Some(counters.terms(since)),
        Quantity::Campaigns(target) => growth(target, |member| member.campaigns),
        Quantity::Refusals(target) => growth(target, |member| member.refusals),
        Quantity::Truncated(target) => growth(target, |member| member.truncated),
        Quantity::Snapshots(target) => growth(target, |member| member.snapshots),
        Quantity::Compactions(target) => growth(target, |member| member.compactions),
        Quantity::Starts(target) => growth(target, |member| member.starts),
        Quantity::Deaths(target) => growth(target, |member| member.deaths),
        Quantity::Committed => Some(counters.committed(since)),
        Quantity::Acked(target) => growth(target, |member| member.acked),
        Quantity::Refused => Some(counters.cluster_growth(since, |counts| counts.refused)),
        Quantity::Unknown => Some(counters.cluster_growth(since, |counts| counts.unknown)),
        Quantity::UnknownSeen => Some(counters.cluster_growth(since, |counts| counts.unknown_seen)),
        Quantity::Reads(target) => growth(target, |member| member.reads),
        Quantity::FailedReads(target) => growth(target, |member| member.failed_reads),
        Quantity::StaleReads(target) => growth(target, |member| member.stale_reads),
        Quantity::Turns => Some(counters.cluster_growth(since, |counts| counts.turns)),
        Quantity::Events => Some(counters.cluster_growth(since, |counts| counts.events)),
        Quantity::Cancelled => Some(counters.cluster_growth(since, |counts| counts.cancelled)),
        Quantity::Messages(target) => messages(target, |(sent, _)| sent),
        Quantity::Lost(target) => messages(target, |(_, lost)| lost),
        Quantity::Gap => Some(counters.gap(since)),
        Quantity::Leaderless => Some(counters.leaderless(since)),
        Quantity::Availability(kind) => counters.availability(since, *kind),
        Quantity::Latency(quantile, kind) => counters.latency(since, *quantile, *kind),
    }
}

fn links(counters: &RunCounters, target: &LinkTarget) -> BTreeSet<Link> {
    let LinkTarget { from, to, both } = target;
    let mut links = BTreeSet::new();
    for from in counters.members_of(from) {
        for to in counters.members_of(to).into_iter().filter(|to| *to != from) {
            links.insert(Link { from, to });
            if *both {
                links.insert(Link { from: to, to: from });
            }
        }
    }
    links
}

/// Returns whether `predicate` is true for every member. False for an empty list: a condition may
/// use a name that no member has yet.
fn every(members: Vec<&MemberState>, predicate: impl Fn(&MemberState) -> bool) -> bool {
    !members.is_empty() && members.into_iter().all(predicate)
}

fn is_up(member: &MemberState) -> bool {
    matches!(member.process, Process::Up { .. })
}

fn leads(member: &MemberState) -> bool {
    let up = matches!(member.process, Process::Up { .. } | Process::Paused { .. });
    up && member.status.as_ref().is_some_and(|status| status.role == Role::Leader)
}

fn campaigns(member: &MemberState) -> bool {
    let status = member.status.as_ref().filter(|_| is_up(member));
    status.is_some_and(|status| matches!(status.role, Role::PreCandidate | Role::Candidate))
}

fn knows_no_leader(member: &MemberState) -> bool {
    convergence::has_current_status(member)
        && member
            .status
            .as_ref()
            .is_some_and(|status| status.leader.is_none() && status.role != Role::Leader)
}

/// The leader's replication state for a member, if the leader reports it.
fn progress(counters: &RunCounters, member: &MemberState) -> Option<ProgressState> {
    let leader = counters.state.leader()?;
    let (id, _) = member.id?;
    let status = counters.state.members[&leader].status.as_ref()?;
    Some(status.progress.iter().find(|progress| progress.member == id)?.state)
}

/// Returns whether the leader knows that a member has nine tenths of the leader's log. Etcd
/// requires the same before it promotes a learner. If the engine does not report replication
/// progress, the member's own applied index counts.
fn is_in_sync(counters: &RunCounters, member: &MemberState) -> bool {
    let state = &counters.state;
    let leader = state.leader().and_then(|leader| state.members[&leader].status.as_ref());
    let (Some(leader), Some((id, _))) = (leader, member.id) else { return false };
    // The leader does not learn that a disk is lost.
    if member.has_lost_disk {
        return false;
    }
    if !EngineKind::of(&state.engine).reports(ReportKind::Progress) {
        let own = member.status.as_ref().filter(|_| convergence::has_current_status(member));
        return own.is_some_and(|own| own.applied.0 * 10 >= leader.last.0 * 9);
    }
    // The leader reports no progress of its own.
    let progress = leader.progress.iter().find(|progress| progress.member == id);
    leader.leader == Some(id)
        || progress.is_some_and(|progress| progress.matched.0 * 10 >= leader.last.0 * 9)
}

/// The leader. `None` if it has open links to and from a running member that does not follow it.
fn followed_leader(counters: &RunCounters) -> Option<(MemberNo, Term)> {
    let state = &counters.state;
    let leader = state.leader()?;
    let leader_state = &state.members[&leader];
    let (id, _) = leader_state.id?;
    let status = leader_state.status.as_ref();
    let term = status.filter(|_| convergence::has_current_status(leader_state))?.term;
    let open =
        |from, to| state.links.get(&Link { from, to }).is_none_or(|link| !link.condition.blocks());
    let follows = |(no, member): (&MemberNo, &MemberState)| {
        let must_follow = *no != leader
            && !matches!(member.standing, Standing::Removed | Standing::Elsewhere)
            && is_up(member)
            && open(leader, *no)
            && open(*no, leader);
        !must_follow
            || convergence::has_current_status(member)
                && member
                    .status
                    .as_ref()
                    .is_some_and(|status| status.leader == Some(id) && status.term == term)
    };
    state.members.iter().all(follows).then_some((leader, term))
}

/// Returns whether the newest terminal output contains these words.
fn has_said(counters: &RunCounters, words: &str) -> bool {
    let said = counters.state.terminal.lines().rev().find_map(|line| match &line.result {
        Some(LineResult::Said(said)) => {
            Some(said.out.contains(words) || said.errors.contains(words))
        }
        Some(LineResult::Refused(why)) => Some(why.contains(words)),
        Some(LineResult::Done | LineResult::Exited(..)) | None => None,
    });
    said.unwrap_or(false)
}

/// Returns whether a majority of the voters run without a fault and can all reach each other, so
/// that one of them could lead the others. Before the first known configuration, every member
/// counts as a voter.
pub(crate) fn are_faults_tolerable(counters: &RunCounters) -> bool {
    let state = &counters.state;
    let is_configuration_known = !state.configuration.voters.is_empty();
    let voters: Vec<_> = state
        .current_members()
        .filter(|(_, member)| !is_configuration_known || member.standing == Standing::Voter)
        .collect();
    let voter_count =
        if is_configuration_known { state.configuration.voters.len() } else { voters.len() };
    let works = |no: MemberNo, member: &MemberState| {
        is_up(member) && !state.faults.iter().any(|active| active.fault.member() == Some(no))
    };
    let working: Vec<_> =
        voters.into_iter().filter(|(no, member)| works(*no, member)).map(|(no, _)| no).collect();
    let delivers = |from, to| {
        let condition = state.links.get(&Link { from, to }).map(|link| link.condition);
        let place = FaultPlace::Link(Link { from, to });
        let has_fault = state.faults.iter().any(|active| active.fault.place() == place);
        let condition = condition.unwrap_or(LinkCondition::Open);
        let is_harmless = matches!(condition, LinkCondition::Delayed { millis, jitter_millis }
            if is_short_delay(millis, jitter_millis, counters.unit_lengths.election_timeout));
        !has_fault && (state.is_link_usual(condition) || is_harmless)
    };
    let connected = |one: MemberNo, other: MemberNo| delivers(one, other) && delivers(other, one);
    // There are at most nine members, so all groups can be tried. Each bit of `set` selects one
    // working member.
    (0..1_u32 << working.len()).any(|set| {
        let selected = (0..working.len()).filter(|position| set >> position & 1 == 1);
        let group: Vec<_> = selected.map(|position| working[position]).collect();
        let reaches_all =
            |one: &MemberNo| group.iter().all(|other| one == other || connected(*one, *other));
        group.len() > voter_count / 2 && group.iter().all(reaches_all)
    })
}

/// Whether a vote is back before the next election begins, with this delay in each direction.
pub(crate) fn is_short_delay(millis: u32, jitter_millis: u32, election_timeout: Duration) -> bool {
    2 * (u128::from(millis) + u128::from(jitter_millis)) < election_timeout.as_millis()
}

#[cfg(test)]
mod tests {
    use lab_protocol::node_protocol::telemetry::{Progress, ProgressState};
    use lab_protocol::node_protocol::{ClusterId, Index, MemberId, Revision, Status};
    use lab_protocol::{Event, MemberPlan, Numbered};
    use lab_scenario::ClusterSettings;

    use super::*;

    /// A healthy cluster of `members` members in term 4 with this leader.
    fn cluster(members: u8, leader: u8) -> RunCounters {
        let mut events = vec![Event::RunStarted {
            run: "r".into(),
            seed: 1,
            version: "0".into(),
            engine: "raft-node".into(),
            token: "t".into(),
            wall_millis: 0,
            members: (1..=members)
                .map(|number| MemberPlan {
                    member: MemberNo(number),
                    client_url: String::new(),
                    peer_url: String::new(),
                })
                .collect(),
        }];
        for number in 1..=members {
            let member = MemberNo(number);
            let id = MemberId(u64::from(number));
            events.push(Event::Process { member, process: Process::Up { pid: 1 } });
            events.push(Event::Identified { member, id, cluster: ClusterId(1) });
            let role = if number == leader { Role::Leader } else { Role::Follower };
            events.push(Event::Status { member, status: Box::new(status(role, 4, Some(leader))) });
        }
        let mut counters = RunCounters::new(ClusterSettings::default().unit_lengths());
        counters.names.insert("old".into(), BTreeSet::from([MemberNo(1)]));
        for (seq, event) in (1..).zip(events) {
            counters.observe(&Numbered { seq, at_micros: seq * 1000, event });
        }
        counters
    }

    fn status(role: Role, term: u64, leader: Option<u8>) -> Status {
        Status {
            at_micros: 0,
            role,
            term: Term(term),
            vote: None,
            leader: leader.map(|leader| MemberId(u64::from(leader))),
            first: Index(1),
            last: Index(9),
            persisted: Index(9),
            commit: Index(9),
            applied: Index(9),
            terms: vec![],
            revision: Revision(3),
            tick_micros: 100_000,
            election_elapsed_ticks: 0,
            election_timeout_ticks: 10,
            promotable: true,
            voters: vec![],
            learners: vec![],
            progress: vec![],
            waiting_proposals: 0,
            waiting_reads: 0,
            leases: 0,
            fsync_last_micros: 0,
            state_bytes: 0,
        }
    }

    fn after(counters: &RunCounters, event: Event) -> RunCounters {
        let mut counters = counters.clone();
        let (seq, at_micros) = (counters.state.seq + 1, counters.state.at_micros + 1000);
        counters.observe(&Numbered { seq, at_micros, event });
        counters
    }

    fn check(counters: &RunCounters, condition: &str, expected: bool) {
        let condition: Condition = condition.parse().expect(condition);
        assert_eq!(holds(&condition, counters, &cluster(3, 1).baseline()), expected, "{condition}");
    }

    #[test]
    fn conditions_of_a_healthy_cluster() {
        let state = cluster(3, 1);
        for (condition, expected) in [
            ("leader", true),
            ("new leader", false),
            ("no leader", false),
            ("old lead", true),
            ("old resigned", false),
            ("m2 resigned", true),
            ("all up", true),
            ("m3 down", false),
            ("m3 lost", false),
            ("all agree", true),
            ("converged", true),
            ("acked 1", false),
            ("nobody_yet resigned", false),
            ("not nobody_yet up", true),
            ("quorum", true),
            ("settled", true),
            ("leaders = 1", true),
            ("up >= 4", false),
            ("lag of all = 0", true),
            ("apart of m1, m2 = 0", true),
            ("not old lead", false),
            ("m2 paused and leader", false),
            ("answered", true),
        ] {
            check(&state, condition, expected);
        }
    }

    #[test]
    fn conditions_during_a_membership_change() {
        let mut state = cluster(3, 1);
        let ids = |numbers: &[u64]| numbers.iter().copied().map(MemberId).collect::<Vec<_>>();
        let mut leader_reports = |voters: &[u64], learners: &[u64], matched: u64| {
            let progress = Progress {
                member: MemberId(3),
                matched: Index(matched),
                next: Index(matched + 1),
                state: ProgressState::Replicate,
                recent_active: true,
            };
            let status = Status {
                voters: ids(voters),
                learners: ids(learners),
                last: Index(20),
                progress: vec![progress],
                ..status(Role::Leader, 4, Some(1))
            };
            let event = Event::Status { member: MemberNo(1), status: Box::new(status) };
            state = after(&state, event);
            state.clone()
        };
        let joins = leader_reports(&[1, 2], &[3], 17);
        for (condition, expected) in [
            ("voters 2", true),
            ("voters 3", false),
            ("m3 learner", true),
            ("m3 voter", false),
            ("m3 in sync", false),
            ("m5 voter", false),
        ] {
            check(&joins, condition, expected);
        }
        check(&leader_reports(&[1, 2], &[3], 18), "m3 in sync", true);
        check(&leader_reports(&[1, 2, 3], &[], 18), "m3 voter", true);
        let left = leader_reports(&[1, 2], &[], 18);
        check(&left, "m3 removed", true);
        check(&left, "m2 voter", true);
        // A removed member's process and status no longer count.
        let ended = lab_protocol::Ended::Exit { code: 1 };
        let process = Process::Down { ended, asked: false, wiped: false };
        let gone = after(&left, Event::Process { member: MemberNo(3), process });
        check(&gone, "leader", true);
        assert_eq!(gone.state.current_members().count(), 2);
    }

    #[test]
    fn conditions_after_the_leader_crashes() {
        let ended = lab_protocol::Ended::Signal { number: 9 };
        let process = Process::Down { ended, asked: true, wiped: false };
        let state = after(&cluster(3, 1), Event::Process { member: MemberNo(1), process });
        for (condition, expected) in
            [("leader", false), ("m1 down", true), ("old resigned", true), ("all agree", false)]
        {
            check(&state, condition, expected);
        }
        let reports = |state: &RunCounters, number: u8, status: Status| {
            after(state, Event::Status { member: MemberNo(number), status: Box::new(status) })
        };
        let lost = reports(&state, 2, status(Role::PreCandidate, 4, None));
        check(&lost, "m2 lost", true);
        check(&lost, "no leader", false);
        check(&lost, "m2 campaigning", true);
        check(&lost, "quorum", true);
        check(&reports(&lost, 3, status(Role::Follower, 4, None)), "no leader", true);
        let elected = reports(&lost, 2, status(Role::Leader, 5, Some(2)));
        check(&elected, "new leader", false);
        let followed = reports(&elected, 3, status(Role::Follower, 5, Some(2)));
        check(&followed, "new leader", true);
        check(&followed, "all agree", false);
        // A process that has just started has no status yet.
        let process = Process::Up { pid: 2 };
        let back = after(&followed, Event::Process { member: MemberNo(1), process });
        check(&back, "all agree", false);
        let follows = reports(&back, 1, status(Role::Follower, 5, Some(2)));
        check(&follows, "all agree", true);
        check(&follows, "converged", true);
    }
}
