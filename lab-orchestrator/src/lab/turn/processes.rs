//! The members' processes: how each is started, and how its changes become events.

use std::collections::{BTreeMap, BTreeSet};

use lab_core::terminal::describe_end;
use lab_protocol::{Ended, Event, MemberNo, Process, WorkdirEvent};
use node_text::with_causes;

use super::journal::CommandJournal;
use super::{Parts, run_blocking};
use crate::engine::{self, Engine, JoinMode, Restored, StartSettings};
use crate::observer::ExpectedReports;
use crate::security::CertificateFiles;
use crate::supervisor::{Order, ProcessEvent};

/// Knowledge about the members' processes that the journal does not have.
#[derive(Default)]
pub(super) struct Processes {
    /// Members whose process was ordered to start and has not been reported yet.
    pub(super) starting: BTreeSet<MemberNo>,
    /// Members whose process was ordered to end itself.
    ending: BTreeSet<MemberNo>,
    /// Cluster tokens of members whose token differs from the lab's.
    tokens: BTreeMap<MemberNo, String>,
    /// First revisions of members without telemetry that start from a restored snapshot.
    restored: BTreeMap<MemberNo, Restored>,
    /// For each starting member without telemetry, whether its directory has data.
    has_data: BTreeMap<MemberNo, bool>,
}

impl Processes {
    /// Forgets the settings of the old cluster's members.
    pub(super) fn start_over(&mut self) {
        self.tokens.clear();
        self.restored.clear();
    }

    /// Sets the cluster token of a member's next starts; an empty one means the lab's token.
    pub(super) fn set_token(&mut self, member: MemberNo, token: String) {
        if token.is_empty() {
            self.tokens.remove(&member);
        } else {
            self.tokens.insert(member, token);
        }
    }

    /// Remembers that a member was ordered to end its own process, so that its end is not reported
    /// as unexpected.
    pub(super) fn expect_end(&mut self, member: MemberNo) {
        self.ending.insert(member);
    }

    /// Checks that a member can be started, and creates its missing directories.
    pub(super) fn prepare_start(&self, parts: &Parts, member: MemberNo) -> Result<(), String> {
        if self.starting.contains(&member) {
            return Err(format!("{member} is being started already"));
        }
        // A member that runs in another data directory needs only the directory for its output and
        // control socket.
        let created = match parts.record.data_dirs.get(&member) {
            Some(_) => parts.directory.member_dir(member),
            None => parts.directory.data_dir(member),
        };
        created.map(drop).map_err(|error| with_causes(&error))
    }

    /// Orders a member's process to start.
    pub(super) async fn launch(&mut self, parts: &Parts, settings: &StartSettings) {
        let member = settings.member;
        self.restored.remove(&member);
        if let Engine::Etcd(_) = parts.engine {
            let data_dir = settings.data_dir.clone();
            let read = move || (engine::has_data(&data_dir), engine::read_restored(&data_dir));
            let (has_data, restored) = run_blocking(read).await;
            self.has_data.insert(member, has_data);
            self.restored.extend(restored.map(|restored| (member, restored)));
        }
        let launch = parts.engine.launch(settings);
        parts.supervisor.order(Order::Start(Box::new(launch))).await;
        self.starting.insert(member);
    }

    /// Returns everything that is needed to start a member.
    pub(super) fn start_settings(
        &self,
        parts: &Parts,
        member: MemberNo,
        typed: Option<&[String]>,
    ) -> StartSettings {
        let record = &parts.record;
        let index = usize::from(member.0) - 1;
        let joined = record.added.iter().find(|joined| joined.member == member);
        StartSettings {
            member,
            cluster: match joined {
                Some(joined) => JoinMode::Joins(joined.initial_cluster.clone()),
                None => JoinMode::Founds((1..=record.members).map(MemberNo).collect()),
            },
            token: self.tokens.get(&member).unwrap_or(&record.token).clone(),
            data_dir: parts.data_dir(member),
            ports: parts.ports.members[index],
            certificates: match &parts.own_certificates {
                Some(dir) if member.0 <= record.members => {
                    Some(CertificateFiles::in_dir(dir, member))
                }
                Some(_) | None => parts.certificates.as_ref().map(|it| it.of_member(member)),
            },
            checks_peer_name: !parts.is_installed_on_workdir(),
            proxy_url: parts.network.proxy_url(member).expect("every member has a proxy"),
            control: parts.directory.control_socket(member),
            power: parts.power.then(|| parts.directory.power_dir(member)),
            output: parts.outputs[&member].clone(),
            typed: typed.map(<[String]>::to_vec),
        }
    }

    /// Returns the member of a change, the new state of its process, and a note if the process has
    /// ended by itself. Tells the observer and the network about the change.
    pub(super) fn observe(
        &mut self,
        parts: &Parts,
        journal: &CommandJournal,
        event: ProcessEvent,
    ) -> (MemberNo, Process, Option<String>) {
        let observer = &parts.observer;
        let (member, process, note) = match event {
            ProcessEvent::Up { member, pid } | ProcessEvent::Resumed { member, pid } => {
                observer.expect_reports(member, ExpectedReports::Regular);
                parts.network.process_started(member);
                (member, Process::Up { pid }, None)
            }
            ProcessEvent::Paused { member, pid } => {
                observer.expect_reports(member, ExpectedReports::Paused);
                (member, Process::Paused { pid }, None)
            }
            ProcessEvent::Ended { member, ended, asked, last_lines } => {
                let asked = self.ending.remove(&member) || asked;
                observer.expect_reports(member, ExpectedReports::Nothing);
                parts.network.process_ended(member);
                let note = (!asked).then(|| describe_end(member, &ended, &last_lines));
                let wiped = journal.with_state(|state| {
                    state
                        .members
                        .get(&member)
                        .is_some_and(|it| never_ran_since_wipe(&it.process, &ended))
                });
                (member, Process::Down { ended, asked, wiped }, note)
            }
        };
        self.starting.remove(&member);
        (member, process, note)
    }

    /// Appends what the lab has found in the directory of a member of real etcd, once for each start.
    pub(super) fn append_start(&mut self, journal: &mut CommandJournal, member: MemberNo) {
        if let Some(has_data) = self.has_data.remove(&member) {
            journal.append(Event::Workdir(WorkdirEvent::StartedEtcd { member, has_data }));
        }
    }

    /// Appends a member's report. Real etcd does not report that its cluster was restored from a
    /// snapshot, so the lab itself appends the event `Restored` before the first report of such a
    /// member.
    pub(super) fn append_report(&mut self, journal: &mut CommandJournal, event: Event) {
        if let Event::Identified { member, cluster, .. } = &event
            && let Some(restored) = self.restored.remove(member)
            && restored.cluster == *cluster
        {
            let Restored { cluster, snapshot: revision, began_at } = restored;
            journal.append(Event::Restored { member: *member, cluster, revision, began_at });
        }
        journal.append(event);
    }
}

/// Returns whether a wiped member has failed to start: then it has written no data.
fn never_ran_since_wipe(before: &Process, ended: &Ended) -> bool {
    matches!((before, ended), (Process::Down { wiped: true, .. }, Ended::NotStarted { .. }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_start_leaves_a_member_wiped() {
        let down = |wiped| Process::Down { ended: Ended::Exit { code: 0 }, asked: true, wiped };
        let failed = Ended::NotStarted { why: "no such file".into() };
        assert!(never_ran_since_wipe(&down(true), &failed));
        assert!(!never_ran_since_wipe(&down(false), &failed));
        assert!(!never_ran_since_wipe(&Process::Up { pid: 1 }, &Ended::Exit { code: 1 }));
    }
}
