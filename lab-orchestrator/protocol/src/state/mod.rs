//! The state of a lab, computed from its events, and the websocket frames that contain it.
//!
//! [`LabState`] is the result of applying the journal's events in order. A program that has a state
//! needs only the events after it, not the earlier ones. The page, the wait conditions of a
//! scenario and the checks use it. A [`ServerFrame`] carries a state or events to the browser, and
//! a [`ClientFrame`] carries the browser's commands to the lab.
//!
//! [`Past`] keeps the states of earlier moments. [`write_run`] saves them as a file, and
//! [`RunReader`] reads such a file or a journal.
//!
//! Old run files must stay readable.

mod class;
mod lab_state;
mod past;
pub mod puzzle;
mod run_file;
mod socket;
mod step;
mod tolerance;

pub use class::{
    ClassRequest, ClassSummary, LessonPlace, QuestionVotes, TrackQuestion, TrackVotes,
};
pub use lab_state::{
    ActiveFault, Applied, Configuration, LabState, LinkState, MemberState, Standing, backups,
    disk_origin::DiskOrigin,
    drill::DrillState,
    fates,
    lesson::LessonState,
    programs::{NewestCalls, ProgramState},
    quorum, recovery, story, subjects, tape, terminal, write_flow,
};
pub use past::{Landmark, LandmarkKind, MAX_PAST_BYTES, Past};
pub use run_file::{MAX_RUN_BYTES, OpenedRun, RunFileError, RunHead, RunReader, write_run};
pub use socket::{
    BranchSummary, ClientFrame, FrameError, LAB_PROTOCOL_VERSION, Pace, ScenarioSummary,
    ServerFrame,
};
pub use step::StepStart;
pub use tolerance::tolerated_failures;
