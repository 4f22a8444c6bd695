//! Starts and signals the copies of a scenario's programs, runs their checks, and appends their events.
//!
//! A copy has a `MemberNo`, so commands and links name it like a member. The API server of a
//! Kubernetes drill is such a program, with a command that the lab makes.

use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

use lab_core::Effect;
use lab_protocol::state::quorum;
use lab_protocol::{
    CallEvent, CheckVariables, Ended, Event, Link, MemberNo, MemberPlan, Process, ProgramEvent,
    without_scheme,
};
use rustix::process::Signal;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout_at};

use super::Parts;
use super::context::Context;
use crate::lab::pending::Await;
use crate::network::ProgramEvents;
use crate::security::{NAMELESS, PROGRAM, ROOT};
use crate::supervisor::{DIR_VARIABLE, run_check, run_program};

/// Capacity of the channels. A program whose lines or calls fill one waits; a signal is refused.
pub(in crate::lab) const CAPACITY: usize = 256;

/// Output of one copy that goes into the journal.
const MAX_LINES: usize = 20_000;
const MAX_BYTES: usize = 4 << 20;

/// Calls of all copies that go into the journal: the number of events, and their size in bytes.
const MAX_CALL_EVENTS: usize = 1_000_000;
const MAX_CALL_BYTES: usize = 128 << 20;

/// Time from the end of a copy until the lab starts it again.
const RESTART_PAUSE: Duration = Duration::from_secs(1);

/// Pause between two runs of a copy's check `always`.
const ALWAYS_PAUSE: Duration = Duration::from_millis(200);

/// Time for the copies to end after SIGTERM, when the lab itself must end.
const LAST_DEADLINE: Duration = Duration::from_secs(3);

/// The copies that have been started.
pub(super) struct Programs {
    signals: BTreeMap<MemberNo, mpsc::Sender<Signal>>,
    /// Lines and bytes of each copy so far; `None` after the limit.
    printed: BTreeMap<MemberNo, Option<(usize, usize)>>,
    /// Number and size of the events about calls so far.
    calls: (usize, usize),
    /// The copies whose calls are no longer recorded.
    have_too_many_calls: Vec<MemberNo>,
    /// The copies that must start again, each with the time; `None` after the last step.
    restarts: Option<BTreeMap<MemberNo, Instant>>,
    sender: ProgramEvents,
    events: mpsc::Receiver<(MemberNo, ProgramEvent)>,
    tasks: JoinSet<()>,
    checks: JoinSet<()>,
    always: JoinSet<()>,
}

impl Programs {
    pub(super) fn new(
        sender: ProgramEvents,
        events: mpsc::Receiver<(MemberNo, ProgramEvent)>,
    ) -> Self {
        Self {
            signals: BTreeMap::new(),
            printed: BTreeMap::new(),
            calls: (0, 0),
            have_too_many_calls: Vec::new(),
            restarts: Some(BTreeMap::new()),
            sender,
            events,
            tasks: JoinSet::new(),
            checks: JoinSet::new(),
            always: JoinSet::new(),
        }
    }

    /// Performs an effect on a program, and returns the event that completes it. Returns `None` for
    /// all other effects.
    pub(super) fn perform(
        &mut self,
        lab: &mut Context,
        effect: &Effect,
    ) -> Option<Result<Option<Await>, String>> {
        let (copy, signal, awaited) = match *effect {
            Effect::Start(copy) if copy.is_program() => {
                let started = self.start(lab, copy).map(|()| None);
                return Some(started.map_err(|error| format!("cannot start {copy}: {error}")));
            }
            Effect::Crash(copy) => (copy, Signal::KILL, Await::Down(copy)),
            Effect::Stop(copy) => (copy, Signal::TERM, Await::Down(copy)),
            Effect::Pause(copy) => (copy, Signal::STOP, Await::Paused(copy)),
            Effect::Resume(copy) => (copy, Signal::CONT, Await::Up(copy)),
            _ => return None,
        };
        let sent = self.signals.get(&copy)?.try_send(signal);
        // If the channel is closed, the copy has ended, and this event is on its way.
        Some(match sent {
            Ok(()) | Err(mpsc::error::TrySendError::Closed(_)) => Ok(Some(awaited)),
            Err(error) => Err(error.to_string()),
        })
    }

    fn start(&mut self, lab: &mut Context, copy: MemberNo) -> io::Result<()> {
        self.restarts.iter_mut().for_each(|restarts| _ = restarts.remove(&copy));
        let plan = &lab.parts.programs[&copy];
        let over_link = |member: &MemberPlan| {
            lab.parts.network.link_url(Link { from: copy, to: member.member }).unwrap_or_default()
        };
        let keeper = command(&lab.parts, copy, &plan.line, over_link)?.spawn()?;
        let process = Process::Up { pid: keeper.id().unwrap_or_default() };
        self.append(lab, copy, ProgramEvent::Process(process));
        let (sender, signals) = mpsc::channel(CAPACITY);
        let is_first_start = self.signals.insert(copy, sender).is_none();
        self.tasks.spawn(run_program(copy, keeper, signals, self.sender.clone()));
        if is_first_start { self.check_always(&lab.parts, copy) } else { Ok(()) }
    }

    /// Runs the check `always` of a copy again and again, until the last step has ended.
    fn check_always(&mut self, parts: &Parts, copy: MemberNo) -> io::Result<()> {
        let Some(line) = &parts.programs[&copy].always else { return Ok(()) };
        let mut command = command(parts, copy, line, |member| member.client_url.clone())?;
        // These belong to `check`, and must not come from the lab's own environment.
        command.env_remove("KEY").env_remove("VALUE").env_remove("LEADER");
        let events = self.sender.clone();
        self.always.spawn(async move {
            loop {
                let began = Instant::now();
                let (code, line) = match command.spawn() {
                    Ok(keeper) => run_check(copy, keeper).await,
                    Err(error) => (-1, format!("it did not start: {error}")),
                };
                let millis = u32::try_from(began.elapsed().as_millis()).unwrap_or(u32::MAX);
                // Sending fails only if the lab has ended.
                events.send((copy, ProgramEvent::AlwaysChecked { code, millis, line })).await.ok();
                tokio::time::sleep(ALWAYS_PAUSE).await;
            }
        });
        Ok(())
    }

    /// Starts the user's check of a copy.
    pub(super) fn check(
        &mut self,
        lab: &Context,
        copy: MemberNo,
        variables: CheckVariables,
    ) -> Result<Await, String> {
        let parts = &lab.parts;
        let plan = parts.programs.get(&copy);
        let line =
            plan.and_then(|plan| plan.check.as_ref()).ok_or(format!("{copy} has no check"))?;
        let CheckVariables { key, value, leader } = variables;
        let all = [("KEY", key), ("VALUE", value), ("LEADER", leader.map(|it| it.to_string()))];
        let mut shown = String::new();
        // Over the copy's links, the calls of a check would count as those of the program.
        let direct = |member: &MemberPlan| member.client_url.clone();
        let keeper = command(parts, copy, line, direct).and_then(|mut command| {
            set_endpoints(&mut command, &urls_beside_leader(lab));
            // An old value must not come from the lab's own environment.
            for (name, value) in all {
                let value = value.unwrap_or_default();
                shown.extend((!value.is_empty()).then(|| format!(" {name}={value:.100}")));
                command.env(name, value);
            }
            command.spawn()
        });
        let keeper =
            keeper.map_err(|error| format!("cannot start the check of {copy}: {error}"))?;
        let events = self.sender.clone();
        while self.checks.try_join_next().is_some() {}
        self.checks.spawn(async move {
            let (code, line) = run_check(copy, keeper).await;
            // Sending fails only if the lab has ended.
            events.send((copy, ProgramEvent::Checked { code, variables: shown, line })).await.ok();
        });
        Ok(Await::Checked(copy))
    }

    /// The channel for the events of a copy.
    pub(super) fn sender(&self) -> ProgramEvents {
        self.sender.clone()
    }

    /// Waits for the next event. Cancel safe.
    pub(super) async fn next(&mut self) -> Option<(MemberNo, ProgramEvent)> {
        self.events.recv().await
    }

    /// Returns an event that has arrived, without waiting.
    pub(super) fn try_next(&mut self) -> Option<(MemberNo, ProgramEvent)> {
        self.events.try_recv().ok()
    }

    pub(super) fn append(&mut self, lab: &mut Context, copy: MemberNo, mut event: ProgramEvent) {
        match &mut event {
            ProgramEvent::Line(text) => {
                let printed = self.printed.entry(copy).or_insert(Some((0, 0)));
                let Some((lines, bytes)) = *printed else { return };
                *printed = Some((lines + 1, bytes + text.len()));
                if lines >= MAX_LINES || bytes >= MAX_BYTES {
                    (*printed, event) = (None, ProgramEvent::OutputCut);
                }
            }
            ProgramEvent::Calls(_) if self.have_too_many_calls.contains(&copy) => return,
            ProgramEvent::Calls(call) => {
                self.calls.0 += 1;
                self.calls.1 += postcard::serialized_size(&**call).unwrap_or(0);
                if self.calls.0 > MAX_CALL_EVENTS || self.calls.1 > MAX_CALL_BYTES {
                    self.have_too_many_calls.push(copy);
                    **call = CallEvent::TooMany;
                }
            }
            ProgramEvent::Process(Process::Down { asked: true, .. }) => {
                lab.parts.network.copy_stopped(copy)
            }
            ProgramEvent::Process(Process::Down {
                ended: Ended::Exit { code },
                asked: false,
                ..
            }) => {
                let settings = lab.parts.programs[&copy].settings.as_ref();
                if let Some(restarts) = &mut self.restarts
                    && settings.is_some_and(|settings| settings.restarts_after(*code))
                {
                    restarts.insert(copy, Instant::now() + RESTART_PAUSE);
                }
            }
            _ => {}
        }
        lab.journal.append(Event::Program { copy, event });
    }

    /// Time at which a copy must start again.
    pub(super) fn restart_at(&self) -> Option<Instant> {
        self.restarts.as_ref()?.values().min().copied()
    }

    /// Starts the copies whose pause is over.
    pub(super) fn restart_due(&mut self, lab: &mut Context) {
        let due = self.restarts.iter().flatten().filter(|(_, at)| **at <= Instant::now());
        for copy in Vec::from_iter(due.map(|(copy, _)| *copy)) {
            if let Err(error) = self.start(lab, copy) {
                lab.journal.note(format!("{copy} did not start again: {error}"));
            }
        }
    }

    /// Starts no copy again by itself from now on, and no check `always`.
    pub(super) fn stop_restarting(&mut self) {
        self.always.abort_all();
        self.restarts = None;
    }

    /// Ends all copies with SIGTERM, and soon with SIGKILL. Appends their last lines.
    pub(super) async fn end(&mut self, lab: &mut Context) {
        self.stop_restarting();
        self.checks.shutdown().await;
        self.always.shutdown().await;
        // A closed channel belongs to a copy that has ended.
        self.signals.retain(|_, signals| signals.try_send(Signal::TERM).is_ok());
        let deadline = Instant::now() + LAST_DEADLINE;
        while !self.signals.is_empty()
            && let Ok(Some((copy, event))) = timeout_at(deadline, self.events.recv()).await
            && Instant::now() < deadline
        {
            if matches!(event, ProgramEvent::Process(Process::Down { .. })) {
                self.signals.remove(&copy);
            }
            self.append(lab, copy, event);
        }
        self.signals.clear();
        self.events.close();
        while self.tasks.join_next().await.is_some() {}
    }
}

/// Returns the command for a line of a copy. `url_of` gives its address of a member.
fn command(
    parts: &Parts,
    copy: MemberNo,
    line: &str,
    url_of: impl Fn(&MemberPlan) -> String,
) -> io::Result<tokio::process::Command> {
    let mut command = parts.programs[&copy].command(line)?;
    let mut urls = Vec::new();
    for plan in &parts.plans {
        let url = url_of(plan);
        command.env(plan.member.to_string().to_uppercase(), without_scheme(&url));
        urls.push(url);
    }
    if let Some(certificates) = &parts.certificates {
        let user = if parts.password.is_some() { NAMELESS } else { ROOT };
        command.envs(certificates.of_user(user).variables());
    }
    if let Some(password) = &parts.password {
        command
            .env("ETCDCTL_USER", format!("{PROGRAM}:{}", password.reveal()))
            .env("LAB_USER", PROGRAM)
            .env("LAB_PASSWORD", password.reveal());
    }
    let folder = parts.directory.root().join(copy.to_string());
    std::fs::create_dir_all(&folder)?;
    set_endpoints(&mut command, &urls);
    command
        .env("COPY", copy.to_string())
        .env("COPY_NUMBER", copy.to_string().trim_start_matches('p'))
        .env("COPY_DIR", folder)
        .env(DIR_VARIABLE, parts.directory.root())
        .env("PYTHONUNBUFFERED", "1");
    Ok(command)
}

fn set_endpoints(command: &mut tokio::process::Command, urls: &[String]) {
    let addresses = Vec::from_iter(urls.iter().map(|url| without_scheme(url)));
    command.env("ENDPOINTS", addresses.join(",")).env("ENDPOINT_URLS", urls.join(","));
}

/// The members' own addresses, without those of members that are down or cannot reach the leader. A
/// check must not fail because it has asked such a member.
fn urls_beside_leader(lab: &Context) -> Vec<String> {
    lab.journal.with_state(|state| {
        let serves = |plan: &&MemberPlan| {
            state.leader().is_none_or(|leader| {
                quorum::is_up(state, plan.member)
                    && quorum::are_connected(state, plan.member, leader)
            })
        };
        lab.parts.plans.iter().filter(serves).map(|plan| plan.client_url.clone()).collect()
    })
}
