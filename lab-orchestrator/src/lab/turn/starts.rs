//! Starts members. A start needs several parts of the loop: the faults that the new process gets,
//! the users of a new cluster, and for a new member also the clients and the backups.

use lab_core::terminal::NodeLine;
use lab_protocol::{CommandId, Event, MemberNo, Process};

use super::data_dirs::choose_data_dir;
use super::kubelet::machine;
use super::members::add_to_record;
use super::{Loop, run_blocking};
use crate::kubernetes::MANIFEST;
use crate::lab::change::AddedMember;
use crate::lab::pending::Await;
use crate::supervisor::{MAX_MEMBERS, has_cluster};

impl Loop {
    /// Orders a member's process to start.
    pub(super) async fn start(&mut self, member: MemberNo) -> Result<(), String> {
        let Some(node) = self.kubelet.prepare_start(&self.lab, member).await? else {
            return self.start_with(member, None).await;
        };
        choose_data_dir(&mut self.lab, member, &node.data_dir).await;
        self.start_with(member, Some(&node.flags)).await
    }

    /// Orders a member's process to start, with flags that a person typed.
    async fn start_with(
        &mut self,
        member: MemberNo,
        typed: Option<&[String]>,
    ) -> Result<(), String> {
        let lab = &mut self.lab;
        lab.processes.prepare_start(&lab.parts, member)?;
        self.faults.write_start_faults(lab, member).await?;
        let settings = lab.processes.start_settings(&lab.parts, member, typed);
        if lab.parts.certificates.is_some() {
            let (directory, data_dir) = (lab.parts.directory.clone(), settings.data_dir.clone());
            let has_data = move || {
                let has_files = data_dir.read_dir().is_ok_and(|mut files| files.next().is_some());
                has_files || has_cluster(directory.root())
            };
            if !run_blocking(has_data).await {
                self.authentication.plan_users(lab);
            }
        }
        lab.processes.launch(&lab.parts, &settings).await;
        Ok(())
    }

    /// Starts the members that intermittent faults no longer keep down.
    pub(super) async fn start_after_faults(&mut self) {
        let members = self.faults.take_due_starts(&self.lab);
        self.start_each(members).await;
    }

    /// Lets the commands that have lifted a fault during its crash wait for the member's next
    /// process, if one is starting.
    pub(super) fn await_next_process(&mut self, member: MemberNo) {
        let crashed = Await::CrashedByFault(member);
        match self.lab.is_running(member) {
            true => self.lab.journal.pending.replace(crashed, &[Await::Up(member)]),
            false => self.lab.journal.complete(crashed, &Ok(())),
        }
    }

    /// Stops and starts members as their manifests say.
    pub(super) async fn follow_manifests(&mut self) {
        let members = self.kubelet.compare(&mut self.lab).await;
        self.start_each(members).await;
    }

    async fn start_each(&mut self, members: impl IntoIterator<Item = MemberNo>) {
        for member in members {
            if let Err(why) = self.start(member).await {
                self.lab.journal.note(why);
            }
        }
    }

    /// Starts the member that a command has added. The command is done when its process runs.
    pub(super) async fn start_added_member(&mut self, command: CommandId, added: AddedMember) {
        let AddedMember { member, id, cluster, learner, initial_cluster } = added;
        let plan = add_to_record(&mut self.lab, &mut self.clients, member, initial_cluster).await;
        self.lab.journal.append(Event::MemberAdded { plan, id, cluster, learner });
        self.backups.renew(&mut self.lab);
        let answered = Await::ChangeAnswered(command);
        match self.start(member).await {
            Ok(()) => self.lab.journal.pending.replace(answered, &[Await::Up(member)]),
            Err(why) => self.lab.journal.complete(answered, &Err(why)),
        }
    }

    /// Starts a member with the typed flags.
    pub(super) async fn start_typed_member(
        &mut self,
        id: CommandId,
        node: &NodeLine,
    ) -> Result<Await, String> {
        let NodeLine { member, data_dir, flags } = node;
        if machine(&self.lab, *member).is_some() {
            let file = format!("{member}/{MANIFEST}");
            return Err(format!("{member} starts only with `{file}`"));
        }
        match self.lab.process(*member) {
            None if member.0 > MAX_MEMBERS => {
                return Err(format!(
                    "the members of a lab are m1 to m{MAX_MEMBERS}; there is no {member}"
                ));
            }
            None => {
                let cluster = flags.iter().find_map(|flag| flag.strip_prefix("--initial-cluster="));
                let plan = add_to_record(
                    &mut self.lab,
                    &mut self.clients,
                    *member,
                    cluster.unwrap_or_default().to_owned(),
                )
                .await;
                self.lab.journal.append(Event::MemberDiscovered { plan });
            }
            Some(Process::Up { .. } | Process::Paused { .. }) => {
                return Err(format!("{member} runs already; crash or stop it first"));
            }
            Some(Process::Planned | Process::Down { .. }) => {}
        }
        choose_data_dir(&mut self.lab, *member, data_dir).await;
        self.lab.journal.append(node.launched(id, &self.lab.workdir()?));
        self.start_with(*member, Some(flags.as_slice())).await?;
        Ok(Await::Up(*member))
    }
}
