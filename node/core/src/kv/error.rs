//! Errors of the state machine: refusals that are equal on every member, and local failures.
//!
//! ```text
//!   KvError     deterministic refusal, the same on every member; returned to the client
//!   RowsError   this member's disk failed; no response, the node must stop
//!   ReadError   either of the two, from a read
//! ```

use std::error::Error;

use super::auth::AuthError;
use super::change::Table;
use super::row::{RowError, RowKey};

/// Number of a gRPC status code, as returned by [`KvError::client_error`].
pub type CodeNumber = i32;

/// Why a request is refused. Every member refuses the same request with the same error.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, thiserror::Error)]
pub enum KvError {
    /// A key is empty.
    #[error("the key is empty")]
    KeyNotProvided,
    /// `ignore_value` or `ignore_lease` on a key that does not exist. etcd also returns this error
    /// for an empty operation in a transaction.
    #[error("the key does not exist")]
    KeyNotFound,
    /// `ignore_value` together with a value.
    #[error("a value is given together with ignore_value")]
    ValueProvided,
    /// `ignore_lease` together with a lease.
    #[error("a lease is given together with ignore_lease")]
    LeaseProvided,
    /// More comparisons or operations than `--max-txn-ops` allows.
    #[error("the transaction has too many operations")]
    TooManyOps,
    /// A transaction writes the same key twice.
    #[error("the transaction writes a key twice")]
    DuplicateKey,
    /// The lease does not exist, or no longer exists.
    #[error("the lease does not exist")]
    LeaseNotFound,
    /// A lease with this id exists already.
    #[error("the lease exists already")]
    LeaseExists,
    /// The requested time to live exceeds [`MAX_LEASE_TTL_SECONDS`](super::MAX_LEASE_TTL_SECONDS).
    #[error("the lease's time to live is too large")]
    LeaseTtlTooLarge,
    /// The requested revision is compacted.
    #[error("the revision is compacted")]
    Compacted,
    /// The requested revision does not exist yet.
    #[error("the revision is in the future")]
    FutureRevision,
    /// The sort target is unknown.
    #[error("the sort target is unknown")]
    SortUnknown,
    /// A member's state exceeds its quota, and the request could make the state grow.
    #[error("a member is out of space")]
    NoSpace,
    /// The state is known to differ between members.
    #[error("the cluster is corrupt")]
    Corrupt,
    /// The refusal concerns users, roles or permissions.
    #[error(transparent)]
    Auth(#[from] AuthError),
}

impl From<AuthError> for ReadError {
    fn from(error: AuthError) -> Self {
        Self::Refused(error.into())
    }
}

impl KvError {
    /// gRPC status code and etcd's exact error text. Clients compare both.
    ///
    /// Source: `etcd-io/etcd api/v3rpc/rpctypes/error.go`.
    pub fn client_error(self) -> (CodeNumber, &'static str) {
        const INVALID_ARGUMENT: CodeNumber = 3;
        const NOT_FOUND: CodeNumber = 5;
        const RESOURCE_EXHAUSTED: CodeNumber = 8;
        const FAILED_PRECONDITION: CodeNumber = 9;
        const OUT_OF_RANGE: CodeNumber = 11;
        const DATA_LOSS: CodeNumber = 15;
        match self {
            Self::KeyNotProvided => (INVALID_ARGUMENT, "etcdserver: key is not provided"),
            Self::KeyNotFound => (INVALID_ARGUMENT, "etcdserver: key not found"),
            Self::ValueProvided => (INVALID_ARGUMENT, "etcdserver: value is provided"),
            Self::LeaseProvided => (INVALID_ARGUMENT, "etcdserver: lease is provided"),
            Self::TooManyOps => {
                (INVALID_ARGUMENT, "etcdserver: too many operations in txn request")
            }
            Self::DuplicateKey => {
                (INVALID_ARGUMENT, "etcdserver: duplicate key given in txn request")
            }
            Self::LeaseNotFound => (NOT_FOUND, "etcdserver: requested lease not found"),
            Self::LeaseExists => (FAILED_PRECONDITION, "etcdserver: lease already exists"),
            Self::LeaseTtlTooLarge => (OUT_OF_RANGE, "etcdserver: too large lease TTL"),
            Self::Compacted => {
                (OUT_OF_RANGE, "etcdserver: mvcc: required revision has been compacted")
            }
            Self::FutureRevision => {
                (OUT_OF_RANGE, "etcdserver: mvcc: required revision is a future revision")
            }
            Self::SortUnknown => (INVALID_ARGUMENT, "etcdserver: invalid sort option"),
            Self::NoSpace => (RESOURCE_EXHAUSTED, "etcdserver: mvcc: database space exceeded"),
            Self::Corrupt => (DATA_LOSS, "etcdserver: corrupt cluster"),
            Self::Auth(error) => error.client_error(),
        }
    }
}

/// This member cannot read its own state. Other members can perhaps read theirs, so this error must
/// never become a response. The node stops and recovers from its log at the next start.
#[derive(Debug, thiserror::Error)]
pub enum RowsError {
    /// The disk or the database failed.
    #[error("the state's rows cannot be read")]
    Disk(#[source] Box<dyn Error + Send + Sync>),
    /// The index refers to a row that is not stored.
    #[error("row {}_{} is missing from the state", .0.main, .0.sub)]
    Missing(RowKey),
    /// A stored row cannot be decoded.
    #[error("row {}_{} of the state is damaged", key.main, key.sub)]
    Damaged {
        /// Key of the row.
        key: RowKey,
        /// Cause.
        #[source]
        source: RowError,
    },
}

/// Why a read failed.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// The request is refused; the error is returned to the client.
    #[error(transparent)]
    Refused(#[from] KvError),
    /// The local state cannot be read; the node must stop.
    #[error(transparent)]
    Rows(#[from] RowsError),
}

/// A stored table entry that cannot be loaded.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("entry {key:02x?} of the table {table:?} is not readable: {reason}")]
pub struct LoadError {
    /// Table.
    pub table: Table,
    /// Key of the entry.
    pub key: Vec<u8>,
    /// Cause.
    pub reason: &'static str,
}
