//! The lab's own clients: the loop gives them work, and appends their reports.

use std::collections::BTreeSet;

use lab_protocol::state::Standing;
use lab_protocol::{
    CommandId, Endpoints, EngineKind, Event, MemberNo, MemberPlan, MixSpec, WorkloadSpec,
};
use tokio::sync::mpsc;
use tokio::task::JoinSet;

use super::context::Context;
use super::{BATCH, Parts};
use crate::clients::{CLIENT_EVENTS_CAPACITY, ClientSettings, Clients, MemberUrls};
use crate::engine::answers_progress_requests;
use crate::lab::pending::Await;
use crate::network::Network;
use crate::security::{APP, ROOT, credentials};

/// The clients of the current cluster, if the lab has clients.
#[derive(Default)]
pub(super) struct LabClients {
    running: Option<ClientsAndReports>,
    /// Read-backs in progress; each returns whether it was complete.
    read_backs: JoinSet<(CommandId, bool)>,
}

struct ClientsAndReports {
    clients: Box<dyn Clients>,
    reports: mpsc::Receiver<Event>,
}

/// An input from the clients.
pub(super) enum ClientInput {
    Reports(Vec<Event>),
    ReadBack { id: CommandId, complete: bool },
}

impl LabClients {
    /// Makes the clients of a new cluster.
    pub(super) fn start(&mut self, parts: &Parts) {
        self.running = parts.make_clients.as_ref().map(|make| {
            let (events, reports) = mpsc::channel(CLIENT_EVENTS_CAPACITY);
            let members =
                parts.plans.iter().map(|plan| member_urls(&parts.network, plan)).collect();
            // Of the lab's users, only root is in every backup that has authentication.
            let writer = if parts.backup.is_some() { ROOT } else { APP };
            let [app, root] =
                [writer, ROOT].map(|user| credentials(parts.certificates.as_deref(), user));
            let requests_progress = EngineKind::etcd_version(&parts.engine_version)
                .is_none_or(answers_progress_requests);
            let reports_all_changes = parts.programs.values().any(|plan| plan.settings.is_some());
            let settings = ClientSettings {
                members,
                app,
                root,
                seed: parts.seed,
                requests_progress,
                reports_all_changes,
                has_private_keys: parts.backup.is_some(),
                events,
            };
            ClientsAndReports { clients: make(settings), reports }
        });
    }

    /// Returns the clients, or the reason for refusing a command that needs them.
    pub(super) fn get(&mut self) -> Result<&mut dyn Clients, String> {
        match &mut self.running {
            Some(running) => Ok(running.clients.as_mut()),
            None => Err("this lab runs without clients".to_owned()),
        }
    }

    /// Tells the clients the URLs of a new member.
    pub(super) fn add_member(&mut self, parts: &Parts, plan: &MemberPlan) {
        if let Some(running) = &mut self.running {
            running.clients.add_member(&member_urls(&parts.network, plan));
        }
    }

    /// Begins to read all keys from these members.
    pub(super) fn read_back(
        &mut self,
        id: CommandId,
        members: &[MemberNo],
    ) -> Result<Await, String> {
        let done = self.get()?.read_back(members);
        self.read_backs.spawn(async move { (id, done.await.is_ok()) });
        Ok(Await::ReadBack(id))
    }

    /// Waits for the next input. Cancel safe.
    pub(super) async fn next(&mut self) -> ClientInput {
        let mut events = Vec::new();
        tokio::select! {
            () = receive_reports(&mut self.running, &mut events) => ClientInput::Reports(events),
            Some(Ok((id, complete))) = self.read_backs.join_next() => {
                ClientInput::ReadBack { id, complete }
            }
        }
    }

    pub(super) fn handle(&mut self, lab: &mut Context, input: ClientInput) {
        match input {
            ClientInput::Reports(events) => append_reports(lab, events),
            ClientInput::ReadBack { id, complete } => self.finish_read_back(lab, id, complete),
        }
    }

    /// Completes a read-back, after all its reports are in the journal.
    fn finish_read_back(&mut self, lab: &mut Context, id: CommandId, complete: bool) {
        let mut events = Vec::new();
        if let Some(pool) = &mut self.running {
            while let Ok(event) = pool.reports.try_recv() {
                events.push(event);
            }
        }
        append_reports(lab, events);
        let result = if complete {
            Ok(())
        } else {
            Err("the lab's clients could not read the members; try again".to_owned())
        };
        lab.journal.complete(Await::ReadBack(id), &result);
    }

    /// Replaces the workload. If the sequences do not change, they keep running.
    pub(super) fn set_workload(
        &mut self,
        lab: &mut Context,
        spec: WorkloadSpec,
    ) -> Result<(), String> {
        let running = lab.journal.with_state(|state| {
            state.workload.as_ref().map_or_else(MixSpec::idle, |spec| spec.sequences.clone())
        });
        let mut puts_and_reads = spec.clone();
        if puts_and_reads.members.is_empty() {
            puts_and_reads.members = workload_members(lab);
        }
        let members = match &spec.sequences.endpoints {
            Endpoints::These(members) => members.clone(),
            Endpoints::All | Endpoints::OneEach => workload_members(lab),
        };
        let clients = self.get()?;
        clients.set_puts_and_reads(puts_and_reads);
        if spec.sequences != running {
            clients.set_sequences(spec.sequences.clone(), members);
        }
        lab.journal.append(Event::WorkloadChanged { spec });
        Ok(())
    }

    /// Appends that the workload ends, if there is one.
    pub(super) fn report_end_of_workload(&self, lab: &mut Context) {
        let has_workload = lab.journal.with_state(|state| {
            state.workload.as_ref().is_some_and(|workload| !workload.is_idle())
        });
        if self.running.is_some() && has_workload {
            lab.journal.append(Event::WorkloadChanged { spec: WorkloadSpec::idle() });
        }
    }

    /// Ends the clients, and appends their last reports.
    pub(super) async fn end(&mut self, lab: &mut Context) {
        let Some(ClientsAndReports { clients, mut reports }) = self.running.take() else { return };
        let mut shutdown = clients.shutdown();
        let mut ended = false;
        loop {
            let mut events = Vec::new();
            tokio::select! {
                () = &mut shutdown, if !ended => ended = true,
                count = reports.recv_many(&mut events, BATCH) => {
                    append_reports(lab, events);
                    if count == 0 {
                        break;
                    }
                }
            }
            if ended && reports.is_empty() {
                break;
            }
        }
    }
}

/// Appends reports of the lab's own clients. They may only report certain kinds of events.
fn append_reports(lab: &mut Context, events: Vec<Event>) {
    for event in events {
        match event {
            Event::Invoked { .. }
            | Event::Returned { .. }
            | Event::AnsweredBy { .. }
            | Event::Reconnected { .. }
            | Event::ReadBack(_)
            | Event::WatchOpened { .. }
            | Event::WatchHeard { .. }
            | Event::WatchClosed { .. }
            | Event::WatchResumed { .. }
            | Event::ChangesSeen(_)
            | Event::Note { .. } => lab.journal.append(event),
            other => {
                tracing::error!(?other, "the clients sent an event that they may not report");
            }
        }
    }
}

/// Returns the members for the workload: the voters, because a learner refuses most requests.
fn workload_members(lab: &Context) -> BTreeSet<MemberNo> {
    let founders = lab.parts.record.members;
    lab.journal.with_state(|state| {
        let serves = |no: MemberNo, standing| match standing {
            Standing::Voter => true,
            // After a restore, the first members count as members of the old cluster until they
            // report the new one.
            Standing::Unknown | Standing::Elsewhere => no.0 <= founders,
            Standing::Learner | Standing::Removed => false,
        };
        let all = state.current_members();
        all.filter(|(no, member)| serves(*no, member.standing)).map(|(no, _)| no).collect()
    })
}

/// Returns the URLs at which the lab's own clients reach a member.
fn member_urls(network: &Network, plan: &MemberPlan) -> MemberUrls {
    let direct = plan.client_url.clone();
    let over_links = network.client_url(plan.member).unwrap_or_else(|| direct.clone());
    MemberUrls { member: plan.member, over_links, direct }
}

/// Reads the clients' reports. If there are no clients, waits for ever.
async fn receive_reports(clients: &mut Option<ClientsAndReports>, events: &mut Vec<Event>) {
    match clients {
        // After the clients have ended, their last reports are still read.
        Some(pool) if !pool.reports.is_closed() || !pool.reports.is_empty() => {
            pool.reports.recv_many(events, BATCH).await;
        }
        Some(_) | None => std::future::pending().await,
    }
}
