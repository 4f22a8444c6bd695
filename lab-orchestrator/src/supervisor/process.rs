//! One running process: its signals, and the loop that carries out the lab's actions on it.
//!
//! [`control_process`] serves children and adopted processes alike; they differ only in how the lab
//! learns of their end. A signal goes through a process descriptor where there is one, so it never
//! reaches another process with a reused id.

use std::path::PathBuf;
use std::pin::pin;
use std::time::Duration;

use lab_protocol::{Ended, MemberNo};
use rustix::process::{Pid, Signal};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until, timeout};

/// Time for a process to end after SIGTERM; then it is killed.
pub(super) const TERM_DEADLINE: Duration = Duration::from_secs(10);

/// Maximum time to wait until a SIGSTOP has taken effect.
const STOP_DEADLINE: Duration = Duration::from_secs(1);

/// One cycle of a starved process: it runs, then it is stopped.
const STARVE_CYCLE: Duration = Duration::from_millis(50);

/// A change of a process, as the lab sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the names of the variants and fields say it")]
pub enum ProcessEvent {
    Up { member: MemberNo, pid: u32 },
    Paused { member: MemberNo, pid: u32 },
    Resumed { member: MemberNo, pid: u32 },
    Ended { member: MemberNo, ended: Ended, asked: bool, last_lines: Vec<String> },
}

/// An action on one process.
#[derive(Debug)]
pub(super) enum Action {
    /// SIGKILL.
    Crash,
    /// SIGTERM, and SIGKILL after [`TERM_DEADLINE`].
    Stop,
    Pause,
    Resume,
    /// Let it run this percentage of the time; `None`: all the time.
    Starve(Option<u8>),
}

/// How a process ended, and whether the lab caused it.
#[derive(Debug)]
pub(super) struct Ending<T> {
    /// Result of the wait for its end; `None` if a killed process has not ended in time.
    pub(super) result: Option<T>,
    /// Whether the lab asked it to end.
    pub(super) asked: bool,
    /// Whether the lab sent SIGKILL.
    pub(super) killed: bool,
}

/// Carries out actions on a process until the process has ended, which the future `end` reports.
/// When the lab ends, it closes `actions`, and the process is killed.
pub(super) async fn control_process<T>(
    member: MemberNo,
    target: &SignalTarget,
    end: impl Future<Output = T>,
    mut actions: mpsc::Receiver<Action>,
    events: &mpsc::Sender<ProcessEvent>,
) -> Ending<T> {
    let pid = target.pid();
    let mut end = pin!(end);
    let (mut asked, mut killed, mut paused) = (false, false, false);
    let mut kill_at: Option<Instant> = None;
    let mut starvation: Option<Starvation> = None;
    let result = loop {
        let now = Instant::now();
        let switch_at =
            starvation.as_ref().filter(|_| !paused).map(|starvation| starvation.next_at);
        tokio::select! {
            result = &mut end => break Some(result),
            () = sleep_until(kill_at.unwrap_or(now)), if kill_at.is_some() => {
                tracing::warn!(%member, pid, "did not end after SIGTERM and is killed");
                target.signal(Signal::KILL);
                (killed, kill_at) = (true, None);
            }
            () = sleep_until(switch_at.unwrap_or(now)), if switch_at.is_some() => {
                if let Some(starvation) = &mut starvation {
                    starvation.signal_next(target);
                }
            }
            action = actions.recv() => match action {
                Some(Action::Crash) => {
                    (asked, killed) = (true, true);
                    target.signal(Signal::KILL);
                }
                Some(Action::Starve(percent)) => {
                    if starvation.take().is_some() && !paused {
                        target.signal(Signal::CONT);
                    }
                    starvation = percent.map(Starvation::new);
                }
                Some(Action::Stop) => {
                    asked = true;
                    target.signal(Signal::TERM);
                    if paused {
                        target.signal(Signal::CONT);
                    }
                    kill_at = Some(Instant::now() + TERM_DEADLINE);
                }
                Some(Action::Pause) => {
                    target.signal(Signal::STOP);
                    target.wait_until_stopped().await;
                    paused = true;
                    report(events, ProcessEvent::Paused { member, pid }).await;
                }
                Some(Action::Resume) => {
                    target.signal(Signal::CONT);
                    paused = false;
                    report(events, ProcessEvent::Resumed { member, pid }).await;
                }
                None => {
                    // SIGKILL ends a paused process too.
                    (asked, killed) = (true, true);
                    target.signal(Signal::KILL);
                    break timeout(TERM_DEADLINE, &mut end).await.ok();
                }
            },
        }
    };
    Ending { result, asked, killed }
}

/// Sends an event to the lab. If the channel is closed, the lab has ended, and the event is
/// dropped.
pub(super) async fn report(events: &mpsc::Sender<ProcessEvent>, event: ProcessEvent) {
    events.send(event).await.ok();
}

/// Describes how a process ended.
pub(super) fn describe_end(ended: &Ended) -> String {
    match ended {
        Ended::Exit { code } => format!("exit code {code}"),
        Ended::Signal { number } => format!("signal {number}"),
        Ended::NotStarted { why } => why.clone(),
        Ended::Unseen => "exit code unknown".to_owned(),
    }
}

/// The alternation of SIGSTOP and SIGCONT that starves a process.
#[derive(Debug)]
struct Starvation {
    percent: u8,
    stopped: bool,
    next_at: Instant,
}

impl Starvation {
    fn new(percent: u8) -> Self {
        Self { percent, stopped: false, next_at: Instant::now() }
    }

    /// Sends the next signal, and sets the time of the one after it.
    fn signal_next(&mut self, target: &SignalTarget) {
        self.stopped = !self.stopped;
        let running = STARVE_CYCLE * u32::from(self.percent) / 100;
        let (signal, lasts) = match self.stopped {
            true => (Signal::STOP, STARVE_CYCLE.saturating_sub(running)),
            false => (Signal::CONT, running),
        };
        target.signal(signal);
        self.next_at = Instant::now() + lasts;
    }
}

/// A process that can be signalled without ever reaching another one.
pub(super) struct SignalTarget {
    pid: Option<Pid>,
    #[cfg(target_os = "linux")]
    descriptor: Option<std::os::fd::OwnedFd>,
}

impl SignalTarget {
    /// Returns the target for a child that has not been waited for yet: until then its process id
    /// belongs to it.
    pub(super) fn child(child: &tokio::process::Child) -> Self {
        let pid = child.id().and_then(|id| i32::try_from(id).ok()).and_then(Pid::from_raw);
        Self {
            pid,
            #[cfg(target_os = "linux")]
            descriptor: pid.and_then(|pid| {
                rustix::process::pidfd_open(pid, rustix::process::PidfdFlags::empty()).ok()
            }),
        }
    }

    /// Returns the target for a process whose descriptor is open.
    #[cfg_attr(not(target_os = "linux"), expect(unused_variables, reason = "there are none"))]
    pub(super) fn open(pid: Pid, descriptor: std::os::fd::OwnedFd) -> Self {
        Self {
            pid: Some(pid),
            #[cfg(target_os = "linux")]
            descriptor: Some(descriptor),
        }
    }

    /// Process id; 0 if the process has already ended.
    pub(super) fn pid(&self) -> u32 {
        self.pid.map_or(0, |pid| pid.as_raw_nonzero().get().cast_unsigned())
    }

    /// Sends a signal. Does nothing if the process has ended.
    fn signal(&self, signal: Signal) {
        #[cfg(target_os = "linux")]
        if let Some(descriptor) = &self.descriptor {
            rustix::process::pidfd_send_signal(descriptor, signal).ok();
            return;
        }
        // Without descriptors (macOS, old kernels): the task that waits for the child is the one
        // that calls this, so the child has not been reaped and still owns its process id.
        if let Some(pid) = self.pid {
            rustix::process::kill_process(pid, signal).ok();
        }
    }

    /// Waits until a SIGSTOP has taken effect, which is a moment after it was sent.
    async fn wait_until_stopped(&self) {
        let Some(pid) = self.pid else { return };
        let stat = PathBuf::from(format!("/proc/{}/stat", pid.as_raw_nonzero()));
        let stopped = async {
            // The state is the first letter after the name, which is in parentheses.
            while let Ok(text) = std::fs::read_to_string(&stat) {
                let state = text.rsplit(')').next().unwrap_or("").trim_start();
                if state.starts_with(['T', 't', 'Z', 'X']) {
                    break;
                }
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
        };
        // After a timeout the process is reported as paused anyway.
        timeout(STOP_DEADLINE, stopped).await.ok();
    }
}
