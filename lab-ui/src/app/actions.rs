//! Performs the user's actions.

use lab_protocol::{Command, Link, LinkCondition};
use lab_state::{
    ClientFrame,
    terminal::{LineResult, TerminalLine},
};

use super::runs::{self, AfterAddress};
use super::{App, Typing, button_selector};
use crate::feed::page_millis;
use crate::view::{Action, MemberAction, elements::focus};

impl App {
    /// Types the next line after the previous one has succeeded. After a failure, drops all further
    /// lines, and opens the terminal with the reason. Returns whether it has done that.
    pub(super) fn type_next_line(&mut self) -> bool {
        let mut has_failed = false;
        if let Some((before, line)) = &self.typing.running {
            let lines = self.summary.terminal.iter().rev();
            let is_running = |typed: &&TerminalLine| typed.line == *line;
            let Some(typed) = lines.take_while(|typed| typed.id.0 > *before).find(is_running)
            else {
                return false;
            };
            match &typed.result {
                None => return false,
                Some(LineResult::Done) => {}
                Some(LineResult::Said(said)) if said.code == 0 => {}
                Some(LineResult::Said(_) | LineResult::Refused(_)) => has_failed = true,
            }
            self.typing.running = None;
        }
        if has_failed {
            self.typing.lines.clear();
            self.terminal = true;
        }
        if let Some(line) = self.typing.lines.pop() {
            let before = self.summary.terminal.last().map_or(0, |line| line.id.0);
            self.typing.running = Some((before, line.clone()));
            self.act(Action::SendCommand(Command::Type { line }));
        }
        has_failed
    }

    /// Lets a button type lines. The terminal's own field sends one line at once.
    fn type_lines(&mut self, mut lines: Vec<String>) {
        if let ([line], true) = (lines.as_slice(), self.terminal) {
            self.act(Action::SendCommand(Command::Type { line: line.clone() }));
        } else if self.disabled_reason().is_none() {
            self.end_own_replay();
            lines.reverse();
            self.typing = Typing { lines, running: None };
            self.type_next_line();
        }
    }

    /// Makes a move of the picture, if it is still possible.
    fn make_move(&mut self, id: &str) {
        let offer = self.summary.offers.iter().find(|offer| offer.named.id == id);
        for command in offer.map(|offer| offer.commands.clone()).unwrap_or_default() {
            match command {
                Command::Type { line } => self.type_lines(vec![line]),
                command => _ = self.act(Action::SendCommand(command)),
            }
        }
    }

    /// Returns to now if the picture replays the user's last fault, because the user acts again.
    fn end_own_replay(&mut self) {
        if self.store.borrow().replays_own_fault() {
            self.show_now();
            self.tick();
        }
    }

    /// Performs an action; returns whether the page must be rendered again.
    pub(super) fn act(&mut self, action: Action) -> bool {
        if self.store.borrow().branching && action.changes_time() {
            return false;
        }
        match action {
            Action::SendCommand(command) => {
                let was_replaying = self.summary.replay.is_some();
                self.end_own_replay();
                let disabled_reason = match command {
                    Command::Predict { .. } => self.connection_problem(),
                    _ => self.disabled_reason(),
                };
                if let (None, Some(feed)) = (disabled_reason, &self.feed) {
                    feed.send_command(command);
                }
                was_replaying
            }
            Action::Select(no) => {
                self.selected = Some(no);
                true
            }
            Action::Move(id) => {
                self.make_move(&id);
                true
            }
            Action::OpenPlace(place) => {
                self.selected = place.parse().ok().or(self.selected);
                self.end_own_replay();
                true
            }
            Action::Replay(episode) => {
                self.replay(episode);
                self.tick()
            }
            Action::ControlReplay(control) => {
                self.store.borrow_mut().control_replay(control, page_millis());
                self.tick()
            }
            Action::ShowControls(open) => {
                self.controls = open;
                true
            }
            Action::Toggle(link) => {
                let command = self.toggle(link);
                self.act(Action::SendCommand(command))
            }
            Action::EditPartition(open) => {
                // The focus also scrolls the editor into view.
                self.next_focus = Some(if open {
                    "#split".to_owned()
                } else {
                    button_selector(MemberAction::Partition)
                });
                self.editing_partition = open;
                self.controls |= open;
                true
            }
            Action::Show(group) => {
                self.group = group;
                true
            }
            Action::ApplySettings => {
                self.follow_preferences();
                true
            }
            Action::GoOn if self.summary.is_viewer => false,
            Action::GoOn => {
                self.store.borrow_mut().continue_tour(page_millis());
                self.tick()
            }
            Action::SkipMoments => {
                self.store.borrow_mut().skip_tour();
                self.tick()
            }
            Action::Class(request) => {
                self.feed.iter().for_each(|feed| feed.send(&ClientFrame::Class(request.clone())));
                false
            }
            Action::ToggleDrawer => {
                self.drawer = !self.drawer;
                true
            }
            Action::ShowMoment { at_micros, near_micros } => {
                self.show_moment(at_micros, near_micros);
                self.tick()
            }
            Action::ShowNow => {
                self.show_now();
                self.tick()
            }
            Action::ShowLandmark { next } => {
                self.show_landmark(next);
                self.tick()
            }
            Action::SetPace(pace) => {
                self.change_time(&ClientFrame::Pace(pace));
                true
            }
            Action::StepTime => {
                self.change_time(&ClientFrame::Step);
                true
            }
            Action::Branch => {
                self.branch();
                self.tick()
            }
            Action::ChangeBranch(frame) => {
                self.change_time(&frame);
                true
            }
            Action::ShowShare(open) => self.show_share(open),
            Action::CloseNotice => {
                self.store.borrow_mut().set_notice(String::new());
                false
            }
            Action::SaveFile => {
                self.request_address(AfterAddress::Save);
                false
            }
            Action::SetTwin(twin) => {
                self.request_address(AfterAddress::SetTwin(twin));
                false
            }
            Action::CloseFile => {
                runs::start_again("lab");
                false
            }
            Action::ShowKeys(open) => {
                self.sharing = false;
                self.keys = open;
                true
            }
            Action::Type(lines) => {
                self.type_lines(lines);
                true
            }
            Action::ShowTerminal(open) => {
                self.terminal = open;
                // A terminal that is not open yet takes the focus when it appears.
                focus(if open { "#terminal-input" } else { "#open-terminal" });
                true
            }
            Action::ShowRecovery(shown) => {
                self.recovering = Some(shown);
                true
            }
            Action::FollowKey(key) => {
                let mut store = self.store.borrow_mut();
                store.followed_key = key;
                store.version += 1;
                true
            }
            Action::TapeSpan(seconds) => {
                self.set_tape_span(seconds);
                true
            }
        }
    }

    /// Returns the command that cuts the link if it is open, and heals it otherwise.
    fn toggle(&self, link: Link) -> Command {
        let known = self.summary.links.iter().find(|known| known.link == link);
        match known.map_or(LinkCondition::Open, |known| known.condition) {
            LinkCondition::Open => Command::SetLink { link, condition: LinkCondition::Cut },
            _ => Command::SetLink { link, condition: LinkCondition::Open },
        }
    }
}
