//! The end of a cluster: when the lab starts over, and when the lab itself ends.

use lab_protocol::{Event, LinkCondition, WorkloadSpec};
use tokio::time::{Instant, timeout_at};

use super::super::run_name::run_name;
use super::snapshots::Snapshots;
use super::{
    Await, BATCH, ClientsAndReports, Inputs, Loop, Parts, STOP_DEADLINE, run_blocking, with_causes,
};
use crate::handle::{Request, SubmitError};
use crate::supervisor::{DirectoryError, LabRecord, Order, RunningLab};

impl Loop {
    /// Starts a new cluster. All processes of the old one must have ended.
    pub(super) async fn start_new_cluster(&mut self, inputs: &mut Inputs) {
        self.end_clients().await;
        self.end_backups().await;
        self.end_changes();
        self.end_faults().await;
        self.starting_over = false;
        self.tokens.clear();
        self.data_dirs.clear();
        self.restored.clear();
        self.terminal_lines.shutdown().await;
        self.snapshots = Snapshots::default();
        self.leaving.clear();
        let directory = self.parts.directory.clone();
        let run = run_name();
        let Parts { record, ports, plans, addresses, .. } = &mut self.parts;
        let token = format!("raftlab-{run}");
        *record = LabRecord::new(record.members, token, ports.members.clone(), record.security);
        let members = record.current_members();
        *plans = members.iter().map(|&member| addresses.member_plan(member, ports)).collect();
        let new = record.clone();
        let wiped = run_blocking(move || -> Result<(), DirectoryError> {
            directory.wipe_desk()?;
            directory.write_record(&new)
        });
        if let Err(error) = wiped.await {
            let text = format!("the lab could not start over: {}", with_causes(&error));
            self.append(Event::Note { text });
        }
        // Close all old connections now: the journal of the old run must contain the fate of its
        // last messages.
        self.parts.fabric.close_connections().await;
        self.report_traffic(inputs);
        self.parts.fabric.start_over();
        self.begin_run(run);
        self.write_running_lab().await;
        // The command is done when every process of the new cluster runs.
        let all_up: Vec<_> = members.iter().map(|&member| Await::Up(member)).collect();
        let mut result = Ok(());
        for member in members {
            if let Err(why) = self.start(member).await {
                self.append(Event::Note { text: why.clone() });
                result = Err(why);
            }
        }
        match result {
            Ok(()) => self.pending_commands.replace(Await::StartedOver, &all_up),
            Err(_) => {
                for (pending, result) in self.pending_commands.complete(Await::StartedOver, &result)
                {
                    self.finish_command(pending.id, pending.reply, result);
                }
            }
        }
    }

    /// Starts the new cluster if the lab is starting over and no old process runs.
    pub(super) async fn continue_starting_over(&mut self, inputs: &mut Inputs) {
        if self.starting_over && self.running_members().is_empty() {
            self.start_new_cluster(inputs).await;
        }
    }

    /// Ends the clients, and appends their last reports.
    pub(super) async fn end_clients(&mut self) {
        let Some(ClientsAndReports { clients, mut reports }) = self.clients.take() else { return };
        let mut shutdown = clients.shutdown();
        let mut ended = false;
        loop {
            let mut events = Vec::new();
            tokio::select! {
                () = &mut shutdown, if !ended => ended = true,
                count = reports.recv_many(&mut events, BATCH) => {
                    self.append_client_events(events);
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

    /// Heals all faults, then ends all processes.
    pub(super) async fn finish(mut self, mut inputs: Inputs) {
        inputs.requests.close();
        while let Ok(request) = inputs.requests.try_recv() {
            match request {
                Request::Append { event } => self.append(event),
                Request::Command { reply, .. } => {
                    reply.send(Err(SubmitError::Ended)).ok(); // The caller may have left.
                }
            }
        }
        if self.clients.is_some() {
            let spec = WorkloadSpec::idle();
            let has_workload = self.journal.with_state(|state| {
                state.workload.as_ref().is_some_and(|workload| !workload.is_idle())
            });
            if has_workload {
                self.append(Event::WorkloadChanged { spec });
            }
            self.end_clients().await;
        }
        self.end_backups().await;
        self.end_faults().await;
        for link in self.parts.fabric.links() {
            self.parts.fabric.set_condition(link, LinkCondition::Open);
            self.drain_link_events(&mut inputs);
        }
        self.authentication.running.shutdown().await;
        self.dialler.shutdown().await;
        for pending in self.pending_commands.clear() {
            pending.reply.send(Err(SubmitError::Ended)).ok(); // The caller may have left.
        }
        self.stop_all(&mut inputs).await;
        self.parts.fabric.close_connections().await;
        self.report_traffic(&mut inputs);
        RunningLab::delete(&self.parts.directory);
        self.append(Event::RunEnded);
        self.journal.publish();
        let Parts { supervisor, fabric, .. } = self.parts;
        fabric.close().await;
        // Waits for the supervisor's thread, which kills the processes that have not ended yet.
        run_blocking(move || drop(supervisor)).await;
    }

    /// Ends all processes with SIGTERM, and those that take too long with SIGKILL.
    pub(super) async fn stop_all(&mut self, inputs: &mut Inputs) {
        for order in [Order::Stop, Order::Crash] {
            let deadline = Instant::now() + STOP_DEADLINE;
            for member in self.running_members() {
                self.parts.supervisor.order(order(member)).await;
            }
            while !self.running_members().is_empty() {
                let event = tokio::select! {
                    event = timeout_at(deadline, inputs.processes.recv()) => event,
                    // Read the members' last reports. A member sends them before it ends, and
                    // would have to wait if the channel were full.
                    Some(event) = inputs.observed.recv() => {
                        self.append_report(event);
                        continue;
                    }
                };
                match event {
                    Ok(Some(event)) => self.handle_process_event(event, inputs).await,
                    Ok(None) | Err(_) => break,
                }
            }
        }
    }
}
