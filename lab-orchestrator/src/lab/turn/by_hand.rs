//! Members that are started by hand: the loop writes their start commands to a file, and adopts
//! members that it finds running.

use std::collections::BTreeSet;

use lab_protocol::{Event, MemberNo, Process};

use super::{Loop, run_blocking, with_causes};
use crate::observer::FoundProcess;
use crate::security::ROOT;
use crate::supervisor::{Adoption, Order, RunningLab, RunningMember};

impl Loop {
    /// Writes the members' addresses and start commands to a file, for `raft-lab env`.
    pub(super) async fn write_running_lab(&mut self) {
        let mut members = Vec::new();
        for plan in self.parts.plans.clone() {
            let settings = self.start_settings(plan.member, None);
            let ports = settings.ports;
            members.push(RunningMember {
                member: plan.member,
                client_url: plan.client_url,
                peer_url: plan.peer_url,
                listen_peer_url: self.parts.addresses.listen_peer_url(ports),
                telemetry_url: match self.parts.engine.has_control_socket() {
                    true => format!("http://127.0.0.1:{}", ports.telemetry),
                    false => String::new(),
                },
                proxy_url: settings.proxy_url.clone(),
                data_dir: settings.data_dir.clone(),
                start: self.parts.engine.shell_command(&settings),
            });
        }
        members.sort_by_key(|member| member.member);
        let directory = self.parts.directory.clone();
        let certificates = self.parts.certificates.as_ref().map(|it| it.of_user(ROOT));
        let written = run_blocking(move || {
            let desk = directory.desk()?;
            RunningLab { certificates, ..RunningLab::new(directory.root(), desk, members) }
                .write(&directory)
        });
        if let Err(error) = written.await {
            let text = format!(
                "the file with the members' start commands was not written: {}",
                with_causes(&error)
            );
            self.append(Event::Note { text });
        }
    }

    /// Updates the finder's list of members that are down.
    pub(super) fn update_finder(&self) {
        // While the lab starts over, it must not find the processes of the old cluster.
        let members: BTreeSet<_> = match self.starting_over {
            true => BTreeSet::new(),
            false => self.parts.plans.iter().map(|plan| plan.member).collect(),
        };
        let down = self.journal.with_state(|state| {
            let is_down = |no: &MemberNo| {
                state.members.get(no).is_some_and(|member| match member.process {
                    Process::Planned | Process::Down { .. } => !self.starting.contains(no),
                    Process::Up { .. } | Process::Paused { .. } => false,
                })
            };
            members.into_iter().filter(is_down).collect()
        });
        self.parts.finder.set_down(down);
    }

    /// Adopts a process that answered at the port of a member that is down. If it cannot be
    /// adopted, appends a note with the reason, unless the last note was the same.
    pub(super) async fn handle_found_process(&mut self, found: FoundProcess) {
        let FoundProcess { member, greeting } = found;
        let is_down = self.journal.with_state(|state| {
            state.members.get(&member).is_some_and(|member| {
                matches!(member.process, Process::Planned | Process::Down { .. })
            })
        });
        if !is_down || self.starting.contains(&member) || self.starting_over {
            return; // The lab has started it meanwhile.
        }
        match self.check_adoption(member, greeting).await {
            Ok(adoption) => {
                let text = format!(
                    "{member} was started by hand, as process {}; the lab now controls it",
                    adoption.pid()
                );
                self.append(Event::Note { text });
                self.adoption_notes.remove(&member);
                self.data_dirs.insert(member, adoption.data_dir.clone());
                self.starting.insert(member);
                self.parts.supervisor.order(Order::Adopt(Box::new(adoption))).await;
                self.write_running_lab().await;
            }
            Err(why) => {
                let text =
                    format!("a process reports itself as {member} and is not adopted: {why}");
                if self.adoption_notes.insert(member, text.clone()).as_ref() != Some(&text) {
                    self.append(Event::Note { text });
                }
            }
        }
    }

    /// Checks that the lab can adopt the process: it must have the name, ports and proxy that the
    /// lab expects, and its data directory must be on the desk.
    async fn check_adoption(
        &mut self,
        member: MemberNo,
        greeting: Result<(String, u32), String>,
    ) -> Result<Adoption, String> {
        let (name, pid) = greeting?;
        if name != member.to_string() {
            return Err(format!("its name is {name}"));
        }
        let settings = self.start_settings(member, None);
        let desk = self.parts.directory.desk().map_err(|error| with_causes(&error))?;
        let adopt = move || {
            Adoption::check(
                member,
                pid,
                settings.ports,
                &settings.proxy_url,
                &desk,
                settings.output.clone(),
            )
        };
        run_blocking(adopt).await
    }
}
