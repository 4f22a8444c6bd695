//! Connects the runner to a simulated lab, through queues that both sides use in turn.

use std::collections::VecDeque;
use std::future::{poll_fn, ready};
use std::sync::Arc;
use std::task::Poll;

use lab_core::runner::{BoxFuture, CommandResult, LabConnection, LabFailure, LabTime, SubmitError};
use lab_protocol::{Command, Event, Numbered};
use parking_lot::Mutex;
use tokio::sync::oneshot;

/// The queues between the runner and the lab.
#[derive(Default)]
pub(super) struct Queues {
    pub(super) now: LabTime,
    /// Requests of the runner. The lab takes all of them after each poll.
    pub(super) requests: Vec<Request>,
    /// Events that the runner has not read.
    pub(super) events: VecDeque<Arc<Numbered>>,
    pub(super) background_results: VecDeque<CommandResult>,
    /// Lines of progress for the user, a few for each step.
    pub(super) progress: Vec<String>,
}

/// A request of the runner.
pub(super) enum Request {
    Submit(Command, Reply),
    Append(Event),
}

/// The receiver of a command's result.
pub(super) enum Reply {
    Caller(oneshot::Sender<CommandResult>),
    Background,
}

/// The runner's side of the queues.
pub(super) struct SimulatedConnection(pub(super) Arc<Mutex<Queues>>);

impl SimulatedConnection {
    fn submit_one(&self, command: Command) -> BoxFuture<'_, CommandResult> {
        let (reply, result) = oneshot::channel();
        self.0.lock().requests.push(Request::Submit(command, Reply::Caller(reply)));
        Box::pin(async { result.await.unwrap_or(Err(SubmitError::Ended)) })
    }
}

impl LabConnection for SimulatedConnection {
    fn now(&self) -> LabTime {
        self.0.lock().now
    }

    fn submit(&self, command: Command) -> BoxFuture<'_, CommandResult> {
        let Command::Type { line } = &command else { return self.submit_one(command) };
        // As on a real lab, the result is the first refusal, or else that of the last line.
        let mut lines =
            lab_core::terminal::split(line).into_iter().map(|line| Command::Type { line });
        let first = self.submit_one(lines.next().expect("a text has at least one line"));
        Box::pin(async move {
            let mut result = first.await;
            for line in lines {
                result = result.and(self.submit_one(line).await);
            }
            result
        })
    }

    fn submit_in_background(&mut self, command: Command) {
        self.0.lock().requests.push(Request::Submit(command, Reply::Background));
    }

    fn take_background_result(&mut self) -> Option<CommandResult> {
        self.0.lock().background_results.pop_front()
    }

    fn append(&self, event: Event) -> BoxFuture<'_, Result<(), LabFailure>> {
        self.0.lock().requests.push(Request::Append(event));
        Box::pin(ready(Ok(())))
    }

    fn take_events(&mut self, limit: usize) -> Result<Vec<Arc<Numbered>>, LabFailure> {
        let events = &mut self.0.lock().events;
        Ok(events.drain(..limit.min(events.len())).collect())
    }

    fn wait_for_change(&mut self, deadline: LabTime) -> BoxFuture<'_, Result<bool, LabFailure>> {
        // No waker is needed, because the lab polls the runner at fixed times. The end of a
        // background command is an event too.
        Box::pin(poll_fn(move |_| {
            let queues = self.0.lock();
            let has_changed = !queues.events.is_empty();
            match has_changed || queues.now >= deadline {
                true => Poll::Ready(Ok(has_changed)),
                false => Poll::Pending,
            }
        }))
    }
}
