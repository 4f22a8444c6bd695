//! A class: a second listener, at which viewers watch the shown run and vote on its questions.
//!
//! ```text
//!  journal ─► relay (encodes each batch once) ─► socket, socket, … ─► viewers
//!                                                  │ name, vote
//!  teacher's page ◄── counts, CSV ─────────────── room
//! ```
//!
//! The first track has no lab. There the teacher's page sends each question to the room.
//!
//! Invariants: the listener has its own token, cookie, routes and limits. No code here submits a
//! command. Beyond loopback it speaks only TLS. No frame for a viewer contains the owner's token.
//! No browser gets the number of votes for a choice before the teacher shows the votes.

mod answers;
mod listen;
mod relay;
mod room;
mod routes;
mod shared;
mod socket;
mod tls;

pub use listen::{ClassListener, ClassOptions};
pub(super) use shared::AskedQuestion;
pub use shared::Class;
