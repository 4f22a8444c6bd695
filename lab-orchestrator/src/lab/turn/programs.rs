//! Starts and signals the copies of a scenario's programs, and appends their events.

use std::collections::BTreeMap;
use std::io;

use lab_core::Effect;
use lab_protocol::{Event, Link, MemberNo, Process, ProgramEvent, without_scheme};
use rustix::process::Signal;
use tokio::sync::mpsc;
use tokio::task::JoinSet;

use super::Parts;
use super::context::Context;
use crate::lab::pending::Await;
use crate::security::ROOT;
use crate::supervisor::{DIR_VARIABLE, run_program};

/// Capacity of the channels. A program whose lines fill one waits; a signal is refused.
const CAPACITY: usize = 256;

/// Output of one copy that goes into the journal.
const MAX_LINES: usize = 20_000;
const MAX_BYTES: usize = 4 << 20;

/// The copies that have been started.
pub(super) struct Programs {
    signals: BTreeMap<MemberNo, mpsc::Sender<Signal>>,
    /// Lines and bytes of each copy so far; `None` after the limit.
    printed: BTreeMap<MemberNo, Option<(usize, usize)>>,
    sender: mpsc::Sender<(MemberNo, ProgramEvent)>,
    events: mpsc::Receiver<(MemberNo, ProgramEvent)>,
    tasks: JoinSet<()>,
}

impl Programs {
    pub(super) fn new() -> Self {
        let ((sender, events), (signals, printed, tasks)) =
            (mpsc::channel(CAPACITY), Default::default());
        Self { signals, printed, sender, events, tasks }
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
        let keeper = command(&lab.parts, copy)?.spawn()?;
        let process = Process::Up { pid: keeper.id().unwrap_or_default() };
        self.append(lab, copy, ProgramEvent::Process(process));
        let (sender, signals) = mpsc::channel(CAPACITY);
        self.signals.insert(copy, sender);
        self.tasks.spawn(run_program(copy, keeper, signals, self.sender.clone()));
        Ok(())
    }

    /// Waits for the next event. Cancel safe.
    pub(super) async fn next(&mut self) -> Option<(MemberNo, ProgramEvent)> {
        self.events.recv().await
    }

    pub(super) fn append(&mut self, lab: &mut Context, copy: MemberNo, mut event: ProgramEvent) {
        if let ProgramEvent::Line(text) = &event {
            let printed = self.printed.entry(copy).or_insert(Some((0, 0)));
            let Some((lines, bytes)) = *printed else { return };
            *printed = Some((lines + 1, bytes + text.len()));
            if lines >= MAX_LINES || bytes >= MAX_BYTES {
                (*printed, event) = (None, ProgramEvent::OutputCut);
            }
        }
        lab.journal.append(Event::Program { copy, event });
    }

    /// Kills all copies, and waits for their end.
    pub(super) async fn end(&mut self) {
        self.signals.clear();
        self.events.close();
        while self.tasks.join_next().await.is_some() {}
    }
}

/// Returns the command of a copy, with addresses that lead over its own links.
fn command(parts: &Parts, copy: MemberNo) -> io::Result<tokio::process::Command> {
    let mut command = parts.programs[&copy].command()?;
    let mut urls = Vec::new();
    for plan in &parts.plans {
        let url = parts.fabric.link_url(Link { from: copy, to: plan.member }).unwrap_or_default();
        command.env(plan.member.to_string().to_uppercase(), without_scheme(&url));
        urls.push(url);
    }
    if let Some(certificates) = &parts.certificates {
        command.envs(certificates.of_user(ROOT).variables());
    }
    let folder = parts.directory.root().join(copy.to_string());
    std::fs::create_dir_all(&folder)?;
    command
        .env("ENDPOINTS", Vec::from_iter(urls.iter().map(|url| without_scheme(url))).join(","))
        .env("ENDPOINT_URLS", urls.join(","))
        .env("COPY", copy.to_string())
        .env("COPY_DIR", folder)
        .env(DIR_VARIABLE, parts.directory.root())
        .env("PYTHONUNBUFFERED", "1");
    Ok(command)
}
