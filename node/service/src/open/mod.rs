//! The first step of a start: opens the data directory, or fills an empty one.
//!
//! Some starts are unsafe while other members run. The member asks its [`Peers`] to detect them.

mod beginning;
mod decisions;
mod directory;
mod error;
mod peers;

pub use directory::{MemberStorage, open};
pub use error::OpenError;
pub use peers::{Caller, PeerAnswer, Peers};
