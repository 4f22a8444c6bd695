//! The telemetry of a member, and the header of the frames that peers exchange.
//!
//! Other programs, such as the lab, read two formats of the node:
//!
//! - [`telemetry`]: a member's [`Status`] and its [`TraceEvent`]s, sent over a websocket.
//! - [`frame`]: the fixed header of every frame between two peers. A proxy on the connection can
//!   tell a vote from a heartbeat without decoding the payload.
//!
//! [`identity`] computes the ids of members and clusters, which a restore needs too.
//!
//! The encoding of Raft messages and commands is not included, because only the node needs it.
//!
//! The package must keep few dependencies, and build for WebAssembly.

pub mod frame;
mod fresh;
pub mod identity;
mod ids;
pub mod telemetry;
mod texts;

pub use frame::{FrameHeader, FrameKind};
pub use ids::{ClusterId, Index, MemberId, Revision, Term};
pub use telemetry::{Role, Status, TelemetryFrame, TraceEvent};
pub use texts::{ControlAnswer, EntryContent, PreVoteCause, VoteRefusal};
