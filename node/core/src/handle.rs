//! Requests of clients to a member: propose a command, wait for a linearizable read, ask the
//! leader about a lease, change the members.
//!
//! A handle is cheap to clone. Its requests go into the replica's bounded inbox. If the inbox is
//! full, the request fails at once with [`Refusal::TooManyRequests`] and has no effect. If there is
//! no answer in time, the result is *unknown*: the command may have been applied, or may be applied
//! later.

use std::sync::Arc;
use std::time::Duration;

use etcd_api::etcdserverpb::TxnRequest;
use node_protocol::MemberId;
use parking_lot::RwLockReadGuard;
use tokio::sync::oneshot;

use crate::clock::timeout;
use crate::cluster::{Member, MemberChange};
use crate::consensus::pending::{Answer, Outcome};
use crate::inbox::Input;
use crate::kv::{Op, Response, Store, User};
use crate::settings::MemberSettings;
use crate::shared::Shared;
use crate::status::SharedStatus;

pub use crate::inbox::Refusal;
pub use crate::lease::{LeaseRequest, LeaseResponse};

/// Access to one member for its clients' requests.
#[derive(Clone, Debug)]
pub struct Handle {
    shared: Arc<Shared>,
    /// How long a request may wait (etcd: 5 s plus two election timeouts), by the member's clock.
    request_timeout: Duration,
    /// Number of committed but unapplied entries above which commands are refused.
    max_unapplied: u64,
}

impl Handle {
    /// Creates a handle for the member that owns `shared`.
    pub fn new(shared: Arc<Shared>, settings: &MemberSettings) -> Self {
        let MemberSettings { request_timeout, max_unapplied, .. } = *settings;
        Self { shared, request_timeout, max_unapplied }
    }

    /// Replicates a command and returns the state machine's answer.
    ///
    /// The command waits while there is no leader. The caller must have validated the request. The
    /// command is applied at most once, even if it is sent several times. Dropping the future does
    /// not cancel the command.
    pub async fn propose(&self, op: Op) -> Result<Response, Refusal> {
        match self.replicate(op).await? {
            Answer::Kv(result) => Ok(result?),
            Answer::Members(_) => unreachable!("members are changed by `change_members`"),
        }
    }

    /// Replicates this member's name and URLs, given as an [`Op::Publish`].
    pub async fn publish(&self, op: Op) -> Result<(), Refusal> {
        self.replicate(op).await.map(drop)
    }

    async fn replicate(&self, op: Op) -> Result<Answer, Refusal> {
        let Shared { status, pending, .. } = &*self.shared;
        if status.commit().0 > status.applied().0 + self.max_unapplied {
            return Err(Refusal::TooManyRequests);
        }
        if status.is_cluster_paused() && op.is_write() {
            return Err(Refusal::ClusterPaused);
        }
        let changes_before = status.leader_changes();
        let (command, answer) = pending.register(op);
        self.send(Input::Propose { seq: command.seq() })?;
        match timeout(&*self.shared.clock, self.request_timeout, answer).await {
            Ok(Ok(Outcome::Answered(answer))) => {
                // A member without a leader refuses a change of members itself, without the log.
                if !matches!(*answer, Answer::Members(Err(_))) {
                    status.set_caught_up();
                }
                Ok(*answer)
            }
            Ok(Ok(Outcome::Stopped) | Err(_)) => Err(Refusal::Stopped),
            Ok(Ok(Outcome::Unknown)) | Err(_) => Err(self.timeout_refusal(changes_before)),
        }
    }

    /// Returns when this member has applied all entries that were committed on any member before
    /// the call. A read of the store is then linearizable.
    pub async fn read_barrier(&self) -> Result<(), Refusal> {
        let (sender, answer) = oneshot::channel();
        self.send(Input::Read { answer: sender })?;
        match timeout(&*self.shared.clock, self.request_timeout, answer).await {
            Ok(Ok(result)) => result?,
            Ok(Err(_)) => return Err(Refusal::Stopped),
            Err(_) => return Err(Refusal::TimedOut),
        }
        if !self.status().has_caught_up() && self.store().is_raise_due() {
            // A restored cluster gets its revision from its first command. No client may read before.
            Box::pin(self.replicate(Op::Txn(TxnRequest::default()))).await?;
        }
        self.status().set_caught_up();
        Ok(())
    }

    /// Sends a lease request to the leader and returns its response.
    pub async fn lease_request(&self, request: LeaseRequest) -> Result<LeaseResponse, Refusal> {
        if self.status().is_cluster_paused() {
            return Err(Refusal::ClusterPaused);
        }
        let (sender, answer) = oneshot::channel();
        self.send(Input::LeaseRequest { request, answer: sender })?;
        match timeout(&*self.shared.clock, self.request_timeout, answer).await {
            Ok(Ok(result)) => result,
            Ok(Err(_)) => Err(Refusal::Stopped),
            Err(_) if self.status().leader().is_none() => Err(Refusal::NoLeader),
            Err(_) => Err(Refusal::TimedOut),
        }
    }

    /// Changes the configuration with the rights of this member. Returns the members after the
    /// change.
    pub async fn change_members(&self, change: &MemberChange) -> Result<Vec<Member>, Refusal> {
        self.replicate_change(self.shared.own(Op::ChangeMembers(change.encode().into()))).await
    }

    /// Changes the configuration in the name of a client. Returns the members after the change.
    pub async fn change_members_as(
        &self,
        user: Option<User>,
        change: &MemberChange,
    ) -> Result<Vec<Member>, Refusal> {
        self.replicate_change(Op::ChangeMembers(change.encode().into()).by(user)).await
    }

    async fn replicate_change(&self, op: Op) -> Result<Vec<Member>, Refusal> {
        match self.replicate(op).await? {
            Answer::Members(result) => Ok(result?),
            Answer::Kv(Err(refused)) => Err(refused.into()),
            Answer::Kv(Ok(_)) => unreachable!("a membership change is answered with members"),
        }
    }

    /// Transfers leadership to another voter. Returns when that voter is the leader.
    pub async fn move_leader(&self, to: MemberId) -> Result<(), Refusal> {
        let Shared { status, member, membership, telemetry, .. } = &*self.shared;
        if status.leader() != Some(*member) {
            return Err(Refusal::NotLeader);
        }
        if to == *member {
            return Ok(());
        }
        if membership.read().get(to).is_none_or(|member| member.learner) {
            return Err(Refusal::BadTransferee);
        }
        self.send(Input::MoveLeader { to })?;
        let mut published = telemetry.status();
        let moved = published.wait_for(|status| status.leader == Some(to));
        match timeout(&*self.shared.clock, self.request_timeout, moved).await {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(_)) => Err(Refusal::Stopped),
            Err(_) => Err(Refusal::TimedOut),
        }
    }

    /// How long a request may wait.
    pub fn request_timeout(&self) -> Duration {
        self.request_timeout
    }

    /// State that the member's parts share: status, members, watches, counters.
    pub fn shared(&self) -> &Arc<Shared> {
        &self.shared
    }

    /// Term, leader, indexes and sizes of the member.
    pub fn status(&self) -> &SharedStatus {
        &self.shared.status
    }

    /// The state machine, for reading. Hold the lock briefly and never across an `await`.
    pub fn store(&self) -> RwLockReadGuard<'_, Store> {
        self.shared.store.read()
    }

    /// The members, ascending by id.
    pub fn members(&self) -> Vec<Member> {
        self.shared.membership.read().members().cloned().collect()
    }

    fn send(&self, input: Input) -> Result<(), Refusal> {
        self.shared.inbox.try_send(input).map_err(|error| match error {
            flume::TrySendError::Full(_) => Refusal::TooManyRequests,
            flume::TrySendError::Disconnected(_) => Refusal::Stopped,
        })
    }

    fn timeout_refusal(&self, changes_before: u64) -> Refusal {
        if self.status().leader().is_none() {
            Refusal::DeadlineExceeded
        } else if self.status().leader_changes() != changes_before {
            Refusal::TimedOutLeaderLost
        } else {
            Refusal::TimedOut
        }
    }
}
