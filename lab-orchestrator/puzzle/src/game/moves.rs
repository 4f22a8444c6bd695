//! The moves: when each is possible, its commands, and its words.

use lab_protocol::state::puzzle::NamedMove;
use lab_protocol::{Command, Fault, HeldOrder, Link, LinkCondition, MemberNo, Message};
use lab_scenario::{Move, MoveKind as Kind};

use super::Game;

/// Returns the first and the last member of a move; m1 for a move without members.
pub(super) fn ends(one: &Move) -> [MemberNo; 2] {
    [one.members.first(), one.members.last()].map(|it| it.copied().unwrap_or(MemberNo(1)))
}

impl Game {
    /// The moves that the player can make now.
    pub fn offers(&self) -> Vec<Move> {
        let mut all = Vec::new();
        for (kind, _) in Kind::ALL {
            for (&a, &b) in
                self.members.iter().flat_map(|a| self.members.iter().map(move |b| (a, b)))
            {
                if kind.members() < 2 || a < b || kind.is_on_message() {
                    all.push(Move { kind, members: [a, b][..kind.members()].to_vec() });
                }
            }
        }
        all.dedup();
        all.retain(|one| self.puzzle.offers(one) && self.is_possible(one));
        all
    }

    pub(super) fn is_possible(&self, one: &Move) -> bool {
        let [member, other] = ends(one);
        let (driver, link) = (self.driver(member), self.condition(member, other));
        let is_stuck = self.has_fault(Fault::StuckSync { member });
        let is_cut = |peer| self.condition(member, peer) == LinkCondition::Cut;
        match one.kind {
            Kind::Timeout if self.shows_timers() => self.ends_first(member),
            // The election timer of a member stands still while it waits for its disk.
            Kind::Timeout => {
                driver.is_some_and(|it| !it.is_leader() && it.last() == it.persisted())
            }
            Kind::Write | Kind::Read | Kind::Lock | Kind::Crash | Kind::Power => driver.is_some(),
            Kind::Destroy => !self.destroyed.contains(&member),
            Kind::Restart => driver.is_none() && !self.destroyed.contains(&member),
            Kind::Isolate => !self.peers(member).into_iter().all(is_cut),
            Kind::Rejoin => self.peers(member).into_iter().any(is_cut),
            Kind::Stick => driver.is_some() && !is_stuck,
            Kind::Unstick => driver.is_some() && is_stuck,
            Kind::Freeze => driver.is_some() && !self.frozen.contains(&member),
            Kind::Remove => self
                .lab
                .state()
                .leader()
                .is_some_and(|leader| leader != member && self.voters(leader).contains(&member)),
            Kind::Cut => link != LinkCondition::Cut,
            Kind::Heal => link != LinkCondition::Open,
            Kind::Hold => link != LinkCondition::Held,
            Kind::Delay => !matches!(link, LinkCondition::Delayed { .. }),
            Kind::Deliver | Kind::Drop => self.waiting(member, other).next().is_some(),
            Kind::Wait => true,
        }
    }

    pub(super) fn perform(&mut self, one: &Move) {
        let [member, other] = ends(one);
        match one.kind {
            Kind::Timeout if self.shows_timers() => self.run_out(member),
            Kind::Timeout => self.submit(&Command::Campaign { member }),
            Kind::Write => self.write(member),
            Kind::Read => self.read(member),
            Kind::Lock => self.lock(member),
            Kind::Crash => self.submit(&Command::Crash { member }),
            Kind::Power => self.submit(&Command::LosePower { member }),
            Kind::Destroy => {
                if self.driver(member).is_some() {
                    self.submit(&Command::Crash { member });
                }
                self.submit(&Command::Wipe { member });
                self.stored_logs.remove(&member);
                self.destroyed.insert(member);
            }
            Kind::Restart => {
                self.set_fault(Fault::StuckSync { member }, false);
                self.submit(&Command::Restart { member });
            }
            Kind::Isolate => self.submit(&Command::Isolate { member }),
            Kind::Rejoin => {
                for peer in self.peers(member) {
                    if self.condition(member, peer) == LinkCondition::Cut {
                        self.set_link(member, peer, LinkCondition::Open);
                    }
                }
            }
            Kind::Stick | Kind::Unstick => {
                self.set_fault(Fault::StuckSync { member }, one.kind == Kind::Stick)
            }
            Kind::Freeze => _ = self.frozen.insert(member),
            Kind::Remove => self.submit(&Command::RemoveMember { member }),
            Kind::Cut => self.set_link(member, other, LinkCondition::Cut),
            Kind::Heal => self.set_link(member, other, LinkCondition::Open),
            Kind::Hold => self.set_link(member, other, LinkCondition::Held),
            Kind::Delay => self.set_link(
                member,
                other,
                LinkCondition::Delayed { millis: self.delay_millis, jitter_millis: 0 },
            ),
            Kind::Deliver | Kind::Drop => {
                let number = self.waiting(member, other).next().expect("it is possible").number;
                let order =
                    if one.kind == Kind::Drop { HeldOrder::Drop } else { HeldOrder::Release };
                self.submit(&Command::Held { number, order });
            }
            Kind::Wait if self.shows_timers() => self.wait_for_heartbeats(),
            Kind::Wait => self.wait(self.wait_millis),
        }
    }

    /// Describes a move before it is made.
    pub(crate) fn name(&self, one: &Move) -> NamedMove {
        let [a, b] = ends(one);
        let text = match one.kind {
            Kind::Timeout => format!("Let the timer of {a} run out"),
            Kind::Write => format!("Write x={} through {a}", self.next_value()),
            Kind::Read => format!("Read x through {a}"),
            Kind::Lock => format!("Ask {a} for the lock"),
            Kind::Crash => format!("Crash {a}"),
            Kind::Power => format!("Cut the power of {a}"),
            Kind::Destroy => format!("Destroy {a} and its disk"),
            Kind::Restart => format!("Restart {a}"),
            Kind::Isolate => format!("Cut all links of {a}"),
            Kind::Rejoin => format!("Heal all links of {a}"),
            Kind::Stick => format!("Make the disk of {a} hang"),
            Kind::Unstick => format!("Repair the disk of {a}"),
            Kind::Freeze => format!("Stop the clock of {a}"),
            Kind::Remove => format!("Remove {a} from the cluster"),
            Kind::Cut => format!("Cut the link {a}–{b}"),
            Kind::Heal if self.condition(a, b) == LinkCondition::Held => {
                format!("Let all messages pass on {a}–{b}")
            }
            Kind::Heal => format!("Heal the link {a}–{b}"),
            Kind::Hold => format!("Hold the messages on {a}–{b}"),
            Kind::Delay => format!("Delay {a}–{b} by {} s", self.delay_millis.div_ceil(1_000)),
            Kind::Deliver => format!("Deliver the message from {a} to {b}"),
            Kind::Drop => format!("Drop the message from {a} to {b}"),
            Kind::Wait if self.shows_timers() => "Let time pass".to_owned(),
            Kind::Wait => format!("Let {} seconds pass", self.wait_millis.div_ceil(1_000)),
        };
        let words = one.to_string();
        let place = words.split(' ').nth(1).unwrap_or_default().to_owned();
        NamedMove {
            id: words.replace([' ', '>'], "-"),
            place,
            text,
            is_timeout: one.kind == Kind::Timeout,
        }
    }

    pub(super) fn peers(&self, member: MemberNo) -> Vec<MemberNo> {
        self.members.iter().copied().filter(|peer| *peer != member).collect()
    }

    pub(super) fn condition(&self, from: MemberNo, to: MemberNo) -> LinkCondition {
        self.lab
            .state()
            .links
            .get(&Link { from, to })
            .map(|link| link.condition)
            .unwrap_or_default()
    }

    /// The held messages in one direction, oldest first.
    pub(super) fn waiting(&self, from: MemberNo, to: MemberNo) -> impl Iterator<Item = &Message> {
        self.lab.state().held.values().filter(move |held| held.link == Link { from, to })
    }

    fn set_link(&mut self, a: MemberNo, b: MemberNo, condition: LinkCondition) {
        for link in [Link { from: a, to: b }, Link { from: b, to: a }] {
            self.submit(&Command::SetLink { link, condition });
        }
    }
}
