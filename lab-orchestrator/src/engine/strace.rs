//! Disk faults for members without a control socket, injected by `strace`.
//!
//! strace intercepts system calls of a process and changes the result of some. etcd syncs its log
//! by `fdatasync` and its database by `fsync` or `fdatasync`; its files grow by `fallocate` and
//! `ftruncate`, because it reserves space before it writes. A traced process is a little slower:
//! every system call takes some microseconds longer.
//!
//! A process has one tracer at most, so one strace injects all faults of a member's disk.

use std::collections::BTreeMap;
use std::io;
use std::process::Stdio;
use std::time::Duration;

use lab_protocol::{Fault, MemberNo};
use tokio::io::AsyncReadExt as _;
use tokio::process::{Child, Command};
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

/// Time for strace to attach to a process.
const ATTACH_DEADLINE: Duration = Duration::from_secs(5);

/// Time for strace to detach from a process.
const DETACH_DEADLINE: Duration = Duration::from_secs(3);

/// Duration of a stuck sync: a day.
const STUCK_SECONDS: u32 = 86_400;

/// Time between two checks whether strace has attached.
const POLL: Duration = Duration::from_millis(5);

/// System calls that make a file durable.
const SYNCS: &str = "fsync,fdatasync,msync,sync_file_range";

/// System calls that make a file larger before it is written to.
const GROWTH: &str = "fallocate,ftruncate";

const MISSING: &str = "strace is not installed, and only strace can inject disk faults into etcd; \
    install the package strace";

/// A strace that is attached to a process. When it is dropped, strace is killed and the process
/// continues.
#[derive(Debug)]
pub struct Tracer {
    strace: Child,
}

/// Capacity of the channel of orders. When it is full, senders wait.
const ORDERS_CAPACITY: usize = 16;

/// The strace processes of all members. Dropping this value detaches all of them.
#[derive(Debug)]
pub struct Tracers {
    orders: mpsc::Sender<Order>,
    _task: JoinSet<()>,
}

/// The complete set of faults for one process; it replaces the previous one.
#[derive(Debug)]
struct Order {
    member: MemberNo,
    pid: u32,
    faults: Vec<Fault>,
    reply: oneshot::Sender<Result<(), String>>,
}

impl Tracers {
    /// Starts the task that owns the strace processes.
    pub fn start() -> Self {
        let (orders, mut received) = mpsc::channel::<Order>(ORDERS_CAPACITY);
        let mut task = JoinSet::new();
        task.spawn(async move {
            let mut tracers: BTreeMap<MemberNo, Tracer> = BTreeMap::new();
            while let Some(Order { member, pid, faults, reply }) = received.recv().await {
                if let Some(tracer) = tracers.remove(&member) {
                    tracer.detach().await;
                }
                let result = match faults.is_empty() {
                    true => Ok(()),
                    false => Tracer::attach(pid, &faults).await.map(|tracer| {
                        tracers.extend(tracer.map(|tracer| (member, tracer)));
                    }),
                };
                reply.send(result).ok(); // The caller may have stopped waiting.
            }
        });
        Self { orders, _task: task }
    }

    /// Injects exactly these faults into a member's process.
    ///
    /// # Errors
    /// No fault was injected. The error is a sentence that says why.
    pub fn set(
        &self,
        member: MemberNo,
        pid: u32,
        faults: Vec<Fault>,
    ) -> impl Future<Output = Result<(), String>> + Send + 'static {
        let orders = self.orders.clone();
        async move {
            let ending = || "the lab is ending".to_owned();
            let (reply, answer) = oneshot::channel();
            orders.send(Order { member, pid, faults, reply }).await.map_err(|_| ending())?;
            answer.await.map_err(|_| ending())?
        }
    }
}

/// Returns the value of strace's option `-e` for a fault; `None` if strace cannot inject it.
fn rule_for(fault: Fault) -> Option<String> {
    Some(match fault {
        Fault::SlowSync { millis, .. } => {
            format!("inject={SYNCS}:delay_exit={}", u64::from(millis) * 1_000)
        }
        Fault::StuckSync { .. } => format!("inject={SYNCS}:delay_enter={STUCK_SECONDS}s"),
        Fault::FailingSync { .. } => format!("inject={SYNCS}:error=EIO"),
        Fault::FullDisk { .. } => format!("inject={GROWTH}:error=ENOSPC"),
        _ => return None,
    })
}

/// Whether strace can inject a fault.
pub fn can_inject(fault: Fault) -> bool {
    rule_for(fault).is_some()
}

/// Checks that strace can be run.
///
/// # Errors
/// It cannot be run. The error is a sentence that says why.
pub async fn installed() -> Result<(), String> {
    let mut strace = Command::new("strace");
    strace.arg("-V").stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    match strace.status().await {
        Ok(_) => Ok(()),
        Err(error) => Err(describe_error(&error)),
    }
}

/// Describes why strace cannot be run.
fn describe_error(error: &io::Error) -> String {
    match error.kind() {
        io::ErrorKind::NotFound => MISSING.to_owned(),
        _ => format!("strace cannot be run: {error}"),
    }
}

impl Tracer {
    /// Attaches strace to a process. The faults are active when this returns. Returns `None` if the
    /// process has ended, perhaps because of the faults.
    ///
    /// # Errors
    /// strace is not installed, or the system forbids tracing. The error is a sentence that says
    /// why.
    pub async fn attach(pid: u32, faults: &[Fault]) -> Result<Option<Self>, String> {
        let mut command = Command::new("strace");
        command.args(["-q", "-f", "-o", "/dev/null", "-p", &pid.to_string()]);
        command.args(["-e", "signal=none", "-e", &format!("trace={SYNCS},{GROWTH}")]);
        for rule in faults.iter().filter_map(|fault| rule_for(*fault)) {
            command.args(["-e", &rule]);
        }
        let mut strace = command
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::piped())
            .kill_on_drop(true)
            .spawn()
            .map_err(|error| describe_error(&error))?;
        let traced = async {
            while !is_traced(pid) && matches!(strace.try_wait(), Ok(None)) {
                sleep(POLL).await;
            }
        };
        let in_time = timeout(ATTACH_DEADLINE, traced).await.is_ok();
        if is_traced(pid) {
            return Ok(Some(Self { strace }));
        }
        if is_gone(pid) {
            return Ok(None);
        }
        if in_time {
            let mut error_output = String::new();
            if let Some(mut stderr) = strace.stderr.take() {
                // If this fails, the message below is still useful.
                stderr.read_to_string(&mut error_output).await.ok();
            }
            return Err(format!(
                "strace could not attach to process {pid} ({}); where \
                 /proc/sys/kernel/yama/ptrace_scope is not 0, only root may",
                error_output.trim()
            ));
        }
        Err(format!("strace did not attach to process {pid} in time"))
    }

    /// Detaches strace; the process runs without it when this returns.
    pub async fn detach(mut self) {
        if let Some(pid) = self.strace.id().and_then(|pid| i32::try_from(pid).ok())
            && let Some(pid) = rustix::process::Pid::from_raw(pid)
        {
            // No other process can have this id yet, because strace has not been waited for.
            rustix::process::kill_process(pid, rustix::process::Signal::TERM).ok();
        }
        if timeout(DETACH_DEADLINE, self.strace.wait()).await.is_err() {
            // The kernel detaches a killed tracer.
            self.strace.kill().await.ok();
        }
    }
}

/// Whether a process has ended. It may still be a zombie.
fn is_gone(pid: u32) -> bool {
    let Ok(stat) = std::fs::read_to_string(format!("/proc/{pid}/stat")) else { return true };
    // The state is the first letter after the name, which is in parentheses.
    stat.rsplit(')').next().unwrap_or("").trim_start().starts_with(['Z', 'X'])
}

/// Whether every thread of a process has a tracer.
fn is_traced(pid: u32) -> bool {
    let Ok(threads) = std::fs::read_dir(format!("/proc/{pid}/task")) else { return false };
    threads.flatten().all(|thread| {
        std::fs::read_to_string(thread.path().join("status"))
            .is_ok_and(|status| !status.lines().any(|line| line == "TracerPid:\t0"))
    })
}
