//! The faults of a lifetime and their times, drawn from the seed before the lifetime starts.

mod slips;
mod untidy;

use node_core::consensus::driver::MESSAGE_BYTES;
use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};

/// A fault or its end. A `usize` is the index of a member in the cluster, from 0.
///
/// Saved plans name the variants: they keep their names and fields.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Action {
    /// The process crashes. Its writes survive in the page cache.
    Crash(usize),
    /// The machine loses power. Of the unsynced writes only some sectors survive.
    PowerLoss(usize),
    /// The machine loses power during a sync, after this many other syncs.
    PowerLossInSync(usize, u64),
    /// A sync fails after this many other syncs, and the process stops.
    SyncFails(usize, u64),
    /// The process starts again from its disk, if it is down.
    Restart(usize),
    /// The process is paused.
    Pause(usize),
    /// The process is resumed.
    Resume(usize),
    /// Each sync of the member takes this many microseconds longer; 0 ends the fault. From
    /// [`STUCK_MICROS`](Self::STUCK_MICROS) on, no sync returns until the fault ends.
    SlowDisk(usize, u64),
    /// No message passes between two groups of members. Bit `n` gives the group of member `n`.
    Partition(u16),
    /// No message passes between this member and the others.
    Isolate(usize),
    /// All links of this member are healed.
    Rejoin(usize),
    /// No message passes from the first member to the second.
    CutLink(usize, usize),
    /// Messages are delayed by up to this many microseconds; 0 ends the fault.
    SlowNetwork(u64),
    /// Of 1000 messages, this number is lost.
    Lossy(u32),
    /// Of 1000 messages, this number arrives twice, the second time later.
    Repeating(u32),
    /// The next elected leader *falls*.
    LeaderFalls {
        /// Whether it is isolated. Otherwise it crashes.
        is_isolated: bool,
        /// Number of its steps before that. In a step, a member handles the inputs that have arrived.
        steps: u32,
    },
    /// The member's wall clock jumps by this many milliseconds.
    ClockJump(usize, i64),
    /// All cut links are healed.
    HealNetwork,
    /// The administrator adds a new member.
    Add {
        /// Its index.
        member: usize,
        /// Whether it is a learner. Otherwise it is a voter.
        is_learner: bool,
    },
    /// The administrator promotes a learner.
    Promote(usize),
    /// The member gets a new address, and the administrator asks to change its peer URL.
    Update(usize),
    /// The administrator removes a member permanently.
    Remove(usize),
    /// The administrator asks the leader to transfer leadership to this member.
    MoveLeader(usize),
    /// The no-space alarm of this member is raised (`true`) or cleared.
    Alarm(usize, bool),
    /// The administrator defragments the state of this member.
    Defragment(usize),
    /// The administrator turns authentication on, and from then on changes users and roles.
    Users,
    /// The member gets a new address. It can call its peers, but they cannot call it.
    MoveAddress(usize),
    /// Each link passes this many bytes per second, and has a queue; 0 ends the fault.
    NarrowLinks(u32),
    /// The member's machine is saved.
    SaveMachine(usize, Saved),
    /// The member's machine is rolled back to the moment at which it was saved, as soon as the other
    /// members have all that it forgets. Only its leader can tell it of the loss.
    RollBack(usize),
    /// The administrator puts the member's saved disk back at once, marks it with the file
    /// `member/went-back`, and starts the member.
    PutBack(usize),
    /// The same without the mark: the administrator copies the saved files back. The mark is set after
    /// all if no rule could save the member's writes without it.
    PutBackCopy(usize),
    /// The same with an image of the disk. The mark is set unless the member reaches one that
    /// remembers more of it.
    PutBackImage(usize),
    /// The administrator copies the member's present files to a new disk. A running member starts
    /// again on it.
    MoveFiles(usize),
    /// As soon as a leader has committed a change of the members, it is paused, and the network is
    /// split as by [`Self::Partition`]. So no follower learns of the commit.
    LeaderFreezesAtChange(u16),
    /// The member's log loses all that it has got since its disk was saved, and the member starts
    /// again. Nothing happens unless its state is new enough to show the loss.
    LoseLogEnd(usize),
    /// A client lets a lease expire, and is granted another one with the same id.
    ReuseLease,
}

/// The parts of a machine that are saved.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Saved {
    /// Its disk.
    Disk,
    /// Its disk and its memory. The member goes on with the same boot number.
    Memory,
    /// Its disk and its memory. The member is then restarted.
    MemoryBeforeRestart,
}

impl Action {
    /// If each sync takes this much longer, or more, the disk is stuck: no sync returns until the
    /// fault ends.
    pub const STUCK_MICROS: u64 = 1_000_000;

    /// The indexes of the members that it names.
    fn member_indexes(&self) -> Vec<usize> {
        match *self {
            Self::CutLink(from, to) => vec![from, to],
            Self::Crash(member_index)
            | Self::PowerLoss(member_index)
            | Self::PowerLossInSync(member_index, _)
            | Self::SyncFails(member_index, _)
            | Self::Restart(member_index)
            | Self::Pause(member_index)
            | Self::Resume(member_index)
            | Self::SlowDisk(member_index, _)
            | Self::Isolate(member_index)
            | Self::Rejoin(member_index)
            | Self::ClockJump(member_index, _)
            | Self::Add { member: member_index, .. }
            | Self::Promote(member_index)
            | Self::Update(member_index)
            | Self::Remove(member_index)
            | Self::MoveLeader(member_index)
            | Self::Alarm(member_index, _)
            | Self::MoveAddress(member_index)
            | Self::SaveMachine(member_index, _)
            | Self::RollBack(member_index)
            | Self::PutBack(member_index)
            | Self::PutBackCopy(member_index)
            | Self::PutBackImage(member_index)
            | Self::MoveFiles(member_index)
            | Self::LoseLogEnd(member_index)
            | Self::Defragment(member_index) => vec![member_index],
            Self::Partition(_)
            | Self::SlowNetwork(_)
            | Self::Lossy(_)
            | Self::Repeating(_)
            | Self::LeaderFalls { .. }
            | Self::LeaderFreezesAtChange(_)
            | Self::HealNetwork
            | Self::NarrowLinks(_)
            | Self::ReuseLease
            | Self::Users => Vec::new(),
        }
    }

    /// Whether its values are in the valid range.
    fn is_possible(&self) -> bool {
        const DECADE_MILLIS: u64 = 10 * 366 * 86_400_000;
        match *self {
            Self::SlowDisk(_, micros) | Self::SlowNetwork(micros) => micros <= LAST_MICROS,
            Self::Lossy(of_thousand) | Self::Repeating(of_thousand) => of_thousand <= 1000,
            Self::ClockJump(_, millis) => millis.unsigned_abs() <= DECADE_MILLIS,
            Self::CutLink(from, to) => from != to,
            _ => true,
        }
    }

    /// The kind of a lifetime whose members are far apart. No action has it.
    pub(crate) const FAR: &'static str = "far members";

    /// All kinds of faults.
    pub const KINDS: [&'static str; 29] = [
        "crash",
        "power loss",
        "power loss in a sync",
        "failing sync",
        "pause",
        "slow disk",
        "stuck disk",
        "clock jump",
        "partition",
        "one-way cut",
        "slow network",
        "lost messages",
        "repeated messages",
        "fallen leader",
        "member added",
        "learner promoted",
        "member updated",
        "member removed",
        "moved leader",
        "alarm",
        "defragmentation",
        "users",
        "new address",
        "narrow links",
        "rollback",
        "unmarked rollback",
        "moved files",
        "reused lease",
        Self::FAR,
    ];

    /// The kind of the fault, one of [`KINDS`](Self::KINDS); `None` if the action only ends a
    /// fault.
    pub fn kind(&self) -> Option<&'static str> {
        match self {
            Self::Crash(_) => Some("crash"),
            Self::PowerLoss(_) => Some("power loss"),
            Self::PowerLossInSync(..) => Some("power loss in a sync"),
            Self::SyncFails(..) => Some("failing sync"),
            Self::Pause(_) => Some("pause"),
            Self::SlowDisk(_, Self::STUCK_MICROS..) => Some("stuck disk"),
            Self::SlowDisk(..) => Some("slow disk"),
            Self::ClockJump(..) => Some("clock jump"),
            Self::Partition(_) | Self::Isolate(_) => Some("partition"),
            Self::CutLink(..) => Some("one-way cut"),
            Self::SlowNetwork(_) => Some("slow network"),
            Self::Lossy(_) => Some("lost messages"),
            Self::Repeating(_) => Some("repeated messages"),
            Self::LeaderFalls { .. } | Self::LeaderFreezesAtChange(_) => Some("fallen leader"),
            Self::Add { .. } => Some("member added"),
            Self::Promote(_) => Some("learner promoted"),
            Self::Update(_) => Some("member updated"),
            Self::Remove(_) => Some("member removed"),
            Self::MoveLeader(_) => Some("moved leader"),
            Self::Alarm(_, true) => Some("alarm"),
            Self::Defragment(_) => Some("defragmentation"),
            Self::Users => Some("users"),
            Self::MoveAddress(_) => Some("new address"),
            Self::NarrowLinks(_) => Some("narrow links"),
            Self::RollBack(_) | Self::PutBack(_) | Self::LoseLogEnd(_) => Some("rollback"),
            Self::PutBackCopy(_) | Self::PutBackImage(_) => Some("unmarked rollback"),
            Self::MoveFiles(_) => Some("moved files"),
            Self::ReuseLease => Some("reused lease"),
            Self::SaveMachine(..)
            | Self::Restart(_)
            | Self::Resume(_)
            | Self::Rejoin(_)
            | Self::HealNetwork
            | Self::Alarm(_, false) => None,
        }
    }
}

/// The faults of a lifetime, in the order of their times (microseconds).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Plan {
    /// Number of members at the start.
    pub members: usize,
    /// Number of members that can be added later. Their indexes follow those of the first members.
    pub joiners: usize,
    /// Election timeout in ticks; the default of a node is 100.
    pub election_ticks: u32,
    /// Maximum size of the entries in one message between members, in bytes; the default of a node
    /// is [`MESSAGE_BYTES`]. With 0 each message has one entry, so a follower needs many steps to
    /// catch up.
    pub message_bytes: u64,
    /// Round trip between two members, besides up to 2 ms that vary. From 100 ms on, the members'
    /// timers and the whole lifetime are slower: see [`Self::pace`].
    #[serde(default)]
    pub round_trip_micros: u64,
    /// Each action with its time.
    pub actions: Vec<(u64, Action)>,
}

/// Earliest time of a fault. By then there is a leader.
const FIRST_MICROS: u64 = 500_000;

/// Latest time of a fault at the normal pace. Later the cluster only recovers.
pub(crate) const LAST_MICROS: u64 = 9_000_000;

/// Number of members that can be added in a lifetime with membership changes.
const JOINERS: usize = 2;

/// Longest round trip of a plan.
const MAX_ROUND_TRIP_MICROS: u64 = 5_000_000;

impl Plan {
    /// Returns a plan whose members are near each other.
    pub fn near(
        members: usize,
        joiners: usize,
        election_ticks: u32,
        message_bytes: u64,
        actions: Vec<(u64, Action)>,
    ) -> Self {
        Self { members, joiners, election_ticks, message_bytes, round_trip_micros: 0, actions }
    }

    /// How many times slower than the default the members' timers are. The default heartbeat
    /// interval is enough for a round trip of 100 ms.
    pub fn pace(&self) -> u64 {
        self.round_trip_micros.div_ceil(100_000).max(1)
    }

    /// Checks that the plan can be simulated, because a saved plan may have been edited by hand.
    pub fn check(&self) -> Result<(), String> {
        let Self { members, joiners, election_ticks, message_bytes: _, round_trip_micros, actions } =
            self;
        if !(2..=9).contains(members) || *joiners > 6 {
            return Err("a plan has 2 to 9 members and at most 6 joiners".into());
        }
        if !(20..=1000).contains(election_ticks) {
            return Err("election_ticks is 20 to 1000".into());
        }
        if *round_trip_micros > MAX_ROUND_TRIP_MICROS {
            return Err(format!("round_trip_micros is at most {MAX_ROUND_TRIP_MICROS}"));
        }
        let all_members = members + joiners;
        let last_micros = LAST_MICROS * self.pace();
        for (at, action) in actions {
            if *at > last_micros {
                return Err(format!("{action:?} at {at}: nothing breaks after {last_micros}"));
            }
            if let Some(member_index) = action
                .member_indexes()
                .into_iter()
                .find(|member_index| *member_index >= all_members)
            {
                return Err(format!(
                    "{action:?} at {at}: there is no place {member_index} of {all_members}"
                ));
            }
            if !action.is_possible() {
                return Err(format!("{action:?} at {at}: that is too much, or a link to itself"));
            }
        }
        Ok(())
    }

    /// Draws the faults of a cluster with this number of members.
    pub fn draw(random: &mut ChaCha8Rng, members: usize) -> Self {
        let mut plan = Self::of_any_kind(random, members);
        match random.random_range(0..8) {
            0..2 => {
                let at = random.random_range(FIRST_MICROS..LAST_MICROS / 4);
                plan.actions.push((at, Action::Users));
                plan.actions.sort_by_key(|(at, _)| *at);
            }
            2..4 => plan.make_untidy(random),
            4 => {
                if random.random_bool(0.5) {
                    plan.make_untidy(random);
                }
                plan.make_far(random);
            }
            5 => plan.add_slips(random),
            6 => plan.crash_during_first_change(random),
            _ => {}
        }
        plan
    }

    fn of_any_kind(random: &mut ChaCha8Rng, members: usize) -> Self {
        match random.random_range(0..16) {
            0..2 => return Self::of_fallen_leaders(random, members),
            2..4 => return Self::of_changing_members(random, members),
            4 => return Self::of_one_voter(random, members),
            5 => return Self::of_absent_member(random, members),
            6 => return Self::of_forgetful_member(random, members),
            _ => {}
        }
        let joiners = if random.random_range(0..3) == 0 { JOINERS } else { 0 };
        let all_members = members + joiners;
        let election_ticks = [100, 100, 30][random.random_range(0..3)];
        let message_bytes = [0, 300, MESSAGE_BYTES][random.random_range(0..3)];
        let mut actions = Vec::new();
        let mut at = FIRST_MICROS;
        loop {
            at += random.random_range(50_000..900_000);
            if at >= LAST_MICROS {
                break;
            }
            let member = match random.random_range(0..6) {
                0 => random.random_range(0..all_members),
                _ => random.random_range(0..members),
            };
            let ends_at = at + random.random_range(20_000..2_500_000);
            match random.random_range(0..100) {
                0..12 => {
                    actions.push((at, Action::Crash(member)));
                    actions.push((ends_at, Action::Restart(member)));
                }
                12..22 => {
                    actions.push((at, Action::PowerLoss(member)));
                    actions.push((ends_at, Action::Restart(member)));
                }
                22..28 => {
                    let after = random.random_range(0..20);
                    actions.push((at, Action::PowerLossInSync(member, after)));
                    actions.push((ends_at, Action::Restart(member)));
                }
                28..32 => {
                    actions.push((at, Action::SyncFails(member, random.random_range(0..20))));
                    actions.push((ends_at, Action::Restart(member)));
                }
                // All members lose power at once.
                32..35 => {
                    for member in 0..all_members {
                        actions.push((at, Action::PowerLoss(member)));
                        let ends_at = at + random.random_range(20_000..1_500_000);
                        actions.push((ends_at, Action::Restart(member)));
                    }
                }
                // Several leaders fall one after another. Each must finish the work of the previous
                // one.
                35..39 => {
                    for _ in 0..random.random_range(3..6) {
                        let steps = [1, 1, 12, 50][random.random_range(0..4)];
                        let steps = random.random_range(0..steps);
                        actions.push((
                            at,
                            Action::LeaderFalls { is_isolated: random.random_bool(0.7), steps },
                        ));
                    }
                }
                39..48 => {
                    actions.push((at, Action::Pause(member)));
                    actions.push((ends_at, Action::Resume(member)));
                }
                48..54 => {
                    let micros = match random.random_range(0..3) {
                        0 => Action::STUCK_MICROS,
                        _ => random.random_range(5_000..400_000),
                    };
                    actions.push((at, Action::SlowDisk(member, micros)));
                    actions.push((ends_at, Action::SlowDisk(member, 0)));
                }
                54..72 => {
                    let side = random.random_range(1..(1 << all_members) - 1);
                    actions.push((at, Action::Partition(side)));
                    actions.push((ends_at, Action::HealNetwork));
                }
                72..82 => {
                    let other = (member + random.random_range(1..all_members)) % all_members;
                    actions.push((at, Action::CutLink(member, other)));
                    actions.push((ends_at, Action::HealNetwork));
                }
                82..84 => {
                    const DAY: i64 = 24 * 3_600_000;
                    let millis =
                        [-400 * DAY, -10_000, 10_000, 400 * DAY][random.random_range(0..4)];
                    actions.push((at, Action::ClockJump(member, millis)));
                }
                84..88 => {
                    let micros = random.random_range(10_000..300_000);
                    actions.push((at, Action::SlowNetwork(micros)));
                    actions.push((ends_at, Action::SlowNetwork(0)));
                }
                88..94 => {
                    actions.push((at, Action::Lossy(random.random_range(10..400))));
                    actions.push((ends_at, Action::Lossy(0)));
                }
                _ => {
                    actions.push((at, Action::Repeating(random.random_range(10..500))));
                    actions.push((ends_at, Action::Repeating(0)));
                }
            }
        }
        if joiners > 0 {
            Self::add_member_changes(random, members, &mut actions);
        }
        Self::add_maintenance(random, all_members, &mut actions);
        actions.retain(|(at, _)| *at < LAST_MICROS);
        actions.sort_by_key(|(at, _)| *at);
        Self::near(members, joiners, election_ticks, message_bytes, actions)
    }

    /// In one of four lifetimes, adds alarms and defragmentations.
    fn add_maintenance(
        random: &mut ChaCha8Rng,
        all_members: usize,
        actions: &mut Vec<(u64, Action)>,
    ) {
        if random.random_range(0..4) > 0 {
            return;
        }
        for _ in 0..random.random_range(1..5) {
            let at = random.random_range(FIRST_MICROS..LAST_MICROS - 1_000_000);
            let member_index = random.random_range(0..all_members);
            if random.random_bool(0.5) {
                actions.push((at, Action::Defragment(member_index)));
            } else {
                actions.push((at, Action::Alarm(member_index, true)));
                let ended = at + random.random_range(0..1_000_000);
                actions.push((ended, Action::Alarm(member_index, false)));
            }
        }
    }

    /// Adds changes of the members, some at the same time. Members refuse those that are not
    /// possible.
    fn add_member_changes(
        random: &mut ChaCha8Rng,
        members: usize,
        actions: &mut Vec<(u64, Action)>,
    ) {
        let all_members = members + JOINERS;
        for member_index in members..all_members {
            if random.random_range(0..4) > 0 {
                let at = random.random_range(FIRST_MICROS..LAST_MICROS - 3_000_000);
                let learner = random.random_bool(0.5);
                actions.push((at, Action::Add { member: member_index, is_learner: learner }));
                if learner {
                    let promoted = at + random.random_range(0..2_000_000);
                    actions.push((promoted, Action::Promote(member_index)));
                }
                // Replace a member: remove another one, at the same time or up to a second later.
                if random.random_range(0..3) == 0 {
                    let at = at + random.random_range(0..2) * random.random_range(0..1_000_000);
                    actions.push((at, Action::Remove(random.random_range(0..members))));
                }
            }
        }
        for _ in 0..random.random_range(0..3) {
            let at = random.random_range(FIRST_MICROS..LAST_MICROS - 1_000_000);
            let first = random.random_range(0..all_members);
            actions.push((at, Action::Remove(first)));
            if random.random_range(0..4) == 0 {
                let second = (first + random.random_range(1..all_members)) % all_members;
                actions.push((at, Action::Remove(second)));
            }
        }
        for _ in 0..random.random_range(0..3) {
            let at = random.random_range(FIRST_MICROS..LAST_MICROS);
            actions.push((at, Action::MoveLeader(random.random_range(0..all_members))));
            let at = random.random_range(FIRST_MICROS..LAST_MICROS - 1_000_000);
            actions.push((at, Action::Update(random.random_range(0..all_members))));
        }
    }

    /// Draws a plan in which members change all the time, several at once, with a fault at each
    /// change.
    pub fn of_changing_members(random: &mut ChaCha8Rng, members: usize) -> Self {
        let all_members = members + JOINERS;
        // In a slow network, many messages are on their way when a fault occurs.
        let slow_micros = [0, 60_000, 60_000, 100_000][random.random_range(0..4)];
        let mut actions = vec![(FIRST_MICROS, Action::SlowNetwork(slow_micros))];
        let mut at = FIRST_MICROS;
        while at < LAST_MICROS - 1_500_000 {
            // This member is not removed. If it is isolated, it knows only the old configuration.
            let stays = random.random_range(0..members);
            for member_index in 0..all_members {
                let change = match random.random_range(0..4) {
                    0 if member_index >= members => {
                        Action::Add { member: member_index, is_learner: random.random_bool(0.3) }
                    }
                    1 if member_index >= members => Action::Promote(member_index),
                    0..2 if member_index != stays => Action::Remove(member_index),
                    _ => continue,
                };
                actions.push((at, change));
            }
            let (breaks, heals) = (
                at + random.random_range(0..20_000 + 2 * slow_micros),
                at + random.random_range(400_000..1_500_000),
            );
            match random.random_range(0..4) {
                0 => {
                    let member = random.random_range(0..all_members);
                    actions.push((breaks, Action::PowerLoss(member)));
                    actions.push((heals, Action::Restart(member)));
                }
                1 => {
                    let side = random.random_range(1..(1 << all_members) - 1);
                    actions.push((breaks, Action::Partition(side)));
                    actions.push((heals, Action::HealNetwork));
                }
                _ => {
                    actions.push((breaks, Action::Isolate(stays)));
                    actions.push((heals, Action::Rejoin(stays)));
                }
            }
            at += random.random_range(300_000..2_000_000);
        }
        actions.sort_by_key(|(at, _)| *at);
        let message_bytes = [0, MESSAGE_BYTES][random.random_range(0..2)];
        Self::near(members, JOINERS, 30, message_bytes, actions)
    }

    /// Draws a plan in which the cluster shrinks to one voter, and grows again. The last removal is
    /// proposed by a leader that then loses its office, so the removed member may commit it.
    pub fn of_one_voter(random: &mut ChaCha8Rng, members: usize) -> Self {
        let stays = random.random_range(0..members);
        let last = (stays + random.random_range(1..members)) % members;
        // A request goes to a random member, and is lost if that one has just been removed.
        let often = |at: u64, action: Action| (0..3).map(move |n| (at + n * 5_000, action.clone()));
        let mut actions = vec![(FIRST_MICROS, Action::MoveLeader(stays))];
        let mut at = FIRST_MICROS + 200_000;
        for other in (0..members).filter(|other| ![stays, last].contains(other)) {
            actions.extend(often(at, Action::Remove(other)));
            at += 200_000;
        }
        at += random.random_range(300_000..600_000);
        actions.push((at, Action::CutLink(last, stays)));
        actions.extend(often(at, Action::Remove(last)));
        actions.push((
            at,
            Action::LeaderFalls { is_isolated: true, steps: random.random_range(9..17) },
        ));
        at += random.random_range(2_000_000..2_400_000);
        actions.push((at, Action::HealNetwork));
        at += 1_500_000;
        for joiner in members..members + JOINERS {
            at += random.random_range(300_000..1_000_000);
            actions.extend(often(at, Action::Add { member: joiner, is_learner: true }));
            at += random.random_range(100_000..600_000);
            actions.extend(often(at, Action::Promote(joiner)));
            let victim = [stays, joiner][random.random_range(0..2)];
            actions.push((at + random.random_range(0..50_000), Action::PowerLoss(victim)));
            actions.push((at + random.random_range(50_000..500_000), Action::Restart(victim)));
        }
        actions.retain(|(at, _)| *at < LAST_MICROS);
        actions.sort_by_key(|(at, _)| *at);
        Self::near(members, JOINERS, 100, MESSAGE_BYTES, actions)
    }

    /// Draws a plan in which each leader falls soon after its election. Its uncommitted entries are
    /// then committed or overwritten by later leaders (Raft paper, figure 8).
    fn of_fallen_leaders(random: &mut ChaCha8Rng, members: usize) -> Self {
        // All members are isolated for two seconds, so that the present leader steps down and the
        // next elections take place after the members rejoin.
        let isolate = |member_index| (FIRST_MICROS, Action::Isolate(member_index));
        let rejoin = |member_index| (FIRST_MICROS + 2_000_000, Action::Rejoin(member_index));
        let mut actions: Vec<_> = (0..members).map(isolate).collect();
        actions.extend((0..random.random_range(6..24)).map(|_| {
            let steps = [1, 1, 8][random.random_range(0..3)];
            let steps = random.random_range(0..steps);
            (FIRST_MICROS, Action::LeaderFalls { is_isolated: random.random_bool(0.8), steps })
        }));
        actions.extend((0..members).map(rejoin));
        Self::near(members, 0, 30, 0, actions)
    }
}
