//! The buttons of the headline, and the repairs that several reasons share.

use lab_protocol::{Command, Fault, Grudge, LinkCondition, MemberNo, Process, WorkloadSpec};

use super::cluster::Cluster;

/// A button of the headline.
#[derive(Clone, Debug, PartialEq)]
pub struct Offer {
    /// Text of the button.
    pub label: String,
    /// Its effect.
    pub action: OfferedAction,
}

/// The effect of a button.
#[derive(Clone, Debug, PartialEq)]
pub enum OfferedAction {
    /// Sends these commands to the lab.
    Commands(Vec<Command>),
    /// Types this line into the terminal.
    Type(String),
    /// Shows the recovery view.
    ShowRecovery,
}

impl Offer {
    pub(super) fn command(label: &str, command: Command) -> Self {
        Self::commands(label, vec![command])
    }

    pub(super) fn commands(label: &str, commands: Vec<Command>) -> Self {
        Self { label: label.to_owned(), action: OfferedAction::Commands(commands) }
    }

    pub(super) fn start_clients() -> Self {
        Self::command("Start the clients", Command::SetWorkload { spec: WorkloadSpec::default() })
    }

    pub(super) fn list_alarms() -> Self {
        let line = "raft-ctl --endpoints $ENDPOINTS alarm list".to_owned();
        Self { label: "List the alarms".to_owned(), action: OfferedAction::Type(line) }
    }

    pub(super) fn crash_leader(member: MemberNo) -> Self {
        Self::command("Crash the leader", Command::Crash { member })
    }

    pub(super) fn remove(member: MemberNo) -> Self {
        Self::command(&format!("Remove {member}"), Command::RemoveMember { member })
    }

    pub(super) fn lift(fault: Fault) -> Self {
        let label = match fault {
            Fault::StuckSync { member } | Fault::SlowSync { member, .. } => {
                format!("Repair the disk of {member}")
            }
            _ => "End this fault".to_owned(),
        };
        Self::command(&label, Command::Lift { fault })
    }

    /// Opens the list of snapshots.
    pub(super) fn show_snapshots() -> Self {
        Self { label: "Show the snapshots".to_owned(), action: OfferedAction::ShowRecovery }
    }

    /// Takes a snapshot of a member, or first brings it back.
    pub(super) fn save_data(cluster: &Cluster<'_>, no: MemberNo) -> Self {
        Self::bring_back(cluster, no).unwrap_or_else(|| Self {
            label: format!("Take a snapshot of {no}"),
            action: OfferedAction::Type(crate::model::typing::save_line(cluster.state, no)),
        })
    }

    /// Heals all links, also those of the clients.
    pub(super) fn heal(cluster: &Cluster<'_>) -> Self {
        let (broken, open) = (cluster.broken_links(), LinkCondition::Open);
        let mut commands = Vec::new();
        // One command heals all cuts, so the story has one line for them.
        if broken.iter().any(|(_, condition)| *condition == LinkCondition::Cut) {
            commands.push(Command::Partition { grudge: Grudge::default() });
        }
        let others = broken.iter().filter(|(_, condition)| *condition != LinkCondition::Cut);
        for &link in others.map(|(link, _)| link).chain(cluster.state.client_links.keys()) {
            commands.push(Command::SetLink { link, condition: open });
        }
        Self::commands("Heal the links", commands)
    }

    /// Brings back a member that does not run. A fault of the member ends first, because it may
    /// have ended the process. `None` if the member runs or has lost its disk.
    pub(super) fn bring_back(cluster: &Cluster<'_>, member: MemberNo) -> Option<Self> {
        let known = cluster.state.members.get(&member).filter(|known| !known.has_lost_disk)?;
        let fault = cluster.state.faults.iter().find(|it| it.fault.member() == Some(member));
        Some(match (&known.process, fault) {
            (Process::Up { .. }, _) => return None,
            (Process::Paused { .. }, _) => {
                Self::command(&format!("Resume {member}"), Command::Resume { member })
            }
            (Process::Down { .. }, Some(active)) => Self::lift(active.fault),
            (Process::Down { .. }, None) => {
                Self::command(&format!("Restart {member}"), Command::Restart { member })
            }
            (Process::Planned, _) => {
                Self::command(&format!("Start {member}"), Command::Restart { member })
            }
        })
    }

    /// Returns the first repair that the cluster needs: of a process, of the links, or of a disk or
    /// clock. The list is empty if there is none.
    pub(super) fn repair(cluster: &Cluster<'_>) -> Vec<Self> {
        let process = cluster.voters.iter().find_map(|&no| Self::bring_back(cluster, no));
        let links = || (!cluster.broken_links().is_empty()).then(|| Self::heal(cluster));
        let fault = || cluster.state.faults.first().map(|active| Self::lift(active.fault));
        process.or_else(links).or_else(fault).into_iter().collect()
    }
}
