//! The page's text and controls.
//!
//! Each panel is a Yew component. It renders its properties, and is rendered again only when they
//! change. It emits an [`Action`] when the user does something. Its only own state is the user's
//! unfinished input.

pub mod backups;
mod board;
pub mod branches;
pub mod break_panel;
pub mod by_hand;
pub mod class;
pub mod class_track;
pub mod clients;
pub mod course;
pub mod delay;
pub mod drill;
pub(crate) mod elements;
pub mod faults;
pub mod hero;
pub mod home;
pub mod inside;
pub mod keys;
pub mod legend;
pub mod lesson;
pub mod links;
pub mod marks;
pub mod menu;
pub mod now;
mod picture;
mod play;
pub mod puzzle;
pub mod recording;
mod recovery;
pub mod right;
pub mod rules;
pub mod scenario;
pub mod share;
pub mod slow_motion;
pub mod stage;
pub mod states;
pub mod step;
pub mod tape_bar;
pub mod tape_canvas;
pub mod terminal;
#[cfg(test)]
mod tests;
pub mod top;
pub mod twins;

use lab_protocol::state::{ClassRequest, ClientFrame, Pace, Standing};
use lab_protocol::{Command, Link, MemberNo};
use node_protocol::Role;

use crate::model::ReplayControl;
use crate::model::slow_motion::episodes::Episode;
use crate::model::summary::{Condition, MemberSummary};

/// An action of the user.
#[derive(Clone, Debug, PartialEq)]
pub enum Action {
    /// Send a command to the lab.
    SendCommand(Command),
    /// Select a member.
    Select(MemberNo),
    /// Make the move of the picture that has this id.
    Move(String),
    /// The menu of this place in the picture has opened.
    OpenPlace(String),
    /// Show the log or the messages of this place in the picture, or close them.
    LookInside(Option<String>),
    /// Show an episode in slow motion.
    Replay(Episode),
    /// Control the slow motion.
    ControlReplay(ReplayControl),
    /// Open or close the drawer with all controls.
    ShowControls(bool),
    /// Cut this link if it is open, else heal it.
    Toggle(Link),
    /// Open or close the editor of partitions.
    EditPartition(bool),
    /// Show this group of buttons.
    Show(ActionGroup),
    /// Apply the theme and the text size, which the user has changed.
    ApplySettings,
    /// Play a lesson from the shown moment to its next decisive moment.
    GoOn,
    /// Leave out the remaining moments of a lesson.
    SkipMoments,
    /// Send a message about the class.
    Class(ClassRequest),
    /// Open or close the drawer with the details.
    ToggleDrawer,
    /// Show the lab as it was at a moment.
    ShowMoment {
        /// The moment, microseconds of the run.
        at_micros: u64,
        /// An election, fault or lost write that is at most this far away is shown instead.
        near_micros: u64,
    },
    /// Show the present state and follow it.
    ShowNow,
    /// Show the next or the previous election, fault or lost write.
    ShowLandmark {
        /// `true` for the next one, `false` for the previous one.
        next: bool,
    },
    /// Set the speed of the simulated lab's time.
    SetPace(Pace),
    /// Let the simulated lab's time go to the next event.
    StepTime,
    /// Let the simulated lab return to the shown moment and go on from there.
    Branch,
    /// Send a frame that switches to another branch, or edits the current one.
    ChangeBranch(ClientFrame),
    /// Open or close the panel that shares the run.
    ShowShare(bool),
    /// Save the run as a file.
    SaveFile,
    /// Leave the shown file, and show the lab.
    CloseFile,
    /// Repeat the run with a twin that has this `SETTING:VALUE`; without a twin if it is empty.
    SetTwin(&'static str),
    /// Close the notice above the picture.
    CloseNotice,
    /// Open or close the list of keys.
    ShowKeys(bool),
    /// Set the length of the tape, seconds.
    TapeSpan(u64),
    /// Show the value of this key at each member; an empty text shows the logs again.
    FollowKey(String),
    /// Type this text into the terminal.
    Type(String),
    /// Open or close the terminal.
    ShowTerminal(bool),
    /// Show the picture of a restore, or the cluster.
    ShowRecovery(bool),
}

impl Action {
    /// Returns whether the action changes the shown moment, or the time of a simulated lab. Such an
    /// action must wait while the lab returns to an earlier moment.
    pub fn changes_time(&self) -> bool {
        matches!(
            self,
            Self::ShowMoment { .. }
                | Self::ShowNow
                | Self::Replay(_)
                | Self::GoOn
                | Self::SkipMoments
                | Self::ShowLandmark { .. }
                | Self::SetPace(_)
                | Self::StepTime
                | Self::Branch
                | Self::ChangeBranch(_)
                | Self::SaveFile
                | Self::SetTwin(_)
        )
    }
}

/// Returns a reason as a sentence.
fn as_sentence(text: &str) -> String {
    let mut letters = text.chars();
    let first = letters.next().map(|first| first.to_ascii_uppercase().to_string());
    let first = first.unwrap_or_default();
    format!("{first}{}.", letters.as_str())
}

/// The two groups of buttons.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ActionGroup {
    /// Break something.
    #[default]
    Break,
    /// Change the members.
    Members,
}

/// Actions on a member, in the order of the buttons.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MemberAction {
    /// Kill the process (SIGKILL).
    Crash,
    /// Pause the process (SIGSTOP), or resume a paused one (SIGCONT).
    Pause,
    /// Start the process again.
    Restart,
    /// Cut all links of the member.
    Isolate,
    /// Open the editor of partitions.
    Partition,
    /// Delete the data directory.
    Wipe,
    /// Let the process shut down cleanly (SIGTERM).
    Stop,
    /// Add a member without a vote.
    AddLearner,
    /// Add a member with a vote.
    AddMember,
    /// Give a learner a vote.
    Promote,
    /// Transfer the leadership to the member.
    Transfer,
    /// Remove the member from the cluster.
    Remove,
}

impl MemberAction {
    /// Returns all actions.
    pub fn all() -> impl Iterator<Item = Self> {
        [ActionGroup::Break, ActionGroup::Members].into_iter().flat_map(Self::of).copied()
    }

    /// Returns the actions of a group.
    pub fn of(group: ActionGroup) -> &'static [Self] {
        match group {
            ActionGroup::Break => &[
                Self::Crash,
                Self::Pause,
                Self::Restart,
                Self::Isolate,
                Self::Partition,
                Self::Wipe,
                Self::Stop,
            ],
            ActionGroup::Members => {
                &[Self::AddLearner, Self::AddMember, Self::Promote, Self::Transfer, Self::Remove]
            }
        }
    }

    /// Returns the action's group.
    pub fn group(self) -> ActionGroup {
        if Self::of(ActionGroup::Break).contains(&self) {
            ActionGroup::Break
        } else {
            ActionGroup::Members
        }
    }

    /// Returns whether the action needs a confirmation.
    pub fn needs_confirmation(self) -> bool {
        matches!(self, Self::Wipe | Self::Remove)
    }

    /// Returns the action's key on the keyboard.
    pub fn key(self) -> &'static str {
        match self {
            Self::Crash => "C",
            Self::Pause => "P",
            Self::Restart => "R",
            Self::Isolate => "I",
            Self::Partition => "S",
            Self::Wipe => "W",
            Self::Stop => "O",
            Self::AddLearner => "L",
            Self::AddMember => "A",
            Self::Promote => "V",
            Self::Transfer => "T",
            Self::Remove => "X",
        }
    }

    /// Returns the text of the action's button.
    pub fn name(self, member: Option<&MemberSummary>) -> &'static str {
        let paused = member.is_some_and(|member| member.condition == Condition::Paused);
        match self {
            Self::Crash => "Crash",
            Self::Pause if paused => "Resume",
            Self::Pause => "Pause",
            Self::Restart => "Restart",
            Self::Isolate => "Isolate",
            Self::Partition => "Partition",
            Self::Wipe => "Wipe disk",
            Self::Stop => "Stop in order",
            Self::AddLearner => "Add learner",
            Self::AddMember => "Add voter",
            Self::Promote => "Promote",
            Self::Transfer => "Make leader",
            Self::Remove => "Remove",
        }
    }

    /// Returns the action's command, or why the action is disabled. `Partition` has no command,
    /// because it opens the editor of partitions.
    pub fn command(self, member: Option<&MemberSummary>) -> Result<Option<Command>, &'static str> {
        match self {
            Self::Partition => return Ok(None),
            Self::AddLearner => return Ok(Some(Command::AddMember { learner: true })),
            Self::AddMember => return Ok(Some(Command::AddMember { learner: false })),
            _ => {}
        }
        let Some(member) = member else { return Err("no member is selected") };
        let no = member.no;
        let leads = member.role.is_some_and(|(role, _)| role == Role::Leader);
        let command = match (self, member.condition) {
            (Self::Wipe, Condition::Down { wiped: false }) => Command::Wipe { member: no },
            _ if member.standing == Standing::Removed => return Err("it was removed, for ever"),
            (Self::Remove, _) => Command::RemoveMember { member: no },
            (Self::Promote, _) => match member.standing {
                Standing::Learner => Command::PromoteMember { member: no },
                Standing::Unknown => return Err("it is not in the cluster yet"),
                Standing::Voter | Standing::Removed => return Err("it has a vote"),
                Standing::Elsewhere => return Err("it belongs to another cluster"),
            },
            (Self::Transfer, Condition::Up) => match (member.standing, leads) {
                (Standing::Learner, _) => return Err("a learner cannot lead"),
                (_, true) => return Err("it leads"),
                (_, false) => Command::TransferLeadership { to: no },
            },
            (Self::Transfer, Condition::Paused) => return Err("it is paused"),
            (Self::Transfer, Condition::Down { .. }) => return Err("it is down"),
            (_, Condition::Planned) => return Err("it has not started yet"),
            (Self::Crash, Condition::Up | Condition::Paused) => Command::Crash { member: no },
            (Self::Stop, Condition::Up | Condition::Paused) => Command::Stop { member: no },
            (Self::Crash | Self::Stop, Condition::Down { .. }) => return Err("it is down already"),
            (Self::Pause, Condition::Up) => Command::Pause { member: no },
            (Self::Pause, Condition::Paused) => Command::Resume { member: no },
            (Self::Pause, Condition::Down { .. }) => return Err("it is down"),
            (Self::Restart, Condition::Down { .. }) => Command::Restart { member: no },
            (Self::Restart, Condition::Up | Condition::Paused) => return Err("it runs"),
            (Self::Isolate, _) if member.isolated => return Err("it is cut off already"),
            (Self::Isolate, _) => Command::Isolate { member: no },
            (Self::Wipe, Condition::Down { .. }) => return Err("its disk is empty"),
            (Self::Wipe, Condition::Up | Condition::Paused) => {
                return Err("crash it first");
            }
            // Handled above.
            (Self::Partition | Self::AddLearner | Self::AddMember, _) => return Ok(None),
        };
        Ok(Some(command))
    }
}
