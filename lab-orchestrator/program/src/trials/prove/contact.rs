//! The connection of one of the proof's clients. When it breaks, the client connects to another
//! member.

use std::future::Future;
use std::time::Duration;

use http::Uri;
use lab_orchestrator::workload::{CallError, Connection, Dialler, Failover};
use tokio::time::{Instant, sleep, timeout_at};
use tonic::{Code, Status};

use super::written::Written;

/// Pause before a client connects to another member.
const SWITCH_PAUSE: Duration = Duration::from_millis(50);

/// A client's connection to a member, and the other members that it tries when the connection
/// breaks.
#[derive(Debug)]
pub(super) struct Contact {
    failover: Failover,
    members: Vec<Uri>,
    /// Keys and leases that the clients of the proof have written, and the requests that may write
    /// more of them later.
    pub(super) written: Written,
}

/// Whether the server does not support this kind of request. Kine (a server with etcd's API on an
/// SQL database) supports only the requests that Kubernetes sends. It refuses the others with
/// several different codes.
pub(super) fn is_unsupported(error: &CallError) -> bool {
    let CallError::Refused { code, message } = error else { return false };
    let says_unsupported = || {
        ["not supported", "unsupported", "not implemented"]
            .iter()
            .any(|text| message.contains(*text))
    };
    match code {
        Code::Unimplemented => true,
        Code::Unknown | Code::InvalidArgument => says_unsupported(),
        _ => false,
    }
}

/// Whether the member refused the request for a reason that other members would also have.
pub(super) fn is_certain_refusal(error: &CallError) -> bool {
    matches!(error, CallError::Refused { .. }) && error.is_certain_failure()
}

impl Contact {
    /// Returns a contact without a connection; it tries the member at `first` first.
    pub(super) fn new(dialler: Dialler, members: Vec<Uri>, first: usize, written: Written) -> Self {
        Self { failover: Failover::new(dialler, first, SWITCH_PAUSE), members, written }
    }

    /// Closes the connection; the next call goes to the next member.
    pub(super) fn switch_member(&mut self) {
        self.failover.switch_member();
    }

    /// Returns the open connection, or a new one to the next member that accepts it. Tries all
    /// members in turn, without a time limit.
    ///
    /// Cancel safe.
    pub(super) async fn connection(&mut self) -> Connection {
        self.failover.connection(|| self.members.clone()).await
    }

    /// Makes a call without retries. After a failure the next call goes to another member, except
    /// after a refusal that every member would give.
    ///
    /// Errors: the call was refused, was not sent, or its outcome is unknown.
    pub(super) async fn call_once<T, F, Fut>(
        &mut self,
        request_timeout: Duration,
        call: F,
    ) -> Result<T, CallError>
    where
        F: FnOnce(Connection) -> Fut,
        Fut: Future<Output = Result<tonic::Response<T>, Status>>,
    {
        let request = self.written.begin_request();
        let answer = self.attempt(request_timeout, call).await;
        // After any other error the request may take effect later.
        let has_no_effect = |error: &CallError| error.is_certain_failure() || is_unsupported(error);
        if answer.as_ref().err().is_none_or(has_no_effect) {
            request.finish();
        }
        answer
    }

    async fn attempt<T, F, Fut>(
        &mut self,
        request_timeout: Duration,
        call: F,
    ) -> Result<T, CallError>
    where
        F: FnOnce(Connection) -> Fut,
        Fut: Future<Output = Result<tonic::Response<T>, Status>>,
    {
        let deadline = Instant::now() + request_timeout;
        let Ok(connection) = timeout_at(deadline, self.connection()).await else {
            return Err(CallError::NotSent("no member was reached in time".into()));
        };
        let error = match timeout_at(deadline, call(connection)).await {
            Ok(Ok(answer)) => return Ok(answer.into_inner()),
            Ok(Err(status)) => CallError::of(&status),
            Err(_) => CallError::Lost("no answer in time".into()),
        };
        // If other members would refuse the request, too, there is no reason to switch.
        if !is_certain_refusal(&error) {
            self.switch_member();
        }
        Err(error)
    }

    /// Repeats a call at other members until it is answered, or refused in a way that a retry
    /// cannot change. Only for calls that can safely be repeated, such as reads.
    ///
    /// Errors: the call was refused, or no answer arrived by the deadline.
    pub(super) async fn call_with_retries<T, F, Fut>(
        &mut self,
        deadline: Instant,
        mut call: F,
    ) -> Result<T, CallError>
    where
        F: FnMut(Connection) -> Fut,
        Fut: Future<Output = Result<tonic::Response<T>, Status>>,
    {
        loop {
            let remaining = deadline.saturating_duration_since(Instant::now());
            let error = match self.attempt(remaining.min(Duration::from_secs(3)), &mut call).await {
                Ok(answer) => return Ok(answer),
                Err(error) => error,
            };
            let is_final = is_certain_refusal(&error) || is_unsupported(&error);
            if is_final || Instant::now() >= deadline {
                return Err(error);
            }
            sleep(SWITCH_PAUSE).await;
        }
    }
}
