//! The messages of the replica's inbox, and the errors with which the replica refuses them.

use node_protocol::MemberId;
use raft::eraftpb::Message;
use tokio::sync::oneshot;

use crate::acknowledged::Position;
use crate::lease::{LeaseRequest, LeaseResponse};
use crate::links::{LinkStatus, Opener};
use crate::packet::Packet;
use crate::storage::ReceivedSnapshot;

/// Why a request to the replica failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// The state machine refused the command, with the same result on every member.
    #[error(transparent)]
    Kv(#[from] crate::kv::KvError),
    /// A membership change was refused.
    #[error(transparent)]
    Cluster(#[from] crate::cluster::ChangeError),
    /// There is no leader.
    #[error("no leader")]
    NoLeader,
    /// Leadership changed while the request waited.
    #[error("leader changed")]
    LeaderChanged,
    /// This member does not lead, and the request needs the leader.
    #[error("not leader")]
    NotLeader,
    /// The requested member cannot become leader.
    #[error("bad leader transferee")]
    BadTransferee,
    /// No answer in time. It is unknown whether the request takes effect.
    #[error("request timed out")]
    TimedOut,
    /// No answer in time, and the leader was lost meanwhile. It is unknown whether the request
    /// takes effect.
    #[error("request timed out, possibly due to previous leader failure")]
    TimedOutLeaderLost,
    /// No leader in time. It is unknown whether the request takes effect.
    #[error("context deadline exceeded")]
    DeadlineExceeded,
    /// Too many requests are waiting. The request was not started.
    #[error("too many requests")]
    TooManyRequests,
    /// The cluster has met the other side of a forced start. The request was not started.
    #[error("the cluster is paused")]
    ClusterPaused,
    /// The member is stopping.
    #[error("server stopped")]
    Stopped,
}

/// Input of the replica.
#[derive(Debug)]
pub enum Input {
    /// A client's command in the table of pending commands.
    Propose {
        /// Sequence number of the command.
        seq: u64,
    },
    /// A linearizable read.
    Read {
        /// Receives a result as soon as the member can serve the read.
        answer: oneshot::Sender<Result<(), Refusal>>,
    },
    /// A lease request, which only the leader can answer.
    LeaseRequest {
        /// The request.
        request: LeaseRequest,
        /// Receives the response of the leader, which can be this member.
        answer: oneshot::Sender<Result<LeaseResponse, Refusal>>,
    },
    /// Transfers leadership to another voter.
    MoveLeader {
        /// The new leader.
        to: MemberId,
    },
    /// Transfers leadership before a stop, if this member leads.
    HandOver {
        /// Dropped when the member can stop. The caller must limit its wait.
        done: oneshot::Sender<()>,
    },
    /// A packet from a peer.
    Packet {
        /// The peer.
        from: MemberId,
        /// The packet.
        packet: Packet,
    },
    /// A connection on which a peer sends to this member was opened or closed.
    IncomingConnection {
        /// The peer.
        from: MemberId,
        /// The member that has opened it.
        opener: Opener,
        /// Whether the connection was opened.
        connected: bool,
    },
    /// A peer has said how far this member had acknowledged the log.
    Remembered {
        /// The peer.
        peer: MemberId,
        /// See [`crate::acknowledged`].
        acknowledged: Position,
    },
    /// This member's connection to a peer was opened, was closed, or failed.
    Link(LinkStatus),
    /// A complete snapshot was received.
    SnapshotReceived {
        /// The message that announced the snapshot.
        message: Box<Message>,
        /// The snapshot.
        received: ReceivedSnapshot,
    },
    /// The transfer of a snapshot to a peer has ended.
    SnapshotSent {
        /// The receiver.
        to: MemberId,
        /// Whether it arrived.
        arrived: bool,
    },
    /// Sets a fixed election timeout.
    SetTimers {
        /// Timeout in ticks; 0 for a random one.
        ticks: u32,
    },
    /// Starts an election.
    Campaign,
    /// Wakes the replica after another thread made progress.
    Wake,
    /// Stops the replica.
    Stop,
}
