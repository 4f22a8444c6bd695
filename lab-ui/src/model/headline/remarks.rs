//! Describes the most important fault or change of a cluster whose leader reaches a majority.

use lab_protocol::state::{DiskOrigin, Standing, recovery::MemberRecord, story::join_names};
use lab_protocol::{Command, Ended, Fault, LinkCondition, MemberNo, Process};

use super::{Availability, Offer, OfferedAction, cluster::Cluster, writes::Writes};

/// The headline mentions the removal of a member for this time.
const REMOVAL_MICROS: u64 = 10_000_000;

/// The lab starts the process of an added member within this time.
const START_MICROS: u64 = 2_000_000;

/// The sentences after the name of the leader, and the way out.
#[derive(Default)]
pub(super) struct Remark {
    pub(super) text: String,
    pub(super) offers: Vec<Offer>,
}

/// Returns the remark; `None` if all is well.
pub(super) fn find(cluster: &Cluster<'_>, writes: &Writes) -> Option<Remark> {
    let succeed = writes.availability == Availability::Available;
    let is_well = succeed || writes.availability == Availability::Idle;
    // While writes suffer, a fault of a link is a more likely reason than a missing member.
    let [first, second] = if is_well { [process, links] } else { [links, process] };
    let waiting_at = writes.waiting_at.filter(|_| !is_well);
    left_behind(cluster)
        .or_else(|| unreachable_endpoint(cluster, waiting_at?))
        .or_else(|| old_leader(cluster))
        .or_else(|| stray(cluster))
        .or_else(|| links(cluster).filter(|_| !is_well && has_only_a_slow_follower(cluster)))
        .or_else(|| injected(cluster, succeed))
        .or_else(|| first(cluster))
        .or_else(|| second(cluster))
        .or_else(|| {
            if is_well {
                membership(cluster)
            } else {
                Some(Remark { text: writes.as_clients_see_them(), offers: Vec::new() })
            }
        })
}

/// Whether the only fault besides those of links is one that the leader need not wait for.
fn has_only_a_slow_follower(cluster: &Cluster<'_>) -> bool {
    let [only] = &cluster.state.faults[..] else { return false };
    let leader = cluster.leader.map(|(no, _)| no);
    let is_delay =
        |(_, condition): &(_, LinkCondition)| matches!(condition, LinkCondition::Delayed { .. });
    matches!(only.fault, Fault::SlowSync { member, .. } if Some(member) != leader)
        && cluster.broken_links().iter().all(is_delay)
}

/// Describes a member whose peers have started the cluster again with wiped disks.
fn left_behind(cluster: &Cluster<'_>) -> Option<Remark> {
    let &no = cluster.members(&|_, member| member.disk_origin == DiskOrigin::Earlier).first()?;
    let text = format!(
        "Wiped disks have started the cluster again. {no} has the old data, and cannot follow them."
    );
    let mut offers = vec![Offer::save_data(cluster, no)];
    if !cluster.state.snapshots.is_empty() {
        offers.push(Offer::show_snapshots());
    }
    Some(Remark { text, offers })
}

/// Explains that writes wait at a member which cannot pass them on to the leader.
fn unreachable_endpoint(cluster: &Cluster<'_>, no: MemberNo) -> Option<Remark> {
    let (leader, _) = cluster.leader.filter(|(leader, _)| *leader != no)?;
    let text = if let Some((_, term)) = cluster.leaders().find(|(other, _)| *other == no) {
        format!("Clients wait for {no}, which still says that it leads in term {term}.")
    } else if matches!(cluster.state.members.get(&no)?.process, Process::Paused { .. }) {
        format!("Clients wait for {no}, which is paused. Their connections to it stay open.")
    } else if !cluster.are_connected(leader, no) {
        format!("Clients wait for {no}, which is cut off and cannot pass their writes on.")
    } else {
        return None;
    };
    Some(Remark { text, offers: Offer::repair(cluster) })
}

/// Describes a process of another cluster, or the voter that is missing in its place.
fn stray(cluster: &Cluster<'_>) -> Option<Remark> {
    let (state, (leader, _)) = (cluster.state, cluster.leader?);
    let strays = cluster.members(&|_, member| member.standing == Standing::Elsewhere);
    let runs = |no: &&MemberNo| matches!(state.members[no].process, Process::Up { .. });
    if let Some(&member) = strays.iter().find(runs) {
        let text = format!(
            "{member} runs with the id of another cluster, so the others refuse its messages."
        );
        return Some(Remark {
            text,
            offers: vec![Offer::command(&format!("Stop {member}"), Command::Stop { member })],
        });
    }
    let mut earlier = state.recovery.with_id(state.configuration.cluster)?.members.iter();
    let MemberRecord { no, id, .. } = earlier.find(|it| strays.contains(&it.no))?;
    let offer = if state.configuration.voters.contains(id) {
        let line = format!("raft-ctl --endpoints $M{} member remove {id}", leader.0);
        Offer { label: format!("Replace {no}: first remove it"), action: OfferedAction::Type(line) }
    } else if state.configuration.voters.len().is_multiple_of(2) {
        Offer::command("Add a new member", Command::AddMember { learner: false })
    } else {
        return None;
    };
    Some(Remark {
        text: format!("{no} has no data of this cluster any more."),
        offers: vec![offer],
    })
}

fn old_leader(cluster: &Cluster<'_>) -> Option<Remark> {
    let (no, term) = cluster.leaders().find(|leader| Some(*leader) != cluster.leader)?;
    let text = format!("{no} still says that it leads in term {term}, but it cannot commit.");
    Some(Remark { text, offers: Offer::repair(cluster) })
}

/// Describes the newest fault of a disk, a clock or a process.
fn injected(cluster: &Cluster<'_>, succeed: bool) -> Option<Remark> {
    let fault = cluster.state.faults.last()?.fault;
    let text = match fault {
        Fault::StuckSync { member } if succeed => {
            format!(
                "The disk of {member} is stuck, but a write needs only a majority of the disks."
            )
        }
        fault => format!("{fault}."),
    };
    Some(Remark { text, offers: vec![Offer::lift(fault)] })
}

/// Describes members that do not run.
fn process(cluster: &Cluster<'_>) -> Option<Remark> {
    if let Some(&no) = cluster.wiped().first() {
        let text = format!(
            "{no} lost its votes and its log with its disk, so it cannot rejoin. It must be \
             replaced."
        );
        let label = format!("Replace {no}: first remove it");
        return Some(Remark {
            text,
            offers: vec![Offer::command(&label, Command::RemoveMember { member: no })],
        });
    }
    let absent = cluster.members(&|_, member| {
        let age = cluster.state.at_micros.saturating_sub(member.process_since_micros);
        let is_starting = member.process == Process::Planned && age < START_MICROS;
        !matches!(member.process, Process::Up { .. })
            && !is_starting
            && member.standing != Standing::Elsewhere
    });
    let &no = absent.first()?;
    let mut offers: Vec<_> = Offer::bring_back(cluster, no).into_iter().collect();
    let text = match &cluster.state.members.get(&no)?.process {
        _ if absent.len() > 1 => {
            let names = join_names(absent.iter().copied());
            format!("{names} do not run, but the others are a majority.")
        }
        Process::Planned => format!("{no} has not started, but the others are a majority."),
        Process::Paused { .. } => format!("{no} is paused, but the others are a majority."),
        Process::Down {
            asked: false,
            ended: Ended::Exit { .. } | Ended::NotStarted { .. },
            ..
        } => {
            offers.push(Offer::remove(no));
            format!("{no} ended by itself. If it cannot start again, it must be replaced.")
        }
        Process::Down { .. } | Process::Up { .. } => {
            format!("{no} is down, but the others are a majority.")
        }
    };
    Some(Remark { text, offers })
}

/// Describes links with a fault.
fn links(cluster: &Cluster<'_>) -> Option<Remark> {
    let (broken, heal) = (cluster.broken_links(), Offer::heal(cluster));
    if !cluster.state.client_links.is_empty() {
        return Some(Remark {
            text: "A link between the clients and a member has a fault.".to_owned(),
            offers: vec![heal],
        });
    }
    let (leader, _) = cluster.leader.filter(|_| !broken.is_empty())?;
    let of_leader = broken.iter().find(|(link, _)| link.from == leader || link.to == leader);
    let Some((link, condition)) = of_leader else {
        let text = "Followers talk only to the leader. A broken link between them matters only in \
                    an election.";
        return Some(Remark {
            text: text.to_owned(),
            offers: vec![Offer::crash_leader(leader), heal],
        });
    };
    let apart = cluster.members(&|no, _| !cluster.are_connected(leader, no));
    let (from, to) = (link.from, link.to);
    let text = match (apart.as_slice(), condition) {
        ([no], _) => format!("{no} is cut off from it, but the others are a majority."),
        ([_, _, ..], _) => {
            let names = join_names(apart.iter().copied());
            format!("{names} are cut off from it, but the others are a majority.")
        }
        ([], LinkCondition::Delayed { millis, .. }) => {
            format!("Messages from {from} to {to} arrive {millis} ms late.")
        }
        ([], _) => format!("The link from {from} to {to} is disturbed."),
    };
    Some(Remark { text, offers: vec![heal] })
}

/// Describes a change of the members that is not finished, or that has just happened.
fn membership(cluster: &Cluster<'_>) -> Option<Remark> {
    let state = cluster.state;
    let learners = cluster.members(&|_, member| member.standing == Standing::Learner);
    if let Some(&member) = learners.first() {
        let text = format!("{member} is a learner: it receives the log, but it has no vote.");
        let label = format!("Promote {member}");
        return Some(Remark {
            text,
            offers: vec![Offer::command(&label, Command::PromoteMember { member })],
        });
    }
    let removals = state.members.iter().filter_map(|(no, it)| Some((it.removed_micros?, *no)));
    let (removed_micros, no) = removals.max()?;
    let text = format!("{no} was removed and can never return. A new member can take its place.");
    if cluster.voters.len().is_multiple_of(2)
        && cluster.voters.iter().all(|voter| {
            state.members.get(voter).is_some_and(|it| it.process_since_micros <= removed_micros)
        })
    {
        let add = Command::AddMember { learner: false };
        return Some(Remark { text, offers: vec![Offer::command("Add a new member", add)] });
    }
    let is_recent = state.at_micros.saturating_sub(removed_micros) < REMOVAL_MICROS;
    is_recent.then(|| Remark { text: format!("{no} was removed."), offers: Vec::new() })
}
