//! Follows each member's telemetry, and reports when it goes quiet.
//!
//! One task for each member keeps a websocket to it while its process is up, reconnects after 50 to
//! 500 ms, and passes its reports on with times of the run. A live member sends a status at least
//! once a second; one that is silent for a second and a half is *quiet*. A paused process is
//! expected to be silent, and is not reported.
//!
//! Members without telemetry are polled instead ([`Observer::poll`]).

mod api_poller;
mod etcd_log;
mod finder;

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use futures_util::StreamExt;
use http::Uri;
use lab_protocol::{Event, MemberNo, TelemetryState};
use node_protocol::telemetry::{Restored, TELEMETRY_VERSION};
use node_protocol::{MemberId, TelemetryFrame};
use tokio::net::TcpStream;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::protocol::WebSocketConfig;

pub use finder::{FOUND_CAPACITY, Finder, FoundProcess};

use self::api_poller::{ApiPoller, ExpectedMember};
use crate::clock::RunClock;
use crate::supervisor::Lines;
use crate::workload::Dialler;

/// Capacity of the channel of observations. When it is full the observer waits, the member's own
/// bounded feed fills, and the member counts the reports that it drops.
pub const OBSERVATIONS_CAPACITY: usize = 1024;

/// Time without a report after which a member is quiet.
const QUIET_AFTER: Duration = Duration::from_millis(1_500);

/// Pause before the first attempt to reconnect. It is doubled after each attempt.
const MIN_RETRY_PAUSE: Duration = Duration::from_millis(50);

/// Maximum pause before an attempt to reconnect.
const MAX_RETRY_PAUSE: Duration = Duration::from_millis(500);

/// Timeout of connection and handshake.
const CONNECT_DEADLINE: Duration = Duration::from_secs(2);

/// Maximum size of a telemetry message, in bytes.
const MAX_MESSAGE_BYTES: usize = 4 * 1024 * 1024;

/// Whether reports of a member are expected.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ExpectedReports {
    /// Its process does not run.
    #[default]
    Nothing,
    /// Its process runs.
    Regular,
    /// Its process is paused.
    Paused,
}

/// The observers of all members. Dropping it ends them.
#[derive(Debug)]
pub struct Observer {
    members: Vec<(MemberNo, watch::Sender<ExpectedReports>)>,
    _tasks: JoinSet<()>,
}

impl Observer {
    /// Follows members whose telemetry is at these ports on loopback. Their reports are sent to
    /// `events`: `Restored`, `Identified`, `Telemetry`, `Status`, `Trace`, `TraceLost`, and a
    /// `Note` if another process answers there.
    pub fn start(
        members: &[(MemberNo, u16)],
        clock: RunClock,
        events: &mpsc::Sender<Event>,
    ) -> Self {
        let mut tasks = JoinSet::new();
        let members = members
            .iter()
            .map(|&(member, port)| {
                let (sender, expected) = watch::channel(ExpectedReports::Nothing);
                let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
                let connection = TelemetryConnection {
                    member,
                    address,
                    clock,
                    expected,
                    events: events.clone(),
                    last_note: String::new(),
                };
                tasks.spawn(connection.follow());
                (member, sender)
            })
            .collect();
        Self { members, _tasks: tasks }
    }

    /// Polls members without telemetry through the API that they serve at these URLs,
    /// and reads the output of their processes. The reports are sent to `events`, as by
    /// [`start`](Self::start).
    pub fn poll(
        members: Vec<(MemberNo, Uri)>,
        mut lines: BTreeMap<MemberNo, Lines>,
        dialler: &Dialler,
        clock: RunClock,
        events: &mpsc::Sender<Event>,
    ) -> Self {
        let polled = members
            .into_iter()
            .map(|(member, origin)| (member, origin, ExpectedMember::Named, lines.remove(&member)));
        Self::start_pollers(polled.collect(), dialler, clock, events)
    }

    /// Like [`poll`](Self::poll), for members that the lab did not start. Each is recognised by its
    /// id and polled at its own address. The output of their processes is not read.
    pub fn poll_external(
        members: Vec<(MemberNo, MemberId, Uri)>,
        dialler: &Dialler,
        clock: RunClock,
        events: &mpsc::Sender<Event>,
    ) -> Self {
        let polled = members
            .into_iter()
            .map(|(member, id, origin)| (member, origin, ExpectedMember::Known(id), None));
        let observer = Self::start_pollers(polled.collect(), dialler, clock, events);
        for (_, sender) in &observer.members {
            sender.send_replace(ExpectedReports::Regular);
        }
        observer
    }

    fn start_pollers(
        members: Vec<(MemberNo, Uri, ExpectedMember, Option<Lines>)>,
        dialler: &Dialler,
        clock: RunClock,
        events: &mpsc::Sender<Event>,
    ) -> Self {
        let dialler = dialler.sibling();
        let mut tasks = JoinSet::new();
        let members = members
            .into_iter()
            .map(|(member, origin, expected_member, lines)| {
                let (sender, expected) = watch::channel(ExpectedReports::Nothing);
                let (events, dialler) = (events.clone(), dialler.clone());
                let state = api_poller::PollerState::default();
                let poller = ApiPoller {
                    member,
                    origin,
                    expected_member,
                    clock,
                    expected,
                    events,
                    dialler,
                    lines,
                    state,
                };
                tasks.spawn(poller.follow());
                (member, sender)
            })
            .collect();
        Self { members, _tasks: tasks }
    }

    /// Sets whether reports of a member are expected.
    pub fn expect_reports(&self, member: MemberNo, expected: ExpectedReports) {
        if let Some((_, sender)) = self.members.iter().find(|(no, _)| *no == member) {
            sender.send_if_modified(|present| std::mem::replace(present, expected) != expected);
        }
    }
}

/// The telemetry connection of one member.
struct TelemetryConnection {
    member: MemberNo,
    address: SocketAddr,
    clock: RunClock,
    expected: watch::Receiver<ExpectedReports>,
    events: mpsc::Sender<Event>,
    /// Last note about another process at this address, so that it is not repeated.
    last_note: String,
}

/// Opens a websocket to this address.
async fn connect(address: SocketAddr) -> Option<WebSocketStream<TcpStream>> {
    let config = WebSocketConfig::default()
        .max_message_size(Some(MAX_MESSAGE_BYTES))
        .max_frame_size(Some(MAX_MESSAGE_BYTES));
    let url = format!("ws://{}/telemetry", address);
    let connect = async {
        let stream = TcpStream::connect(address).await.ok()?;
        let connected =
            tokio_tungstenite::client_async_with_config(url, stream, Some(config)).await;
        connected.ok().map(|(socket, _)| socket)
    };
    timeout(CONNECT_DEADLINE, connect).await.ok().flatten()
}

/// The lab has ended.
struct LabGone;

impl TelemetryConnection {
    async fn follow(mut self) {
        // It fails only when the lab has ended.
        while self.follow_process().await.is_ok() {}
    }

    /// Waits for a process to be up and follows it until it is down.
    async fn follow_process(&mut self) -> Result<(), LabGone> {
        let up = self.expected.wait_for(|expected| *expected != ExpectedReports::Nothing).await;
        up.map_err(|_| LabGone)?;
        let mut retry = MIN_RETRY_PAUSE;
        while *self.expected.borrow() != ExpectedReports::Nothing {
            if let Some(mut socket) = connect(self.address).await {
                let greeted = self.listen(&mut socket).await?;
                if greeted {
                    retry = MIN_RETRY_PAUSE;
                    self.send(Event::Telemetry { member: self.member, feed: TelemetryState::Lost })
                        .await?;
                }
            }
            let mut expected = self.expected.clone();
            tokio::select! {
                () = sleep(retry) => retry = (retry * 2).min(MAX_RETRY_PAUSE),
                down = expected.wait_for(|expected| *expected == ExpectedReports::Nothing) => {
                    down.map_err(|_| LabGone)?;
                }
            }
        }
        Ok(())
    }

    /// Reads until the connection or the process ends. Returns whether the process has identified
    /// itself as the expected member.
    async fn listen(&mut self, socket: &mut WebSocketStream<TcpStream>) -> Result<bool, LabGone> {
        let mut expected = self.expected.clone();
        let mut greeted = false;
        let mut quiet = false;
        loop {
            let frame = tokio::select! {
                frame = timeout(QUIET_AFTER, socket.next()) => frame,
                down = expected.wait_for(|expected| *expected == ExpectedReports::Nothing) => {
                    down.map_err(|_| LabGone)?;
                    return Ok(greeted);
                }
            };
            let message = match frame {
                Ok(Some(Ok(message))) => message,
                Ok(Some(Err(_)) | None) => return Ok(greeted),
                Err(_) => {
                    if greeted && !quiet && *self.expected.borrow() == ExpectedReports::Regular {
                        quiet = true;
                        self.report_telemetry(TelemetryState::Quiet).await?;
                    }
                    continue;
                }
            };
            let Message::Binary(bytes) = message else { continue };
            let Ok(frame) = TelemetryFrame::decode(&bytes) else {
                let why = "sends data that is not telemetry of this version";
                self.note_other_process(why).await?;
                return Ok(greeted);
            };
            if !greeted {
                match self.check_first_frame(&frame).await? {
                    true => greeted = true,
                    false => return Ok(false),
                }
                self.report_telemetry(TelemetryState::Live).await?;
                continue;
            }
            if std::mem::take(&mut quiet) {
                self.report_telemetry(TelemetryState::Live).await?;
            }
            self.report(frame).await?;
        }
    }

    /// Checks that the process is the expected member, and reports its ids.
    async fn check_first_frame(&mut self, frame: &TelemetryFrame) -> Result<bool, LabGone> {
        match frame {
            TelemetryFrame::Hello { version, name, member, cluster, restored, .. } => {
                if *version != TELEMETRY_VERSION {
                    let why = format!(
                        "speaks telemetry version {version}, and this lab speaks version \
                         {TELEMETRY_VERSION}; build both from one source"
                    );
                    self.note_other_process(&why).await?;
                    return Ok(false);
                }
                if *name != self.member.to_string() {
                    self.note_other_process(&format!("is {name}")).await?;
                    return Ok(false);
                }
                let (id, cluster) = (*member, *cluster);
                if let Some(Restored { snapshot, began_at }) = *restored {
                    let member = self.member;
                    let (revision, began_at) = (snapshot.0, began_at.0);
                    self.send(Event::Restored { member, cluster, revision, began_at }).await?;
                }
                self.send(Event::Identified { member: self.member, id, cluster }).await?;
                Ok(true)
            }
            TelemetryFrame::Status(_)
            | TelemetryFrame::Trace(_)
            | TelemetryFrame::Dropped { .. } => {
                self.note_other_process("does not give its name").await?;
                Ok(false)
            }
        }
    }

    async fn report(&self, frame: TelemetryFrame) -> Result<(), LabGone> {
        let member = self.member;
        match frame {
            TelemetryFrame::Hello { .. } => Ok(()), // It repeats the first frame.
            TelemetryFrame::Status(mut status) => {
                status.at_micros = self.clock.from_machine_micros(status.at_micros);
                self.send(Event::Status { member, status }).await
            }
            TelemetryFrame::Trace(batch) => {
                for mut traced in batch {
                    traced.at_micros = self.clock.from_machine_micros(traced.at_micros);
                    self.send(Event::Trace { member, traced }).await?;
                }
                Ok(())
            }
            TelemetryFrame::Dropped { count } => {
                self.send(Event::TraceLost { member, count }).await
            }
        }
    }

    async fn report_telemetry(&self, feed: TelemetryState) -> Result<(), LabGone> {
        self.send(Event::Telemetry { member: self.member, feed }).await
    }

    async fn note_other_process(&mut self, why: &str) -> Result<(), LabGone> {
        let (member, address) = (self.member, self.address);
        let text = format!("the process at {address}, the telemetry port of {member}, {why}");
        if self.last_note == text {
            return Ok(());
        }
        self.last_note.clone_from(&text);
        self.send(Event::Note { text }).await
    }

    async fn send(&self, event: Event) -> Result<(), LabGone> {
        self.events.send(event).await.map_err(|_| LabGone)
    }
}
