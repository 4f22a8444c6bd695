//! The control socket of a member. The lab uses it to inject faults, such as a slow disk or a wrong
//! clock, and to control the election timer.
//!
//! ```text
//!   slow-syncs MILLIS     delay every disk sync by this time; 0 ends the delay
//!   stick-syncs on|off    with `on`, no disk sync returns until `off`
//!   fail-syncs on|off     every sync fails with an I/O error (EIO)
//!   fill-disk on|off      no file can grow, as on a full disk (ENOSPC)
//!   lock-disk on|off      nothing can be written, as on a read-only disk (EROFS)
//!   clock-rate PERMILLE   speed of the clocks in thousandths of real time, 10 to 10000
//!   clock-freeze          stop the clocks
//!   clock-run             run the clocks at normal speed
//!   clock-jump MILLIS     move the wall clock; can be negative
//!   tick COUNT            advance stopped clocks by this number of ticks, one by one
//!   timers TICKS          set a fixed election timeout in ticks; 0 makes it random again
//!   campaign              start an election now
//! ```
//!
//! Each command is one line. The response is also one line: `ok`, or `error: ` and the reason. An
//! invalid command changes nothing. A program can add its own commands with [`Controls::extend`],
//! as `raft-node-training` does.
//!
//! Some faults must be active before the lab can connect to the socket. For these, the lab writes
//! the commands to a file before it starts the member. The file's path is the socket's path with
//! `.start` appended. The member deletes this file and executes the commands before anything else.
//!
//! Only a member started with `--lab-control SOCKET` has this socket. The mode of the socket is
//! 0600, so only its owner can use it.

use std::fs;
use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::FileTypeExt as _;
use std::os::unix::net::{SocketAddr, UnixListener, UnixStream};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use crate::clocks::{LabClock, RealClock};
use crate::disk::DiskFaults;
use node_core::clock::Clock;
use node_core::inbox::Input;
use node_protocol::ControlAnswer;

/// Maximum length of a command, in bytes.
const MAX_COMMAND_BYTES: u64 = 256;

/// A connection is closed if no command arrives for this time. Only one connection is served at a
/// time, so an idle one would block the others.
const IDLE_TIMEOUT: Duration = Duration::from_secs(10);

/// Time limit for the replica to process one tick of the command `tick`.
const TICK_TIMEOUT: Duration = Duration::from_secs(2);

/// Maximum number of ticks in one command `tick`.
const MAX_TICKS: u32 = 10_000;

/// Allowed clock speeds, in thousandths of real time.
const CLOCK_RATES_PERMILLE: std::ops::RangeInclusive<u32> = 10..=10_000;

/// Handler of additional commands. It returns `None` for commands that it does not know.
pub type ExtraCommands = fn(&[&str]) -> Option<Result<String, String>>;

/// The parts of the member that the commands change. All clones share the same parts.
#[derive(Clone, Debug, Default)]
pub struct Controls {
    /// Disk faults.
    pub disk: DiskFaults,
    /// Clock of the member.
    pub clock: Arc<LabClock>,
    /// Number of ticks that the replica has processed.
    pub ticks: Arc<AtomicU64>,
    /// Connection to the replica. It is empty until the replica runs.
    replica: Arc<OnceLock<Replica>>,
    /// Handler of additional commands.
    extra: Option<ExtraCommands>,
}

/// A request to the replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReplicaRequest {
    /// Read the clock again, because it was changed.
    ReadClock,
    /// Set the election timeout in ticks; 0 for a random one.
    SetTimers(u32),
    /// Start an election now.
    Campaign,
}

/// Sends a request to the replica. Returns false if it has stopped.
type SendRequest = Box<dyn Fn(ReplicaRequest) -> bool + Send + Sync>;

/// Connection to the replica, and its tick length.
struct Replica {
    send: SendRequest,
    tick_micros: u64,
}

impl std::fmt::Debug for Replica {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Replica").field("tick_micros", &self.tick_micros).finish_non_exhaustive()
    }
}

/// Why the control socket could not be opened.
#[derive(Debug, thiserror::Error)]
pub enum ControlError {
    /// The path exists and is not a socket of an earlier run.
    #[error("{} exists and is not a socket; choose another path for --lab-control", .0.display())]
    NotASocket(PathBuf),
    /// The file with start commands cannot be read.
    #[error("failed to read the commands in {}", path.display())]
    Start {
        /// File.
        path: PathBuf,
        /// Cause.
        source: io::Error,
    },
    /// A start command is invalid.
    #[error("failed to execute the commands in {}: {why}", path.display())]
    InvalidCommand {
        /// File.
        path: PathBuf,
        /// Cause.
        why: String,
    },
    /// The socket cannot be created.
    #[error("failed to listen at {}", path.display())]
    Listen {
        /// Path of the socket.
        path: PathBuf,
        /// Cause.
        source: io::Error,
    },
}

/// Binds a socket. The operating system allows only about 100 bytes for its path. On Linux, a
/// longer path is replaced by a short one, which goes through the file descriptor of the directory.
fn bind(path: &Path) -> io::Result<UnixListener> {
    let is_short = SocketAddr::from_pathname(path).is_ok();
    let (Some(directory), Some(name)) = (path.parent(), path.file_name()) else {
        return UnixListener::bind(path);
    };
    if is_short || !cfg!(target_os = "linux") {
        return UnixListener::bind(path);
    }
    let directory = fs::File::open(directory)?;
    UnixListener::bind(format!("/proc/self/fd/{}/{}", directory.as_raw_fd(), name.display()))
}

impl Controls {
    /// Adds a handler for additional commands.
    #[must_use]
    pub fn extend(mut self, extra: ExtraCommands) -> Self {
        self.extra = Some(extra);
        self
    }

    /// Executes the start commands, then serves the socket at `path` on its own thread until the
    /// process ends.
    ///
    /// Must be called before any other thread runs, because it changes the umask of the process to
    /// set the mode of the socket.
    ///
    /// # Errors
    ///
    /// Fails if the socket cannot be created or a start command is invalid.
    pub fn start(&self, path: &Path) -> Result<(), ControlError> {
        self.execute_start_commands(&with_suffix(path, ".start"))?;
        match fs::symlink_metadata(path) {
            Ok(found) if !found.file_type().is_socket() => {
                return Err(ControlError::NotASocket(path.to_path_buf()));
            }
            // This socket was left by an earlier run. If it cannot be removed, `bind` fails below.
            Ok(_) => drop(fs::remove_file(path)),
            Err(_) => {}
        }
        let failed = |source| ControlError::Listen { path: path.to_path_buf(), source };
        let old_umask = rustix::process::umask(rustix::fs::Mode::from_raw_mode(0o177));
        let bound = bind(path);
        rustix::process::umask(old_umask);
        let listener = bound.map_err(failed)?;
        let controls = self.clone();
        let serve = move || {
            for stream in listener.incoming().flatten() {
                // An error means that the client has disconnected or has sent nothing for too long.
                controls.serve_connection(&stream).ok();
            }
        };
        std::thread::Builder::new().name("control".into()).spawn(serve).map_err(failed)?;
        Ok(())
    }

    /// Connects the controls to the running replica, which the commands for ticks and timers need.
    pub fn attach(
        &self,
        tick_micros: u64,
        send: impl Fn(ReplicaRequest) -> bool + Send + Sync + 'static,
    ) {
        // This fails only for a second replica, and a process has only one.
        self.replica.set(Replica { send: Box::new(send), tick_micros }).ok();
    }

    /// Executes one command. Returns the response or the reason of the failure.
    fn execute(&self, line: &str) -> Result<String, String> {
        let words: Vec<&str> = line.split_whitespace().collect();
        if let Some(answer) = self.extra.and_then(|extra| extra(&words)) {
            return answer;
        }
        match words.as_slice() {
            ["slow-syncs", millis] => {
                self.disk.delay_syncs(Duration::from_millis(parse_number(millis)?));
            }
            ["stick-syncs", switch] => self.disk.hold_syncs(parse_switch(switch)?),
            ["fail-syncs", switch] => {
                self.disk.fail_syncs_after(parse_switch(switch)?.then_some(0));
            }
            ["fill-disk", switch] => self.disk.fill(parse_switch(switch)?),
            ["lock-disk", switch] => self.disk.set_read_only(parse_switch(switch)?),
            ["clock-rate", permille] => {
                let permille = parse_number(permille)?;
                if !CLOCK_RATES_PERMILLE.contains(&permille) {
                    return Err(format!("a clock runs at 10 to 10000 ‰, not at {permille}"));
                }
                self.set_clock_rate(permille);
            }
            ["clock-freeze"] => self.set_clock_rate(0),
            ["clock-run"] => self.set_clock_rate(1_000),
            ["clock-jump", millis] => self.clock.jump_wall(parse_number(millis)?),
            ["tick", count] => self.advance_ticks(parse_number(count)?)?,
            ["timers", ticks] => self.send(ReplicaRequest::SetTimers(parse_number(ticks)?))?,
            ["campaign"] => self.send(ReplicaRequest::Campaign)?,
            _ => {
                return Err(format!(
                    "`{}` is not a command; commands are: slow-syncs MILLIS, stick-syncs on|off, \
                     fail-syncs on|off, fill-disk on|off, lock-disk on|off, clock-rate PERMILLE, \
                     clock-freeze, clock-run, clock-jump MILLIS, tick COUNT, timers TICKS, campaign",
                    line.trim()
                ));
            }
        }
        Ok("ok".to_owned())
    }

    /// Changes the speed of the clocks, in thousandths of real time. Then wakes the replica, which
    /// must compute its waiting time again and report its timers.
    fn set_clock_rate(&self, permille: u32) {
        self.clock.set_rate(permille);
        if let Some(replica) = self.replica.get() {
            (replica.send)(ReplicaRequest::ReadClock);
        }
    }

    fn send(&self, request: ReplicaRequest) -> Result<(), String> {
        if (self.running_replica()?.send)(request) {
            Ok(())
        } else {
            Err("the member is stopping".to_owned())
        }
    }

    fn running_replica(&self) -> Result<&Replica, String> {
        self.replica.get().ok_or_else(|| ControlAnswer::NOT_BEGUN.to_owned())
    }

    /// Advances the stopped clocks by this number of ticks. Waits after each tick until the replica
    /// has processed it.
    fn advance_ticks(&self, count: u32) -> Result<(), String> {
        let replica = self.running_replica()?;
        if !self.clock.is_stopped() {
            return Err("the clocks run; freeze them before you advance them by ticks".to_owned());
        }
        if count > MAX_TICKS {
            return Err(format!("a command advances the clocks by at most {MAX_TICKS} ticks"));
        }
        for _ in 0..count {
            let before = self.ticks.load(Ordering::Acquire);
            let deadline = Instant::now() + TICK_TIMEOUT;
            self.clock.advance_micros(replica.tick_micros);
            (replica.send)(ReplicaRequest::ReadClock);
            while self.ticks.load(Ordering::Acquire) == before {
                if Instant::now() > deadline {
                    return Err(
                        "the member did not process the tick in time: a thread is blocked".into()
                    );
                }
                std::thread::sleep(Duration::from_micros(200));
            }
        }
        Ok(())
    }

    /// Executes the commands in the file `path`, if it exists, and deletes the file.
    fn execute_start_commands(&self, path: &Path) -> Result<(), ControlError> {
        let failed = |source| ControlError::Start { path: path.to_path_buf(), source };
        let text = match fs::read_to_string(path) {
            Ok(text) => text,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
            Err(error) => return Err(failed(error)),
        };
        // Delete the file first, so that the next start does not execute the commands again.
        fs::remove_file(path).map_err(failed)?;
        for line in text.lines() {
            let result = self.execute(line);
            result.map_err(|why| ControlError::InvalidCommand { path: path.to_path_buf(), why })?;
        }
        Ok(())
    }

    /// Executes the commands of one client until it disconnects or makes a pause of
    /// [`IDLE_TIMEOUT`].
    fn serve_connection(&self, stream: &UnixStream) -> io::Result<()> {
        stream.set_read_timeout(Some(IDLE_TIMEOUT))?;
        let mut reader = BufReader::new(stream);
        loop {
            let mut line = Vec::new();
            reader.by_ref().take(MAX_COMMAND_BYTES).read_until(b'\n', &mut line)?;
            if line.is_empty() {
                return Ok(());
            }
            let mut writer = stream;
            if line.last() != Some(&b'\n') {
                return writeln!(
                    writer,
                    "error: a command ends with a line feed and is no longer than {MAX_COMMAND_BYTES} bytes"
                );
            }
            match self.execute(&String::from_utf8_lossy(&line)) {
                Ok(answer) => writeln!(writer, "{answer}")?,
                Err(why) => writeln!(writer, "error: {why}")?,
            }
        }
    }
}

/// Returns the clock of a member: the real one, or the one that the lab controls.
#[must_use]
pub fn clock(controls: Option<&Controls>) -> Arc<dyn Clock> {
    match controls {
        Some(controls) => controls.clock.clone(),
        None => Arc::new(RealClock),
    }
}

fn parse_number<N: std::str::FromStr>(word: &str) -> Result<N, String> {
    word.parse().map_err(|_| format!("`{word}` is not a valid number"))
}

fn parse_switch(word: &str) -> Result<bool, String> {
    match word {
        "on" => Ok(true),
        "off" => Ok(false),
        _ => Err(format!("`{word}` is neither `on` nor `off`")),
    }
}

/// Appends a suffix to the file name of a path.
pub fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(suffix);
    name.into()
}

/// Returns a function that sends requests to the replica through its inbox. The function returns
/// false if the replica has stopped.
pub fn replica_requests(
    inbox: flume::Sender<Input>,
) -> impl Fn(ReplicaRequest) -> bool + Send + Sync {
    move |request| match request {
        // If the inbox is full, the replica is awake anyway.
        ReplicaRequest::ReadClock => {
            let sent = inbox.try_send(Input::Wake);
            !matches!(sent, Err(flume::TrySendError::Disconnected(_)))
        }
        ReplicaRequest::SetTimers(ticks) => inbox.send(Input::SetTimers { ticks }).is_ok(),
        ReplicaRequest::Campaign => inbox.send(Input::Campaign).is_ok(),
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    #[test]
    fn commands_are_executed_and_invalid_lines_are_rejected() {
        let controls = Controls::default();
        for (line, expected) in [
            ("slow-syncs 20", Ok("ok")),
            (" fill-disk on\n", Ok("ok")),
            ("lock-disk off", Ok("ok")),
            ("clock-rate 500", Ok("ok")),
            ("clock-jump -3600000", Ok("ok")),
            ("clock-freeze", Ok("ok")),
            ("clock-rate 0", Err("10 to 10000")),
            ("slow-syncs soon", Err("`soon` is not a valid number")),
            ("stick-syncs yes", Err("neither `on` nor `off`")),
            ("campaign", Err("not begun yet")),
            ("tick 1", Err("not begun yet")),
            ("hits", Err("`hits` is not a command; commands are: slow-syncs")),
            ("", Err("`` is not a command")),
        ] {
            match (controls.execute(line), expected) {
                (Ok(answer), Ok(expected)) => assert_eq!(answer, expected, "{line}"),
                (Err(why), Err(needle)) => assert!(why.contains(needle), "{line}: {why}"),
                (got, expected) => panic!("{line}: {got:?} instead of {expected:?}"),
            }
        }
        let extended =
            controls.extend(|words| (words == ["hits"]).then(|| Ok("ok a=1".to_owned())));
        assert_eq!(extended.execute("hits"), Ok("ok a=1".to_owned()));
    }

    #[test]
    fn ticks_are_processed_one_by_one() {
        let controls = Controls::default();
        let (inbox, requests) = flume::unbounded();
        controls.attach(100_000, move |request| inbox.send(request).is_ok());
        let (ticks, clock) = (controls.ticks.clone(), controls.clock.clone());
        assert!(controls.execute("tick 2").expect_err("it runs").contains("freeze"));
        controls.execute("clock-freeze").expect("frozen");
        // A thread instead of a replica. It counts a tick each time the clock has advanced by one.
        let mut last = clock.now_micros();
        let replica = std::thread::spawn(move || {
            let mut seen = Vec::new();
            while let Ok(ReplicaRequest::ReadClock) = requests.recv() {
                let now = clock.now_micros();
                let moved = now - std::mem::replace(&mut last, now);
                // The command `clock-freeze` also wakes the thread, but does not advance the clock
                // by a tick.
                if moved >= 100_000 {
                    seen.push(moved);
                    ticks.fetch_add(1, Ordering::Release);
                }
            }
            seen
        });
        controls.execute("tick 3").expect("granted");
        assert!(controls.execute("tick 10001").expect_err("too many").contains("at most"));
        drop(controls);
        let seen = replica.join().expect("it ends");
        assert_eq!(seen, [100_000; 3]);
    }

    #[test]
    fn only_the_owner_can_use_the_socket_and_each_line_gets_a_response() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("control");
        let controls = Controls::default();
        controls.start(&path).expect("it listens");
        // A socket of an earlier run is replaced; any other file is an error.
        controls.start(&path).expect("it listens again");
        let other = dir.path().join("file");
        fs::write(&other, "").expect("written");
        let error = controls.start(&other).expect_err("not a socket");
        assert!(error.to_string().contains("not a socket"));
        let mode = fs::metadata(&path).expect("there").permissions().mode();
        assert_eq!(mode & 0o777, 0o600);

        let stream = UnixStream::connect(&path).expect("connected");
        let mut lines = BufReader::new(&stream).lines();
        let mut request = |line: &str| {
            (&stream).write_all(line.as_bytes()).expect("sent");
            lines.next().expect("an answer").expect("a text")
        };
        assert_eq!(request("slow-syncs 1\n"), "ok");
        assert!(request("\u{1}\u{2}\n").starts_with("error: "));
        assert!(request(&"x".repeat(300)).starts_with("error: a command ends"));
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn the_path_of_the_socket_can_be_long() {
        let dir = tempfile::tempdir().expect("a directory");
        let deep = dir.path().join("d".repeat(120));
        fs::create_dir(&deep).expect("made");
        Controls::default().start(&deep.join("control")).expect("it listens");
        let short = dir.path().join("short");
        std::os::unix::fs::symlink(&deep, &short).expect("linked");
        UnixStream::connect(short.join("control")).expect("connected");
    }

    #[test]
    fn start_commands_are_executed_once() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("control.start");
        let controls = Controls::default();
        controls.execute_start_commands(&path).expect("none is fine");
        fs::write(&path, "clock-freeze\ncrash-at nowhere 1\n").expect("written");
        let error = controls.execute_start_commands(&path).expect_err("refused");
        assert!(error.to_string().contains("nowhere"), "{error}");
        assert!(!path.exists() && controls.clock.is_stopped());
    }
}
