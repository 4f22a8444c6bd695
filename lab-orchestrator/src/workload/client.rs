//! A client: one connection at a time, and the members to which it may reconnect.

use std::fmt;
use std::future::Future;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures_util::future::BoxFuture;
use http::Uri;
use lab_protocol::node_protocol::ClusterId;
use lab_protocol::{Call, ClientNo, Event, MemberNo, Outcome};
use tokio::sync::{Mutex, mpsc};
use tokio::time::Instant;
use tonic::Code;

use super::{CallError, Connection, DialError, Dialler};

/// Pause before a client connects to another member. If several members fail together, the client
/// does not connect to one that is about to fail, and the cluster is not overloaded by new
/// connections.
const RECONNECT_PAUSE: Duration = Duration::from_millis(50);

/// Pause after no member could be reached.
const UNREACHABLE_PAUSE: Duration = Duration::from_millis(100);

/// One client. Its operations may overlap; they share its connection.
#[derive(Debug)]
pub struct Client {
    no: ClientNo,
    /// Members to which it may connect, its first choice first. A client with one member is
    /// *pinned*: it never changes its member.
    members: Vec<(MemberNo, Uri)>,
    dialler: Dialler,
    /// Connects as root, for compactions; `None` if the client's own user may compact.
    root_dialler: Option<Dialler>,
    events: mpsc::Sender<Event>,
    /// Index in `members` of its present or last connection. It is not behind the lock, so reports
    /// need not wait while the client dials.
    position: AtomicUsize,
    /// Locked while dialling, so that all operations of a client wait for one connection.
    current: Mutex<CurrentConnection>,
}

#[derive(Debug, Default)]
struct CurrentConnection {
    connection: Option<Connection>,
    /// Number of connections so far. An operation whose connection broke remembers the number of
    /// that connection. If `generation` is higher, another operation has already opened a new
    /// connection.
    generation: u64,
    /// The dial in progress. If its operation reaches the deadline, the next one continues it.
    dial: Option<Dial>,
}

/// An attempt to connect to the member at `position`.
struct Dial {
    position: usize,
    result: BoxFuture<'static, Result<Connection, DialError>>,
}

impl fmt::Debug for Dial {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Dial").field("position", &self.position).finish_non_exhaustive()
    }
}

/// The connection that an operation uses.
struct UsedConnection {
    connection: Connection,
    generation: u64,
}

impl Client {
    /// Returns a client without a connection.
    ///
    /// `members` must not be empty. The client connects to the first one.
    pub fn new(
        no: ClientNo,
        members: Vec<(MemberNo, Uri)>,
        dialler: Dialler,
        events: mpsc::Sender<Event>,
    ) -> Self {
        assert!(!members.is_empty(), "a client needs a member");
        let position = AtomicUsize::new(0);
        Self {
            no,
            members,
            dialler,
            root_dialler: None,
            events,
            position,
            current: Mutex::default(),
        }
    }

    /// Lets the client make each compaction on a connection of this dialler, if there is one.
    pub(super) fn compacting_by(self, root_dialler: Option<Dialler>) -> Self {
        Self { root_dialler, ..self }
    }

    /// Its number.
    pub fn no(&self) -> ClientNo {
        self.no
    }

    /// The member of its present, last or first connection.
    pub fn member(&self) -> MemberNo {
        self.members[self.position.load(Ordering::Relaxed)].0
    }

    fn is_pinned(&self) -> bool {
        self.members.len() == 1
    }

    /// Makes one call before `deadline`. A read is repeated at other members until then, a write
    /// only while it was certainly not sent. Also returns the id of the cluster that answered.
    ///
    /// If the future is dropped, the outcome of a write is unknown.
    pub async fn perform(&self, call: &Call, deadline: Instant) -> (Outcome, Option<ClusterId>) {
        let mut answered_by = None;
        let root = self.root_dialler.as_ref().filter(|_| matches!(call, Call::Compact { .. }));
        let root = root.map(|dialler| {
            let member = self.members[self.position.load(Ordering::Relaxed)].clone();
            Self::new(self.no, vec![member], dialler.clone(), self.events.clone())
        });
        let client = root.as_ref().unwrap_or(self);
        let outcome = client.try_until(deadline, call, &mut answered_by).await;
        (outcome, answered_by)
    }

    async fn try_until(
        &self,
        deadline: Instant,
        call: &Call,
        answered_by: &mut Option<ClusterId>,
    ) -> Outcome {
        let mut broken = None;
        loop {
            let used = match until(deadline, self.connect(broken)).await {
                Some(Ok(used)) => used,
                Some(Err(why)) if self.is_pinned() => return Outcome::Fail { error: why },
                Some(Err(why)) => {
                    if until(deadline, tokio::time::sleep(UNREACHABLE_PAUSE)).await.is_none() {
                        return Outcome::Fail { error: format!("no member was reached: {why}") };
                    }
                    continue;
                }
                None => return Outcome::unconnected(),
            };
            let error = match until(deadline, used.connection.call(call)).await {
                Some(Ok(outcome)) => {
                    *answered_by = used.connection.answered_by();
                    return outcome;
                }
                Some(Err(error)) => error,
                None => return unanswered(call, "no answer before the deadline".into()),
            };
            let may_retry = match &error {
                CallError::NotSent(_) => true,
                CallError::Lost(_) => !call.is_write(),
                CallError::Refused { code, .. } => {
                    !call.is_write() && !self.is_pinned() && *code == Code::Unavailable
                }
            };
            if !may_retry {
                return if error.is_certain_failure() {
                    Outcome::Fail { error: error.to_string() }
                } else {
                    unanswered(call, error.to_string())
                };
            }
            broken = Some(used.generation);
        }
    }

    /// Returns the client's connection. Opens a new one if there is none, if it is closed, or if it
    /// is the one that failed for the caller: `broken` is its generation.
    async fn connect(&self, broken: Option<u64>) -> Result<UsedConnection, String> {
        let mut current = self.current.lock().await;
        let generation = current.generation;
        if broken != Some(generation)
            && let Some(connection) = &current.connection
            && !connection.is_closed()
        {
            return Ok(UsedConnection { connection: connection.clone(), generation });
        }
        let from = self.position.load(Ordering::Relaxed);
        let had_connection = current.connection.take().is_some();
        if had_connection && !self.is_pinned() {
            tokio::time::sleep(RECONNECT_PAUSE).await;
        }
        let count = self.members.len();
        // After a lost connection, the client tries the other members first.
        let first = if had_connection { from + 1 } else { from };
        let mut why = String::new();
        let unfinished = current.dial.as_ref().map(|dial| dial.position);
        for position in unfinished.into_iter().chain((first..first + count).map(|at| at % count)) {
            let (member, origin) = &self.members[position];
            let dial = current.dial.get_or_insert_with(|| {
                let (dialler, origin) = (self.dialler.clone(), origin.clone());
                Dial { position, result: Box::pin(async move { dialler.dial(&origin).await }) }
            });
            let result = dial.result.as_mut().await;
            current.dial = None;
            match result {
                Ok(connection) => {
                    self.position.store(position, Ordering::Relaxed);
                    current.generation += 1;
                    current.connection = Some(connection.clone());
                    let generation = current.generation;
                    drop(current);
                    if position != from {
                        let from = self.members[from].0;
                        let event = Event::Reconnected { client: self.no, from, to: *member };
                        // Fails only when the lab is ending.
                        self.events.send(event).await.ok();
                    }
                    return Ok(UsedConnection { connection, generation });
                }
                Err(error) => why = format!("{member}: {error}"),
            }
        }
        Err(why)
    }
}

/// The outcome of a write without an answer is unknown. A read without an answer has failed,
/// because a read changes nothing.
fn unanswered(call: &Call, error: String) -> Outcome {
    if call.is_write() { Outcome::Info { error } } else { Outcome::Fail { error } }
}

/// Runs a future until the deadline. Returns `None` if it has not ended by then.
async fn until<T>(deadline: Instant, future: impl Future<Output = T>) -> Option<T> {
    tokio::time::timeout_at(deadline, future).await.ok()
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;
    use tokio::net::TcpListener;

    use super::*;
    use crate::security::{APP, Certificates};

    /// Regression: each operation began the TLS handshake again. The oldest one dials, and it has
    /// little time left. So after an outage a busy client never connected again.
    #[tokio::test]
    async fn a_handshake_outlives_the_operation_that_began_it() {
        let dir = tempfile::tempdir().expect("a directory");
        let certificates = Certificates::create(dir.path().to_owned()).expect("a CA");
        let silent = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let origin = format!("https://{}", silent.local_addr().expect("an address"));
        let members = vec![(MemberNo(1), origin.parse().expect("a URL"))];
        let dialler = Dialler::new(certificates.of_user(APP).credentials());
        let client = Client::new(ClientNo(1), members, dialler, mpsc::channel(1).0);
        let call = Call::Get { key: "k".into(), serializable: false };
        for _ in 0..3 {
            let (outcome, _) =
                client.perform(&call, Instant::now() + Duration::from_millis(20)).await;
            assert!(matches!(outcome, Outcome::Fail { .. }), "{outcome:?}");
        }
        let _first = silent.accept().await.expect("a connection");
        assert!(silent.accept().now_or_never().is_none(), "the client has dialled again");
    }
}
