//! The election timers, in a lesson that shows them.
//!
//! Each timer is read from its member's driver. No move sets one: all clocks advance together, tick
//! by tick, until a timer ends or heartbeats have come. So the seed decides which timer is first.

use lab_protocol::state::puzzle::Timer;
use lab_protocol::{LinkCondition, MemberNo};
use node_protocol::{Status, Term};

use super::{Game, Sign};

/// Ticks between two heartbeats of a leader.
pub(super) const HEARTBEAT_TICKS: u64 = 10;
/// Heartbeats in the move `wait`.
const HEARTBEATS: u32 = 2;

impl Game {
    pub(crate) fn shows_timers(&self) -> bool {
        self.signs.contains(&Sign::Timers)
    }

    /// The timer of a member; `None` if it leads or does not run, or if timers are not shown.
    pub(super) fn timer(&self, member: MemberNo) -> Option<Timer> {
        let driver = self.driver(member).filter(|it| self.shows_timers() && !it.is_leader())?;
        let mut status = Status::default_at(0);
        driver.fill_status(&mut status);
        let whole_ticks = status.election_timeout_ticks;
        let left_ticks = whole_ticks.saturating_sub(status.election_elapsed_ticks);
        Some(Timer {
            left_micros: u64::from(left_ticks) * self.tick_micros,
            whole_micros: u64::from(whole_ticks) * self.tick_micros,
        })
    }

    /// Whether a heartbeat of this term would fill the timer of a member.
    pub(super) fn awaits_heartbeat(&self, member: MemberNo, term: Term) -> bool {
        self.timer(member).is_some_and(|timer| timer.left_micros < timer.whole_micros)
            && self.driver(member).is_some_and(|driver| driver.state().term <= term)
    }

    /// Whether the timer of this member ends before all others, if time passes.
    pub(super) fn ends_first(&self, member: MemberNo) -> bool {
        self.micros_until_timeout(member).is_some_and(|own| {
            let others = self.peers(member).into_iter();
            others.filter_map(|peer| self.micros_until_timeout(peer)).all(|other| own < other)
        })
    }

    /// Lets time pass until the timer of this member ends. It gets a frame after half of this time,
    /// and one before its last tick.
    pub(super) fn run_out(&mut self, member: MemberNo) {
        let ticks = self.micros_until_timeout(member).unwrap_or(0) / self.tick_micros;
        for left in (1..=ticks).rev() {
            if left == ticks / 2 || left == 1 {
                self.record_timers();
            }
            self.tick();
        }
    }

    /// Lets time pass until heartbeats have filled the timers [`HEARTBEATS`] times, or for that long.
    pub(super) fn wait_for_heartbeats(&mut self) {
        for round in 0..HEARTBEATS {
            if round > 0 {
                self.record_timers();
            }
            for _ in 0..HEARTBEAT_TICKS {
                self.tick();
                let mut timers = self.members.iter().filter_map(|member| self.timer(*member));
                if timers.any(|timer| timer.left_micros == timer.whole_micros) {
                    break;
                }
            }
        }
    }

    /// The rest of a member's timer; `None` if it has none, or if heartbeats reach the member.
    fn micros_until_timeout(&self, member: MemberNo) -> Option<u64> {
        let term = self.driver(member)?.state().term;
        let sends_heartbeats = |peer: MemberNo| {
            self.driver(peer).is_some_and(|it| it.is_leader() && it.state().term >= term)
                && self.condition(peer, member) == LinkCondition::Open
        };
        let hears_leader = self.peers(member).into_iter().any(sends_heartbeats);
        self.timer(member).filter(|_| !hears_leader).map(|timer| timer.left_micros)
    }

    /// Advances all clocks by one tick, and lets the messages of this tick arrive.
    fn tick(&mut self) {
        if let Some(frames) = &mut self.frames {
            frames.has_ticked = true;
        }
        for member in self.members.clone() {
            self.lab.tick(member);
        }
        self.run_for(self.tick_micros);
    }
}
