//! The state of a lab, computed from its events, and the websocket frames that contain it.
//!
//! [`LabState`] is the result of applying the journal's events in order. A program that has a state
//! needs only the events after it, not the earlier ones. The page, the wait conditions of a
//! scenario and the checks use it. A [`ServerFrame`] carries a state or events to the browser, and
//! a [`ClientFrame`] carries the browser's commands to the lab.
//!
//! [`Past`] keeps the states of earlier moments.
//!
//! Everything here is data and pure functions over it: no socket, file, clock or random source,
//! and it builds for wasm.

mod lab_state;
mod past;
mod socket;

pub use lab_state::{
    ActiveFault, Applied, Configuration, LabState, LinkState, MemberState, Standing, backups,
    drill::DrillState, lesson::LessonState, recovery, story, tape, terminal,
};
pub use past::{Landmark, LandmarkKind, MAX_PAST_BYTES, Past};
pub use socket::{BranchSummary, ClientFrame, FrameError, LAB_PROTOCOL_VERSION, Pace, ServerFrame};
