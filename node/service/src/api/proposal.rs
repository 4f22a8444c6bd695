//! The way of a write into the log: rights, bounds, quota, and then the proposal.
//!
//! The rights are checked when the write is applied. They are also checked before it is proposed,
//! so that a client without rights cannot fill the log or raise an alarm.

use super::caller::Credentials;
use super::error::ClientError;
use super::state::ApiState;
use node_core::handle::Refusal;
use node_core::kv::{AuthError, KvError, Op, Response};
use node_core::shared::Shared;

impl ApiState {
    /// Replicates a validated operation in the name of the sender, and returns its result.
    pub async fn propose_as(&self, from: &Credentials, op: Op) -> Result<Response, ClientError> {
        // Without authentication a write does not need the lock of the store. If this member was
        // behind, the command is refused when it is applied.
        let mut user = if self.auth_enabled() {
            self.allowed(from, |access| access.op(&op)).await?
        } else {
            None
        };
        if from.is_empty() {
            return self.propose(op).await;
        }
        loop {
            match self.propose(op.clone().by(user.clone())).await {
                // The command had no effect. This member now has the state that refused it.
                Err(ClientError::Refused(Refusal::Kv(KvError::Auth(
                    error @ (AuthError::UserEmpty | AuthError::OldRevision),
                )))) => {
                    let now = self.allowed(from, |access| access.op(&op)).await?;
                    if now == user {
                        return Err(error.into());
                    }
                    user = now;
                }
                result => return result,
            }
        }
    }

    /// Replicates a validated operation and returns its result.
    pub async fn propose(&self, op: Op) -> Result<Response, ClientError> {
        let _admitted = self.admit(&op).await?;
        self.check_quota(&op).await?;
        let mut proposal = WaitingProposal { shared: self.shared(), failed: true };
        let result = self.handle.propose(op).await;
        // A refusal by the state machine is a normal result.
        proposal.failed = !matches!(result, Ok(_) | Err(Refusal::Kv(_)));
        Ok(result?)
    }
}

/// Counts a failed proposal when it is dropped. As in etcd, a proposal has also failed if its client
/// stops waiting: most clients have a shorter timeout than the member.
struct WaitingProposal<'a> {
    shared: &'a Shared,
    failed: bool,
}

impl Drop for WaitingProposal<'_> {
    fn drop(&mut self) {
        if self.failed {
            self.shared.metrics.proposals_failed.inc();
        }
    }
}
