//! Performs the user's actions.

use std::rc::Rc;

use lab_protocol::state::{ClientFrame, terminal::LineResult};
use lab_protocol::{Command, Link, LinkCondition};

use super::runs::{self, AfterAddress};
use super::{App, button_selector};
use crate::feed::page_millis;
use crate::model::{ReplayControl, inside::Inside};
use crate::view::{Action, MemberAction, elements::focus};

impl App {
    /// Opens the terminal with the reason if a line of the user has failed. Returns whether it has.
    pub(super) fn show_failed_line(&mut self) -> bool {
        let Some(after) = self.lines_watched_after else { return false };
        let mut lines = self.summary.terminal.iter().filter(|line| line.id.0 > after);
        let has_failed = lines.any(|line| match &line.result {
            Some(LineResult::Said(said)) => said.code != 0,
            Some(LineResult::Refused(_) | LineResult::Exited(..)) => true,
            Some(LineResult::Done) | None => false,
        });
        if has_failed {
            self.lines_watched_after = None;
            self.terminal = true;
        }
        has_failed
    }

    /// Keeps the panel that looks inside up to date. Returns whether it has changed.
    pub(super) fn follow_inside(&mut self) -> bool {
        let Some(shown) = self.inside.take() else { return false };
        let now = shown.updated(&self.store.borrow()).filter(|_| !self.summary.is_fogged());
        let has_changed = now.as_ref() != Some(&*shown);
        self.inside = if has_changed { now.map(Rc::new) } else { Some(shown) };
        has_changed
    }

    /// Makes a move of the picture, if it is still possible.
    fn make_move(&mut self, id: &str) {
        let offer = self.summary.offers.iter().find(|offer| offer.named.id == id);
        for command in offer.map(|offer| offer.commands.clone()).unwrap_or_default() {
            self.act(Action::SendCommand(command));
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
                if matches!(command, Command::Type { .. } | Command::Restore { .. }) {
                    let newest = self.summary.terminal.last();
                    self.lines_watched_after = Some(newest.map_or(0, |line| line.id.0));
                }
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
                // A message has no move in slow motion: the user wants to read it.
                if place.contains('>') {
                    self.act(Action::ControlReplay(ReplayControl::Play(false)));
                } else {
                    self.end_own_replay();
                }
                self.act(Action::LookInside(Some(place)))
            }
            Action::LookInside(place) => {
                let inside = place.and_then(|place| Inside::of(&self.store.borrow(), &place));
                self.opens_inside = inside.is_some();
                self.inside = inside.map(Rc::new);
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
                // The panel would push the controls out of view.
                self.inside.take_if(|_| open);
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
            Action::Type(line) => self.act(Action::SendCommand(Command::Type { line })),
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
