//! Connects the runner to a lab on real processes, with the clock and the tasks of tokio.

use std::collections::VecDeque;
use std::sync::Arc;

use lab_core::runner::{BoxFuture, CommandResult, LabConnection, LabFailure, LabTime};
use lab_protocol::{Command, CommandSource, Event, Numbered};
use tokio::task::{JoinError, JoinSet};
use tokio::time::{Instant, timeout_at};

use crate::handle::LabHandle;
use crate::journal::{FollowError, Follower};

/// Returns a scenario's connection, which reads the lab's journal from the first event on.
pub fn connect(lab: LabHandle) -> Box<dyn LabConnection> {
    open(lab, 0, CommandSource::Drill)
}

/// Returns the connection of a call from outside, which reads the events after number `seq`.
pub(crate) fn connect_after(lab: LabHandle, seq: u64) -> Box<dyn LabConnection> {
    open(lab, seq, CommandSource::Call)
}

fn open(lab: LabHandle, seq: u64, source: CommandSource) -> Box<dyn LabConnection> {
    Box::new(RealConnection {
        follower: lab.journal().follow(seq),
        lab,
        source,
        began: Instant::now(),
        background: JoinSet::new(),
        results: VecDeque::new(),
    })
}

struct RealConnection {
    lab: LabHandle,
    source: CommandSource,
    follower: Follower,
    began: Instant,
    background: JoinSet<CommandResult>,
    /// Results of background commands that ended during a wait.
    results: VecDeque<CommandResult>,
}

impl LabConnection for RealConnection {
    fn now(&self) -> LabTime {
        LabTime(self.began.elapsed())
    }

    fn submit(&self, command: Command) -> BoxFuture<'_, CommandResult> {
        Box::pin(self.lab.submit(self.source, command))
    }

    fn submit_in_background(&mut self, command: Command) {
        let lab = self.lab.clone();
        let source = self.source;
        self.background.spawn(async move { lab.submit(source, command).await });
    }

    fn take_background_result(&mut self) -> Option<CommandResult> {
        self.results.pop_front().or_else(|| self.background.try_join_next().map(task_result))
    }

    fn append(&self, event: Event) -> BoxFuture<'_, Result<(), LabFailure>> {
        Box::pin(async { self.lab.append(event).await.map_err(|_| LabFailure::Ended) })
    }

    fn take_events(&mut self, limit: usize) -> Result<Vec<Arc<Numbered>>, LabFailure> {
        self.follower.take(limit).map_err(failure)
    }

    fn wait_for_change(&mut self, deadline: LabTime) -> BoxFuture<'_, Result<bool, LabFailure>> {
        let deadline = self.began + deadline.0;
        let change = async {
            tokio::select! {
                ready = self.follower.ready() => ready.map_err(failure)?,
                Some(done) = self.background.join_next() => self.results.push_back(task_result(done)),
            }
            Ok(true)
        };
        Box::pin(async move { timeout_at(deadline, change).await.unwrap_or(Ok(false)) })
    }
}

fn failure(error: FollowError) -> LabFailure {
    LabFailure::Follow(Box::new(error))
}

/// Returns the result of a task, or continues its panic.
fn task_result(done: Result<CommandResult, JoinError>) -> CommandResult {
    done.unwrap_or_else(|error| std::panic::resume_unwind(error.into_panic()))
}
