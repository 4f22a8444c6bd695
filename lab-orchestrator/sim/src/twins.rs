//! The twin of a simulated lab: a second cluster that differs in one setting.
//!
//! The twin has the same seed, unless `seed` is the setting that differs. It gets each command at
//! the same simulated time. It has no effect on the first cluster, whose events are the same with
//! and without a twin.

use lab_protocol::state::ServerFrame;
use lab_protocol::{Command, Event, Numbered};

use crate::launch::Launch;
use crate::scripted::ScriptedLab;

/// The second cluster.
pub(crate) struct TwinLab {
    lab: ScriptedLab,
    /// Name and value of the setting that differs, for the first cluster and for the twin.
    names: [String; 2],
    /// Number of the first cluster's commands that are handled.
    followed: usize,
}

impl TwinLab {
    /// Starts the twin that an address names with `twin=SETTING:VALUE`, if it names one.
    ///
    /// # Errors
    /// The setting or the value is not valid, or both clusters would be equal.
    pub(crate) fn start(first: &Launch) -> Result<Option<Self>, String> {
        let Some(text) = first.other.get("twin") else { return Ok(None) };
        let text = text.to_ascii_lowercase().replace("%3a", ":").replace('_', "-");
        let (name, value) = text.split_once([':', '=']).ok_or_else(|| {
            format!("`twin` needs a setting and a value, such as `pre-vote:off`, not `{text}`")
        })?;
        let mut second = first.clone();
        second.settings.set(name, value)?;
        let names = [first, &second].map(|launch| launch.settings.describe(name));
        if names[0] == names[1] {
            return Err(format!("the first cluster has `{}` too; choose another value", names[0]));
        }
        Ok(Some(Self { lab: ScriptedLab::start(&second)?, names, followed: 0 }))
    }

    /// Runs to the time of the first cluster, with its commands. Returns the new events.
    pub(crate) fn follow(&mut self, first: &ScriptedLab) -> Vec<Numbered> {
        for timed in &first.submitted()[self.followed..] {
            // Skip commands for a held message: in the twin, its number belongs to another message.
            if !matches!(timed.command, Command::Held { .. }) {
                self.lab.run_until(timed.at_micros, &[]);
                self.lab.submit(timed.command.clone());
            }
        }
        self.followed = first.submitted().len();
        self.lab.run_until(first.now_micros(), &[]);
        self.lab.take_events()
    }

    /// Returns the frame with the whole state.
    pub(crate) fn state_frame(&self) -> ServerFrame {
        let state = Box::new(self.lab.state().clone());
        ServerFrame::TwinState { names: self.names.clone(), state }
    }
}

/// Returns the frames for new events of the twin. A refused command gets a notice, because the two
/// clusters may now have different faults.
pub(crate) fn event_frames(events: Vec<Numbered>) -> impl Iterator<Item = ServerFrame> {
    let notice = events.iter().find_map(|numbered| match &numbered.event {
        Event::Refused { why, .. } => {
            Some(ServerFrame::Notice { text: format!("The twin has refused a command: {why}.") })
        }
        _ => None,
    });
    (!events.is_empty()).then_some(ServerFrame::TwinEvents { events }).into_iter().chain(notice)
}
