//! The story's lines about processes that start, are paused or end.

use node_protocol::Term;

use super::wording::{active_or_passive, format_duration, join_names, process_text, source_name};
use super::{Kind, Story, Tone, backups};
use crate::state::{LabState, Standing};
use crate::{Command, Ended, MemberNo, Process};

impl Story {
    /// Adds the line for a process that started, was paused or ended.
    pub(super) fn process(
        &mut self,
        state: &LabState,
        member: MemberNo,
        process: &Process,
        at_micros: u64,
    ) {
        let Some(before) = state.members.get(&member) else { return };
        let led = before.status.as_ref().filter(|_| state.leader() == Some(member));
        let led_term = led.map(|status| status.term);
        if !matches!(process, Process::Up { .. }) {
            self.leadership.ended(member, at_micros);
        }
        match process {
            Process::Planned => {}
            Process::Up { pid } => match &before.process {
                Process::Planned => {
                    self.combine(Kind::Started, Some(member), at_micros, Tone::Seen, |merge| {
                        match merge.members.len() {
                            1 => format!("{member} starts{}.", process_text(*pid, ": ", "")),
                            _ => format!("{} start.", join_names(merge.members.iter().copied())),
                        }
                    });
                }
                Process::Paused { .. } => {
                    self.leadership.resumed(member, before.status.as_ref());
                    let source = self.source(
                        |command| matches!(command, Command::Resume { member: m } if *m == member),
                    );
                    let text = match source {
                        Some((_, by)) => format!("{} resumed {member}.", source_name(by)),
                        None => format!("{member} continues."),
                    };
                    let since = at_micros.saturating_sub(before.process_since_micros);
                    let text = format!("{text} It was paused for {}.", format_duration(since));
                    self.add_line(at_micros, Tone::Asked, text);
                }
                Process::Down { wiped, .. } => {
                    let source = self.source(
                        |command| matches!(command, Command::Restart { member: m } if *m == member),
                    );
                    let text = match source {
                        Some((_, by)) => format!("{} restarted {member}: ", source_name(by)),
                        None => format!("{member} starts again: "),
                    };
                    let is_typed = self.source(|command| matches!(command, Command::Type { .. }));
                    let disk = match *wiped || before.has_lost_disk {
                        // A typed line can name another directory, as after a restore.
                        true if is_typed.is_some() => "without its old disk.",
                        true => "an empty disk.",
                        false => "it reads its log from disk.",
                    };
                    let process = process_text(*pid, "", ", ");
                    self.add_line(at_micros, Tone::Asked, format!("{text}{process}{disk}"));
                }
                Process::Up { .. } => {}
            },
            Process::Paused { .. } => {
                let source = self.source(
                    |command| matches!(command, Command::Pause { member: m } if *m == member),
                );
                let text = active_or_passive(
                    source,
                    |by| format!("{by} paused {member}"),
                    || format!("{member} is paused"),
                );
                let title = led_term.map(|term| format!(", the leader of term {term}"));
                let text = format!(
                    "{text}{}. Its connections stay open, but it does nothing.",
                    title.unwrap_or_default()
                );
                self.add_line(at_micros, Tone::Fault, text);
            }
            Process::Down { ended, asked, wiped } => {
                self.ballots.remove(&member);
                if let Process::Down { wiped: false, .. } = before.process
                    && *wiped
                {
                    let text = format!("The disk of {member} is wiped: all its data is gone.");
                    self.add_line(at_micros, Tone::Fault, text);
                    if backups::is_last_disk(state, member) {
                        let window = state.backups.loss_window(at_micros);
                        self.add_line(
                            at_micros,
                            Tone::Fault,
                            backups::loss_text(&window, &state.snapshots),
                        );
                    }
                    return;
                }
                if matches!(before.process, Process::Down { .. }) {
                    return;
                }
                if before.standing == Standing::Removed {
                    let text = match asked {
                        true => format!("{member}, which was removed, is stopped."),
                        false => format!("{member} learned that it was removed, and stops."),
                    };
                    self.add_line(at_micros, Tone::Seen, text);
                    return;
                }
                let text = self.end_line(member, ended, *asked, led_term);
                self.add_line(at_micros, Tone::Fault, text);
            }
        }
    }

    /// Returns the sentences for a process that ended. `led` is its term if it was the leader.
    fn end_line(&self, member: MemberNo, ended: &Ended, asked: bool, led: Option<Term>) -> String {
        let title = led.map(|term| format!(", the leader of term {term}")).unwrap_or_default();
        let after = match title.is_empty() {
            true => "",
            false => " Its heartbeats stop; writes wait for a new leader.",
        };
        match ended {
            Ended::Signal { number: 9 } if asked => {
                let source = self.source(
                    |command| matches!(command, Command::Crash { member: m } if *m == member),
                );
                let text = active_or_passive(
                    source,
                    |by| format!("{by} crashed {member}"),
                    || format!("{member} was crashed"),
                );
                format!("{text}{title}. It had no time to save anything.{after}")
            }
            Ended::Exit { .. } | Ended::Signal { .. } | Ended::Unseen if asked => {
                let source = self.source(
                    |command| matches!(command, Command::Stop { member: m } if *m == member),
                );
                let text = active_or_passive(
                    source,
                    |by| format!("{by} stopped {member}"),
                    || format!("{member} was stopped"),
                );
                format!("{text}{title}.{after}")
            }
            Ended::Exit { code } => {
                format!("{member}{title} ended by itself, code {code}.{after}")
            }
            Ended::Signal { number } => {
                format!("{member}{title} was ended by signal {number}.{after}")
            }
            Ended::NotStarted { why } => format!("{member} could not be started: {why}."),
            Ended::Unseen => format!("{member}{title} ended, and not by the lab.{after}"),
        }
    }
}
