//! Tests the observer with a simulated member, over real sockets.

use std::time::Duration;

use futures_util::{SinkExt, StreamExt};
use lab_orchestrator::clock::{RunClock, machine_micros};
use lab_orchestrator::observer::{ExpectedReports, OBSERVATIONS_CAPACITY, Observer};
use lab_protocol::{Event, MemberNo, TelemetryState};
use node_protocol::telemetry::{TELEMETRY_VERSION, Traced};
use node_protocol::{ClusterId, MemberId, TelemetryFrame, TraceEvent};
use testkit::TIMEOUT;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::time::timeout;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::Message;

const M1: MemberNo = MemberNo(1);

/// An observer, and the socket of the simulated member that it observes.
struct SimulatedMember {
    listener: TcpListener,
    observer: Observer,
    events: mpsc::Receiver<Event>,
    clock: RunClock,
}

impl SimulatedMember {
    async fn new() -> Self {
        let listener = TcpListener::bind(("127.0.0.1", 0)).await.expect("a port");
        let port = listener.local_addr().expect("an address").port();
        let clock = RunClock::start();
        let (sender, events) = mpsc::channel(OBSERVATIONS_CAPACITY);
        let observer = Observer::start(&[(M1, port)], clock, &sender);
        Self { listener, observer, events, clock }
    }

    async fn accept(&self) -> WebSocketStream<TcpStream> {
        let accepted = timeout(TIMEOUT, self.listener.accept()).await;
        let (stream, _) = accepted.expect("it connects").expect("accepted");
        tokio_tungstenite::accept_async(stream).await.expect("a websocket")
    }

    async fn event(&mut self) -> Event {
        let event = timeout(TIMEOUT, self.events.recv()).await;
        event.expect("something is observed").expect("the observer lives")
    }

    async fn expect_feed(&mut self, expected: TelemetryState) {
        assert_eq!(self.event().await, Event::Telemetry { member: M1, feed: expected });
    }
}

fn hello(name: &str, version: u32) -> TelemetryFrame {
    TelemetryFrame::Hello {
        version,
        member: MemberId(11),
        name: name.into(),
        cluster: ClusterId(22),
        etcd_version: String::new(),
        pid: 1,
        restored: None,
    }
}

async fn send(socket: &mut WebSocketStream<TcpStream>, frame: TelemetryFrame) {
    socket.send(Message::Binary(frame.encode().into())).await.expect("sent");
}

#[tokio::test]
async fn the_observer_connects_again_after_each_restart() {
    let mut member = SimulatedMember::new().await;
    let early = timeout(Duration::from_millis(200), member.listener.accept()).await;
    assert!(early.is_err(), "no connection before the process is up");

    member.observer.expect_reports(M1, ExpectedReports::Regular);
    for _ in 0..2 {
        let mut socket = member.accept().await;
        send(&mut socket, hello("m1", TELEMETRY_VERSION)).await;
        assert_eq!(
            member.event().await,
            Event::Identified { member: M1, id: MemberId(11), cluster: ClusterId(22) }
        );
        member.expect_feed(TelemetryState::Live).await;
        let before = member.clock.now_micros();
        let at_micros = machine_micros();
        let traced = Traced { seq: 1, at_micros, event: TraceEvent::Stopping };
        send(&mut socket, TelemetryFrame::Trace(vec![traced])).await;
        let Event::Trace { traced, .. } = member.event().await else { panic!("a trace") };
        let now = member.clock.now_micros();
        assert!((before..=now).contains(&traced.at_micros), "in the run's time");
        send(&mut socket, TelemetryFrame::Dropped { count: 9 }).await;
        assert_eq!(member.event().await, Event::TraceLost { member: M1, count: 9 });
        drop(socket);
        member.expect_feed(TelemetryState::Lost).await;
    }
    member.observer.expect_reports(M1, ExpectedReports::Nothing);
}

#[tokio::test]
async fn a_silent_member_is_reported_unless_it_is_paused() {
    let mut member = SimulatedMember::new().await;
    member.observer.expect_reports(M1, ExpectedReports::Regular);
    let mut socket = member.accept().await;
    send(&mut socket, hello("m1", TELEMETRY_VERSION)).await;
    assert!(matches!(member.event().await, Event::Identified { .. }));
    member.expect_feed(TelemetryState::Live).await;
    member.expect_feed(TelemetryState::Quiet).await;
    send(&mut socket, TelemetryFrame::Dropped { count: 1 }).await;
    member.expect_feed(TelemetryState::Live).await;
    assert!(matches!(member.event().await, Event::TraceLost { .. }));
    member.observer.expect_reports(M1, ExpectedReports::Paused);
    let quiet = timeout(Duration::from_millis(2_000), member.events.recv()).await;
    assert!(quiet.is_err(), "the silence of a paused process is not reported");
    member.observer.expect_reports(M1, ExpectedReports::Nothing);
    member.expect_feed(TelemetryState::Lost).await;
    let end = timeout(TIMEOUT, socket.next()).await.expect("the connection is closed");
    assert!(!matches!(end, Some(Ok(Message::Binary(_)))));
}

#[tokio::test]
async fn a_process_that_is_not_the_member_is_reported_once() {
    for (frame, why) in [
        (hello("m2", TELEMETRY_VERSION), "is m2"),
        (hello("m1", TELEMETRY_VERSION + 1), "version"),
        (TelemetryFrame::Dropped { count: 1 }, "does not give its name"),
    ] {
        let mut member = SimulatedMember::new().await;
        member.observer.expect_reports(M1, ExpectedReports::Regular);
        for _ in 0..2 {
            let mut socket = member.accept().await;
            send(&mut socket, frame.clone()).await;
            let end = timeout(TIMEOUT, socket.next()).await.expect("the connection is closed");
            assert!(!matches!(end, Some(Ok(Message::Binary(_)))));
        }
        let Event::Note { text } = member.event().await else { panic!("a note") };
        assert!(text.contains(why), "{text}");
        assert!(member.events.try_recv().is_err(), "reported only once");
    }
}
