//! Faults of an untidy world: members that are far apart, links with a queue, new addresses,
//! machines that are rolled back, and members that are down while the list of members changes.
//!
//! Most of them are added to a plan that has other faults already.

use rand::RngExt;
use rand::seq::{IndexedRandom as _, SliceRandom as _};
use rand_chacha::ChaCha8Rng;

use super::{Action, FIRST_MICROS, JOINERS, LAST_MICROS, MESSAGE_BYTES, Plan, Saved};

/// Round trips of members that are far apart, in microseconds.
const FAR_ROUND_TRIPS_MICROS: [u64; 6] = [30_000, 100_000, 300_000, 600_000, 1_000_000, 1_000_000];

impl Plan {
    /// Adds some of the untidy faults, and transfers of leadership beside them.
    pub(super) fn make_untidy(&mut self, random: &mut ChaCha8Rng) {
        let time = |random: &mut ChaCha8Rng| random.random_range(FIRST_MICROS..LAST_MICROS);
        for _ in 0..random.random_range(0..3) {
            let (at, member) = (time(random), random.random_range(0..self.members));
            self.actions.push((at, Action::MoveAddress(member)));
            if random.random_bool(0.5) {
                self.actions.extend([(at, Action::Crash(member)), (at, Action::Restart(member))]);
            }
        }
        if random.random_bool(0.3) {
            let at = time(random);
            self.actions.push((at, Action::NarrowLinks(random.random_range(2_000..20_000))));
            self.actions
                .push((at + random.random_range(500_000..3_000_000), Action::NarrowLinks(0)));
        }
        for _ in 0..*[0, 1, 1, 2, 4].choose(random).expect("there are some") {
            self.add_rollback(random);
        }
        for _ in 0..random.random_range(0..3) {
            self.actions
                .push((time(random), Action::MoveLeader(random.random_range(0..self.members))));
        }
        self.put_in_order();
    }

    /// Saves the machine of any member, and puts it back later.
    fn add_rollback(&mut self, random: &mut ChaCha8Rng) {
        let member = random.random_range(0..self.members + self.joiners);
        let at = random.random_range(FIRST_MICROS..LAST_MICROS * 3 / 4);
        let back_at = at + random.random_range(50_000..3_000_000);
        // A rollback without a mark waits until it is safe, which is known only while the voters
        // stay the same.
        let (saved, back) = if self.joiners == 0 && random.random_bool(0.6) {
            let saved = [Saved::Disk, Saved::Memory, Saved::MemoryBeforeRestart];
            (*saved.choose(random).expect("there are three"), Action::RollBack(member))
        } else if random.random_bool(0.3) {
            (Saved::Disk, Action::LoseLogEnd(member))
        } else {
            (Saved::Disk, Action::PutBack(member))
        };
        self.actions.push((at, Action::SaveMachine(member, saved)));
        if saved == Saved::Disk && random.random_bool(0.5) {
            // A machine without a clock of its own.
            self.actions.push((back_at, Action::ClockJump(member, -86_400_000)));
        }
        self.actions.push((back_at, back));
    }

    /// Crashes the members while their slow disks store the plan's first change of the member list.
    /// A plan without such a change stays as it is.
    pub(super) fn crash_during_first_change(&mut self, random: &mut ChaCha8Rng) {
        let is_change =
            |(_, action): &&(u64, Action)| matches!(action, Action::Add { .. } | Action::Remove(_));
        let Some(&(at, _)) = self.actions.iter().find(is_change) else { return };
        for member in 0..self.members {
            let crash_at = at + random.random_range(100_000..550_000);
            self.actions.extend([
                (at, Action::SlowDisk(member, 100_000)),
                (crash_at, Action::Crash(member)),
                (crash_at, Action::SlowDisk(member, 0)),
                (at + 900_000, Action::Restart(member)),
            ]);
        }
        self.put_in_order();
    }

    /// Removes the actions by which a member forgets something that it has stored.
    pub fn leave_rollbacks_out(&mut self) {
        self.actions.retain(|(_, action)| {
            !matches!(
                action,
                Action::SaveMachine(..)
                    | Action::RollBack(_)
                    | Action::PutBack(_)
                    | Action::PutBackCopy(_)
                    | Action::PutBackImage(_)
                    | Action::LoseLogEnd(_)
            )
        });
    }

    /// Draws a plan in which a bare majority works without the others. One of its members then
    /// forgets that, and changes sides. The others may have a paused leader from before.
    pub fn of_forgetful_member(random: &mut ChaCha8Rng, members: usize) -> Self {
        let mut order = Vec::from_iter(0..members);
        order.shuffle(random);
        let (forgetful, leader) = (order[0], order[random.random_range(0..members)]);
        let majority = &order[..=members / 2];
        let side = majority.iter().map(|member| 1 << member).sum::<u16>();
        let cut_at = random.random_range(1_500_000..2_500_000);
        let back_at = cut_at + random.random_range(1_500_000..3_000_000);
        let mut actions = vec![
            (FIRST_MICROS, Action::MoveLeader(leader)),
            (
                random.random_range(FIRST_MICROS..cut_at),
                Action::SaveMachine(forgetful, Saved::Disk),
            ),
            (cut_at, Action::Partition(side)),
            (back_at, Action::HealNetwork),
            (back_at, Action::Partition(side ^ (1 << forgetful))),
            (back_at, Action::PutBack(forgetful)),
            (back_at + random.random_range(500_000..3_000_000), Action::HealNetwork),
        ];
        if !majority.contains(&leader) {
            actions.extend([(cut_at, Action::Pause(leader)), (back_at, Action::Resume(leader))]);
        }
        let mut plan = Self::near(members, 0, 100, MESSAGE_BYTES, actions);
        plan.message_bytes = [0, 300, MESSAGE_BYTES][random.random_range(0..3)];
        plan.put_in_order();
        plan
    }

    /// Moves the members far apart. As the book advises, a heartbeat interval is then at least one
    /// round trip, and an election timeout is ten heartbeats. The plan is slowed down like them.
    pub(super) fn make_far(&mut self, random: &mut ChaCha8Rng) {
        // With long timers, a leader stays in office while its followers' disks are stuck for
        // seconds. A lease expires meanwhile.
        let at = random.random_range(1_500_000..LAST_MICROS - 1_000_000);
        let spared = random.random_range(0..self.members);
        self.actions.push((at - random.random_range(150_000..250_000), Action::ReuseLease));
        for member in (0..self.members).filter(|member| *member != spared) {
            self.actions.push((at, Action::SlowDisk(member, Action::STUCK_MICROS)));
            self.actions.push((at + 900_000, Action::SlowDisk(member, 0)));
        }
        self.put_in_order();
        self.round_trip_micros = *FAR_ROUND_TRIPS_MICROS.choose(random).expect("there are some");
        self.election_ticks = 100;
        let pace = self.pace();
        self.actions.iter_mut().for_each(|(at, _)| *at *= pace);
    }

    /// Draws a plan in which a member is down while another one is added or gets a new URL. That
    /// one leads when the first returns.
    pub(super) fn of_absent_member(random: &mut ChaCha8Rng, members: usize) -> Self {
        let absent = random.random_range(0..members);
        let mut at = random.random_range(FIRST_MICROS..3_000_000);
        // The leader accepts a change only while it believes that enough members answer.
        let mut actions = vec![(at, Action::Isolate(absent))];
        let (changed, change) = match random.random_bool(0.6) {
            true => (members, Action::Add { member: members, is_learner: false }),
            false => {
                let changed = (absent + random.random_range(1..members)) % members;
                (changed, Action::Update(changed))
            }
        };
        actions.push((at, change));
        at += random.random_range(100_000..300_000);
        actions.extend([(at, Action::Crash(absent)), (at, Action::Rejoin(absent))]);
        for _ in 0..3 {
            at += random.random_range(300_000..1_200_000);
            actions.push((at, Action::MoveLeader(changed)));
        }
        actions.push((at + random.random_range(0..1_000_000), Action::Restart(absent)));
        Self::near(members, JOINERS, 100, MESSAGE_BYTES, actions)
    }

    /// Sorts the actions, and leaves out those that would come too late.
    pub(super) fn put_in_order(&mut self) {
        self.actions.retain(|(at, _)| *at < LAST_MICROS);
        self.actions.sort_by_key(|(at, _)| *at);
    }
}
