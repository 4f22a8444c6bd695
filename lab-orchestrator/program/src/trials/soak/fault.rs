//! Faults for a limited time: how they are drawn, and how they are undone.

use std::collections::BTreeSet;

use lab_protocol::state::LabState;
use lab_protocol::{
    Command, FAULT_KINDS, FaultKind, Grudge, Harm, Link, LinkCondition, MakeFault, Mangling,
    MemberNo, MessageKinds, Process,
};
use rand::RngExt;
use rand::seq::{IndexedRandom, SliceRandom};
use rand_chacha::ChaCha8Rng;

/// A fault for a limited time.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct TimedFault {
    /// Commands that inject the fault.
    pub(super) begin: Vec<Command>,
    /// Commands that undo the fault; empty if it acts only once.
    pub(super) end: Vec<Command>,
    /// Members that get no other fault until this one ends.
    pub(super) members: BTreeSet<MemberNo>,
    /// Whether the processes of `members` can end because of this fault, although no command ends
    /// them.
    pub(super) may_end: bool,
    /// Whether it must be short, because the cluster can do nothing meanwhile.
    pub(super) is_short: bool,
}

/// A kind of fault that can be drawn.
#[derive(Clone, Copy, Debug)]
enum SoakKind {
    /// A lasting fault, with the bounds of its amounts.
    Lasting(&'static FaultKind, &'static [(u32, u32)]),
    Other(&'static str, Draw),
}

/// Draws a fault; `None` if no member can get it now.
type Draw = fn(&mut RandomFaults<'_>) -> Option<TimedFault>;

/// The kinds that are no lasting faults.
const OTHER_KINDS: &[(&str, Draw)] = &[
    ("crash", |draw| Some(on_processes([draw.free_member()?], crash))),
    ("crash a minority", |draw| {
        let minority = (draw.all().len() - 1) / 2;
        Some(on_processes(draw.shuffled(draw.free_members()).into_iter().take(minority), crash))
    }),
    ("crash all", |draw| {
        let all = Some(draw.free_members()).filter(|free| *free == draw.all())?;
        Some(TimedFault { is_short: true, ..on_processes(all, crash) })
    }),
    ("stop", |draw| Some(on_processes([draw.free_member()?], |member| Command::Stop { member }))),
    ("pause", |draw| {
        let member = draw.free_member()?;
        let paused = on_processes([member], |member| Command::Pause { member });
        Some(TimedFault { end: vec![Command::Resume { member }], ..paused })
    }),
    ("isolate", |draw| Some(on_links(&draw.links_of_member()?, LinkCondition::Cut))),
    ("halves", |draw| {
        let all = draw.shuffled(draw.all());
        let (one, two) = all.split_at(all.len() / 2);
        let sides = [one, two].map(|side| side.iter().copied().collect());
        Some(TimedFault { is_short: true, ..partition(&Grudge::groups(&all, &sides)) })
    }),
    ("bridge", |draw| Some(partition(&Grudge::bridge(&draw.all(), draw.member()?)))),
    ("majorities ring", |draw| Some(partition(&Grudge::ring(&draw.shuffled(draw.all()))))),
    ("star", |draw| Some(partition(&Grudge::star(&draw.all(), draw.member()?)))),
    ("chain", |draw| Some(partition(&Grudge::chain(&draw.shuffled(draw.all()))))),
    ("mute", |draw| Some(partition(&Grudge::mute(&draw.all(), &[draw.member()?].into())))),
    ("deafen", |draw| Some(partition(&Grudge::deafen(&draw.all(), &[draw.member()?].into())))),
    ("cut one way", |draw| Some(on_links(&[draw.link()?], LinkCondition::Cut))),
    ("delay", |draw| {
        let millis = draw.draws.random_range(5..400);
        let condition = LinkCondition::Delayed { millis, jitter_millis: millis / 2 };
        Some(on_links(&draw.links_of_member()?, condition))
    }),
    ("throttle", |draw| {
        let bytes_per_second = draw.draws.random_range(2_000..100_000);
        Some(on_links(&draw.links_of_member()?, LinkCondition::Throttled { bytes_per_second }))
    }),
    ("hold", |draw| Some(on_links(&[draw.link()?], LinkCondition::Held))),
    ("refuse", |draw| Some(on_links(&draw.links_of_member()?, LinkCondition::Refused))),
    ("half open", |draw| Some(on_links(&draw.links_of_member()?, LinkCondition::HalfOpen))),
    ("drop messages", |draw| draw.mangling(Mangling::Drop)),
    ("repeat messages", |draw| draw.mangling(Mangling::Duplicate)),
    ("reorder messages", |draw| draw.mangling(Mangling::Reorder)),
    ("reset connections", |draw| {
        let begin = vec![Command::ResetLink { link: draw.link()? }];
        Some(TimedFault { begin, ..TimedFault::default() })
    }),
    ("clients cut off", |draw| {
        Some(on_links(&both_directions(MemberNo::CLIENTS, draw.member()?), LinkCondition::Cut))
    }),
    ("answers lost", |draw| {
        let link = Link { from: draw.member()?, to: MemberNo::CLIENTS };
        Some(on_links(&[link], LinkCondition::Cut))
    }),
    ("jumping clock", |draw| {
        let millis = draw.draws.random_range(-7_200_000..7_200_000);
        draw.single_command(|member| Command::JumpClock { member, millis })
    }),
    ("campaign", |draw| draw.single_command(|member| Command::Campaign { member })),
    ("hand over", |draw| draw.single_command(|to| Command::TransferLeadership { to })),
];

/// The kind that needs the training program.
const POWER_LOSS: SoakKind = SoakKind::Other("power loss", |draw| {
    Some(on_processes([draw.free_member()?], |member| Command::LosePower { member }))
});

/// Returns all kinds; that of the training program only if `training` is set.
fn kinds(training: bool) -> impl Iterator<Item = SoakKind> {
    let lasting =
        FAULT_KINDS.iter().filter_map(|kind| Some(SoakKind::Lasting(kind, kind.in_soak?)));
    let others = OTHER_KINDS.iter().map(|(name, draw)| SoakKind::Other(name, *draw));
    lasting.chain(others).chain(training.then_some(POWER_LOSS))
}

impl SoakKind {
    fn name(self) -> &'static str {
        match self {
            Self::Lasting(kind, _) => kind.name,
            Self::Other(name, _) => name,
        }
    }
}

/// Draws random faults that are possible in the current state of the lab.
pub(super) struct RandomFaults<'a> {
    pub(super) state: &'a LabState,
    pub(super) draws: &'a mut ChaCha8Rng,
    /// Members that must not get another fault.
    pub(super) excluded: &'a BTreeSet<MemberNo>,
}

impl RandomFaults<'_> {
    /// Draws a fault of this kind; `None` if no member can get it now.
    fn of_kind(&mut self, kind: SoakKind) -> Option<TimedFault> {
        let timed_fault = match kind {
            SoakKind::Lasting(kind, bounds) => self.lasting(kind, bounds),
            SoakKind::Other(_, draw) => draw(self),
        };
        // For example, a majorities ring of three members cuts no link.
        timed_fault.filter(|timed_fault| !timed_fault.begin.is_empty())
    }

    fn lasting(&mut self, kind: &FaultKind, bounds: &[(u32, u32)]) -> Option<TimedFault> {
        let mut amounts = [0, 0];
        for (amount, (low, high)) in amounts.iter_mut().zip(bounds) {
            *amount = self.draws.random_range(*low..=*high);
        }
        let fault = match kind.make {
            MakeFault::Member(make) => make(self.free_member()?, amounts),
            MakeFault::Link(make) => make(self.link()?, amounts),
        };
        let ending =
            fault.member().filter(|_| matches!(kind.harm, Harm::MayEnd | Harm::Interrupts));
        let restart = ending.map(|member| Command::Restart { member });
        Some(TimedFault {
            begin: vec![Command::Inject { fault }],
            end: [Command::Lift { fault }].into_iter().chain(restart).collect(),
            members: fault.member().into_iter().collect(),
            may_end: ending.is_some(),
            is_short: false,
        })
    }

    fn all(&self) -> Vec<MemberNo> {
        self.state.current_members().map(|(no, _)| no).collect()
    }

    /// Running members without a fault.
    fn free_members(&self) -> Vec<MemberNo> {
        let current = self.state.current_members();
        let up = current.filter(|(_, member)| matches!(member.process, Process::Up { .. }));
        up.map(|(no, _)| no).filter(|no| !self.excluded.contains(no)).collect()
    }

    /// Draws a running member without a fault, the leader more often than others.
    fn free_member(&mut self) -> Option<MemberNo> {
        let all = self.free_members();
        let leader = self.state.leader().filter(|leader| all.contains(leader));
        match leader {
            Some(leader) if self.draws.random_ratio(1, 4) => Some(leader),
            _ => all.choose(self.draws).copied(),
        }
    }

    /// Draws any member, if there are at least two.
    fn member(&mut self) -> Option<MemberNo> {
        let all = self.all();
        (all.len() > 1).then(|| all.choose(self.draws).copied())?
    }

    fn shuffled(&mut self, mut members: Vec<MemberNo>) -> Vec<MemberNo> {
        members.shuffle(self.draws);
        members
    }

    fn link(&mut self) -> Option<Link> {
        let from = self.member()?;
        let others: Vec<_> = self.all().into_iter().filter(|other| *other != from).collect();
        Some(Link { from, to: *others.choose(self.draws)? })
    }

    /// Draws a member and returns its links in both directions.
    fn links_of_member(&mut self) -> Option<Vec<Link>> {
        let member = self.member()?;
        let others = self.all().into_iter().filter(|other| *other != member);
        Some(others.flat_map(|other| both_directions(member, other)).collect())
    }

    fn mangling(&mut self, how: Mangling) -> Option<TimedFault> {
        let percent = self.draws.random_range(5..60);
        let condition = LinkCondition::Mangled { how, percent, only: MessageKinds::Any };
        Some(on_links(&self.links_of_member()?, condition))
    }

    /// Returns a fault that is one command for a random member, and is not undone.
    fn single_command(&mut self, command: impl Fn(MemberNo) -> Command) -> Option<TimedFault> {
        let member = self.free_member()?;
        let (begin, members) = (vec![command(member)], [member].into());
        Some(TimedFault { begin, members, ..TimedFault::default() })
    }
}

/// Returns the links between two members in both directions.
fn both_directions(one: MemberNo, two: MemberNo) -> [Link; 2] {
    [Link { from: one, to: two }, Link { from: two, to: one }]
}

fn crash(member: MemberNo) -> Command {
    Command::Crash { member }
}

/// Returns a fault that ends processes by a command, and restarts them.
fn on_processes(
    members: impl IntoIterator<Item = MemberNo>,
    begin: fn(MemberNo) -> Command,
) -> TimedFault {
    let members = BTreeSet::from_iter(members);
    TimedFault {
        begin: members.iter().map(|member| begin(*member)).collect(),
        end: members.iter().map(|member| Command::Restart { member: *member }).collect(),
        members,
        ..TimedFault::default()
    }
}

/// Returns a fault that gives links a condition, and opens them again.
fn on_links(links: &[Link], condition: LinkCondition) -> TimedFault {
    let set = |condition| links.iter().map(move |link| Command::SetLink { link: *link, condition });
    TimedFault {
        begin: set(condition).collect(),
        end: set(LinkCondition::Open).collect(),
        ..TimedFault::default()
    }
}

fn partition(grudge: &Grudge) -> TimedFault {
    on_links(&grudge.cuts(), LinkCondition::Cut)
}

/// Draws the kinds of faults in random order, each once before any is repeated.
#[derive(Debug)]
pub(super) struct ShuffledKinds {
    /// The kinds that were not drawn yet.
    remaining: Vec<SoakKind>,
    training: bool,
}

impl ShuffledKinds {
    /// Starts with all kinds.
    pub(super) fn new(training: bool) -> Self {
        Self { remaining: kinds(training).collect(), training }
    }

    /// Draws a fault of one of the remaining kinds, with the name of its kind; `None` if none is
    /// possible now.
    pub(super) fn draw(
        &mut self,
        faults: &mut RandomFaults<'_>,
    ) -> Option<(&'static str, TimedFault)> {
        self.remaining.shuffle(faults.draws);
        // The first remaining kind that is possible now.
        let drawn = self.remaining.iter().enumerate();
        let drawn = drawn.map(|(index, kind)| (index, faults.of_kind(*kind)));
        let drawn = drawn.filter_map(|(index, timed_fault)| Some((index, timed_fault?))).next();
        let timed_fault = drawn
            .map(|(index, timed_fault)| (self.remaining.swap_remove(index).name(), timed_fault));
        // If all members are free and no remaining kind is possible, the remaining kinds are
        // impossible in this cluster: start again with all kinds.
        if self.remaining.is_empty() || timed_fault.is_none() && faults.excluded.is_empty() {
            *self = Self::new(self.training);
        }
        timed_fault
    }
}

#[cfg(test)]
mod tests {
    use lab_protocol::{Event, MemberPlan, Numbered};
    use rand::SeedableRng as _;

    use super::*;

    fn lab(members: u8) -> LabState {
        let plans = (1..=members).map(|no| MemberPlan {
            member: MemberNo(no),
            client_url: String::new(),
            peer_url: String::new(),
        });
        let begun = Event::RunStarted {
            run: "r".into(),
            seed: 1,
            version: String::new(),
            engine: String::new(),
            token: String::new(),
            wall_millis: 0,
            members: plans.collect(),
        };
        let up = (1..=members)
            .map(|no| Event::Process { member: MemberNo(no), process: Process::Up { pid: 1 } });
        let mut state = LabState::default();
        for (seq, event) in (1..).zip(std::iter::once(begun).chain(up)) {
            state.apply(&Numbered { seq, at_micros: seq, event }, true);
        }
        state
    }

    #[test]
    fn all_kinds_are_drawn_again_even_if_one_is_impossible() {
        let (state, excluded) = (lab(3), BTreeSet::new());
        let mut draws = ChaCha8Rng::seed_from_u64(3);
        let count = kinds(false).count();
        let mut kinds = ShuffledKinds::new(false);
        let mut drawn = std::collections::BTreeMap::new();
        for _ in 0..10 * count {
            let faults =
                &mut RandomFaults { state: &state, draws: &mut draws, excluded: &excluded };
            if let Some((name, _)) = kinds.draw(faults) {
                *drawn.entry(name).or_insert(0) += 1;
            }
        }
        assert!(!drawn.contains_key("majorities ring"), "a ring of three members cuts no link");
        let least = drawn.values().min().copied().expect("some");
        assert!(drawn.len() + 4 > count && least >= 9, "{drawn:?}");
    }

    #[test]
    fn every_kind_can_be_drawn_but_not_for_members_with_a_fault() {
        for members in [3, 5] {
            let state = lab(members);
            let mut draws = ChaCha8Rng::seed_from_u64(3);
            for kind in kinds(true) {
                let excluded = BTreeSet::new();
                let mut faults =
                    RandomFaults { state: &state, draws: &mut draws, excluded: &excluded };
                let (name, timed_fault) = (kind.name(), faults.of_kind(kind));
                assert!(
                    timed_fault.is_some() || (name, members) == ("majorities ring", 3),
                    "{name}"
                );
                let excluded: BTreeSet<_> = (1..=members).map(MemberNo).collect();
                let mut faults =
                    RandomFaults { state: &state, draws: &mut draws, excluded: &excluded };
                let targets =
                    faults.of_kind(kind).map(|timed_fault| timed_fault.members).unwrap_or_default();
                assert!(targets.is_empty(), "{name} hits {targets:?}");
            }
        }
    }

    #[test]
    fn lasting_faults_are_undone() {
        let state = lab(5);
        let mut draws = ChaCha8Rng::seed_from_u64(3);
        let excluded = BTreeSet::new();
        for kind in kinds(true) {
            let name = kind.name();
            let mut faults = RandomFaults { state: &state, draws: &mut draws, excluded: &excluded };
            let timed_fault = faults.of_kind(kind).expect(name);
            let acts_once =
                matches!(name, "reset connections" | "jumping clock" | "campaign" | "hand over");
            assert_eq!(timed_fault.end.is_empty(), acts_once, "{name}");
        }
    }
}
