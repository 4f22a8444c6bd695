//! Lasting and intermittent faults: the loop begins, repeats and ends them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use lab_core::Effect;
use lab_protocol::{
    CallFault, ClockMove, Command, CommandId, Damage, Event, Fault, FaultPlace, Link,
    LinkCondition, MemberFile, MemberNo, Process,
};
use node_restore::files::RealFiles;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};
use tokio_util::sync::CancellationToken;

use super::context::Context;
use super::run_blocking;
use crate::engine::control::{self, Order as ControlOrder};
use crate::engine::strace::{self, Tracers};
use crate::lab::pending::Await;
use crate::supervisor::Order;

/// Time for a reply at a control socket. A member that takes longer is paused or starved, and
/// carries out the order when it runs again.
const REPLY_TIMEOUT: Duration = Duration::from_secs(2);

/// Time for a reply at the end of the lab.
const LAST_REPLY_TIMEOUT: Duration = Duration::from_millis(300);

/// An active fault.
#[derive(Debug)]
struct ActiveFault {
    fault: Fault,
    /// Time at which the lab lifts it; `None` if it lasts until a command lifts it.
    until: Option<Instant>,
    /// `None` unless the loop switches the fault on and off.
    cycle: Option<Cycle>,
}

/// The course of an intermittent fault, which acts and pauses in turn.
#[derive(Clone, Copy, Debug)]
struct Cycle {
    outage: Outage,
    /// The time without the outage.
    up_millis: u32,
    /// The time with the outage.
    down_millis: u32,
    /// Time of the next change.
    switch_at: Instant,
    acts_now: bool,
}

/// The effect of an intermittent fault while it acts.
#[derive(Clone, Copy, Debug)]
enum Outage {
    Crashed(MemberNo),
    Cut(Link),
}

impl Cycle {
    /// Returns the cycle of an intermittent fault. The loop begins its outage in the next turn.
    fn of(fault: Fault) -> Option<Self> {
        let (outage, up_millis, down_millis) = match fault {
            Fault::Restarting { member, up_millis, down_millis } => {
                (Outage::Crashed(member), up_millis, down_millis)
            }
            Fault::Flapping { link, up_millis, down_millis } => {
                (Outage::Cut(link), up_millis, down_millis)
            }
            // These last until they are lifted: see `change_process_fault`.
            Fault::Starved { .. }
            | Fault::FewFiles { .. }
            | Fault::Call { .. }
            | Fault::SlowSync { .. }
            | Fault::StuckSync { .. }
            | Fault::FailingSync { .. }
            | Fault::FullDisk { .. }
            | Fault::ReadOnlyDisk { .. }
            | Fault::DriftingClock { .. }
            | Fault::FrozenClock { .. } => return None,
        };
        Some(Self { outage, up_millis, down_millis, switch_at: Instant::now(), acts_now: false })
    }

    /// Changes between acting and pausing, and sets the time of the next change.
    fn switch(&mut self, now: Instant) {
        self.acts_now = !self.acts_now;
        let millis = if self.acts_now { self.down_millis } else { self.up_millis };
        self.switch_at = now + Duration::from_millis(u64::from(millis));
    }
}

/// All active faults, and commands that are due later.
#[derive(Debug, Default)]
pub(super) struct Faults {
    active: Vec<ActiveFault>,
    scheduled: Vec<(Instant, Command)>,
    /// Injects disk faults into members without a control socket.
    tracers: Option<Tracers>,
    /// Orders at members' control sockets that have no reply yet.
    controls: JoinSet<ControlReply>,
    /// Members that must start, because an intermittent fault no longer keeps them down.
    due_starts: BTreeSet<MemberNo>,
    /// Members that an intermittent fault has crashed, and whose process has not ended yet.
    crashing: BTreeSet<MemberNo>,
    /// Tokens that are cancelled when the present process of a member ends.
    process_ends: BTreeMap<MemberNo, CancellationToken>,
}

/// The reply to an order at a control socket, or the result of injecting a fault by strace.
#[derive(Debug)]
pub(super) struct ControlReply {
    /// Command of the order; 0 for none.
    id: CommandId,
    member: MemberNo,
    /// Cancelled if the process for which the order was meant has ended.
    process_end: CancellationToken,
    result: Result<(), String>,
    /// Event to append on success.
    then: Option<Event>,
    /// Active faults that must be reported as ended if `result` is an error.
    faults_to_end: Vec<Fault>,
}

impl Faults {
    /// Time of the next change or command.
    pub(super) fn due_at(&self) -> Option<Instant> {
        let ends = self.active.iter().filter_map(|active| active.until);
        let switches = self.active.iter().filter_map(|active| Some(active.cycle?.switch_at));
        ends.chain(switches).chain(self.scheduled.iter().map(|(at, _)| *at)).min()
    }

    /// Orders for a member's next start: the faults of its disk and clocks.
    fn start_orders(&self, member: MemberNo) -> Vec<ControlOrder> {
        let all = self.active.iter().map(|active| active.fault);
        all.filter(|fault| fault.member() == Some(member))
            .filter_map(control::order_to_begin)
            .collect()
    }

    /// Faults of a member's disk that strace injects.
    fn disk_faults(&self, member: MemberNo) -> Vec<Fault> {
        let all = self.active.iter().map(|active| active.fault);
        all.filter(|fault| fault.member() == Some(member) && strace::can_inject(*fault)).collect()
    }

    /// Waits for the next reply; `None` if no order is in progress. Cancel safe.
    pub(super) async fn next_reply(&mut self) -> Option<ControlReply> {
        self.controls.join_next().await?.ok()
    }

    /// Returns the members that an intermittent fault has crashed, and that must start now. A
    /// member whose old process has not ended yet stays due.
    pub(super) fn take_due_starts(&mut self, lab: &Context) -> Vec<MemberNo> {
        let ended = self.due_starts.extract_if(.., |member| !self.crashing.contains(member));
        ended.filter(|member| !lab.is_running(*member)).collect()
    }

    /// Records that a member's process has ended.
    pub(super) fn process_ended(&mut self, member: MemberNo) {
        self.crashing.remove(&member);
        if let Some(process_end) = self.process_ends.remove(&member) {
            process_end.cancel();
        }
    }

    /// Returns the event after which the member of a lifted fault runs again; `None` if the fault
    /// does not keep it down.
    pub(super) fn awaited_restart(&self, lab: &Context, lifted: Fault) -> Option<Await> {
        let Outage::Crashed(member) = Cycle::of(lifted)?.outage else { return None };
        if self.crashing.contains(&member) {
            return Some(Await::CrashedByFault(member));
        }
        lab.processes.starting.contains(&member).then_some(Await::Up(member))
    }

    /// Injects a fault. Returns the event that completes the command; `None` if it is already
    /// complete.
    pub(super) async fn inject(
        &mut self,
        lab: &mut Context,
        id: CommandId,
        fault: Fault,
        millis: Option<u64>,
    ) -> Result<Option<Await>, String> {
        let until = millis.map(|millis| Instant::now() + Duration::from_millis(millis));
        let until_micros =
            millis.map(|millis| lab.parts.clock.now_micros() + millis.saturating_mul(1_000));
        let began = Event::FaultBegan { fault, until_micros };
        let order = control::order_to_begin(fault);
        let by_strace = order.is_some() && !lab.parts.engine.has_control_socket();
        if by_strace && !strace::can_inject(fault) {
            return Err(format!(
                "{} has no control socket, and the lab cannot inject this fault from outside",
                lab.parts.engine_version
            ));
        }
        self.remove_fault(lab, fault);
        self.active.push(ActiveFault { fault, until, cycle: Cycle::of(fault) });
        match (fault, order) {
            (_, Some(_)) if by_strace => {
                let member = fault.member().expect("a disk is a member's");
                self.inject_disk_faults(lab, id, member, Some(began), Vec::new());
                return Ok(Some(Await::ControlReply(id, member)));
            }
            (_, Some(order)) => {
                let member = fault.member().expect("a disk or a clock is a member's");
                // A member that does not run gets the order when it starts.
                if lab.is_running(member) {
                    self.order_member(lab, id, member, order, Some(began));
                    return Ok(Some(Await::ControlReply(id, member)));
                }
            }
            (_, None) => {
                if let Err(why) = change_process_fault(lab, fault, true).await {
                    self.remove_fault(lab, fault);
                    return Err(why);
                }
            }
        }
        lab.journal.append(began);
        Ok(None)
    }

    /// Lifts a fault. Returns the event that completes the command; `None` if it is already
    /// complete.
    pub(super) async fn lift(
        &mut self,
        lab: &mut Context,
        id: CommandId,
        fault: Fault,
    ) -> Option<Await> {
        self.remove_fault(lab, fault);
        let ended = Event::FaultEnded { fault };
        let Some(order) = control::order_to_end(fault) else {
            // The process may have ended meanwhile; then nothing is left to undo.
            change_process_fault(lab, fault, false).await.ok();
            lab.journal.append(ended);
            return None;
        };
        let member = fault.member().expect("a disk or a clock is a member's");
        if lab.is_running(member) {
            match lab.parts.engine.has_control_socket() {
                true => self.order_member(lab, id, member, order, Some(ended)),
                false => self.inject_disk_faults(lab, id, member, Some(ended), Vec::new()),
            }
            return Some(Await::ControlReply(id, member));
        }
        lab.journal.append(ended);
        None
    }

    /// Ends a fault of a call that has hit, unless it holds the call or a newer one has replaced it.
    pub(super) fn end_after_hit(&mut self, lab: &mut Context, copy: MemberNo, hit: CallFault) {
        let fault = Fault::Call { copy, fault: hit };
        if !hit.holds_write() && self.active.iter().any(|active| active.fault == fault) {
            self.remove_fault(lab, fault);
            lab.journal.append(Event::FaultEnded { fault });
        }
    }

    /// Injects the active disk faults of a member without a control socket. If its process does not
    /// run, only checks that strace is installed.
    fn inject_disk_faults(
        &mut self,
        lab: &Context,
        id: CommandId,
        member: MemberNo,
        then: Option<Event>,
        faults_to_end: Vec<Fault>,
    ) {
        let faults = self.disk_faults(member);
        let pid = pid_of(lab, member);
        let tracers = self.tracers.get_or_insert_with(Tracers::start);
        let injected = pid.map(|pid| tracers.set(member, pid, faults));
        let process_end = self.process_ends.entry(member).or_default().clone();
        self.controls.spawn(async move {
            let result = match injected {
                Some(injected) => injected.await,
                None => strace::installed().await,
            };
            ControlReply { id, member, process_end, result, then, faults_to_end }
        });
    }

    /// Removes a fault from the list. If an intermittent fault acts now, restores its link or
    /// process.
    fn remove_fault(&mut self, lab: &Context, fault: Fault) {
        let index = self.active.iter().position(|active| fault.replaces(active.fault));
        let Some(index) = index else { return };
        let removed = self.active.remove(index);
        if let Some(cycle) = removed.cycle.filter(|cycle| cycle.acts_now) {
            self.end_outage(lab, cycle.outage);
        }
    }

    /// Schedules commands for the time after this delay.
    pub(super) fn schedule(&mut self, millis: u64, commands: Vec<Command>) {
        let at = Instant::now() + Duration::from_millis(millis);
        self.scheduled.extend(commands.into_iter().map(|command| (at, command)));
    }

    /// Drops the scheduled commands that an effect [cancels](Effect::cancels).
    pub(super) fn cancel_ends(&mut self, effect: &Effect) {
        self.scheduled.retain(|(_, command)| !effect.cancels(command));
    }

    /// Gives a member an order at its control socket. The event `then` is appended after the reply
    /// or the timeout, unless the member refuses the order.
    fn order_member(
        &mut self,
        lab: &Context,
        id: CommandId,
        member: MemberNo,
        order: ControlOrder,
        then: Option<Event>,
    ) {
        let socket = lab.parts.directory.control_socket(member);
        let process_end = self.process_ends.entry(member).or_default().clone();
        self.controls.spawn(async move {
            let sent = control::send_order_when_ready(&socket, &order, REPLY_TIMEOUT, &process_end);
            let result = match sent.await {
                // The member carries out the order when it runs again.
                Err(error) if error.kind() == std::io::ErrorKind::TimedOut => Ok(()),
                result => {
                    result.map_err(|error| format!("{member} did not accept `{order}`: {error}"))
                }
            };
            ControlReply { id, member, process_end, result, then, faults_to_end: Vec::new() }
        });
    }

    /// Handles a reply: appends the event of the order and completes its command.
    pub(super) fn handle_reply(&mut self, lab: &mut Context, reply: ControlReply) {
        let ControlReply { id, member, process_end, mut result, then, faults_to_end } = reply;
        let is_lasting = matches!(then, Some(Event::FaultBegan { .. } | Event::FaultEnded { .. }));
        if is_lasting && process_end.is_cancelled() {
            // The next process starts with the faults that are active then.
            result = Ok(());
        }
        match (&result, then) {
            (Ok(()), Some(event)) => lab.journal.append(event),
            // The fault never took effect, so the next process does not get it either.
            (Err(_), Some(Event::FaultBegan { fault, .. })) => {
                self.active.retain(|active| active.fault != fault);
            }
            // After a restart of the process, strace could not inject its faults again.
            (Err(why), None) if !faults_to_end.is_empty() => {
                for fault in faults_to_end {
                    let text = format!(
                        "This fault has ended: {fault}. Its process was started again, and {why}."
                    );
                    lab.journal.note(text);
                    self.active.retain(|active| active.fault != fault);
                    lab.journal.append(Event::FaultEnded { fault });
                }
            }
            (Ok(()), None) | (Err(_), _) => {}
        }
        lab.journal.complete(Await::ControlReply(id, member), &result);
    }

    /// Switches the intermittent faults that are due, and returns the commands that are due,
    /// including those that end faults whose time is over.
    pub(super) async fn handle_due(&mut self, lab: &mut Context) -> Vec<Command> {
        let now = Instant::now();
        let is_expired = |active: &ActiveFault| active.until.is_some_and(|until| until <= now);
        let mut due: Vec<_> = (self.active.iter().filter(|active| is_expired(active)))
            .map(|active| Command::Lift { fault: active.fault })
            .collect();
        // Forget the end times that have passed, so that each fault is lifted only once.
        for active in &mut self.active {
            active.until = active.until.filter(|until| *until > now);
        }
        self.scheduled.retain(|(at, command)| {
            let is_due = *at <= now;
            if is_due {
                due.push(command.clone());
            }
            !is_due
        });
        let mut switched = Vec::new();
        for cycle in self.active.iter_mut().filter_map(|active| active.cycle.as_mut()) {
            if cycle.switch_at <= now {
                cycle.switch(now);
                switched.push(*cycle);
            }
        }
        for Cycle { outage, acts_now, .. } in switched {
            match acts_now {
                true => self.begin_outage(lab, outage).await,
                false => self.end_outage(lab, outage),
            }
        }
        due
    }

    async fn begin_outage(&mut self, lab: &mut Context, outage: Outage) {
        match outage {
            Outage::Cut(link) => {
                lab.parts.network.set_condition(link, LinkCondition::Cut);
            }
            Outage::Crashed(member) => {
                self.due_starts.remove(&member);
                if lab.is_running(member) {
                    self.crashing.insert(member);
                    lab.parts.supervisor.order(Order::Crash(member)).await;
                }
            }
        }
    }

    fn end_outage(&mut self, lab: &Context, outage: Outage) {
        match outage {
            Outage::Cut(link) => {
                lab.parts.network.set_condition(link, LinkCondition::Open);
            }
            Outage::Crashed(member) => {
                self.due_starts.insert(member);
            }
        }
    }

    /// Writes the faults of a member's disk and clocks to the file that it reads when it starts.
    pub(super) async fn write_start_faults(
        &mut self,
        lab: &mut Context,
        member: MemberNo,
    ) -> Result<(), String> {
        let orders = self.start_orders(member);
        if orders.is_empty() || !lab.parts.engine.has_control_socket() {
            return Ok(());
        }
        let socket = lab.parts.directory.control_socket(member);
        let written = run_blocking(move || {
            orders.iter().try_for_each(|order| control::add_start_order(&socket, order))
        });
        written.await.map_err(|error| {
            format!("the file with the faults of {member} was not written: {error}")
        })
    }

    /// Applies the lasting faults of a process and its disk again after its start.
    pub(super) async fn reapply(&mut self, lab: &mut Context, member: MemberNo) {
        let process_faults: Vec<_> = (self.active.iter().map(|active| active.fault))
            .filter(|fault| fault.place() == FaultPlace::Process(member))
            .collect();
        for fault in process_faults {
            if let Err(why) = change_process_fault(lab, fault, true).await {
                lab.journal.note(why);
            }
        }
        let faults = self.disk_faults(member);
        if !faults.is_empty() && !lab.parts.engine.has_control_socket() {
            self.inject_disk_faults(lab, CommandId(0), member, None, faults);
        }
    }

    /// Ends all faults, at the end of the lab or of a cluster.
    pub(super) async fn end(&mut self, lab: &mut Context) {
        self.scheduled.clear();
        self.due_starts.clear();
        // Detaches strace from every process.
        self.tracers = None;
        while let Some(ActiveFault { fault, .. }) = self.active.pop() {
            if let (Some(order), Some(member)) = (control::order_to_end(fault), fault.member())
                && lab.parts.engine.has_control_socket()
            {
                let socket = lab.parts.directory.control_socket(member);
                // The outer timeout includes connecting. Errors do not matter: all processes end
                // soon.
                let sent = control::send_order(&socket, &order, LAST_REPLY_TIMEOUT);
                timeout(LAST_REPLY_TIMEOUT, sent).await.ok();
            }
            // The process may have ended already.
            change_process_fault(lab, fault, false).await.ok();
            lab.journal.append(Event::FaultEnded { fault });
        }
        self.controls.abort_all();
    }

    /// Gives the order of a command to a running member. Returns the event that completes the
    /// command.
    pub(super) fn order_by_command(
        &mut self,
        lab: &Context,
        id: CommandId,
        member: MemberNo,
        order: ControlOrder,
    ) -> Result<Option<Await>, String> {
        if !lab.parts.engine.has_control_socket() {
            let engine = &lab.parts.engine_version;
            return Err(format!("{engine} has no control socket"));
        }
        let then = match &order {
            ControlOrder::ClockJump { millis } => {
                let how = ClockMove::Jumped { millis: *millis };
                Some(Event::ClockMoved { member, how })
            }
            ControlOrder::Tick { count } => {
                let how = ClockMove::Ticked { ticks: *count };
                Some(Event::ClockMoved { member, how })
            }
            ControlOrder::Timers { ticks } => Some(Event::TimersSet { member, ticks: *ticks }),
            _ => None,
        };
        self.order_member(lab, id, member, order, then);
        Ok(Some(Await::ControlReply(id, member)))
    }
}

/// Damages a file of a member that does not run.
pub(super) async fn damage_member(
    lab: &mut Context,
    member: MemberNo,
    file: MemberFile,
    damage: Damage,
) -> Result<(), String> {
    let data_dir = lab.parts.data_dir(member);
    let files = lab.parts.engine.files();
    let path = run_blocking(move || files.damage(&RealFiles, &data_dir, file, damage)).await?;
    lab.journal.append(Event::FileDamaged { member, file, damage, path });
    Ok(())
}

/// Begins (`begins`) or ends the effect of a fault on its process. It is called again after each
/// restart, and the member may have no process. Ending a fault must not need root.
async fn change_process_fault(lab: &mut Context, fault: Fault, begins: bool) -> Result<(), String> {
    match fault {
        Fault::Starved { member, percent } => {
            let percent = begins.then_some(percent);
            lab.parts.supervisor.order(Order::Starve { member, percent }).await;
        }
        Fault::FewFiles { member, files } => {
            if let Some(pid) = pid_of(lab, member) {
                limit_files(pid, begins.then_some(files))
                    .map_err(|error| format!("{member}'s open files: {error}"))?;
            }
        }
        Fault::Call { copy, fault } => {
            let is_read = lab.parts.network.set_call_fault(copy, begins.then_some(fault));
            if !is_read {
                return Err(format!("the lab does not read the calls of {copy}"));
            }
        }
        // The loop switches these on and off: see `Cycle::of`.
        Fault::Restarting { .. } | Fault::Flapping { .. } => {}
        // These act inside the member: see `control::order_to_begin`.
        Fault::SlowSync { .. }
        | Fault::StuckSync { .. }
        | Fault::FailingSync { .. }
        | Fault::FullDisk { .. }
        | Fault::ReadOnlyDisk { .. }
        | Fault::DriftingClock { .. }
        | Fault::FrozenClock { .. } => {}
    }
    Ok(())
}

/// The process of a member, if it runs.
fn pid_of(lab: &Context, member: MemberNo) -> Option<u32> {
    match lab.process(member)? {
        Process::Up { pid } | Process::Paused { pid } => Some(pid),
        Process::Planned | Process::Down { .. } => None,
    }
}

/// Limits how many files and connections a process may have open; `None` removes the limit.
#[cfg(target_os = "linux")]
fn limit_files(pid: u32, files: Option<u32>) -> std::io::Result<()> {
    use rustix::process::{Pid, Resource, Rlimit, getrlimit, prlimit};
    let pid = i32::try_from(pid).ok().and_then(Pid::from_raw);
    // Without a process, `prlimit` would limit the lab itself.
    let pid = pid.ok_or(std::io::ErrorKind::NotFound)?;
    // A process has a current and a maximum limit. Lower only the current one: without privileges,
    // a lowered maximum cannot be raised again. The maximum is the lab's, which members inherit.
    let maximum = getrlimit(Resource::Nofile).maximum;
    let current = files.map(u64::from).or(maximum);
    prlimit(Some(pid), Resource::Nofile, Rlimit { current, maximum })?;
    Ok(())
}

#[cfg(not(target_os = "linux"))]
fn limit_files(_: u32, _: Option<u32>) -> std::io::Result<()> {
    Err(std::io::Error::other("the open files of a running process can be limited on Linux only"))
}
