//! Finds the reason why no write can commit, if the state shows one.

use lab_protocol::state::{LinkState, quorum, story::join_names};
use lab_protocol::{Command, Fault, LinkCondition, MemberNo, Process};
use node_protocol::{Role, Term};

use super::{Availability, Offer, cluster::Cluster, writes::Writes};
use crate::model::{quorum::has_slow_link, recovery::is_damaged, step, wording};

/// A reason why no write can commit.
pub(super) struct Obstacle {
    pub(super) text: String,
    pub(super) offers: Vec<Offer>,
    kind: Kind,
}

#[derive(Clone, Copy)]
enum Kind {
    /// The members can overcome it, usually by an election.
    Passing,
    /// It lasts until a repair.
    Lasting,
    /// A write can succeed, but only by the user's steps.
    Steps,
}

impl Obstacle {
    /// Combines the obstacle with the measured result of the writes.
    pub(super) fn availability(&self, writes: &Writes) -> Availability {
        match (self.kind, writes.availability) {
            (Kind::Steps, _) | (Kind::Passing, Availability::Idle)
                if writes.waiting_at.is_some() =>
            {
                Availability::Waiting
            }
            (Kind::Steps, _) => Availability::Idle,
            (Kind::Lasting, _) | (_, Availability::Idle | Availability::Unavailable) => {
                Availability::Unavailable
            }
            (Kind::Passing, _) => Availability::Waiting,
        }
    }
}

/// Returns the most basic obstacle.
pub(super) fn find(cluster: &Cluster<'_>) -> Option<Obstacle> {
    if step::is_on(cluster.state) {
        let text = "Time stands still: no timer runs and no message arrives. Tick a member or \
                    deliver a message under Step by step.";
        let offers = vec![Offer::command("Let time run", Command::StepMode { on: false })];
        return Some(Obstacle { text: text.to_owned(), offers, kind: Kind::Steps });
    }
    if cluster.state.members.values().all(|member| member.status.is_none()) {
        let text = "No member has reported yet.".to_owned();
        return Some(Obstacle { text, offers: Vec::new(), kind: Kind::Passing });
    }
    if let Some((text, offers)) = lost_disks(cluster).or_else(|| lost_majority(cluster)) {
        return Some(Obstacle { text, offers, kind: Kind::Lasting });
    }
    let text = match cluster.leader {
        Some((leader, term)) => blocked_leader(cluster, leader, term)?,
        None => no_leader(cluster),
    };
    Some(Obstacle { text, offers: Offer::repair(cluster), kind: Kind::Passing })
}

/// Explains that too few voters still have their data.
fn lost_disks(cluster: &Cluster<'_>) -> Option<(String, Vec<Offer>)> {
    let (state, wiped) = (cluster.state, cluster.wiped());
    let lost = cluster.voters.iter().filter(|no| wiped.contains(no)).count();
    let all = cluster.quorum.cells.len();
    if all - lost >= cluster.quorum.needed {
        return None;
    }
    let revision = |no: MemberNo| Some(state.members.get(&no)?.status.as_ref()?.revision.0);
    let survivors = cluster.voters.iter().copied().filter(|no| !wiped.contains(no));
    let survivor = survivors.rev().max_by_key(|no| revision(*no));
    let good = state.recovery.workdir.present().iter().filter(|record| !is_damaged(&record.file));
    let saved = good.map(|record| record.revision).max();
    let is_newer = |no| saved < revision(no);
    let (way_out, offer) = match survivor {
        Some(no) if saved.is_some() && is_newer(no) => {
            (format!("{no} has newer data than any snapshot."), Offer::save_data(cluster, no))
        }
        _ if saved.is_some() => {
            ("A snapshot can start a new cluster.".to_owned(), Offer::show_snapshots())
        }
        Some(no) => {
            (format!("A snapshot of {no} can start a new cluster."), Offer::save_data(cluster, no))
        }
        None if !state.snapshots.is_empty() => {
            ("Every snapshot is damaged.".to_owned(), Offer::show_snapshots())
        }
        None => (
            "The lab has no snapshot to restore.".to_owned(),
            Offer::command("Begin a new cluster", Command::StartOver),
        ),
    };
    let loss = match lost == all {
        true => "Every disk was wiped.".to_owned(),
        false => format!(
            "Only {} of {all} disks kept the data, and a majority is {}.",
            all - lost,
            cluster.quorum.needed
        ),
    };
    Some((format!("{loss} {way_out}"), vec![offer]))
}

/// Explains that too few voters run, have a working disk, or are connected.
fn lost_majority(cluster: &Cluster<'_>) -> Option<(String, Vec<Offer>)> {
    if !cluster.quorum.lost {
        return None;
    }
    let (all, needed) = (cluster.quorum.cells.len(), cluster.quorum.needed);
    let mut up = cluster.voters.clone();
    up.retain(|&no| quorum::is_up(cluster.state, no));
    let mut stuck = up.clone();
    stuck.retain(|&member| cluster.has_fault(Fault::StuckSync { member }));
    let (reason, offers) = match (up.len(), stuck.as_slice()) {
        (0, _) => ("No voter runs.".to_owned(), Offer::repair(cluster)),
        (1, _) if needed > 1 => (
            format!("Only 1 of {all} voters runs; a majority is {needed}."),
            Offer::repair(cluster),
        ),
        (up, _) if up < needed => (
            format!("Only {up} of {all} voters run; a majority is {needed}."),
            Offer::repair(cluster),
        ),
        (up, &[member, ..]) if up - stuck.len() < needed => {
            let names = join_names(stuck.iter().copied());
            let reason = match stuck.len() {
                1 => format!("The disk of {member} is stuck, so no majority can store a write."),
                _ => format!("The disks of {names} are stuck, so no majority can store a write."),
            };
            (reason, vec![Offer::lift(Fault::StuckSync { member })])
        }
        _ => (
            format!("No member reaches a majority of {needed} working voters."),
            match cluster.broken_links().is_empty() {
                true => Offer::repair(cluster),
                false => vec![Offer::heal(cluster)],
            },
        ),
    };
    let leader = match cluster.leader {
        Some((no, term)) => format!("{no} still says that it leads in term {term}."),
        None => "No leader can be elected.".to_owned(),
    };
    Some((format!("{reason} {leader}"), offers))
}

/// Explains why the leader cannot commit, although a majority of the voters works.
fn blocked_leader(cluster: &Cluster<'_>, leader: MemberNo, term: Term) -> Option<String> {
    if cluster.has_fault(Fault::StuckSync { member: leader }) {
        return Some(format!(
            "{leader} leads in term {term}, but its disk is stuck. Writes need a working disk or \
             a new leader."
        ));
    }
    let reached = |is_connected: &dyn Fn(MemberNo) -> bool| {
        let works = |no: &&MemberNo| quorum::works(cluster.state, **no) && is_connected(**no);
        cluster.voters.iter().filter(works).count() >= cluster.quorum.needed
    };
    if reached(&|no| cluster.are_connected(leader, no)) {
        return None;
    }
    Some(match reached(&|no| quorum::are_connected(cluster.state, leader, no)) {
        true => format!(
            "{leader} leads in term {term}, but its links hold the messages that it needs to \
             reach a majority."
        ),
        false => format!(
            "{leader} still says that it leads in term {term}, but it is cut off from the \
             majority. It cannot commit a write."
        ),
    })
}

/// Says how far the election is.
fn no_leader(cluster: &Cluster<'_>) -> String {
    let state = cluster.state;
    // A member that is cut off asks for votes all the time, and its election decides nothing.
    let reaches_majority = |no: MemberNo| {
        let reached = |other: &&MemberNo| {
            quorum::is_up(state, **other) && quorum::are_connected(state, no, **other)
        };
        cluster.voters.iter().filter(reached).count() >= cluster.quorum.needed
    };
    let reports: Vec<_> = cluster.reports().filter(|(no, _)| reaches_majority(*no)).collect();
    let with_role = |role| reports.iter().filter(move |(_, status)| status.role == role);
    let candidates: Vec<_> = with_role(Role::Candidate).collect();
    if let Some(delay) = delay_beyond_timeout(cluster) {
        return format!(
            "There is no leader. Each message needs {delay}, so a timer can end before the votes \
             arrive."
        );
    }
    match (candidates.as_slice(), with_role(Role::PreCandidate).next()) {
        ([(no, status)], _) => {
            return format!("There is no leader. {no} asks for votes in term {}.", status.term);
        }
        ([_, _, ..], _) => {
            let names = join_names(candidates.iter().map(|(no, _)| *no));
            return format!("There is no leader. {names} compete for the votes.");
        }
        ([], Some((no, _))) if has_slow_link(state, &quorum::voters(state).0) => {
            return format!(
                "There is no leader. {no} asks the others whether it could win, and a link is \
                 disturbed."
            );
        }
        ([], Some((no, _))) => {
            return format!("There is no leader. {no} asks the others whether it could win.");
        }
        ([], None) => {}
    }
    let followed = reports.first().and_then(|(_, first)| {
        let all_agree = reports.iter().all(|(_, status)| status.leader == first.leader);
        let no = state.member_of(first.leader.filter(|_| all_agree)?)?;
        Some((no, first.term, &state.members.get(&no)?.process))
    });
    let is_held = |(_, condition): &(_, LinkCondition)| *condition == LinkCondition::Held;
    let is_frozen = |member: &MemberNo| cluster.has_fault(Fault::FrozenClock { member: *member });
    match followed {
        _ if !reports.is_empty() && reports.iter().all(|(no, _)| is_frozen(no)) => {
            "There is no leader. The clocks stand still, so no election timeout ends.".to_owned()
        }
        Some((no, term, Process::Down { .. })) => format!(
            "{no}, the leader of term {term}, is down. The others notice it only after an \
             election timeout."
        ),
        Some((no, term, Process::Paused { .. })) => format!(
            "{no}, the leader of term {term}, is paused. The others notice it only after an \
             election timeout."
        ),
        _ if cluster.broken_links().iter().any(is_held) => {
            "There is no leader, and links hold messages.".to_owned()
        }
        _ => {
            "There is no leader yet. After an election timeout, a member asks for votes.".to_owned()
        }
    }
}

/// Returns the delay of the fastest link in words, if a request and its answer need longer on it than
/// the election timeout of some member.
fn delay_beyond_timeout(cluster: &Cluster<'_>) -> Option<String> {
    let delay_micros = |link: &LinkState| match link.condition {
        LinkCondition::Delayed { millis, .. } => u64::from(millis) * 1_000,
        _ => 0,
    };
    let fastest = cluster.state.links.values().map(delay_micros).min()?;
    let timeouts = cluster
        .reports()
        .map(|(_, it)| u64::from(it.tick_micros) * u64::from(it.election_timeout_ticks));
    (2 * fastest > timeouts.filter(|micros| *micros > 0).min()?).then(|| wording::latency(fastest))
}
