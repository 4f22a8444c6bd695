//! The rules for the answers to users.
//!
//! - A call without a token, or for a key outside the permission, is never allowed.
//! - A call that is sent after the end of a right was acknowledged is never allowed.
//! - A call is not refused while the right is certain. Only its token can be unknown, on a member
//!   that was restarted or may have received a snapshot.
//! - A member that was started after `auth enable` refuses a client without a user. Only as long as
//!   it finds no leader, its stored state may allow reads and snapshots.
//! - A snapshot that such a client gets is never empty, and never has users.

use tonic::{Code, Status};

use super::calls::{Anonymous, Call, Ending, Probe, SETUP_STEPS};

/// A user with a role of its own. It only moves forward: set up, in use, ending, ended.
#[derive(Default)]
pub(super) struct Account {
    /// Number of acknowledged steps of its setup.
    pub(super) setup_steps: usize,
    /// The end of its right, from the moment when it is first sent.
    pub(super) ending: Option<Ending>,
    /// Whether the ending is acknowledged.
    pub(super) has_ended: bool,
    /// Token of its newest login.
    pub(super) token: Option<Token>,
}

pub(super) struct Token {
    pub(super) text: String,
    /// For each member the number of its process, when the login was sent.
    pub(super) lives: Vec<u64>,
}

/// The facts about a call that are certain when it is sent.
#[derive(Clone, Copy, Default)]
pub(super) struct Expected {
    is_forbidden: bool,
    is_set_up: bool,
    is_token_known: bool,
}

impl Account {
    pub(super) fn expected(&self, call: &Call, member_index: usize, life: u64) -> Expected {
        let ends_logins = matches!(self.ending, Some(Ending::DeleteUser | Ending::ChangePassword));
        let is_forbidden = match call {
            Call::Probe { probe: Probe::Read | Probe::Write, .. } => self.has_ended,
            Call::Probe { .. } => true,
            _ => self.has_ended && ends_logins,
        };
        Expected {
            is_forbidden,
            is_set_up: self.setup_steps == SETUP_STEPS,
            is_token_known: self
                .token
                .as_ref()
                .is_some_and(|token| token.lives[member_index] == life),
        }
    }

    /// Returns the rule that an answer breaks, as an error.
    pub(super) fn judge(
        &self,
        expected: Expected,
        answer: &Result<String, Status>,
        had_snapshots: bool,
    ) -> Result<(), String> {
        let is_certain = !expected.is_forbidden && expected.is_set_up && self.ending.is_none();
        let may_be_unknown = had_snapshots || !expected.is_token_known;
        match answer {
            Ok(_) if expected.is_forbidden => {
                Err(format!("allowed a forbidden call (ending: {:?})", self.ending))
            }
            Err(status) if status.code() == Code::Unauthenticated && may_be_unknown => Ok(()),
            Err(status) if is_certain && is_refusal(status) => {
                Err(format!("refused an allowed call with {:?}", status.message()))
            }
            _ => Ok(()),
        }
    }
}

/// The moment when `auth enable` was acknowledged.
pub(super) struct Enabled {
    /// For each member the number of its process.
    pub(super) lives: Vec<u64>,
    /// A log index whose state has authentication on.
    pub(super) index: u64,
}

impl Enabled {
    /// Returns the rule that an allowed call breaks, as an error. `is_new` says whether the member
    /// was started after this moment.
    pub(super) fn judge(
        &self,
        call: Anonymous,
        answer: &str,
        is_new: bool,
        has_leader: bool,
    ) -> Result<(), &'static str> {
        let is_forbidden = match (call, answer.parse::<u64>()) {
            (Anonymous::Snapshot, Ok(index)) if index == 0 || index >= self.index => {
                return Err("gave out a snapshot that is empty or has users");
            }
            (Anonymous::Snapshot | Anonymous::SerializableRead | Anonymous::Leases, _) => {
                is_new && has_leader
            }
            (Anonymous::Watch, _) => is_new,
            (Anonymous::Members | Anonymous::Alarms | Anonymous::Users, _) => true,
        };
        if is_forbidden { Err("allowed a call without a user") } else { Ok(()) }
    }
}

pub(super) fn is_refusal(status: &Status) -> bool {
    matches!(status.code(), Code::PermissionDenied | Code::Unauthenticated | Code::InvalidArgument)
}
