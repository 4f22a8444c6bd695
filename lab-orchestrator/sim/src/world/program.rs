//! The program `raft-node` in a simulated lab: it starts from its flags, serves `raft-ctl`, and
//! exits.

use futures_util::FutureExt as _;
use lab_core::terminal::describe_end;
use lab_protocol::{Ended, Process};
use node_core::flush::FlushItem;
use node_core::problem::{Problem, Stop};
use node_core::replica::FatalKind;
use node_core::settings::MemberSettings;
use node_core::storage::{DataDirectory, DirectoryError};
use node_protocol::TraceEvent;
use node_service::config::Config;
use node_service::open::{MemberStorage, open};
use node_service::rejection::CallerCheck;
use node_service::stay_down;
use tokio::sync::oneshot;

use super::connections::SimulatedPeers;
use super::{Member, Running, ScheduledEvent, World, catch_panic, member_no};
use crate::service::Service;

/// Time between two attempts to start on a stuck disk.
const STUCK_START_MICROS: u64 = 50_000;

impl World {
    /// Starts a member's process, unless it runs. If the start fails, the process exits at once.
    pub(crate) fn launch(&mut self, member_index: usize, mut config: Box<Config>) {
        let Member { running: None, is_stuck, is_dying, .. } = self.members[member_index] else {
            return;
        };
        if is_stuck {
            let later = self.now() + STUCK_START_MICROS;
            return self.schedule(later, ScheduledEvent::Launch { member: member_index, config });
        }
        self.set_dying(member_index, is_dying);
        node_service::planted::change_config(&mut config, self.common.settings.planted);
        match catch_panic(|| self.open_and_assemble(member_index, &config)) {
            Ok(running) => {
                let member = &mut self.members[member_index];
                (member.id, member.has_data) = (running.shared().member, true);
                member.tick_micros = u64::from(config.member_settings().tick_micros);
                member.last_message_at_start = self.journal.last_message();
                self.begin_process(member_index, running);
                self.copy_keys_if_due(member_index);
            }
            Err(why) => {
                self.members[member_index].disk.crash();
                self.exit_at_start(member_index, 1, &format!("raft-node: {why}"));
            }
        }
    }

    fn open_and_assemble(&self, member_index: usize, config: &Config) -> Result<Running, String> {
        let (Member { disk, clock, .. }, files) =
            (&self.members[member_index], &self.machine.files);
        let dir = DataDirectory::member_dir_of(&config.data_dir);
        if files.members_at(&dir).into_iter().any(|other| self.is_up(other)) {
            let in_use = DirectoryError::InUse { dir: config.data_dir.clone() };
            return Err(Stop::new(Problem::DirectoryInUse, in_use.to_string()).to_string());
        }
        files.mount(member_index, &dir, disk);
        let storage = MemberStorage { disk: disk.shared(), files, options: self.common.options() };
        let peers = SimulatedPeers { world: self, from: member_index };
        let (opened, force_record) = open(config, &**clock, storage, &peers)
            .now_or_never()
            .expect("simulated peers answer at once")
            .map_err(|error| Stop::of(&error).to_string())?;
        // These two settings have no flag.
        let MemberSettings { planted, check_quorum, .. } = self.common.settings;
        let settings = MemberSettings { planted, check_quorum, ..config.member_settings() };
        let mut running = self.common.start(opened, clock.clone(), &settings)?;
        running.callers = CallerCheck::new(running.shared(), force_record, config.strict_bootstrap);
        running.subscription = Some(running.shared().telemetry.subscribe());
        running.service =
            Some(Box::new(Service::start(&running.member, config, files, self.now())));
        Ok(running)
    }

    /// Reports a process that prints this text and exits before it becomes a member.
    pub(crate) fn exit_at_start(&mut self, member_index: usize, code: i32, output: &str) {
        self.record_process(member_index, Process::Up { pid: 0 });
        let ended = Ended::Exit { code };
        self.record_process(member_index, Process::Down { ended, asked: false, wiped: false });
        self.record_exit(member_index, code, output);
    }

    /// Ends the process of a member that has failed.
    pub(super) fn exit_with_error(&mut self, member_index: usize, why: &str) {
        let Some(running) = &self.members[member_index].running else { return };
        running.shared().trace(TraceEvent::Fatal { why: why.to_owned() });
        if let Some(service) = &running.service {
            // Only a simulated disk fault can fail this, and the member ends anyway.
            stay_down::record(&self.machine.files, &service.data_dir, running.shared()).ok();
        }
        self.record_trace(member_index);
        let code = if FatalKind::parse(why) == FatalKind::Removed { 0 } else { 1 };
        self.end_process(member_index, false, Ended::Exit { code }, false);
        self.record_exit(member_index, code, &format!("raft-node: {why}"));
    }

    fn record_exit(&mut self, member_index: usize, code: i32, output: &str) {
        let lines: Vec<_> = output.lines().map(str::to_owned).collect();
        self.record_note(describe_end(member_no(member_index), &Ended::Exit { code }, &lines));
    }

    /// Shuts a member down cleanly: it flushes its state, and writes a new copy of its keys.
    pub(crate) fn shut_down(&mut self, member_index: usize) {
        if let Member { running: Some(running), is_stuck: false, .. } = &self.members[member_index]
            && let Some(queue) = running.member.flush_queue.upgrade()
            && queue.try_send(FlushItem::Sync { done: oneshot::channel().0 }).is_ok()
        {
            self.flush_now(member_index);
            let now = self.now();
            if let Some(service) = self.members[member_index].service() {
                service.copy(&self.machine.files, now);
            }
        }
        self.end_process(member_index, false, Ended::Exit { code: 0 }, true);
    }

    /// Hands the new calls of `raft-ctl` to the members.
    pub(crate) fn serve_tools(&mut self) {
        for member_index in 0..self.members.len() {
            let member = &mut self.members[member_index];
            let (is_stopped, is_disk_fast) =
                (member.is_stopped(), !member.is_stuck && member.sync_micros == 0);
            let Some(service) = member.service().filter(|_| !is_stopped) else { continue };
            for call in self.machine.ports[member_index].take_calls() {
                service.accept(call);
            }
            if service.has_calls() {
                self.wake(member_index);
                // The call may wait for a flush, so flush now. Otherwise the simulation delays
                // flushes, to save processor time.
                if is_disk_fast {
                    self.flush_now(member_index);
                }
            }
        }
    }

    fn flush_now(&mut self, member_index: usize) {
        let running = self.members[member_index].running.as_ref();
        if running.is_some_and(|running| !running.member.flush_items.is_empty()) {
            // In a simulated lab, a failed flush ends the process and is no violation.
            self.flush(member_index).ok();
        }
    }

    pub(super) fn poll_service(&mut self, member_index: usize) {
        if let Some(service) = self.members[member_index].service() {
            service.poll();
        }
        self.copy_keys_if_due(member_index);
    }

    pub(super) fn copy_keys_if_due(&mut self, member_index: usize) {
        let now = self.now();
        if let Some(service) = self.members[member_index].service() {
            service.copy_if_due(&self.machine.files, now);
        }
    }
}

impl Member {
    fn service(&mut self) -> Option<&mut Service> {
        self.running.as_mut()?.service.as_deref_mut()
    }
}
