//! A session: one client of a running lab, for long trials, measurements and tests.
//!
//! ```text
//!  submit ─ Command ─► lab ─► journal ─┬─ state, until           the state now
//!                                      └─ catch_up ─► observed   counters since the run began
//!                                                  └► checks     their results
//! ```
//!
//! A session submits commands and reads the journal, as the page does; it can do nothing else. The
//! [`Lab`] belongs to the caller, who ends it: [`Session::start`] returns both.
//!
//! There are two ways to wait. [`until`](Session::until) looks at the lab's state from time to
//! time, and many tasks may do so at once. [`JournalSession::wait_for`] follows the journal
//! event by event, so it also sees conditions that hold only for a moment. After such a wait, the
//! session must continue to read the journal, or events are overwritten before they are read.

mod connection;
mod unexpected_exit;

use std::ops::{Deref, DerefMut};
use std::time::Duration;

use anyhow::Context as _;
use lab_check::{Check, RunCounters, convergence};
use lab_core::runner::JournalSession;
pub use lab_core::runner::{ActionError, LabFailure};
use lab_protocol::state::LabState;
use lab_protocol::{Ended, MemberNo, Process};
use lab_scenario::ClusterSettings;
use tokio::time::Instant;

pub use self::connection::connect;
pub(crate) use self::connection::connect_after;
pub use self::unexpected_exit::UnexpectedExit;
pub use self::unexpected_exit::failed_start;
pub use self::unexpected_exit::last_lines;
use crate::handle::LabHandle;
use crate::lab::{Lab, LabPlan};

/// Time between two checks of the lab's state.
const POLL: Duration = Duration::from_millis(20);

/// A client of a lab on real processes. It also has all methods of [`JournalSession`].
#[derive(Debug)]
pub struct Session {
    /// The handle for commands and for the output of the members.
    pub lab: LabHandle,
    journal: JournalSession,
}

impl Deref for Session {
    type Target = JournalSession;

    fn deref(&self) -> &JournalSession {
        &self.journal
    }
}

impl DerefMut for Session {
    fn deref_mut(&mut self) -> &mut JournalSession {
        &mut self.journal
    }
}

impl Session {
    /// Joins a running lab, from its first event on, without checks.
    pub fn of(lab: LabHandle) -> Self {
        Self::with_checks(lab, Vec::new())
    }

    /// Joins a running lab with default time units, from its first event on, with these checks.
    pub fn with_checks(lab: LabHandle, checks: Vec<Box<dyn Check>>) -> Self {
        let counters = RunCounters::new(ClusterSettings::default().unit_lengths());
        Self { journal: JournalSession::new(connect(lab.clone()), counters, checks.into()), lab }
    }

    /// Starts a lab and waits until all members follow one leader. If they do not, ends it.
    ///
    /// # Errors
    /// The lab cannot be started, a member ended by itself, or there is no leader in time.
    pub async fn start(plan: LabPlan, within: Duration) -> anyhow::Result<(Lab, Self)> {
        let lab = Lab::start(plan).await.context("start the lab")?;
        let session = Self::of(lab.handle().clone());
        if let Err(why) = session.wait_until_agreed(within).await {
            lab.shutdown().await;
            anyhow::bail!("form the cluster: {why}");
        }
        Ok((lab, session))
    }

    /// The lab.
    pub fn lab(&self) -> &LabHandle {
        &self.lab
    }

    // These methods look at the present state. They do not read the journal, so many tasks can wait
    // at the same time.

    /// Reads the lab's state without a copy. The journal is locked meanwhile, so `read` must be
    /// fast.
    pub fn state<T>(&self, read: impl FnOnce(&LabState) -> T) -> T {
        self.lab.journal().with_state(read)
    }

    /// Waits until `find` returns something.
    ///
    /// # Errors
    /// It returned nothing in time; the message describes the cluster at that time.
    pub async fn until<T>(
        &self,
        within: Duration,
        find: impl FnMut(&LabState) -> Option<T>,
    ) -> Result<T, String> {
        self.poll(within, find, || None).await
    }

    /// Waits until every member is up and all follow one leader; returns the leader and its term.
    ///
    /// # Errors
    /// As [`until`](Self::until); or a member ended by itself.
    pub async fn wait_until_agreed(&self, within: Duration) -> Result<(MemberNo, u64), String> {
        let agreed_leader = |state: &LabState| {
            let leader = convergence::agreed_leader(state)?;
            Some((leader, state.members[&leader].status.as_ref()?.term.0))
        };
        self.poll(within, agreed_leader, || self.unexpected_exit()).await
    }

    /// Waits until every member is up and has applied what the leader has. Writes must have
    /// stopped.
    ///
    /// # Errors
    /// As [`wait_until_agreed`](Self::wait_until_agreed).
    pub async fn wait_until_converged(&self, within: Duration) -> Result<(), String> {
        let since = self.state(|state| state.at_micros);
        let converged = |state: &LabState| {
            let is_new = convergence::all_reported_since(state, since);
            (is_new && convergence::converged(state)).then_some(())
        };
        self.poll(within, converged, || self.unexpected_exit()).await
    }

    /// Waits for a leader in a term above `term`, while other members may be down; returns the
    /// leader and its term.
    ///
    /// # Errors
    /// As [`wait_until_agreed`](Self::wait_until_agreed).
    pub async fn wait_for_leader_after(
        &self,
        term: u64,
        within: Duration,
    ) -> Result<(MemberNo, u64), String> {
        let new_leader = |state: &LabState| {
            let leader = state.leader()?;
            let new_term = state.members[&leader].status.as_ref()?.term.0;
            (new_term > term).then_some((leader, new_term))
        };
        self.poll(within, new_leader, || self.unexpected_exit()).await
    }

    /// Checks the state until `find` returns something, a member ends unexpectedly, or the time is
    /// over.
    async fn poll<T>(
        &self,
        within: Duration,
        mut find: impl FnMut(&LabState) -> Option<T>,
        unexpected_exit: impl Fn() -> Option<UnexpectedExit>,
    ) -> Result<T, String> {
        let deadline = Instant::now() + within;
        loop {
            if let Some(found) = self.state(&mut find) {
                return Ok(found);
            }
            if let Some(exit) = unexpected_exit() {
                return Err(exit.full_description());
            }
            if Instant::now() > deadline {
                let description = self.state(convergence::describe);
                return Err(format!(
                    "this did not happen within {} s: {description}",
                    within.as_secs()
                ));
            }
            tokio::time::sleep(POLL).await;
        }
    }

    /// Returns a member whose process ended although the lab did not end it.
    pub fn unexpected_exit(&self) -> Option<UnexpectedExit> {
        let (member, ended) = self.state(|state| {
            state.members.iter().find_map(|(member, known)| match &known.process {
                Process::Down { ended, asked: false, .. } => Some((*member, ended.clone())),
                _ => None,
            })
        })?;
        Some(self.describe_exit(member, ended))
    }

    /// Describes the end of a member's process.
    pub fn describe_exit(&self, member: MemberNo, ended: Ended) -> UnexpectedExit {
        UnexpectedExit::of(&self.lab, member, ended)
    }
}
