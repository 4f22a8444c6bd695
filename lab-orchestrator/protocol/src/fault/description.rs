//! The parts of a fault's description, and what follows from them.

use std::ops::RangeInclusive;

use serde::{Deserialize, Serialize};

use super::Fault;
use crate::{Ability, Link, MemberNo};

/// The numbers of one fault, in the units of its variant. Those that it does not have are 0.
pub type FaultAmounts = [u32; 2];

/// The description of a kind of fault. Scenario files, checks, `soak` and the page read it.
#[derive(Debug)]
pub struct FaultKind {
    /// Its name beside a member, such as `slow fsync`.
    pub name: &'static str,
    /// Its name in the page's form.
    pub title: &'static str,
    /// Its sentence in scenario files.
    pub grammar: FaultGrammar,
    /// Its amount, if it has one.
    pub amount: Option<FaultAmount>,
    /// Makes the fault.
    pub make: MakeFault,
    /// What the checks must expect of the member.
    pub harm: Harm,
    /// The ability that members need for it, if real etcd lacks it.
    pub needs: Option<Ability>,
    /// Whether the simulated lab injects it too. A test of that lab checks this.
    pub is_simulated: bool,
    /// Whether the lab on real processes refuses it on other systems than Linux.
    pub needs_linux: bool,
    /// For each number, the lowest and the highest value that `raft-lab soak` draws. `None` if it
    /// does not draw this kind.
    pub in_soak: Option<&'static [(u32, u32)]>,
}

impl PartialEq for FaultKind {
    fn eq(&self, other: &Self) -> bool {
        self.name == other.name
    }
}

impl Eq for FaultKind {}

/// A sentence of scenario files. The target and the amount follow its words.
#[derive(Debug)]
pub struct FaultGrammar {
    /// Its first words, such as `slow disk`.
    pub words: &'static str,
    /// Its explanation in the book.
    pub meaning: &'static str,
}

/// Returns a sentence. The page does not show it, so it needs no translation.
pub(super) const fn grammar(words: &'static str, meaning: &'static str) -> FaultGrammar {
    FaultGrammar { words, meaning }
}

/// The amount of a kind of fault. Its numbers have the unit of the variant's field.
#[derive(Debug)]
pub struct FaultAmount {
    /// How users write it.
    pub form: AmountForm,
    /// Its unit in the page's form.
    pub unit: &'static str,
    /// The value in examples, and the first one in the page's form.
    pub usual: u32,
    /// The allowed values.
    pub limits: RangeInclusive<u32>,
    /// The sentence that refuses any other value.
    pub refusal: &'static str,
}

/// The way in which an amount is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AmountForm {
    /// `to N`
    Count,
    /// `to N%`
    Percent,
    /// `to N%`, for a field that has thousandths.
    Permille,
    /// `by TIME`, for a field that has milliseconds.
    Time,
    /// `up TIME down TIME`, for two such fields.
    Phases,
}

impl AmountForm {
    /// The value of a field for a written 1.
    pub fn scale(self) -> u32 {
        if self == Self::Permille { 10 } else { 1 }
    }
}

impl FaultAmount {
    /// Returns the amounts for one written number. Both phases get it.
    pub fn of_written(&self, number: u32) -> FaultAmounts {
        let value = number.saturating_mul(self.form.scale());
        [value, if self.form == AmountForm::Phases { value } else { 0 }]
    }

    /// Checks the amounts of one fault.
    ///
    /// # Errors
    /// Returns a sentence with the limits.
    pub fn check(&self, [first, second]: FaultAmounts) -> Result<(), &'static str> {
        let second_fits = self.form != AmountForm::Phases || self.limits.contains(&second);
        if self.limits.contains(&first) && second_fits { Ok(()) } else { Err(self.refusal) }
    }
}

/// The function that makes a fault, by its kind of place.
#[derive(Clone, Copy, Debug)]
pub enum MakeFault {
    /// At a process, a disk or a clock.
    Member(fn(MemberNo, FaultAmounts) -> Fault),
    /// On a link.
    Link(fn(Link, FaultAmounts) -> Fault),
}

/// The effect of a fault on the part that a member takes in its cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Harm {
    /// The member works, with wrong timers.
    Skews,
    /// The member works, but its answers can come too late.
    Slows,
    /// The member runs, but may do nothing.
    Stalls,
    /// The member can end by itself.
    MayEnd,
    /// The lab ends the process or cuts the link again and again.
    Interrupts,
}

impl Harm {
    /// Whether the member still does its part, if later.
    pub fn lets_member_work(self) -> bool {
        matches!(self, Self::Skews | Self::Slows)
    }

    /// Whether a member that runs and is connected may fail to count for a quorum.
    pub fn is_hidden(self) -> bool {
        matches!(self, Self::Slows | Self::Stalls)
    }
}

/// The place where a fault acts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum FaultPlace {
    /// A member's process.
    Process(MemberNo),
    /// A member's disk.
    Disk(MemberNo),
    /// A member's clocks.
    Clock(MemberNo),
    /// A link.
    Link(Link),
}

impl FaultPlace {
    /// The members at this place: one, or both ends of a link.
    pub fn members(self) -> impl Iterator<Item = MemberNo> {
        let (one, other) = match self {
            Self::Process(member) | Self::Disk(member) | Self::Clock(member) => (member, None),
            Self::Link(link) => (link.from, Some(link.to)),
        };
        std::iter::once(one).chain(other)
    }
}

impl Fault {
    /// The description of its kind; `None` for a fault of a call.
    pub fn description(self) -> Option<&'static FaultKind> {
        self.parts().0
    }

    /// The place where it acts.
    pub fn place(self) -> FaultPlace {
        self.parts().1
    }

    /// The member where it acts; `None` for a link.
    pub fn member(self) -> Option<MemberNo> {
        match self.place() {
            FaultPlace::Process(member) | FaultPlace::Disk(member) | FaultPlace::Clock(member) => {
                Some(member)
            }
            FaultPlace::Link(_) => None,
        }
    }

    /// The ability that members need for it, if some kinds of members lack it.
    pub fn needs(self) -> Option<Ability> {
        self.description()?.needs
    }

    /// Its effect on a member; `None` for a fault of a call.
    pub fn harm(self) -> Option<Harm> {
        self.description().map(|kind| kind.harm)
    }

    /// The name of its kind.
    pub fn kind(self) -> &'static str {
        self.description().map_or("fault of a call", |kind| kind.name)
    }

    /// Checks that the parameters are within their limits.
    ///
    /// # Errors
    /// Returns a sentence with the limits.
    pub fn check(self) -> Result<(), &'static str> {
        let (kind, _, amounts) = self.parts();
        kind.and_then(|kind| kind.amount.as_ref()).map_or(Ok(()), |amount| amount.check(amounts))
    }

    /// Whether it replaces `other`: both are of the same kind and at the same place.
    pub fn replaces(self, other: Self) -> bool {
        self.place() == other.place() && self.kind() == other.kind()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::FAULT_KINDS;

    #[test]
    fn a_fault_replaces_only_one_of_its_kind_and_place() {
        let member = MemberNo(1);
        let slow = |millis| Fault::SlowSync { member, millis };
        assert!(slow(2).replaces(slow(1)));
        assert!(!slow(2).replaces(Fault::StuckSync { member }));
        assert!(!slow(2).replaces(Fault::SlowSync { member: MemberNo(2), millis: 2 }));
        assert_eq!(slow(2).member(), Some(member));
    }

    /// Decodes one fault of each variant, so that no list of them is needed.
    fn one_of_each_variant() -> impl Iterator<Item = Fault> {
        (0..).map_while(|variant| postcard::from_bytes(&[variant, 1, 1, 1, 1, 1, 1]).ok())
    }

    #[test]
    fn each_variant_is_listed_and_made_by_its_own_description() {
        let described =
            one_of_each_variant().filter_map(|fault| Some((fault, fault.description()?)));
        let described = Vec::from_iter(described);
        for (fault, kind) in &described {
            assert!(FAULT_KINDS.contains(kind), "add the kind of {fault:?} to FAULT_KINDS");
            let made = match kind.make {
                MakeFault::Member(make) => make(MemberNo(1), [1, 1]),
                MakeFault::Link(make) => make(Link { from: MemberNo(1), to: MemberNo(1) }, [1, 1]),
            };
            assert_eq!(made, *fault, "`make` of {}", kind.name);
        }
        assert_eq!(described.len(), FAULT_KINDS.len());
    }

    #[test]
    fn usual_and_drawn_amounts_are_within_the_limits() {
        for FaultKind { name, amount, in_soak, .. } in FAULT_KINDS {
            let numbers =
                amount.as_ref().map_or(0, |it| 1 + usize::from(it.form == AmountForm::Phases));
            let drawn =
                in_soak.inspect(|drawn| assert_eq!(drawn.len(), numbers, "`in_soak` of {name}"));
            let Some(FaultAmount { usual, limits, .. }) = amount else { continue };
            let bounds = drawn.unwrap_or_default().iter().flat_map(|(low, high)| [low, high]);
            assert!(bounds.chain([usual]).all(|value| limits.contains(value)), "{name}");
        }
    }
}
